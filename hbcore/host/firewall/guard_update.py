"""What one swap of leases changes in the guard's sets. Pure.

An address is open by an element of its own, which lasts for its lease's time, or it is in `kept` and shares the
elements of ALIVE with all others there (guard_ruleset.py). Owns which lease shares. Invariants: what was not open opens
only by a `fresh` swap; ALIVE gets a new time only where all that is then in `kept` has a right to it; a lease that went
on by ALIVE until now goes on only where it is proved that ALIVE still lived. Must not know sockets, nor who may open.
"""

from __future__ import annotations

import functools
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from collections.abc import Set as AnySet

from msgspec import Struct

from hbcore.engine.pulse.leases import GateUpdate
from hbcore.host.firewall.guard_ruleset import ALIVE, KEPT, TICKETS, V4, V6, Set, Version
from hbcore.host.netlink.nftables import Message
from hbcore.host.netlink.rtnetlink import packed
from hbcore.model.timing import timeout_ms

FEWEST = 8  # addresses for which it is worth to share: fewer are renewed as cheaply each for itself
SPREAD_MS = 1  # leases of one proof may differ by so much, by where their milliseconds begin

LeasedAddresses = tuple[str, ...]  # addresses that are opened and renewed together
Elements = Mapping[Set, AnySet[bytes]]


class Change(Struct, frozen=True, dict=True):
    """`going` is refused where one is not there, `timed` where one is. `lapsed`: leases that stay as they are."""

    lapsed: AnySet[LeasedAddresses] = frozenset()
    going: Elements = {}
    lasting: Elements = {}
    timed: Mapping[Set, Sequence[tuple[AnySet[bytes], int]]] = {}

    @functools.cached_property
    def messages(self) -> list[Message]:
        lasting = [message for one, keys in self.lasting.items() for message in one.lasting(keys)]
        return without(self.going) + lasting + put(self.timed)

    def kept(self, before: Elements) -> dict[Set, AnySet[bytes]]:
        """What is in these sets after it."""
        return {one: before[one] - self.going.get(one, set()) | self.lasting.get(one, set()) for one in KEPT.values()}

    @functools.cached_property
    def shares(self) -> bool:
        """Whether it relies on what is in `kept`, or changes it."""
        touched = [one for some in (self.going, self.lasting, self.timed) for one, keys in some.items() if keys]
        return any(one not in KEPT and one not in TICKETS for one in touched)


def guessed(leases: Mapping[LeasedAddresses, GateUpdate], kept: Elements) -> Change | None:
    """The two that are usual, where `kept` is true: no look is needed, and the kernel refuses where they are wrong.

    All that is in `kept` comes, and nothing else: then only ALIVE is new. Or one lease that does not share, and is too
    small to.
    """
    times = {timeout_ms(swap.remaining_ns) for swap in leases.values()}
    ms = min(times, default=0)
    if ms < 1 or max(times) > ms + SPREAD_MS or any(swap.open_gate for swap in leases.values()):
        return None
    some, none = tuple(leases), frozenset[bytes]()
    places = _all_spots(some)
    if len(some) == 1 and not _is_much(some) and not any(places.get(one, none) & kept[KEPT[one]] for one in KEPT):
        return _alone(some, ms)
    return None if any(places.get(one, none) != kept[KEPT[one]] for one in KEPT) else _all_kept(some, ms)


@functools.lru_cache(maxsize=8)  # what is left of a lease at its renewal hardly ever changes
def _alone(leases: tuple[LeasedAddresses, ...], ms: int) -> Change:
    places = _all_spots(leases)
    return Change(going=places, timed={one: [(keys, ms)] for one, keys in places.items() if one in KEPT})


@functools.lru_cache(maxsize=8)
def _all_kept(leases: tuple[LeasedAddresses, ...], ms: int) -> Change:
    going = {one: keys for one, keys in _all_spots(leases).items() if one in TICKETS} | ALIVE
    return Change(going=going, timed={one: [(keys, ms)] for one, keys in ALIVE.items()})


