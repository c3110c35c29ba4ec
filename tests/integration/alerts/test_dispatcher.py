"""Incidents and messages: what is told, by whom, when it is over, and what becomes of a message that nobody takes.

The messages go by the real process to a real mail server and webhook on this machine.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest

from hbcore.alerts import delivery, dispatcher, incidents
from hbcore.alerts.compose import AlertMessage, DeliveryRequest, compose_alert
from hbcore.alerts.dispatcher import AlertDispatcher, AlertState
from hbcore.alerts.incidents import NODE_STAGGER_S, RESOLVE_DELAY_S, TAKEN_OVER
from hbcore.api.schema import Acknowledgment, Alarm, ClusterEvent, ClusterStatus
from hbcore.config.parsers import hbcore_yaml
from hbcore.model.config import AlertTarget, Severity, SourceLocation
from hbcore.model.effects import LogEvent
from tests.support.daemon.incidents import IncidentCollector
from tests.support.lvs.servers import reserved_port
from tests.support.processes.alert_receiver import AlertReceiver, read_alerts
from tests.support.wait import async_until

PAIR = {"node1": "two-way", "node2": "self"}
GONE = {"node1": "lost", "node2": "self"}


def alarm(code: str, about: str, severity: str = "critical", text: str = "") -> Alarm:
    return msgspec.convert(
        {
            "code": code,
            "text": text or f"{code}. Look at {about}",
            "since": 1000.0,
            "about": about,
            "severity": severity,
        },
        Alarm,
    )


LOST = alarm("alarm-lost", "node1")


def status(
    heard: dict[str, str], *alarms: Alarm, me: str = "", quorate: bool = True, group: str = "started"
) -> ClusterStatus:
    me = me or next(name for name, how in heard.items() if how == "self")
    nodes = [{"name": name, "state": "online", "heard": how} for name, how in heard.items()]
    shield = {"level": "address", "holes": []}
    groups = [
        {"name": "web", "state": group, "node": me, "prefer": [], "protection": shield, "why": [], "resources": []}
    ]  # fmt: skip
    fields = {
        "api": "1.0", "cluster": "c", "node": me, "coordinator": None, "generation": 1, "protection": shield,
        "quorum": {"quorate": quorate, "votes": 1, "expected": 2, "mode": "classic"}, "nodes": nodes, "links": [],
        "groups": groups, "rules": [], "at": 1060.0, "alarms": msgspec.to_builtins(alarms),
    }  # fmt: skip
    return msgspec.convert(fields, ClusterStatus)


def test_a_lost_node_is_told_once_and_once_that_it_is_back() -> None:
    watch = IncidentCollector()
    assert not watch.observe(status(PAIR), 5)
    ((at, begun),) = watch.observe(status(GONE, LOST, alarm("why-control-lost", "web")), 3600)
    assert at <= 3 and not begun.resolved and [one.code for one in begun.alarms] == ["alarm-lost", "why-control-lost"]
    assert not watch.observe(status(GONE, LOST, alarm("why-takeover-waits", "web")), 100), "that follows from it"
    ((at, ended),) = watch.observe(status(PAIR), 3600)
    assert RESOLVE_DELAY_S <= at <= RESOLVE_DELAY_S + 1 and ended.resolved and ended.subject == begun.subject


def test_a_node_that_comes_and_goes_for_hours_fills_no_letterbox() -> None:
    watch = IncidentCollector()
    told = [
        one for _ in range(4 * 60) for one in (*watch.observe(status(GONE, LOST), 30), *watch.observe(status(PAIR), 30))
    ]
    assert 4 <= len(told) <= 8


def test_a_takeover_is_told_also_where_the_node_was_back_at_once() -> None:
    watch = IncidentCollector()
    taken = alarm(TAKEN_OVER, "web")
    ((at, begun), (_, ended)) = watch.observe(status(PAIR), 60, new_alarms=[taken])
    assert at <= 3 and begun.alarms == (taken,) and ended.resolved


def test_of_two_nodes_that_live_and_hear_nothing_the_owner_tells_it() -> None:
    """The other one finds that the owner's address answers. It tells what nobody else does."""
    watch, answers = IncidentCollector(), alarm("why-vip-answers", "web")
    assert not watch.observe(status(GONE, LOST, answers), int(NODE_STAGGER_S))
    ((_, one),) = watch.observe(status(GONE, LOST, answers), 60)
    for first, second in (("node1", "node2"), ("node2", "node1")):
        told = {one.subject: msgspec.structs.replace(one, notified_by=first)}
        book = incidents.record_peer_notification(told, one.subject, LOST, second, watch.now, resolved=False)
        assert book[one.subject].notified_by == "node1", "both told it, and one of them tells the end"


