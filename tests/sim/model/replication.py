"""Model-check the rules that keep DRBD from losing acknowledged writes (docs/design/storage.md#gap-h8).

Two nodes share one DRBD 8.4 volume. The kernel's behavior is modeled here. The decisions are those of
`hbcore.engine.policy.replication_rules`, and `Replica` tracks what the daemon has read. The model has no time: every
reading, request, answer, command and fence result can be delayed indefinitely. docs/internals/model.md#drbd
has the properties and the assumptions. Initially, A runs the group and both copies are in sync.

DRBD has disk and peer disk states, metadata that survives a power loss, suspended I/O, resyncs and split brains. Each
side notices a broken connection at its own time, and `outdate` has no effect until then. The handler's exit code is
ignored after a reconnection.

A search limits the number of steps that are a `Fault`. Boots, reconnections, writes, fencing, stops and moves are
unlimited. Without a fence device, an operator truthfully confirms that a node is off. With late readings, the daemon
decides on an arbitrarily old state of DRBD. It rereads the state only where the driver does: before and after a
promotion, after `outdate`, and when the handler calls.

Ownership is weaker than in the product. A node may take the group whenever it has no contact with its peer, so the
results also hold if both nodes own it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from enum import IntEnum, StrEnum
from functools import cache
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.groups.blockers import STALE_DATA_BLOCKERS
from hbcore.engine.groups.replicas import Replica
from hbcore.engine.policy import replication_rules as rules
from hbcore.engine.policy.replication_rules import ExclusionStep, ReplicaInputs
from hbcore.model.replication import DiskState, PromotionMode, ReplicaState

UP_TO_DATE, CONSISTENT, OUTDATED = DiskState.UP_TO_DATE, DiskState.CONSISTENT, DiskState.OUTDATED
INCONSISTENT, DISKLESS, UNKNOWN = DiskState.INCONSISTENT, DiskState.DISKLESS, DiskState.UNKNOWN
NAMES = "AB"
STALE_DATA_SERVED, WRITES_OVERWRITTEN = "stale data is served", "a resync overwrites acknowledged writes"


class Fault(StrEnum):
    """The steps whose number a search limits."""

    POWER = "loses power"
    LINK = "loses the replication link"
    HEARTBEATS = "misses heartbeats"
    SHUTDOWN = "shuts down"
    RESTART = "restarts its daemon"
    LATE_FENCE = "fences the peer, but the result is delayed"
    DISK = "boots without its disk"
    CONFIRMATION = "is told to promote"  # `hbctl drbd promote`


class Setup(Struct, frozen=True):
    """The configuration, rules and faults of one search. The defaults are the recommended configuration.

    Attributes:
        protected: For A and B, whether DRBD has the fencing policy and the handler, or else its default policy.
        can_fence: Both nodes have a power fence device. Otherwise an operator truthfully confirms that a node is off.
        faults: The kinds of faults that occur.
        late_readings: The daemon may learn of DRBD's state arbitrarily late. This multiplies the number of states.
        synchronous: DRBD uses protocol C.
        suspends: DRBD suspends I/O while the handler runs (`resource-and-stonith`, not `resource-only`).
        verifies_after_boot: A disk is attached as Consistent, unless its metadata says that the peer is outdated.
        ignores_late_answers: DRBD ignores the exit code of a handler if it has reconnected since the call.
        keeps_split_brain: No `after-sb-*` policy discards one of the copies.
        distort: Changes the inputs of every rule, to simulate a rule that is missing.
        is_excluded: Decides from the state after `drbdadm outdate` whether the peer gets its answer.
    """

    protected: tuple[bool, bool] = (True, True)
    can_fence: bool = True
    faults: frozenset[Fault] = frozenset(Fault)
    late_readings: bool = False
    synchronous: bool = True
    suspends: bool = True
    verifies_after_boot: bool = True
    ignores_late_answers: bool = True
    keeps_split_brain: bool = True
    distort: Callable[[ReplicaInputs, Node], ReplicaInputs] | None = None
    is_excluded: Callable[[ReplicaState], bool] = rules.is_excluded


class Call(IntEnum):
    """The progress of a call of the fence-peer handler."""

    NONE = 0
    STARTED = 1  # the daemon does not know of it yet
    WAITING = 2
    PEER_ANSWERED = 3  # the peer's answer is in flight
    SUCCEEDED = 4  # the exit code has not reached the kernel yet
    REFUSED = 5


class Outdate(IntEnum):
    """Why `drbdadm outdate` is about to run."""

    NONE = 0
    UNASKED = 1  # also if the call that asked for it has ended
    ASKED = 2


class Tracker(NamedTuple):
    """The fields of a `Replica`, without times."""

    reported: ReplicaState = ReplicaState()
    unverified: bool = False
    proof_spent: bool = False
    confirmed: bool = False
    void_attempt: int = 0


class Node(NamedTuple):
    """One node. `disk`, `peer_disk`, `ahead` and `unique` survive a power loss.

    Attributes:
        diskless: The disk is not attached; `disk` and `peer_disk` are then only its metadata.
        connected: DRBD considers itself connected.
        ahead: The disk has a newer generation identifier than the one that both disks last shared.
        unique: The ground truth: the disk has acknowledged writes that the other one lacks.
        promotion: The mode of the promotion that is under way. On a primary, the driver has yet to verify it.
        unread_connection: DRBD has connected since the daemon's last reading.
        in_contact: The daemon considers itself in contact with its peer.
        fencing: The daemon has had the peer powered off, and does not have the result yet.
        proof: The daemon has a confirmation that the peer is off, and has not heard it since.
    """

    powered: bool = True
    disk: DiskState = UP_TO_DATE
    peer_disk: DiskState = UP_TO_DATE
    diskless: bool = False
    primary: bool = False
    peer_primary: bool = False
    connected: bool = False
    split_brain: bool = False
    ahead: bool = False
    unique: bool = False
    call: Call = Call.NONE
    promotion: PromotionMode | None = None
    outdate: Outdate = Outdate.NONE
    tracker: Tracker = Tracker()
    unread_connection: bool = False
    in_contact: bool = False
    owner: bool = False
    fencing: bool = False
    proof: bool = False

    @property
    def runs_group(self) -> bool:
        return self.primary and self.promotion is None


class State(NamedTuple):
    """Both nodes. Transitions are written for `node`, and applied to the mirrored state for the other one.

    Attributes:
        link: The replication connection really works.
        excused: An operator's permission to promote stale data has been used.
        overwritten: A resync has begun to overwrite the only copy of acknowledged writes.
    """

    node: Node
    peer: Node
    link: bool
    excused: bool = False
    overwritten: bool = False

    def mirror(self) -> State:
        return State(self.peer, self.node, self.link, self.excused, self.overwritten)

    def with_node(self, node: Node) -> State:
        return State(node, self.peer, self.link, self.excused, self.overwritten)


Steps = Iterator[tuple[str, State]]


class Result(Struct, frozen=True):
    """The states that a search has visited and, if it found a violation, its kind and the steps that lead to it."""

    states: list[State]
    violation: str = ""
    path: tuple[str, ...] = ()


@cache
def _track(tracker: Tracker, reading: ReplicaState | None, proof: bool, fencing: bool) -> Tracker:
    """Update a real `Replica` with a reading, if there is one, and with the progress of fencing."""
    replica = Replica(
        "r0",
        tracker.reported,
        tracker.unverified,
        spent_proof=int(tracker.proof_spent),
        confirmed_until_ns=int(tracker.confirmed),
        void_attempt=tracker.void_attempt,
    )
    if reading is not None:
        replica.record_state(reading, int(proof), 1)
    replica.record_fencing(int(fencing), int(proof), 1)
    return Tracker(
        replica.reported,
        replica.unverified,
        bool(replica.spent_proof),
        bool(replica.confirmed_until_ns),
        replica.void_attempt,
    )


def _power_off(node: Node) -> Node:
    return Node(False, node.disk, node.peer_disk, ahead=node.ahead, unique=node.unique)


def _cut_power(s: State) -> State:
    """Power `node` off. An answer that it has sent may still arrive."""
    return _end_call(s)._replace(node=_power_off(s.node), link=False)


def _end_call(s: State) -> State:
    """End the call of the handler on `node`. Its token is never used again, so a later answer does not count."""
    peer = s.peer._replace(outdate=Outdate.UNASKED) if s.peer.outdate is Outdate.ASKED else s.peer
    return s._replace(node=s.node._replace(call=Call.NONE), peer=peer)


class NodeModel:
    """The transitions of node A (`index` 0) or B, which is `State.node` in every method."""

    def __init__(self, setup: Setup, index: int) -> None:
        self.setup = setup
        self.protected, self.peer_protected = setup.protected[index], setup.protected[1 - index]
        self._read, self.inform = cache(self._compute_reading), cache(self._inform)

    # -- The kernel ----------------------------------------------------------------------------------------------------

    def needs_exclusion(self, node: Node) -> bool:
        return self.protected and not node.connected and node.peer_disk is UNKNOWN

    def is_suspended(self, node: Node) -> bool:
        return node.primary and self.setup.suspends and self.needs_exclusion(node)

    def can_write(self, s: State) -> bool:
        """True if a write would be acknowledged. Protocol C waits for the peer until the connection is given up."""
        node = s.node
        is_waiting = node.connected and not s.link and self.setup.synchronous
        return node.runs_group and not is_waiting and not self.is_suspended(node)

    def disconnect(self, node: Node) -> Node:
        """Give the connection up. Only a peer disk that is Inconsistent or Outdated is remembered."""
        keep = node.diskless or node.peer_disk in (INCONSISTENT, OUTDATED)
        node = node._replace(connected=False, peer_primary=False, peer_disk=node.peer_disk if keep else UNKNOWN)
        if not node.primary:
            return node
        call = node.call or (Call.STARTED if self.needs_exclusion(node) else Call.NONE)
        return node._replace(call=call, ahead=node.ahead or not self.is_suspended(node))

    def attach(self, node: Node) -> Node:
        peer_disk = OUTDATED if node.peer_disk in (INCONSISTENT, OUTDATED) else UNKNOWN
        disk = node.disk
        if disk in (UP_TO_DATE, CONSISTENT):
            is_unverified = self.protected and self.setup.verifies_after_boot and peer_disk is UNKNOWN
            disk = CONSISTENT if is_unverified else UP_TO_DATE
        return node._replace(powered=True, disk=disk, peer_disk=peer_disk)

    def connect(self, s: State) -> Steps:
        """Perform the handshake with `node` as the source, if there is a resync."""
        node, peer = s.node, s.peer
        if node.diskless or (node.primary and peer.primary):
            return
        if peer.diskless:  # Consistent and Outdated vanish on any connection
            disk = INCONSISTENT if node.disk is INCONSISTENT else UP_TO_DATE
            node = node._replace(disk=disk, peer_disk=DISKLESS, ahead=node.ahead or node.primary)
            yield "connects to a peer without a disk", self._establish(s._replace(node=node))
            return
        if node.disk is INCONSISTENT or (peer.ahead and not node.ahead):
            return
        if peer.ahead and self.setup.keeps_split_brain:
            node, peer = node._replace(split_brain=True), peer._replace(split_brain=True)
            yield "detects a split brain", s._replace(node=node, peer=peer)
        elif not node.ahead and not (self.is_suspended(node) and peer.disk is CONSISTENT):
            node, peer = (one._replace(disk=UP_TO_DATE, peer_disk=UP_TO_DATE) for one in (node, peer))
            yield "connects", self._establish(s._replace(node=node, peer=peer))
        elif not peer.primary:
            overwritten = peer.unique
            node = node._replace(disk=UP_TO_DATE, peer_disk=INCONSISTENT, ahead=True)
            peer = peer._replace(disk=INCONSISTENT, peer_disk=UP_TO_DATE, ahead=False)
            yield "begins a resync", self._establish(s._replace(node=node, peer=peer, overwritten=overwritten))

    def _establish(self, s: State) -> State:
        for _ in NAMES:
            if self.setup.ignores_late_answers or s.node.call is not Call.SUCCEEDED:
                s = _end_call(s)
            s = s.with_node(s.node._replace(connected=True, peer_primary=s.peer.primary, unread_connection=True))
            s = s.mirror()
        return s._replace(link=True)

    def set_role(self, s: State, node: Node, *, primary: bool) -> State:
        peer = s.peer._replace(peer_primary=primary) if s.link else s.peer
        ahead = node.ahead or (primary and (not node.connected or node.peer_disk is DISKLESS))
        return s._replace(node=node._replace(primary=primary, ahead=ahead), peer=peer)

    def promote(self, s: State) -> Steps:
        """Continue `drbdadm primary`. While DRBD considers itself connected, that needs the peer's consent."""
        node = s.node
        force, failed = node.promotion is PromotionMode.FORCE, s.with_node(node._replace(promotion=None))
        if node.connected and not s.link:
            return
        if node.peer_primary or node.disk is INCONSISTENT or (node.disk is OUTDATED and not force):
            yield "fails to promote", failed
        elif self.needs_exclusion(node):
            yield "calls the handler before promoting", s.with_node(node._replace(call=Call.STARTED))
        else:
            mode = node.promotion if node.promotion is PromotionMode.CONNECTED else None
            yield "is promoted", self.set_role(s, node._replace(disk=UP_TO_DATE, promotion=mode), primary=True)

    def apply_exit_code(self, s: State) -> State:
        node = s.node._replace(call=Call.NONE)
        if s.node.call is Call.SUCCEEDED or node.promotion is PromotionMode.FORCE:
            disk = UP_TO_DATE if node.disk is CONSISTENT else node.disk
            return s.with_node(node._replace(disk=disk, peer_disk=OUTDATED, ahead=node.ahead or node.primary))
        return s.with_node(node if node.primary else node._replace(promotion=None))

    def kernel_steps(self, s: State) -> Steps:
        node, peer = s.node, s.peer
        if node.connected and not s.link:
            yield "notices the broken connection", s.with_node(self.disconnect(node))
        if peer.powered and not (node.connected or peer.connected or node.split_brain or peer.split_brain):
            yield from self.connect(s)
        if s.link and node.peer_disk is INCONSISTENT and not node.diskless:
            source = node._replace(peer_disk=UP_TO_DATE, ahead=False, unique=False)
            yield "finishes the resync", s._replace(node=source, peer=peer._replace(disk=UP_TO_DATE))
        if not node.unique and (not s.link or peer.diskless) and self.can_write(s):
            yield "acknowledges a write", s.with_node(node._replace(unique=True))
        if node.call >= Call.SUCCEEDED and not node.connected:
            yield "gets the handler's exit code", self.apply_exit_code(s)
        if node.promotion is not None and not node.primary and not node.call:
            yield from self.promote(s)

    # -- The daemon ----------------------------------------------------------------------------------------------------

    def read(self, s: State) -> Node:
        """Return `node` after a reading. Intermediate states are skipped, except that every connection is noticed."""
        return self._read(s.node, s.peer.diskless)

    def _inform(self, node: Node, peer_diskless: bool) -> Node:
        """Return the node after a reading and, if the handler has been called, after its request."""
        node = self._read(node, peer_diskless) if node.powered else node
        return node._replace(call=Call.WAITING) if node.call is Call.STARTED else node

    def _compute_reading(self, node: Node, peer_diskless: bool) -> Node:
        disk, peer_disk = (DISKLESS, UNKNOWN) if node.diskless else (node.disk, node.peer_disk)
        reading = ReplicaState(
            disk,
            peer_disk,
            node.primary,
            node.peer_primary,
            node.connected,
            split_brain=node.split_brain,
            protected=self.protected,
        )
        tracker, fencing = node.tracker, node.fencing
        if node.unread_connection:
            if tracker.reported.connected:
                tracker = _track(tracker, replace(tracker.reported, connected=False), node.proof, fencing)
            if not node.connected:
                connected = replace(reading, connected=True, peer_disk=DISKLESS if peer_diskless else UP_TO_DATE)
                tracker = _track(tracker, connected, node.proof, fencing)
        tracker = _track(tracker, reading, node.proof, fencing)
        return node._replace(tracker=tracker, unread_connection=False)

    def collect_inputs(self, node: Node, peer: Node) -> ReplicaInputs:
        tracker = node.tracker
        inputs = ReplicaInputs(
            Replica("r0", tracker.reported, tracker.unverified).state,
            unverified=tracker.unverified,
            is_owner=node.owner,
            confirmed=tracker.confirmed,
            peer_protected=self.peer_protected,
            peer_in_contact=node.in_contact,
            peer_runs_group=node.in_contact and peer.runs_group,
            peer_outdated=node.call is Call.PEER_ANSWERED,
            peer_off=node.proof and not tracker.proof_spent,
            peer_silent=not node.in_contact,
            can_fence=self.setup.can_fence,
        )
        return inputs if self.setup.distort is None else self.setup.distort(inputs, node)

    def answer_handler(self, s: State, inputs: ReplicaInputs, other: NodeModel) -> Steps:
        node, peer = s.node, s.peer
        match step := rules.decide_exclusion(inputs):
            case ExclusionStep.REPORT_OUTDATED | ExclusionStep.REPORT_OFF:
                tracker = node.tracker._replace(proof_spent=node.proof)
                node, excused = node._replace(call=Call.SUCCEEDED, tracker=tracker), s.excused or tracker.confirmed
                yield f"answers the handler: {step}", _end_call(s)._replace(node=node, excused=excused)
            case ExclusionStep.REFUSE:
                yield "refuses the handler", _end_call(s).with_node(node._replace(call=Call.REFUSED))
            case ExclusionStep.ASK_PEER:
                if not peer.outdate and rules.must_outdate(other.collect_inputs(peer, node), asked=True):
                    yield "has the peer outdate its disk", s._replace(peer=peer._replace(outdate=Outdate.ASKED))

    def run_outdate(self, s: State) -> State:
        """Run `drbdadm outdate`, which has no effect on a connected or primary disk, and read the state back."""
        node, peer = s.node, s.peer
        if node.disk in (UP_TO_DATE, CONSISTENT) and not (node.connected or node.primary or node.diskless):
            node = node._replace(disk=OUTDATED)
        node = self.read(s.with_node(node))
        if node.outdate is Outdate.ASKED and peer.call and self.setup.is_excluded(node.tracker.reported):
            peer = peer._replace(call=Call.PEER_ANSWERED)
        return s._replace(node=node._replace(outdate=Outdate.NONE), peer=peer)

    def record_proof(self, node: Node) -> Node:
        """Record a new confirmation that the peer is off. It is discarded if the peer is in contact again."""
        proof = not node.in_contact
        tracker = _track(node.tracker._replace(proof_spent=False), None, proof, False)
        return node._replace(fencing=False, proof=proof, tracker=tracker)

    def must_fence(self, node: Node, inputs: ReplicaInputs) -> bool:
        """True if the handler waits for the peer to be fenced, or a takeover does."""
        if node.in_contact or node.fencing or not self.setup.can_fence:
            return False
        if node.owner:
            return node.call is Call.WAITING and rules.decide_exclusion(inputs) is ExclusionStep.FENCE
        return not node.proof and not rules.find_promotion_blocker(inputs)

    def daemon_steps(self, s: State, other: NodeModel) -> Steps:
        node, peer = s.node, s.peer
        informed, inputs = self.read(s), self.collect_inputs(node, peer)
        if informed != node:
            yield "reads DRBD's state", s.with_node(informed)
        if node.call is Call.STARTED:
            yield "receives the handler's request", s.with_node(self.inform(node, peer.diskless))
        elif node.call in (Call.WAITING, Call.PEER_ANSWERED):
            yield from self.answer_handler(s, inputs, other)
        if node.outdate:
            yield "runs outdate", self.run_outdate(s)
        elif rules.must_outdate(inputs, asked=False):
            yield "decides to outdate its disk", s.with_node(node._replace(outdate=Outdate.UNASKED))
        if node.fencing:
            yield "gets the fence result", s.with_node(self.record_proof(node))
        elif self.must_fence(node, inputs):
            fenced = _cut_power(s.mirror()).mirror()
            yield "fences the peer", fenced.with_node(self.record_proof(fenced.node))
        if node.in_contact and not peer.in_contact:
            yield "loses contact", s.with_node(node._replace(in_contact=False))
        if node.primary and node.promotion is not None:
            if rules.is_promotion_valid(node.promotion, informed.tracker.reported):
                yield "starts the group", s.with_node(informed._replace(promotion=None))
            elif not self.is_suspended(node) and (s.link or not node.connected):
                reverted = self.set_role(s, informed._replace(promotion=None), primary=False)
                yield "reverts the promotion", _end_call(reverted)
        elif node.owner and not node.primary and node.promotion is None and informed == node:
            if mode := rules.select_promotion_mode(inputs):
                excused = s.excused or node.tracker.confirmed
                yield f"begins a promotion ({mode})", s._replace(node=node._replace(promotion=mode), excused=excused)
        elif not node.owner and not (node.in_contact and peer.owner) and not rules.find_promotion_blocker(inputs):
            yield "takes the group", s.with_node(node._replace(owner=True))

    # -- The environment -----------------------------------------------------------------------------------------------

    def progress_steps(self, s: State, other: NodeModel) -> Steps:
        """Yield the steps that happen without a fault, a repair or an operator."""
        if s.node.powered:
            yield from self.kernel_steps(s)
            yield from self.daemon_steps(s, other)

    def optional_steps(self, s: State) -> Steps:
        """Yield repairs and routine operations, of which there can be any number."""
        node, peer = s.node, s.peer
        if not node.powered:
            yield "boots", s.with_node(self.attach(node))
            return
        if peer.powered and not (node.in_contact and peer.in_contact):
            node_heard, peer_heard = (
                one._replace(in_contact=True, proof=False, tracker=one.tracker._replace(proof_spent=False))
                for one in (node, peer)
            )
            yield "regains contact", s._replace(node=node_heard, peer=peer_heard)
        if node.runs_group and not self.is_suspended(node) and (s.link or not node.connected):
            yield "stops the group", _end_call(self.set_role(s, node, primary=False))
        elif node.owner and not node.primary and node.promotion is None:
            yield "releases the group", s.with_node(node._replace(owner=False))
        if not (self.setup.can_fence or peer.powered or node.in_contact):
            yield "is told that the peer is off", s.with_node(self.record_proof(node))

    def fault_steps(self, s: State, other: NodeModel) -> Steps:
        return (step for step in self._all_fault_steps(s, other) if step[0] in self.setup.faults)

    def _all_fault_steps(self, s: State, other: NodeModel) -> Steps:
        node, peer = s.node, s.peer
        if not node.powered:
            yield Fault.DISK, s.with_node(node._replace(powered=True, diskless=True))
            return
        yield Fault.POWER, _cut_power(s)
        if s.link:
            yield Fault.LINK, s._replace(link=False)
        if node.in_contact and peer.in_contact:
            yield Fault.HEARTBEATS, s.with_node(node._replace(in_contact=False))
        if s.link and not node.owner:  # a primary with a fencing policy consents only if the disk becomes Outdated
            outdated = peer.primary and other.protected and node.disk is UP_TO_DATE and not node.diskless
            leaver = node._replace(disk=OUTDATED) if outdated else node
            survivor = other.disconnect(peer._replace(peer_disk=OUTDATED) if outdated else peer)
            yield Fault.SHUTDOWN, s._replace(node=_power_off(leaver), peer=survivor, link=False)
        # An unverified disk is known only to the daemon until DRBD disconnects; see docs/internals/model.md#drbd.
        if node.promotion is None and not node.fencing and not node.tracker.unverified:
            call = Call.STARTED if node.call in (Call.WAITING, Call.PEER_ANSWERED) else node.call
            restarted = node._replace(tracker=Tracker(), unread_connection=False, call=call)
            yield Fault.RESTART, s.with_node(restarted)
        inputs = self.collect_inputs(node, peer)
        if self.must_fence(node, inputs):
            fenced = _cut_power(s.mirror()).mirror()
            yield Fault.LATE_FENCE, fenced.with_node(fenced.node._replace(fencing=True))
        if rules.find_promotion_blocker(inputs) in STALE_DATA_BLOCKERS:
            yield Fault.CONFIRMATION, s.with_node(node._replace(tracker=node.tracker._replace(confirmed=True)))


