"""Simulated pulse: the real PulseCore, its sockets' queues, and its effects, carried out as pulse's loop does it.

Owns the process from its birth to its end. Invariant: while it is stopped its queues fill; on waking it goes on in the
middle of what it did, then reads all that is queued, and only then looks at the time. Must not know faults.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Generator
from typing import TYPE_CHECKING

from msgspec import Struct

from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.effects import (
    CloseGates,
    ForwardEvent,
    LeaseRenewal,
    PulseEffect,
    RebuildGuard,
    RefreshAddresses,
    RemoveAddresses,
    RenewLeases,
    SendHeartbeat,
    SendPing,
)
from hbcore.engine.pulse.leases import (
    GateUpdate,
    RenewalResult,
    RenewalResults,
    RenewalSteps,
    RenewalToken,
    run_renewals,
)
from hbcore.engine.pulse.peer_session import HeartbeatClass
from hbcore.model.config import NEVER, SECOND
from hbcore.model.effects import PublishReport, ReportEvidence, SetLeases
from hbcore.model.events import PingReplied
from hbcore.model.heartbeat import Heartbeat

if TYPE_CHECKING:
    from hbcore.sim.cluster.machine import Machine

HANG_KILL_NS = 10 * SECOND  # pulse.loop
INBOX = 4096  # datagrams a socket keeps
REPLAYED = 64  # beats taken that somebody may send again
Renewals = Generator[RenewalSteps, tuple[RenewalResults, int], RenewalResults]


class Halted(Struct):
    """Renewals that were stopped between their tickets and their swaps (before their second step, whatever that is),
    and what was to follow them.
    """

    renewals: Renewals
    steps: RenewalSteps
    rest: list[PulseEffect]


class Pulse:
    """`due`: when its timer goes (true time). `seen_ns`: when the daemon last showed life (the machine's clock)."""

    def __init__(self, machine: Machine, *, nonce: int, generation: int) -> None:
        self.machine = machine
        config, kernel = machine.config, machine.kernel
        self.born_ns = machine.now
        self.heart = PulseCore(
            node_index=sorted(config.nodes).index(machine.name),
            cluster=config.cluster_id,
            incarnation=kernel.incarnation,
            generation=generation,
            nonce=nonce,
            timing=config.timing,
            ping_targets=config.pings,
            now_ns=machine.now,
            resumed=generation > 0,
            guard_error="" if kernel.capable else "EOPNOTSUPP",
            node_count=len(config.nodes),
            force_majority=config.majority,
            filter_steady_state=True,
        )
        self.due = NEVER
        self.seen_ns = machine.now
        self.taken: deque[tuple[str, Heartbeat]] = deque(maxlen=REPLAYED)
        self.pause_ns = 0  # the next renewal is stopped this long between its ticket and its swap
        self.halted: Halted | None = None
        self._beats: deque[tuple[str, int, Heartbeat]] = deque(maxlen=INBOX)
        self._answers: deque[PingReplied] = deque(maxlen=INBOX)

    @property
    def alive(self) -> bool:
        """It was not replaced or ended meanwhile."""
        return self.machine.pulse is self

    # -- what comes in -------------------------------------------------------------------------------------------------

    def arrive(self, link: str, beat: Heartbeat) -> None:
        """A datagram is in the socket's queue."""
        self._beats.append((link, self.machine.now, beat))
        self._wake()

    def pinged(self, ping: str, sent_ns: int) -> None:
        self._answers.append(PingReplied(ping, sent_ns, self.machine.now))
        if not self.heart.can_defer_ping_replies(self.machine.now):
            self._wake()

    def _wake(self) -> None:
        if self.machine.awake and not self.machine.still and self.halted is None:
            self._read()
            self.machine.pump()
            self.timer()

    def _read(self) -> None:
        answers = bool(self._beats) or not self.heart.can_defer_ping_replies(self.machine.now)
        while self._beats:
            link, at_ns, beat = self._beats.popleft()
            kind, tell = self.heart.receive_heartbeat(link, at_ns, beat)
            if kind in (HeartbeatClass.ACCEPTED, HeartbeatClass.REPEAT):
                self.taken.append((link, beat))
            if tell is not None:
                self._tell(tell)
        while answers and self._answers:
            if (tell := self.heart.on_ping_reply(self._answers.popleft())) is not None:
                self._tell(tell)

    def _tell(self, tell: ForwardEvent) -> None:
        if tell.preceded_by is not None:
            self.machine.to_daemon(tell.preceded_by)
        self.machine.to_daemon(tell.event)

    def obey(self, message: PublishReport | SetLeases | ReportEvidence) -> None:
        self.seen_ns = self.machine.now
        self.do(self.heart.handle_daemon_message(self.machine.now, message))

    def timer(self) -> None:
        machine = self.machine
        if not machine.awake or machine.still or self.halted is not None or not self.alive:
            return
        if not self._beats:  # else `go_on` reads them
            self._read()
        now = machine.now
        self.do(self.heart.on_timer(now))
        if machine.config.watchdog and self.heart.can_feed_watchdog(now):
            machine.feed()
        if self.alive and machine.awake:
            self.due = machine.true(self.heart.next_deadline(now)) + 1
            if now - self.seen_ns > HANG_KILL_NS:
                self.seen_ns = now
                machine.kill_daemon()
        machine.pump()

    def lose_queue(self) -> None:
        """The machine was paused: what came meanwhile is lost."""
        self._beats.clear()

    def go_on(self) -> None:
        """After a stop."""
        if self.halted is not None:
            halted, self.halted = self.halted, None
            self._finish(halted.renewals, halted.steps)
            self.do(halted.rest)
        if self.alive:
            self._wake()

    # -- what it does --------------------------------------------------------------------------------------------------

    def do(self, effects: list[PulseEffect]) -> None:
        machine = self.machine
        for at, effect in enumerate(effects):
            if not self.alive:
                return
            match effect:
                case SendHeartbeat(beat):
                    machine.world.send(machine, beat)
                case SendPing(name):
                    machine.world.ping(machine, name)
                case ForwardEvent():
                    self._tell(effect)
                case RenewLeases(renews):
                    if not self._renew(renews, effects[at + 1 :]):
                        return
                case RebuildGuard():
                    self.do(self.heart.leases.on_guard_rebuilt(machine.now, machine.kernel.install(machine.gated())))
                case RefreshAddresses():
                    pass  # the slow second layer is not simulated: runs must be right without it
                case CloseGates(groups):
                    for group in groups:
                        machine.kernel.shut(group)
                case RemoveAddresses(groups):
                    for group in groups:
                        machine.kernel.shut(group)
                        for ip in sorted(machine.world.ips[group]):
                            machine.remove_address(ip)

    def _renew(self, renews: tuple[LeaseRenewal, ...], rest: list[PulseEffect]) -> bool:
        """False where this process was stopped in between."""
        machine = self.machine
        if fresh := [renew.group for renew in renews if renew.open_gate]:
            machine.kernel.install(fresh)
        under_way = run_renewals(renews, machine.lease.token_ns)
        steps = self._step(under_way, next(under_way))
        if not steps or not self.pause_ns:
            self._finish(under_way, steps)
            return True
        length_ns, self.pause_ns = self.pause_ns, 0
        self.halted = Halted(under_way, steps, rest)
        machine.freeze()
        machine.world.later(length_ns, lambda: machine.thaw() if machine.frozen and self.alive else None)
        return False

    def _step(self, under_way: Renewals, steps: RenewalSteps) -> RenewalSteps:
        """The kernel does these; the next, {} where the renewals are over."""
        machine, kernel = self.machine, self.machine.kernel
        answers: RenewalResults = {}
        for renew, step in steps.items():
            match step:
                case RenewalToken(timeout_ns):
                    answers[renew] = kernel.ticket(renew.group, machine.now, timeout_ns)
                case GateUpdate(remaining_ns, fresh):
                    answers[renew] = kernel.swap(renew.group, machine.now, remaining_ns, fresh=fresh)
                    if answers[renew] is RenewalResult.DONE:
                        machine.world.judge.gate(machine, renew)
        try:
            return under_way.send((answers, machine.now))
        except StopIteration as done:
            self._renewed(done.value)
            return {}

    def _finish(self, under_way: Renewals, steps: RenewalSteps) -> None:
        while steps:
            steps = self._step(under_way, steps)

    def _renewed(self, answers: RenewalResults) -> None:
        for answer in answers.values():
            if answer is RenewalResult.EXPIRED:
                self.machine.world.judge.count("renewals refused")
        self.do(self.heart.on_renewal_results(self.machine.now, answers))

    def guard_changed(self) -> None:
        """The kernel says that somebody changed its rules."""
        if not self.machine.kernel.guard:
            self.do(self.heart.leases.on_guard_lost(self.machine.now))
            self.machine.pump()
