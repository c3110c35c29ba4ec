"""What the status says where two nodes differ, and of groups with many addresses."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.schema import LvsDirector, LvsServer, LvsService
from hbcore.daemon.api.status import StatusInputs, build_status, compute_alarm_flags
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.engine.membership.peer import PeerLink
from hbcore.model.heartbeat import GroupRunState, OwnershipState
from tests.support.daemon.incidents import IncidentCollector
from tests.support.engine.single_node import SingleNode, non_owner_node, owner_node


def where(lone: SingleNode) -> str:
    (text,) = (
        alarm.text
        for alarm in build_status(lone.engine, StatusInputs(), lone.now).alarms
        if alarm.code == "alarm-config"
    )
    return text.partition("(")[2].partition(")")[0]


def test_the_file_is_named_in_which_the_other_node_has_more() -> None:
    lone = owner_node()
    same = lone.heartbeat(epoch=4)
    report = replace(same.heartbeat.report, config_digest=1)
    (word,) = report.groups
    another = replace(word, group=word.group + 1)
    for groups, file in (((word,), "ha.cf"), ((word, another), "haresources")):
        lone.step(
            replace(same, heartbeat=replace(same.heartbeat, report=replace(report, groups=groups)), at_ns=lone.now)
        )
        assert where(lone) == file
        lone.now += 100_000_000
        same = lone.heartbeat(epoch=4)


def test_a_group_there_is_told_since_when_it_is_so() -> None:
    """Not since when this node last had anything to do with it."""
    lone, extra = non_owner_node(), StatusInputs()
    build_status(lone.engine, extra, lone.now)
    kept = extra.remote_groups["web"] = "failed", lone.engine.state.peer.name, 1000.0
    (group,) = build_status(lone.engine, extra, lone.now).groups
    assert group.state == "started" and group.since and group.since > 1000.0, "it changed just now"
    lone.run(200, lone.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    assert build_status(lone.engine, extra, lone.now).groups[0].since == group.since != kept[2]


def test_a_link_that_was_silent_before_is_not_why_a_node_is_lost() -> None:
    """Its power went; what is first in the status is also the first line of a message."""
    lone = owner_node()
    lone.engine.state.peer.links["eth1"] = PeerLink("eth1", "ucast")
    lone.run(3000)
    unplugged = {name: ("link-no-carrier", {"device": name}) for name in ("eth0", "eth1")}
    for causes, first in (
        ({"eth1": unplugged["eth1"]}, "alarm-lost"),
        ({**unplugged, "eth0": ("link-none-comes", {"port": "694"})}, "alarm-lost"),
        (unplugged, "alarm-unheard"),
    ):
        now = build_status(lone.engine, StatusInputs(link_causes=causes), lone.now)
        assert now.alarms[0].code == first and "alarm-unheard" in [alarm.code for alarm in now.alarms]
        ((_, told),) = IncidentCollector().observe(now, 5)
        assert told.alarms[0].code == first


@pytest.mark.parametrize(
    ("count", "text"), [(0, ""), (1, "a0"), (6, "a0, a1, a2, a3, a4, a5"), (80, "a0, a1, a2, a3, ..., a79 (80)")]
)
def test_a_sentence_bears_a_few_names(count: int, text: str) -> None:
    assert abbreviate_names([f"a{n}" for n in range(count)]) == text


def healthy_owner(alarm_flags: int = 0, state: GroupRunState = GroupRunState.STOPPED) -> SingleNode:
    """Return the owner of a pair whose peer sends these flags and this state of the group."""
    lone = owner_node()
    beat = lone.heartbeat(epoch=4, state=state)
    lone.step(
        replace(beat, heartbeat=replace(beat.heartbeat, report=replace(beat.heartbeat.report, alarm_flags=alarm_flags)))
    )
    return lone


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
    service = LvsService(place="10.0.0.1:80", servers=[LvsServer(place="10.0.0.2:80", state=s) for s in servers])
    lone, extra = healthy_owner(), StatusInputs(directors={"lb.cf": LvsDirector(serving=serving, services=[service])})
    status = build_status(lone.engine, extra, lone.now)
    assert evaluate_health(status).state == expected
    sent = IncidentCollector().observe(
        replace(status, nodes=sorted(status.nodes, key=lambda node: node.heard != "self")), 70
    )
    assert [second - 1 for second, _ in sent] == ([alert_s] if alert_s else [])
    peer = healthy_owner(compute_alarm_flags(lone.engine.state, extra, lone.now))
    assert evaluate_health(build_status(peer.engine, StatusInputs(), peer.now)).state == expected


@pytest.mark.parametrize(
    "extra", [StatusInputs(disk_probed=False), StatusInputs(fencing_probed=False), StatusInputs(directors={"f": None})]
)
def test_unverified_precondition_is_unknown(extra: StatusInputs) -> None:
    lone = healthy_owner()
    assert evaluate_health(build_status(lone.engine, extra, lone.now)).state == "unknown"


def test_group_that_also_runs_on_the_peer_is_critical() -> None:
    lone = healthy_owner(state=GroupRunState.STARTED)
    result = evaluate_health(build_status(lone.engine, StatusInputs(), lone.now))
    assert (result.state, result.problems[0].code) == ("critical", "alarm-duplicate")
