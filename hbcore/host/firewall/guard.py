"""The guard: virtual addresses that the kernel itself silences when nobody renews them.

Owns what is gated and what is open, in the kernel's tables (guard_ruleset.py). Invariants: an address is gated shut; it
opens only by a swap that consumes a live ticket, and for a bounded time; once lapsed no renewal opens it again; nothing
of others is touched. Any number of processes may hold a Guard of one network namespace: the kernel keeps the state.
Must not know groups or owners: a lease is here the addresses that it opens. Stays small: pulse imports it, and it never
forks.
"""

from __future__ import annotations

import contextlib
import errno
import functools
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from ipaddress import ip_address

from msgspec import Struct

from hbcore.engine.pulse.leases import GateUpdate, RenewalResult
from hbcore.host.firewall import guard_ruleset, guard_update
from hbcore.host.firewall.guard_ruleset import (
    ALIVE_KEYS,
    ARP_ALIVE,
    ARP_OPEN,
    INET_ALIVE,
    IPV4_SETS,
    IPV6_SETS,
    OPEN4,
    SHARED_BY_OPEN,
    TABLE,
    TOKEN_SETS,
    NftSet,
)
from hbcore.host.firewall.guard_update import (
    Elements,
    GuardUpdate,
    build_deletions,
    collect_elements,
    get_lease_elements,
    get_version_sets,
    ip_to_key,
)
from hbcore.host.netlink import nftables
from hbcore.host.netlink.nftables import ARP, NftMessage
from hbcore.host.netlink.nftables_socket import NftRejection, NftSocket, suppress_enoent
from hbcore.model.timing import timeout_ms

MS = 1_000_000
_MAX_ATTEMPTS = 8  # against others who change the same elements meanwhile, and against expiry in between
_CONFLICT_ERRNOS = (errno.ENOENT, errno.EEXIST, errno.ERESTART)  # something is not as it was when it was looked at
_parse_keys_cached = functools.lru_cache(maxsize=64)(
    nftables.parse_keys
)  # they are looked at after every commit of anybody

_ALIVE_QUERIES = [nft_set.get_element(key) for nft_set, keys in ALIVE_KEYS.items() for key in keys]

LeasedAddresses = guard_update.LeasedAddresses
Transaction = tuple[list[NftMessage], int]  # of one transaction; the generation for which it is right, 0: for any


class Gate(Struct, frozen=True):
    """`neighbours_only`: ARP and NDP are gated, packets pass (LVS)."""

    ip: str
    neighbor_only: bool = False


