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
from collections.abc import Set as AnySet
from ipaddress import ip_address

from msgspec import Struct

from hbcore.engine.pulse.leases import GateUpdate, RenewalResult
from hbcore.host.firewall import guard_ruleset, guard_update
from hbcore.host.firewall.guard_ruleset import (
    ALIVE,
    ARP_ALIVE,
    ARP_OPEN,
    INET_ALIVE,
    KEPT,
    OPEN4,
    TABLE,
    TICKETS,
    V4,
    V6,
    Set,
)
from hbcore.host.firewall.guard_update import Change, Elements, key_of, spots, spots_of, version_of, without
from hbcore.host.netlink import nftables
from hbcore.host.netlink.nftables import ARP, Message
from hbcore.host.netlink.nftables_socket import Asker, Refused, absent
from hbcore.model.timing import timeout_ms

MS = 1_000_000
_TRIES = 8  # against others who change the same elements meanwhile, and against expiry in between
_CHANGED = (errno.ENOENT, errno.EEXIST, errno.ERESTART)  # something is not as it was when it was looked at
_gates_in = functools.lru_cache(maxsize=64)(nftables.keys_in)  # they are looked at after every commit of anybody

_ALIVE = [one.element(key) for one, keys in ALIVE.items() for key in keys]

LeasedAddresses = guard_update.LeasedAddresses
Step = tuple[list[Message], int]  # of one transaction; the generation for which it is right, 0: for any


class Gate(Struct, frozen=True):
    """`neighbours_only`: ARP and NDP are gated, packets pass (LVS)."""

    ip: str
    neighbours_only: bool = False


