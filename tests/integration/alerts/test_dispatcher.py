"""Test which incidents are notified, by which node, when they resolve, and how failed deliveries are retried.

The delivery tests run the real helper process against a local mail server and webhook.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest

from hbcore.alerts import delivery, dispatcher, notifications
from hbcore.alerts.compose import AlertMessage, DeliveryRequest, compose_alert
from hbcore.alerts.dispatcher import AlertDispatcher, AlertState
from hbcore.alerts.notifications import CRITICAL, DOWN, NODE_STAGGER_S, RESOLVE_DELAY_S, WARNING, Notification
from hbcore.api.analysis.node_losses import TAKEN_OVER
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import Acknowledgment, Alarm, ClusterStatus
from hbcore.config.parsers import hbcore_yaml
from hbcore.host.procfs import read_text
from hbcore.messages.coded_text import coded
from hbcore.model.config import AlertTarget, Severity, SourceLocation
from hbcore.model.effects import LogEvent
from tests.support.daemon.incidents import IncidentCollector, list_codes
from tests.support.lvs.servers import reserved_port
from tests.support.processes.alert_receiver import AlertReceiver, read_alerts
from tests.support.wait import async_until

BOTH_UP = {"node1": "two-way", "node2": "self"}
NODE1_DOWN = {"node1": "lost", "node2": "self"}


def alarm(code: str, about: str, severity: str = "critical", text: str = "") -> Alarm:
    return msgspec.convert(
        {
            "code": code,
            "text": text or f"{code}. Look at {about}",
            "since": 1000.0,
            "subject": about,
            "severity": severity,
        },
        Alarm,
    )


LOST_ALARM = alarm("alarm-lost-node", "node1")
CAUSE = Message(code="cause", text="the cause")
TAKEOVER = ClusterEvent(
    id=1,
    at=1001.0,
    node="node2",
    code=TAKEN_OVER,
    subject="web",
    text=coded(TAKEN_OVER, group="web", node="node2", peer="node1"),
)


def status(
    contacts: dict[str, str], *alarms: Alarm, me: str = "", quorate: bool = True, group: str = "started"
) -> ClusterStatus:
    me = me or next(name for name, contact in contacts.items() if contact == "self")
    nodes = [{"name": name, "state": "online", "contact": contact} for name, contact in contacts.items()]
    protection = {"level": "address", "gaps": []}
    groups = [
        {
            "name": "web",
            "state": group,
            "node": me,
            "prefer": [],
            "protection": protection,
            "reasons": [],
            "resources": [],
        }
    ]
    fields = {
        "api": "1.0",
        "cluster": "c",
        "node": me,
        "coordinator": None,
        "generation": 1,
        "protection": protection,
        "quorum": {"quorate": quorate, "votes": 1, "expected": 2, "mode": "two-node"},
        "nodes": nodes,
        "links": [],
        "groups": groups,
        "location_overrides": [],
        "at": 1060.0,
        "alarms": msgspec.to_builtins(alarms),
    }
    return msgspec.convert(fields, ClusterStatus)


def test_lost_node_is_notified_once_and_resolved_once() -> None:
    collector = IncidentCollector()
    assert not collector.observe(status(BOTH_UP), 5)
    ((delay_s, opened),) = collector.observe(status(NODE1_DOWN, LOST_ALARM, alarm("why-ping-target-lost", "web")), 3600)
    assert delay_s <= 3 and not opened.resolved and list_codes(opened) == ["alarm-lost-node", "why-ping-target-lost"]
    assert not collector.observe(status(NODE1_DOWN, LOST_ALARM, alarm("why-home-absent", "web")), 100), (
        "a consequence is not a new incident"
    )
    ((delay_s, resolved),) = collector.observe(status(BOTH_UP), 3600)
    assert RESOLVE_DELAY_S <= delay_s <= RESOLVE_DELAY_S + 1 and resolved.resolved and resolved.key == opened.key


@pytest.mark.parametrize(
    ("group", "expected"),
    [
        ("started", [("contact node1 - node2", True)]),
        ("starting", [("group web", False), ("contact node1 - node2", True)]),
    ],
)
def test_lost_node_is_resolved_only_once_its_group_runs_or_is_notified(
    group: str, expected: list[tuple[str, bool]]
) -> None:
    collector = IncidentCollector()
    assert len(collector.observe(status(NODE1_DOWN, LOST_ALARM), 10)) == 1
    assert not collector.observe(status(BOTH_UP, group="starting"), 100)
    sent = collector.observe(status(BOTH_UP, group=group), 3600)
    assert [(entry.key, entry.resolved) for _, entry in sent] == expected


@pytest.mark.parametrize(("interruption", "level"), [("planned", WARNING), ("unplanned", DOWN)])
def test_long_start_after_a_failure_is_notified_as_an_outage(interruption: str, level: int) -> None:
    starting = status(BOTH_UP, group="starting")
    groups = [msgspec.structs.replace(group, interruption=interruption) for group in starting.groups]
    sent = IncidentCollector().observe(msgspec.structs.replace(starting, groups=groups), 400)
    assert [entry.notified_level for _, entry in sent] == [level]


def status_with_witness(*alarms: Alarm, on_witness: tuple[Alarm, ...] = ()) -> ClusterStatus:
    """Return node2's status in a cluster whose first node is a witness."""
    base = status({"arbiter": "two-way", "node2": "self", "node3": "two-way"}, *alarms)
    witness = msgspec.structs.replace(base.nodes[0], witness=True, alarms=list(on_witness))
    return msgspec.structs.replace(base, nodes=[witness, *base.nodes[1:]])


