"""Define the nftables tables, sets, chains and rules that block a virtual IP without a valid lease (the guard).

An address is "gated" if the guard applies to it, and "open" while its lease is valid. Packets of an address that is
gated and not open are dropped. The kernel tracks a lease as the timeout of a set element, in one of two ways:

- The address has its own element in the `open` set.
- The address is listed in the `shared` set, and the `alive` set holds one timeout for all addresses listed there.

Each rule tests "gated" and then "not open", so a gated address is blocked by default. The rules only drop packets and
never override other tables. Addresses without a gate are unaffected. docs/design/addresses.md#ruleset explains the
choice of hooks. There is no I/O here.

Administrators save and load these tables along with their own (`nft list ruleset`, `nft -f`), so nft must be able to
parse what it lists. Before 1.0.9 it has no name for the target address of Neighbor Discovery and lists it as a raw
payload, which can only be looked up in a set of integers. The sets that hold such targets are therefore `raw`, and
every lookup in them is in a rule without a protocol match, where no version of nft lists the payload as a typed IPv6
address.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from hbcore.host.netlink import nftables
from hbcore.host.netlink.nftables import (
    ARP,
    EQUAL,
    GREATER_EQUAL,
    INET,
    IPV4,
    IPV6,
    LESS_EQUAL,
    NETWORK,
    TRANSPORT,
    NftMessage,
)

TABLE = "hbcore_guard"
DRY_RUN_TABLE = "hbcore_dry_run"  # only validated, never committed

PRIORITY_FIRST = -300  # before connection tracking (-200), DNAT (-100), IPVS (input, forward); NF_IP_PRI_RAW
# After SNAT, reverse DNAT (100) and all other rewriting. Only conntrack's confirmation runs later.
PRIORITY_LAST = 0x7FFFFFFE
_PREROUTING, _POSTROUTING, _ARP_IN, _ARP_OUT = 0, 4, 0, 1

# These defaults apply only to elements added by hand; the guard always sets a timeout. Both are a whole number of
# jiffies at any HZ.
_OPEN_TIMEOUT_MS, _TOKEN_TIMEOUT_MS = 1000, 100

_ARP_FOR_IPV4 = b"\x08\x00"
_ICMPV6 = b"\x3a"
_SOLICIT, _ADVERTISE = b"\x87", b"\x88"
_ND_FIRST, _ND_LAST = b"\x85", b"\x89"  # router solicitation ... redirect


class NftSet(Struct, frozen=True):
    """A set in the guard's tables, with methods that build the messages for its elements.

    `timeout_ms` is the default timeout of its elements, 0 for none. For `raw` and `dynamic`, see
    `nftables.add_set`.
    """

    family: int
    name: str
    key_bytes: int
    timeout_ms: int = 0
    raw: bool = False
    dynamic: bool = False

    def build_message(self, table: str = TABLE) -> NftMessage:
        return nftables.add_set(
            self.family, table, self.name, self.key_bytes, self.timeout_ms, raw=self.raw, dynamic=self.dynamic
        )

    def get_elements(self) -> NftMessage:
        return nftables.get_elements(self.family, TABLE, self.name)

    def get_element(self, key: bytes) -> NftMessage:
        return nftables.get_element(self.family, TABLE, self.name, key)

    def add_timed_elements(self, batches: Iterable[tuple[Iterable[bytes], int]]) -> list[NftMessage]:
        """Build messages that add each batch of keys with its timeout in milliseconds."""
        return nftables.add_timed_elements(self.family, TABLE, self.name, batches)

    def add_elements(self, keys: Iterable[bytes]) -> list[NftMessage]:
        return nftables.add_elements(self.family, TABLE, self.name, keys)

    def delete_elements(self, keys: Iterable[bytes]) -> list[NftMessage]:
        return nftables.delete_elements(self.family, TABLE, self.name, keys)


class IpVersionSets(Struct, frozen=True):
    """The nftables sets that block and unblock the virtual IPs of one IP version.

    Attributes:
        neighbor_gates: The addresses whose ARP or NDP packets are dropped unless their lease is valid.
        traffic_gates: The addresses whose other packets are dropped unless their lease is valid.
        open_sets: The addresses that have a valid lease with its own timeout. An address must be in all of these sets.
            Addresses that share one timeout are in the corresponding sets of SHARED_BY_OPEN instead, and their leases
            are valid until the ALIVE_KEYS elements expire.
        tokens: Short-lived elements that mark the renewals in progress. A renewal fails if its token has expired.
    """

    neighbor_gates: NftSet
    traffic_gates: NftSet
    open_sets: tuple[NftSet, ...]
    tokens: NftSet


_ARP_GATED = NftSet(ARP, "gated", 4)
ARP_OPEN = NftSet(ARP, "open", 4, _OPEN_TIMEOUT_MS)
_GATED4, _GATED6 = NftSet(INET, "gated4", 4), NftSet(INET, "gated6", 16)
_NDP_GATED = NftSet(INET, "gated_nd6", 16, raw=True)
OPEN4, _OPEN6 = NftSet(INET, "open4", 4, _OPEN_TIMEOUT_MS), NftSet(INET, "open6", 16, _OPEN_TIMEOUT_MS, raw=True)
SHARED_BY_OPEN = {
    ARP_OPEN: NftSet(ARP, "shared", 4),
    OPEN4: NftSet(INET, "shared4", 4),
    _OPEN6: NftSet(INET, "shared6", 16, raw=True),
}

# A lookup key must come from the packet, so `alive` has an element for each value of a field that every packet has.
# Rules update these sets (`guard_packets`), which the kernel allows for any set with timeouts. They are not declared
# dynamic, because a release that expects other flags would rebuild the tables and end all leases.
ARP_ALIVE = NftSet(ARP, "alive", 2, _OPEN_TIMEOUT_MS)
INET_ALIVE = NftSet(INET, "alive", 1, _OPEN_TIMEOUT_MS)
ALIVE_KEYS = {ARP_ALIVE: frozenset([_ARP_FOR_IPV4]), INET_ALIVE: frozenset([IPV4, IPV6])}

IPV4_SETS = IpVersionSets(_ARP_GATED, _GATED4, (ARP_OPEN, OPEN4), NftSet(INET, "token4", 4, _TOKEN_TIMEOUT_MS))
IPV6_SETS = IpVersionSets(_NDP_GATED, _GATED6, (_OPEN6,), NftSet(INET, "token6", 16, _TOKEN_TIMEOUT_MS))
GATE_SETS = (_ARP_GATED, _GATED4, _NDP_GATED, _GATED6)
TOKEN_SETS = (IPV4_SETS.tokens, IPV6_SETS.tokens)
ALL_SETS = (*GATE_SETS, *SHARED_BY_OPEN, *SHARED_BY_OPEN.values(), *ALIVE_KEYS, *TOKEN_SETS)
FAMILIES = (ARP, INET)


NftRule = tuple[bytes, ...]


class NftChain(Struct, frozen=True):
    """A chain in the guard's tables. `hook` is -1 for a regular chain, which is only a jump target."""

    family: int
    name: str
    hook: int
    priority: int
    rules: tuple[NftRule, ...]

    def build_message(self, table: str) -> NftMessage:
        if self.hook < 0:
            return nftables.add_regular_chain(self.family, table, self.name)
        return nftables.add_base_chain(self.family, table, self.name, self.hook, self.priority)


