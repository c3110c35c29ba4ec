"""Contradictions between nodes: which there are, when one is sure, and what a person is told to do."""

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
from hbcore.api.schema import Acknowledgment, ClusterStatus

LOST, BOTH = "lost", "two-way"


def said(
    node: str, heard: Mapping[str, str], groups: Mapping[str, str] = {}, *, at: float = 1000.0, since: float = 900.0,
    votes: int = 0, weight: str = "heavy", off: str = "", epochs: Mapping[str, int] = {}, control: str = "none",
) -> ClusterStatus:  # fmt: skip
    """What `node` says: how it hears the others, and where each group runs. `votes` 0: no majority decides here."""
    shield = {"level": "address", "holes": []}
    names = sorted([node, *heard])
    why = [{"code": "declared-off", "text": ""}]
    fields = {
        "api": "1.0", "cluster": "c", "node": node, "coordinator": None, "generation": 1, "protection": shield,
        "quorum": {"quorate": not votes or votes > len(names) // 2, "votes": votes or 1, "expected": len(names),
                   "mode": "majority" if votes else "classic"},
        "nodes": [
            {"name": name, "state": "online", "heard": heard.get(name, "self"), "why": why if name == off else [],
             "control": control if name == node else "none"} for name in names
        ],
        "links": [{"name": "eth0", "peer": name, "state": "up", "rtt_ms": 1.0, "reason": None,
                   "age_ms": 5000.0 if how == LOST else 50.0} for name, how in heard.items()],
        "groups": [{"name": name, "state": "started", "node": where, "prefer": names, "protection": shield, "why": [],
                    "resources": [], "since": since, "weight": weight, "epoch": epochs.get(name, 1)}
                   for name, where in groups.items()],
        "rules": [], "at": at,
    }  # fmt: skip
    return msgspec.convert(fields, ClusterStatus)


class Reader:
    """Gets a status of each node once a second, a little after another, and judges four times as often."""

    def __init__(self) -> None:
        self.views: dict[str, NodeView] = {}
        self.found: tuple[Contradiction, ...] = ()
        self.now = 50.0

    def hear(self, *statuses: ClusterStatus, seconds: float = 3.0) -> list[tuple[str, str]]:
        """What is sure at the end."""
        for step in range(round(seconds * 4)):
            for place, status in enumerate(statuses):
                if step % 4 == place % 4:
                    self.views[status.node] = build_node_view(status, self.now)
            self.found = find_contradictions(list(self.views.values()), self.found, self.now)
            self.now += 0.25
        return self.sure

    @property
    def sure(self) -> list[tuple[str, str]]:
        return [(one.kind, one.group) for one in self.found if one.confirmed]

    @property
    def all(self) -> list[NodeView]:
        return list(self.views.values())


AGREED = said("a", {"b": BOTH}, {"db": "a"}), said("b", {"a": BOTH}, {"db": "a"})
CUT = said("a", {"b": LOST}, {"db": "a"}), said("b", {"a": LOST}, {"db": "a"})
TWICE = said("a", {"b": LOST}, {"db": "a"}), said("b", {"a": LOST}, {"db": "b"}, since=990.0, epochs={"db": 2})


@pytest.mark.parametrize(
    ("statuses", "found"),
    [
        (AGREED, []),
        (CUT, [("cut", "")]),
        (TWICE, [("owners", "db"), ("cut", "")]),
        ((said("a", {"b": "one-way"}), said("b", {"a": LOST})), [("deaf", "")]),
        ((said("a", {"b": BOTH}, {"db": "b"}), said("b", {"a": BOTH}, {"db": "a"})), [("places", "db")] * 2),
        ((said("a", {"b": BOTH}, {"new": "a"}), said("b", {"a": BOTH})), []),  # b has not loaded the new group yet
        ((said("a", {"b": "left"}), said("b", {"a": "never"})), []),
    ],
)  # fmt: skip
def test_what_two_nodes_say(statuses: Sequence[ClusterStatus], found: list[tuple[str, str]]) -> None:
    reader = Reader()
    assert reader.hear(*statuses, seconds=2) == found
    assert reader.hear(*AGREED, seconds=1) == []


def test_a_node_that_says_nothing_contradicts_nobody() -> None:
    """It died, or the window lost its connection: its last word is of before."""
    reader = Reader()
    reader.hear(*AGREED)
    taken = said("b", {"a": LOST}, {"db": "b"})
    assert reader.hear(taken, seconds=3600) == []
    assert reader.found, "it is seen, and not believed"
    assert reader.hear(said("a", {"b": BOTH}, {"db": "b"}), taken, seconds=0.25) == [], (
        "its first word when it wakes up"
    )


def test_what_is_sure_stays_when_a_node_falls_silent_until_it_is_switched_off() -> None:
    reader = Reader()
    assert reader.hear(*TWICE)
    assert reader.hear(TWICE[0], seconds=600) == [("owners", "db"), ("cut", "")]
    off = said("a", {"b": LOST}, {"db": "a"}, off="b")
    assert reader.hear(off, TWICE[1], seconds=5) == [("owners", "db"), ("cut", "")], "somebody was wrong: it speaks"
    assert reader.hear(off, seconds=5) == []


