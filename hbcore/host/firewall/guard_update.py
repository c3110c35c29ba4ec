"""Plan the changes that a lease renewal makes to the guard's nftables sets. There is no I/O here.

The kernel lets an address's traffic through while its lease is valid. The lease's timeout is either on the address's
own element in the `open` set or, for all addresses in the `shared` set, on the elements of the `alive` sets (see
`guard_ruleset`). This module decides which leases share a timeout. It maintains three invariants:

- A blocked address is unblocked only by an update with `open_gate`.
- `alive` gets a new timeout only if every address that is then in `shared` is entitled to that timeout.
- A lease that has depended on `alive` is renewed only with proof that `alive` has not expired.
"""

from __future__ import annotations

import functools
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet

from msgspec import Struct

from hbcore.host.firewall.guard_ruleset import (
    ALIVE_KEYS,
    IPV4_SETS,
    IPV6_SETS,
    SHARED_BY_OPEN,
    TOKEN_SETS,
    IpVersionSets,
    NftSet,
)
from hbcore.host.netlink.nftables import NftMessage
from hbcore.host.netlink.rtnetlink import pack_ip
from hbcore.model.renewal import GateUpdate
from hbcore.model.timing import timeout_ms

MAX_SPREAD_MS = 1  # leases based on the same evidence may differ by this much because of rounding

LeasedAddresses = tuple[str, ...]  # addresses that are opened and renewed together
Elements = Mapping[NftSet, AbstractSet[bytes]]


class GuardUpdate(Struct, frozen=True, dict=True):
    """The changes that one transaction makes to the guard's nftables sets.

    Attributes:
        expired: The leases that cannot be renewed and are left unchanged.
        deletions: The keys to delete from each set. The transaction fails if one is missing.
        additions: The keys to add without a timeout.
        timed_additions: Batches of keys to add, each with a timeout in milliseconds. The transaction fails if a key
            already exists.
    """

    expired: AbstractSet[LeasedAddresses] = frozenset()
    deletions: Elements = {}
    additions: Elements = {}
    timed_additions: Mapping[NftSet, Sequence[tuple[AbstractSet[bytes], int]]] = {}

    @functools.cached_property
    def messages(self) -> list[NftMessage]:
        additions = [message for nft_set, keys in self.additions.items() for message in nft_set.add_elements(keys)]
        return build_deletions(self.deletions) + additions + build_timed_additions(self.timed_additions)

    def apply_to_shared(self, before: Elements) -> dict[NftSet, AbstractSet[bytes]]:
        """Return the addresses that share one lease timeout (the `shared` sets) after this update."""
        return {
            nft_set: before[nft_set] - self.deletions.get(nft_set, set()) | self.additions.get(nft_set, set())
            for nft_set in SHARED_BY_OPEN.values()
        }

    @functools.cached_property
    def uses_shared(self) -> bool:
        """True if the update depends on, or changes, which addresses share one lease timeout (the `shared` sets)."""
        touched = [
            nft_set
            for elements in (self.deletions, self.additions, self.timed_additions)
            for nft_set, keys in elements.items()
            if keys
        ]
        return any(nft_set not in SHARED_BY_OPEN and nft_set not in TOKEN_SETS for nft_set in touched)


def plan_fast_renewal(leases: Mapping[LeasedAddresses, GateUpdate], shared: Elements) -> GuardUpdate | None:
    """Plan a routine lease renewal without reading the kernel's sets, or return None if they must be read.

    Two cases qualify. If the leases cover exactly the addresses that share one timeout (the `shared` sets), only that
    timeout (`alive`) is renewed. If `shared` is occupied by other leases, a single one renews its own elements.
    `shared` must be the current contents of the `shared` sets; if any other assumption is wrong, the kernel rejects the
    transaction.
    """
    if not (ms := find_common_timeout_ms(leases.values())):
        return None
    addresses = tuple(leases)
    empty = frozenset[bytes]()
    elements = _get_renewal_elements(addresses)
    if (
        len(addresses) == 1
        and any(shared.values())
        and not any(elements.get(nft_set, empty) & shared[SHARED_BY_OPEN[nft_set]] for nft_set in SHARED_BY_OPEN)
    ):
        return _plan_single_renewal(addresses, ms)
    return _plan_shared_renewal(addresses, ms) if are_exactly_shared(addresses, shared) else None


def find_common_timeout_ms(updates: Collection[GateUpdate]) -> int:
    """Return a timeout that renews all of these leases, or 0 if they differ, one has ended or one opens a gate."""
    timeouts = {timeout_ms(update.remaining_ns) for update in updates}
    ms = min(timeouts, default=0)
    return 0 if ms < 1 or max(timeouts) > ms + MAX_SPREAD_MS or any(update.open_gate for update in updates) else ms


def are_exactly_shared(leases: tuple[LeasedAddresses, ...], shared: Elements) -> bool:
    """True if the addresses of these leases, and no others, are in the `shared` sets."""
    elements = _get_renewal_elements(leases)
    return all(elements.get(nft_set, set()) == shared[shared_set] for nft_set, shared_set in SHARED_BY_OPEN.items())


