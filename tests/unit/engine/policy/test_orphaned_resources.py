"""What a restart with other files would leave without a manager."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.engine.policy.reconfiguration import find_orphaned_resources
from hbcore.model.config import SECOND, Address, GroupDef, Resource, ResourcePolicy
from tests.support.engine.two_nodes import NAMES

VIP = Resource("10.0.0.1", "address", "IPaddr", (), Address("10.0.0.1", 24, "eth0"))
DISK = Resource("Filesystem", "script", "Filesystem", ("/dev/sdb1", "/srv", "ext4"))
HTTPD = Resource("httpd", "script", "httpd")
WEB = GroupDef("10.0.0.1", NAMES, (VIP, DISK, HTTPD))
WIDER = Resource("10.0.0.1", "address", "IPaddr2", (), Address("10.0.0.1", 16))
OFTEN = replace(HTTPD, policy=ResourcePolicy(monitor_ns=SECOND))


def running(**states: ResourcePhase) -> Group:
    """All of it, but for these."""
    group = Group.from_definition(WEB, SECOND)
    for member in group.lifecycle.resources:
        member.state = states.get(member.resource.kind, ResourcePhase.STARTED)
    return group


@pytest.mark.parametrize(
    ("resources", "lost"),
    [
        ((VIP, DISK, HTTPD), ()),
        ((VIP, HTTPD, DISK, Resource("mysql", "script", "mysql")), ()),
        ((WIDER, DISK, OFTEN), ()),
        ((VIP, DISK), ("httpd",)),
        ((VIP, replace(DISK, args=("/dev/sdc1", "/srv", "ext4")), HTTPD), ("Filesystem",)),
        ((VIP, DISK, replace(HTTPD, agent="systemd")), ("httpd",)),
        ((DISK, HTTPD), ("10.0.0.1",)),
    ],
)
def test_what_runs_and_is_not_named_any_more(resources: tuple[Resource, ...], lost: tuple[str, ...]) -> None:
    named = [GroupDef("10.0.0.1", NAMES, resources), GroupDef("other", NAMES, (HTTPD,))]
    assert find_orphaned_resources([running()], named) == ([("10.0.0.1", lost)] if lost else [])


@pytest.mark.parametrize(
    "state", [ResourcePhase.UNKNOWN, ResourcePhase.STARTING, ResourcePhase.STOPPING, ResourcePhase.FAILED]
)
def test_what_is_not_known_to_be_stopped_counts_as_running(state: ResourcePhase) -> None:
    one = running(httpd=state, IPaddr=ResourcePhase.STOPPED, Filesystem=ResourcePhase.STOPPED)
    assert find_orphaned_resources([one], []) == [("10.0.0.1", ("httpd",))]


def test_a_group_at_rest_may_go() -> None:
    assert find_orphaned_resources([running(**{r.kind: ResourcePhase.STOPPED for r in WEB.resources})], []) == []
    assert find_orphaned_resources([running()], []) == [("10.0.0.1", ("10.0.0.1", "Filesystem", "httpd"))]
