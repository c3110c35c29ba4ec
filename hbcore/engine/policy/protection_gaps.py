"""What a group is not protected against: the holes of safety.md 4, where they apply.

Owns the level and the list. Invariant: a hole that applies is shown, whatever the mood; a group's level is that of its
weakest hole, the cluster's that of its weakest group. Must not know sentences.
"""

from __future__ import annotations

from collections.abc import Iterator

from hbcore.engine.groups.group import Group
from hbcore.engine.state import World
from hbcore.model.config import Weight
from hbcore.model.heartbeat import Verdict
from hbcore.model.keys import STRONG_BITS
from hbcore.model.timing import valid_s

Hole = tuple[str, tuple[tuple[str, str], ...]]


def holes(world: World, group: Group, key_bits: int, now_ns: int) -> list[Hole]:
    """(code, args) of each hole that applies to this group on this node, as it stands now."""
    if not group.light and set(world.peers) <= set(world.config.fenceable):
        return list(_weak(key_bits))
    if world.quorate:
        return list(_where_votes_decide(world, group, key_bits))
    out: list[Hole] = []
    heavy = group.definition.weight is Weight.HEAVY
    controlled = bool(group.facts.control)
    addressed = bool(group.definition.addresses)
    if heavy or not addressed:
        out.append(("H1", ()))
    out.append(("H2", (("control", group.facts.control),)) if controlled else ("H3", ()))
    if heavy:
        out.append(("H4", ()))
    out.append(("H5", ()))
    out += [*_unguarded(world, group), *_weak(key_bits)]
    if blind(group):
        out.append(("blind", (("peer", world.peer.name),)))
    if world.verdict(group, now_ns) is Verdict.SUSPENDED:
        out.append(("suspended", (("control", group.facts.control),)))
    return out


def _where_votes_decide(world: World, group: Group, key_bits: int) -> Iterator[Hole]:
    """No cut makes two owners there. A heavy group waits for proof that its owner is off; the watchdog gives one, but
    stands still with a machine that is paused.
    """
    if group.light or not world.pulse.watchdog:
        yield "H5", ()
    yield from _unguarded(world, group)
    yield from _weak(key_bits)


def _unguarded(world: World, group: Group) -> Iterator[Hole]:
    if group.definition.can_be_gated and (unguarded := world.pulse.guard if group.gated else "guard: off"):
        yield "H6", (("error", unguarded), ("seconds", str(valid_s(world.lease))))


def _weak(key_bits: int) -> Iterator[Hole]:
    if key_bits < STRONG_BITS:
        yield "H7", (("bits", str(key_bits)),)


def blind(group: Group) -> bool:
    """The peer holds the address and was asked for it while all was well, yet never answered (safety.md 5)."""
    probing = group.probing
    return bool(probing.ips) and not group.owner and probing.expected_rounds > 1 and not probing.peer_ever_answered


def level(found: list[Hole], group: Group, *, quorate: bool = False) -> str:
    """full: who is lost is switched off first. classic: presumed evidence with the vetoes; none: neither control nor
    an address that could veto. address: a majority decides, and the kernel silences who has none.
    """
    codes = {code for code, _ in found}
    if not group.light and not codes & {"H2", "H3", "H5"}:
        return "full"
    if quorate:
        return "none" if "H6" in codes else "address"
    vetoes = bool(group.definition.addresses) and "blind" not in codes
    return "classic" if vetoes or "H3" not in codes else "none"
