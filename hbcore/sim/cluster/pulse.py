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
    AskPing,
    PulseEffect,
    Rebuild,
    Refresh,
    Renew,
    RenewAll,
    Send,
    Shut,
    TakeOff,
    Tell,
)
from hbcore.engine.pulse.leases import Answer, Answers, Steps, Swap, Ticket, renewals
from hbcore.engine.pulse.peer_session import Class
from hbcore.model.config import NEVER, SECOND
from hbcore.model.effects import Hold, Prove, Say
from hbcore.model.events import Answered
from hbcore.model.heartbeat import Beat

if TYPE_CHECKING:
    from hbcore.sim.cluster.machine import Machine

HANG_KILL_NS = 10 * SECOND  # pulse.loop
INBOX = 4096  # datagrams a socket keeps
REPLAYED = 64  # beats taken that somebody may send again
Renewals = Generator[Steps, tuple[Answers, int], Answers]


class Halted(Struct):
    """Renewals that were stopped between their tickets and their swaps (before their second step, whatever that is),
    and what was to follow them.
    """

    renewals: Renewals
    steps: Steps
    rest: list[PulseEffect]


class Pulse:
    """`due`: when its timer goes (true time). `seen_ns`: when the daemon last showed life (the machine's clock)."""

    def __init__(self, machine: Machine, *, nonce: int, generation: int) -> None:
        self.machine = machine
        config, kernel = machine.config, machine.kernel
        self.born_ns = machine.now
        self.heart = PulseCore(
            me=sorted(config.nodes).index(machine.name), cluster=config.cluster_id, incarnation=kernel.incarnation,
            generation=generation, nonce=nonce, timing=config.timing, pings=config.pings, now_ns=machine.now,
            resumed=generation > 0, guard="" if kernel.capable else "EOPNOTSUPP", nodes=len(config.nodes),
            majority=config.majority, quiet=True, )  # fmt: skip
        self.due = NEVER
        self.seen_ns = machine.now
        self.taken: deque[tuple[str, Beat]] = deque(maxlen=REPLAYED)
        self.pause_ns = 0  # the next renewal is stopped this long between its ticket and its swap
        self.halted: Halted | None = None
        self._beats: deque[tuple[str, int, Beat]] = deque(maxlen=INBOX)
        self._answers: deque[Answered] = deque(maxlen=INBOX)

    @property
    def alive(self) -> bool:
        """It was not replaced or ended meanwhile."""
        return self.machine.pulse is self

    # -- what comes in -------------------------------------------------------------------------------------------------

    def arrive(self, link: str, beat: Beat) -> None:
        """A datagram is in the socket's queue."""
        self._beats.append((link, self.machine.now, beat))
        self._wake()

    def pinged(self, ping: str, sent_ns: int) -> None:
        self._answers.append(Answered(ping, sent_ns, self.machine.now))
        if not self.heart.may_wait(self.machine.now):
            self._wake()

    def _wake(self) -> None:
        if self.machine.awake and not self.machine.still and self.halted is None:
            self._read()
            self.machine.pump()
            self.timer()

    def _read(self) -> None:
        answers = bool(self._beats) or not self.heart.may_wait(self.machine.now)
        while self._beats:
            link, at_ns, beat = self._beats.popleft()
            kind, tell = self.heart.hear(link, at_ns, beat)
            if kind in (Class.ACCEPTED, Class.REPEAT):
                self.taken.append((link, beat))
            if tell is not None:
                self._tell(tell)
        while answers and self._answers:
            if (tell := self.heart.answered(self._answers.popleft())) is not None:
                self._tell(tell)

    def _tell(self, tell: Tell) -> None:
        if tell.first is not None:
            self.machine.to_daemon(tell.first)
        self.machine.to_daemon(tell.event)

    def obey(self, message: Say | Hold | Prove) -> None:
        self.seen_ns = self.machine.now
        self.do(self.heart.obey(self.machine.now, message))

    def timer(self) -> None:
        machine = self.machine
        if not machine.awake or machine.still or self.halted is not None or not self.alive:
            return
        if not self._beats:  # else `go_on` reads them
            self._read()
        now = machine.now
        self.do(self.heart.timer(now))
        if machine.config.watchdog and self.heart.fit(now):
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
                case Send(beat):
                    machine.world.send(machine, beat)
                case AskPing(name):
                    machine.world.ping(machine, name)
                case Tell():
                    self._tell(effect)
                case RenewAll(renews):
                    if not self._renew(renews, effects[at + 1 :]):
                        return
                case Rebuild():
                    self.do(self.heart.leases.rebuilt(machine.now, machine.kernel.install(machine.gated())))
                case Refresh():
                    pass  # the slow second layer is not simulated: runs must be right without it
                case Shut(groups):
                    for group in groups:
                        machine.kernel.shut(group)
                case TakeOff(groups):
                    for group in groups:
                        machine.kernel.shut(group)
                        for ip in sorted(machine.world.ips[group]):
                            machine.remove_address(ip)

    def _renew(self, renews: tuple[Renew, ...], rest: list[PulseEffect]) -> bool:
        """False where this process was stopped in between."""
        machine = self.machine
        if fresh := [renew.group for renew in renews if renew.fresh]:
            machine.kernel.install(fresh)
        under_way = renewals(renews, machine.lease.ticket_ns)
        steps = self._step(under_way, next(under_way))
        if not steps or not self.pause_ns:
            self._finish(under_way, steps)
            return True
        length_ns, self.pause_ns = self.pause_ns, 0
        self.halted = Halted(under_way, steps, rest)
        machine.freeze()
        machine.world.later(length_ns, lambda: machine.thaw() if machine.frozen and self.alive else None)
        return False

    def _step(self, under_way: Renewals, steps: Steps) -> Steps:
        """The kernel does these; the next, {} where the renewals are over."""
        machine, kernel = self.machine, self.machine.kernel
        answers: Answers = {}
        for renew, step in steps.items():
            match step:
                case Ticket(timeout_ns):
                    answers[renew] = kernel.ticket(renew.group, machine.now, timeout_ns)
                case Swap(remaining_ns, fresh):
                    answers[renew] = kernel.swap(renew.group, machine.now, remaining_ns, fresh=fresh)
                    if answers[renew] is Answer.DONE:
                        machine.world.judge.gate(machine, renew)
        try:
            return under_way.send((answers, machine.now))
        except StopIteration as done:
            self._renewed(done.value)
            return {}

    def _finish(self, under_way: Renewals, steps: Steps) -> None:
        while steps:
            steps = self._step(under_way, steps)

    def _renewed(self, answers: Answers) -> None:
        for answer in answers.values():
            if answer is Answer.LAPSED:
                self.machine.world.judge.count("renewals refused")
        self.do(self.heart.gated(self.machine.now, answers))

    def guard_changed(self) -> None:
        """The kernel says that somebody changed its rules."""
        if not self.machine.kernel.guard:
            self.do(self.heart.leases.lost(self.machine.now))
            self.machine.pump()
