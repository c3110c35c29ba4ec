"""A new hbcored that waits for its answer: it gets one, whatever happens here meanwhile."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.daemon.hot_restart import PEER_READY_TIMEOUT_NS, HandoverCoordinator
from hbcore.daemon.state_writer import StateWriter
from hbcore.engine.engine import Engine
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.ipc.protocol import HandoverRequest
from hbcore.model.config import SECOND, GroupDef, Weight
from hbcore.model.effects import LogEvent, StoredState
from hbcore.model.heartbeat import NodeReport
from tests.support.engine.two_nodes import NAMES, two_node_config

ALL = HandoverRequest(two_node_config().groups, 7, two_node_config().voters, two_node_config().digest())
NONE = replace(ALL, groups=(), successor_pid=8)


class Old:
    """The daemon that is to end, as far as it answers; the service of its group runs."""

    def __init__(self, folder: Path) -> None:
        self.notes: list[LogEvent] = []
        self.engine = Engine(two_node_config(), NAMES[0], StoredState(), 0)
        for member in self.engine.state.groups["web"].lifecycle.resources:
            member.state = ResourcePhase.STARTED
        self.disk = StateWriter(folder, 1, lambda *_: None)
        self.hand_over = HandoverCoordinator(self.engine, self.disk, self.notes.append)


@pytest.fixture
async def old(tmp_path: Path) -> AsyncIterator[Old]:
    made = Old(tmp_path)
    yield made
    made.disk.close()


async def test_one_that_waits_is_answered_once(old: Old) -> None:
    """Two passes of the daemon's loop may see that it is at rest. The second one has nothing to answer."""
    assert old.hand_over.take_due(0) is None
    old.hand_over.request = ALL
    assert (old.hand_over.take_due(0), old.hand_over.take_due(0)) == ((ALL, None), None)


async def test_it_is_asked_again_where_something_was_begun_meanwhile(old: Old) -> None:
    assert await old.hand_over.decide(ALL, lambda: 1) is None
    assert old.hand_over.take_due(0) == (ALL, None)
    assert await old.hand_over.decide(ALL, lambda: 0) is True


async def test_a_later_one_is_not_forgotten_for_an_earlier_one(old: Old) -> None:
    old.hand_over.request = NONE
    assert await old.hand_over.decide(ALL, lambda: 1) is None
    assert old.hand_over.take_due(0) == (NONE, None)


async def test_what_runs_and_is_gone_from_its_files_keeps_this_one(old: Old) -> None:
    assert await old.hand_over.decide(NONE, lambda: 0) is False
    assert [note.code for note in old.notes] == ["successor-orphans"]


@pytest.mark.parametrize(
    ("source", "target", "phase", "code"),
    [
        (Weight.HEAVY, Weight.LIGHT, ResourcePhase.STARTED, "successor-exclusive"),
        (Weight.HEAVY, Weight.LIGHT, ResourcePhase.STOPPED, None),
        (Weight.HEAVY, Weight.HEAVY, ResourcePhase.STARTED, None),
        (Weight.LIGHT, Weight.LIGHT, ResourcePhase.STARTED, None),
    ],
)
async def test_running_resource_may_not_move_from_an_exclusive_to_a_non_exclusive_group(
    old: Old, source: Weight, target: Weight, phase: ResourcePhase, code: str | None
) -> None:
    (web,) = two_node_config(source).groups
    group = old.engine.state.groups["web"]
    group.use_definition(web)
    for member in group.lifecycle.resources:
        member.state = phase
    split = (replace(web, resources=web.resources[:1]), GroupDef("other", NAMES, web.resources[1:], target))
    old.hand_over.request = replace(ALL, groups=split)
    due = old.hand_over.take_due(0)
    assert due is not None and (due[1] and due[1].code) == code


async def test_one_with_another_list_waits_for_the_other_node_and_not_for_ever(old: Old) -> None:
    state, agreeing = old.engine.state, replace(two_node_config(), majority=True)
    wanted = HandoverRequest(agreeing.groups, 9, agreeing.voters, agreeing.digest())
    state.peer.heard_ns = now = 9 * SECOND
    state.peer.two_way_since_ns, state.peer.report = 1, NodeReport(config_digest=state.config_sync.digest)
    old.hand_over.request = wanted
    assert (old.hand_over.take_due(now), old.hand_over.ready_digest) == (None, agreeing.digest())
    state.peer.heard_ns = late = now + PEER_READY_TIMEOUT_NS + 1
    due = old.hand_over.take_due(late)
    assert due is not None and due[1] is not None and due[1].code == "successor-late"
    assert await old.hand_over.decide(*due[:1], lambda: 0, due[1]) is False
    assert (old.hand_over.ready_digest, old.notes[-1].code) == (0, "successor-late")
    old.hand_over.request = wanted
    assert old.hand_over.take_due(late) is None
    state.peer.report = NodeReport(config_digest=agreeing.digest())
    assert old.hand_over.take_due(late) == (wanted, None)