def test_no_server_waits_for_a_witness_to_notify() -> None:
    ((delay_s, _),) = IncidentCollector().observe(status_with_witness(alarm("vip-conflict", "web")), 100)
    assert delay_s < NODE_STAGGER_S


def test_server_notifies_a_fault_of_the_witness() -> None:
    observed = status_with_witness(on_witness=(alarm("peer-alarm-host-critical", "arbiter"),))
    ((_, incident),) = IncidentCollector().observe(observed, 100)
    assert incident.key == "peer-report arbiter"


def test_flapping_node_causes_few_notifications() -> None:
    collector = IncidentCollector()
    sent = [
        notification
        for _ in range(4 * 60)
        for notification in (
            *collector.observe(status(NODE1_DOWN, LOST_ALARM), 30),
            *collector.observe(status(BOTH_UP), 30),
        )
    ]
    assert 4 <= len(sent) <= 8


def test_takeover_is_notified_even_if_the_node_returns_immediately() -> None:
    collector = IncidentCollector()
    ((delay_s, opened), (_, resolved)) = collector.observe(status(BOTH_UP), 60, [TAKEOVER])
    assert delay_s <= 3 and list_codes(opened) == [TAKEN_OVER] and resolved.resolved


def test_owner_notifies_first_when_two_live_nodes_lose_contact() -> None:
    """The other node sees that the owner's address still answers, so it waits and notifies only as a fallback."""
    collector, vip_answers = IncidentCollector(), alarm("why-vip-answers", "web")
    assert not collector.observe(status(NODE1_DOWN, LOST_ALARM, vip_answers), int(NODE_STAGGER_S))
    ((_, notification),) = collector.observe(status(NODE1_DOWN, LOST_ALARM, vip_answers), 60)
    for first, second in (("node1", "node2"), ("node2", "node1")):
        notified = {notification.key: msgspec.structs.replace(notification, notified_by=first)}
        state = notifications.record_peer_notification(
            notified, notification.key, CAUSE, second, 1.0, collector.now, resolved=False
        )
        assert state[notification.key].notified_by == "node1", "if both notified, only one sends the resolution"


