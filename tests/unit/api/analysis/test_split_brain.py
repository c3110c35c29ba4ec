"""Test split-brain detection and recovery advice on synthetic statuses and a simulated clock."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence

import msgspec
import pytest

from hbcore.api.analysis.split_brain import Contradiction, NodeView, build_node_view, find_contradictions
from hbcore.api.analysis.split_brain_advice import (
    build_split_brain_alarms,
    find_acknowledgment,
    find_partitions,
    list_recovery_options,
    recommend_survivor,
)
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import Acknowledgment, CheckState, ClusterStatus, ResourceStatus
from hbcore.messages import format_message

LOST, TWO_WAY = "lost", "two-way"


def make_status(
    node: str,
    heard: Mapping[str, str],
    groups: Mapping[str, str] = {},
    *,
    at: float = 1000.0,
    since: float = 900.0,
    votes: int = 0,
    exclusive: bool = True,
    off: str = "",
    epochs: Mapping[str, int] = {},
    control: str = "none",
) -> ClusterStatus:
    """Return the status that `node` reports.

    `heard` maps each peer to its contact state, and `groups` maps each group to the node that runs it. `off` names a
    node that was declared powered off. `votes=0` selects two-node mode.
    """
    protection = {"level": "address", "gaps": []}
    names = sorted([node, *heard])
    why = [{"code": "declared-off", "text": ""}]
    fields = {
        "api": "1.0",
        "cluster": "c",
        "node": node,
        "coordinator": None,
        "generation": 1,
        "protection": protection,
        "quorum": {
            "quorate": not votes or votes > len(names) // 2,
            "votes": votes or 1,
            "expected": len(names),
            "mode": "majority" if votes else "two-node",
        },
        "nodes": [
            {
                "name": name,
                "state": "online",
                "contact": heard.get(name, "self"),
                "reasons": why if name == off else [],
                "connectivity": control if name == node else "none",
            }
            for name in names
        ],
        "links": [
            {
                "name": "eth0",
                "peer": name,
                "state": "up",
                "rtt_ms": 1.0,
                "reason": None,
                "age_ms": 5000.0 if contact == LOST else 50.0,
            }
            for name, contact in heard.items()
        ],
        "groups": [
            {
                "name": name,
                "state": "started",
                "node": owner,
                "prefer": names,
                "protection": protection,
                "reasons": [],
                "resources": [],
                "since": since,
                "exclusive": exclusive,
                "epoch": epochs.get(name, 1),
            }
            for name, owner in groups.items()
        ],
        "location_overrides": [],
        "at": at,
    }
    return msgspec.convert(fields, ClusterStatus)


class FakeClient:
    """A client that receives each node's status once a second, staggered, and compares them four times a second."""

    def __init__(self) -> None:
        self.views: dict[str, NodeView] = {}
        self.found: tuple[Contradiction, ...] = ()
        self.now = 50.0

    def hear(self, *statuses: ClusterStatus, seconds: float = 3.0) -> list[tuple[str, str]]:
        """Receive these statuses for `seconds`, then return the confirmed contradictions as (kind, group)."""
        for step in range(round(seconds * 4)):
            for index, status in enumerate(statuses):
                if step % 4 == index % 4:
                    self.views[status.node] = build_node_view(status, self.now)
            self.found = find_contradictions(list(self.views.values()), self.found, self.now)
            self.now += 0.25
        return self.sure

    @property
    def sure(self) -> list[tuple[str, str]]:
        return [(contradiction.kind, contradiction.group) for contradiction in self.found if contradiction.confirmed]

    @property
    def all(self) -> list[NodeView]:
        return list(self.views.values())


CONSISTENT = make_status("a", {"b": TWO_WAY}, {"db": "a"}), make_status("b", {"a": TWO_WAY}, {"db": "a"})
PARTITIONED = make_status("a", {"b": LOST}, {"db": "a"}), make_status("b", {"a": LOST}, {"db": "a"})
SPLIT_BRAIN = (
    make_status("a", {"b": LOST}, {"db": "a"}),
    make_status("b", {"a": LOST}, {"db": "b"}, since=990.0, epochs={"db": 2}),
)


@pytest.mark.parametrize(
    ("statuses", "found"),
    [
        (CONSISTENT, []),
        (PARTITIONED, [("cut", "")]),
        (SPLIT_BRAIN, [("owners", "db"), ("cut", "")]),
        ((make_status("a", {"b": "one-way"}), make_status("b", {"a": LOST})), [("one-way", "")]),
        (
            (make_status("a", {"b": TWO_WAY}, {"db": "b"}), make_status("b", {"a": TWO_WAY}, {"db": "a"})),
            [("placement", "db")] * 2,
        ),
        (
            (make_status("a", {"b": TWO_WAY}, {"new": "a"}), make_status("b", {"a": TWO_WAY})),
            [],
        ),  # b has not loaded the new group yet
        ((make_status("a", {"b": "left"}), make_status("b", {"a": "never"})), []),
    ],
)
def test_contradictions_are_confirmed_and_clear_when_nodes_agree(
    statuses: Sequence[ClusterStatus], found: list[tuple[str, str]]
) -> None:
    client = FakeClient()
    assert client.hear(*statuses, seconds=2) == found
    assert client.hear(*CONSISTENT, seconds=1) == []


