"""Test that every unplanned outage is reported once, by dispatchers that share an event log and a simulated clock."""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.alerts import dispatcher
from hbcore.alerts.compose import AlertFields, AlertMessage, DeliveryRequest
from hbcore.alerts.dispatcher import AlertDispatcher, AlertState
from hbcore.alerts.notifications import NODE_STAGGER_S
from hbcore.alerts.outage_ledger import FLAPPING_PERIOD_S, OUTAGE_DELAY_S, get_reported_time
from hbcore.api.analysis.alarms import make_alarm
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import Alarm, ClusterStatus
from hbcore.messages.coded_text import coded
from hbcore.model.config import AlertTarget
from hbcore.pacemaker.alert_relay import select_notices
from tests.support.tui.shop import shop_status

NODES = ("node1", "node2")


class Pair:
    """Two dispatchers. The group runs on node2, and `sent` has the node and message of each delivery."""

    def __init__(self, directory: Path) -> None:
        self.now = 10_000.0
        self.events: list[ClusterEvent] = []
        self.alarms: list[Alarm] = []
        self.sent: list[tuple[str, AlertMessage]] = []
        self._directory = directory
        self._base = shop_status(groups=1)
        self.group = self._base.groups[0]
        self.nodes: dict[str, AlertDispatcher] = {}

    def boot(self, node: str) -> None:
        self.nodes[node] = AlertDispatcher(
            (AlertTarget("http://127.0.0.1:9/hook"),),
            self._directory / node,
            get_status=lambda: None,
            get_generation=lambda: 1,
            is_standby=lambda _: False,
            log_event=lambda entry: self.log(node, entry.code, entry.about, **dict(entry.args)),
            get_events=lambda limit: self.events[-limit:],
        )

    def log(self, reporter: str, code: str, subject: str = "", **args: Any) -> None:
        text = coded(code, **{"group": self.group.display_name, "node": subject or reporter, **args})
        subject = subject or self.group.name
        event = ClusterEvent(id=len(self.events), at=self.now, node=reporter, code=code, subject=subject, text=text)
        self.events.append(event)
        for alerts in self.nodes.values():
            alerts.record_event(event)

    def build_status(self, node: str) -> ClusterStatus:
        nodes = [replace(item, contact="self" if item.name == node else "two-way") for item in self._base.nodes[:2]]
        groups = [replace(self.group, node="node2")]
        return replace(self._base, at=self.now, node=node, nodes=nodes, groups=groups, alarms=self.alarms)

    def run(self, seconds: float, *, mute: Collection[str] = ()) -> list[str]:
        """Poll every other second, and return who has sent something. The nodes in `mute` cannot deliver."""
        count = len(self.sent)
        for _ in range(int(seconds / 2)):
            self.now += 2
            for node, alerts in self.nodes.items():
                if alerts._must_check_outages() or alerts._events or alerts.incidents or self.alarms:
                    alerts._process_status(self.build_status(node))
                while alerts._state.queue and node not in mute:
                    message = alerts._state.queue.pop(0)
                    alerts._record_delivery(message, DeliveryRequest((), (message,)), ["x:1"], complete=True)
                    self.sent.append((node, message))
        return [node for node, _ in self.sent[count:]]

    def crash(self) -> None:
        """Let the service fail, and restart it 1.5 s later, between two polls."""
        self.log("node2", "resource-failed", resource="postgresql", count=1, detail="it has exited")
        self.now += 1.5
        self.log("node2", "group-started")

    def take_over(self) -> None:
        self.log("node2", "peer-lost", "node1", seconds=0.5)
        self.log("node2", "taken-over", peer="node1")
        self.now += 0.5
        self.log("node2", "group-started")
        self.log("node2", "peer-two-way", "node1")


