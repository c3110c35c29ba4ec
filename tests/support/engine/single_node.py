"""One engine and a peer made of single beats, so that it can be in any state.

Owns the names these tests use. Scripts and the disk answer at once, unless told not to. Must not decide anything.
"""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from hbcore.engine import node_report
from hbcore.engine.engine import Engine
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.model.config import MS, SECOND, Resource, Weight
from hbcore.model.effects import (
    Effect,
    LogEvent,
    PersistState,
    PublishReport,
    RunOperation,
    SendProbe,
    StoredGroup,
    StoredState,
)
from hbcore.model.events import (
    Event,
    GroupEnvironment,
    HeartbeatReceived,
    InterfacesRead,
    LeaseExpired,
    OperationFinished,
    OperationOutcome,
    PingReplied,
    ProbeFinished,
    ProbeReply,
    ReceiveQueueDrained,
    StatePersisted,
    WallClockRead,
)  # fmt: skip
from hbcore.model.heartbeat import (
    Connectivity,
    GroupReport,
    GroupRunState,
    Heartbeat,
    HeartbeatHeader,
    InterfaceInfo,
    NodeMode,
    NodeReport,
    OwnershipState,
)
from tests.support.engine.log_events import assert_fit
from tests.support.engine.two_nodes import NAMES, PING, VIP, config

START = 1000 * SECOND
MINE, PEERS, BASE = b"\x02\0\0\0\0\1", b"\x02\0\0\0\0\2", "192.168.100.2"
KNOWN = StoredState(peer_macs=(PEERS,), peer_base_ips=(BASE,))