def test_stale_status_does_not_confirm_a_contradiction() -> None:
    """The node died or the TUI lost its connection to it, so its last status predates the takeover."""
    client = FakeClient()
    client.hear(*CONSISTENT)
    taken_over = make_status("b", {"a": LOST}, {"db": "b"})
    assert client.hear(taken_over, seconds=3600) == []
    assert client.found, "the contradiction is detected but not confirmed"
    assert client.hear(make_status("a", {"b": TWO_WAY}, {"db": "b"}), taken_over, seconds=0.25) == [], (
        "the first status after the node resumes confirms nothing"
    )


def test_confirmed_contradiction_persists_until_silent_node_is_declared_off() -> None:
    client = FakeClient()
    assert client.hear(*SPLIT_BRAIN)
    assert client.hear(SPLIT_BRAIN[0], seconds=600) == [("owners", "db"), ("cut", "")]
    declared_off = make_status("a", {"b": LOST}, {"db": "a"}, off="b")
    assert client.hear(declared_off, SPLIT_BRAIN[1], seconds=5) == [("owners", "db"), ("cut", "")], (
        "a node that was declared off still responds"
    )
    assert client.hear(declared_off, seconds=5) == []


def test_one_way_contact_is_no_longer_claimed_after_a_node_falls_silent() -> None:
    client, deaf = FakeClient(), make_status("b", {"a": LOST})
    assert client.hear(make_status("a", {"b": "one-way"}), deaf) == [("one-way", "")]
    assert client.hear(deaf, seconds=6) == []


@pytest.mark.system
def test_transient_disagreement_during_takeover_is_never_confirmed() -> None:
    """Run 1,000 takeovers with random release times, start times and status delays."""
    rng = random.Random(1)
    for _ in range(1000):
        client, owner, other = FakeClient(), "a", "b"
        released_at, gap = rng.uniform(0, 1), rng.uniform(0, 0.3)
        delay = {name: rng.uniform(0, 0.3) for name in "ab"}
        phase = {name: rng.uniform(0, 1) for name in "ab"}
        for tick in range(200):
            now = tick / 50
            for name in "ab":
                sampled_at = now - delay[name]
                location = owner if sampled_at < released_at else other if sampled_at >= released_at + gap else None
                changes = (phase[name], released_at, released_at + gap)
                if any(0 <= (sampled_at - change) % 1 < 0.0201 for change in changes):
                    groups = {"db": location} if location else {}
                    client.views[name] = build_node_view(
                        make_status(name, {"b" if name == "a" else "a": TWO_WAY}, groups), now
                    )
            client.found = find_contradictions(client.all, client.found, now)
            assert not client.sure, (released_at, gap, delay, phase)


def test_partitions_are_listed_majority_first_and_fencing_targets_the_minority() -> None:
    client = FakeClient()
    minority_lost, majority_lost = {"d": LOST, "e": LOST}, {"a": LOST, "b": LOST, "c": LOST}
    majority = [
        make_status(node, {**{n: TWO_WAY for n in "abc" if n != node}, **minority_lost}, votes=3) for node in "abc"
    ]
    minority = [make_status(node, {**majority_lost, "e" if node == "d" else "d": TWO_WAY}, votes=2) for node in "de"]
    client.hear(*majority, *minority)
    assert [(part.nodes, part.has_majority) for part in find_partitions(client.all, client.found)] == [
        (("a", "b", "c"), True),
        (("d", "e"), False),
    ]
    (alarm,) = build_split_brain_alarms(client.all, client.found, client.views["a"])
    assert alarm.text == "PARTITION: a, b, c | d, e are up but disconnected" and alarm.severity == "critical"
    assert "Keep a, b, c running" in recommend_survivor(client.all, client.found)[1]
    fence = next(option for option in list_recovery_options(client.all, client.found) if option.action is not None)
    assert fence.action is not None and fence.action.node in ("d", "e") and fence.via_node == "a"


def test_no_recovery_action_is_offered_without_a_majority() -> None:
    client = FakeClient()
    client.hear(*(make_status(node, {other: LOST for other in "abc" if other != node}, votes=1) for node in "abc"))
    assert "may still be running" in recommend_survivor(client.all, client.found)[1]
    assert [option.action for option in list_recovery_options(client.all, client.found)] == [None, None]


