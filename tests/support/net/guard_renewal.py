"""Create pulse's `GuardRenewer` and renew a lease through it."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.engine.pulse.effects import LeaseRenewal
from hbcore.host import clock
from hbcore.host.firewall.guard import MS
from hbcore.ipc.protocol import AddressBinding
from hbcore.links.udp import run_inline
from hbcore.model.config import Address, GroupDef, Resource, Timing
from hbcore.model.renewal import RenewalResult
from hbcore.model.timing import compute_lease_timing
from hbcore.pulse.guard_renewal import GuardRenewer
from tests.support.net.guard_testbed import OTHER4, V4

TOKEN_NS = 60_000 * MS  # long enough not to expire on a busy machine
LEASE_TIMING = replace(compute_lease_timing(Timing()), token_ns=TOKEN_NS)
WEB = GroupDef("web", ("a", "b"), (Resource(V4, "address", "IPaddr2", (), Address(V4, 24)),), exclusive=False)


def make_renewer() -> GuardRenewer:
    renewer = GuardRenewer(run_inline)
    renewer.set_placements([AddressBinding("web", 1, ip, 24, gated=True) for ip in (V4, OTHER4)])
    return renewer


def renew_lease(renewer: GuardRenewer, *, fresh: bool) -> RenewalResult:
    renewal = LeaseRenewal("web", clock.now_ns() + 60_000 * MS, fresh)
    return renewer.renew([renewal], LEASE_TIMING)[renewal]
