"""Install, renew and close gates: the nftables entries that block a virtual IP when its lease expires.

An open gate lets the address's traffic through, and a closed gate drops it. A new gate is closed, and an open one
closes by itself unless it is renewed. Opening or renewing takes two steps: the first adds a token, a short-lived set
element, and the second fails if that token has expired. A process that stalls in between therefore cannot renew late. A
renewal cannot reopen a gate that has closed; that requires an update with `open_gate`. In this module, a lease is
simply the tuple of addresses that are opened together.

Both steps are transactions. A routine renewal can use packets instead (`guard_packets`), which leave the ruleset's
generation unchanged. That is only an optimization: whenever it does not succeed, the caller renews by transactions.

The state lives in the kernel's tables (see `guard_ruleset`), so any number of processes in a network namespace may each
have a `Guard`. Other tables are never touched. Pulse imports this module, so it must not fork, and must keep its
imports small.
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

from hbcore.host.firewall import guard_ruleset, guard_update
from hbcore.host.firewall.guard_packets import PacketRenewer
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
from hbcore.model.renewal import GateUpdate, RenewalResult
from hbcore.model.timing import LeaseTiming, timeout_ms

MS = 1_000_000
_MAX_ATTEMPTS = 8  # retries cover concurrent changes, and elements that expire between read and commit
_CONFLICT_ERRNOS = (errno.ENOENT, errno.EEXIST, errno.ERESTART)  # the ruleset changed after it was read
# Cached because the same sets are read after every commit by any process.
_parse_keys_cached = functools.lru_cache(maxsize=64)(nftables.parse_keys)

_ALIVE_QUERIES = [nft_set.get_element(key) for nft_set, keys in ALIVE_KEYS.items() for key in keys]

LeasedAddresses = guard_update.LeasedAddresses
Transaction = tuple[list[NftMessage], int]  # the messages, and the ruleset generation they require (0 for any)


class Gate(Struct, frozen=True):
    """The nftables entry that blocks one address unless its lease is valid.

    With `neighbor_only`, it blocks only ARP and NDP and lets other packets pass, as a load balancer (LVS) requires.
    """

    ip: str
    neighbor_only: bool = False


class Guard:
    """A handle to the guard: the nftables tables that block virtual IPs without a valid lease.

    Calls block only while another process is committing a ruleset; docs/design/addresses.md#limits describes how long
    that can take. Addresses are passed as strings, and an invalid one raises OSError.

    Attributes:
        error: The name of the errno that explains why the guard is unavailable or the last call failed. A successful
            change resets it to "".
        ruleset_unchanged: The kernel has confirmed that no other process committed a ruleset between the last
            `poll_changes` and the beginning of the last renewal.
    """

    def __init__(self) -> None:
        self.error = ""
        self.ruleset_unchanged = False
        self._generation = 0
        self._gates: dict[bytes, Gate] = {}
        self._just_renewed: AbstractSet[LeasedAddresses] = frozenset()  # their tokens have been consumed
        self._shared: Elements | None = None  # cached contents of the `shared` sets; None if unknown
        self._shared_generation = 0  # the ruleset generation for which the cache is valid
        self._alive_ms = 0  # the timeout with which a transaction last added the `alive` elements
        self._packets: PacketRenewer | None = None
        self._packets_refused = False  # the kernel has rejected the rules for packets
        self._has_packet_rules = False  # they are known to be intact at `_shared_generation`
        self._packet_lease_count = 0  # of the latest `begin_packet_renewal`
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
        if self._packets is not None:
            self._packets.close()
        self._socket = self._packets = None

    # -- gates ---------------------------------------------------------------------------------------------------------

    def install_gates(self, gates: Iterable[Gate]) -> str:
        """Put addresses under the guard, and create or repair its tables, in one transaction.

        The addresses are then blocked, except those that already have a valid lease in the kernel. If incompatible
        objects use the guard's names, the tables are deleted and rebuilt, which blocks all guarded addresses.

        Returns:
            The name of the errno, or "" on success.
        """
        self._gates |= {ip_to_key(gate.ip): gate for gate in gates}  # even on failure, so that `verify` reports them
        if not self._gates:
            return self._clear_error()
        code = errno.EEXIST
        try:
            # Try the repair twice, because another process may change the ruleset in between.
            for build in (self._plan_repair, self._plan_repair, self._plan_rebuild):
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

    def install_tables(self) -> None:
        """Create the guard's tables without guarding an address, so that a lease can begin before its gate exists."""
        if not self._has_structure():
            self._commit(guard_ruleset.build_ruleset())

    def remove_gates(self, ips: Iterable[str]) -> str:
        """Stop guarding these addresses, and delete the guard's tables if no guarded address remains.

        Returns:
            The name of the errno, or "" on success.
        """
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
            if code not in (errno.ERESTART, errno.ENOENT):  # only a concurrent change is worth a retry
                break
        return self._set_error(code)

    def list_gated_addresses(self) -> set[str]:
        """Return all guarded addresses, blocked or not, whichever process added them. Unreadable sets are skipped."""
        keys: set[bytes] = set()
        for nft_set in guard_ruleset.GATE_SETS:
            with contextlib.suppress(OSError):
                keys |= {key for key in self._read_static_keys(nft_set) if len(key) == nft_set.key_bytes}
        return {str(ip_address(key)) for key in keys}

    def forget_gates(self, ips: Iterable[str]) -> None:
        """Stop verifying and repairing these gates, because another process maintains or removes them."""
        for ip in ips:
            self._gates.pop(ip_to_key(ip), None)

    def verify(self) -> bool:
        """True if the guard's nftables ruleset, including the gates installed through this object, is intact."""
        try:
            return not self._gates or self._is_intact()
        except OSError as error:
            self._set_error(error.errno)
            return False

    # -- renewals ------------------------------------------------------------------------------------------------------

    def begin_renewal(self, leases: Collection[LeasedAddresses], timeout_ns: int) -> RenewalResult:
        """Begin starting or renewing leases by adding a token, a short-lived set element, for each of them.

        The tokens expire after `timeout_ns`, and `commit_renewal` fails without them, so a stalled process cannot renew
        late. The first attempt is conditional on the ruleset generation, which sets `ruleset_unchanged` without a
        separate query.
        """
        self.ruleset_unchanged = False
        ms = timeout_ms(timeout_ns)
        if ms < 1:
            return RenewalResult.EXPIRED
        token_keys, add_tokens = guard_update.plan_tokens(tuple(leases), ms)
        may_have_tokens = set(leases) != self._just_renewed
        self._just_renewed = frozenset()

        def build_transaction(attempt: int) -> Transaction:
            self.ruleset_unchanged = not attempt and self._generation > 0
            must_read = attempt > 0 or (len(leases) > 1 and may_have_tokens)
            old_tokens = (
                {nft_set: keys & self._read_keys(nft_set) for nft_set, keys in token_keys.items()} if must_read else {}
            )
            return build_deletions(old_tokens) + add_tokens, self._generation if self.ruleset_unchanged else 0

        result = self._commit_with_retries(build_transaction)
        self.ruleset_unchanged = self.ruleset_unchanged and result is RenewalResult.DONE
        return result

    def commit_renewal(self, leases: Mapping[LeasedAddresses, GateUpdate]) -> dict[LeasedAddresses, RenewalResult]:
        """Finish `begin_renewal`: let the traffic of each lease's addresses pass for the next `remaining_ns`.

        The same transaction deletes the tokens, the short-lived set elements that `begin_renewal` added.

        Returns:
            The result for each lease. It is EXPIRED if the token is gone, if less than 1 ms remains (a timeout of 0
            would be infinite), or if one of its addresses is already blocked and `open_gate` is not set. Such a lease
            is left unchanged and does not affect the others.
        """
        change = GuardUpdate()
        may_share = False

        def build_transaction(attempt: int) -> Transaction:
            nonlocal change, may_share
            # Sharing needs a stable ruleset generation. If other processes keep committing, renew each address
            # separately.
            may_share = attempt < _MAX_ATTEMPTS // 2
            fast_path = (
                None if attempt or self._shared is None else guard_update.plan_fast_renewal(leases, self._shared)
            )
            change = fast_path or guard_update.plan_renewal(
                leases,
                self._read_open_elements(leases, attempt > 0),
                self._alive_outlasts_token,
                # A packet that is still on its way would give its timeout to the addresses that join now.
                may_share=may_share and not (self._packets and self._packets.is_pending()),
            )
            return change.messages, self._shared_generation if may_share and change.uses_shared else 0

        result = self._commit_with_retries(build_transaction)
        if result is RenewalResult.DONE:
            self._just_renewed = leases.keys() - change.expired
            self._alive_ms = next((ms for _, ms in change.timed_additions.get(INET_ALIVE, ())), self._alive_ms)
        if result is RenewalResult.DONE and change.uses_shared:
            self._shared = change.apply_to_shared(self._shared) if may_share and self._shared else None
        return {lease: RenewalResult.EXPIRED if lease in change.expired else result for lease in leases}

    def prepare_packet_renewals(self, timing: LeaseTiming) -> None:
        """Install the rules for renewals by packets, if any leases share a timeout and the rules are missing.

        That can take 15 ms, so call this just after a renewal. A failure only means that packets are not used. `timing`
        must be the same in each call.
        """
        if self._packets_refused or self._has_packet_rules or not (self._shared and any(self._shared.values())):
            return
        with contextlib.suppress(OSError):
            packets = self._packets = self._packets or PacketRenewer(timing, self._query)
            if not packets.is_installed():
                if self._commit(packets.build_installation()):
                    # Each rejection delays the renewals by 16 ms, so only a concurrent change is worth another try.
                    self._packets_refused = self._has_structure()
                    return
                packets.record_installation()
            self._read_shared_elements()
            self._has_packet_rules = packets.is_installed()

    def begin_packet_renewal(self, leases: Collection[LeasedAddresses]) -> RenewalResult:
        """Like `begin_renewal`, with a packet. It is FAILED unless exactly these leases share one timeout."""
        addresses, packets, cached = tuple(leases), self._packets, self._shared
        self._packet_lease_count = len(addresses)
        if packets is None or not self._has_packet_rules or cached is None:
            return RenewalResult.FAILED
        with contextlib.suppress(OSError):
            if guard_update.are_exactly_shared(addresses, cached) and packets.add_token():
                # The cache is validated after the token was added, because a later reload deletes the token.
                shared = self._read_shared_elements()
                self.ruleset_unchanged = self._shared_generation == self._generation
                self._has_packet_rules = self._has_packet_rules or packets.is_installed()
                if self._has_packet_rules and (shared is cached or guard_update.are_exactly_shared(addresses, shared)):
                    return RenewalResult.DONE
        return RenewalResult.FAILED

    def commit_packet_renewal(self, updates: Collection[GateUpdate]) -> RenewalResult:
        """Finish `begin_packet_renewal`. The result is DONE or FAILED.

        A packet extends all leases of that call or none, so it is FAILED if one has ended since and thus has no update.
        The addresses are blocked up to a tenth of a heartbeat interval before the end of their lease.
        """
        if self._packets is None or len(updates) != self._packet_lease_count:
            return RenewalResult.FAILED
        ms = self._packets.select_timeout(guard_update.find_common_timeout_ms(updates))
        # nft lists an element with its first timeout, and Linux 6.12 refuses to load one that expires later than that.
        with contextlib.suppress(OSError):
            if 0 < ms <= self._alive_ms and self._packets.extend(ms):
                return RenewalResult.DONE
        return RenewalResult.FAILED

    def _read_open_elements(self, leases: Mapping[LeasedAddresses, GateUpdate], is_retry: bool) -> Elements:
        """Read the set elements that represent these leases and their renewal tokens. Raise OSError on failure.

        The first attempt assumes that the ARP sets match their inet counterparts, since they are changed together. If
        they do not, the kernel rejects the transaction, and the retry reads both.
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
        """Return the addresses that share one lease timeout: the contents of the `shared` sets.

        The result is cached until the ruleset changes in a way that this object has not tracked.
        """
        generation = self._read_generation()
        if self._shared is None or generation != self._shared_generation:
            self._shared = {nft_set: self._read_static_keys(nft_set) for nft_set in SHARED_BY_OPEN.values()}
            self._shared_generation = generation
            self._has_packet_rules = False
        return self._shared

    def _alive_outlasts_token(self, lease: LeasedAddresses) -> bool:
        """True if the shared lease timeout (the `alive` sets) expires later than this lease's renewal token.

        The token is the short-lived set element that `begin_renewal` added.
        """
        token_query = next(
            nft_set.get_element(key)
            for nft_set, keys in get_lease_elements(lease).items()
            if nft_set in TOKEN_SETS
            for key in keys
        )
        with suppress_enoent():
            # Read the token first, so that the delay between the two reads errs on the safe side.
            token_ms = self._read_min_remaining_ms([token_query])
            return token_ms < self._read_min_remaining_ms(_ALIVE_QUERIES)
        return False

    def close_gates(self, leases: Iterable[LeasedAddresses]) -> RenewalResult:
        """Block the addresses of these leases now, and make any renewal of them that is in progress fail.

        The result is DONE even if they were already blocked.
        """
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
        """Return the time until the kernel blocks the address, or None if it has no valid lease or the query fails."""
        key = ip_to_key(ip)
        open_queries = [nft_set.get_element(key) for nft_set in get_version_sets(key).open_sets]
        shared_queries = [SHARED_BY_OPEN[nft_set].get_element(key) for nft_set in get_version_sets(key).open_sets]
        # Check `open` a second time, because the address may have moved back from `shared` between the queries.
        for required, timed in (((), open_queries), (shared_queries, _ALIVE_QUERIES), ((), open_queries)):
            with contextlib.suppress(OSError):
                for query in required:
                    self._query(query)
                return self._read_min_remaining_ms(timed) * MS
        return None

    def poll_changes(self) -> bool:
        """True if another process may have changed any nftables rules since the last call. If so, call `verify`.

        A poll takes about 12 us, so it can be frequent. Subscribing to notifications instead would make the kernel
        build an 8 KiB message for every element that any process loads, before it commits
        (docs/design/addresses.md#repair).
        """
        try:
            previous, self._generation = self._generation, self._read_generation()
        except OSError as error:
            self._set_error(error.errno)
            return True
        return self._generation != previous

    # -- kernel access -------------------------------------------------------------------------------------------------

    def _commit_with_retries(self, build_transaction: Callable[[int], Transaction]) -> RenewalResult:
        """Commit the transaction from `build_transaction(attempt)`, building it again after each conflict.

        A rejected transaction takes the kernel 16 ms and a read about 20 us. When other leases would be delayed,
        `build_transaction` should therefore read the sets rather than risk a rejection.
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
                # If another process also committed, this now differs from the kernel's generation, which invalidates
                # the cache.
                self._shared_generation += bool(messages)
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
            self._generation += 1  # count this commit; `poll_changes` still detects any other
        return rejections

    def _query(self, request: NftMessage) -> list[bytes]:
        if self._socket is None:
            raise OSError(errno.EBADF, "")
        return self._socket.query(request)

    def _read_generation(self) -> int:
        """Return the ruleset's generation, which every commit by any process increments."""
        return nftables.parse_generation(self._query(nftables.get_generation())[0])

    def _read_min_remaining_ms(self, queries: Iterable[NftMessage]) -> int:
        """Return the time until the first of the queried elements expires. Raise OSError if one is missing."""
        return min(nftables.parse_remaining_ms(body) for query in queries for body in self._query(query))

    def _read_keys(self, nft_set: NftSet) -> set[bytes]:
        """Return the keys of a set that changes frequently."""
        return {key for body in self._query(nft_set.get_elements()) for key in nftables.parse_keys(body)}

    def _read_static_keys(self, nft_set: NftSet) -> set[bytes]:
        """Return the keys of a set that rarely changes, caching the parsed replies."""
        return {key for body in self._query(nft_set.get_elements()) for key in _parse_keys_cached(body)}

    def _plan_repair(self) -> list[NftMessage]:
        """Return the messages that repair the guard's ruleset without ending any lease, or [] if it is intact.

        Intact chains and rules are left alone. A commit that touches them takes 15 ms instead of 0.2 ms for elements
        only, and it delays the renewals of all other addresses.
        """
        return ([] if self._has_structure() else guard_ruleset.build_ruleset()) + self._plan_gate_fixes()

    def _plan_rebuild(self) -> list[NftMessage]:
        """Return the messages that delete and recreate the tables, in case incompatible objects use their names."""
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
        """Return the messages that correct the sets of guarded addresses, or [] if they are already correct.

        Only the addresses whose gates were installed through this object are considered.
        """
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
        """Return the messages that remove the gates of the packed addresses `keys`, and the ruleset generation.

        The messages are valid only at that generation. If no other gate remains, they delete the guard's tables. Raises
        OSError on failure.
        """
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
        """True if the guard's ruleset and its list of guarded addresses are unmodified. Raise OSError if unreadable."""
        with suppress_enoent():
            return self._verify_structure() and not self._plan_gate_fixes()
        return False

    def _has_structure(self) -> bool:
        """True if the guard's tables, sets, chains and rules are readable and unmodified. Set elements are ignored."""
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

    # -- error state ---------------------------------------------------------------------------------------------------

    def _set_error(self, code: int | None) -> str:
        self.error = errno.errorcode.get(code or errno.EIO, str(code))
        return self.error

    def _clear_error(self) -> str:
        self.error = ""
        return ""
