"""Test the alarms, timestamps and health in the status that the daemon builds from one simulated engine."""

from __future__ import annotations

import time
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.lvs import LvsDirector, LvsServer, LvsService
from hbcore.api.schema.status import ClusterStatus
from hbcore.daemon.api.alarm_summary import summarize
from hbcore.daemon.api.status import build_status, compute_alarm_flags
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.daemon.drivers.fencing import FenceResult
from hbcore.daemon.monitors.unlisted_disks import UnlistedDisk
from hbcore.daemon.uptime import LocalUptime
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.engine.membership.peer import PeerLink
from hbcore.history.event_log import ALARM_ACK_CODE
from hbcore.host.storage.atomic_file import QuarantinedFile
from hbcore.messages.coded_text import find_remedy, ref_of
from hbcore.model.config import SECOND, FenceDevice
from hbcore.model.heartbeat import NOT_APPLIED, AlarmFlag, Connectivity, GroupRunState, OwnershipState
from tests.support.daemon.incidents import IncidentCollector, list_codes
from tests.support.engine.majority import DB, MajoritySim, cold_start, database_config
from tests.support.engine.single_node import SingleNode, non_owner_node, owner_node
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import build_cluster, with_ping_node


def mismatched_file(node: SingleNode) -> str:
    (text,) = (
        alarm.text
        for alarm in build_status(node.engine, StatusInputs(), node.now).alarms
        if alarm.code == "alarm-config"
    )
    return text.partition("(")[2].partition(")")[0]


def test_config_mismatch_alarm_names_the_file_that_differs() -> None:
    node = owner_node()
    event = node.heartbeat(epoch=4)
    report = replace(event.heartbeat.report, config_digest=1)
    (group_report,) = report.groups
    extra_report = replace(group_report, group=group_report.group + 1)
    for groups, file in (((group_report,), "ha.cf or hbcore.yaml"), ((group_report, extra_report), "haresources")):
        node.step(
            replace(event, heartbeat=replace(event.heartbeat, report=replace(report, groups=groups)), at_ns=node.now)
        )
        assert mismatched_file(node) == file
        node.now += 100_000_000
        event = node.heartbeat(epoch=4)


@pytest.mark.parametrize(
    ("other", "other_result", "expected"),
    [
        (FenceDevice("node2", "fence_apc"), FenceResult(1.0), "alarm-fence-redundancy"),
        (FenceDevice("node2", "fence_apc"), FenceResult(1.0, "timeout"), "alarm-fence-device"),
        (FenceDevice("node2", "fence_apc"), FenceResult(), "alarm-fence-device"),
        (FenceDevice("node2", "fence_apc", batch=1), FenceResult(1.0), "alarm-fence-device"),
        (FenceDevice("node1", "fence_apc"), FenceResult(1.0), "alarm-fence-device"),
    ],
    ids=["working fallback", "failed fallback", "unchecked fallback", "second power supply", "device of another node"],
)
def test_failed_fence_device_prevents_fencing_only_without_a_working_fallback(
    other: FenceDevice, other_result: FenceResult, expected: str
) -> None:
    node = owner_node()
    failed = FenceDevice("node2", "fence_ipmilan", batch=other.batch)
    inputs = StatusInputs(fence_results={failed: FenceResult(1.0, "timeout"), other: other_result})
    alarms = [alarm for alarm in build_status(node.engine, inputs, node.now).alarms if "fence" in alarm.code]
    assert {alarm.code for alarm in alarms} == {expected}
    assert summarize(alarms) == AlarmFlag.FENCE_DEVICE


@pytest.mark.parametrize(("acknowledged_at", "remains"), [(99.0, True), (101.0, False)])
def test_only_a_later_acknowledgment_ends_the_alarm_of_a_damaged_file(acknowledged_at: float, remains: bool) -> None:
    node = owner_node()
    damaged = QuarantinedFile("/state.json", "/state.json.damaged", "checksum", at_s=100)
    ack = ClusterEvent(id=1, at=acknowledged_at, node="node2", code=ALARM_ACK_CODE, text="")
    inputs = StatusInputs(damaged_files=[damaged], acks={"state-damaged state.json": ack})
    codes = [alarm.code for alarm in build_status(node.engine, inputs, node.now).alarms]
    assert ("state-damaged" in codes) is remains


