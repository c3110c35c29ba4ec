"""`find_orphaned_resources`: the running resources that a new configuration would leave unmanaged."""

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
VIP_WITH_OTHER_PREFIX = Resource("10.0.0.1", "address", "IPaddr2", (), Address("10.0.0.1", 16))
HTTPD_WITH_OTHER_POLICY = replace(HTTPD, policy=ResourcePolicy(monitor_ns=SECOND))


def running_group(**states: ResourcePhase) -> Group:
    """Return a group whose resources are started, except for those in `states`, which is keyed by resource kind."""
    group = Group.from_definition(WEB, SECOND)
    for resource_state in group.lifecycle.resources:
        resource_state.state = states.get(resource_state.resource.kind, ResourcePhase.STARTED)
    return group


@pytest.mark.parametrize(
    ("resources", "lost"),
    [
        ((VIP, DISK, HTTPD), ()),
        ((VIP, HTTPD, DISK, Resource("mysql", "script", "mysql")), ()),
        ((VIP_WITH_OTHER_PREFIX, DISK, HTTPD_WITH_OTHER_POLICY), ()),
        ((VIP, DISK), ("httpd",)),
        ((VIP, replace(DISK, args=("/dev/sdc1", "/srv", "ext4")), HTTPD), ("Filesystem",)),
        ((VIP, DISK, replace(HTTPD, agent="systemd")), ("httpd",)),
        ((DISK, HTTPD), ("10.0.0.1",)),
    ],
)
def test_running_resource_missing_from_its_new_group_is_orphaned(
    resources: tuple[Resource, ...], lost: tuple[str, ...]
) -> None:
    definitions = [GroupDef("10.0.0.1", NAMES, resources), GroupDef("other", NAMES, (HTTPD,))]
    assert find_orphaned_resources([running_group()], definitions) == ([("10.0.0.1", lost)] if lost else [])


@pytest.mark.parametrize(
    "state", [ResourcePhase.UNKNOWN, ResourcePhase.STARTING, ResourcePhase.STOPPING, ResourcePhase.FAILED]
)
def test_resource_not_known_to_be_stopped_counts_as_running(state: ResourcePhase) -> None:
    group = running_group(httpd=state, IPaddr=ResourcePhase.STOPPED, Filesystem=ResourcePhase.STOPPED)
    assert find_orphaned_resources([group], []) == [("10.0.0.1", ("httpd",))]


def test_removed_group_leaves_orphans_only_if_it_is_running() -> None:
    assert find_orphaned_resources([running_group(**{r.kind: ResourcePhase.STOPPED for r in WEB.resources})], []) == []
    assert find_orphaned_resources([running_group()], []) == [("10.0.0.1", ("10.0.0.1", "Filesystem", "httpd"))]