class Model:
    """The transitions of both nodes, and the properties that are checked. `State.node` is A."""

    def __init__(self, setup: Setup) -> None:
        self.setup = setup
        self.a, self.b = NodeModel(setup, 0), NodeModel(setup, 1)

    def initial_state(self) -> State:
        """Return the state in which A runs the group, and both copies are in sync."""
        node = Node(connected=True, in_contact=True)
        s = State(node._replace(primary=True, owner=True), node._replace(peer_primary=True), link=True)
        return State(self.a.read(s), self.b.read(s.mirror()), link=True)

    def _for_both(
        self, s: State, steps: Callable[[NodeModel, State, NodeModel], Steps]
    ) -> Iterator[tuple[str, str, State]]:
        for name, successor in steps(self.a, s, self.b):
            yield "A", name, self._inform_daemons(successor)
        for name, successor in steps(self.b, s.mirror(), self.a):
            yield "B", name, self._inform_daemons(successor.mirror())

    def _inform_daemons(self, s: State) -> State:
        if self.setup.late_readings:
            return s
        return State(self.a.inform(s.node, s.peer.diskless), self.b.inform(s.peer, s.node.diskless), *s[2:])

    def find_violation(self, s: State) -> str:
        if s.overwritten:
            return WRITES_OVERWRITTEN
        is_stale = (s.peer.unique and self.a.can_write(s)) or (s.node.unique and self.b.can_write(s.mirror()))
        return STALE_DATA_SERVED if is_stale and not s.excused else ""

    def search(self, faults: int) -> Result:
        """Visit every state that can be reached with at most `faults` faults, or stop at the first violation."""
        parents: dict[State, tuple[State, str, str] | None] = {self.initial_state(): None}
        queue, is_symmetric = deque(parents), len(set(self.setup.protected)) == 1

        def expand(s: State, steps: Callable[[NodeModel, State, NodeModel], Steps]) -> None:
            for node, name, successor in self._for_both(s, steps):
                if successor not in parents and not (is_symmetric and successor.mirror() in parents):
                    parents[successor] = (s, node, name)
                    queue.append(successor)

        layer: list[State] = []
        for _ in range(faults + 1):
            for s in layer:
                expand(s, NodeModel.fault_steps)
            layer = []
            while queue:
                layer.append(s := queue.popleft())
                if violation := self.find_violation(s):
                    return Result(list(parents), violation, _trace_path(parents, s))
                expand(s, _steps_without_fault)
        return Result(list(parents))

    def is_in_sync(self, s: State) -> bool:
        """True if both copies are current, both daemons know that and hear each other, and no command is under way."""
        return s.link and all(
            view.node.tracker.reported.is_peer_in_sync
            and view.node.in_contact
            and not (view.node.outdate or view.node.fencing)
            and model.read(view) == view.node
            for model, view in ((self.a, s), (self.b, s.mirror()))
        )

    def find_outages(self, states: Iterable[State]) -> list[State]:
        """Return the states after a power loss of either node from which no primary can write without an operator."""
        predecessors: dict[State, list[State]] = {}
        for s in states:
            predecessors |= {_cut_power(s): [], _cut_power(s.mirror()).mirror(): []}
        queue = deque(predecessors)
        while queue:
            for _, _, successor in self._for_both(current := queue.popleft(), NodeModel.progress_steps):
                if successor not in predecessors:
                    queue.append(successor)
                predecessors.setdefault(successor, []).append(current)
        queue.extend(one for one in predecessors if self.a.can_write(one) or self.b.can_write(one.mirror()))
        while queue:
            queue.extend(predecessors.pop(queue.popleft(), ()))
        return list(predecessors)


def _steps_without_fault(model: NodeModel, s: State, other: NodeModel) -> Steps:
    yield from model.progress_steps(s, other)
    yield from model.optional_steps(s)


def _trace_path(parents: dict[State, tuple[State, str, str] | None], s: State) -> tuple[str, ...]:
    steps: list[str] = []
    while (parent := parents[s]) is not None:
        s, node, name = parent
        steps.insert(0, f"{node} {name}")
    return tuple(steps)