class Guard:
    """`trouble`: "", or the name of the errno that says why there is no guard here, or why the last call failed.

    After a call that went well it is "" again. `alone`: nobody else committed a ruleset between the last `changed` and
    the last `ticket`, by the kernel's word. No call waits but for the commit of another process; how long that can
    be is on the decisions' page. Addresses are given as text; one that is none raises OSError.
    """

    def __init__(self) -> None:
        self.error = ""
        self.ruleset_unchanged = False
        self._generation = 0
        self._gates: dict[bytes, Gate] = {}
        self._shared: Elements | None = None  # what is in these sets; None: to be read
        self._shared_generation = 0  # the generation for which that is true
        self._socket: NftSocket | None = None
        try:
            self._socket = NftSocket()
            self._generation = self._read_generation()
        except OSError as error:
            self._set_error(error.errno)
            return
        if self._has_structure():
            return
        rejections = self._commit(guard_ruleset.build_ruleset(guard_ruleset.DRY_RUN_TABLE), dry_run=True)
        if rejections:
            self._set_error(rejections[0].code)

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
        self._socket = None

    # -- gates ---------------------------------------------------------------------------------------------------------

    def install_gates(self, gates: Iterable[Gate]) -> str:
        """Gate these addresses too, shut unless they are open now, and make or mend what they need. "" or an errno.

        In one transaction. Where what is there under our names is not ours, it goes, and with it what was open.
        """
        self._gates |= {ip_to_key(gate.ip): gate for gate in gates}  # also where it fails: then they do not stand
        if not self._gates:
            return self._clear_error()
        code = errno.EEXIST
        try:
            for build in (
                self._plan_repair,
                self._plan_repair,
                self._plan_rebuild,
            ):  # twice: somebody may change things meanwhile
                messages = build()
                if not messages:
                    return self._clear_error()
                rejections = self._commit(messages)
                if not rejections and self._is_intact():
                    return self._clear_error()
                if rejections:
                    code = rejections[0].code
                    if rejections[0].index < 0:
                        break
        except OSError as error:
            return self._set_error(error.errno)
        return self._set_error(code)

    def remove_gates(self, ips: Iterable[str]) -> str:
        """These addresses are gated no more; with the last gate of all processes the tables go. "" or an errno."""
        keys = {ip_to_key(ip) for ip in ips}
        code = errno.EAGAIN
        for _ in range(_MAX_ATTEMPTS):
            try:
                messages, generation = self._plan_removal(keys)
            except OSError as error:
                return self._set_error(error.errno)
            rejections = self._commit(messages, generation) if messages else []
            if not rejections:
                self._gates = {key: gate for key, gate in self._gates.items() if key not in keys}
                return self._clear_error()
            code = rejections[0].code
            if code not in (errno.ERESTART, errno.ENOENT):  # somebody else committed in between: look again
                break
        return self._set_error(code)

    def list_gated_addresses(self) -> set[str]:
        """Return every address that has a gate in the kernel, whoever installed it. Unreadable sets are skipped."""
        keys: set[bytes] = set()
        for nft_set in guard_ruleset.GATE_SETS:
            with contextlib.suppress(OSError):
                keys |= {key for key in self._read_static_keys(nft_set) if len(key) == nft_set.key_bytes}
        return {str(ip_address(key)) for key in keys}

    def forget_gates(self, ips: Iterable[str]) -> None:
        """Another process looks after these gates, or lifts them: they need not stand any more."""
        for ip in ips:
            self._gates.pop(ip_to_key(ip), None)

    def verify(self) -> bool:
        """Whether tables, chains, rules, sets and the gates that were installed here are as they were installed."""
        try:
            return not self._gates or self._is_intact()
        except OSError as error:
            self._set_error(error.errno)
            return False

    # -- opening -------------------------------------------------------------------------------------------------------

    def begin_renewal(self, leases: Collection[LeasedAddresses], timeout_ns: int) -> RenewalResult:
        """Begin renewals or claims: the swap that ends them is refused when this time is over. The first try names the
        ruleset's generation, which saves the question for it.
        """
        self.ruleset_unchanged = False
        ms = timeout_ms(timeout_ns)
        if ms < 1:
            return RenewalResult.EXPIRED
        token_keys, add_tokens = guard_update.plan_tokens(tuple(leases), ms)

        def build_transaction(attempt: int) -> Transaction:
            self.ruleset_unchanged = not attempt and self._generation > 0
            must_read = attempt > 0 or len(leases) > 1
            old_tokens = (
                {nft_set: keys & self._read_keys(nft_set) for nft_set, keys in token_keys.items()} if must_read else {}
            )
            return build_deletions(old_tokens) + add_tokens, self._generation if self.ruleset_unchanged else 0

        result = self._commit_with_retries(build_transaction)
        self.ruleset_unchanged = self.ruleset_unchanged and result is RenewalResult.DONE
        return result

    def commit_renewal(self, leases: Mapping[LeasedAddresses, GateUpdate]) -> dict[LeasedAddresses, RenewalResult]:
        """Consume the tickets, and leave each of these leases open for its time from now; one transaction for all.

        LAPSED is one without a ticket, or with less than 1 ms (a timeout of 0 would be for ever), or one of which not
        every address is open now, unless it is `fresh`. It stays as it is, and costs the others nothing.
        """
        change, may_share = GuardUpdate(), False

        def build_transaction(attempt: int) -> Transaction:
            nonlocal change, may_share
            may_share = attempt < _MAX_ATTEMPTS // 2  # where others commit without pause, each address goes for itself
            fast_path = (
                None if attempt or self._shared is None else guard_update.plan_fast_renewal(leases, self._shared)
            )
            change = fast_path or guard_update.plan_renewal(
                leases, self._read_open_elements(leases, attempt > 0), self._alive_outlasts_token, may_share=may_share
            )
            return change.messages, self._shared_generation if may_share and change.uses_shared else 0

        result = self._commit_with_retries(build_transaction)
        if result is RenewalResult.DONE and change.uses_shared:
            self._shared = change.apply_to_shared(self._shared) if may_share and self._shared else None
        return {lease: RenewalResult.EXPIRED if lease in change.expired else result for lease in leases}

    def _read_open_elements(self, leases: Mapping[LeasedAddresses, GateUpdate], is_retry: bool) -> Elements:
        """What there is of all that opens, and of tickets. Raises OSError.

        At first both sets of IPv4 are believed to have the same, since they are changed together. Where that was wrong,
        the kernel refuses.
        """
        elements: defaultdict[NftSet, AbstractSet[bytes]] = defaultdict(frozenset, self._read_shared_elements())
        sets = {*ALIVE_KEYS}.union(*map(get_lease_elements, leases))
        elements |= {nft_set: self._read_keys(nft_set) for nft_set in sets if is_retry or nft_set.family != ARP}
        if not is_retry:
            elements |= {
                ARP_OPEN: elements[OPEN4],
                ARP_ALIVE: ALIVE_KEYS[ARP_ALIVE] if elements[INET_ALIVE] else frozenset(),
            }
        return elements

    def _read_shared_elements(self) -> Elements:
        """It only changes by commits, so it is read again only where there was one that is not known here."""
        generation = self._read_generation()
        if self._shared is None or generation != self._shared_generation:
            self._shared = {nft_set: self._read_static_keys(nft_set) for nft_set in SHARED_BY_OPEN.values()}
            self._shared_generation = generation
        return self._shared

    def _alive_outlasts_token(self, lease: LeasedAddresses) -> bool:
        """Whether what is in `kept` stays open for longer than a swap of this lease can still be done."""
        token_query = next(
            nft_set.get_element(key)
            for nft_set, keys in get_lease_elements(lease).items()
            if nft_set in TOKEN_SETS
            for key in keys
        )
        with suppress_enoent():
            token_ms = self._read_min_remaining_ms(
                [token_query]
            )  # asked first: so what is left of the others is left after it
            return token_ms < self._read_min_remaining_ms(_ALIVE_QUERIES)
        return False

    def close_gates(self, leases: Iterable[LeasedAddresses]) -> RenewalResult:
        """Close these leases, and refuse a claim or renewal of them that is under way. DONE also where they were."""
        lease_keys = collect_elements(leases, guard_ruleset.ALL_SETS)
        lease_keys |= {
            SHARED_BY_OPEN[nft_set]: keys for nft_set, keys in lease_keys.items() if nft_set in SHARED_BY_OPEN
        }
        present: dict[NftSet, set[bytes]] = {}

        def build_transaction(_: int) -> Transaction:
            present.clear()
            for nft_set, keys in lease_keys.items():
                with suppress_enoent():
                    present[nft_set] = keys & self._read_keys(nft_set)
            return build_deletions(present), 0

        result = self._commit_with_retries(build_transaction)
        self._shared = None
        return (
            RenewalResult.GUARD_MISSING if result is RenewalResult.DONE and len(present) < len(lease_keys) else result
        )

    def read_remaining_ns(self, ip: str) -> int | None:
        """Nanoseconds that the kernel still leaves this address open; None where it is shut, or nobody can tell."""
        key = ip_to_key(ip)
        open_queries = [nft_set.get_element(key) for nft_set in get_version_sets(key).open_sets]
        shared_queries = [SHARED_BY_OPEN[nft_set].get_element(key) for nft_set in get_version_sets(key).open_sets]
        for required, timed in (
            ((), open_queries),
            (shared_queries, _ALIVE_QUERIES),
            ((), open_queries),
        ):  # again: it may have gone back there meanwhile
            with contextlib.suppress(OSError):
                for query in required:
                    self._query(query)
                return self._read_min_remaining_ms(timed) * MS
        return None

    def poll_changes(self) -> bool:
        """Whether somebody else committed a ruleset, of whatever kind, since the last call: then ask `stands`.

        To be asked often, 12 us: nobody is told. A listener would make the kernel write a report of 8 KiB for each
        element that anybody loads, before it commits: see the decisions' page.
        """
        try:
            previous, self._generation = self._generation, self._read_generation()
        except OSError as error:
            self._set_error(error.errno)
            return True
        return self._generation != previous

    # -- the kernel ----------------------------------------------------------------------------------------------------

    def _commit_with_retries(self, build_transaction: Callable[[int], Transaction]) -> RenewalResult:
        """Have done what `look` finds necessary, in one transaction; let it look again where the kernel refused.

        That takes the kernel 16 ms, and a look some 20 us: where others wait, nothing is tried that must fail.
        """
        code = errno.EAGAIN
        for attempt in range(_MAX_ATTEMPTS):
            try:
                messages, generation = build_transaction(attempt)
            except OSError as error:
                if error.errno == errno.ENOENT:
                    return RenewalResult.GUARD_MISSING
                code = error.errno or errno.EIO
                break
            rejections = self._commit(messages, generation) if messages else []
            if not rejections:
                self._shared_generation += bool(
                    messages
                )  # where another one committed, too, it is not the kernel's any more
                self._clear_error()
                return RenewalResult.DONE
            code = next((r.code for r in rejections if r.code not in _CONFLICT_ERRNOS), 0)
            if code:
                break
        self._set_error(code)
        return RenewalResult.FAILED

    def _commit(self, messages: Sequence[NftMessage], generation: int = 0, dry_run: bool = False) -> list[NftRejection]:
        try:
            if self._socket is None:
                return [NftRejection(-1, errno.EBADF)]
            rejections = self._socket.commit(messages, generation, dry_run)
        except OSError as error:
            return [NftRejection(-1, error.errno or errno.EIO)]
        if not rejections and not dry_run:
            self._generation += 1  # our own; where it was another one as well, `changed` still sees a difference
        return rejections

    def _query(self, request: NftMessage) -> list[bytes]:
        if self._socket is None:
            raise OSError(errno.EBADF, "")
        return self._socket.query(request)

    def _read_generation(self) -> int:
        """The ruleset's generation: each commit of anybody adds one."""
        return nftables.parse_generation(self._query(nftables.get_generation())[0])

    def _read_min_remaining_ms(self, queries: Iterable[NftMessage]) -> int:
        """Of that which ends first. Raises OSError, also where one is not there."""
        return min(nftables.parse_remaining_ms(body) for query in queries for body in self._query(query))

    def _read_keys(self, nft_set: NftSet) -> set[bytes]:
        """Of a set that changes all the time."""
        return {key for body in self._query(nft_set.get_elements()) for key in nftables.parse_keys(body)}

    def _read_static_keys(self, nft_set: NftSet) -> set[bytes]:
        """Of one that hardly ever does."""
        return {key for body in self._query(nft_set.get_elements()) for key in _parse_keys_cached(body)}

    def _plan_repair(self) -> list[NftMessage]:
        """What brings the kernel to where it should be, from wherever it is; what is open stays open. [] where all is.

        Chains and rules that stand are left alone: a commit that touches them takes the kernel 15 ms, one of elements
        alone 0.2 ms, and the renewals of all other addresses wait for it.
        """
        return ([] if self._has_structure() else guard_ruleset.build_ruleset()) + self._plan_gate_fixes()

    def _plan_rebuild(self) -> list[NftMessage]:
        """The same from nothing: something foreign has our names."""
        deletions = [nftables.delete_table(family, TABLE) for family in guard_ruleset.FAMILIES]
        gates = [
            message for nft_set, keys in self._compute_gate_keys().items() for message in nft_set.add_elements(keys)
        ]
        return guard_ruleset.build_tables() + deletions + guard_ruleset.build_ruleset() + gates

    def _compute_gate_keys(self) -> dict[NftSet, set[bytes]]:
        all_traffic = {key for key, gate in self._gates.items() if not gate.neighbor_only}
        wanted: dict[NftSet, set[bytes]] = {}
        for sets in (IPV4_SETS, IPV6_SETS):
            keys = {key for key in self._gates if get_version_sets(key) is sets}
            wanted |= {sets.neighbor_gates: keys, sets.traffic_gates: keys & all_traffic}
        return wanted

    def _plan_gate_fixes(self) -> list[NftMessage]:
        """What gates our addresses where they are not gated, and no more where they should not be; [] where all is."""
        messages: list[NftMessage] = []
        for nft_set, wanted in self._compute_gate_keys().items():
            present = set[bytes]()
            with suppress_enoent():
                present = self._read_static_keys(nft_set)
            messages += nft_set.add_elements(wanted - present) + nft_set.delete_elements(
                self._gates.keys() & present - wanted
            )
        return messages

    def _plan_removal(self, keys: set[bytes]) -> tuple[list[NftMessage], int]:
        """What ends the gates of `keys`, and the ruleset's generation for which that is right. Raises OSError."""
        generation = self._read_generation()
        removals: dict[NftSet, set[bytes]] = {}
        in_use = False
        for nft_set in guard_ruleset.ALL_SETS:
            with suppress_enoent():
                present = (
                    self._read_static_keys(nft_set) if nft_set in guard_ruleset.GATE_SETS else self._read_keys(nft_set)
                )
                removals[nft_set] = present & keys
                in_use = in_use or (nft_set in guard_ruleset.GATE_SETS and bool(present - keys))
        if in_use:
            return build_deletions(removals), generation
        tables: list[NftMessage] = []
        for table in guard_ruleset.build_tables():
            with suppress_enoent():
                self._query(nftables.get_object(table))
                tables.append(nftables.delete_table(table.family, TABLE))
        return tables, generation

    def _is_intact(self) -> bool:
        """Raises OSError where nobody can tell."""
        with suppress_enoent():
            return self._verify_structure() and not self._plan_gate_fixes()
        return False

    def _has_structure(self) -> bool:
        """False also where nobody can tell."""
        with contextlib.suppress(OSError):
            return self._verify_structure()
        return False

    def _verify_structure(self) -> bool:
        for message in guard_ruleset.build_tables() + guard_ruleset.build_sets_and_chains():
            if not any(
                nftables.has_attributes(body, message.body) for body in self._query(nftables.get_object(message))
            ):
                return False
        for chain in guard_ruleset.CHAINS:
            actual = self._query(nftables.get_rules(chain.family, TABLE, chain.name))
            expected = guard_ruleset.build_rules(chain)
            if len(actual) != len(expected) or not all(
                nftables.has_attributes(a, e.body) for a, e in zip(actual, expected, strict=True)
            ):
                return False
        return True

    # -- answers -------------------------------------------------------------------------------------------------------

    def _set_error(self, code: int | None) -> str:
        self.error = errno.errorcode.get(code or errno.EIO, str(code))
        return self.error

    def _clear_error(self) -> str:
        self.error = ""
        return ""