@pytest.mark.parametrize("agent", ["fence_sbd", "fence_scsi"])
def test_device_that_cannot_keep_a_node_off_is_no_fallback_under_forced_quorum(agent: str) -> None:
    sim = MajoritySim(database_config())
    survivor = sim.node(1)
    failed, fallback = FenceDevice("node2", "fence_ipmilan"), FenceDevice("node2", agent)
    inputs = StatusInputs(fence_results={failed: FenceResult(1.0, "timeout"), fallback: FenceResult(1.0)})

    def list_device_alarms() -> list[str]:
        assert survivor.engine is not None
        alarms = build_status(survivor.engine, inputs, survivor.now).alarms
        return [alarm.code for alarm in alarms if alarm.subject == "fence_ipmilan node2"]

    sim.node(2).power_off()
    sim.node(3).power_off()
    sim.run(3)
    assert list_device_alarms() == ["alarm-fence-redundancy"]
    assert survivor.run_command("force-quorum") == ""
    assert list_device_alarms() == ["alarm-fence-device"]


@pytest.mark.parametrize(
    ("ownership", "is_raised"), [(OwnershipState.HOLDS, True), (OwnershipState.NONE, False)], ids=["holds", "rebooted"]
)
def test_contest_raises_an_alarm_only_while_the_peer_holds_the_group(
    ownership: OwnershipState, is_raised: bool
) -> None:
    node = owner_node()
    state = node.engine.state
    (group,) = state.groups.values()
    group.ownership.set_contested(True)
    state.peer.group_reports[group.wire_id] = replace(state.peer.group_reports[group.wire_id], ownership=ownership)
    codes = [alarm.code for alarm in build_status(node.engine, StatusInputs(), node.now).alarms]
    assert ("both-hold" in codes) is is_raised


def test_unlisted_disk_raises_one_alarm_for_its_group_with_the_fix() -> None:
    node = owner_node()
    (group,) = node.engine.state.config.groups
    unlisted = [UnlistedDisk(group, "/dev/sdb", FenceDevice(name, "fence_scsi")) for name in ("node1", "node2")]
    alarms = build_status(node.engine, StatusInputs(unlisted_disks=unlisted), node.now).alarms
    (alarm,) = [alarm for alarm in alarms if alarm.code == "alarm-disk-unlisted"]
    assert "/dev/sdb" in alarm.text and "remove `devices`" in find_remedy(alarm.coded)


def test_nodes_of_a_cluster_without_groups_are_online() -> None:
    """`hbctl cluster setup` without a service waits for this."""
    sim = cold_start(replace(database_config(), groups=()))
    for machine in sim.world.machines:
        machine.boot()
    sim.run(2)
    machine = sim.node(1)
    assert machine.engine is not None
    status = build_status(machine.engine, StatusInputs(), machine.now)
    assert [node.state for node in status.nodes] == ["online"] * 3


def test_remote_group_since_is_the_time_at_which_the_change_was_heard() -> None:
    node, inputs = non_owner_node(), StatusInputs()

    def hear(at: float, epoch: int, state: GroupRunState) -> None:
        node.run(200, node.heartbeat(OwnershipState.HOLDS, epoch, state=state))
        with mock.patch("time.time", return_value=at):
            inputs.uptimes.record_peer_reports(node.engine.state.peers.values())

    def read_since() -> float | None:
        return build_status(node.engine, inputs, node.now).groups[0].since

    hear(1000.0, 4, GroupRunState.STARTED)
    assert read_since() is None, "the group was running before this node joined"
    hear(1001.0, 5, GroupRunState.STARTING)
    hear(1002.0, 5, GroupRunState.STARTED)
    assert read_since() == 1002.0
    hear(1003.0, 5, GroupRunState.UNKNOWN)  # the peer reloads
    hear(1004.0, 5, GroupRunState.STARTED)
    assert read_since() == 1002.0