def test_incident_is_notified_again_only_when_it_escalates() -> None:
    """The start fails on one node, and then on the other as well."""
    collector = IncidentCollector()
    failed, spare = alarm("why-start-failed-here", "web"), alarm("alarm-no-failover-target", "web", "warning")
    assert [notification.notified_level for _, notification in collector.observe(status(BOTH_UP, spare), 100)] == [
        WARNING
    ]
    assert [
        notification.notified_level for _, notification in collector.observe(status(BOTH_UP, failed, spare), 100)
    ] == [CRITICAL]
    assert not collector.observe(status(BOTH_UP, failed, group="stopped"), 3), "the group is moving to the other node"
    assert not collector.observe(status(BOTH_UP, failed), 100)
    down = alarm("why-start-failed-peer", "web")
    ((_, notification),) = collector.observe(status(BOTH_UP, down, group="failed"), 100)
    assert notification.notified_level == DOWN and list_codes(notification)[0] == down.code
    assert [notification.resolved for _, notification in collector.observe(status(BOTH_UP), 100)] == [True]


def test_failed_fencing_of_a_lost_node_escalates_its_incident() -> None:
    collector, three = IncidentCollector(), {"node1": "lost", "node2": "self", "node3": "two-way"}
    lost = alarm("alarm-lost-node-quorum", "node1")
    assert len(collector.observe(status(three, lost), 100)) == 1
    ((_, notification),) = collector.observe(status(three, lost, alarm("alarm-fence-failed", "node1")), 100)
    assert list_codes(notification)[0] == "alarm-fence-failed"


def test_planned_maintenance_suppresses_notifications() -> None:
    collector = IncidentCollector(planned=["node1"])
    current = status(
        NODE1_DOWN,
        LOST_ALARM,
        alarm("alarm-no-heartbeat", "eth0", text=coded("alarm-no-heartbeat", node="node1", link="eth0", reason="-")),
        alarm("alarm-ping-unreachable", "10.0.0.1", "warning"),
    )
    assert not collector.observe(current, 3600, [TAKEOVER])
    collector.planned = []
    assert collector.observe(current, 5), "the node should be back in service"


def test_takeover_remains_the_cause_while_the_group_is_starting() -> None:
    starting = status(BOTH_UP | {"node3": "two-way"}, group="starting")  # the lost node is back already
    ((_, notification),) = IncidentCollector().observe(starting, 10, [TAKEOVER])
    assert list_codes(notification)[0] == TAKEN_OVER


@pytest.mark.parametrize(("fenced", "is_incident"), [("node1", False), ("node3", True)])
def test_takeover_from_a_manually_fenced_node_is_no_incident(tmp_path: Path, fenced: str, is_incident: bool) -> None:
    current = status(BOTH_UP | {"node3": "two-way"})  # the node was lost only between two polls
    alert_dispatcher = AlertDispatcher(
        (AlertTarget("http://127.0.0.1:9/hook"),),
        tmp_path / "alerts.json",
        get_status=lambda: current,
        get_generation=lambda: 1,
        is_standby=lambda _: False,
        log_event=lambda _: None,
        get_events=lambda _: [TAKEOVER],
    )
    alert_dispatcher.record_event(ClusterEvent(id=1, at=1.0, node="node2", code="asked-fence", text="", subject=fenced))
    alert_dispatcher.record_event(TAKEOVER)
    alert_dispatcher._process_status(current)
    state = msgspec.json.decode((tmp_path / "alerts.json").read_bytes(), type=AlertState)
    assert bool(state.incidents) is is_incident


def test_transient_alarms_are_not_notified() -> None:
    collector = IncidentCollector()
    assert not collector.observe(status(BOTH_UP, alarm("both-hold", "web")), 3)
    assert not collector.observe(status(BOTH_UP, alarm("alarm-ping-unreachable", "10.0.0.1", "warning")), 50)
    assert not collector.observe(status(BOTH_UP), 60)
    assert not collector.observe(status({"node1": "never", "node2": "self"}, LOST_ALARM), 60), (
        "this node has just started"
    )