def test_a_fault_is_told_anew_only_where_the_service_stops_by_it() -> None:
    """It failed on one node, and then on the other one too."""
    watch = IncidentCollector()
    failed, spare = alarm("why-start-failed-here", "web"), alarm("alarm-no-spare", "web", "warning")
    assert [one.level for _, one in watch.observe(status(PAIR, spare), 100)] == [incidents.WARNING]
    assert [one.level for _, one in watch.observe(status(PAIR, failed, spare), 100)] == [incidents.CRITICAL]
    assert not watch.observe(status(PAIR, failed, group="stopped"), 3), "it is on its way to the other node"
    assert not watch.observe(status(PAIR, failed), 100)
    down = alarm("why-start-failed-peer", "web")
    ((_, one),) = watch.observe(status(PAIR, down, group="failed"), 100)
    assert one.level == incidents.DOWN and one.alarms[0] == down
    assert [one.resolved for _, one in watch.observe(status(PAIR), 100)] == [True]


def test_a_lost_node_that_cannot_be_switched_off_is_told_by_itself() -> None:
    watch, three = IncidentCollector(), {"node1": "lost", "node2": "self", "node3": "two-way"}
    lost = alarm("alarm-lost-of-many", "node1")
    assert len(watch.observe(status(three, lost), 100)) == 1
    ((_, one),) = watch.observe(status(three, lost, alarm("alarm-fence-failed", "node1")), 100)
    assert one.alarms[0].code == "alarm-fence-failed"


def test_planned_work_is_quiet() -> None:
    watch = IncidentCollector(planned=["node1"])
    seen = status(GONE, LOST, alarm("alarm-unheard", "eth0"), alarm("alarm-control", "10.0.0.1", "warning"))
    assert not watch.observe(seen, 3600, new_alarms=[alarm(TAKEN_OVER, "web")])
    watch.planned = []
    assert watch.observe(seen, 5), "it was to be in service again"


def test_what_lasts_for_a_moment_only_is_not_told() -> None:
    watch = IncidentCollector()
    assert not watch.observe(status(PAIR, alarm("both-hold", "web")), 3)
    assert not watch.observe(status(PAIR, alarm("alarm-control", "10.0.0.1", "warning")), 50)
    assert not watch.observe(status(PAIR), 60)
    assert not watch.observe(status({"node1": "never", "node2": "self"}, LOST), 60), "this node has just started"


def test_of_nodes_that_see_the_same_the_first_one_tells_it_and_another_one_where_that_fails() -> None:
    seen = {"node1": "two-way", "node2": "two-way", "node3": "two-way"}
    failed = alarm("group-blocked", "web")

    def on(node: str, seconds: int, others: dict[str, str] = seen) -> tuple[IncidentCollector, list[int]]:
        watch = IncidentCollector()
        return watch, [at for at, _ in watch.observe(status({**others, node: "self"}, failed), seconds)]

    assert on("node1", 3600)[1] == [6]
    assert on("node2", 3600)[1] == [6 + NODE_STAGGER_S], "node1 told nobody"
    assert on("node2", 3600, {**seen, "node1": "lost"})[1] == [6]
    second, told = on("node2", 10)
    second.state = incidents.record_peer_notification(second.state, "web", failed, "node1", second.now, resolved=False)
    assert not told and not second.observe(status({**seen, "node2": "self"}, failed), 3600)
    assert not second.observe(status({**seen, "node2": "self"}), 3600), "node1 tells that it is over"
    gone = status({**seen, "node2": "self", "node1": "lost"})
    assert [one.resolved for _, one in second.observe(gone, 60) if one.subject == "web"] == [True], "it is dead now"


def test_two_nodes_that_lost_each_other_have_one_incident_and_so_has_a_minority() -> None:
    def about(seen: ClusterStatus) -> str:
        ((_, one),) = IncidentCollector().observe(seen, 5)
        return one.subject

    assert about(status(GONE, LOST)) == about(status({"node1": "self", "node2": "lost"}, alarm("alarm-lost", "node2")))
    lost = [alarm("alarm-lost-of-many", node) for node in ("node2", "node3")]
    cut = status({"node1": "self", "node2": "lost", "node3": "lost"}, *lost, quorate=False)
    others = status({"node1": "lost", "node2": "self", "node3": "two-way"}, alarm("alarm-lost-of-many", "node1"))
    assert about(cut) == about(others) == "node1"


def test_the_cause_comes_first_and_then_the_service() -> None:
    ((_, one),) = IncidentCollector().observe(
        status(GONE, alarm("alarm-unheard", "eth0", text="its cable is out"), LOST), 5
    )
    message = compose_alert(one, status(GONE, group="failed"))
    assert message.title == "its cable is out"
    assert message.lines[0].startswith("Since ") and message.lines[1].startswith("web does not run")


def test_many_messages_become_one() -> None:
    made = [AlertMessage(str(n), f"title {n}", (f"line {n}",), 1000.0, delayed=n == 0) for n in range(3)]
    title, text = delivery.merge_messages(made, 7, 1120.0)
    assert title == "title 0 (and 2 more)" and "comes 2 min late" in text and "7 older" in text
    assert [line for line in text.splitlines() if line.startswith("title")] == [f"title {n}" for n in range(3)]


