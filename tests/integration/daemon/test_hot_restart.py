"""Test how the running daemon's `HandoverCoordinator` accepts, defers or refuses a successor's request."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.daemon.hot_restart import PEER_READY_TIMEOUT_NS, HandoverCoordinator
from hbcore.engine.engine import Engine
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.ipc.protocol import HandoverRequest
from hbcore.model.config import SECOND
from hbcore.model.effects import LogEvent, StoredState
from hbcore.model.heartbeat import NodeReport
from tests.support.engine.two_nodes import NAMES, two_node_config

ALL_GROUPS = HandoverRequest(two_node_config().groups, 7, two_node_config().voters, two_node_config().digest())
NO_GROUPS = replace(ALL_GROUPS, groups=(), successor_pid=8)


class OldDaemon:
    """The parts of the outgoing daemon that answer a handover request. Its group's resources are running."""

    def __init__(self, folder: Path, *, majority: bool = False) -> None:
        self.notes: list[LogEvent] = []
        self.engine = Engine(replace(two_node_config(), majority=majority), NAMES[0], StoredState(), 0)
        for resource in self.engine.state.groups["web"].lifecycle.resources:
            resource.state = ResourcePhase.STARTED
        self.script = folder / "resource.d/httpd"
        self.script.parent.mkdir()
        self.script.write_text("#!/bin/sh\n")
        self.script.chmod(0o755)
        self.hand_over = HandoverCoordinator(self.engine, folder, self.notes.append)


@pytest.fixture
def old(tmp_path: Path) -> OldDaemon:
    return OldDaemon(tmp_path)


def test_pending_request_is_taken_only_once(old: OldDaemon) -> None:
    """Two iterations of the daemon's loop may both find it idle. The second must have nothing to answer."""
    assert old.hand_over.take_due(0) is None
    old.hand_over.request = ALL_GROUPS
    assert (old.hand_over.take_due(0), old.hand_over.take_due(0)) == ((ALL_GROUPS, None), None)


def test_request_is_refused_if_a_running_resource_has_lost_its_agent(old: OldDaemon) -> None:
    old.script.unlink()
    old.hand_over.request = ALL_GROUPS
    due = old.hand_over.take_due(0)
    assert due and due[1] and due[1].code == "reload-agent-missing"


def test_request_is_requeued_if_an_operation_began_meanwhile(old: OldDaemon) -> None:
    assert old.hand_over.decide(ALL_GROUPS, lambda: 1) is None
    assert old.hand_over.take_due(0) == (ALL_GROUPS, None)
    assert old.hand_over.decide(ALL_GROUPS, lambda: 0) is True


def test_requeued_request_does_not_replace_a_newer_one(old: OldDaemon) -> None:
    old.hand_over.request = NO_GROUPS
    assert old.hand_over.decide(ALL_GROUPS, lambda: 1) is None
    assert old.hand_over.take_due(0) == (NO_GROUPS, None)


def test_request_with_new_voters_waits_for_the_peer_until_the_timeout(old: OldDaemon) -> None:
    state, new_config = old.engine.state, replace(two_node_config(), majority=True)
    request = HandoverRequest(new_config.groups, 9, new_config.voters, new_config.digest())
    state.peer.heard_ns = state.peer.two_way_ns = now = 9 * SECOND
    state.peer.two_way_since_ns, state.peer.report = 1, NodeReport(config_digest=state.config_sync.digest)
    old.hand_over.request = request
    assert (old.hand_over.take_due(now), old.hand_over.ready_digest) == (None, new_config.digest())
    state.peer.heard_ns = state.peer.two_way_ns = late = now + PEER_READY_TIMEOUT_NS + 1
    due = old.hand_over.take_due(late)
    assert due is not None and due[1] is not None and due[1].code == "reload-timeout"
    assert old.hand_over.decide(*due[:1], lambda: 0, due[1]) is False
    assert (old.hand_over.ready_digest, old.notes[-1].code) == (0, "reload-timeout")
    old.hand_over.request = request
    assert old.hand_over.take_due(late) is None
    state.peer.report = NodeReport(config_digest=new_config.digest())
    assert old.hand_over.take_due(late) == (request, None)


def await_peer(old: OldDaemon, now: int) -> HandoverRequest:
    """Request a change of the voters, for which only this node is ready."""
    state = old.engine.state
    new_config = replace(two_node_config(), majority=not state.uses_majority)
    state.peer.heard_ns = state.peer.two_way_ns = now
    state.peer.two_way_since_ns = 1
    state.peer.report = NodeReport(config_digest=state.config_sync.digest)
    request = old.hand_over.request = HandoverRequest(new_config.groups, 9, new_config.voters, new_config.digest())
    assert (old.hand_over.take_due(now), old.hand_over.ready_digest) == (None, request.digest)
    return request


def test_node_that_could_not_follow_withdraws_its_readiness(old: OldDaemon) -> None:
    now = 9 * SECOND
    request = await_peer(old, now)
    assert (old.hand_over.take_due(now, is_busy=True), old.hand_over.ready_digest) == (None, 0)
    assert (old.hand_over.take_due(now), old.hand_over.ready_digest) == (None, request.digest)
    old.hand_over.discard_request()
    assert (old.hand_over.take_due(now), old.hand_over.ready_digest) == (None, 0)


def test_survivor_of_a_pair_stays_in_two_node_mode(old: OldDaemon) -> None:
    now = 9 * SECOND
    await_peer(old, now)
    assert old.hand_over.take_due(now + 3 * SECOND) is None
    due = old.hand_over.take_due(now + old.engine.state.lease.grace_ns)
    assert due is not None and due[1] is not None and due[1].code == "reload-node-unreachable"


def test_stalled_peer_is_left_behind_only_after_the_grace_period(tmp_path: Path) -> None:
    old = OldDaemon(tmp_path, majority=True)
    now = 9 * SECOND
    request = await_peer(old, now)
    assert old.hand_over.take_due(now + 3 * SECOND) is None
    assert old.hand_over.take_due(now + old.engine.state.lease.grace_ns) == (request, None)


@pytest.mark.parametrize(
    ("devices", "is_working", "is_refused"),
    [(["eth7"], True, True), (["eth7", "eth0"], True, False), (["eth7"], False, False)],
)
def test_reload_must_keep_a_working_link(
    old: OldDaemon, devices: list[str], is_working: bool, is_refused: bool
) -> None:
    state = old.engine.state
    now = 9 * SECOND
    state.peer.links["eth0"].heard_ns = now
    state.peer.links["eth0"].two_way_ns = now if is_working else SECOND
    links = tuple(replace(state.config.links[0], name=device, device=device) for device in devices)
    old.hand_over.request = replace(ALL_GROUPS, links=links)
    due = old.hand_over.take_due(now)
    assert due is not None
    assert (due[1] and due[1].code) == ("reload-last-link" if is_refused else None)
