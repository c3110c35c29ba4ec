"""Pulse's pure core: what the next beat says, for how long a silent daemon is vouched for and each lease lasts.

Owns the rhythm of heartbeats. What each other node proved is peer_session.py's, what the daemon said
daemon_liveness.py's, whether this machine may speak duplicate_name.py's, and the leases are leases.py's. Invariant: it
beats if and only if it vouches and renews. Must not know sockets, files, clocks, the table.
"""

from __future__ import annotations

from collections import OrderedDict

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.pulse.daemon_liveness import OwnDaemon
from hbcore.engine.pulse.duplicate_name import OwnName
from hbcore.engine.pulse.effects import AskPing, PulseEffect, Send, TakeOff, Tell
from hbcore.engine.pulse.elections import Claim, Elections
from hbcore.engine.pulse.leases import Answers, Lease, Leases
from hbcore.engine.pulse.peer_session import Class, Correspondent, Kept
from hbcore.engine.pulse.ping_schedule import Pings
from hbcore.engine.pulse.stall_detector import Standstill
from hbcore.engine.pulse.steady_state import Quiet
from hbcore.model.config import NEVER, SECOND, Timing
from hbcore.model.effects import Hold, Prove, Say
from hbcore.model.events import Abandoned, Answered, Elected, Heard, Listened
from hbcore.model.heartbeat import Beat, Frame, LifeKey, Mode, NodeReport, Stand
from hbcore.model.tcp_flows import Page
from hbcore.model.timing import lease_of

SENT_KEPT = 1024  # own beats whose send time is remembered
ECHOED = 2**32 - 1  # an echo may name so much of a seq: at ten a second that comes round after thirteen years
LAST_WORDS = 3  # how often the release of a dead daemon's groups is sent
REFUSAL_NS = 2 * SECOND  # how often a node that refuses to take part repeats that
LONG_AGO = 1
MANY = 8  # other nodes: then the daemon is not woken by each of their heartbeats


class PulseState(Struct, frozen=True):
    """The state that a PulseCore passes to its successor in a hot restart. Peers see the same incarnation.

    `holders`: by group, which node has it, as far as this one knows.
    """

    incarnation: int
    generation: int
    nonce: int
    seq: int
    sent: dict[int, int]
    report: NodeReport | None
    asked: dict[str, int]
    released: dict[str, int]
    leases: dict[str, Lease]
    speaks_ns: int
    proved_ns: int
    controls: tuple[str, ...]
    others: dict[int, Kept]
    claims: dict[int, Claim]
    holders: dict[int, int]
    at_risk: tuple[str, ...] | None