def test_loss_of_the_owner_raises_no_one_way_alarm() -> None:
    sim = MajoritySim(with_ping_node(build_cluster(2)))
    standby = sim.node(2)
    assert standby.engine is not None
    sim.node(1).power_off()
    codes = set()
    while "alarm-lost-node" not in codes:
        sim.run(0.05)
        codes |= {alarm.code for alarm in build_status(standby.engine, StatusInputs(), standby.now).alarms}
    assert "why-one-way" not in codes


def test_blocker_alarm_is_not_older_than_its_cause() -> None:
    sim = MajoritySim(with_ping_node(build_cluster(2)))
    standby = sim.node(2)
    assert standby.engine is not None
    started_s = time.time()
    sim.partition(1)
    sim.run(1)
    alarms = build_status(standby.engine, StatusInputs(), standby.now).alarms
    (alarm,) = (alarm for alarm in alarms if alarm.code == "why-vip-answers")
    assert alarm.since >= started_s


def test_resource_keeps_its_uptime_while_another_one_is_down() -> None:
    node, inputs = owner_node(), StatusInputs()
    first, *__, last = node.engine.state.groups["web"].lifecycle.resources
    inputs.uptimes.local["web"] = LocalUptime(1000.0, {first.resource.name: 1000.0, last.resource.name: 1001.0})
    last.state = ResourcePhase.STOPPED
    with mock.patch("hbcore.daemon.api.status.get_group_run_state", return_value="failed"):
        (group,) = build_status(node.engine, inputs, node.now).groups
    assert group.resources[0].since == 1000.0 and group.resources[-1].since != 1001.0


def test_disabled_resource_is_unknown_until_the_owner_has_applied_the_change() -> None:
    node = non_owner_node()
    *kept, last = node.group.definition.resources
    edited = replace(node.group.definition, resources=tuple(kept), disabled=(last,))
    node.engine.load_config(replace(node.engine.state.config, groups=(edited,)), node.now)
    for digest, expected in ((NOT_APPLIED, "unknown"), (edited.digest(), "stopped")):
        node.step(node.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED, digest=digest))
        assert build_status(node.engine, StatusInputs(), node.now).groups[0].resources[-1].state == expected


@pytest.mark.parametrize(
    ("cause", "shown"), [("link-wrong-key", "link-wrong-key"), ("link-nothing-received", "link-node-stopped")]
)
def test_link_to_a_stopped_peer_shows_that_it_is_back_with_another_key(cause: str, shown: str) -> None:
    node = owner_node()
    node.run(3000)
    node.engine.state.peer.left = True
    inputs = StatusInputs(link_causes={"eth0": (cause, {"source": "10.0.0.2", "key": "1"})})
    (link,) = build_status(node.engine, inputs, node.now).links
    assert (ref := ref_of(link.coded)) is not None and ref["code"] == shown


def test_link_alarm_precedes_node_loss_only_if_all_links_lost_carrier() -> None:
    """Otherwise the peer probably lost power. The first alarm is also the first line of the notification."""
    node = owner_node()
    node.engine.state.peer.links["eth1"] = PeerLink("eth1", "ucast")
    node.run(3000)
    unplugged = {name: ("link-no-carrier", {"device": name}) for name in ("eth0", "eth1")}
    for causes, first in (
        ({"eth1": unplugged["eth1"]}, "alarm-lost-node"),
        ({**unplugged, "eth0": ("link-nothing-received", {"port": "694"})}, "alarm-lost-node"),
        (unplugged, "alarm-no-heartbeat"),
    ):
        status = build_status(node.engine, StatusInputs(link_causes=causes), node.now)
        assert status.alarms[0].code == first and "alarm-no-heartbeat" in [alarm.code for alarm in status.alarms]
        ((_, incident),) = IncidentCollector().observe(status, 5)
        assert list_codes(incident)[0] == first


