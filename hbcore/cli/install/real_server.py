"""`hbctl lb setup-real-server`: configure a host as a real server behind an IPVS load balancer."""

from __future__ import annotations

from hbcore.api.requests.real_server import SetUpBackend
from hbcore.cli.changes import run_change
from hbcore.cli.command import Invocation, argument, command, confirmation_options, option


@command
@argument("address", help="help-lvs-address")
@option("--undo", is_flag=True, help="help-lvs-undo")
@confirmation_options
def setup_real_server(invocation: Invocation, address: str, undo: bool) -> int:
    return run_change(invocation, SetUpBackend(address=address, undo=undo))