class PulseCore:
    """`me`: my index in the sorted names of the `nodes`. `nonce`: drawn by the caller, not 0. `pings`: asked once a
    keepalive.

    `resumed`: another pulse died and left groups behind; they are held on by what can be proved at once, without grace.
    `guard`: why the kernel gives no guard, "" where it does. `majority`: it decides with two nodes, too.
    `quiet`: the daemon is not told of heartbeats that bring nothing new.
    """

    def __init__(
        self, *, me: int, cluster: bytes, incarnation: int, generation: int, nonce: int, timing: Timing,
        pings: tuple[str, ...], now_ns: int, resumed: bool = False, guard: str = "none", nodes: int = 2,
        majority: bool = False, quiet: bool = False,
    ) -> None:  # fmt: skip
        self.lease = lease_of(timing)
        self.leases = Leases(self.lease, grace_ns=0 if resumed else self.lease.lease_ns, guard=guard)
        self.released: dict[str, int] = {}
        self.name = OwnName(timing, *(LONG_AGO, LONG_AGO) if resumed else (0, 0))
        self.others = {node: Correspondent(timing) for node in range(nodes) if node != me}
        self.pings = Pings(pings, dict.fromkeys(pings, now_ns), {})
        self.daemon = OwnDaemon()
        self._quorate = majority or nodes > 2
        self._elections = Elections(me, nodes)
        self._renewed_ns, self._renew_ns = 0, NEVER  # by votes: when last, and when again
        self._timing = timing
        self._frame = Frame(cluster, me, incarnation, generation, 0, nonce)  # of my newest beat
        self._sent: OrderedDict[int, int] = OrderedDict()  # by seq, as far as it is echoed
        self._standstill = Standstill()
        self._sent_ns = 0  # when the newest beat was sent
        self._next_beat_ns = now_ns
        self._told_ns = now_ns  # when the daemon was told something last
        self._quiet = Quiet(timing, wanted=quiet)

    def export(self) -> PulseState:
        """For the successor; this one is not to beat or renew any more. The successor of one that refused listens for
        its name again, as a machine that booted.
        """
        frame, name, daemon = self._frame, self.name, self.daemon
        report, speaks_ns, proved_ns = daemon.report, name.speaks_ns, name.proved_ns
        if name.refused:
            report, speaks_ns, proved_ns = None, 0, 0
        return PulseState(
            *frame.life, frame.seq, dict(self._sent), report, dict(self.pings.asked_ns), dict(self.released),
            dict(self.leases.by_group), speaks_ns, proved_ns, daemon.controls,
            {node: other.keep() for node, other in self.others.items()},
            self._elections.claims, self._holders(), daemon.at_risk,
        )  # fmt: skip

    def _holders(self) -> dict[int, int]:
        reports = {node: other.report for node, other in self.others.items()} | {self._frame.node: self.daemon.report}
        return {
            group.group: node for node, report in reports.items() if report is not None
            for group in report.groups if group.stand is Stand.HOLDS
        }  # fmt: skip

    def adopt(self, state: PulseState, now_ns: int) -> None:
        """Go on as that one: its daemon ended just now, and is vouched for as any that ended."""
        self._frame = replace(
            self._frame, incarnation=state.incarnation, generation=state.generation, seq=state.seq,
            nonce=state.nonce,
        )  # fmt: skip
        for node, kept in state.others.items():
            self.others[node].go_on(kept)
        self._elections.claims = dict(state.claims)
        self.name.speaks_ns, self.name.proved_ns = state.speaks_ns, state.proved_ns
        self.daemon = OwnDaemon(state.report, state.controls, state.at_risk, alive_ns=now_ns)
        self._sent = OrderedDict(state.sent)
        self._sent_ns = max(state.sent.values(), default=0)  # a claim that comes now is younger than all of those
        self.pings.asked_ns, self.released = dict(state.asked), dict(state.released)
        self.daemon.vouched = self.daemon.vouches(now_ns)
        self.leases.adopt(state.leases)

    # -- beats heard ---------------------------------------------------------------------------------------------------

    def hear(self, link: str, at_ns: int, beat: Beat) -> tuple[Class, Tell | None]:
        """Judge one well-formed beat; the event for the daemon where it counts."""
        frame = beat.frame
        if frame.node == self._frame.node:
            return self._hear_my_name(at_ns, beat)
        other = self.others.get(frame.node)
        if other is None or self.name.refused:
            return Class.UNPROVEN, None  # the peer may answer, but I take no part
        echo = frame.echo(self._frame.node)
        if echo is None or echo.nonce != self.nonce:
            other.unproven(beat, at_ns)
            return Class.UNPROVEN, None
        echo_ns = self._sent.get(echo.seq & ECHOED, 0)
        routine = beat.report is other.report and other.in_time(at_ns)
        kind = other.hear(link, at_ns, beat, echo_ns)
        if kind is Class.REPLAYED:
            return kind, None
        self.name.proved_ns = self.name.proved_ns or at_ns
        self._told_ns = at_ns
        rtt_ns = max(0, at_ns - echo_ns - echo.age_us * 1000) if echo_ns else 0
        if routine and self._quiet.calm is not None:
            return kind, None
        first = None if routine else self._quiet.over(at_ns, self.others, self.pings)
        heard = Heard(link, at_ns, beat, echo_ns, kind is Class.REPEAT, rtt_ns)
        return kind, Tell(heard, routine and len(self.others) >= MANY, first)

    def _hear_my_name(self, at_ns: int, beat: Beat) -> tuple[Class, Tell | None]:
        """My own beat, or another machine's that has my name."""
        if self._is_mine(beat):
            return Class.OWN, None
        if not self.name.lives_on(beat, at_ns):
            return Class.REPLAYED, None
        met = self.name.meet(at_ns, beat, holds=bool(self.leases.by_group))
        return Class.NAMESAKE, None if met is None else Tell(met)

    def _is_mine(self, beat: Beat) -> bool:
        """Of this life of mine, or of an older one: recordings of it name no card but mine."""
        if beat.frame.nonce == self.nonce:
            return True
        report = self.daemon.report
        mine = set(report.macs) if report else set()
        return not mine or mine.issuperset(beat.report.macs)

    @property
    def nonce(self) -> int:
        return self._frame.nonce

    @property
    def life(self) -> LifeKey:
        """What the frames of my beats name."""
        return self._frame.life

    def whose(self, page: Page) -> Class:
        """LISTED where it is of another node's present life."""
        if page.node == self._frame.node:
            return Class.OWN
        other = self.others.get(page.node)
        return Class.UNPROVEN if other is None else other.whose(page.life)

    @property
    def heard_ns(self) -> int:
        """When the newest proven beat of any other node came."""
        return max(other.heard_ns for other in self.others.values())

    @property
    def silence_ns(self) -> int:
        """For a daemon that comes now: since when the peer's silence counts (0 = it was never heard). A stop of our own
        that ended after its newest beat is none of it.
        """
        heard_ns = self.heard_ns
        return max(heard_ns, self._standstill.ended_ns) if heard_ns else 0

    @property
    def heard_of(self) -> dict[int, tuple[int, bool]]:
        """By node, for a daemon that comes now: since when its silence counts, as `silence_ns`, and whether it left."""
        return {
            node: (max(other.heard_ns, self._standstill.ended_ns) if other.heard_ns else 0, other.left)
            for node, other in self.others.items()
        }

    @property
    def votes(self) -> dict[int, int]:
        """By group: the votes that the heartbeats go on to give. A new daemon begins with them."""
        report = self.daemon.report
        return {} if report is None else {group.group: group.vote for group in report.groups if group.vote}

    @property
    def calm(self) -> bool:
        """All goes on, and the daemon is not told of it."""
        return self._quiet.calm is not None

    def may_wait(self, now_ns: int) -> bool:
        """Whether answers of ping nodes may wait until the next heartbeat is read: nobody is late, and if none comes,
        pulse wakes up for that before a lease ends that an answer can prolong. By what `next_deadline` found last.
        """
        late_ns = self._quiet.late_ns
        return now_ns < late_ns and late_ns + self._timing.keepalive_ns // 4 < self.leases.answers_by_ns

    # -- what the daemon says ------------------------------------------------------------------------------------------

    def daemon_changed(self, now_ns: int) -> None:
        """One died, or the next one began. It has the full time to show life."""
        self._elections.tell_again()
        self._quiet.over(now_ns, self.others, self.pings)
        self.daemon.alive_ns = now_ns

    def obey(self, now_ns: int, message: Say | Hold | Prove) -> list[PulseEffect]:
        """The node's report, leases and evidence from the daemon; an urgent word goes out at once."""
        self.daemon.alive_ns = now_ns
        match message:
            case Say(report, urgent, controls):
                self._listen(now_ns, report)
                self._elections.say(report, self._sent_ns)
                self.daemon.report, self.daemon.controls, self.daemon.last_words = report, controls, 0
                self.released.clear()
                return self._beat(now_ns) if urgent and self.daemon.vouches(now_ns) else []
            case Hold(held, unsure, at_risk):
                self._renewed_ns, self.daemon.at_risk = 0, at_risk
                return self.leases.hold(now_ns, held, unsure)
            case Prove(group, kind, asked_ns):
                self.leases.prove(group, kind, asked_ns)
        return []

    def gated(self, now_ns: int, answers: Answers) -> list[PulseEffect]:
        """What the kernel made of each Renew."""
        return self.leases.answered(now_ns, answers)

    def answered(self, event: Answered) -> Tell | None:
        """None where the daemon need not know."""
        self._told_ns = event.at_ns
        self.pings.answered(event.ping, event.sent_ns)
        return Tell(event) if self._quiet.calm is None else None

    # -- time ----------------------------------------------------------------------------------------------------------

    def timer(self, now_ns: int) -> list[PulseEffect]:
        """Call after everything queued was read: stalls, vouching, leases, beats and pings that are due."""
        out: list[PulseEffect] = []
        daemon = self.daemon
        if (stalled := self._standstill.over(now_ns, self._timing.keepalive_ns)) is not None:
            out.append(Tell(stalled, first=self._quiet.over(now_ns, self.others, self.pings)))
            # I did not listen: that is not the daemon's silence; nor is it a sign of life to come
            daemon.alive_ns = min(now_ns, daemon.alive_ns + stalled.to_ns - stalled.from_ns)
        if now_ns >= self._renew_ns:
            self._renew_ns = NEVER
        vouches = daemon.vouches(now_ns)
        if daemon.vouched and not vouches:
            out += self._abandon()
            truth = self._quiet.over(now_ns, self.others, self.pings)  # nobody looks any more who is late
            out += [] if truth is None else [Tell(truth)]
        daemon.vouched = vouches
        out += self.leases.mend(now_ns)
        if vouches and not self.name.refused:
            out += self._renew(now_ns)
            out += self._won(now_ns)
        early_ns = self._early_ns(now_ns)
        if now_ns >= self._next_beat_ns - early_ns:
            if vouches or daemon.last_words:
                out += self._beat(now_ns)
                daemon.last_words = max(0, daemon.last_words - 1)
            self._next_beat_ns = (
                now_ns + REFUSAL_NS if self.name.refused else self._following(self._next_beat_ns, now_ns)
            )
            if now_ns - self._told_ns >= self._timing.keepalive_ns * 5 // 4:  # not where the next heartbeat is just due
                out.append(Tell(Listened(now_ns)))
        out += [AskPing(name) for name in self.pings.take_due(now_ns + early_ns, self._beside_a_beat(now_ns))]
        if vouches and (said := self._quiet.look(now_ns, self.others, self.pings)) is not None:
            out.append(Tell(said))
        return out

    @property
    def _follows(self) -> bool:
        """Of two nodes the one that runs nothing sends its heartbeats along with those of the other. Then this process
        wakes up only once for both, and the owner's lease is proved anew as soon as it has sent one: it bears the loss
        of two in a row.
        """
        if len(self.others) != 1:
            return False
        ((number, other),) = self.others.items()
        theirs = other.report is not None and any(group.stand is Stand.HOLDS for group in other.report.groups)
        return (theirs, self._frame.node) > (bool(self.leases.by_group), number)

    def _early_ns(self, now_ns: int) -> int:
        keepalive = self._timing.keepalive_ns
        return keepalive // 2 if now_ns - self.heard_ns < keepalive // 50 and self._follows else 0

    def _following(self, due_ns: int, now_ns: int) -> int:
        """The next time of a steady rhythm; times that were missed are not made up for."""
        keepalive = self._timing.keepalive_ns
        if self._follows:  # a little later than the other node's next one
            return now_ns + keepalive * 17 // 16
        due_ns = max(due_ns + keepalive, now_ns + keepalive // 2)
        # At full seconds, too: then the daemon has periodic jobs (hbcore/host/timer_alignment.py), and reads what comes
        # with them. With three nodes and more each has a moment of its own. Containers of one machine share its clock,
        # and would all send at once. Each heartbeat would then echo the others' last but one, and a lease would bear
        # one loss less.
        nodes = len(self.others) + 1
        place_ns = keepalive * self._frame.node // nodes if nodes > 2 else 0
        return due_ns - min((due_ns - place_ns) % keepalive, keepalive // 8)

    def _beside_a_beat(self, now_ns: int) -> int:
        """When to ask a ping node next: with a heartbeat, so that this process has to wake up only once for both."""
        keepalive = self._timing.keepalive_ns
        due_ns = self._next_beat_ns
        if due_ns - now_ns < keepalive // 2:
            due_ns += keepalive
        return min(due_ns, now_ns + 3 * keepalive // 2)

    def fit(self, now_ns: int) -> bool:
        """No heavy group runs here without a valid lease, as far as the daemon said. Else the watchdog is not fed."""
        leases, at_risk = self.leases.by_group, self.daemon.at_risk
        return at_risk is not None and all(
            name in leases and not leases[name].lapsed_ns and now_ns <= leases[name].until_ns for name in at_risk
        )

    def _renew(self, now_ns: int) -> list[PulseEffect]:
        others = self.others.values()
        if not self._quorate:
            (other,) = others
            return self.leases.renew(now_ns, other.echo_ns, self.pings.asked_ns, left=other.left)
        # heartbeats come by the hundred, and each proves a little more: so only now and then, when pulse reads them
        quarter_ns = self._timing.keepalive_ns // 4
        due_ns = (self._renewed_ns // quarter_ns + 1) * quarter_ns
        if now_ns < min([due_ns, *self.leases.next_ns()]):
            self._renew_ns = due_ns
            return []
        self._renewed_ns = now_ns
        held = [lease.held.number for lease in self.leases.by_group.values() if lease.held.voted]
        voted = {group: self._elections.voted_ns(group, others) for group in held}
        return self.leases.renew(now_ns, 0, self.pings.asked_ns, left=False, voted=voted)

    def _won(self, now_ns: int) -> list[PulseEffect]:
        """What the daemon has to know of the votes; nothing in a cluster of two."""
        if not self._elections.claims:
            return []
        lapsed = {lease.held.number: lease.lapsed_ns for lease in self.leases.by_group.values() if lease.lapsed_ns}
        won = self._elections.won(now_ns, self.lease.lease_ns, self.others.values(), lapsed)
        return [Tell(Elected(group, now_ns)) for group in won]

    def _abandon(self) -> list[PulseEffect]:
        """The daemon is gone or hung: light groups are shut and released, heavy ones go on unmanaged; last words."""
        report = self.daemon.report
        assert report is not None
        light = self.leases.light()
        groups = []
        for group in report.groups:
            if group.group in light and group.stand is Stand.HOLDS:
                self.released[light[group.group]] = group.epoch + 1
                group = replace(group, stand=Stand.RELEASED, epoch=group.epoch + 1, vote=0)
            groups.append(replace(group, ready=False))
        report = replace(report, mode=Mode.UNMANAGED, groups=tuple(groups))
        self._elections.say(report, self._sent_ns)
        self.daemon.report, self.daemon.last_words = report, LAST_WORDS
        self.leases.drop()
        return [TakeOff(tuple(light.values())), Tell(Abandoned(tuple(self.released.items())))]

    def _listen(self, now_ns: int, report: NodeReport) -> None:
        """From its first words on, and again once it knows its own cards."""
        before = self.daemon.report
        if not self.name.may_speak(now_ns) and (before is None or report.services != before.services):
            self._next_beat_ns = self.name.listen(now_ns)

    def _beat(self, now_ns: int) -> list[PulseEffect]:
        """One that refuses echoes nobody, so that it proves nothing to anybody."""
        report = self.daemon.report
        assert report is not None
        refused, seq = self.name.refused, self._frame.seq + 1
        if not refused and not self.name.may_speak(now_ns):
            return []
        self._sent_ns = max(now_ns, self._sent_ns + 1)  # so that a claim begins between two of them
        self._sent[seq & ECHOED] = self._sent_ns
        while len(self._sent) > SENT_KEPT:
            self._sent.popitem(last=False)
        echoes = () if refused else tuple(
            echo for node, other in self.others.items() if (echo := other.echo(node, now_ns, seq)) is not None
        )  # fmt: skip
        self._frame = replace(self._frame, seq=seq, echoes=echoes)
        if refused:
            report = replace(report, mode=Mode.REFUSED, groups=(), rules=())
        controls = (*self.daemon.controls, *[""] * len(report.groups))[: len(report.groups)]
        beat = Beat(self._frame, report, self.pings.ages_ms(controls, now_ns, self.lease.lease_ns))
        return [Send(beat)]

    def say_bye(self, now_ns: int) -> list[PulseEffect]:
        """One more copy of the last words: sent a few times before a clean exit."""
        return self._beat(now_ns) if self.daemon.report is not None else []

    def next_deadline(self, now_ns: int) -> int:
        """When timer() is due at the latest (ns). Call this after each timer(): if the next one comes more than a
        keepalive later than that, this process stood still.
        """
        times = [self._next_beat_ns, self._renew_ns, *self.pings.due_ns.values()]
        times.append(self._quiet.due_ns(self.others, self.pings))
        times += self.leases.next_ns()
        due_ns = min(times)
        self._standstill.expect(due_ns)
        return max(due_ns, now_ns)
