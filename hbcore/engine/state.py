"""State of one node's engine: configuration, peers, connectivity, groups and operator overrides.

`World` holds the state and answers questions about it, such as whether this node or a peer may run a group, and what
the inputs of the decision table are. Queries never change the state, and decisions are made in `hbcore.engine.policy`.
The small records before it are its parts that describe this node.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from dataclasses import dataclass, field
from itertools import chain, takewhile

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.groups.blockers import Obstacle
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import Phase
from hbcore.engine.membership.connectivity import Control
from hbcore.engine.membership.peer import PeerView, Rival
from hbcore.engine.operator.overrides import RuleBook
from hbcore.engine.policy import constraints
from hbcore.engine.policy.constraints import Related
from hbcore.engine.policy.two_node_table import Inputs, Peer, Vip
from hbcore.model.config import MS, SECOND, ClusterConfig, GroupDef
from hbcore.model.effects import Note, Stored
from hbcore.model.events import Calm, Stirred
from hbcore.model.heartbeat import GroupReport, Mode, Service, Stand, State, Verdict
from hbcore.model.timing import RESET_NS, LeaseTiming

OTHER_LIST_NS = 5 * SECOND

CALM_NS = 1500 * MS  # so long Calm is believed; pulse says it again each second

NEIGHBOUR_FRESH_NS = 400 * MS  # four rounds
CARDS_KEPT = 16  # of this node, remembered over restarts

HEARD = (Peer.TWO_WAY, Peer.ONE_WAY)
ACTIVE_STATES = (State.STARTING, State.STARTED, State.STOPPING, State.BLOCKED)
UNHEARD = {Peer.BYE: Obstacle.PEER_LEFT, Peer.LOST: Obstacle.PEER_LOST}


class OwnFiles(Struct):
    """`digest`: of those in use; `next_digest`: of those by which this node is ready to go on, 0 = there are none.
    `differ`: another node uses others. `other_list_ns`: when a machine with our key, and another list of nodes, was
    last heard of.
    """

    digest: int
    next_digest: int = 0
    differ: bool = False
    other_list_ns: int = 0

    def other_list(self, now_ns: int) -> bool:
        return self.other_list_ns > 0 and now_ns - self.other_list_ns <= OTHER_LIST_NS


class Presence(Struct):
    """`leaving`: hbcored was told to end; `left`: all has stopped. `namesake_ns`: when another machine of this node's
    name last took part; `refused`: that one was there before this one (events.Namesake). `mute_until_ns`: so long this
    node gives no vote, since an earlier life of it may have given one.
    """

    leaving: bool = False
    left: bool = False
    refused: bool = False
    namesake_ns: int = 0
    mute_until_ns: int = 0

    def has_namesake(self, now_ns: int, deadtime_ns: int) -> bool:
        return self.refused or (bool(self.namesake_ns) and now_ns - self.namesake_ns <= deadtime_ns)


class PulseTold(Struct):
    """`guard`: why the kernel does not guard the addresses here, "" where it does (events.Guarded); `watchdog`: why the
    machine's watchdog does not run, likewise. `listened_ns`: up to when it is known to have listened, 0 where it never
    said. `calm`: it tells no heartbeat, since all goes on. `answered`: when it sent the newest request that each ping
    node answered, as it was when this daemon came (pings.Pings).
    """

    guard: str = "unknown"
    watchdog: str = "none"
    listened_ns: int = 0
    calm: Calm | None = None
    answered: dict[str, int] = msgspec.field(default_factory=dict)

    def listened(self, at_ns: int) -> None:
        self.listened_ns = max(self.listened_ns, at_ns)

    def stands_still(self, now_ns: int, lease_ns: int) -> bool:
        """Silence says nothing then, and no lease is kept for what would be begun."""
        return self.listened_ns > 0 and now_ns - self.listened_ns > lease_ns

    @property
    def calm_until_ns(self) -> int:
        """0 where it tells all."""
        return 0 if self.calm is None else self.calm.at_ns + CALM_NS


@dataclass(slots=True)
class World:
    """`wall_ns`: what to add to the engine's time to get unix time. `former_macs`: this node's cards in earlier lives,
    as stored. `persists`: number of the last Persist that was asked for; `kept`: of the last one that the disk took.
    """

    me: str
    config: ClusterConfig
    lease: LeaseTiming
    peers: dict[str, PeerView]  # every other node, by name
    groups: dict[str, Group]
    book: RuleBook
    files: OwnFiles
    related: Related
    pulse: PulseTold
    presence: Presence = field(default_factory=Presence)
    controls: dict[str, Control] = field(default_factory=dict)
    services: tuple[Service, ...] = ()
    former_macs: tuple[bytes, ...] = ()
    wall_ns: int = 0
    announce: set[str] = field(default_factory=set)
    notes: list[Note] = field(default_factory=list)
    version: str = ""
    persists: int = 0
    kept: int = 0

    @property
    def peer(self) -> PeerView:
        """The other node of a pair."""
        (peer,) = self.peers.values()
        return peer

    @property
    def peer_macs(self) -> tuple[bytes, ...]:
        return tuple(mac for peer in self.peers.values() for mac in peer.macs)

    @property
    def peer_bases(self) -> tuple[str, ...]:
        return tuple(ip for peer in self.peers.values() for ip in peer.bases)

    @property
    def quorate(self) -> bool:
        return self.config.quorate

    @property
    def is_witness(self) -> bool:
        return self.me in self.config.witness

    @property
    def majority(self) -> int:
        """Votes that are more than half of all."""
        return len(self.config.nodes) // 2 + 1

    def vote_for(self, node: str) -> int:
        """As heartbeats say it; 0 = for nobody."""
        return sorted(self.config.nodes).index(node) + 1 if node else 0

    def rank(self, group: Group) -> list[str]:
        """The nodes that may run the group, the best placed first; every node has the same list."""
        pinned = self.pin(group.name)
        return sorted(group.definition.prefer, key=lambda node: node != pinned)

    @property
    def ranked(self) -> list[GroupDef]:
        """All groups, `prefer` as in `rank`."""
        return [replace(group.definition, prefer=tuple(self.rank(group))) for group in self.groups.values()]

    def is_before(self, group: Group, node: str) -> bool:
        """That one is better placed than this node."""
        rank = self.rank(group)
        return node in rank and (self.me not in rank or rank.index(node) < rank.index(self.me))

    def is_off(self, peer: PeerView, life: int = 0) -> bool:
        """It was proved that this life of its machine is over, and the one that was heard last."""
        proof = self.book.value("off", peer.name)
        return proof.isdecimal() and int(proof) >= max(life, peer.incarnation, 1)

    def is_down(self, peer: PeerView, group: Group, now_ns: int, life: int = 0) -> bool:
        """True if a silent node cannot be running the exclusive group: it is fenced, or its watchdog has reset it."""
        if peer.state(now_ns) not in (Peer.LOST, Peer.NEVER):
            return False
        theirs = peer.says_of(group.number)
        reset = theirs is not None and theirs.armed and now_ns - peer.lost_at_ns() >= RESET_NS
        return reset or self.is_off(peer, life)

    def active_nodes(self, group: Group, now_ns: int) -> list[str]:
        """Return the other nodes whose last report shows resources of the group as active, and that are not down."""
        return [
            name
            for name, theirs in self.said_of(group).items()
            if theirs.state in ACTIVE_STATES and not self.is_down(self.peers[name], group, now_ns)
        ]

    def unprobed_nodes(self, group: Group, now_ns: int) -> list[str]:
        """Return the other servers that have not established whether the group runs there, and that are not down.

        A server whose probe is pending, has failed or hangs counts. So does a live one that has not loaded the group
        yet, and, until initdead has passed, one that has not been heard.
        """
        nodes = []
        for name, peer in self.peers.items():
            theirs = peer.says_of(group.number)
            if theirs is not None:
                unknown = theirs.state is State.UNKNOWN
            else:
                unknown = peer.state(now_ns) not in UNHEARD and name not in self.config.witness
            if unknown and not self.is_down(peer, group, now_ns):
                nodes.append(name)
        return nodes

    def nodes_not_stopped(self, group: Group, now_ns: int) -> list[str]:
        """Return the other nodes on which an exclusive group is not known to be stopped; none for other groups."""
        return [] if group.light else [*self.active_nodes(group, now_ns), *self.unprobed_nodes(group, now_ns)]

    def present_life(self, peer: PeerView, now_ns: int) -> int:
        """What a proof that this machine is off now has to name. A node that started since it was lost knows of its
        lives only what votes say, and that each one is numbered by the time at which it began.
        """
        voted = [group.ballot.life for group in self.groups.values() if group.ballot.vote == peer.name]
        return max(peer.incarnation or self.unix_s(now_ns), *voted, 1)

    def missed(self, peer: PeerView, now_ns: int) -> bool:
        """A majority of the nodes does not hear it, this one included."""
        others = [one for one in self.peers.values() if one is not peer and one.state(now_ns) is Peer.TWO_WAY]
        number = self.vote_for(peer.name) - 1
        deaf = sum(one.hears_ns(number) >= self.lease.deadtime_ns for one in others)
        return peer.state(now_ns) is Peer.LOST and 1 + deaf >= self.majority

    def next_epoch(self, group: Group) -> int:
        """Above all that any node knows."""
        known = [theirs.epoch for theirs in self.said_of(group).values()]
        return max(known, default=0) + 1 if max(known, default=0) >= group.right.epoch else group.right.epoch + 1

    def said_of(self, group: Group) -> dict[str, GroupReport]:
        """What each other node said of it last, by node; without those that said nothing."""
        said = {name: peer.says_of(group.number) for name, peer in self.peers.items()}
        return {name: theirs for name, theirs in said.items() if theirs is not None}

    def doubted(self, node: str, group: Group) -> bool:
        """A start failed there before that node was restarted: it may take over, but no group returns by itself."""
        if node == self.me:
            return group.sequence.doubted
        theirs = self.peers[node].says_of(group.number)
        return theirs is not None and theirs.doubted

    def rival(self, group: Group) -> Rival:
        """What the other node of a pair says of the group, over time."""
        return self.peer.rival(group.number)

    @property
    def next_persist(self) -> int:
        """Number of the Persist that has what changes in this step."""
        return self.persists + 1

    # -- what pulse does not tell, since all goes on -------------------------------------------------------------------

    def refresh(self, now_ns: int) -> None:
        """Who is heard in time was heard just now, as far as this can matter."""
        calm = self.pulse.calm
        if calm is None:
            return
        at_ns = min(now_ns, self.pulse.calm_until_ns)
        self.pulse.listened(at_ns)
        for node, link in calm.links:
            self.peers[self.config.name_of(node)].goes_on(link, at_ns)
        for ping in calm.pings:
            if control := self.controls.get(ping):
                control.goes_on(at_ns)

    def stirred(self, truth: Stirred) -> None:
        """It is over: from now on the true times count."""
        self.pulse.calm = None
        for node, heard_ns, echo_ns in truth.heard:
            self.peers[self.config.name_of(node)].was_heard(heard_ns, echo_ns)
        for ping, asked_ns in truth.asked:
            if control := self.controls.get(ping):
                control.asked_ns = asked_ns

    def calm_about(self, now_ns: int) -> tuple[frozenset[str], frozenset[str]]:
        """The nodes and ping nodes of which pulse would tell it if they fell silent."""
        calm = self.pulse.calm
        if calm is None or now_ns >= self.pulse.calm_until_ns:
            return frozenset(), frozenset()
        return frozenset(self.config.name_of(node) for node, _ in calm.links), frozenset(calm.pings)

    def unix_s(self, now_ns: int) -> int:
        return (now_ns + self.wall_ns) // SECOND

    @property
    def addresses(self) -> list[str]:
        """Of all groups."""
        return [ip for group in self.groups.values() for ip in group.probing.ips]

    @property
    def own_macs(self) -> tuple[bytes, ...]:
        return tuple(s.mac for s in self.services)

    @property
    def cluster_macs(self) -> tuple[bytes, ...]:
        """Whoever answers from one of these is of this cluster; () = the peer's were never learned. A card that was
        this node's in an earlier life and answers now is in the machine that this one is a copy of (decision 14).
        """
        own = self.own_macs
        gone = tuple(mac for mac in self.former_macs if mac not in own)
        return (*self.peer_macs, *gone) if self.peer_macs else ()

    def mode(self) -> Mode:
        if self.presence.refused:
            return Mode.REFUSED
        if self.presence.left:
            return Mode.BYE
        if self.presence.leaving:
            return Mode.LEAVING
        if all(g.phase is Phase.PROBING for g in self.groups.values()):
            return Mode.JOINING  # later, what is not known says so group by group
        return Mode.STANDBY if self.standby(self.me) else Mode.ONLINE

    def standby(self, node: str) -> bool:
        return self.book.value("mode", node) == "standby"

    def wanted(self, group: str) -> bool:
        return self.book.value("run", group) != "stopped"

    def pin(self, group: str) -> str:
        return self.book.value("pin", group)

    def home(self, group: Group) -> str:
        return group.definition.prefer[0]

    def preferred(self, group: Group) -> bool:
        return self.home(group) == self.me

    def ask(self, name: str, now_ns: int) -> None:
        """Begin to ask this control. Its last answer is known from pulse; that it is steady has yet to be seen."""
        asked_ns = self.pulse.answered.get(name, 0)
        self.controls[name] = Control(name, self.lease, now_ns, asked_ns, steady_from_ns=now_ns)

    def verdict(self, group: Group, now_ns: int) -> Verdict:
        control = self.controls.get(group.facts.control)
        return Verdict.NONE if control is None else control.verdict(now_ns)

    def mismatch(self, group: Group) -> bool:
        """Another node's definition of the group is another one (or it has none)."""
        return any(differs(peer, group) for peer in self.peers.values())

    # -- who could run it ----------------------------------------------------------------------------------------------

    def cannot(self, node: str, group: Group, now_ns: int, but: Container[str] = ()) -> str:
        """Code of what keeps the group from running on that node, "" = nothing. `but`: these do not count."""
        found = chain(self._obstacles(node, group, now_ns), self._related(node, group, now_ns))
        return next((code for code in found if code not in but), "")

    def cannot_here(self, group: Group, now_ns: int, but: Container[str] = ()) -> str:
        return self.cannot(self.me, group, now_ns, but)

    def cannot_peer(self, group: Group, now_ns: int, but: Container[str] = ()) -> str:
        """Of a pair: the other node."""
        return self.cannot(self.peer.name, group, now_ns, but)

    def _obstacles(self, node: str, group: Group, now_ns: int) -> Iterator[str]:
        """All but relations to other groups."""
        here = node == self.me
        return self._obstacles_here(group, now_ns) if here else self._obstacles_there(self.peers[node], group, now_ns)

    def _related(self, node: str, group: Group, now_ns: int) -> Iterator[str]:
        """What relations to other groups say against that node."""
        return constraints.obstacles(
            group.definition, node, lambda name: self.node_of(name, now_ns),
            lambda one: not any(self._obstacles(one, group, now_ns)),
        )  # fmt: skip

    def free_first(self, nodes: list[str], group: Group, now_ns: int) -> list[str]:
        """The same nodes; those come last where a group runs that keeps apart from this one, or it from that."""
        taken = {self.node_of(other, now_ns) for other in self.related.apart.get(group.name, ())}
        return sorted(nodes, key=lambda node: node in taken)

    def ahead(self, group: Group, now_ns: int) -> list[str]:
        """The nodes that are to have this group rather than this one, the best placed first."""
        order = self.free_first(self.rank(group), group, now_ns)
        return list(takewhile(lambda node: node != self.me, order))

    def node_of(self, name: str, now_ns: int) -> str:
        """Return the heard node that has started this group; "" if there is none.

        A node can hold a group without having started it: `planner.whereabouts` tells who holds it.
        """
        group = self.groups[name]
        if group.phase in (Phase.RUNNING, Phase.MENDING):
            return self.me
        for node, theirs in self.said_of(group).items():
            runs = theirs.stand is Stand.HOLDS and theirs.state is State.STARTED
            if runs and self.peers[node].state(now_ns) in HEARD:
                return node
        return ""

    def _obstacles_here(self, group: Group, now_ns: int) -> Iterator[str]:
        if self.me not in group.definition.prefer:
            yield Obstacle.WITNESS
        if self.presence.has_namesake(now_ns, self.lease.deadtime_ns):
            yield Obstacle.NAMESAKE
        if self.presence.leaving:
            yield Obstacle.LEAVING
        if not self.wanted(group.name):
            yield Obstacle.STOPPED
        if self.standby(self.me):
            yield Obstacle.STANDBY_HERE
        if group.sequence.failed:
            yield Obstacle.FAILED_HERE
        if group.facts.problem:
            yield group.facts.problem
        if group.waits:
            yield Obstacle.RESERVED
        if group.ballot.unlisted:
            yield Obstacle.UNLISTED
        if self.mismatch(group) and group.agreed is None:
            yield Obstacle.DIFFERS
        if self.quorate and self._cut_off(group, now_ns):
            yield Obstacle.CUT_OFF
        if self.quorate and not group.light and not group.owner:
            vote = group.ballot.vote  # that node is the expected owner, which stops the group before a move
            if any(node != vote for node in self.unprobed_nodes(group, now_ns)):
                yield Obstacle.UNPROBED
            if vote and any(node != vote for node in self.active_nodes(group, now_ns)):
                yield Obstacle.ACTIVE_ELSEWHERE

    def _cut_off(self, group: Group, now_ns: int) -> bool:
        """Another node that could run the group reaches its ping node or gateway, and this one does not."""
        control = self.controls.get(group.facts.control)
        return control is not None and control.peer_alone(now_ns) and any(
            theirs.control is Verdict.OK and not any(self._obstacles(name, group, now_ns))
            for name, theirs in self.said_of(group).items()
        )  # fmt: skip

    def _obstacles_there(self, peer: PeerView, group: Group, now_ns: int) -> Iterator[str]:
        state = peer.state(now_ns)
        if state is not Peer.TWO_WAY:
            yield UNHEARD.get(state, Obstacle.PEER_ONE_WAY)
        standby = self.standby(peer.name) or peer.report.mode is Mode.STANDBY
        if standby:
            yield Obstacle.PEER_STANDBY
        elif peer.report.mode is not Mode.ONLINE:
            yield Obstacle.PEER_NOT_READY
        theirs = peer.says_of(group.number)
        if theirs is None or differs(peer, group):
            yield Obstacle.DIFFERS
        if theirs is None:
            return
        if theirs.refuses:
            yield Obstacle.PEER_FAILED
        elif not theirs.ready and not standby:
            yield Obstacle.PEER_NOT_READY
        control = self.controls.get(group.facts.control)
        if theirs.control is Verdict.NO and control is not None and (control.ok(now_ns) or control.peer_alone(now_ns)):
            yield Obstacle.PEER_ISOLATED

    # -- the table's inputs --------------------------------------------------------------------------------------------

    def _vip(self, group: Group, now_ns: int) -> Vip:
        """Who has the address and is no node of ours may be one by a newer list: then it is no intruder to be driven
        out (docs/decisions/0022).
        """
        listed = self.files.other_list(now_ns)
        return Vip.FOREIGN if listed and group.probing.foreign_from_ns else group.probing.vip(now_ns)

    def inputs(self, group: Group, now_ns: int) -> Inputs:
        state = self.peer.state(now_ns)
        machine = self._machine(group, now_ns)
        if self.peer.left_long_ago(now_ns) and not group.owner:
            state = Peer.LOST  # then its addresses are asked first; its machine may well answer, but runs nothing
            machine = machine if not group.definition.addresses else False
        theirs = self.peer.says_of(group.number)
        stand = theirs.stand if theirs is not None else Stand.NONE
        epoch = theirs.epoch if theirs is not None else 0
        control = self.controls.get(group.facts.control)
        steady = control is None or control.steady(now_ns)
        return Inputs(
            peer=state,
            control=self.verdict(group, now_ns),
            vip=self._vip(group, now_ns),
            machine=machine,
            light=group.light,
            right=group.right.mine,
            released=self.released(group, now_ns),
            control_steady=steady,
            peer_holds=stand is Stand.HOLDS,
            peer_claims=stand is Stand.CLAIMS,
            claim_knows=epoch >= group.right.epoch,
            peer_outranks=(epoch, not self.preferred(group)) > (group.right.epoch, self.preferred(group)),
            peer_control_beats=self.rival(group).control_beats,
            peer_ready=theirs is not None and theirs.ready and not theirs.refuses,
            base_answers=now_ns - group.probing.machine_asked_ns <= self.lease.lease_ns
            and group.probing.machine_asked_ns > 0,
            neighbour=self.neighbour(group, now_ns),
            settled=group.settled,
            one_way_steady=self.peer.not_two_way_ns(now_ns) >= max(self.lease.deadtime_ns, self.peer.deadtime_ns),
            fenced=self.peer.fenced and state is Peer.LOST,
            fencing=not group.light
            and self.peer.state(now_ns) is Peer.LOST
            and self.peer.name in self.config.fenceable,
            peer_known=bool(self.peer_macs),
            just_released=now_ns < group.right.left_until_ns,
        )

    def network_proved_ns(self, group: Group, now_ns: int) -> int:
        """When it was last asked what proves that the group's network is heard here: control, or in suspension a
        neighbour. A control that may still count as ok (for L) may have been dead since the address fell silent."""
        control = self.controls.get(group.facts.control)
        if control is None:
            return now_ns  # nothing can be asked (H3)
        return max(control.asked_ns, group.probing.neighbour_asked_ns if control.suspended else 0)

    def neighbour(self, group: Group, now_ns: int) -> bool:
        asked = group.probing.neighbour_asked_ns
        return asked > 0 and now_ns - asked <= NEIGHBOUR_FRESH_NS

    def _machine(self, group: Group, now_ns: int) -> bool | None:
        """M. Where a machine cannot be asked (nothing learned of it, no interface) it counts as alive: that only
        withholds. One that answered is alive until it was silent for D, as after a veto.
        """
        probing = group.probing
        if not self.peer_bases or not group.facts.device:
            return True
        if probing.machine_asked_ns and now_ns - probing.machine_asked_ns <= self.lease.deadtime_ns:
            return True
        return probing.machine if probing.fresh(now_ns) else None

    def released(self, group: Group, now_ns: int) -> bool:
        """S2: the peer gave it up with a higher epoch than I know, or left cleanly just now.

        A release is taken where it is surely younger than D: so long its giver does not claim it back
        (ownership.hold_off). One from a slow wire, or that waited while I stood still, is none.
        """
        state = self.peer.state(now_ns)
        if state is Peer.BYE:
            return not group.owner and not self.peer.left_long_ago(now_ns)
        theirs, mine_ns = self.peer.says_of(group.number), self.lease.deadtime_ns
        return (
            state in (Peer.TWO_WAY, Peer.ONE_WAY)
            and now_ns - self.peer.said_after_ns <= min(mine_ns, self.peer.deadtime_ns or mine_ns)
            and theirs is not None
            and theirs.stand is Stand.RELEASED
            and theirs.epoch > group.right.epoch
        )

    def stored(self) -> Stored:
        own = tuple(dict.fromkeys((*self.own_macs, *self.former_macs)))[:CARDS_KEPT]
        groups = tuple(group.stored() for group in self.groups.values())
        return Stored(groups, self.book.all(), self.peer_macs, self.peer_bases, own)


def differs(peer: PeerView, group: Group) -> bool:
    """That node's definition of the group is another one (or it has none)."""
    if not peer.report.groups and not peer.report.config:
        return False
    theirs = peer.says_of(group.number)
    return theirs is None or theirs.digest != group.digest
