"""Pulse's leases: up to when each held group may go on, and what the kernel's gate is told of it (safety.md 6).

Owns the deadlines, and the order of a renewal: ticket, a look at the clock, one transaction. Invariant: a gate outlives
its lease by W at most; a lapse is final until the daemon gives a right that is newer; a gate is opened only by such a
right, or where the guard itself was lost while the lease was valid. Must not know beats, sockets or agents.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Mapping
from enum import StrEnum

from msgspec import Struct

from hbcore.engine.pulse.effects import PulseEffect, Rebuild, Refresh, Renew, RenewAll, Shut, TakeOff, Tell
from hbcore.model.config import MS, NEVER
from hbcore.model.effects import Held
from hbcore.model.events import Guarded, Lapsed
from hbcore.model.timing import Evidence, LeaseTiming, refresh_ns, renewed_until

REBUILD_PACE_NS = 20 * MS  # somebody who flushes the ruleset without pause must not keep pulse from its beats


class Answer(StrEnum):
    """What the kernel made of a ticket or a swap."""

    DONE = "done"
    LAPSED = "lapsed"  # the ticket or the gate's element had expired: pulse came too late
    LOST = "lost"  # there is no guard any more: somebody removed it
    FAILED = "failed"  # another errno


class Ticket(Struct, frozen=True):
    """Put the lease's ticket, for so long (W)."""

    timeout_ns: int


class Swap(Struct, frozen=True):
    """One transaction: the ticket goes, the lease is open for `remaining_ns`. Not `fresh`: only if it is open now."""

    remaining_ns: int
    fresh: bool


Steps = dict[Renew, Ticket | Swap]
Answers = dict[Renew, Answer]


def renewal(renew: Renew, ticket_ns: int) -> Generator[Ticket | Swap, tuple[Answer, int], Answer]:
    """One renewal. Send back the kernel's answer and the time read after it; a pause anywhere makes the kernel refuse.

    The clock is read after the ticket was put, and the swap works only while the ticket lives: so the gate ends at most
    W after the lease (`until_ns`), however long this process was stopped in between. What was refused is tried once
    more: where only the ticket had run out, the gate still stands, and a short pause costs nothing. Not so a `fresh`
    one: the daemon may have shut it meanwhile, and it would open the gate again.
    """
    for _ in range(1 if renew.fresh else 2):
        answer, now_ns = yield Ticket(ticket_ns)
        if answer is not Answer.DONE:
            return answer
        if now_ns >= renew.until_ns:
            return Answer.LAPSED
        answer, _ = yield Swap(renew.until_ns - now_ns, renew.fresh)
        if answer is not Answer.LAPSED:
            return answer
    return Answer.LAPSED


def renewals(renews: Iterable[Renew], ticket_ns: int) -> Generator[Steps, tuple[Answers, int], Answers]:
    """Several renewals, all of them step by step together: so each step of all may be one transaction."""
    under_way = {renew: renewal(renew, ticket_ns) for renew in renews}
    steps: Steps = {renew: next(one) for renew, one in under_way.items()}
    ended: Answers = {}
    while steps:
        answers, now_ns = yield steps
        for renew in list(steps):
            try:
                steps[renew] = under_way[renew].send((answers[renew], now_ns))
            except StopIteration as end:
                del steps[renew]
                ended[renew] = end.value
    return ended


class Lease(Struct):
    """A lease: good until `until_ns`. `gate_ns`: up to when the kernel's gate was set (0 = not known to be open).

    `reopen`: gates of it came anew under a valid lease. `lapsed_ns`: when it lapsed (0 = it did not).
    """

    held: Held
    until_ns: int
    gate_ns: int = 0
    reopen: bool = False
    lapsed_ns: int = 0
    refreshed_ns: int = 0
    base_ns: int = 0
    neighbour_ns: int = 0


