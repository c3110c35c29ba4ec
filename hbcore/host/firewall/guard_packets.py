"""Extend the guard's shared lease timeout (the `alive` sets) with packets on the loopback interface.

Every nftables transaction increments the ruleset's generation, even one that only replaces an element. iptables and nft
begin a listing again whenever that happens, so a long listing cannot finish between two renewals. A transaction also
waits while another process loads its rules. A rule that updates a set does neither (net/netfilter/nft_dynset.c).

A renewal by packets has the same two steps as one by transactions, and therefore the same bound:

1. A packet adds a *nonce*, which serves as the renewal token. The caller reads the clock once the kernel lists it.
2. A second packet updates `alive`, provided that neither it nor the nonce has expired, and adds a *receipt*.

The kernel may process a packet after `send` has returned, so each step is read back. A late packet does no harm: it
needs its own nonce, and cannot borrow the token of a later renewal.

Packets only ever postpone the expiry of `alive`. Which addresses depend on it is decided by transactions alone, so no
packet can reopen a gate that another process has closed.

A rule cannot compute a timeout. There is one rule for each of a few timeouts, and the packet's mark selects it. Setting
a mark and sending a raw frame both need privileges. Pulse imports this module, so keep its imports small.
"""

from __future__ import annotations

import functools
import itertools
import os
import socket
import struct
from collections.abc import Callable, Iterable, Sequence

from hbcore.host.firewall.guard_ruleset import (
    ARP_ALIVE,
    FAMILIES,
    INET_ALIVE,
    TABLE,
    NftChain,
    NftRule,
    NftSet,
    build_rules,
)
from hbcore.host.netlink import nftables
from hbcore.host.netlink.nftables import ARP, EQUAL, INET, NETWORK, NftMessage
from hbcore.host.netlink.nftables_socket import suppress_enoent
from hbcore.model.config import MS
from hbcore.model.timing import LeaseTiming

# A routine renewal relies on evidence that is up to one heartbeat interval old. Rules for every tenth of an interval
# cover that and some delay. A renewal with less time left is urgent, and gets its exact timeout from a transaction.
STEPS_PER_INTERVAL, STEP_COUNT = 10, 16
# One jiffy at HZ = 100. A shorter timeout would be rounded to 0, for which the kernel substitutes the set's default.
MIN_TIMEOUT_MS = 10

_CHAIN = "renewal"
_HOOKS = {ARP: 0, INET: 0}  # NF_ARP_IN and NF_INET_PRE_ROUTING
_PRIORITY = -500  # before defragmentation (-400) and the host's firewall, which thus never sees these packets
_RECEIPT_TIMEOUT_MS = 1000
_NONCES = {family: NftSet(family, "nonce", 4, _RECEIPT_TIMEOUT_MS, dynamic=True) for family in FAMILIES}
_RECEIPTS = {family: NftSet(family, "receipt", 4, _RECEIPT_TIMEOUT_MS, dynamic=True) for family in FAMILIES}

# The low 24 bits of a mark are its timeout in milliseconds, so a rule means the same under any timing.
_BEGIN_MARK, _EXTEND_MARK = 0x68 << 24, 0x69 << 24
_LOOPBACK_INDEX = 1  # LOOPBACK_IFINDEX, in every network namespace
_IP_PROTOCOL = 253  # for experiments (RFC 3692)
# A nonce is the source address of its packets. With addresses in 127.0.0.0/8, a packet that finds no rule is neither
# forwarded nor answered on the network.
_NONCE_PREFIX, _NONCE_COUNT = 127 << 24, 1 << 24
_DESTINATION = bytes((127, 0, 0, 1))


