"""Each fault of a simulated cluster gives one incident, which is the same through every node on the serving side."""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from itertools import product
from xml.etree.ElementTree import Element, SubElement

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.alerts.compose import compose_alert
from hbcore.alerts.notifications import record_peer_notification, update_notifications
from hbcore.api.analysis.alarms import ALARMS, make_alarm
from hbcore.api.analysis.cluster_view import MAX_WITNESS_ALARMS, PeerStatus, merge_statuses
from hbcore.api.analysis.incident_grouping import REPAIRED_RETENTION_S
from hbcore.api.analysis.incident_titles import MAX_TITLE_CELLS, NAME_LIMITS
from hbcore.api.analysis.incidents import Incident, list_incidents
from hbcore.api.analysis.node_losses import find_node_losses
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import Alarm, ClusterStatus, FenceDeviceStatus, LinkStatus, NodeStatus, Quorum
from hbcore.messages import CATALOG, format_message, i18n
from hbcore.messages.coded_text import coded, find_remedy, get_argument
from hbcore.messages.text_width import display_width
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.effects import LogEvent
from hbcore.pacemaker.events import _describe_fencing
from hbcore.pacemaker.history import parse_fence_history
from tests.support.daemon.incidents import IncidentCollector, check_incidents
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster, with_fence_devices, with_ping_node, with_takeover_delay
from tests.support.sim.health_observer import status_of
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.tui.memory_cluster import healthy_status

GROUP, SERVICE = "mysqld0", "mysqld"


class Cluster(MajorityChecker):
    """By default, three nodes with fencing, whose exclusive group runs on node1. It collects their events."""

    def __init__(self, config: ClusterConfig | None = None) -> None:
        super().__init__()
        self._logged: list[tuple[int, str, LogEvent]] = []
        config = config or with_ping_node(with_fence_devices(build_cluster(3, exclusive_groups=1)))
        self.sim = SimWorld(config, self, seed=1, ppm=(0.0,) * len(config.nodes), offset_ns=(0,) * len(config.nodes))
        for machine in self.sim.machines:
            machine.boot()
            machine.can_boot = False  # after fencing
        self.sim.run(3)
        assert self.list_incidents(0) == []

    def on_log_event(self, machine: SimMachine, event: LogEvent) -> None:
        super().on_log_event(machine, event)
        self._logged.append((self.sim.now, machine.name, event))

    def list_incidents(self, index: int, later_s: float = 0.0) -> list[Incident]:
        statuses = {machine.index: status for machine in self.sim.machines if (status := status_of(machine))}
        own = statuses.pop(index)
        view = merge_statuses(own, [PeerStatus(status, status.at) for status in statuses.values()])
        events = [
            ClusterEvent(
                id=number,
                at=own.at - (self.sim.now - at_ns) / SECOND - later_s,
                node=node,
                code=entry.code,
                subject=entry.about,
                text=coded(entry.code, **{"node": node, **dict(entry.args)}),
            )
            for number, (at_ns, node, entry) in enumerate(self._logged)
        ]
        return check_incidents(view, events)


boot_cluster = cached_state(Cluster)


def fail_starts(world: SimWorld) -> None:
    for machine in world.machines:
        machine.agents[GROUP, SERVICE] = AgentBehavior(failing=frozenset({"start"}))
    world.machines[0].kill_services()


def fail_stop(world: SimWorld) -> None:
    world.machines[0].agents[GROUP, SERVICE] = AgentBehavior(failing=frozenset({"stop"}))
    assert world.machines[1].run_command("group-move", "node2", GROUP) == ""


def fail_fencing(world: SimWorld) -> None:
    world.fence_devices_fail = True
    world.machines[0].power_off()


def lose_quorum(world: SimWorld) -> None:
    for machine in world.machines[1:]:
        machine.power_off()


CLEANUP = Action(verb="cleanup", group=GROUP)


