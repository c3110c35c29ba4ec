"""The daemon's half of a node's tuple: the engine with all that it knows.

Owns how an Engine is taken apart and put together. Invariant: as codec.py's. Must not know pulse or the kernel.
"""

from __future__ import annotations

from hbcore.engine.engine import Engine
from hbcore.engine.groups.address_probe import Probing
from hbcore.engine.groups.failback import Failback
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import Phase, Sequence, Then
from hbcore.engine.groups.log_buffer import Notes
from hbcore.engine.groups.ownership import Claim, Right
from hbcore.engine.groups.resource_state import ResourceState
from hbcore.engine.membership.connectivity import Control
from hbcore.engine.membership.peer import PeerView, Rival
from hbcore.engine.state import OwnFiles, Presence, PulseTold, World
from hbcore.model.heartbeat import NodeReport
from tests.sim.model.fields import BORN, COUNT, DEAD, EPOCH, LEASE, NOW, OLD, Code, age, get, put, time, until
from tests.sim.model.heartbeats import Beats
from tests.sim.model.node import LIFE, TICK, Restless, Settings

GRACE = 51  # ticks: longer than an isolated heavy group is left running (O7)
ENDS = (Phase.STOPPING, Phase.SHUT, Phase.BLOCKED)


class DaemonCodec:
    def __init__(self, settings: Settings, like: tuple[Engine, Engine], beats: Beats) -> None:
        self._settings, self._like, self._beats = settings, like, beats

    def put(self, engine: Engine, now: int, least: int) -> Code:
        world = engine.world
        (group,) = world.groups.values()
        peer = world.peer
        control = world.controls.get(self._settings.control)
        told = control is None or control.asked_ns
        known = bool(peer.heard_ns and peer.two_way_ns and told)  # then its own birth is not asked for any more
        assert peer.born_ns == peer.began_ns and (control is None or control.born_ns == peer.born_ns)
        return (
            max(engine._deadline_ns - now, -DEAD * TICK),
            put(PulseTold, world.pulse, now),
            put(PeerView, peer, now),
            None if known else age(peer.born_ns, now, BORN),
            peer.incarnation - LIFE if peer.incarnation else None,
            self._beats.put_words(peer.report, least) if peer.report.groups else None,
            None if control is None else put(Control, control, now),
            (
                put(Rival, world.rival(group), now),
                None if world.preferred(group) else age(world.rival(group).able_since_ns, now, OLD),
                min(2, world.rival(group).control_beats),
            ),
            self._put_group(engine, group, now, least),
        )

    def get(self, code: Code, number: int) -> Engine:
        deadline, told, peer_code, born, incarnation, words, control, rival, group = code
        like, name = self._like[number], self._settings.control
        engine: Engine = get(Restless, (), like)
        engine._ops = engine._probes = COUNT
        engine._deadline_ns = NOW + deadline
        engine.world = world = get(World, (), like.world)
        world.pulse = get(PulseTold, told, like.world.pulse)
        world.presence = get(Presence, (), like.world.presence)
        world.files = get(OwnFiles, (), like.world.files)
        peer: PeerView = get(PeerView, peer_code, like.world.peer)
        world.peers = {peer.name: peer}
        peer.born_ns = peer.began_ns = NOW - BORN * TICK if born is None else time(born)
        peer.incarnation = 0 if incarnation is None else LIFE + incarnation
        peer.report = NodeReport() if words is None else self._beats.get_words(words, 1 - number)
        peer.said = {word.group: word for word in peer.report.groups}
        (number,) = like.world.peer.rivals
        known = get(Rival, rival[0], like.world.peer.rival(number))
        known.able_since_ns, known.control_beats = time(rival[1]), rival[2]
        peer.rivals = {number: known}
        world.controls = {} if control is None else {name: get(Control, control, like.world.controls[name])}
        for one in world.controls.values():
            one.born_ns = peer.born_ns
        world.groups = {self._settings.group.name: self._get_group(group, like.world, world)}
        return engine

    def _put_group(self, engine: Engine, group: Group, now: int, least: int) -> Code:
        right, sequence = group.right, group.sequence
        isolated = GRACE if group.owner and not group.light and group.phase is not Phase.IDLE else 0
        assert (
            not sequence.failed
            and not right.release_after
            and all(not one.failures and not one.tries for one in sequence.resources)
        )
        return (
            put(Group, group, now),
            (put(Right, right, now), right.epoch - least, until(right.left_until_ns, now)),
            (put(Failback, group.failback, now), len(group.failback.past_s)),
            (
                age(group.claim.begun_ns, now, OLD) if group.phase is Phase.CLAIMING else None,
                until(group.claim.backoff_ns, now),
            ),
            (
                put(Sequence, sequence, now),
                (sequence.then, sequence.why[0]) if group.phase in ENDS else None,
                tuple(
                    (one.state, one.operation if one.op else "", one.op - engine._ops if one.op else None)
                    for one in sequence.resources
                ),
            ),
            group.agreed is not None,
            age(group.isolated_ns, now, isolated),
            self._put_probing(group.probing, now),
        )

    def _get_group(self, code: Code, like: World, world: World) -> Group:
        generic, right, failback, claim, sequence, agreed, isolated, probing = code
        (other,) = like.groups.values()
        group: Group = get(Group, generic, other)
        group.notes = get(Notes, (), other.notes)
        group.right = get(Right, right[0], other.right)
        group.right.epoch, group.right.left_until_ns = EPOCH + right[1], time(right[2])
        group.failback = get(Failback, failback[0], other.failback)
        group.failback.past_s = (world.unix_s(NOW),) * failback[1]  # ten minutes are longer than any path
        group.claim = get(Claim, (), other.claim)
        group.claim.begun_ns, group.claim.backoff_ns = time(claim[0]), time(claim[1])
        group.sequence = self._get_sequence(sequence, other.sequence, group.notes)
        group.agreed = group.written if agreed else None
        group.isolated_ns = time(isolated)
        group.probing = self._get_probing(probing, other.probing)
        return group

    def _get_sequence(self, code: Code, like: Sequence, notes: Notes) -> Sequence:
        generic, ends, resources = code
        sequence: Sequence = get(Sequence, generic, like)
        sequence.notes, sequence.resources = notes, []
        sequence.then, sequence.why = (Then.KEEP, ("", ())) if ends is None else (ends[0], (ends[1], ()))
        for (state, operation, op), old in zip(resources, like.resources, strict=True):
            one: ResourceState = get(ResourceState, (state, operation), old)
            one.op = 0 if op is None else COUNT + op
            sequence.resources.append(one)
        return sequence

    def _put_probing(self, p: Probing, now: int) -> Code:
        end = age(p.round_end_ns, now, LEASE)
        silent = None
        if p.silent_from_ns and (end is not None or p.vetoed):
            silent = age(p.silent_from_ns, now, DEAD if p.vetoed else 0)
        return (
            put(Probing, p, now),
            p.bases if p.asked else None,
            p.next_ns - now if p.next_ns > now + TICK else None,
            end,
            age(p.round_begun_ns, now, max(OLD, self._settings.calm + 1)),
            silent,
            end is not None and p.peer_answered_ns == p.round_end_ns,
            p.machine if end is not None else None,
        )

    def _get_probing(self, code: Code, like: Probing) -> Probing:
        generic, bases, after, end, begun, silent, answered, machine = code
        p: Probing = get(Probing, generic, like)
        p.bases = bases or ()
        p.asked, p.asked_at_ns = (COUNT, NOW) if bases is not None else (0, 0)
        p.next_ns = time(after)
        p.round_end_ns, p.round_begun_ns, p.silent_from_ns = time(end), time(begun), time(silent)
        p.peer_answered_ns = p.round_end_ns if answered else 0
        p.machine = machine
        return p