class Guard:
    """`trouble`: "", or the name of the errno that says why there is no guard here, or why the last call failed.

    After a call that went well it is "" again. `alone`: nobody else committed a ruleset between the last `changed` and
    the last `ticket`, by the kernel's word. No call waits but for the commit of another process; how long that can
    be is on the decisions' page. Addresses are given as text; one that is none raises OSError.
    """

    def __init__(self) -> None:
        self.trouble = ""
        self.alone = False
        self._generation = 0
        self._gates: dict[bytes, Gate] = {}
        self._kept: Elements | None = None  # what is in these sets; None: to be read
        self._kept_at = 0  # the generation for which that is true
        self._asker: Asker | None = None
        try:
            self._asker = Asker()
            self._generation = self._now()
        except OSError as error:
            self._note(error.errno)
            return
        if self._has_frame():
            return
        refused = self._commit(guard_ruleset.anew(guard_ruleset.REHEARSAL), rehearse=True)
        if refused:
            self._note(refused[0].code)

    def close(self) -> None:
        if self._asker is not None:
            self._asker.close()
        self._asker = None

    # -- gates ---------------------------------------------------------------------------------------------------------

    def install(self, gates: Iterable[Gate]) -> str:
        """Gate these addresses too, shut unless they are open now, and make or mend what they need. "" or an errno.

        In one transaction. Where what is there under our names is not ours, it goes, and with it what was open.
        """
        self._gates |= {key_of(gate.ip): gate for gate in gates}  # also where it fails: then they do not stand
        if not self._gates:
            return self._fine()
        code = errno.EEXIST
        try:
            for build in (self._mended, self._mended, self._rebuilt):  # twice: somebody may change things meanwhile
                messages = build()
                if not messages:
                    return self._fine()
                refused = self._commit(messages)
                if not refused and self._all_stands():
                    return self._fine()
                if refused:
                    code = refused[0].code
                    if refused[0].index < 0:
                        break
        except OSError as error:
            return self._note(error.errno)
        return self._note(code)

    def lift(self, ips: Iterable[str]) -> str:
        """These addresses are gated no more; with the last gate of all processes the tables go. "" or an errno."""
        keys = {key_of(ip) for ip in ips}
        code = errno.EAGAIN
        for _ in range(_TRIES):
            try:
                going, generation = self._free_of(keys)
            except OSError as error:
                return self._note(error.errno)
            refused = self._commit(going, generation) if going else []
            if not refused:
                self._gates = {key: gate for key, gate in self._gates.items() if key not in keys}
                return self._fine()
            code = refused[0].code
            if code not in (errno.ERESTART, errno.ENOENT):  # somebody else committed in between: look again
                break
        return self._note(code)

    def gated_addresses(self) -> set[str]:
        """Return every address that has a gate in the kernel, whoever installed it. Unreadable sets are skipped."""
        keys: set[bytes] = set()
        for one in guard_ruleset.GATES:
            with contextlib.suppress(OSError):
                keys |= {key for key in self._gated(one) if len(key) == one.key_bytes}
        return {str(ip_address(key)) for key in keys}

    def forget(self, ips: Iterable[str]) -> None:
        """Another process looks after these gates, or lifts them: they need not stand any more."""
        for ip in ips:
            self._gates.pop(key_of(ip), None)

    def stands(self) -> bool:
        """Whether tables, chains, rules, sets and the gates that were installed here are as they were installed."""
        try:
            return not self._gates or self._all_stands()
        except OSError as error:
            self._note(error.errno)
            return False

    # -- opening -------------------------------------------------------------------------------------------------------

    def ticket(self, leases: Collection[LeasedAddresses], timeout_ns: int) -> RenewalResult:
        """Begin renewals or claims: the swap that ends them is refused when this time is over. The first try names the
        ruleset's generation, which saves the question for it.
        """
        self.alone = False
        ms = timeout_ms(timeout_ns)
        if ms < 1:
            return RenewalResult.EXPIRED
        wanted, tickets = guard_update.tickets(tuple(leases), ms)

        def placed(again: int) -> Step:
            self.alone = not again and self._generation > 0
            look = again > 0 or len(leases) > 1
            old = {one: keys & self._elements(one) for one, keys in wanted.items()} if look else {}
            return without(old) + tickets, self._generation if self.alone else 0

        answer = self._settled(placed)
        self.alone = self.alone and answer is RenewalResult.DONE
        return answer

    def swap(self, leases: Mapping[LeasedAddresses, GateUpdate]) -> dict[LeasedAddresses, RenewalResult]:
        """Consume the tickets, and leave each of these leases open for its time from now; one transaction for all.

        LAPSED is one without a ticket, or with less than 1 ms (a timeout of 0 would be for ever), or one of which not
        every address is open now, unless it is `fresh`. It stays as it is, and costs the others nothing.
        """
        change, may_share = Change(), False

        def swapped(again: int) -> Step:
            nonlocal change, may_share
            may_share = again < _TRIES // 2  # where others commit without pause, each address goes for itself
            guess = None if again or self._kept is None else guard_update.guessed(leases, self._kept)
            change = guess or guard_update.swapped(
                leases, self._there(leases, again > 0), self._outlasts, may_share=may_share
            )
            return change.messages, self._kept_at if may_share and change.shares else 0

        answer = self._settled(swapped)
        if answer is RenewalResult.DONE and change.shares:
            self._kept = change.kept(self._kept) if may_share and self._kept else None
        return {lease: RenewalResult.EXPIRED if lease in change.lapsed else answer for lease in leases}

    def _there(self, leases: Mapping[LeasedAddresses, GateUpdate], again: bool) -> Elements:
        """What there is of all that opens, and of tickets. Raises OSError.

        At first both sets of IPv4 are believed to have the same, since they are changed together. Where that was wrong,
        the kernel refuses.
        """
        there: defaultdict[Set, AnySet[bytes]] = defaultdict(frozenset, self._in_kept())
        sets = {*ALIVE}.union(*map(spots, leases))
        there |= {one: self._elements(one) for one in sets if again or one.family != ARP}
        if not again:
            there |= {ARP_OPEN: there[OPEN4], ARP_ALIVE: ALIVE[ARP_ALIVE] if there[INET_ALIVE] else frozenset()}
        return there

    def _in_kept(self) -> Elements:
        """It only changes by commits, so it is read again only where there was one that is not known here."""
        generation = self._now()
        if self._kept is None or generation != self._kept_at:
            self._kept = {one: self._gated(one) for one in KEPT.values()}
            self._kept_at = generation
        return self._kept

    def _outlasts(self, lease: LeasedAddresses) -> bool:
        """Whether what is in `kept` stays open for longer than a swap of this lease can still be done."""
        ticket = next(one.element(key) for one, keys in spots(lease).items() if one in TICKETS for key in keys)
        with absent():
            ticket_ms = self._left_ms([ticket])  # asked first: so what is left of the others is left after it
            return ticket_ms < self._left_ms(_ALIVE)
        return False

    def shut(self, leases: Iterable[LeasedAddresses]) -> RenewalResult:
        """Close these leases, and refuse a claim or renewal of them that is under way. DONE also where they were."""
        wanted = spots_of(leases, guard_ruleset.SETS)
        wanted |= {KEPT[one]: keys for one, keys in wanted.items() if one in KEPT}
        found: dict[Set, set[bytes]] = {}

        def closed(_: int) -> Step:
            found.clear()
            for one, keys in wanted.items():
                with absent():
                    found[one] = keys & self._elements(one)
            return without(found), 0

        answer = self._settled(closed)
        self._kept = None
        return RenewalResult.GUARD_MISSING if answer is RenewalResult.DONE and len(found) < len(wanted) else answer

    def remaining(self, ip: str) -> int | None:
        """Nanoseconds that the kernel still leaves this address open; None where it is shut, or nobody can tell."""
        key = key_of(ip)
        own = [one.element(key) for one in version_of(key).opens]
        kept = [KEPT[one].element(key) for one in version_of(key).opens]
        for lasting, ending in ((), own), (kept, _ALIVE), ((), own):  # again: it may have gone back there meanwhile
            with contextlib.suppress(OSError):
                for element in lasting:
                    self._ask(element)
                return self._left_ms(ending) * MS
        return None

    def changed(self) -> bool:
        """Whether somebody else committed a ruleset, of whatever kind, since the last call: then ask `stands`.

        To be asked often, 12 us: nobody is told. A listener would make the kernel write a report of 8 KiB for each
        element that anybody loads, before it commits: see the decisions' page.
        """
        try:
            before, self._generation = self._generation, self._now()
        except OSError as error:
            self._note(error.errno)
            return True
        return self._generation != before

    # -- the kernel ----------------------------------------------------------------------------------------------------

    def _settled(self, look: Callable[[int], Step]) -> RenewalResult:
        """Have done what `look` finds necessary, in one transaction; let it look again where the kernel refused.

        That takes the kernel 16 ms, and a look some 20 us: where others wait, nothing is tried that must fail.
        """
        code = errno.EAGAIN
        for again in range(_TRIES):
            try:
                messages, generation = look(again)
            except OSError as error:
                if error.errno == errno.ENOENT:
                    return RenewalResult.GUARD_MISSING
                code = error.errno or errno.EIO
                break
            refused = self._commit(messages, generation) if messages else []
            if not refused:
                self._kept_at += bool(messages)  # where another one committed, too, it is not the kernel's any more
                self._fine()
                return RenewalResult.DONE
            code = next((r.code for r in refused if r.code not in _CHANGED), 0)
            if code:
                break
        self._note(code)
        return RenewalResult.FAILED

    def _commit(self, messages: Sequence[Message], generation: int = 0, rehearse: bool = False) -> list[Refused]:
        try:
            if self._asker is None:
                return [Refused(-1, errno.EBADF)]
            refused = self._asker.commit(messages, generation, rehearse)
        except OSError as error:
            return [Refused(-1, error.errno or errno.EIO)]
        if not refused and not rehearse:
            self._generation += 1  # our own; where it was another one as well, `changed` still sees a difference
        return refused

    def _ask(self, question: Message) -> list[bytes]:
        if self._asker is None:
            raise OSError(errno.EBADF, "")
        return self._asker.ask(question)

    def _now(self) -> int:
        """The ruleset's generation: each commit of anybody adds one."""
        return nftables.generation_in(self._ask(nftables.generation())[0])

    def _left_ms(self, elements: Iterable[Message]) -> int:
        """Of that which ends first. Raises OSError, also where one is not there."""
        return min(nftables.left_ms(body) for element in elements for body in self._ask(element))

    def _elements(self, one: Set) -> set[bytes]:
        """Of a set that changes all the time."""
        return {key for body in self._ask(one.look()) for key in nftables.keys_in(body)}

    def _gated(self, one: Set) -> set[bytes]:
        """Of one that hardly ever does."""
        return {key for body in self._ask(one.look()) for key in _gates_in(body)}

    def _mended(self) -> list[Message]:
        """What brings the kernel to where it should be, from wherever it is; what is open stays open. [] where all is.

        Chains and rules that stand are left alone: a commit that touches them takes the kernel 15 ms, one of elements
        alone 0.2 ms, and the renewals of all other addresses wait for it.
        """
        return ([] if self._has_frame() else guard_ruleset.anew()) + self._misplaced()

    def _rebuilt(self) -> list[Message]:
        """The same from nothing: something foreign has our names."""
        gone = [nftables.no_table(family, TABLE) for family in guard_ruleset.FAMILIES]
        gates = [message for one, keys in self._wanted().items() for message in one.lasting(keys)]
        return guard_ruleset.tables() + gone + guard_ruleset.anew() + gates

    def _wanted(self) -> dict[Set, set[bytes]]:
        wide = {key for key, gate in self._gates.items() if not gate.neighbours_only}
        wanted: dict[Set, set[bytes]] = {}
        for version in (V4, V6):
            mine = {key for key in self._gates if version_of(key) is version}
            wanted |= {version.near: mine, version.full: mine & wide}
        return wanted

    def _misplaced(self) -> list[Message]:
        """What gates our addresses where they are not gated, and no more where they should not be; [] where all is."""
        out: list[Message] = []
        for one, wanted in self._wanted().items():
            there = set[bytes]()
            with absent():
                there = self._gated(one)
            out += one.lasting(wanted - there) + one.without(self._gates.keys() & there - wanted)
        return out

    def _free_of(self, keys: set[bytes]) -> tuple[list[Message], int]:
        """What ends the gates of `keys`, and the ruleset's generation for which that is right. Raises OSError."""
        generation = self._now()
        going: dict[Set, set[bytes]] = {}
        in_use = False
        for one in guard_ruleset.SETS:
            with absent():
                found = self._gated(one) if one in guard_ruleset.GATES else self._elements(one)
                going[one] = found & keys
                in_use = in_use or (one in guard_ruleset.GATES and bool(found - keys))
        if in_use:
            return without(going), generation
        tables: list[Message] = []
        for table in guard_ruleset.tables():
            with absent():
                self._ask(nftables.look(table))
                tables.append(nftables.no_table(table.family, TABLE))
        return tables, generation

    def _all_stands(self) -> bool:
        """Raises OSError where nobody can tell."""
        with absent():
            return self._frame_stands() and not self._misplaced()
        return False

    def _has_frame(self) -> bool:
        """False also where nobody can tell."""
        with contextlib.suppress(OSError):
            return self._frame_stands()
        return False

    def _frame_stands(self) -> bool:
        for wanted in guard_ruleset.tables() + guard_ruleset.frame():
            if not any(nftables.covers(found, wanted.body) for found in self._ask(nftables.look(wanted))):
                return False
        for chain in guard_ruleset.CHAINS:
            have = self._ask(nftables.rules_of(chain.family, TABLE, chain.name))
            want = guard_ruleset.rules(chain)
            if len(have) != len(want) or not all(nftables.covers(h, w.body) for h, w in zip(have, want, strict=True)):
                return False
        return True

    # -- answers -------------------------------------------------------------------------------------------------------

    def _note(self, code: int | None) -> str:
        self.trouble = errno.errorcode.get(code or errno.EIO, str(code))
        return self.trouble

    def _fine(self) -> str:
        self.trouble = ""
        return ""