@pytest.mark.parametrize(
    ("count", "text"), [(0, ""), (1, "a0"), (6, "a0, a1, a2, a3, a4, a5"), (80, "a0, a1, a2, a3, ..., a79 (80)")]
)
def test_long_name_list_is_abbreviated(count: int, text: str) -> None:
    assert abbreviate_names([f"a{n}" for n in range(count)]) == text


def healthy_owner(alarm_flags: int = 0, state: GroupRunState = GroupRunState.STOPPED) -> SingleNode:
    """Return the owner in a two-node cluster whose peer reports these alarm flags and this group state."""
    node = owner_node()
    event = node.heartbeat(epoch=4, state=state)
    node.step(
        replace(
            event, heartbeat=replace(event.heartbeat, report=replace(event.heartbeat.report, alarm_flags=alarm_flags))
        )
    )
    return node


@pytest.mark.parametrize(
    ("servers", "serving", "expected", "alert_s"),
    [
        (["up", "drained"], True, "ok", None),
        (["up", "unknown"], True, "unknown", None),
        (["up", "down"], True, "warning", 60),
        (["down", "drained", "fallback"], True, "critical", 5),
        (["down"], False, "warning", 60),
    ],
)
def test_real_servers_decide_health_on_both_nodes(
    servers: list[Any], serving: bool, expected: str, alert_s: int | None
) -> None:
    service = LvsService(endpoint="10.0.0.1:80", servers=[LvsServer(endpoint="10.0.0.2:80", state=s) for s in servers])
    owner, inputs = healthy_owner(), StatusInputs(directors={"lb.cf": LvsDirector(serving=serving, services=[service])})
    status = build_status(owner.engine, inputs, owner.now)
    assert evaluate_health(status).state == expected
    sent = IncidentCollector().observe(
        replace(status, nodes=sorted(status.nodes, key=lambda node: node.contact != "self")), 70
    )
    assert [second - 1 for second, _ in sent] == ([alert_s] if alert_s else [])
    peer = healthy_owner(compute_alarm_flags(owner.engine.state, inputs, owner.now))
    assert evaluate_health(build_status(peer.engine, StatusInputs(), peer.now)).state == expected


@pytest.mark.parametrize(
    "extra", [StatusInputs(disk_probed=False), StatusInputs(fencing_probed=False), StatusInputs(directors={"f": None})]
)
def test_unverified_precondition_is_unknown(extra: StatusInputs) -> None:
    node = healthy_owner()
    assert evaluate_health(build_status(node.engine, extra, node.now)).state == "unknown"


def test_group_that_also_runs_on_the_peer_is_critical() -> None:
    node = healthy_owner(state=GroupRunState.STARTED)
    result = evaluate_health(build_status(node.engine, StatusInputs(), node.now))
    assert (result.state, result.problems[0].code) == ("critical", "alarm-duplicate")


def test_pending_time_of_a_removed_group_is_forgotten() -> None:
    """A later group of the same name would otherwise be overdue at once."""
    node = owner_node()
    inputs = StatusInputs(pending_since_ns={"removed": node.now})
    compute_alarm_flags(node.engine.state, inputs, node.now)
    assert not inputs.pending_since_ns


def build_status_after_shutdown(rejection: str, source: str = "10.0.0.3") -> ClusterStatus:
    """Return the status of node1 after node3 has left, while their link rejects heartbeats from `source`."""
    sim = MajoritySim(build_cluster(3))
    sim.node(3).request_shutdown()
    sim.run(2)
    node = sim.node(1)
    assert node.engine is not None
    rejected = {link.name: (rejection, {"source": source, "key": "1"}) for link in node.config.links}
    inputs = StatusInputs(rejected=rejected, addresses={"node2": ["10.0.0.2"]})
    return build_status(node.engine, inputs, node.now)