@pytest.fixture
def pair(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Pair:
    pair = Pair(tmp_path)
    clock = SimpleNamespace(monotonic=lambda: pair.now, time=lambda: pair.now)
    monkeypatch.setattr(dispatcher, "time", clock)
    for node in NODES:
        pair.boot(node)
    pair.log("node2", "group-started")
    assert not pair.run(60)
    return pair


def test_service_that_is_restarted_at_once_is_reported_by_one_node(pair: Pair) -> None:
    pair.crash()
    assert pair.run(OUTAGE_DELAY_S + 2) == ["node1"] and not pair.run(1000)
    ((_, message),) = pair.sent
    name = pair.group.display_name
    assert message.fields == AlertFields(pair.build_status("node1").cluster, name, "node2", "failure", 1.5)
    assert message.title == f"shop: {name} failed on node2, and was down for at least 1.5 s"
    assert message.kind == "failure"
    assert "it has exited" in message.lines[0]


def test_next_node_reports_an_outage_that_the_first_cannot(pair: Pair) -> None:
    pair.crash()
    assert pair.run(OUTAGE_DELAY_S + NODE_STAGGER_S + 4, mute=["node1"]) == ["node2"]
    assert not pair.run(100), "node1 has dropped its copy"


def test_delayed_alert_does_not_hide_an_outage_that_happened_while_it_waited(pair: Pair) -> None:
    pair.crash()
    pair.run(OUTAGE_DELAY_S + 2, mute=NODES)
    pair.crash()
    assert pair.run(2) == ["node1"]
    del pair.nodes["node1"]
    assert pair.run(100) == ["node2"] and pair.sent[-1][1].fields.downtime == 1.5


def test_flapping_service_is_summarized_and_no_outage_is_omitted(pair: Pair) -> None:
    for _ in range(40):
        pair.crash()
        pair.run(30)
    pair.run(FLAPPING_PERIOD_S)
    downtimes = [message.fields.downtime or 0.0 for _, message in pair.sent]
    assert downtimes[:2] == [1.5, 1.5] and len(downtimes) <= 5 and sum(downtimes) == 40 * 1.5
    assert " times, for at least " in pair.sent[2][1].title


def test_planned_restart_is_not_reported(pair: Pair) -> None:
    pair.log("node2", "restarting", resource="postgresql")
    pair.now += 3
    pair.log("node2", "group-started")
    assert not pair.run(100)


def test_failover_is_reported_only_as_the_loss_of_its_node(pair: Pair) -> None:
    pair.log("node1", "group-started")
    pair.run(60)
    pair.sent.clear()
    pair.take_over()
    pair.run(200)
    assert [(message.subject.split()[0], message.resolved) for _, message in pair.sent] == [
        ("contact", False),
        ("contact", True),
    ]
    assert {(m.fields.node, m.fields.cause, m.fields.downtime) for _, m in pair.sent} == {("node1", "node-lost", 1.0)}
    pair.crash()
    assert pair.run(100) == ["node1"], "a failure of the service is no part of that incident"


def test_failover_after_a_manual_fencing_is_not_reported(pair: Pair) -> None:
    pair.log("node1", "group-started")
    pair.run(60)
    pair.log("node2", "asked-power-off", "node1")
    pair.now += 1
    pair.take_over()
    assert not pair.run(200)


def test_open_incident_of_the_group_reports_an_outage_only_if_it_was_sent_after_it(pair: Pair) -> None:
    pair.crash()
    pair.alarms = [make_alarm("alarm-resource-check", "a check fails", pair.now, pair.group.name, node="node2")]
    assert pair.run(100) == ["node1"] and pair.sent[0][1].subject == f"group {pair.group.name}"
    assert pair.sent[0][1].fields.downtime == 1.5 and any("it has exited" in line for line in pair.sent[0][1].lines)
    pair.crash()
    assert pair.run(100) == ["node1"] and pair.sent[1][1].outages_until


def test_reload_loses_no_outage_and_a_reboot_repeats_none(pair: Pair, tmp_path: Path) -> None:
    pair.crash()
    for node in NODES:
        pair.boot(node)
        pair.nodes[node]._state = msgspec.json.decode((tmp_path / node).read_bytes(), type=AlertState)
    assert pair.run(100) == ["node1"]
    pair.boot("node1")
    assert not pair.run(100)


def test_pacemakers_nodes_tell_each_other_how_far_they_have_reported(pair: Pair) -> None:
    pair.crash()
    pair.run(100)
    (notice,) = select_notices(pair.events, {})
    relayed, original = notice.to_event(), pair.events[-1]
    assert (relayed.code, relayed.subject) == (original.code, original.subject)
    assert get_reported_time(relayed) == pytest.approx(pair.sent[0][1].outages_until)