@pytest.mark.system
def test_words_of_a_moment_are_no_alarm_however_they_come() -> None:
    """A thousand takeovers, each with its own times: when one lets go and the other begins, and how late a word is."""
    draw = random.Random(1)
    for _ in range(1000):
        reader, owner, other = Reader(), "a", "b"
        stops, takes = draw.uniform(0, 1), draw.uniform(0, 0.3)
        late = {name: draw.uniform(0, 0.3) for name in "ab"}
        phase = {name: draw.uniform(0, 1) for name in "ab"}
        for tick in range(200):
            now = tick / 50
            for name in "ab":
                told = now - late[name]
                place = owner if told < stops else other if told >= stops + takes else None
                changes = (phase[name], stops, stops + takes)
                if any(0 <= (told - change) % 1 < 0.0201 for change in changes):
                    groups = {"db": place} if place else {}
                    reader.views[name] = build_node_view(said(name, {"b" if name == "a" else "a": BOTH}, groups), now)
            reader.found = find_contradictions(reader.all, reader.found, now)
            assert not reader.sure, (stops, takes, late, phase)


def test_the_sides_of_a_cut_with_the_majority_first() -> None:
    reader = Reader()
    far, near = {"d": LOST, "e": LOST}, {"a": LOST, "b": LOST, "c": LOST}
    three = [said(me, {**{n: BOTH for n in "abc" if n != me}, **far}, votes=3) for me in "abc"]
    two = [said(me, {**near, "e" if me == "d" else "d": BOTH}, votes=2) for me in "de"]
    reader.hear(*three, *two)
    assert [(part.nodes, part.has_majority) for part in find_partitions(reader.all, reader.found)] == [
        (("a", "b", "c"), True), (("d", "e"), False)
    ]  # fmt: skip
    (alarm,) = build_split_brain_alarms(reader.all, reader.found, reader.views["a"])
    assert alarm.text == "CUT: a, b, c | d, e are alive, but do not hear each other" and alarm.severity == "critical"
    assert "a, b, c should go on" in recommend_survivor(reader.all, reader.found)[1]
    fence = next(choice for choice in list_recovery_options(reader.all, reader.found) if choice.action is not None)
    assert fence.action is not None and fence.action.node in ("d", "e") and fence.via_node == "a"


def test_where_no_side_has_a_majority_only_the_network_helps() -> None:
    reader = Reader()
    reader.hear(*(said(me, {other: LOST for other in "abc" if other != me}, votes=1) for me in "abc"))
    assert "no service runs" in recommend_survivor(reader.all, reader.found)[1]
    assert [choice.action for choice in list_recovery_options(reader.all, reader.found)] == [None, None]


def test_a_missing_way_between_two_of_three_is_no_side() -> None:
    reader = Reader()
    statuses = said("a", {"b": LOST, "c": BOTH}), said("b", {"a": LOST, "c": BOTH}), said("c", {"a": BOTH, "b": BOTH})
    assert reader.hear(*statuses) == [("cut", "")]
    assert len(find_partitions(reader.all, reader.found)) == 1
    assert [alarm.code for alarm in build_split_brain_alarms(reader.all, reader.found, reader.views["c"])] == [
        "split-apart"
    ]


def test_each_choice_says_what_follows() -> None:
    reader = Reader()
    reader.hear(*TWICE)
    found = list_recovery_options(reader.all, reader.found)
    assert all(choice.title and choice.consequence for choice in found)
    assert "b keeps db" in found[0].consequence, "it took it over last"
    (fence,) = [choice for choice in found if choice.action is not None]
    assert fence.action is not None and fence.action.node != fence.via_node and fence.action.confirm_off
    reader = Reader()
    reader.hear(*AGREED)
    assert list_recovery_options(reader.all, reader.found) == []


def test_who_reaches_the_network_should_go_on() -> None:
    reader = Reader()
    reader.hear(
        said("a", {"b": LOST}, {"db": "a"}, control="no"),
        said("b", {"a": LOST}, {"db": "b"}, control="ok"),
    )
    assert recommend_survivor(reader.all, reader.found)[0] == "b"


def test_an_acknowledgement_ends_with_its_alarm() -> None:
    reader = Reader()
    reader.hear(*TWICE)
    alarm = build_split_brain_alarms(reader.all, reader.found, reader.views["a"])[0]
    seen = Acknowledgment(code=alarm.code, about=alarm.about, by="root", at=alarm.since + 30)
    status = msgspec.structs.replace(TWICE[1], acknowledged=[seen])
    assert find_acknowledgment(alarm, [TWICE[0], status]) == seen, "said on either node"
    assert find_acknowledgment(msgspec.structs.replace(alarm, since=alarm.since + 60), [status]) is None
    ahead = msgspec.structs.replace(seen, at=alarm.since + 30 * 86400)
    assert find_acknowledgment(alarm, [msgspec.structs.replace(status, acknowledged=[ahead])]) is None, "a wrong clock"