@pytest.mark.parametrize(("source", "step"), [("10.0.0.3", "step-on-node"), ("10.0.0.2", "step-start-node")])
def test_node_that_returns_with_another_key_is_noticed_on_a_working_link(source: str, step: str) -> None:
    status = build_status_after_shutdown("link-wrong-key", source)
    (incident,) = (item for item in list_incidents(status) if item.kind == "node-stopped")
    assert incident.action.text.code == step
    assert bool(status.nodes[2].reasons) is (step == "step-start-node")


def test_peer_with_an_incompatible_version_is_not_said_to_be_stopped() -> None:
    status = build_status_after_shutdown("link-other-version")
    assert list_incidents(status)[0].kind == "incompatible" and not status.nodes[2].reasons
    assert all("was stopped" not in (link.reason or "") for link in status.links)


def test_unusable_state_file_is_not_said_to_be_harmless() -> None:
    node = owner_node()
    inputs = StatusInputs(damaged_files=[QuarantinedFile("/state.json", "/state.json.damaged", "checksum", at_s=100)])
    (incident,) = (
        item for item in list_incidents(build_status(node.engine, inputs, node.now)) if item.kind == "state-file"
    )
    assert "may be lost" in incident.impact.text


def list_reason_codes(node: SingleNode) -> list[str]:
    return [reason.code for reason in build_status(node.engine, StatusInputs(), node.now).groups[0].reasons]


@pytest.mark.parametrize(
    ("connectivity", "causes"), [(Connectivity.OK, []), (Connectivity.FAILED, ["why-peer-isolated"])]
)
def test_standby_says_what_heartbeats_show_about_an_owner_that_does_not_start(
    connectivity: Connectivity, causes: list[str]
) -> None:
    node = non_owner_node()
    node.run(100, node.heartbeat(OwnershipState.HOLDS, 4, connectivity=connectivity))
    assert list_reason_codes(node) == [*causes, "why-owner-waits"]


@pytest.mark.parametrize("witnesses", [1, 0])
def test_node_that_has_stalled_names_the_silent_owner(witnesses: int) -> None:
    sim = MajoritySim(database_config(3, witnesses=witnesses))
    node = sim.node(3)
    sim.node(1).power_off()
    sim.world.run(0.2)
    node.freeze()  # the stall postpones the loss of node1, but not the expiry of its report
    sim.world.run(0.5)
    node.thaw()
    codes: list[str] = []
    for _ in range(12):
        sim.world.run(0.05)
        assert node.engine is not None
        codes += [reason.code for reason in build_status(node.engine, StatusInputs(), node.now).groups[0].reasons]
    assert "why-owner-silent" in codes and "why-left-to-peer" not in codes, codes


@pytest.mark.system
def test_failback_to_the_second_choice_does_not_name_the_preferred_node() -> None:
    config = database_config(3)
    sim = MajoritySim(replace(config, groups=(replace(config.groups[0], failback=True, failback_delay_ns=4 * SECOND),)))
    first, second, third = sim.world.machines
    assert second.run_command("standby", "node2") == ""
    sim.run(0.5)
    first.agents[DB] = AgentBehavior(failing=frozenset({"start"}))
    third.agents[DB] = AgentBehavior(stop_ns=SECOND)
    assert first.run_command("group-restart", group=DB[0]) == ""
    sim.world.run(15)
    assert sim.owners(DB[0]) == ["node3"] and third.engine is not None
    for _ in range(120):  # until the backoff of node1 has ended, and only its earlier failure keeps the group away
        if build_status(third.engine, StatusInputs(), third.now).groups[0].reasons[0].code.endswith("failed-earlier"):
            break
        sim.world.run(1)
    else:
        pytest.fail("node1 has not become eligible")
    assert second.run_command("online", "node2") == ""
    sim.world.run(0.3)
    texts = set()
    for _ in range(100):
        (group,) = build_status(third.engine, StatusInputs(), third.now).groups
        if group.node != "node3":
            break
        texts |= {reason.text for reason in group.reasons}
        sim.world.run(0.2)
    sim.world.run(1)
    assert sim.owners(DB[0]) == ["node2"]
    assert any("node2" in text for text in texts) and not any("node1" in text for text in texts), texts