def test_first_node_notifies_and_the_next_node_is_the_fallback() -> None:
    all_up = {"node1": "two-way", "node2": "two-way", "node3": "two-way"}
    failed = alarm("group-blocked", "web")

    def observe_on(node: str, seconds: int, others: dict[str, str] = all_up) -> tuple[IncidentCollector, list[int]]:
        collector = IncidentCollector()
        return collector, [
            delay_s for delay_s, _ in collector.observe(status({**others, node: "self"}, failed), seconds)
        ]

    assert observe_on("node1", 3600)[1] == [6]
    assert observe_on("node2", 3600)[1] == [6 + NODE_STAGGER_S], "node1 sent no notification"
    assert observe_on("node2", 3600, {**all_up, "node1": "lost"})[1] == [6]
    second, delays = observe_on("node2", 10)
    second.state = notifications.record_peer_notification(
        second.state, "stop web", CAUSE, "node1", 1.0, second.now, resolved=False
    )
    assert not delays and not second.observe(status({**all_up, "node2": "self"}, failed), 3600)
    assert not second.observe(status({**all_up, "node2": "self"}), 600), "node1 sends the resolution"
    node1_lost = status({**all_up, "node2": "self", "node1": "lost"})
    assert [
        notification.resolved for _, notification in second.observe(node1_lost, 60) if notification.key == "stop web"
    ] == [True], "node2 takes over from the lost node1"


def test_end_is_reported_even_if_the_first_sender_has_rebooted_and_forgotten_it() -> None:
    collector = IncidentCollector()
    assert not collector.observe(status(BOTH_UP, alarm("group-blocked", "web")), 10)
    collector.state = notifications.record_peer_notification(
        collector.state, "stop web", CAUSE, "node1", 1.0, collector.now, resolved=False
    )
    assert [entry.resolved for _, entry in collector.observe(status(BOTH_UP), 700)] == [True]


def alarm_about(code: str, subject: str, node: str) -> Alarm:
    return alarm(code, subject, "warning", coded(code, node=node))


@pytest.mark.parametrize("code", ["alarm-fence-device", "alarm-link", "alarm-ping-unreachable", "config-sync-failed"])
def test_second_fault_of_the_same_kind_is_notified_once(code: str) -> None:
    first, second = alarm_about(code, "x", "node1"), alarm_about(code, "x", "node2")
    collector = IncidentCollector()
    assert len(collector.observe(status(BOTH_UP, first), 100)) == 1
    assert not collector.observe(status(BOTH_UP, first, second), 30)
    state = collector.state
    ((_, entry),) = collector.observe(status(BOTH_UP, first, second), 200)
    collector.state = notifications.record_peer_notification(
        state, entry.key, CAUSE, "node1", 1.0, collector.now, resolved=False
    )
    assert not collector.observe(status(BOTH_UP, first, second), 200), "node1 has reported the second fault"


@pytest.mark.parametrize("code", ["alarm-fence-device", "alarm-link"])
def test_fault_is_not_resolved_by_planned_work_or_by_the_loss_of_its_node(code: str) -> None:
    fault, collector = alarm_about(code, "x", "node1"), IncidentCollector()
    ((_, opened),) = collector.observe(status(BOTH_UP, fault), 100)
    collector.planned = ["node1"]
    assert not collector.observe(status(BOTH_UP, fault), 100)
    collector.planned = []
    remaining = [fault] if code == "alarm-fence-device" else []  # a lost node has no alarms for single links
    sent = collector.observe(status(NODE1_DOWN, LOST_ALARM, *remaining), 100)
    assert [entry.resolved for _, entry in sent] == [False]
    assert opened.key in [entry.key for _, entry in collector.observe(status(BOTH_UP), 100) if entry.resolved]