class Lone:
    """`control`: the ping node answers; `vip`, `machine`, `neighbour`: what a probe finds; `holder`: who has the VIP.

    `status`, `start`, `stop`: what comes of these; what was started says that it runs. `slow`: Run and Persist stay
    unanswered. `asked_ms`: so long ago the ping node was last asked and answered. `more`: what the group has besides.
    """

    def __init__(
        self, weight: Weight = Weight.LIGHT, stored: StoredState = KNOWN, me: int = 0, *, slow: bool = False,
        status: OperationOutcome = OperationOutcome.STOPPED, bare: bool = False, asked_ms: int | None = None,
        more: tuple[Resource, ...] = (), resumed: bool = False,
    ) -> None:  # fmt: skip
        self.config = config(weight, bare=bare)
        (group,) = self.config.groups
        self.config = replace(self.config, groups=(replace(group, resources=group.resources + more),))
        self.now = START
        self.control, self.vip, self.machine, self.neighbour, self.slow = True, False, False, False, slow
        self.holder = PEERS
        self.status, self.start, self.stop = status, OperationOutcome.OK, OperationOutcome.OK
        self.up: set[str] = set()  # resources that were started
        self.refuse: set[str] = set()  # resources whose start and stop fail
        self.sure = True  # their status answers by exit code
        self.out: list[Effect] = []
        self._seq = 0
        self._other = 1 - me
        self._numbers: Counter[type[Effect]] = Counter()
        self._probes: list[tuple[int, SendProbe]] = []
        asked = {} if asked_ms is None else {PING: START - asked_ms * MS}
        self.engine = Engine(self.config, NAMES[me], stored, START, ping_sent_ns=asked, resumed=resumed)
        self.step(
            WallClockRead(START),
            InterfacesRead((InterfaceInfo(MINE, "192.168.100.1"),), (GroupEnvironment("web", "eth0", BASE, PING),)),
        )

    @property
    def group(self) -> Group:
        return self.engine.state.groups["web"]

    @property
    def codes(self) -> list[str]:
        return [e.code for e in self.out if isinstance(e, LogEvent)]

    def ran(self, operation: str) -> list[str]:
        """The resources on which it was begun, in order."""
        return [e.resource.name for e in self.out if isinstance(e, RunOperation) and e.operation == operation]

    def said(self) -> GroupReport:
        """What the newest beat says."""
        return [e for e in self.out if isinstance(e, PublishReport)][-1].report.groups[0]

    def view(self) -> node_report.GroupSnapshot:
        """What others would be told of the group now."""
        return node_report.snapshot_group(self.engine.state, self.group, self.now)

    def step(self, *events: Event) -> list[Effect]:
        """And what scripts and the disk answer to it."""
        effects = self.engine.step(self.now, *events)
        self.out += effects
        for effect in effects:
            match effect:
                case RunOperation(number) | PersistState(number) | SendProbe(number):
                    self._numbers[type(effect)] += 1
                    assert number == self._numbers[type(effect)], "each has a number of its own, in order"
        for note in effects:
            if isinstance(note, LogEvent):
                assert_fit(note, self.engine.state.node_name, self.config)
        for effect in [] if self.slow else effects:
            if isinstance(effect, RunOperation):
                self.step(OperationFinished(effect.op, self._came(effect), "", MS, self.sure))
            elif isinstance(effect, PersistState):
                self.step(StatePersisted(effect.seq))
        self._probes += [(self.now, e) for e in effects if isinstance(e, SendProbe)]
        return effects

    def _came(self, run: RunOperation) -> OperationOutcome:
        name = run.resource.name
        if run.operation == "status":
            return (
                OperationOutcome.RUNNING if self.status is OperationOutcome.STOPPED and name in self.up else self.status
            )
        came = self.start if run.operation == "start" else self.stop
        if name in self.refuse:
            return OperationOutcome.FAILED
        if came is OperationOutcome.OK:
            (self.up.add if run.operation == "start" else self.up.discard)(name)
        return came

    def beat(
        self,
        stand: OwnershipState = OwnershipState.NONE,
        epoch: int = 0,
        *,
        two_way: bool = True,
        mode: NodeMode = NodeMode.ONLINE,
        state: GroupRunState = GroupRunState.STOPPED,
        control: Connectivity = Connectivity.OK,
        age_ms: int = 10,
        incarnation: int = 5,
        digest: int | None = None,
        failed: bool = False,
    ) -> HeartbeatReceived:
        self._seq += 1
        word = GroupReport(
            self.group.wire_id,
            stand,
            epoch,
            self.group.digest if digest is None else digest,
            failed,
            state,
            True,
            control,
        )
        words = NodeReport(mode, self.engine.state.config_sync.digest, (word,), (InterfaceInfo(PEERS, BASE),))
        frame = HeartbeatHeader(self.config.cluster_id, self._other, incarnation, 0, self._seq, 9)
        return HeartbeatReceived("eth0", self.now, Heartbeat(frame, words, (age_ms,)), self.now - MS if two_way else 0)

    def run(self, ms: int, heard: HeartbeatReceived | None = None) -> None:
        """Time passes; the same words are heard every 100 ms, the ping node answers, probes come back."""
        for n in range(ms // 20):
            self.now += 20 * MS
            events: list[Event] = [ReceiveQueueDrained(self.now)]
            if self.control and n % 5 == 0:
                events.append(PingReplied(PING, self.now - MS, self.now))
            if heard is not None and n % 5 == 0:
                echo = self.now - MS if heard.echo_sent_ns else 0
                events.append(replace(heard, at_ns=self.now, echo_sent_ns=echo))
            due = [p for p in self._probes if self.now - p[0] >= 95 * MS]
            self._probes = [p for p in self._probes if p not in due]
            events += [self._round(begun, probe) for begun, probe in due]
            self.step(*events)

    def claims(self) -> Lone:
        """Time passes in silence until it claims."""
        for _ in range(1000):
            if self.group.phase is GroupPhase.CLAIMING:
                return self
            self.run(20)
        raise AssertionError("it claims nothing")

    def _round(self, begun_ns: int, probe: SendProbe) -> ProbeFinished:
        found = [ProbeReply(VIP, self.holder, self.holder in probe.confirm)] * self.vip
        found += [ProbeReply(BASE, PEERS, True)] * self.machine
        return ProbeFinished(probe.probe, begun_ns, self.now, tuple(found), self.neighbour)


def owner(weight: Weight = Weight.LIGHT, me: int = 0, *, bare: bool = False, more: tuple[Resource, ...] = ()) -> Lone:
    """It took the group from a peer that left it to it, and runs it with epoch 4."""
    lone = Lone(weight, me=me, bare=bare, more=more)
    lone.run(200, lone.beat(OwnershipState.RELEASED, 4))
    lone.run(2000, lone.beat(epoch=4))
    assert lone.group.is_owner and lone.group.phase is GroupPhase.RUNNING and lone.group.ownership.epoch == 4
    return lone


def resting() -> Lone:
    """It has the right, and the operator stopped the group."""
    lone = owner()
    lone.engine.state.overrides.put("run", "web", "stopped", now_s=0)
    lone.run(500, lone.beat(epoch=4))
    assert lone.group.is_owner and lone.group.phase is GroupPhase.IDLE
    return lone


def standby(weight: Weight = Weight.LIGHT, me: int = 1) -> Lone:
    """The peer runs it with epoch 4."""
    lone = Lone(weight, me=me)
    lone.run(2000, lone.beat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    assert not lone.group.is_owner and lone.group.phase is GroupPhase.IDLE
    return lone


def found(asked_ms: int | None = None) -> Lone:
    """A new daemon finds the group running; the ping node does not answer."""
    lone = Lone(
        stored=replace(KNOWN, groups=(StoredGroup("web", 4, assigned=True),)),
        status=OperationOutcome.RUNNING,
        asked_ms=asked_ms,
    )
    lone.control = False
    return lone


def shut() -> Lone:
    lone = owner()
    lone.step(LeaseExpired("web", lone.now))
    assert lone.group.phase is GroupPhase.SUSPENDED
    return lone