def swapped(
    leases: Mapping[LeasedAddresses, GateUpdate],
    there: Elements,
    outlasts: Callable[[LeasedAddresses], bool],
    *,
    may_share: bool,
) -> Change:
    """`there`: all elements of every set that opens or is a ticket. `outlasts`: whether ALIVE lives longer than the
    ticket of this lease. `may_share`: whether `there` is sure to be true of `kept` when this is done.
    """
    alive = all(keys <= there[one] for one, keys in ALIVE.items())
    usable = {one: there[one] | there[kept] if alive else there[one] for one, kept in KEPT.items()}
    usable |= {one: there[one] for one in TICKETS}
    times: dict[LeasedAddresses, int] = {}
    coming: dict[Set, set[bytes]] = defaultdict(set)
    relying: LeasedAddresses | None = None
    for lease, swap in leases.items():
        ms, places = timeout_ms(swap.remaining_ns), spots(lease)
        needed = [one for one in places if one in TICKETS or not swap.open_gate]
        if ms < 1 or not all(places[one] <= usable[one] for one in needed):
            continue
        times[lease] = ms
        for one, keys in places.items():
            coming[one] |= keys
        if not all(places[one] <= there[one] for one in needed):
            relying = lease

    # What is in `kept` and has no new right goes on until ALIVE ends, so that is left alone. That it lived when the
    # others went is then proved by a ticket that ends before it. Where none does, the rest goes, a ticket's time early.
    others = alive and any(there[kept] - coming[one] for one, kept in KEPT.items())
    untouched = others and (relying is None or outlasts(relying))
    together, common_ms = _alike(leases, times) if may_share and not untouched else (set[LeasedAddresses](), 0)

    going: dict[Set, AnySet[bytes]] = {one: coming[one] & there[one] for one in (*KEPT, *TICKETS)}
    lasting: dict[Set, AnySet[bytes]] = {}
    timed: dict[Set, list[tuple[AnySet[bytes], int]]] = defaultdict(list)
    for one, kept in KEPT.items():
        placed = {key for lease in together for key in spots(lease).get(one, ())}
        going[kept] = there[kept] & coming[one] if untouched else there[kept] - placed
        lasting[kept] = placed - there[kept]
        for lease in times.keys() - together:  # an address on its way to another group may be in two leases
            keys = spots(lease).get(one, frozenset()) - placed
            timed[one].append((keys, times[lease]))
            placed |= keys
    if not untouched:
        going |= {one: keys & there[one] for one, keys in ALIVE.items()}
    if together:
        timed |= {one: [(keys, common_ms)] for one, keys in ALIVE.items()}
    return Change(leases.keys() - times.keys(), going, lasting, timed)


def _alike(
    leases: Mapping[LeasedAddresses, GateUpdate], times: Mapping[LeasedAddresses, int]
) -> tuple[set[LeasedAddresses], int]:
    """The renewals that leave most addresses the same time, and the shortest of it."""
    renewed = {lease: ms for lease, ms in times.items() if not leases[lease].open_gate}
    addresses = Counter[int]()
    for lease, ms in renewed.items():
        addresses[ms] += len(lease)
    for usual_ms, _ in addresses.most_common(1):
        least_ms = min(ms for ms in addresses if ms >= usual_ms - SPREAD_MS)
        together = {lease for lease, ms in renewed.items() if least_ms <= ms <= least_ms + SPREAD_MS}
        if _is_much(together):
            return together, least_ms
    return set(), 0


def _is_much(leases: Iterable[LeasedAddresses]) -> bool:
    return sum(map(len, leases)) >= FEWEST


@functools.lru_cache(maxsize=8)
def tickets(leases: tuple[LeasedAddresses, ...], ms: int) -> tuple[dict[Set, set[bytes]], list[Message]]:
    """Where the tickets of these leases belong, and the messages that put them there."""
    wanted = spots_of(leases, TICKETS)
    return wanted, put({one: [(keys, ms)] for one, keys in wanted.items()})


# -- where a lease has its elements ------------------------------------------------------------------------------------


@functools.lru_cache(maxsize=256)  # the same few, many times a second
def spots(lease: LeasedAddresses) -> dict[Set, frozenset[bytes]]:
    """A ticket on its first address for all of them, and each in every set that opens it."""
    keys = list(map(key_of, lease))
    found: dict[Set, set[bytes]] = defaultdict(set)
    for key in keys:
        for one in version_of(key).opens:
            found[one].add(key)
    for key in keys[:1]:
        found[version_of(key).ticket].add(key)
    return {one: frozenset(some) for one, some in found.items()}


@functools.lru_cache(maxsize=4)
def _all_spots(leases: tuple[LeasedAddresses, ...]) -> dict[Set, frozenset[bytes]]:
    return {one: frozenset(keys) for one, keys in spots_of(leases, (*KEPT, *TICKETS)).items()}


def spots_of(leases: Iterable[LeasedAddresses], sets: Iterable[Set]) -> dict[Set, set[bytes]]:
    """Of all of them, in these sets."""
    found: dict[Set, set[bytes]] = defaultdict(set)
    for places in map(spots, leases):
        for one in places.keys() & sets:
            found[one] |= places[one]
    return found


def key_of(ip: str) -> bytes:
    return packed(ip)[1]


def version_of(key: bytes) -> Version:
    return V4 if len(key) == 4 else V6


def without(going: Mapping[Set, Iterable[bytes]]) -> list[Message]:
    return [message for one, keys in going.items() for message in one.without(keys)]


def put(coming: Mapping[Set, Iterable[tuple[Iterable[bytes], int]]]) -> list[Message]:
    return [message for one, some in coming.items() for message in one.timed(some)]