@functools.lru_cache(maxsize=8)  # the remaining time is nearly always the same at each renewal
def _plan_single_renewal(leases: tuple[LeasedAddresses, ...], ms: int) -> GuardUpdate:
    elements = _get_renewal_elements(leases)
    return GuardUpdate(
        deletions=elements,
        timed_additions={nft_set: [(keys, ms)] for nft_set, keys in elements.items() if nft_set in SHARED_BY_OPEN},
    )


@functools.lru_cache(maxsize=8)
def _plan_shared_renewal(leases: tuple[LeasedAddresses, ...], ms: int) -> GuardUpdate:
    deletions = {
        nft_set: keys for nft_set, keys in _get_renewal_elements(leases).items() if nft_set in TOKEN_SETS
    } | ALIVE_KEYS
    return GuardUpdate(
        deletions=deletions, timed_additions={nft_set: [(keys, ms)] for nft_set, keys in ALIVE_KEYS.items()}
    )


class _Renewable(Struct, frozen=True):
    """The leases that can be renewed.

    Attributes:
        timeouts: Their new timeouts, in milliseconds.
        elements: Their keys in the `open` and token sets.
        dependent_lease: The last of them that is valid only through the shared timeout (`alive`), if any.
    """

    timeouts: dict[LeasedAddresses, int]
    elements: defaultdict[NftSet, set[bytes]]
    dependent_lease: LeasedAddresses | None


def plan_renewal(
    leases: Mapping[LeasedAddresses, GateUpdate],
    present: Elements,
    outlasts_token: Callable[[LeasedAddresses], bool],
    *,
    may_share: bool,
) -> GuardUpdate:
    """Plan the changes to the guard's nftables sets that renew these leases, given the sets' current contents.

    Args:
        leases: The requested update for each lease.
        present: The current elements of the `open`, `shared`, `alive` and token sets (see `guard_ruleset`).
        outlasts_token: Returns whether the shared timeout (`alive`) expires later than the given lease's renewal token.
        may_share: Leases may share one timeout. The caller must then ensure that the `shared` sets still match
            `present` when the transaction commits.
    """
    is_alive = all(keys <= present[nft_set] for nft_set, keys in ALIVE_KEYS.items())
    renewable = _find_renewable(leases, present, is_alive=is_alive)
    renewed = renewable.elements

    # Addresses in `shared` that are not being renewed stay open until `alive` expires, so `alive` is left unchanged. A
    # lease that leaves `shared` must then prove that `alive` has not expired, by consuming a token that expires
    # earlier. Without such a token, `alive` is deleted, and the remaining addresses close up to one token lifetime
    # early.
    others_share = is_alive and any(
        present[shared_set] - renewed[nft_set] for nft_set, shared_set in SHARED_BY_OPEN.items()
    )
    keep_alive = others_share and (renewable.dependent_lease is None or outlasts_token(renewable.dependent_lease))
    sharing: set[LeasedAddresses] = set()
    common_ms = 0
    if may_share and not keep_alive:
        sharing, common_ms = _select_sharing_leases(leases, renewable.timeouts)

    deletions: dict[NftSet, AbstractSet[bytes]] = {
        nft_set: renewed[nft_set] & present[nft_set] for nft_set in (*SHARED_BY_OPEN, *TOKEN_SETS)
    }
    additions: dict[NftSet, AbstractSet[bytes]] = {}
    timed_additions: dict[NftSet, list[tuple[AbstractSet[bytes], int]]] = defaultdict(list)
    for nft_set, shared_set in SHARED_BY_OPEN.items():
        placed = {key for lease in sharing for key in get_lease_elements(lease).get(nft_set, ())}
        deletions[shared_set] = present[shared_set] & renewed[nft_set] if keep_alive else present[shared_set] - placed
        additions[shared_set] = placed - present[shared_set]
        for lease in renewable.timeouts.keys() - sharing:  # an address that is changing groups may be in two leases
            keys = get_lease_elements(lease).get(nft_set, frozenset()) - placed
            timed_additions[nft_set].append((keys, renewable.timeouts[lease]))
            placed |= keys
    if not keep_alive:
        deletions |= {nft_set: keys & present[nft_set] for nft_set, keys in ALIVE_KEYS.items()}
    if sharing:
        timed_additions |= {nft_set: [(keys, common_ms)] for nft_set, keys in ALIVE_KEYS.items()}
    return GuardUpdate(leases.keys() - renewable.timeouts.keys(), deletions, additions, timed_additions)