def test_broken_link_between_two_of_three_nodes_is_not_a_partition() -> None:
    client = FakeClient()
    statuses = (
        make_status("a", {"b": LOST, "c": TWO_WAY}),
        make_status("b", {"a": LOST, "c": TWO_WAY}),
        make_status("c", {"a": TWO_WAY, "b": TWO_WAY}),
    )
    assert client.hear(*statuses) == [("cut", "")]
    assert len(find_partitions(client.all, client.found)) == 1
    assert [alarm.code for alarm in build_split_brain_alarms(client.all, client.found, client.views["c"])] == [
        "split-partial-partition"
    ]


def test_isolated_node_is_not_called_reachable_while_its_last_cut_is_unconfirmed() -> None:
    client = FakeClient()
    a, b = make_status("a", {"b": LOST, "c": TWO_WAY}), make_status("b", {"a": LOST, "c": LOST})
    client.hear(a, b)
    assert client.hear(a, make_status("c", {"a": TWO_WAY, "b": LOST})) == [("cut", "")]  # b has been fenced
    (alarm,) = build_split_brain_alarms(client.all, client.found, client.views["a"])
    assert alarm.code == "split-partition" and "a, c | b" in alarm.text


def test_every_recovery_option_states_its_consequence() -> None:
    client = FakeClient()
    client.hear(*SPLIT_BRAIN)
    options = list_recovery_options(client.all, client.found)
    assert all(option.title and option.consequence for option in options)
    assert "b keeps db" in options[0].consequence, "b took the group over last"
    (fence,) = [option for option in options if option.action is not None]
    assert fence.action is not None and fence.action.node != fence.via_node and fence.action.confirm_off
    client = FakeClient()
    client.hear(*CONSISTENT)
    assert list_recovery_options(client.all, client.found) == []


def test_node_with_connectivity_is_the_recommended_survivor() -> None:
    client = FakeClient()
    client.hear(
        make_status("a", {"b": LOST}, {"db": "a"}, control="failed"),
        make_status("b", {"a": LOST}, {"db": "b"}, control="ok"),
    )
    assert recommend_survivor(client.all, client.found)[0] == "b"


def test_exclusive_group_comes_first_and_decides_the_survivor() -> None:
    def build_status(node: str, peer: str, web_since: float, db_since: float) -> ClusterStatus:
        web = make_status(node, {peer: LOST}, {"web": node}, since=web_since, exclusive=False)
        db = make_status(node, {peer: LOST}, {"db": node}, since=db_since)
        return msgspec.structs.replace(web, groups=[*web.groups, *db.groups])

    client = FakeClient()
    found = client.hear(build_status("a", "b", 900, 990), build_status("b", "a", 973, 900))
    assert found == [("owners", "db"), ("owners", "web"), ("cut", "")]
    assert build_split_brain_alarms(client.all, client.found, client.views["a"])[0].code == "split-brain-exclusive"
    assert recommend_survivor(client.all, client.found)[0] == "b"


def test_node_with_the_leader_survives_although_it_has_started_the_group_later() -> None:
    def build_status(node: str, peer: str, since: float, health: CheckState) -> ClusterStatus:
        status = make_status(node, {peer: LOST}, {"web": node}, since=since, exclusive=False)
        reasons = [Message(code="why-follows-leader", text="")]
        group = msgspec.structs.replace(status.groups[0], reasons=reasons, health={node: health})
        return msgspec.structs.replace(status, groups=[group])

    client = FakeClient()
    client.hear(build_status("a", "b", 900, "follower"), build_status("b", "a", 990, "passing"))
    assert recommend_survivor(client.all, client.found)[0] == "b"


def test_repair_option_names_the_node_that_keeps_each_group() -> None:
    client = FakeClient()
    client.hear(
        make_status("a", {"b": LOST}, {"db": "a", "mail": "a"}, epochs={"mail": 2}),
        make_status("b", {"a": LOST}, {"db": "b", "mail": "b"}, epochs={"db": 2}),
    )
    repair = list_recovery_options(client.all, client.found)[0]
    assert repair.consequence == format_message("split-repair-crossed", owners="db (b), mail (a)")


@pytest.mark.parametrize("web_on_b", [{}, {"web": "b"}], ids=["web runs once", "web runs twice"])
def test_only_node_with_an_exclusive_group_is_not_the_one_to_fence(web_on_b: dict[str, str]) -> None:
    a = make_status("a", {"b": LOST}, {"web": "a", "proxy": "a", "cache": "a"}, exclusive=False)
    b = make_status("b", {"a": LOST}, web_on_b, since=990, exclusive=False)
    b = msgspec.structs.replace(b, groups=[*b.groups, *make_status("b", {"a": LOST}, {"db": "b"}).groups])
    client = FakeClient()
    client.hear(a, b)
    assert recommend_survivor(client.all, client.found)[0] == "b"
    assert [option.action.node for option in list_recovery_options(client.all, client.found) if option.action] == ["a"]