def test_both_sides_of_a_partition_use_the_same_incident_subject() -> None:
    def subject_of(current: ClusterStatus) -> str:
        ((_, notification),) = IncidentCollector().observe(current, 5)
        return notification.key

    assert subject_of(status(NODE1_DOWN, LOST_ALARM)) == subject_of(
        status({"node1": "self", "node2": "lost"}, alarm("alarm-lost-node", "node2"))
    )
    lost = [alarm("alarm-lost-node-quorum", node) for node in ("node2", "node3")]
    minority = status({"node1": "self", "node2": "lost", "node3": "lost"}, *lost, quorate=False)
    majority = status({"node1": "lost", "node2": "self", "node3": "two-way"}, alarm("alarm-lost-node-quorum", "node1"))
    assert subject_of(minority) == subject_of(majority) == "contact node1"


def test_message_has_the_title_impact_and_next_action_of_the_incident() -> None:
    current = status(BOTH_UP, alarm("group-blocked", "web"), group="blocked")
    ((_, notification),) = IncidentCollector().observe(current, 60)
    message, incident = compose_alert(notification, current), notification.incident
    assert incident is not None and message.title == f"c: {incident.title.text}"
    assert (
        compose_alert(notification, msgspec.structs.replace(current, cluster="linux-ha")).title == incident.title.text
    )
    for text in (incident.impact.text, incident.action.text.text, "hbctl group cleanup web"):
        assert any(text in line for line in message.lines)


def test_peers_alarm_is_not_resolved_while_its_details_are_unavailable() -> None:
    def with_peer_alarms(*alarms: Alarm) -> ClusterStatus:
        base = status({"node2": "self", "node3": "two-way"})
        reported = [msgspec.structs.replace(item, node="node3") for item in alarms]
        return msgspec.structs.replace(
            base, nodes=[base.nodes[0], msgspec.structs.replace(base.nodes[1], alarms=reported)]
        )

    collector = IncidentCollector()
    assert len(collector.observe(with_peer_alarms(alarm("alarm-share", "web")), 10)) == 1
    assert not collector.observe(with_peer_alarms(alarm("peer-alarm-group-critical", "node3")), 100)
    assert [entry.resolved for _, entry in collector.observe(with_peer_alarms(), 10)] == [True]


@pytest.mark.system
async def test_view_is_fetched_only_during_an_alarm_and_never_delays_an_alert(tmp_path: Path, hurry: None) -> None:
    polls, events, requests = list[ClusterStatus](), list[LogEvent](), list[int]()

    def get_status() -> ClusterStatus:
        polls.append(status(BOTH_UP) if len(polls) < 3 else status(NODE1_DOWN, LOST_ALARM))
        return polls[-1]

    async def hang() -> ClusterStatus:
        requests.append(len(polls))
        return await asyncio.Future[ClusterStatus]()

    alert_dispatcher = AlertDispatcher(
        (AlertTarget("http://127.0.0.1:9/hook"),),
        tmp_path / "alerts.json",
        get_status=get_status,
        get_generation=lambda: 1,
        is_standby=lambda _: False,
        log_event=events.append,
        get_events=lambda _: [],
        fetch_view=hang,
    )
    task = asyncio.create_task(alert_dispatcher.run())
    await async_until(lambda: any(entry.notified_by for entry in alert_dispatcher.incidents.values()))
    await async_until(lambda: events)  # the delivery process has ended
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    assert len(requests) == 1 and requests[0] > 3


@pytest.mark.parametrize("target_state", ["started", "stopped"])
@pytest.mark.parametrize(
    ("state", "expected"),
    [
        ("maintenance", "the reason."),
        ("blocked", "web may still be running on node2: the reason."),
        ("stopping", "web may still be running on node2: the reason."),
    ],
)
def test_group_that_may_be_running_is_not_reported_as_down(state: str, target_state: str, expected: str) -> None:
    """The recipient might otherwise start the service on another node."""
    current = status(NODE1_DOWN, LOST_ALARM, group=state)
    ((_, notification),) = IncidentCollector().observe(status(NODE1_DOWN, LOST_ALARM), 5)
    changes: dict[str, object] = {"reasons": [Message(code="reason", text="the reason")], "target_state": target_state}
    current.groups[0] = msgspec.structs.replace(current.groups[0], **changes)
    assert compose_alert(notification, current).lines[2] == expected