class Leases:
    """`guard`: why the kernel gives no guard, "" where it does; leases then end by this process' own doing only.

    `grace_ns`: how long a group is good at the first `hold` by being named alone; a full lease later.
    """

    def __init__(self, lease: LeaseTiming, *, grace_ns: int, guard: str) -> None:
        self.by_group: dict[str, Lease] = {}
        self.guard = guard
        self._lease = lease
        self._grace_ns = grace_ns
        self._rebuilt_ns = 0  # when it was last begun
        self._rebuild_ns = 0  # when it is due, 0 = not
        self._proofs: tuple[int, ...] = ()  # those of the last look at all leases
        self._quiet_until_ns = 0  # so long nothing but another proof changes a lease

    def hold(self, now_ns: int, held: tuple[Held, ...], unsure: tuple[str, ...] = ()) -> list[PulseEffect]:
        """Keep these leases, and what there is of the `unsure`. One that lapsed stays so, and is told again: who holds
        it may not have heard.
        """
        self._quiet_until_ns = 0
        old, self.by_group = self.by_group, {}
        self.by_group |= {name: old.pop(name) for name in unsure if name in old}
        for one in held:
            kept = old.pop(one.group, None)
            if kept is None or one.opened_ns > max(kept.lapsed_ns, kept.held.opened_ns):
                until_ns = one.opened_ns + self._lease.lease_ns if one.opened_ns else now_ns + self._grace_ns
                until_ns = now_ns if one.voted else until_ns  # the votes say more at once
                kept = Lease(one, until_ns)
            kept.held = one
            self.by_group[one.group] = kept
        self._grace_ns = self._lease.lease_ns
        out: list[PulseEffect] = [Tell(Lapsed(g, r.lapsed_ns)) for g, r in self.by_group.items() if r.lapsed_ns]
        if given_up := tuple(name for name, r in old.items() if r.held.gated):
            out.append(Shut(given_up))
        return out

    def adopt(self, by_group: dict[str, Lease]) -> None:
        """Those of one that kept them until now. What is first named from now on has a full lease of its own."""
        self._quiet_until_ns = 0
        self.by_group = dict(by_group)
        self._grace_ns = self._lease.lease_ns

    def prove(self, group: str, kind: str, asked_ns: int) -> None:
        """Evidence that the daemon found: "base" (the peer's base address answered) or "neighbour"."""
        self._quiet_until_ns = 0
        if renewed := self.by_group.get(group):
            if kind == "base":
                renewed.base_ns = max(renewed.base_ns, asked_ns)
            else:
                renewed.neighbour_ns = max(renewed.neighbour_ns, asked_ns)

    def renew(
        self, now_ns: int, echo_ns: int, asked: dict[str, int], *, left: bool, voted: Mapping[int, int] | None = None
    ) -> list[PulseEffect]:
        """Prolong all that can be proved, end what cannot. `asked`: newest answered request by control. `voted`: by
        group, up to when a majority is known to have voted for this node.
        """
        voted = voted or {}
        proofs = (echo_ns, left, *asked.values(), *voted.values())
        if proofs == self._proofs and now_ns < self._quiet_until_ns:
            return []
        lapsed: list[Lease] = []
        for renewed in self.by_group.values():
            if renewed.lapsed_ns:
                continue
            held = renewed.held
            evidence = Evidence(echo_ns, asked.get(held.control, 0), renewed.base_ns, renewed.neighbour_ns)
            until_ns = renewed_until(
                now_ns, self._lease.lease_ns, evidence, alone=held.alone or left, controlled=bool(held.control)
            )
            if held.voted:
                until_ns = voted.get(held.number, 0) + self._lease.lease_ns
            if held.control or held.voted:  # without one the only proof is that this process ran all the time
                renewed.until_ns = max(renewed.until_ns, until_ns)
            if now_ns > renewed.until_ns:
                lapsed.append(renewed)
                continue
            renewed.until_ns = max(renewed.until_ns, until_ns)
        out = self._lapse(lapsed, now_ns, refused=False) + self._gates(now_ns) + self._refresh(now_ns)
        self._proofs, self._quiet_until_ns = proofs, self._next_change_ns()
        return out

    def _next_change_ns(self) -> int:
        """When a lease ends, or an address is to be refreshed. Without a control time itself prolongs a lease."""
        running = [r for r in self.by_group.values() if not r.lapsed_ns]
        if not all(r.held.control and not r.held.voted for r in running):
            return 0
        ends = [r.until_ns for r in running]
        return min(ends + [r.refreshed_ns + refresh_ns(self._lease) for r in running if r.held.light], default=0)

    def _gates(self, now_ns: int) -> list[PulseEffect]:
        """The kernel is told of the leases that grew by half a beat; more often would only cost."""
        grown = self._lease.keepalive_ns // 2
        due = (
            Renew(r.held.group, r.until_ns, r.reopen or (not r.gate_ns and r.held.opened_ns > 0))
            for r in self.by_group.values()
            if r.held.gated and not r.lapsed_ns and now_ns <= r.until_ns and r.until_ns - r.gate_ns >= grown
        )
        return [RenewAll(renews)] if not self.guard and (renews := tuple(due)) else []

    def _refresh(self, now_ns: int) -> list[PulseEffect]:
        """All together, as soon as one is due."""
        light = [r for r in self.by_group.values() if r.held.light and not r.lapsed_ns]
        if all(now_ns - r.refreshed_ns < refresh_ns(self._lease) for r in light):
            return []
        for renewed in light:
            renewed.refreshed_ns = now_ns
        return [Refresh(tuple(r.held.group for r in light))]

    def _lapse(self, lapsed: list[Lease], now_ns: int, *, refused: bool) -> list[PulseEffect]:
        out: list[PulseEffect] = []
        for renewed in lapsed:
            renewed.lapsed_ns = now_ns
            out.append(Tell(Lapsed(renewed.held.group, now_ns, refused)))
        if light := tuple(r.held.group for r in lapsed if r.held.light):  # at once, whatever the daemon is doing
            out.append(TakeOff(light))
        return out

    # -- what the kernel said ------------------------------------------------------------------------------------------

    def answered(self, now_ns: int, answers: Answers) -> list[PulseEffect]:
        """What came of each `Renew`."""
        self._quiet_until_ns = 0
        lapsed: list[Lease] = []
        lost = False
        for renew, answer in answers.items():
            renewed = self.by_group.get(renew.group)
            if renewed is None or renewed.lapsed_ns:
                continue
            match answer:
                case Answer.DONE:
                    renewed.gate_ns, renewed.reopen = renew.until_ns, False
                case Answer.LAPSED:
                    lapsed.append(renewed)
                case Answer.LOST:
                    lost = True
                case Answer.FAILED:
                    pass  # the gate ends by itself, and the next renewal is refused
        return self._lapse(lapsed, now_ns, refused=True) + (self.lost(now_ns) if lost else [])

    def lost(self, now_ns: int) -> list[PulseEffect]:
        """Somebody removed the guard: nothing shuts the addresses until it stands again."""
        self._rebuild_ns = max(now_ns, self._rebuilt_ns + REBUILD_PACE_NS)
        return self.mend(now_ns)

    def mend(self, now_ns: int) -> list[PulseEffect]:
        """Build the guard again, where that is due: nobody tells a second time that it is gone."""
        if not self._rebuild_ns or now_ns < self._rebuild_ns:
            return []
        self._rebuild_ns, self._rebuilt_ns = 0, now_ns
        return [Rebuild()]

    def rebuilt(self, now_ns: int, trouble: str) -> list[PulseEffect]:
        """It was installed again, shut; where the lease is valid it is opened as by a new right. Where it could not be,
        it is tried again, for a tenth of the time at most: what the kernel refuses costs it 16 ms and more.
        """
        self._quiet_until_ns = 0
        out: list[PulseEffect] = [] if self.guard else [Tell(Guarded("lost"))]
        if not trouble or trouble != self.guard:
            out.append(Tell(Guarded(trouble)))
        self.guard = trouble
        if trouble:
            self._rebuild_ns = now_ns + max(REBUILD_PACE_NS, 9 * (now_ns - self._rebuilt_ns))
        self.reopen(self.by_group)
        return out + self._gates(now_ns)

    def reopen(self, groups: Iterable[str]) -> None:
        """Gates of these came anew, and shut: the next renewal opens them, as long as the lease is valid."""
        self._quiet_until_ns = 0
        for renewed in (self.by_group[name] for name in groups if name in self.by_group):
            renewed.reopen = renewed.reopen or renewed.gate_ns > 0
            renewed.gate_ns = 0

    def next_ns(self) -> list[int]:
        """When leases end, and when the guard is to be built again."""
        ends = [r.until_ns + 1 for r in self.by_group.values() if not r.lapsed_ns]
        return [*ends, self._rebuild_ns] if self._rebuild_ns else ends

    @property
    def answers_by_ns(self) -> int:
        """When the first lease ends that an answer of a ping node can prolong."""
        running = (r for r in self.by_group.values() if r.held.control and not r.held.voted and not r.lapsed_ns)
        return min((r.until_ns for r in running), default=NEVER)

    def light(self) -> dict[int, str]:
        """Number in beats -> name, of the light groups held."""
        return {r.held.number: r.held.group for r in self.by_group.values() if r.held.light}

    def drop(self) -> None:
        """Nobody is vouched for any more."""
        self.by_group = {}