def _match_field(base: int, offset: int, value: bytes) -> tuple[bytes, ...]:
    return nftables.load_payload(base, offset, len(value)), nftables.compare(EQUAL, value)


_ETHER_IPV4 = _match_field(NETWORK, 2, _ARP_FOR_IPV4 + b"\x06\x04")  # ARP for IPv4 over 6-byte hardware addresses
_IS_IPV4 = (nftables.load_meta(nftables.NFPROTO), nftables.compare(EQUAL, IPV4))
_IS_IPV6 = (nftables.load_meta(nftables.NFPROTO), nftables.compare(EQUAL, IPV6))
_IS_ICMPV6 = (*_IS_IPV6, nftables.load_meta(nftables.L4PROTO), nftables.compare(EQUAL, _ICMPV6))
_ND_TARGET = nftables.load_payload(TRANSPORT, 8, 16)  # a solicitation's destination is only a multicast group
_SADDR6, _DADDR6 = nftables.load_payload(NETWORK, 8, 16), nftables.load_payload(NETWORK, 24, 16)


def _build_shared_chain(name: str, open_set: NftSet, *load_address: bytes) -> NftChain:
    """Build a chain that drops a packet unless its address is covered by the shared lease timeout.

    It is covered if it is in the `shared` set and the element in the `alive` set has not expired. The `load_address`
    expressions load the address into the register. A separate chain spares the packets of all other addresses these
    lookups.
    """
    drop_expired = (
        nftables.load_meta(nftables.NFPROTO),
        nftables.lookup(INET_ALIVE.name, inverted=True),
        nftables.drop(),
    )
    if open_set == ARP_OPEN:
        drop_expired = (
            nftables.load_payload(NETWORK, 2, 2),
            nftables.lookup(ARP_ALIVE.name, inverted=True),
            nftables.drop(),
        )
    drop_unshared = *load_address, nftables.lookup(SHARED_BY_OPEN[open_set].name, inverted=True), nftables.drop()
    return NftChain(open_set.family, name, -1, 0, (drop_unshared, drop_expired))


def _jump_if_closed(gate_set: NftSet, open_set: NftSet, shared_chain: str) -> NftRule:
    """Return the end of a rule that jumps to `shared_chain` if a guarded address has no lease timeout of its own.

    Such an address is in `gate_set` but not in `open_set`. The chain drops the packet unless the shared timeout covers
    the address. `open_set` is checked first, so that no packet is dropped while a transaction moves the address from
    `open_set` to the `shared` set.
    """
    return nftables.lookup(gate_set.name), nftables.lookup(open_set.name, inverted=True), nftables.jump(shared_chain)