# -- the file ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("to: mailto://relay/ops@example.com", ""),
        ("to: [/etc/ha.d/alerts.secret]", ""),
        ("to: mailto://user:hushhush@relay/", "alerts-secret"),
        ("to: ops@example.com", "alerts-to"),
        ("to: {}", "alerts-to"),
        ("too: x", "yaml-key-unknown"),
        ("", "alerts-to"),
    ],
)
def test_each_mistake_has_its_line(line: str, code: str) -> None:
    said, problems = hbcore_yaml.parse(f"schema: 1\nalerts:\n  {line}\n")
    assert [one.code for one in problems] == ([code] if code else []) and len(said.alerts) == (not code)
    assert all(one.location.line in (2, 3) and one.severity is Severity.ERROR for one in problems)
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


async def test_what_could_not_be_sent_comes_later_and_says_so_also_after_a_restart(
    tmp_path: Path, secret: Path, port: int, hurry: None
) -> None:
    box, notes = AlertReceiver(tmp_path / "letters"), list[LogEvent]()
    servers = [await asyncio.start_server(box._handle_webhook, "127.0.0.1", 0)]
    hook = servers[0].sockets[0].getsockname()[1]
    target = AlertTarget(
        f"mailto://127.0.0.1:{port}/ops@example.com?from=cluster@example.com", SourceLocation("hbcore.yaml", 4)
    )
    secret.write_text(f"http://me:wordofsecrecy@127.0.0.1:{hook}/hook\n")  # noqa: ASYNC240

    def daemon() -> AlertDispatcher:
        return AlertDispatcher(
            (target, AlertTarget(str(secret))), tmp_path / "alerts.json", get_status=lambda: status(GONE, LOST),
            get_generation=lambda: 1, is_standby=lambda _: False, log_event=notes.append,
        )  # fmt: skip

    first = asyncio.create_task(daemon().run())
    await async_until(lambda: {note.code for note in notes} == {"alert-failed", "alert-sent"})
    first.cancel()
    await asyncio.gather(first, return_exceptions=True)
    assert [one["by"] for one in read_alerts(tmp_path / "letters")] == ["hook"]
    assert "Connection refused" in str(notes) and "wordofsecrecy" not in str(notes)

    servers.append(await asyncio.start_server(box._handle_smtp, "127.0.0.1", port))
    second = asyncio.create_task(daemon().run())
    kept = tmp_path / "alerts.json"
    await async_until(lambda: not msgspec.json.decode(kept.read_bytes(), type=AlertState).queue)
    second.cancel()
    await asyncio.gather(second, return_exceptions=True)
    for server in servers:
        server.close()
    by_hook, by_mail = read_alerts(tmp_path / "letters")
    assert by_hook["title"] == by_mail["title"] == "alarm-lost" and "late" in by_mail["text"]
    assert [note.code for note in notes].count("alert-sent") == 1
    assert kept.stat().st_mode & 0o077 == 0


async def test_what_another_node_told_is_not_told_again(tmp_path: Path, hurry: None) -> None:
    notes = list[LogEvent]()
    one = AlertDispatcher(
        (AlertTarget("http://127.0.0.1:9/hook"),), tmp_path / "alerts.json", get_status=lambda: status(GONE, LOST),
        get_generation=lambda: 1, is_standby=lambda _: False, log_event=notes.append,
    )  # fmt: skip
    job = asyncio.create_task(one.run())
    await async_until(lambda: [note.code for note in notes] == ["alert-failed"])
    event = ClusterEvent(
        id=1, at=1001.0, node="node1", code="alert-sent", text="message sent: x", about="node1 - node2"
    )
    one.record_event(event)
    kept = tmp_path / "alerts.json"
    await async_until(lambda: not msgspec.json.decode(kept.read_bytes(), type=AlertState).queue)
    job.cancel()
    await asyncio.gather(job, return_exceptions=True)


def test_a_file_of_secrets_that_others_may_read_is_not_used(secret: Path) -> None:
    secret.write_text("slack://T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7FQ\nnosuch://x\n")
    secret.chmod(0o644)
    targets = (AlertTarget(str(secret), SourceLocation("hbcore.yaml", 3)),)
    (told,) = delivery.check_alert_targets(targets)
    assert told.location.line == 3 and "chmod 600" in str(told)
    secret.chmod(0o600)
    (told,) = delivery.check_alert_targets(targets)
    assert told.location == SourceLocation(str(secret), 2)
    found = delivery.deliver(
        DeliveryRequest((AlertTarget("slack://T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7FQ"),), ())
    )
    assert "TIiajkdnlazkcOXrIdevi7FQ" not in str(found)


def test_what_somebody_has_acknowledged_is_told_only_where_a_service_stops_by_it() -> None:
    failed = alarm("why-start-failed-here", "web")
    seen = Acknowledgment(code=failed.code, about=failed.about, by="root", at=failed.since + 2, reason="disk is full")
    for mark, told in ((seen, 0), (msgspec.structs.replace(seen, at=failed.since - 60), 1)):
        watch = IncidentCollector()
        assert len(watch.observe(msgspec.structs.replace(status(PAIR, failed), acknowledged=[mark]), 600)) == told
        down = msgspec.structs.replace(status(PAIR, failed, group="stopped"), acknowledged=[mark])
        assert [one.level for _, one in watch.observe(down, 600)] == [incidents.DOWN]
