"""The fencing and network tabs: what they derive from the nodes' statuses, and what each role and backend may do."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.requests.config import RollBack
from hbcore.api.requests.fence import FenceCheck, FenceDeviceInfo, FencingInfo
from hbcore.api.requests.link import RemoveLink
from hbcore.api.schema.actions import Action
from hbcore.api.schema.agents import AgentDetails, AgentParameter
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ClusterStatus, ConfiguredLink, FenceDeviceStatus, LocalSettings
from hbcore.pacemaker.backend import ABILITIES as PACEMAKER_ABILITIES
from hbtui.state.model import AppModel
from hbtui.views import fencing, links
from hbtui.views.glyphs import UNICODE
from hbtui.views.rows import ViewContext
from screens.dialogs.fence_device import copy_shared_values
from screens.dialogs.link import build_remove_request
from screens.tabs.fencing import FencingTab
from tests.support.tui.memory_cluster import NODE1, NODE2, get_connection, healthy_status
from tests.support.tui.pilot import NARROW, TuiDriver, running_tui

DEVICE = FenceDeviceInfo(node=NODE2, level=1, agent="fence_apc", params={"ip": "10.0.0.9"})


def with_device(status: ClusterStatus, error: str = "") -> ClusterStatus:
    device = FenceDeviceStatus(node=NODE2, agent="fence_apc", checked_at=status.at - 5, error=error)
    return replace(status, fence_devices=[device])


def with_links(node: str, *directives: str) -> ClusterStatus:
    configured = [ConfiguredLink(name=str(index), directive=line) for index, line in enumerate(directives)]
    return replace(healthy_status(), node=node, local_settings=LocalSettings(links=configured))


def list_enabled_actions(tui: TuiDriver) -> set[str]:
    offered = set(tui.app.list_offered_actions()) & set(tui.app.view.ACTIONS)
    return {action.id for action in offered if action.find_blocker(tui.app) is None}


def test_last_check_ignores_the_fenced_node_and_keeps_a_failed_test() -> None:
    def render_check(local: ClusterStatus, tests: dict[str, fencing.DeviceTest | None]) -> str:
        own = with_device(replace(healthy_status(), node=NODE2), "unreachable")
        entries = fencing.list_entries(local, {NODE2: own}, FencingInfo(devices=[DEVICE], methods={}, findings=[]))
        return fencing.build_rows(local, entries, tests, ViewContext(UNICODE, now=100.0))[1].cells[4][0][1]

    healthy = with_device(healthy_status())
    assert render_check(healthy, {}) == "ok"
    assert render_check(with_device(healthy, "timeout"), {}) == "bad"
    assert (
        render_check(replace(healthy, fence_devices=[FenceDeviceStatus(node=NODE2, agent="fence_apc")]), {}) == "muted"
    )
    failed = FenceCheck(device=DEVICE, checked_from=NODE1, error=Message(code="fence-wrong-machine", text=""))
    assert render_check(healthy, {NODE2: fencing.DeviceTest([failed], at=0.0)}) == "bad"


@pytest.mark.parametrize(
    ("shared", "own", "also_declared"),
    [
        (  # a BMC
            {"username": "admin", "lanplus": "1", "action": "off", "timeout": "20"},
            {"ip": "10.0.0.9", "ipport": "6230", "password_file": "/s", "hexadecimal_kg": "ab", "password_script": "x"},
            ["plug", "port_as_ip"],
        ),
        ({"ip": "10.0.0.9", "ipport": "23", "username": "apc"}, {"plug": "3", "community_file": "/s"}, []),  # a PDU
        ({"devices": "/dev/sdb"}, {"key": "b1"}, []),
        ({"username": "node20"}, {"ip": "10.0.0.9", "identity_file": "/root/NODE2.key", "url": "//a://b:c@d"}, []),
    ],
)
def test_further_device_starts_without_secrets_and_what_identifies_the_node(
    shared: dict[str, str], own: dict[str, str], also_declared: list[str]
) -> None:
    parameters = [
        AgentParameter(name=name, required=False, type="string", default=None, summary="", description="")
        for name in {*shared, *own, *also_declared} - {"action", "timeout"}
    ]
    agent = AgentDetails(name="fence_x", kind="stonith", path="", summary="", description=[], parameters=parameters)
    copied = copy_shared_values(replace(DEVICE, params=shared | own), agent)
    assert copied == {f"param:{name}": value for name, value in shared.items()}


def test_changes_go_through_a_server_while_a_witness_is_displayed() -> None:
    base = healthy_status()
    nodes = [*base.nodes, replace(base.nodes[1], name="witness", witness=True)]
    model = AppModel(clock=lambda: 100.0)
    for name in ("witness", NODE2):
        source = model.store.add_source(name)
        source.phase, source.discovered, source.role = "live", name != "witness", "admin"
        model.store.publish(name, replace(base, node=name, nodes=nodes), 100.0)
    assert model.select_target(Action(verb="standby", node=NODE1)) == "witness"
    assert model.select_target(RollBack(version=1)) == NODE2


def test_displayed_node_is_fenced_through_another_server_with_quorum_and_a_current_status() -> None:
    base = healthy_status()
    names = [NODE1, "viewer", "witness", "overdue", "minority", NODE2]
    nodes = [replace(base.nodes[1], name=name, witness=name == "witness") for name in names]
    model = AppModel(clock=lambda: 100.0)
    for name in names:
        source = model.store.add_source(name)
        source.phase, source.discovered, source.role = "live", name != NODE1, "viewer" if name == "viewer" else "admin"
        status = replace(base, node=name, nodes=nodes, quorum=replace(base.quorum, quorate=name != "minority"))
        model.store.publish(name, status, 0.0 if name == "overdue" else 100.0)
    fence = Action(verb="fence", node=NODE1)
    assert model.select_target(Action(verb="standby", node=NODE1)) == NODE1
    assert model.select_target(replace(fence, node=NODE2)) == NODE1
    for expected in (NODE2, "minority", NODE1):
        assert model.select_target(fence) == expected
        model.store.sources[expected].phase = "lost"


def test_link_is_removed_under_each_nodes_own_interface_name() -> None:
    local = with_links(NODE1, "ucast eth0 10.0.0.1", "ucast eth0 10.0.0.2", "ucast eth1 10.1.0.2")
    peer = with_links(NODE2, "ucast ens4 10.1.0.1", "ucast eth0 10.0.0.1")
    first, second = links.list_links(local)
    statuses = {NODE1: local, NODE2: peer}
    assert build_remove_request(first, links.match_links(first, local, statuses)).node_device == []
    expected = RemoveLink(media="ucast", device="eth1", node_device=[f"{NODE2}=ens4"])
    assert build_remove_request(second, links.match_links(second, local, statuses)) == expected


@pytest.mark.system
async def test_viewer_sees_devices_links_and_ping_nodes_but_changes_nothing() -> None:
    async with running_tui(NARROW, with_device(healthy_status(), "[b]no route"), role="viewer") as tui:
        await tui.press("4")
        await tui.select(f"fence:{NODE2}/0")
        await tui.shows("fence_apc", "[b]no route")
        assert list_enabled_actions(tui) == set()
        await tui.press("3")
        await tui.shows("eth0", "192.168.100.254", "RECEIVER")
        assert list_enabled_actions(tui) == set()
        await tui.press("down", "down")
        await tui.until(lambda: tui.app.view.selection == f"node:{NODE1}")


async def test_pacemaker_devices_are_shown_as_resources() -> None:
    status = healthy_status()
    status = replace(status, groups=[replace(status.groups[0], name="power", kind="fencing")])
    async with running_tui(NARROW, status) as tui:
        get_connection(tui.app.model).capabilities = PACEMAKER_ABILITIES
        await tui.press("4")
        await tui.select("group:power")
        await tui.select(f"fence:{NODE2}/0")
        assert list_enabled_actions(tui) == {"fencing.fence"}
        assert not tui.app.get_view(FencingTab).error, "it must not send a query that Pacemaker refuses"
        await tui.press("3")
        await tui.shows("RECEIVER")
        assert list_enabled_actions(tui) == set()