def _find_renewable(leases: Mapping[LeasedAddresses, GateUpdate], present: Elements, *, is_alive: bool) -> _Renewable:
    """Select the leases that have time left, a token and, unless they have `open_gate`, only open addresses."""
    usable = {nft_set: present[nft_set] for nft_set in (*SHARED_BY_OPEN, *TOKEN_SETS)}
    if is_alive:
        usable |= {nft_set: present[nft_set] | present[shared_set] for nft_set, shared_set in SHARED_BY_OPEN.items()}
    timeouts: dict[LeasedAddresses, int] = {}
    renewed: defaultdict[NftSet, set[bytes]] = defaultdict(set)
    dependent_lease = None
    for lease, update in leases.items():
        ms = timeout_ms(update.remaining_ns)
        elements = get_lease_elements(lease)
        needed = [nft_set for nft_set in elements if nft_set in TOKEN_SETS or not update.open_gate]
        if ms < 1 or not all(elements[nft_set] <= usable[nft_set] for nft_set in needed):
            continue
        timeouts[lease] = ms
        for nft_set, keys in elements.items():
            renewed[nft_set] |= keys
        if not all(elements[nft_set] <= present[nft_set] for nft_set in needed):
            dependent_lease = lease
    return _Renewable(timeouts, renewed, dependent_lease)


def _select_sharing_leases(
    leases: Mapping[LeasedAddresses, GateUpdate], timeouts: Mapping[LeasedAddresses, int]
) -> tuple[set[LeasedAddresses], int]:
    """Choose the leases that will share one timeout in the kernel, so that renewing them takes a single update.

    They are those within MAX_SPREAD_MS of the timeout that the most addresses have. Even a single lease qualifies,
    because only the shared timeout can be renewed without a transaction (`guard_packets`).

    Returns:
        The leases and their shortest timeout in milliseconds, or (set(), 0) if all of them open their gates.
    """
    renewed = {lease: ms for lease, ms in timeouts.items() if not leases[lease].open_gate}
    address_counts = Counter[int]()
    for lease, ms in renewed.items():
        address_counts[ms] += len(lease)
    for common_ms, _ in address_counts.most_common(1):
        min_ms = min(ms for ms in address_counts if ms >= common_ms - MAX_SPREAD_MS)
        return {lease for lease, ms in renewed.items() if min_ms <= ms <= min_ms + MAX_SPREAD_MS}, min_ms
    return set(), 0


@functools.lru_cache(maxsize=8)
def plan_tokens(leases: tuple[LeasedAddresses, ...], ms: int) -> tuple[dict[NftSet, set[bytes]], list[NftMessage]]:
    """Plan the first step of a renewal: adding a token, a set element that expires after `ms`, for each lease.

    Returns:
        The tokens' keys by set, and the messages that add them.
    """
    token_keys = collect_elements(leases, TOKEN_SETS)
    return token_keys, build_timed_additions({nft_set: [(keys, ms)] for nft_set, keys in token_keys.items()})


# -- set elements of a lease -------------------------------------------------------------------------------------------


@functools.lru_cache(maxsize=256)  # called for the same leases many times per second
def get_lease_elements(lease: LeasedAddresses) -> dict[NftSet, frozenset[bytes]]:
    """Return the keys that represent a lease's addresses in the guard's nftables sets, by set.

    Every address appears in its `open` sets. The first one also serves as the key of the renewal token.
    """
    keys = list(map(ip_to_key, lease))
    elements: dict[NftSet, set[bytes]] = defaultdict(set)
    for key in keys:
        for nft_set in get_version_sets(key).open_sets:
            elements[nft_set].add(key)
    for key in keys[:1]:
        elements[get_version_sets(key).tokens].add(key)
    return {nft_set: frozenset(set_keys) for nft_set, set_keys in elements.items()}


@functools.lru_cache(maxsize=4)
def _get_renewal_elements(leases: tuple[LeasedAddresses, ...]) -> dict[NftSet, frozenset[bytes]]:
    return {
        nft_set: frozenset(keys) for nft_set, keys in collect_elements(leases, (*SHARED_BY_OPEN, *TOKEN_SETS)).items()
    }


def collect_elements(leases: Iterable[LeasedAddresses], sets: Iterable[NftSet]) -> dict[NftSet, set[bytes]]:
    """Return the union of `get_lease_elements` for several leases, restricted to the nftables sets in `sets`."""
    elements: dict[NftSet, set[bytes]] = defaultdict(set)
    for lease_elements in map(get_lease_elements, leases):
        for nft_set in lease_elements.keys() & sets:
            elements[nft_set] |= lease_elements[nft_set]
    return elements


def ip_to_key(ip: str) -> bytes:
    return pack_ip(ip)[1]


def get_version_sets(key: bytes) -> IpVersionSets:
    return IPV4_SETS if len(key) == 4 else IPV6_SETS


def build_deletions(elements: Mapping[NftSet, Iterable[bytes]]) -> list[NftMessage]:
    return [message for nft_set, keys in elements.items() for message in nft_set.delete_elements(keys)]


def build_timed_additions(elements: Mapping[NftSet, Iterable[tuple[Iterable[bytes], int]]]) -> list[NftMessage]:
    return [message for nft_set, batches in elements.items() for message in nft_set.add_timed_elements(batches)]