_ARP_TARGET, _ARP_SENDER = (
    (*_ETHER_IPV4, nftables.load_payload(NETWORK, 24, 4)),
    (*_ETHER_IPV4, nftables.load_payload(NETWORK, 14, 4)),
)
_DADDR4, _SADDR4 = (
    (*_IS_IPV4, nftables.load_payload(NETWORK, 16, 4)),
    (*_IS_IPV4, nftables.load_payload(NETWORK, 12, 4)),
)

SHARED_CHAINS = (
    _build_shared_chain("shared-to", ARP_OPEN, *_ARP_TARGET),
    _build_shared_chain("shared-from", ARP_OPEN, *_ARP_SENDER),
    _build_shared_chain("shared-to4", OPEN4, *_DADDR4),
    _build_shared_chain("shared-from4", OPEN4, *_SADDR4),
    _build_shared_chain("shared-to6", _OPEN6, _DADDR6),
    _build_shared_chain("shared-from6", _OPEN6, _SADDR6),
    _build_shared_chain("shared-target", _OPEN6, _ND_TARGET),
)

# Lookups in raw sets. The protocol is matched by the rules that jump here; see the module docstring.
_RAW_LOOKUP_CHAINS = tuple(
    NftChain(INET, name, -1, 0, (rule,))
    for name, rule in (
        ("gated-to6", (_DADDR6, nftables.lookup(_OPEN6.name, inverted=True), nftables.jump("shared-to6"))),
        ("gated-from6", (_SADDR6, nftables.lookup(_OPEN6.name, inverted=True), nftables.jump("shared-from6"))),
        ("nd-source", (_SADDR6, *_jump_if_closed(_NDP_GATED, _OPEN6, "shared-from6"))),
        ("nd-target", (_ND_TARGET, *_jump_if_closed(_NDP_GATED, _OPEN6, "shared-target"))),
    )
)

CHAINS = (
    *SHARED_CHAINS,
    *_RAW_LOOKUP_CHAINS,
    NftChain(
        ARP, "input", _ARP_IN, PRIORITY_FIRST, ((*_ARP_TARGET, *_jump_if_closed(_ARP_GATED, ARP_OPEN, "shared-to")),)
    ),
    NftChain(
        ARP, "output", _ARP_OUT, PRIORITY_LAST, ((*_ARP_SENDER, *_jump_if_closed(_ARP_GATED, ARP_OPEN, "shared-from")),)
    ),
    NftChain(
        INET,
        "prerouting",
        _PREROUTING,
        PRIORITY_FIRST,
        (
            (*_DADDR4, *_jump_if_closed(_GATED4, OPEN4, "shared-to4")),
            (*_IS_IPV6, _DADDR6, nftables.lookup(_GATED6.name), nftables.jump("gated-to6")),
            (*_IS_ICMPV6, *_match_field(TRANSPORT, 0, _SOLICIT), nftables.jump("nd-target")),
        ),
    ),
    NftChain(
        INET,
        "postrouting",
        _POSTROUTING,
        PRIORITY_LAST,
        (
            (*_SADDR4, *_jump_if_closed(_GATED4, OPEN4, "shared-from4")),
            (*_IS_IPV6, _SADDR6, nftables.lookup(_GATED6.name), nftables.jump("gated-from6")),
            (*_IS_ICMPV6, *_match_field(TRANSPORT, 0, _ADVERTISE), nftables.jump("nd-target")),
            # Other NDP packets from the address, such as solicitations, also reveal this node's MAC. The last rule
            # covers duplicate address detection, which is sent from "::".
            (
                *_IS_ICMPV6,
                nftables.load_payload(TRANSPORT, 0, 1),
                nftables.compare(GREATER_EQUAL, _ND_FIRST),
                nftables.compare(LESS_EQUAL, _ND_LAST),
                nftables.jump("nd-source"),
            ),
            (
                *_IS_ICMPV6,
                *_match_field(TRANSPORT, 0, _SOLICIT),
                *_match_field(NETWORK, 8, bytes(16)),
                nftables.jump("nd-target"),
            ),
        ),
    ),
)


def build_tables(name: str = TABLE) -> list[NftMessage]:
    return [nftables.add_table(family, name) for family in FAMILIES]


def build_sets_and_chains(name: str = TABLE) -> list[NftMessage]:
    return [nft_set.build_message(name) for nft_set in ALL_SETS] + [chain.build_message(name) for chain in CHAINS]


def build_rules(chain: NftChain, name: str = TABLE) -> list[NftMessage]:
    return [nftables.add_rule(chain.family, name, chain.name, *expressions) for expressions in chain.rules]


def build_ruleset(name: str = TABLE) -> list[NftMessage]:
    """Build the messages that create the whole ruleset. Each chain is flushed first, so no rule is duplicated."""
    rule_messages = [
        message for c in CHAINS for message in (nftables.flush_chain(c.family, name, c.name), *build_rules(c, name))
    ]
    return build_tables(name) + build_sets_and_chains(name) + rule_messages
