"""What the guard writes into the kernel: its tables, sets, chains and rules, for nft. Pure.

Owns what "gated and not open" means for a packet: it is dropped, whatever it is. Open is an address with a live element
of its own in `open`, or one in `kept` while the element in `alive` lives, which all of `kept` share. Invariants: each
rule asks "gated?" and then "not open?", so an address that has neither is silent; nothing here ever accepts on behalf
of others, and what is not gated passes untouched. Why these hooks: docs/decisions/0004-guard-in-the-kernel.md.
Must not know leases, nor who may open.

Administrators save and load these tables with their own (`nft list ruleset`, `nft -f`), so nft must be able to parse
what it lists. Before 1.0.9 it has no name for the target address of Neighbor Discovery and lists it as a raw payload,
which can only be looked up in a set of integers. The sets that hold such targets are therefore `raw`, and every lookup
in them is in a rule without a protocol match, where no version of nft lists the payload as a typed IPv6 address.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from hbcore.host.netlink import nftables
from hbcore.host.netlink.nftables import ARP, EQUAL, INET, IPV4, IPV6, LEAST, MOST, NETWORK, TRANSPORT, Message

TABLE = "hbcore_guard"
REHEARSAL = "hbcore_rehearsal"  # checked and undone, never there

FIRST = -300  # before connection tracking (-200), DNAT (-100), IPVS (input, forward); NF_IP_PRI_RAW
LAST = 0x7FFFFFFE  # after SNAT and the return of DNAT (100) and all that rewrite; only conntrack's confirm is later
_PREROUTING, _POSTROUTING, _ARP_IN, _ARP_OUT = 0, 4, 0, 1

# Only for an element that somebody adds by hand without a time; ours always carry theirs. Whole jiffies at any HZ.
_OPEN_MS, _TICKET_MS = 1000, 100

_ARP_FOR_IPV4 = b"\x08\x00"
_ICMPV6 = b"\x3a"
_SOLICIT, _ADVERTISE = b"\x87", b"\x88"
_ND_FIRST, _ND_LAST = b"\x85", b"\x89"  # router solicitation ... redirect


class Set(Struct, frozen=True):
    """An nftables set. `timeout_ms`: default timeout of its elements, 0 for none. `raw`: see nft.named_set."""

    family: int
    name: str
    key_bytes: int
    timeout_ms: int = 0
    raw: bool = False

    def look(self) -> Message:
        """Ask for all elements."""
        return nftables.elements_of(self.family, TABLE, self.name)

    def element(self, key: bytes) -> Message:
        """Ask for this one."""
        return nftables.element_of(self.family, TABLE, self.name, key)

    def timed(self, some: Iterable[tuple[Iterable[bytes], int]]) -> list[Message]:
        """Keys, and their time in ms."""
        return nftables.timed(self.family, TABLE, self.name, some)

    def lasting(self, keys: Iterable[bytes]) -> list[Message]:
        return nftables.lasting(self.family, TABLE, self.name, keys)

    def without(self, keys: Iterable[bytes]) -> list[Message]:
        return nftables.no_elements(self.family, TABLE, self.name, keys)


class Version(Struct, frozen=True):
    """The sets of IPv4 or IPv6: `near` gates ARP or NDP, `full` everything else; open is what is in all of `opens`, or
    in what KEPT names for them while there is all of ALIVE.
    """

    near: Set
    full: Set
    opens: tuple[Set, ...]
    ticket: Set


_NEAR4 = Set(ARP, "gated", 4)
ARP_OPEN = Set(ARP, "open", 4, _OPEN_MS)
_FULL4, _FULL6 = Set(INET, "gated4", 4), Set(INET, "gated6", 16)
_NEAR6 = Set(INET, "near6", 16, raw=True)
OPEN4, _OPEN6 = Set(INET, "open4", 4, _OPEN_MS), Set(INET, "open6", 16, _OPEN_MS, raw=True)
KEPT = {ARP_OPEN: Set(ARP, "kept", 4), OPEN4: Set(INET, "kept4", 4), _OPEN6: Set(INET, "kept6", 16, raw=True)}

# An element can only be looked up by what a packet has, so there is one for each value of a field that is always there.
ARP_ALIVE, INET_ALIVE = Set(ARP, "alive", 2, _OPEN_MS), Set(INET, "alive", 1, _OPEN_MS)
ALIVE = {ARP_ALIVE: frozenset([_ARP_FOR_IPV4]), INET_ALIVE: frozenset([IPV4, IPV6])}

V4 = Version(_NEAR4, _FULL4, (ARP_OPEN, OPEN4), Set(INET, "ticket4", 4, _TICKET_MS))
V6 = Version(_NEAR6, _FULL6, (_OPEN6,), Set(INET, "ticket6", 16, _TICKET_MS))
GATES = (_NEAR4, _FULL4, _NEAR6, _FULL6)
TICKETS = (V4.ticket, V6.ticket)
SETS = (*GATES, *KEPT, *KEPT.values(), *ALIVE, *TICKETS)
FAMILIES = (ARP, INET)


Rule = tuple[bytes, ...]


class Chain(Struct, frozen=True):
    """`hook`: -1 for one that rules jump to."""

    family: int
    name: str
    hook: int
    priority: int
    rules: tuple[Rule, ...]

    def made(self, table: str) -> Message:
        if self.hook < 0:
            return nftables.side_chain(self.family, table, self.name)
        return nftables.chain(self.family, table, self.name, self.hook, self.priority)


def _field(base: int, at: int, want: bytes) -> tuple[bytes, ...]:
    return nftables.payload(base, at, len(want)), nftables.compare(EQUAL, want)


_ETHER_IPV4 = _field(NETWORK, 2, _ARP_FOR_IPV4 + b"\x06\x04")  # ARP for IPv4 over 6-byte hardware addresses
_V4 = (nftables.meta(nftables.NFPROTO), nftables.compare(EQUAL, IPV4))
_V6 = (nftables.meta(nftables.NFPROTO), nftables.compare(EQUAL, IPV6))
_ND = (*_V6, nftables.meta(nftables.L4PROTO), nftables.compare(EQUAL, _ICMPV6))
_ND_TARGET = nftables.payload(TRANSPORT, 8, 16)  # the destination of a solicitation is a multicast group
_FROM6, _TO6 = nftables.payload(NETWORK, 8, 16), nftables.payload(NETWORK, 24, 16)


def _unless_shared(name: str, opened: Set, *address: bytes) -> Chain:
    """Drops where the address, which is in the register after `address`, does not share, or what is shared has ended.

    A chain for itself, so that packets of all other addresses are not asked for more than before.
    """
    ended = nftables.meta(nftables.NFPROTO), nftables.lookup(INET_ALIVE.name, inverted=True), nftables.drop()
    if opened == ARP_OPEN:
        ended = nftables.payload(NETWORK, 2, 2), nftables.lookup(ARP_ALIVE.name, inverted=True), nftables.drop()
    alone = *address, nftables.lookup(KEPT[opened].name, inverted=True), nftables.drop()
    return Chain(opened.family, name, -1, 0, (alone, ended))


def _shut(gated: Set, opened: Set, shared: str) -> Rule:
    """What ends each rule: the address in the register is gated, and not open by itself.

    That is asked first: while a transaction takes an address from `open` to `kept`, a packet finds one of them.
    """
    return nftables.lookup(gated.name), nftables.lookup(opened.name, inverted=True), nftables.jump(shared)


_ARP_TO, _ARP_FROM = (*_ETHER_IPV4, nftables.payload(NETWORK, 24, 4)), (*_ETHER_IPV4, nftables.payload(NETWORK, 14, 4))
_TO4, _FROM4 = (*_V4, nftables.payload(NETWORK, 16, 4)), (*_V4, nftables.payload(NETWORK, 12, 4))

SHARED = (
    _unless_shared("shared-to", ARP_OPEN, *_ARP_TO),
    _unless_shared("shared-from", ARP_OPEN, *_ARP_FROM),
    _unless_shared("shared-to4", OPEN4, *_TO4),
    _unless_shared("shared-from4", OPEN4, *_FROM4),
    _unless_shared("shared-to6", _OPEN6, _TO6),
    _unless_shared("shared-from6", _OPEN6, _FROM6),
    _unless_shared("shared-target", _OPEN6, _ND_TARGET),
)

# Lookups in raw sets. The protocol is matched by the rules that jump here; see the module docstring.
_RAW_LOOKUPS = tuple(
    Chain(INET, name, -1, 0, (rule,))
    for name, rule in (
        ("gated-to6", (_TO6, nftables.lookup(_OPEN6.name, inverted=True), nftables.jump("shared-to6"))),
        ("gated-from6", (_FROM6, nftables.lookup(_OPEN6.name, inverted=True), nftables.jump("shared-from6"))),
        ("nd-source", (_FROM6, *_shut(_NEAR6, _OPEN6, "shared-from6"))),
        ("nd-target", (_ND_TARGET, *_shut(_NEAR6, _OPEN6, "shared-target"))),
    )
)

CHAINS = (
    *SHARED,
    *_RAW_LOOKUPS,
    Chain(ARP, "input", _ARP_IN, FIRST, ((*_ARP_TO, *_shut(_NEAR4, ARP_OPEN, "shared-to")),)),
    Chain(ARP, "output", _ARP_OUT, LAST, ((*_ARP_FROM, *_shut(_NEAR4, ARP_OPEN, "shared-from")),)),
    Chain(INET, "prerouting", _PREROUTING, FIRST, (
        (*_TO4, *_shut(_FULL4, OPEN4, "shared-to4")),
        (*_V6, _TO6, nftables.lookup(_FULL6.name), nftables.jump("gated-to6")),
        (*_ND, *_field(TRANSPORT, 0, _SOLICIT), nftables.jump("nd-target")),
    )),
    Chain(INET, "postrouting", _POSTROUTING, LAST, (
        (*_FROM4, *_shut(_FULL4, OPEN4, "shared-from4")),
        (*_V6, _FROM6, nftables.lookup(_FULL6.name), nftables.jump("gated-from6")),
        (*_ND, *_field(TRANSPORT, 0, _ADVERTISE), nftables.jump("nd-target")),
        # whatever else carries our MAC for it: a solicitation from it; one that looks for duplicates comes from ::
        (*_ND, nftables.payload(TRANSPORT, 0, 1), nftables.compare(LEAST, _ND_FIRST), nftables.compare(MOST, _ND_LAST),
         nftables.jump("nd-source")),
        (*_ND, *_field(TRANSPORT, 0, _SOLICIT), *_field(NETWORK, 8, bytes(16)), nftables.jump("nd-target")),
    )),
)  # fmt: skip


def tables(name: str = TABLE) -> list[Message]:
    return [nftables.table(family, name) for family in FAMILIES]


def frame(name: str = TABLE) -> list[Message]:
    """Sets and chains."""
    sets = [nftables.named_set(s.family, name, s.name, s.key_bytes, s.timeout_ms, raw=s.raw) for s in SETS]
    return sets + [c.made(name) for c in CHAINS]


def rules(chain: Chain, name: str = TABLE) -> list[Message]:
    return [nftables.rule(chain.family, name, chain.name, *expressions) for expressions in chain.rules]


def anew(name: str = TABLE) -> list[Message]:
    """All of it; what its chains held before goes in the same transaction, so it never stands there twice."""
    filled = [message for c in CHAINS for message in (nftables.no_rules(c.family, name, c.name), *rules(c, name))]
    return tables(name) + frame(name) + filled