def test_queued_messages_are_merged_into_one() -> None:
    messages = [AlertMessage(str(n), f"title {n}", (f"line {n}",), 1000.0, delayed=n == 0) for n in range(3)]
    title, text = delivery.merge_messages(messages, 7, 1120.0)
    assert title == "title 0 (and 2 more)" and "delayed by 2 min" in text and "7 older" in text
    assert [line for line in text.splitlines() if line.startswith("title")] == [f"title {n}" for n in range(3)]


# -- configuration -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("to: mailto://relay/ops@example.com", ""),
        ("to: [/etc/ha.d/alerts.secret]", ""),
        ("to: mailto://user:hushhush@relay/", "alerts-secret"),
        ("to: json://relay/hook?user=me&pass=hushhush", "alerts-secret"),
        ("to: ops@example.com", "alerts-to"),
        ("to: {}", "alerts-to"),
        ("too: x", "yaml-key-unknown-near"),
        ("", "alerts-to"),
    ],
)
def test_invalid_alert_setting_is_reported_with_its_line(line: str, code: str) -> None:
    settings, problems = hbcore_yaml.parse(f"schema: 1\nalerts:\n  {line}\n")
    assert [problem.code for problem in problems] == ([code] if code else []) and len(settings.alerts) == (not code)
    assert all(problem.location.line in (2, 3) and problem.severity is Severity.ERROR for problem in problems)
    assert "hushhush" not in repr(problems)


# -- sending -----------------------------------------------------------------------------------------------------------


@pytest.fixture
def hurry(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dispatcher, "POLL_INTERVAL_S", 0.01)
    monkeypatch.setattr(dispatcher, "RETRY_DELAYS_S", (0.1,))
    monkeypatch.setattr(dispatcher, "MAX_DELIVERIES_PER_PERIOD", 1000)


@pytest.fixture
def port() -> Iterator[int]:
    with reserved_port() as number:
        yield number


@pytest.fixture
def secret(tmp_path: Path) -> Iterator[Path]:
    path = tmp_path / "alerts.secret"
    path.touch(0o600)
    yield path


