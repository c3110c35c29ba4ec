"""Create pulse's `GuardRenewer` and renew a lease through it."""

from __future__ import annotations

from hbcore.engine.pulse.effects import LeaseRenewal
from hbcore.host import clock
from hbcore.host.firewall.guard import MS
from hbcore.ipc.protocol import AddressBinding
from hbcore.links.udp import run_inline
from hbcore.model.config import Address, GroupDef, Resource
from hbcore.model.renewal import RenewalResult
from hbcore.pulse.guard_renewal import GuardRenewer
from tests.support.net.guard_testbed import OTHER4, V4

TOKEN_NS = 60_000 * MS  # long enough not to expire on a busy machine
WEB = GroupDef("web", ("a", "b"), (Resource(V4, "address", "IPaddr2", (), Address(V4, 24)),), exclusive=False)


def make_renewer() -> GuardRenewer:
    renewer = GuardRenewer(run_inline)
    renewer.set_placements([AddressBinding("web", 1, ip, 24, gated=True) for ip in (V4, OTHER4)])
    return renewer


def renew_lease(renewer: GuardRenewer, *, fresh: bool) -> RenewalResult:
    renewal = LeaseRenewal("web", clock.now_ns() + 60_000 * MS, fresh)
    return renewer.renew([renewal], TOKEN_NS)[renewal]