@pytest.mark.parametrize(("is_running", "victim"), [(True, "b"), (False, "a")])
def test_group_in_maintenance_is_active_while_its_resources_run(is_running: bool, victim: str) -> None:
    mysql = ResourceStatus(name="mysql", agent="lsb:mysql", state="started", node="a", failcount=0)
    resource = mysql if is_running else msgspec.structs.replace(mysql, state="stopped", node=None)
    group = msgspec.structs.replace(PARTITIONED[0].groups[0], state="maintenance", resources=[resource])
    client = FakeClient()
    assert client.hear(*(msgspec.structs.replace(status, groups=[group]) for status in PARTITIONED)) == [("cut", "")]
    assert ("db" in client.views["a"].active_since) == is_running
    options = list_recovery_options(client.all, client.found)
    assert [option.action.node for option in options if option.action] == [victim]


def test_repair_does_not_promise_to_stop_a_group_in_maintenance() -> None:
    def in_maintenance(status: ClusterStatus) -> ClusterStatus:
        mysql = ResourceStatus(name="mysql", agent="lsb:mysql", state="started", node=status.node, failcount=0)
        group = msgspec.structs.replace(status.groups[0], state="maintenance", resources=[mysql])
        return msgspec.structs.replace(status, groups=[group])

    client = FakeClient()
    client.hear(*map(in_maintenance, SPLIT_BRAIN))
    repair = list_recovery_options(client.all, client.found)[0]
    assert repair.consequence == format_message("split-repair-maintenance", groups="db")


@pytest.mark.parametrize(("owner", "idle"), [("a", "b"), ("b", "a")])
def test_idle_node_is_the_one_to_fence_when_both_reach_a_third(owner: str, idle: str) -> None:
    contacts = {"a": {"b": LOST, "c": TWO_WAY}, "b": {"a": LOST, "c": TWO_WAY}, "c": {"a": TWO_WAY, "b": TWO_WAY}}
    statuses = [make_status(node, peers, {"db": owner}) for node, peers in contacts.items()]
    quorum = msgspec.structs.replace(statuses[0].quorum, mode="majority", votes=2, expected=3, quorate=True)
    client = FakeClient()
    client.hear(*(msgspec.structs.replace(status, quorum=quorum) for status in statuses))
    assert recommend_survivor(client.all, client.found)[0] == owner
    assert [option.action.node for option in list_recovery_options(client.all, client.found) if option.action] == [idle]


@pytest.mark.parametrize("exclusive_on", ["a", "b"])
def test_split_brain_is_exclusive_if_either_node_says_so(exclusive_on: str) -> None:
    client = FakeClient()
    client.hear(
        make_status("a", {"b": LOST}, {"db": "a"}, exclusive=exclusive_on == "a"),
        make_status("b", {"a": LOST}, {"db": "b"}, exclusive=exclusive_on == "b"),
    )
    assert build_split_brain_alarms(client.all, client.found, client.views["a"])[0].code == "split-brain-exclusive"


def test_acknowledgment_applies_only_to_one_occurrence_of_an_alarm() -> None:
    client = FakeClient()
    client.hear(*SPLIT_BRAIN)
    alarm = build_split_brain_alarms(client.all, client.found, client.views["a"])[0]
    acknowledgment = Acknowledgment(code=alarm.code, subject=alarm.subject, by="root", at=alarm.since + 30)
    status = msgspec.structs.replace(SPLIT_BRAIN[1], acknowledged=[acknowledgment])
    assert find_acknowledgment(alarm, [SPLIT_BRAIN[0], status]) == acknowledgment, (
        "an acknowledgment on either node counts"
    )
    assert find_acknowledgment(msgspec.structs.replace(alarm, since=alarm.since + 60), [status]) is None
    future_dated = msgspec.structs.replace(acknowledgment, at=alarm.since + 30 * 86400)
    assert find_acknowledgment(alarm, [msgspec.structs.replace(status, acknowledged=[future_dated])]) is None, (
        "a timestamp from a wrong clock is ignored"
    )


def test_last_status_of_a_lost_node_does_not_connect_two_partitions() -> None:
    client = FakeClient()
    client.hear(make_status("a", {"b": TWO_WAY, "c": TWO_WAY}, votes=3))
    client.hear(make_status("b", {"a": LOST, "c": LOST}, votes=1), make_status("c", {"a": LOST, "b": LOST}, votes=1))
    partitions = find_partitions(list(client.views.values()), client.found)
    assert [partition.nodes for partition in partitions] == [("b",), ("c",)]