@pytest.mark.system
async def test_sender_has_the_priority_of_the_daemon(tmp_path: Path, hurry: None) -> None:
    """At nice 10, five busy processes on its core keep the sender from even finishing its imports in 40 s."""
    priorities, events = list[int](), list[LogEvent]()
    children = Path(f"/proc/self/task/{os.getpid()}/children")

    def note_priority(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        senders = [pid for pid in read_text(children).split() if "delivery" in read_text(Path(f"/proc/{pid}/cmdline"))]
        priorities.extend(os.getpriority(os.PRIO_PROCESS, int(pid)) for pid in senders)
        writer.close()

    async with await asyncio.start_server(note_priority, "127.0.0.1", 0) as server:
        alert_dispatcher = AlertDispatcher(
            (AlertTarget(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/hook"),),
            tmp_path / "alerts.json",
            get_status=lambda: status(NODE1_DOWN, LOST_ALARM),
            get_generation=lambda: 1,
            is_standby=lambda _: False,
            log_event=events.append,
            get_events=lambda _: [],
        )
        task = asyncio.create_task(alert_dispatcher.run())
        await async_until(lambda: events)  # the delivery process has ended
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
    assert set(priorities) == {os.getpriority(os.PRIO_PROCESS, 0)}


@pytest.mark.system
async def test_failed_delivery_is_retried_after_restart_and_marked_late(
    tmp_path: Path, secret: Path, port: int, hurry: None
) -> None:
    receiver, events = AlertReceiver(tmp_path / "letters"), list[LogEvent]()
    servers = [await asyncio.start_server(receiver._handle_webhook, "127.0.0.1", 0)]
    hook_port = servers[0].sockets[0].getsockname()[1]
    target = AlertTarget(
        f"mailto://127.0.0.1:{port}/ops@example.com?from=cluster@example.com", SourceLocation("hbcore.yaml", 4)
    )
    secret.write_text(f"http://me:wordofsecrecy@127.0.0.1:{hook_port}/hook\n")  # noqa: ASYNC240

    def make_dispatcher() -> AlertDispatcher:
        return AlertDispatcher(
            (target, AlertTarget(str(secret))),
            tmp_path / "alerts.json",
            get_status=lambda: status(NODE1_DOWN, LOST_ALARM),
            get_generation=lambda: 1,
            is_standby=lambda _: False,
            log_event=events.append,
            get_events=lambda _: [],
        )

    first = asyncio.create_task(make_dispatcher().run())
    await async_until(lambda: {event.code for event in events} == {"alert-failed", "alert-sent"})
    first.cancel()
    await asyncio.gather(first, return_exceptions=True)
    assert [alert["by"] for alert in read_alerts(tmp_path / "letters")] == ["hook"]
    assert "Connection refused" in str(events) and "wordofsecrecy" not in str(events)

    servers.append(await asyncio.start_server(receiver._handle_smtp, "127.0.0.1", port))
    second = asyncio.create_task(make_dispatcher().run())
    state_file = tmp_path / "alerts.json"
    await async_until(lambda: not msgspec.json.decode(state_file.read_bytes(), type=AlertState).queue)
    second.cancel()
    await asyncio.gather(second, return_exceptions=True)
    for server in servers:
        server.close()
    by_hook, by_mail = read_alerts(tmp_path / "letters")
    assert (
        by_hook["title"] == by_mail["title"] == "c: " + coded("incident-node-lost", node="node1")
        and "delayed" in by_mail["text"]
    )
    assert by_hook["text"] and by_hook["type"] == "failure"
    assert [event.code for event in events].count("alert-sent") == 1
    assert state_file.stat().st_mode & 0o077 == 0


def test_incident_is_not_resolved_while_a_local_check_has_no_result() -> None:
    node, clear = IncidentCollector(), status({"node2": "self", "node3": "two-way"})
    broken = msgspec.structs.replace(clear, alarms=[alarm("alarm-fence-device", "node1")])
    pending = msgspec.structs.replace(clear.nodes[0], unverified=[Message(code="unverified-fencing", text="")])
    reloaded = msgspec.structs.replace(clear, nodes=[pending, clear.nodes[1]])
    assert [incident.resolved for _, incident in node.observe(broken, 30)] == [False]
    assert node.observe(reloaded, 60) == [] and node.observe(broken, 30) == []
    assert [incident.resolved for _, incident in node.observe(clear, 30)] == [True]


async def test_reloaded_daemon_waits_for_its_monitors_before_resolving(
    tmp_path: Path, hurry: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(notifications, "RESOLVE_DELAY_S", 0.0)
    path, polls = tmp_path / "alerts.json", list[ClusterStatus]()
    open_incident = Notification("web", 1.0, CAUSE, first_seen_at=1.0, notified_by="node2")

    def get_status() -> ClusterStatus:
        polls.append(status(BOTH_UP))
        return polls[-1]

    for warm_up_s, resolved in ((3600.0, False), (0.0, True)):
        monkeypatch.setattr(dispatcher, "WARM_UP_S", warm_up_s)
        path.write_bytes(msgspec.json.encode(AlertState({"web": open_incident})))
        polls.clear()
        task = asyncio.create_task(
            AlertDispatcher(
                (AlertTarget("http://127.0.0.1:9/hook"),),
                path,
                get_status=get_status,
                get_generation=lambda: 1,
                is_standby=lambda _: False,
                log_event=lambda _: None,
                get_events=lambda _: [],
            ).run()
        )
        await async_until(lambda: len(polls) > 3)
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        assert msgspec.json.decode(path.read_bytes(), type=AlertState).incidents["web"].resolved is resolved


@pytest.mark.system
async def test_alert_sent_by_a_peer_is_removed_from_the_queue(tmp_path: Path, hurry: None) -> None:
    events = list[LogEvent]()
    alert_dispatcher = AlertDispatcher(
        (AlertTarget("http://127.0.0.1:9/hook"),),
        tmp_path / "alerts.json",
        get_status=lambda: status(NODE1_DOWN, LOST_ALARM),
        get_generation=lambda: 1,
        is_standby=lambda _: False,
        log_event=events.append,
        get_events=lambda _: [],
    )
    task = asyncio.create_task(alert_dispatcher.run())
    await async_until(lambda: [event.code for event in events] == ["alert-failed"])
    assert len(alert_dispatcher.failures) == 1
    event = ClusterEvent(
        id=1, at=1001.0, node="node1", code="alert-sent", text="alert sent: x", subject="contact node1 - node2"
    )
    alert_dispatcher.record_event(event)
    state_file = tmp_path / "alerts.json"
    await async_until(lambda: not msgspec.json.decode(state_file.read_bytes(), type=AlertState).queue)
    assert not alert_dispatcher.failures
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


def test_secrets_file_is_validated_and_tokens_are_not_leaked(secret: Path) -> None:
    secret.write_text("slack://T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7FQ\nnosuch://x\n")
    secret.chmod(0o644)
    targets = (AlertTarget(str(secret), SourceLocation("hbcore.yaml", 3)),)
    (problem,) = delivery.check_alert_targets(targets, secret.parent)
    assert problem.location.line == 3 and "chmod 600" in str(problem)
    secret.chmod(0o600)
    (problem,) = delivery.check_alert_targets(targets, secret.parent)
    assert problem.location == SourceLocation(str(secret), 2)
    results = delivery.deliver(
        DeliveryRequest((AlertTarget("slack://T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7FQ"),), ())
    )
    assert "TIiajkdnlazkcOXrIdevi7FQ" not in str(results)


@pytest.mark.parametrize("prefix", ["https://ntfy.sh/", "ntfy://", "ntfys://"])
def test_topic_that_is_the_only_credential_is_not_shown(prefix: str) -> None:
    destination = delivery.parse_destination(AlertTarget(f"{prefix}hushhushtopic"))
    assert "hushhush" not in destination.host
    assert "hushhushtopic" in destination.secrets


def test_acknowledged_alarm_is_notified_only_if_a_service_goes_down() -> None:
    failed = alarm("why-start-failed-here", "web")
    current_ack = Acknowledgment(
        code=failed.code, subject=failed.subject, by="root", at=failed.since + 2, reason="disk is full"
    )
    for ack, expected_count in ((current_ack, 0), (msgspec.structs.replace(current_ack, at=failed.since - 60), 1)):
        collector = IncidentCollector()
        assert (
            len(collector.observe(msgspec.structs.replace(status(BOTH_UP, failed), acknowledged=[ack]), 600))
            == expected_count
        )
        down = msgspec.structs.replace(status(BOTH_UP, failed, group="stopped"), acknowledged=[ack])
        assert [notification.notified_level for _, notification in collector.observe(down, 600)] == [DOWN]


def test_failed_delivery_sends_no_alert() -> None:
    assert not IncidentCollector().observe(status(BOTH_UP, alarm("alarm-alert-delivery", "x:1", "warning")), 200)


def test_late_resolution_is_logged_with_its_cause(tmp_path: Path) -> None:
    events = list[LogEvent]()
    alert_dispatcher = AlertDispatcher(
        (),
        tmp_path / "alerts.json",
        get_status=lambda: None,
        get_generation=lambda: 1,
        is_standby=lambda _: False,
        log_event=events.append,
        get_events=lambda _: [],
    )
    message = compose_alert(Notification("forgotten", 1.0, CAUSE, until=2.0, resolved=True), status(BOTH_UP))
    alert_dispatcher._record_delivery(message, DeliveryRequest((), (message,)), ["x:1"], complete=True)
    assert [dict(event.args)["cause"] for event in events] == [CAUSE.text]