class PacketRenewer:
    """The rules and the socket for renewals by packets. Methods raise OSError if a packet or a query fails."""

    def __init__(self, timing: LeaseTiming, query: Callable[[NftMessage], list[bytes]]) -> None:
        """Open the socket. `query` runs an nftables request; see `NftSocket.query`."""
        self._query = query
        self._token_ms = timing.token_ns // MS
        self._step_ms = max(1, timing.keepalive_ns // STEPS_PER_INTERVAL // MS)
        timeouts = (timing.lease_ns // MS - step * self._step_ms for step in range(STEP_COUNT))
        self._timeouts_ms = [ms for ms in timeouts if min(ms, self._token_ms) >= MIN_TIMEOUT_MS]
        self._chains = [_build_chain(family, self._token_ms, self._timeouts_ms) for family in FAMILIES]
        self._installed_rules: list[bytes] | None = None
        self._serial = int.from_bytes(os.urandom(3))  # the elements of an earlier process may still exist
        self._unconfirmed = b""  # the nonce of an update that was sent but has no receipt
        self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, 0)  # receives nothing
        try:
            self._socket.bind((socket.if_indextoname(_LOOPBACK_INDEX), 0))
        except OSError:
            self._socket.close()
            raise

    def close(self) -> None:
        self._socket.close()

    def is_installed(self) -> bool:
        """True if the rules are unchanged since `record_installation`."""
        with suppress_enoent():
            return self._read_rules() == self._installed_rules
        return False

    def build_installation(self) -> list[NftMessage]:
        """Build the messages that add or replace the rules in the guard's tables."""
        messages = [nft_set.build_message() for nft_set in (*_NONCES.values(), *_RECEIPTS.values())]
        for chain in self._chains:
            flush = nftables.flush_chain(chain.family, TABLE, _CHAIN)
            messages += [chain.build_message(TABLE), flush, *build_rules(chain)]
        return messages

    def record_installation(self) -> None:
        """Remember the rules as the kernel lists them. They differ from the request, because it rounds timeouts."""
        rules = self._read_rules()
        self._installed_rules = rules if len(rules) == sum(len(chain.rules) for chain in self._chains) else None

    def select_timeout(self, remaining_ms: int) -> int:
        """Round a lease's remaining time down to the timeout of a rule. Return 0 if none is within one step."""
        return next((ms for ms in self._timeouts_ms if 0 <= remaining_ms - ms < self._step_ms), 0)

    def add_token(self) -> bool:
        """Begin a renewal with a new nonce. Return True if the kernel has added it."""
        self._serial = (self._serial + 1) % _NONCE_COUNT
        self._send(_BEGIN_MARK | self._token_ms)
        return self._is_listed_in_all(_NONCES.values())

    def extend(self, timeout_ms: int) -> bool:
        """Finish the renewal with a result of `select_timeout`. Return True if the kernel has updated `alive`."""
        self._unconfirmed = self._nonce
        self._send(_EXTEND_MARK | timeout_ms)
        if self._is_listed_in_all(_RECEIPTS.values()):
            self._unconfirmed = b""
        return not self._unconfirmed

    def is_pending(self) -> bool:
        """True if an update without a receipt could still take effect, because its nonce has not expired."""
        if self._unconfirmed and not any(self._has_element(nonces, self._unconfirmed) for nonces in _NONCES.values()):
            self._unconfirmed = b""
        return bool(self._unconfirmed)

    @property
    def _nonce(self) -> bytes:
        return (_NONCE_PREFIX | self._serial).to_bytes(4)

    def _send(self, mark: int) -> None:
        """Send a frame to each of the guard's two tables, because a rule can update only the sets of its own."""
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, mark)
        for frame in _build_frames(self._nonce):
            self._socket.send(frame)

    def _read_rules(self) -> list[bytes]:
        return [body for family in FAMILIES for body in self._query(nftables.get_rules(family, TABLE, _CHAIN))]

    def _is_listed_in_all(self, sets: Iterable[NftSet]) -> bool:
        return all(map(self._has_element, sets, itertools.repeat(self._nonce)))

    def _has_element(self, nft_set: NftSet, key: bytes) -> bool:
        try:
            return bool(self._query(nft_set.get_element(key)))
        except FileNotFoundError:
            return False