@pytest.mark.parametrize(
    ("inject", "seconds", "observers", "kind", "nodes", "action"),
    [
        (lambda world: world.machines[0].power_off(), 8, (1, 2), "node-fenced", ["node1"], None),
        (lambda world: world.network.firewalled.add(2), 3, (0, 1), "one-way", ["node3"], None),
        (lambda world: world.network.pings_cut.add(2), 6, (0, 1, 2), "ping-local", ["node3"], None),
        (lambda world: world.machines[0].kill_services(), 12, (0, 1, 2), "service-failed", ["node1"], CLEANUP),
        (lambda world: setattr(world.machines[1], "disk_full", True), 1, (0, 1, 2), "disk", ["node2"], None),
        (fail_starts, 14, (0, 1, 2), "start-failed", ["node1", "node2", "node3"], CLEANUP),
        (fail_stop, 12, (1, 2), "stop-fenced", ["node1"], None),
        (fail_fencing, 8, (1, 2), "fence-failed", ["node1"], Action(verb="fence", node="node1", confirm_off=True)),
        (lose_quorum, 3, (0,), "no-quorum", ["node2", "node3"], Action(verb="force-quorum")),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_fault_gives_one_incident(
    inject: Callable[[SimWorld], None],
    seconds: int,
    observers: tuple[int, ...],
    kind: str,
    nodes: list[str],
    action: Action | None,
) -> None:
    cluster = boot_cluster()
    inject(cluster.sim)
    cluster.sim.run(seconds)
    accounts = set()
    for index in observers:
        (incident,) = cluster.list_incidents(index)
        assert (incident.kind, incident.nodes, incident.action.action) == (kind, nodes, action)
        accounts.add((incident.key, incident.state, incident.title, incident.impact, incident.action.text))
    assert len(accounts) == 1


def test_failed_stop_keeps_its_key_through_fencing_and_is_told_after_the_nodes_return() -> None:
    cluster = boot_cluster()
    fail_stop(cluster.sim)
    kinds: dict[str, set[str]] = {}
    for _ in range(24):
        cluster.sim.run(0.5)
        for incident in cluster.list_incidents(1):
            kinds.setdefault(incident.key, set()).add(incident.kind)
    assert kinds == {f"stop {GROUP}": {"stop-failed", "stop-fenced"}}
    fenced = cluster.sim.machines[0]
    fenced.agents.clear()
    fenced.can_boot = True
    fenced.boot()
    cluster.sim.run(4)
    (incident,) = cluster.list_incidents(1)
    assert (incident.kind, incident.state, incident.groups) == ("stop-fenced", "ok", [GROUP])
    assert cluster.list_incidents(1, later_s=REPAIRED_RETENTION_S) == []


def test_recovered_incidents_name_the_longest_outage_on_any_node_and_are_newest_first() -> None:
    status = status_with_lost_nodes(list("abc"), {})
    group = status.groups[0]
    events = [
        logged("peer-lost", "b", "a", status.at - 60),
        logged("taken-over", group.name, "a", status.at - 60, peer="b"),
        logged("group-started", group.name, "a", status.at - 59),
        logged("peer-lost", "c", "a", status.at - 50),
        logged("lapsed", group.name, "a", status.at - 49),
        *(logged("peer-two-way", node, "a", status.at - 10) for node in "bc"),
        logged("group-started", group.name, "a", status.at - 9),
    ]
    (incident,) = check_incidents(status, events)
    assert group.display_name in incident.title.text and "40.0" in incident.title.text
    incidents = check_incidents(status, [*events, logged("peer-two-way", "b", "a", status.at - 55)])
    assert [(item.nodes, "40.0" in item.title.text) for item in incidents] == [(["c"], True), (["b"], False)]


def test_downtime_does_not_shrink_when_its_first_events_are_no_longer_recent() -> None:
    status = status_with_lost_nodes(list("abc"), {"b": 1000.0})
    group = status.groups[0].name
    events = [
        logged("peer-lost", "b", "a", 1000),
        logged("fencing", "b", "a", 1030),
        logged("fenced", "b", "a", 1035),
        logged("taken-over", group, "a", 1039, peer="b"),
        logged("group-started", group, "a", 1040),
    ]
    impacts = [check_incidents(status, events[first:])[0].impact.text for first in range(len(events))]
    assert re.findall(r"([\d.]+) s\b", " ".join(impacts)) == ["40.0"]


def test_further_impact_leaves_out_only_what_the_title_states() -> None:
    cluster = boot_cluster()
    cluster.sim.machines[0].kill_services()
    cluster.sim.run(12)
    (incident,) = cluster.list_incidents(1)
    effect = incident.title.text.removeprefix(incident.cause.text)
    assert incident.further_impact is not None and effect
    assert f"; {incident.impact.text}" == f"{effect}; {incident.further_impact.text}"


def test_node_without_quorum_does_not_say_that_the_other_sides_group_is_down() -> None:
    cluster = boot_cluster()
    isolated = cluster.sim.machines[2]
    isolated.power_off()
    cluster.sim.network.firewalled.add(2)
    isolated.can_boot = True
    isolated.boot()
    cluster.sim.run(5)  # within initdead, so it has not heard of an owner
    status = status_of(isolated)
    assert status is not None and list(cluster.sim.active_nodes(GROUP)) == [0]
    (incident,) = check_incidents(status)
    assert format_message("effect-unknown", group=GROUP) in incident.impact.text
    assert format_message("health-group-not-here", group=GROUP) in [detail.text for detail in incident.details]
    assert [node.state for node in status.nodes[:2]] == ["unknown", "unknown"]
    assert (incident.kind, incident.action.action) == ("no-quorum", None)


def test_group_in_maintenance_on_a_lost_node_is_the_effect() -> None:
    cluster = boot_cluster()
    assert cluster.sim.machines[0].run_command("maintenance-on", "", GROUP) == ""
    cluster.sim.run(2)
    cluster.sim.machines[0].power_off()
    cluster.sim.run(8)
    incident = cluster.list_incidents(1)[0]
    assert format_message("effect-unknown", group=GROUP) in incident.impact.text
    assert format_message("impact-maintenance", group=GROUP) in incident.impact.text


def status_with_lost_nodes(names: list[str], lost_since: dict[str, float]) -> ClusterStatus:
    nodes = [NodeStatus(name=name, state="online", contact="two-way") for name in names]
    nodes = [replace(node, state="offline", contact="lost") if node.name in lost_since else node for node in nodes]
    nodes[0] = replace(nodes[0], contact="self")
    alarms: list[Alarm] = [
        make_alarm("alarm-lost-node", coded("alarm-lost-node", node=name), since, name, node=names[0])
        for name, since in lost_since.items()
    ]
    return replace(healthy_status(time.time()), node=names[0], nodes=nodes, links=[], alarms=alarms)


def test_nodes_are_one_incident_only_if_they_were_lost_together() -> None:
    status = status_with_lost_nodes(list("abcdefg"), {"g": 1000.0, "e": 1000.5, "f": 2000.0})
    assert [(incident.key, incident.nodes) for incident in list_incidents(status)] == [
        ("contact e", ["e", "g"]),
        ("contact f", ["f"]),
    ]


def raised(code: str, subject: str, reporter: str, **args: str) -> Alarm:
    return make_alarm(code, coded(code, **{"node": subject, **args}), 1000.0, subject, node=reporter)


def logged(code: str, subject: str, reporter: str, at: float = 1001.0, **args: str) -> ClusterEvent:
    text = coded(code, **{"node": subject, **args})
    return ClusterEvent(id=1, at=at, node=reporter, code=code, subject=subject, text=text)


def with_node(status: ClusterStatus, name: str, **fields: object) -> ClusterStatus:
    return replace(status, nodes=[replace(node, **fields) if node.name == name else node for node in status.nodes])


def without_quorum(status: ClusterStatus) -> ClusterStatus:
    return replace(status, quorum=Quorum(quorate=False, votes=2, expected=5, mode="majority"))


def confirm_off(node: str) -> Action:
    return Action(verb="fence", node=node, confirm_off=True)


def test_confirmation_is_offered_for_the_node_that_blocks_the_failover() -> None:
    status = status_with_lost_nodes(list("abcde"), {"d": 1000.0, "e": 1000.0})
    failed = replace(status, alarms=[*status.alarms, raised("alarm-fence-failed", "e", "a", error="-")])
    (incident,) = list_incidents(failed, [logged("fenced", "d", "a")])
    assert incident.cause.text == coded("incident-fence-failed", node="e")
    assert incident.action.action == confirm_off("e")
    reasons = [Message(code="why-unfenced", text="")]
    group = replace(status.groups[0], state="stopped", node=None, prefer=[], reasons=reasons)
    (incident,) = list_incidents(replace(status, groups=[group]), [logged("asked-fence", "d", "a")])
    assert (incident.kind, incident.action.action) == ("node-lost", confirm_off("e"))


@pytest.mark.parametrize(("error", "confirms"), [("", False), ("no answer", True)])
def test_lost_owner_in_maintenance_is_to_be_fenced_if_its_device_works(error: str, confirms: bool) -> None:
    status = status_with_lost_nodes(list("abc"), {"b": 1000.0})
    group = status.groups[0].name
    alarm = raised("maintenance-owner-lost", group, "a", node="b", group=group)
    device = FenceDeviceStatus(node="b", agent="fence_x", checked_at=900.0, error=error)
    incident, *_ = list_incidents(replace(status, alarms=[*status.alarms, alarm], fence_devices=[device]))
    assert incident.action.action == Action(verb="fence", node="b", confirm_off=confirms)


def test_peers_that_only_a_fenced_node_has_lost_are_not_blamed() -> None:
    events = [logged("peer-lost", node, "a") for node in "bcd"]
    events += [logged("peer-lost", "d", "b"), logged("fenced", "a", "b", at=1005.0)]
    assert find_node_losses(events).keys() == {"a", "d"}


def test_confirmation_outlasts_the_fencing_that_it_cancels() -> None:
    status = status_with_lost_nodes(list("abc"), {"b": 1000.0})
    events = [logged(code, "b", "a") for code in ("fencing", "asked-fence", "fence-canceled")]
    (incident,) = list_incidents(status, events)
    assert incident.kind == "node-confirmed-off"


def test_node_that_is_heard_is_never_presumed_off() -> None:
    status = status_with_lost_nodes(list("abc"), {"b": 1000.0})
    failed = replace(status, alarms=[*status.alarms, raised("alarm-fence-failed", "b", "a", error="-")])
    merged = with_node(failed, "b", alarms=[raised("alarm-lost-node", "a", "b")])  # c is in contact with both
    one_way = without_quorum(
        with_node(status_with_lost_nodes(list("abc"), {"b": 1.0, "c": 1.0}), "b", contact="one-way")
    )
    for observed in (merged, one_way):
        (incident,) = list_incidents(observed)
        assert (incident.action.action, incident.action.text.code) == (None, "step-repair-network")


def test_unseen_node_that_may_be_on_is_fenced_instead_of_confirmed() -> None:
    status = status_with_lost_nodes(list("abc"), {"b": 1000.0})
    (incident,) = list_incidents(replace(status, alarms=[raised("alarm-not-confirmed-off", "b", "a", error="on")]))
    assert incident.action.action == Action(verb="fence", node="b")


def test_comparing_the_sides_of_a_partition_does_not_change_the_verdict() -> None:
    status = status_with_lost_nodes(list("abc"), {"c": 1000.0})
    compared = replace(status, alarms=[raised("split-partition", "a | c", "a", sides="a, b | c"), *status.alarms])
    assert [incident.state for view in (status, compared) for incident in check_incidents(view)] == ["warning"] * 2


def test_resolution_names_only_the_node_that_has_returned() -> None:
    collector = IncidentCollector()
    assert len(collector.observe(status_with_lost_nodes(list("abcde"), {"d": 1000.0, "e": 1000.0}), 10)) == 1
    sent = collector.observe(status_with_lost_nodes(list("abcde"), {"e": 1000.0}), 100)
    named = [(get_argument(entry.cause.coded, "node"), entry.resolved) for _, entry in sent]
    assert named == [("e", False), ("d", True)]


@pytest.mark.parametrize(("code", "kinds"), [("peer-lost", ["node-back"]), ("peer-not-seen", [])])
def test_node_that_joins_late_has_not_lost_contact(code: str, kinds: list[str]) -> None:
    status = status_with_lost_nodes(list("ab"), {})
    events = [
        logged(code, "b", "a", status.at - 3),
        logged("taken-over", status.groups[0].name, "a", status.at - 2, peer="b"),
        logged("peer-two-way", "b", "a", status.at - 1),
    ]
    assert [incident.kind for incident in list_incidents(status, events)] == kinds


def test_outage_is_not_blamed_on_the_peers_of_a_node_that_was_cut_off_twice() -> None:
    status = status_with_lost_nodes(list("abc"), {})
    group = status.groups[0].name
    cut_at = status.at - 100
    events = [logged("group-started", group, "a", cut_at - 50)]
    for node, reporter in ("ab", "ac", "ba", "ca"):
        events += [logged("peer-lost", node, reporter, cut_at), logged("peer-two-way", node, reporter, cut_at + 2)]
    events += [
        logged("taken-over", group, "b", cut_at + 0.1, peer="a"),
        logged("group-started", group, "b", cut_at + 1),
    ]
    assert [incident.nodes for incident in list_incidents(status, events)] == [["a"]]
    events += [logged("peer-lost", "a", "b", cut_at + 50), logged("peer-two-way", "a", "b", cut_at + 60)]
    assert [(incident.nodes, incident.groups) for incident in list_incidents(status, events)] == [(["a"], [group])]


@pytest.mark.parametrize("names", ["ab", "abc"])
@pytest.mark.parametrize("is_back", [False, True])
def test_second_loss_of_a_node_keeps_its_first_outage_and_alerts_once(names: str, is_back: bool) -> None:
    status = status_with_lost_nodes(list(names), {} if is_back else {"b": time.time() - 50})
    group = status.groups[0].name
    events = []
    for lost_at, downtime_s in ((status.at - 200, 7), (status.at - 50, 3)):
        events += [
            logged("peer-lost", "b", "a", lost_at),
            logged("taken-over", group, "a", lost_at + 1, peer="b"),
            logged("group-started", group, "a", lost_at + downtime_s),
            logged("peer-two-way", "b", "a", lost_at + 20),
        ]
    events = events if is_back else events[:-1]
    second, first = check_incidents(status, events)
    assert "3.0 s" in second.impact.text and "7.0 s" in first.impact.text
    assert first.state == "ok" and first.key != second.key
    assert [entry.key for _, entry in IncidentCollector().observe(status, 3, events)] == [second.key]


def test_outage_is_reported_if_no_node_was_left_to_log_the_loss_of_its_owner() -> None:
    status = status_with_lost_nodes(list("ab"), {})
    group = status.groups[0].name
    events = [
        logged("group-started", group, "a", status.at - 100),
        logged("peer-lost", "b", "a", status.at - 50),
        logged("daemon-started", "a", "a", status.at - 20),
        logged("peer-two-way", "b", "a", status.at - 19),
        logged("group-started", group, "a", status.at - 18),
    ]
    assert [incident.groups for incident in list_incidents(status, events)] == [[group]]


@pytest.mark.parametrize(
    ("reason", "peer", "step"),
    [
        ("link-node-stopped", "b", "step-start-node"),
        ("link-wrong-key", "b", "step-on-node"),
        ("link-unknown-key", "b", "step-on-node"),
        ("link-wrong-key", "c", "step-start-node"),
    ],
)
def test_stopped_node_that_is_back_with_another_key_need_not_be_started(reason: str, peer: str, step: str) -> None:
    status = with_node(status_with_lost_nodes(list("abc"), {}), "b", state="offline", contact="left")
    text = coded(reason, source="10.0.0.2", key="1")
    links = [LinkStatus(name="eth0", peer=peer, state="down", rtt_ms=None, reason=text)]
    (incident,) = (item for item in list_incidents(replace(status, links=links)) if item.kind == "node-stopped")
    assert incident.action.text.code == step


def test_other_survivors_without_quorum_are_not_lost() -> None:
    status = without_quorum(status_with_lost_nodes(list("abcde"), dict.fromkeys("cde", 1000.0)))
    (incident,) = list_incidents(with_node(status, "b", alarms=[raised("alarm-no-majority", "b", "b")]))
    assert (incident.kind, incident.nodes) == ("no-quorum", ["c", "d", "e"])


def test_move_is_offered_for_the_group_whose_failover_is_manual() -> None:
    status = status_with_lost_nodes(list("abc"), {"b": 1000.0})
    groups = [replace(status.groups[0], name=name, state="unknown", node="b") for name in ("db", "web")]
    advice = coded("failover-move", group="web", node="c")
    alarms = [*status.alarms, raised("why-home-absent", "web", "a", group="web", repair=advice)]
    (incident,) = list_incidents(replace(status, groups=groups, alarms=alarms))
    assert incident.action.action == Action(verb="group-move", group="web", node="c")


def test_failed_stop_is_not_attributed_to_the_node_of_a_later_failure() -> None:
    status = status_with_lost_nodes(list("abc"), {})
    group = status.groups[0].name
    events = [logged("stop-failed", group, "a"), logged("resource-failed", group, "b", at=1002.0)]
    (incident,) = list_incidents(replace(status, alarms=[raised("group-blocked", group, "a")]), events)
    assert (incident.kind, incident.action.node) == ("stop-failed", "a")


@pytest.mark.parametrize(
    ("client", "delegate", "kind"),
    [
        ("pacemaker-controld.1", "a", "node-fenced"),
        ("stonith_admin.1", "a", "fenced-on-request"),
        ("stonith_admin.1", "a human", "node-confirmed-off"),
    ],
)
def test_pacemakers_fencing_says_who_wanted_it(client: str, delegate: str, kind: str) -> None:
    mon = Element("pacemaker-result")
    history = SubElement(mon, "fence_history")
    SubElement(history, "fence_event", target="b", origin="a", status="success", client=client, delegate=delegate)
    (record,) = parse_fence_history(mon)
    event = ClusterEvent(id=0, at=1001.0, node="b", code="pcmk-fenced", subject="b", text=_describe_fencing(record))
    assert [item.kind for item in list_incidents(status_with_lost_nodes(list("abc"), {"b": 1000.0}), [event])] == [kind]


def test_witness_cannot_forge_fencing_or_break_the_view() -> None:
    status = with_node(status_with_lost_nodes(list("abw"), {"b": 1000.0}), "w", witness=True)
    flood = [replace(raised("alarm-unmanaged", str(number), "w"), since=1e308) for number in range(100)]
    forged = replace(status, node="w", at=-1e308, alarms=flood)
    forged = with_node(forged, "w", unverified=[Message(code="health-group-down", text="")], failures=1)
    resources = [replace(item, failcount=1) for item in status.groups[0].resources]
    forged = replace(forged, groups=[replace(status.groups[0], resources=resources)])
    view = merge_statuses(status, [PeerStatus(forged, status.at)])
    assert view.groups == status.groups and len(view.nodes[2].alarms) == MAX_WITNESS_ALARMS
    msgspec.json.decode(msgspec.json.encode(view), type=ClusterStatus)
    incidents = list_incidents(view, [logged("fenced", "b", "w")])
    assert [item.kind for item in incidents if item.is_contact_loss] == ["node-lost"]


def test_any_alarm_of_a_peer_gives_an_incident_and_a_valid_alert() -> None:
    """A peer may run another release, or be a compromised witness."""
    status = status_with_lost_nodes(["node1", "node2", "node3"], {})
    for code, subject in product((*ALARMS, "alarm-of-a-later-release"), ("", "other", "node3", status.groups[0].name)):
        nested = coded("full-stop", text="x")
        text = coded("peer-lost", node=nested, nodes=nested, resource=nested) if subject else code
        alarm = Alarm(code=code, text=text, since=1.0, subject=subject, severity="critical", node="node2")
        observed = replace(status, nodes=[status.nodes[0], replace(status.nodes[1], alarms=[alarm]), status.nodes[2]])
        (incident,) = list_incidents(observed)
        assert incident.alarms == [alarm] and "{" not in incident.title.text + incident.action.text.text
        action = incident.action.action
        assert action is None or action.group or action.verb == "online", action
        table, __ = update_notifications({}, observed, [incident], 1.0)
        msgspec.json.encode(table)
        for notification in update_notifications(table, observed, [incident], 1000.0)[1]:
            assert compose_alert(notification, observed).title == f"{observed.cluster}: {incident.title.text}"


@pytest.mark.parametrize("language", ["C", "zh_CN.UTF-8"])
def test_titles_fit_with_long_names(language: str) -> None:
    names = [f"{'database-' * 6}{number}" for number in range(3)]
    text = coded("fenced", node=names[2])
    fenced = ClusterEvent(id=1, at=1001.0, node=names[0], code="fenced", subject=names[2], text=text)
    with i18n.use_language({"LANG": language}):
        (incident,) = check_incidents(status_with_lost_nodes(names, {names[2]: 1000.0}), [fenced])
        assert incident.kind == "node-fenced" and re.findall(r"\d", incident.title.text) == ["2", "0"]
        for code in (code for code in CATALOG if code.startswith("incident-")):
            args = dict.fromkeys(re.findall(r"{(\w+)}", CATALOG[code]), "x" * NAME_LIMITS[-1] + " +2")
            args["alarm"] = max((format_message(c) for c in CATALOG if c.startswith("peer-alarm-")), key=display_width)
            assert display_width(format_message(code, **args)) <= MAX_TITLE_CELLS, code


@pytest.mark.system
@pytest.mark.parametrize("nodes", [2, 3])
def test_standby_that_keeps_a_group_down_is_lifted_first(nodes: int) -> None:
    cluster = boot_cluster(with_ping_node(build_cluster(nodes, exclusive_groups=1)))
    owner, *others = cluster.sim.machines
    for machine in others:
        machine.agents[GROUP, SERVICE] = AgentBehavior(failing=frozenset({"start"}))
    assert owner.run_command("standby", "node1") == ""
    cluster.sim.run(5)
    for step in range(30):  # this includes a retry
        cluster.sim.run(0.4)
        incident, *further = cluster.list_incidents(step % nodes)
        assert incident.action.action == Action(verb="online", node="node1")
        assert not further
        assert len(incident.further_steps) == 1 and len(incident.key_details) <= nodes + 1
    assert owner.run_command("online", "node1") == ""
    cluster.sim.run(4)
    assert [(item.state, item.action.action) for item in cluster.list_incidents(0)] == [("warning", CLEANUP)]


def test_advice_stays_the_same_during_a_slow_retry() -> None:
    cluster = boot_cluster(with_ping_node(build_cluster(2, exclusive_groups=1)))
    standby, other = cluster.sim.machines
    other.agents[GROUP, SERVICE] = AgentBehavior(failing=frozenset({"start"}))
    assert standby.run_command("standby", "node1") == ""
    cluster.sim.run(5)
    other.agents[GROUP, SERVICE] = AgentBehavior(hanging=frozenset({"start"}))
    cluster.sim.run(8)
    status = status_of(standby)
    assert status is not None and status.groups[0].state == "starting"
    for index in (0, 1):
        assert cluster.list_incidents(index)[0].action.action == Action(verb="online", node="node1")


def test_standby_is_lifted_first_after_the_owner_is_lost() -> None:
    cluster = boot_cluster(with_ping_node(with_fence_devices(build_cluster(2, exclusive_groups=1))))
    assert cluster.sim.machines[1].run_command("standby", "node2") == ""
    cluster.sim.run(1)
    cluster.sim.machines[0].power_off()
    cluster.sim.run(8)
    assert cluster.list_incidents(1)[0].action.action == Action(verb="online", node="node2")


def list_reason_codes(machine: SimMachine) -> list[str]:
    status = status_of(machine)
    assert status is not None
    return [reason.code for reason in status.groups[0].reasons]


@pytest.mark.system
@pytest.mark.parametrize("witnesses", [0, 1])
def test_survivor_in_standby_announces_no_fencing(witnesses: int) -> None:
    config = build_cluster(2 + witnesses, witnesses=witnesses, exclusive_groups=1)
    cluster = boot_cluster(with_ping_node(with_fence_devices(config)))
    owner, *survivors = cluster.sim.machines
    assert survivors[0].run_command("standby", "node2") == ""
    cluster.sim.run(1)
    owner.power_off()
    cluster.sim.run(8)
    for machine in survivors:
        assert list_reason_codes(machine) == ["why-fencing-awaits-online"]
    assert survivors[0].run_command("online", "node2") == ""
    cluster.sim.run(8 if witnesses else 25)  # in a pair, it has missed its first turn
    assert [(item.kind, item.state) for item in cluster.list_incidents(1)] == [("node-fenced", "warning")]


def test_shutdown_that_the_witness_has_missed_is_only_a_warning() -> None:
    cluster = boot_cluster(with_ping_node(with_fence_devices(build_cluster(3, witnesses=1, exclusive_groups=1))))
    owner, server, witness = cluster.sim.machines
    cluster.sim.network.firewalled.add(witness.index)
    cluster.sim.run(1)
    owner.request_shutdown()
    cluster.sim.run(3)
    cluster.sim.network.firewalled.clear()
    cluster.sim.run(6)
    assert {item.state for item in cluster.list_incidents(server.index)} == {"warning"}


def test_standby_is_not_lifted_first_after_a_failed_stop() -> None:
    cluster = boot_cluster(with_ping_node(build_cluster(2, exclusive_groups=1)))
    owner, standby = cluster.sim.machines
    assert standby.run_command("standby", "node2") == ""
    cluster.sim.run(1)
    owner.agents[GROUP, SERVICE] = AgentBehavior(failing=frozenset({"stop"}))
    owner.request_shutdown()
    cluster.sim.run(25)
    assert cluster.list_incidents(1)[0].action.text.code == "step-stop-and-rejoin"


def test_standby_is_not_lifted_before_the_data_is_checked() -> None:
    status = healthy_status()
    group = replace(status.groups[0], state="stopped", node=None, withheld_nodes=[status.node])
    text = coded("alarm-stray-copy", group=group.name, resources=SERVICE, node=status.node)
    alarm = make_alarm("alarm-stray-copy", text, 1.0, group.name)
    incident = check_incidents(replace(status, groups=[group], alarms=[alarm]))[0]
    assert incident.action.text.code == "remedy-alarm-stray-copy"


def test_forced_quorum_is_not_advised_while_the_other_side_runs() -> None:
    cluster = boot_cluster(with_ping_node(build_cluster(3, exclusive_groups=1)))
    cluster.sim.network.firewalled.add(2)
    cluster.sim.run(6)
    (incident,) = cluster.list_incidents(2)
    assert (incident.action.text.code, incident.further_steps) == ("step-repair-network", [])


def test_failover_is_not_advised_while_the_home_runs_the_group() -> None:
    cluster = boot_cluster(with_takeover_delay(with_fence_devices(build_cluster(2, exclusive_groups=1))))
    cluster.sim.network.firewalled.add(1)
    cluster.sim.run(6)
    (incident,) = cluster.list_incidents(1)
    assert "why-home-absent" in {alarm.code for alarm in incident.alarms}
    assert not any(
        "group move" in step for step in (incident.action.command, *(s.text for s in incident.further_steps))
    )


def test_standby_is_not_lifted_during_its_own_move() -> None:
    cluster = boot_cluster()
    assert cluster.sim.machines[0].run_command("standby", "node1") == ""
    for _ in range(40):
        cluster.sim.run(0.03)
        for status in filter(None, map(status_of, cluster.sim.machines)):
            assert not any(group.withheld_nodes for group in status.groups)


def test_pin_does_not_keep_a_group_down() -> None:
    cluster = boot_cluster()
    cluster.sim.machines[1].agents[GROUP, SERVICE] = AgentBehavior(failing=frozenset({"start"}))
    assert cluster.sim.machines[0].run_command("group-move", "node2", GROUP) == ""
    cluster.sim.run(5)
    assert [item.state for item in cluster.list_incidents(0)] == ["warning"]


@pytest.mark.system
@pytest.mark.parametrize("nodes", [2, 3])
def test_peer_that_left_after_a_failed_stop_is_no_network_fault(nodes: int) -> None:
    cluster = boot_cluster(with_ping_node(build_cluster(nodes, exclusive_groups=1)))
    cluster.sim.machines[0].agents[GROUP, SERVICE] = AgentBehavior(failing=frozenset({"stop"}))
    cluster.sim.machines[0].request_shutdown()
    cluster.sim.run(25)
    (incident,) = cluster.list_incidents(1)
    assert (incident.kind, incident.state, incident.nodes) == ("left-blocked", "critical", ["node1"])


def test_every_remedy_of_an_incident_reaches_its_alert() -> None:
    codes = "alarm-config-lost", "alarm-config-edited"
    alarms = [make_alarm(code, coded(code, node="node1", version=1, newest=2), 1.0, "node1") for code in codes]
    status = replace(healthy_status(), alarms=alarms)
    ((_, notification),) = IncidentCollector().observe(status, 120)
    body = " ".join(compose_alert(notification, status).lines)
    assert [body.count(find_remedy(alarm.coded)) for alarm in alarms] == [1, 1]


@pytest.mark.parametrize(
    ("obstacle", "advice"),
    [("change-drops-home", "remedy-alarm-config-needs-operator"), ("edits-stop-exclusive", "step-preview-edit")],
)
def test_preview_of_an_edit_is_advised_only_if_it_would_be_accepted(obstacle: str, advice: str) -> None:
    codes = "alarm-config-edited", "alarm-config-needs-operator"
    reason = coded(obstacle, group="db", node="node1")
    alarms = [make_alarm(code, coded(code, node="node1", version=1, reason=reason), 1.0, "node1") for code in codes]
    (incident,) = check_incidents(replace(healthy_status(), alarms=alarms))
    steps = [incident.action.text, *incident.further_steps]
    assert [step.code for step in steps if step.code.startswith(("remedy", "step"))] == [advice]


def test_title_names_a_lost_group_as_well_as_its_stopped_dependent() -> None:
    status = healthy_status()
    lost = replace(status.groups[0], name="db", title="", state="unknown", node="node2", prefer=["node2"])
    dependent = replace(lost, name="app", state="stopped", node=None)
    nodes = [status.nodes[0], NodeStatus(name="node2", state="offline", contact="lost")]
    alarm = make_alarm("alarm-lost-node", coded("alarm-lost-node", node="node2"), 1.0, "node2")
    incident = check_incidents(replace(status, nodes=nodes, groups=[dependent, lost], alarms=[alarm]))[0]
    assert "db, app" in incident.title.text


def test_loss_of_quorum_dates_from_the_node_that_ended_it() -> None:
    status = without_quorum(status_with_lost_nodes(list("abcde"), {"b": 10.0, "c": 500.0, "d": 999.5, "e": 2000.0}))
    (incident,) = list_incidents(replace(status, alarms=[*status.alarms, raised("alarm-no-majority", "a", "a")]))
    assert (incident.kind, incident.since) == ("no-quorum", 999.5)


@pytest.mark.parametrize(("started_at", "is_sent"), [(900.0, False), (1100.0, True)])
def test_end_is_reported_soon_if_the_sender_of_the_alert_has_restarted(started_at: float, is_sent: bool) -> None:
    faulty = status_with_lost_nodes(list("abc"), {"c": 1000.0})
    (incident,) = list_incidents(faulty)
    table, _ = update_notifications({}, faulty, [incident], 100.0)
    table = record_peer_notification(table, incident.key, incident.cause, "b", 1001.0, 100.0, resolved=False)
    healthy = status_with_lost_nodes(list("abc"), {})
    sent = []
    for now in (200.0, 230.0, 240.0):
        table, due = update_notifications(table, healthy, [], now, started_at={"b": started_at})
        sent += [(now, entry.resolved) for entry in due]
    assert sent == ([(240.0, True)] if is_sent else [])


def test_standby_that_sees_only_heartbeats_does_not_advise_online_during_a_failing_stop() -> None:
    cluster = boot_cluster(with_ping_node(build_cluster(2, exclusive_groups=1)))
    standby, other = cluster.sim.machines
    other.agents[GROUP, SERVICE] = AgentBehavior(failing=frozenset({"start", "stop"}))
    assert standby.run_command("standby", "node1") == ""
    cluster.sim.run(3)
    status = status_of(standby)
    assert status is not None and status.groups[0].state == "stopping"
    assert check_incidents(status)[0].action.action is None


@pytest.mark.parametrize("adviser", ["a", "b"])
def test_advice_is_given_even_if_only_one_report_of_the_cause_has_it(adviser: str) -> None:
    group = healthy_status().groups[0]
    advice = {adviser: {"repair": coded("failover-choose", group=group.name)}}
    alarms = [raised("why-no-home", group.name, node, group=group.name, **advice.get(node, {})) for node in "ab"]
    (incident,) = check_incidents(replace(status_with_lost_nodes(list("ab"), {}), groups=[group], alarms=alarms))
    assert (incident.action.text.code, incident.further_steps) == ("remedy-why-no-home", [])


def test_advice_of_a_quoted_error_follows_the_next_action() -> None:
    error = coded("members-edited", listed="a, b", members="a, b, c")
    status = replace(
        status_with_lost_nodes(list("abc"), {}), alarms=[raised("alarm-members-edited", "a", "a", error=error)]
    )
    (incident,) = check_incidents(status)
    (detail,) = incident.key_details
    assert detail.text.endswith("differs from the committed one (a, b, c)")
    assert [step.text.partition(",")[0] for step in incident.further_steps] == ["Change it with `hbctl node add`"]
