"""The daemon's engine: step(now_ns, event) -> effects.

Owns the funnel every fact goes through, the persist barrier, and what pulse is told. Decisions live in classic,
placement and planner. Invariant: the same configuration, stored state and events give the same effects, in any process.
Must not know clocks, files, sockets, processes or sentences.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from copy import deepcopy

from msgspec.structs import replace

from hbcore.engine import event_handlers, idle_groups, node_report
from hbcore.engine.checkpoint import Checkpoint
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import Phase
from hbcore.engine.membership.peer import Path, PeerView
from hbcore.engine.operator import planner
from hbcore.engine.operator.overrides import RuleBook
from hbcore.engine.policy import delayed_takeover, fencing, majority, two_node
from hbcore.engine.policy.constraints import Related
from hbcore.engine.policy.two_node_table import Peer
from hbcore.engine.state import OwnFiles, PulseTold, World
from hbcore.model.commands import Order, Plan
from hbcore.model.config import SECOND, ClusterConfig, GroupDef
from hbcore.model.effects import Announce, Effect, Gone, Hold, Note, Persist, Stored, StoredGroup
from hbcore.model.events import (
    Abandoned,
    Answered,
    Asked,
    Calm,
    Done,
    Event,
    Heard,
    Listened,
    Persisted,
    Probed,
    Seen,
    Stirred,
    Tick,
)
from hbcore.model.heartbeat import NodeReport, Verdict
from hbcore.model.timing import lease_of

ROUNDS = 6  # evaluations that may follow from one event before it must have settled
OWN = (Done, Seen, Probed)  # events that are about some groups only
ROUTINE = (
    *OWN,
    Heard,
    Answered,
    Listened,
    Calm,
    Stirred,
    Tick,
    Persisted,
)  # what they bring for all groups stands in rest.scene
REPEAT_NS = SECOND  # pulse hears the report again so often: it is also this daemon's sign of life
OWNER_PROBE_NS = 2 * SECOND  # how often an owner asks whether anybody else has its address
HEALTHY_PROBE_NS = 10 * SECOND  # how often the other one asks whether it could see the owner's address at all
ASKED_A_SECOND = 10  # addresses, where nothing is wrong
UNABLE_DEADTIMES = 4  # as seldom asks who may not start it: a question holds a rival back for one


class Engine:
    """`born_ns`: when this node's pulse began to listen; `heard_ns`: when it last heard the peer (0 = never);
    `asked_ns`: as in pings.Pings.

    `resumed`: this is a new daemon under a pulse that went on, so a failed start is remembered and nothing is new.
    """

    def __init__(
        self, config: ClusterConfig, me: str, stored: Stored, now_ns: int, *,
        born_ns: int = 0, heard_ns: int = 0, asked_ns: Mapping[str, int] | None = None, resumed: bool = False,
        version: str = "", votes: Mapping[int, int] | None = None,
        heard_of: Mapping[int, tuple[int, bool]] | None = None,
    ) -> None:  # fmt: skip
        lease = lease_of(config.timing)
        paths = {link.name: Path(link.name, link.media.value) for link in config.links}
        peers = {
            name: PeerView(name, config.timing, lease, born_ns or now_ns, deepcopy(paths), heard_ns, began_ns=now_ns)
            for name in config.others_of(me)
        }
        for number, (silent_from_ns, left) in (heard_of or {}).items():
            peers[config.name_of(number)].resume(silent_from_ns, left=left)
        if not config.quorate:
            peers[config.peer_of(me)].remember(stored.peer_macs, stored.peer_bases)
        kept = {one.name: one for one in stored.groups}
        groups = {}
        for definition in config.groups:
            group = Group.of(definition, lease.deadtime_ns)
            group.restore(kept.get(definition.name, StoredGroup(definition.name)), resumed=resumed)
            group.cleared = max(
                (r.version for r in stored.rules if (r.kind, r.subject) == ("clear", group.name)), default=0
            )
            groups[definition.name] = group
        self.world = World(
            me, config, lease, peers, groups, RuleBook(stored.rules), OwnFiles(config.digest()),
            Related.of(config.groups), PulseTold(answered=dict(asked_ns or {})), former_macs=stored.own_macs,
            version=version,
        )  # fmt: skip
        for name in config.pings:
            self.world.ask(name, now_ns)
        self.tickets: dict[int, planner.Ticket] = {}
        self.generation = 0
        self._stored = stored
        self._persisted = 0  # number of the last Persist that was carried out
        self._ops = 0
        self._probes = 0
        self._said: NodeReport | None = None
        self._said_ns = 0
        self._hold = Hold(())
        self._gone = False
        for group in groups.values():
            group.ballot.forget_unlisted(config.nodes)
        self._peers_were = {name: peer.state(now_ns) for name, peer in peers.items()}
        if config.quorate:
            self._adopt(votes or {}, now_ns, resumed=resumed)
        self._deadline_ns = now_ns
        self._look_anew()

    def _look_anew(self) -> None:
        """What is only kept to spare looks. The next step looks at every group."""
        self._scene: object = None
        self._shape: object = None
        self._shapes: dict[str, object] = {}
        self._views: dict[str, node_report.View] = {}

    def checkpoint(self) -> Checkpoint:
        """All that it decides by, so that another engine can go on from here. Both look at every group then. To be
        written down at once: it changes with the next step.
        """
        self._scene = None
        return Checkpoint(
            self.world, self._stored, self._persisted, self._ops, self._probes, self._said, self._said_ns, self._hold,
            self._gone, self._peers_were, self._deadline_ns,
        )  # fmt: skip

    @classmethod
    def resume(cls, kept: Checkpoint) -> Engine:
        """It decides as the one that the checkpoint is of."""
        engine = cls.__new__(cls)
        engine.world = kept.world
        for group in engine.world.groups.values():
            group.sequence.notes = group.notes
        engine.tickets, engine.generation = {}, 0
        engine._stored, engine._persisted = kept.stored, kept.persisted
        engine._ops, engine._probes = kept.ops, kept.probes
        engine._said, engine._said_ns, engine._hold = kept.said, kept.said_ns, kept.hold
        engine._gone, engine._peers_were, engine._deadline_ns = kept.gone, kept.peers_were, kept.deadline_ns
        engine._look_anew()
        return engine

    def _adopt(self, votes: Mapping[int, int], now_ns: int, *, resumed: bool) -> None:
        """Go on with the votes that pulse says all the time. An earlier life of pulse may have given others."""
        world = self.world
        world.presence.mute_until_ns = min(peer.born_ns for peer in world.peers.values()) + world.lease.deadtime_ns
        for group in world.groups.values():
            if vote := votes.get(group.number):
                group.ballot.give(world.config.name_of(vote - 1), now_ns - 1)  # it predates every event of this engine
            # A server that was reconfigured as a witness may still run the groups that it held.
            if world.is_witness and not group.right.mine and group.ballot.vote != world.me:
                group.sequence.skip_probe()
            if not resumed and not group.light:  # ownership ends with hbcored: the node may have been fenced since
                group.right.lose(group.right.epoch)

    # -- the funnel ----------------------------------------------------------------------------------------------------

    def step(self, now_ns: int, *events: Event) -> list[Effect]:
        """Take what happened; return what is to be done, in order.

        All that waits is given at once: nobody is judged before everything queued was read, or a daemon that
        was stopped for a while would call a peer lost on the oldest of its beats.
        """
        out: list[Effect] = []
        self.world.refresh(now_ns)
        if now_ns - self._deadline_ns > self.world.lease.deadtime_ns // 2:  # this daemon was stopped, and not told yet
            event_handlers.lengthen(self.world, self._deadline_ns, now_ns)
        named: set[str] = set()
        for event in events:
            named |= self._named(event)
            self._take(now_ns, event, out)
        awake, concerned = self._to_look_at(events, named, now_ns)
        if self.world.pulse.stands_still(now_ns, self.world.lease.lease_ns):
            event_handlers.lengthen(self.world, self.world.pulse.listened_ns, now_ns)
        else:
            self._judge(awake, concerned, now_ns, out)
            out += fencing.orders(self.world, now_ns)
        self._tell_pulse(awake, now_ns, out)
        self._leave(now_ns, out)
        self._note_peers(now_ns)
        self._notes(out)
        planner.settle(self.world, self.tickets, now_ns)
        self._publish(awake, now_ns)
        self._deadline_ns = self._next(now_ns)
        return out

    def _to_look_at(self, events: Sequence[Event], named: set[str], now_ns: int) -> tuple[list[Group], list[Group]]:
        """The groups that are not at rest, or that an event names; and those of them about which something has to be
        decided now. The result of one group's own operation is news for that group alone.

        Where the scene of all groups changed, or something else than the routine happened, no group rests any more.
        """
        scene = idle_groups.scene(self.world, now_ns)
        if scene != self._scene or not all(isinstance(event, ROUTINE) for event in events):
            self._scene = scene
            planner.obey_clears(self.world, now_ns)
            for group in self.world.groups.values():
                group.rests_until_ns = 0
        awake = self._awake(named, now_ns)
        if all(isinstance(event, OWN) for event in events):
            return awake, [group for group in awake if group.name in named]
        return awake, awake

    def _awake(self, named: set[str], now_ns: int) -> list[Group]:
        return [g for name, g in self.world.groups.items() if name in named or now_ns >= g.rests_until_ns]

    def _judge(self, awake: list[Group], concerned: list[Group], now_ns: int, out: list[Effect]) -> None:
        """Decide about the groups that something is news for, until nothing follows from it any more."""
        rounds = ROUNDS if awake or not self.world.groups else 0  # a node without groups has its rules to keep, too
        for _ in range(rounds):
            before = _signature(awake)
            for group in concerned:
                delayed_takeover.watch(self.world, group, now_ns)
                (majority if self.world.quorate else two_node).evaluate(self.world, group, now_ns)
            self._persist(now_ns, out)
            self._advance(awake, now_ns, out)
            if _signature(awake) == before:
                break
        turn_ns = len(self.world.addresses) * SECOND // ASKED_A_SECOND if awake else 0
        probes_due = {group.name: self._probe(group, turn_ns, now_ns, out) for group in awake}
        for group in concerned:  # an owner that cannot renew asks nothing: it would hold the other node back
            self._rest(group, now_ns, probes_due[group.name])

    def _rest(self, group: Group, now_ns: int, probe_due_ns: int) -> None:
        group.rests_until_ns = idle_groups.until_ns(self.world, group, now_ns, probe_due_ns)

    def _named(self, event: Event) -> set[str]:
        """The groups that an event is about: the results of one operation or probe are news for its own only, and what
        somebody says of an address for those that have it.
        """
        groups = self.world.groups
        match event:
            case Done(op):
                return {name for name, g in groups.items() if any(one.op == op for one in g.sequence.resources)}
            case Seen(_, ip):
                return {name for name, g in groups.items() if ip in g.probing.ips}
            case Probed(probe):
                return {name for name, g in groups.items() if g.probing.asked == probe}
            case _:
                return set()

    @property
    def definitions(self) -> tuple[GroupDef, ...]:
        """What the groups run by here now; the host is looked at, guarded and refreshed by these. None of a witness."""
        return () if self.world.is_witness else tuple(group.definition for group in self.world.groups.values())

    def next_deadline(self) -> int:
        """When to send a Tick at the latest (ns)."""
        return self._deadline_ns

    def concerns(self, seen: Seen) -> bool:
        """Who need not know of it need not be woken."""
        return event_handlers.concerns(self.world, seen)

    def plan(self, now_ns: int, order: Order) -> Plan:
        """What an order would do now; nothing changes."""
        self.world.refresh(now_ns)
        return planner.plan(self.world, order, now_ns)

    def _take(self, now_ns: int, event: Event, out: list[Effect]) -> None:
        match event:
            case Persisted(number, error):
                self._persisted = max(self._persisted, number)
                if not error:
                    self.world.kept = max(self.world.kept, number)
                if error:
                    self.world.notes.append(Note("persist-failed", (("error", error),), "error", "failure"))
            case Abandoned():
                self._hold = Hold(())  # pulse dropped all leases: what this node holds has to be said again
                out.extend(event_handlers.record(self.world, event, now_ns))
            case Asked():
                planner.run(self.world, self.tickets, event, now_ns)
            case _:
                out.extend(event_handlers.record(self.world, event, now_ns))

    # -- effects -------------------------------------------------------------------------------------------------------

    def _persist(self, now_ns: int, out: list[Effect]) -> None:
        """Write what changed; whoever waits for the disk waits for this number."""
        world, stored = self.world, self.world.stored()
        rights = [group.right for group in world.groups.values()]
        waits = [max(r.start_after, r.release_after) for r in rights] + [g.ballot.after for g in world.groups.values()]
        if stored != self._stored or max(waits, default=0) > world.persists:
            self._stored = stored
            world.persists += 1
            out.append(Persist(world.persists, stored))
        for right in rights:
            right.may_tell(self._persisted, now_ns)

    def _advance(self, awake: list[Group], now_ns: int, out: list[Effect]) -> None:
        not_after_ns = now_ns + self.world.lease.lease_ns
        for group in awake:
            may_start = group.right.may_start(self._persisted, now_ns)
            runs = group.sequence.advance(now_ns, self._ops + 1, may_start=may_start, not_after_ns=not_after_ns)
            self._ops += len(runs)
            out.extend(runs)
            if group.name in self.world.announce:
                self.world.announce.discard(group.name)
                out.extend(Announce(group.facts.device, ip) for ip in group.probing.ips)

    def _probe(self, group: Group, turn_ns: int, now_ns: int, out: list[Effect]) -> int:
        """Ask who has its addresses while the peer is not heard in time; now and then while it is, to know that probing
        works. When it is due next, 0 = that depends on others. `turn_ns`: how long it takes to ask for all addresses of
        all groups, where nothing is wrong.
        """
        world, lease, probing = self.world, self.world.lease, group.probing
        if world.quorate:
            return self._look_for_strangers(group, turn_ns, now_ns, out)
        if self._mute(group, now_ns):
            return 0
        suspect = world.peer.state(now_ns) is not Peer.TWO_WAY or world.peer.late(now_ns)
        at_work = group.owner and group.phase is not Phase.IDLE
        unable = not group.holding and not two_node.may_start(world, group, now_ns)
        calm = self._proved(group, now_ns) if at_work else unable or not suspect
        pace_ns = OWNER_PROBE_NS if group.owner else HEALTHY_PROBE_NS
        if unable:  # it would hold back a claim of the other with each question
            pace_ns = max(pace_ns, UNABLE_DEADTIMES * lease.deadtime_ns)
        if calm:  # each question goes to all machines of the network
            pace_ns = max(pace_ns, turn_ns)
        if not calm and not suspect:
            pace_ns = lease.lease_ns // 2  # a spare proof for the lease, should a beat or two get lost
        due_ns = probing.round_begun_ns + pace_ns
        due_ns -= due_ns % SECOND if calm else 0  # along with all else that is done now and then
        if (calm or not suspect) and now_ns < due_ns:
            return due_ns
        probe = probing.request(
            now_ns, self._probes + 1, group.facts.device, group.facts.source, world.peer_bases, world.cluster_macs,
            neighbours=not self._proved(group, now_ns), calm=calm and group.owner,
        )  # fmt: skip
        if probe is not None:
            self._probes += 1
            out.append(probe)
        return probing.due_ns

    def _look_for_strangers(self, group: Group, turn_ns: int, now_ns: int, out: list[Effect]) -> int:
        """Where a majority decides, an owner asks now and then whether a foreign machine has its addresses."""
        world, probing = self.world, group.probing
        if not group.owner or group.phase is not Phase.RUNNING:
            return 0
        due_ns = probing.round_begun_ns + max(OWNER_PROBE_NS, turn_ns)
        if now_ns < due_ns:
            return due_ns
        facts = group.facts
        if probe := probing.request(
            now_ns, self._probes + 1, facts.device, facts.source, (), world.cluster_macs, neighbours=False, calm=True
        ):
            self._probes += 1
            out.append(probe)
        return probing.due_ns

    def _mute(self, group: Group, now_ns: int) -> bool:
        """It may not claim: it just released, or its control has not answered for long. A silence would prove nothing,
        and who asks looks like a rival.
        """
        if group.owner or group.holding:
            return False
        if now_ns < group.right.left_until_ns:
            return True
        control = self.world.controls.get(group.facts.control)
        if control is None or control.verdict(now_ns) is not Verdict.NO:
            return False
        return now_ns - control.silent_from_ns >= 2 * self.world.lease.deadtime_ns

    def _proved(self, group: Group, now_ns: int) -> bool:
        """A control that answers is proof enough; with one answer late, others are asked in time."""
        control = self.world.controls.get(group.facts.control)
        return control is None or now_ns < control.late_at_ns(heard=not self.world.peer.late(now_ns))

    def _tell_pulse(self, awake: list[Group], now_ns: int, out: list[Effect]) -> None:
        world = self.world
        for group in awake:
            self._views[group.name] = node_report.view(world, group, now_ns)
        due = now_ns >= self._say_again_ns()
        if not awake and not due and world.groups:
            return
        hold = node_report.hold(self._views.values())
        if hold != self._hold:
            self._hold = hold
            out.append(hold)
        say, said = node_report.say(world, self._views.values(), now_ns), self._said
        if due or say.report != said:
            urgent = said is None or node_report.weighty(say.report) != node_report.weighty(said)
            self._said, self._said_ns = say.report, now_ns
            out.append(replace(say, urgent=urgent))

    def _say_again_ns(self) -> int:
        """At full seconds, as all that is done now and then (hbcore/host/timer_alignment.py)."""
        return (self._said_ns // REPEAT_NS + 1) * REPEAT_NS

    def _leave(self, now_ns: int, out: list[Effect]) -> None:
        world = self.world
        if not world.presence.leaving or self._gone:
            return
        groups = [g for g in world.groups.values() if g.phase is not Phase.BLOCKED]
        if any(g.phase is not Phase.IDLE or g.sequence.busy or g.right.release_after or g.owner for g in groups):
            return
        self._gone = True
        clean = len(groups) == len(world.groups)
        world.presence.left = clean
        self._tell_pulse(list(world.groups.values()), now_ns, out)
        out.append(Gone(clean))

    def _note_peers(self, now_ns: int) -> None:
        """Say it when another node is heard otherwise than before."""
        for name, peer in self.world.peers.items():
            state = peer.state(now_ns)
            if state is self._peers_were[name] or (state is Peer.ONE_WAY and not peer.does_not_hear_us(now_ns)):
                continue
            code, severity = PEER_NOTES[state]
            if state is Peer.LOST and not peer.heard_ns:
                code = "peer-not-met-of-many" if self.world.quorate else "peer-not-met"
            self.world.notes.append(Note(code, (("node", name),), severity, "node", name))
            self._peers_were[name] = state

    def _notes(self, out: list[Effect]) -> None:
        out.extend(self.world.notes)
        self.world.notes.clear()
        for group in self.world.groups.values():
            if group.notes.waiting:
                out.extend(group.notes.taken())

    # -- when and what changed -----------------------------------------------------------------------------------------

    def _publish(self, awake: list[Group], now_ns: int) -> None:
        """The generation moves when anything a plan could depend on moved."""
        world = self.world
        shape = (
            [(peer.state(now_ns), peer.report.mode) for peer in world.peers.values()],
            world.mode(), world.book.digest(), world.files.differ,
        )  # fmt: skip
        shapes = {g.name: _shape(world, g, now_ns) for g in awake}
        if shape != self._shape or any(self._shapes.get(name) != one for name, one in shapes.items()):
            self._shape = shape
            self._shapes |= shapes
            self.generation += 1

    def _next(self, now_ns: int) -> int:
        """Silence makes the next decision, or a group that is not at rest, or one whose rest is over."""
        world, lease = self.world, self.world.lease
        calm_nodes, calm_pings = world.calm_about(now_ns)
        peers = [peer for name, peer in world.peers.items() if name not in calm_nodes]
        heard = all(not peer.late(now_ns) for peer in peers)
        times = [
            at for peer in peers
            for at in (peer.lost_at_ns(), peer.heard_ns + 2 * lease.keepalive_ns, peer.two_way_ns + lease.lease_ns)
        ]  # fmt: skip
        times += [
            at
            for one in world.controls.values()
            if one.name not in calm_pings
            for at in (one.late_at_ns(heard=heard), one.asked_ns + lease.lease_ns + 1)
        ]
        times.append(self._say_again_ns())
        if world.pulse.calm is not None:
            times.append(world.pulse.calm_until_ns)
        for group in world.groups.values():
            if group.rests_until_ns > now_ns:
                times.append(group.rests_until_ns)
                continue
            times.append(now_ns + lease.keepalive_ns)
            if group.phase is Phase.CLAIMING:
                times.append(group.claim.begun_ns + lease.claim_ns)
            times += (group.sequence.next_ns(), group.probing.next_ns)
        return max(min(at for at in times if at > now_ns), now_ns + 1_000_000)


def _signature(groups: list[Group]) -> object:
    return [
        (g.phase, g.right.epoch, g.right.mine, g.right.confirmed, g.right.release_after, g.right.start_after,
         g.right.released, g.ballot.vote, g.ballot.since_ns, [(one.op, one.state) for one in g.sequence.resources])
        for g in groups
    ]  # fmt: skip


def _shape(world: World, group: Group, now_ns: int) -> object:
    """What a plan about the group could depend on."""
    return (
        group.phase, group.owner, group.right.epoch, group.sequence.failed, group.failback.manual, group.row,
        [world.cannot(node, group, now_ns) for node in world.peers],
    )  # fmt: skip


PEER_NOTES = {
    Peer.TWO_WAY: ("peer-two-way", "info"),
    Peer.ONE_WAY: ("peer-one-way", "warning"),
    Peer.LOST: ("peer-lost", "error"),
    Peer.BYE: ("peer-left-cleanly", "info"),
    Peer.NEVER: ("peer-never", "info"),
}