def _build_chain(family: int, token_ms: int, timeouts_ms: Sequence[int]) -> NftChain:
    """Build the base chain of one table. Other traffic leaves it at the first rules."""

    def match_mark(mark: int) -> NftRule:
        return nftables.load_meta(nftables.MARK), nftables.compare(EQUAL, struct.pack("=I", mark))

    def accept_unless(key: int, value: bytes) -> NftRule:
        return nftables.load_meta(key), nftables.compare(nftables.NOT_EQUAL, value), nftables.accept()

    rules = [accept_unless(nftables.IIF, struct.pack("=I", _LOOPBACK_INDEX))]
    if family == ARP:
        alive = ARP_ALIVE
        load_nonce: NftRule = (nftables.load_payload(NETWORK, 14, 4),)
        load_keys: list[NftRule] = [(nftables.load_payload(NETWORK, 2, 2),)]
    else:
        alive, load_version = INET_ALIVE, nftables.load_meta(nftables.NFPROTO)
        rules += accept_unless(nftables.L4PROTO, bytes([_IP_PROTOCOL])), accept_unless(nftables.NFPROTO, nftables.IPV4)
        # nft lists the address by its name only in a rule that matches the IP version itself.
        load_nonce = load_version, nftables.compare(EQUAL, nftables.IPV4), nftables.load_payload(NETWORK, 12, 4)
        # The host may have IPv6 disabled, so the IPv4 packet also updates the key for IPv6. That key is computed,
        # because older versions of nft list a constant key in a form that they cannot load.
        load_keys = [(load_version,), (load_version, nftables.xor(bytes([nftables.IPV4[0] ^ nftables.IPV6[0]])))]
    add_nonce = *load_nonce, nftables.update_set(_NONCES[family].name, token_ms)
    add_receipt = *load_nonce, nftables.update_set(_RECEIPTS[family].name, _RECEIPT_TIMEOUT_MS)
    rules += [
        (*match_mark(_BEGIN_MARK | token_ms), *add_nonce, nftables.drop()),
        (*load_nonce, nftables.lookup(_NONCES[family].name, inverted=True), nftables.accept()),
        (*load_keys[0], nftables.lookup(alive.name, inverted=True), nftables.drop()),
    ]
    for ms in timeouts_ms:
        updates = (step for load_key in load_keys for step in (*load_key, nftables.update_set(alive.name, ms)))
        rules.append((*match_mark(_EXTEND_MARK | ms), *updates, *add_receipt, nftables.drop()))
    return NftChain(family, _CHAIN, _HOOKS[family], _PRIORITY, tuple(rules))


@functools.lru_cache(maxsize=1)  # the two steps of a renewal differ only in the mark
def _build_frames(nonce: bytes) -> tuple[bytes, bytes]:
    return _build_arp_frame(nonce), _build_ip_frame(nonce)


def _build_arp_frame(nonce: bytes) -> bytes:
    """Return an Ethernet frame with an ARP packet for IPv4 (RFC 826), whose operation is 0 and thus has no meaning."""
    return struct.pack("!12xHHHBBH6x4s6x4s", 0x0806, 1, 0x0800, 6, 4, 0, nonce, _DESTINATION)


def _build_ip_frame(nonce: bytes) -> bytes:
    """Return an Ethernet frame with an IPv4 header (RFC 791) and no payload."""
    header = struct.pack("!BxH4xBB2x4s4s", 0x45, 20, 1, _IP_PROTOCOL, nonce, _DESTINATION)
    checksum = -int.from_bytes(header) % 0xFFFF  # the one's complement sum of 16-bit words is their sum modulo 0xFFFF
    return struct.pack("!12xH10sH8s", 0x0800, header[:10], checksum, header[12:])
