"""`hbctl lb add | remove | drain | restore`: edit the real servers in ldirectord.cf on all nodes."""

from __future__ import annotations

from typing import Literal

import click

from hbcore.api.requests.load_balancer import AddServer, DrainServer, RemoveServer, RestoreServer
from hbcore.cli.changes import run_change
from hbcore.cli.command import Invocation, argument, combine_decorators, command, edit_options, option

_server_options = combine_decorators(
    argument("server", help="help-lvs-server"),
    option("--service", metavar="ADDRESS:PORT", default="", help="help-lvs-service"),
    edit_options,
)


@command
@argument("server", help="help-lvs-new")
@option("--service", metavar="ADDRESS:PORT", default="", help="help-lvs-target-service")
@option("--weight", metavar="N", type=click.IntRange(1, 65535), help="help-lvs-weight")
@option("--forward", type=click.Choice(("gate", "masq", "ipip")), help="help-lvs-forward")
@edit_options
def add(
    invocation: Invocation,
    server: str,
    service: str,
    weight: int | None,
    forward: Literal["gate", "masq", "ipip"] | None,
) -> int:
    return run_change(invocation, AddServer(server=server, service=service, weight=weight or 0, forward=forward or ""))


@command
@_server_options
def remove(invocation: Invocation, server: str, service: str) -> int:
    return run_change(invocation, RemoveServer(server=server, service=service))


@command
@_server_options
def drain(invocation: Invocation, server: str, service: str) -> int:
    return run_change(invocation, DrainServer(server=server, service=service))


@command
@_server_options
def restore(invocation: Invocation, server: str, service: str) -> int:
    return run_change(invocation, RestoreServer(server=server, service=service))
