"""Encode the nf_tables netlink messages that the guard needs, and parse the replies. There is no I/O here.

The layouts are those of linux/netlink.h, netfilter/nfnetlink.h and netfilter/nf_tables.h. A timed set element cannot be
encoded without a timeout. Parsing never raises; it skips truncated and unexpected data. Pulse imports this module, so
keep its imports small.
"""

from __future__ import annotations

import functools
import itertools
import struct
from collections.abc import Iterable, Sequence

from msgspec import Struct

from hbcore.host.netlink import codec

INET, ARP = 1, 3  # NFPROTO_*
IPV4, IPV6 = b"\x02", b"\x0a"  # NFPROTO_* values as loaded by `meta nfproto`
NETWORK, TRANSPORT = 1, 2  # payload bases
MARK, IIF, NFPROTO, L4PROTO = 3, 4, 15, 16  # meta keys
EQUAL, NOT_EQUAL, GREATER_EQUAL, LESS_EQUAL = 0, 1, 5, 3  # comparisons: ==, !=, >=, <=
KEY_TYPES = {1: 2, 2: 10, 4: 7, 16: 8}  # nft's data type by key length: nf_proto, ether_type, ipv4_addr, ipv6_addr
_TYPE_INTEGER = 4  # nft's TYPE_INTEGER, the type of a raw payload expression


_SUBSYSTEM, _BATCH_BEGIN, _BATCH_END, _BATCH_GENID = 10, 16, 17, 1
_NEWTABLE, _DELTABLE, _NEWCHAIN, _NEWRULE, _GETRULE, _DELRULE, _NEWSET = 0, 2, 3, 6, 7, 8, 9
_NEWSETELEM, _GETSETELEM, _DELSETELEM, _GETGEN = 12, 13, 14, 16
_ELEMENTS = 3  # NFTA_SET_ELEM_LIST_ELEMENTS
_MAX_ELEMENTS = 1000  # per message, because an attribute holds at most 64 KiB
_KEY_CACHE_SIZE = 1 << 13
_HAS_TIMEOUT, _IS_DYNAMIC = 0x10, 0x20  # NFT_SET_TIMEOUT, NFT_SET_EVAL
_SEQUENCE, _SEQUENCE_OFFSET = struct.Struct("=I"), 8
_NFGENMSG = struct.Struct("!BBH")  # nfgenmsg: family, version, resource id
_ELEMENT = struct.Struct("=H6xH2x")  # the length of an element and that of its key's value attribute


class NftMessage(Struct, frozen=True):
    """An nf_tables request.

    Attributes:
        body: The attributes that the kernel also returns when the object is queried.
        extra: The attributes that appear only in the request.
    """

    kind: int
    flags: int
    family: int
    body: bytes
    extra: bytes = b""


class NftReply(Struct, frozen=True):
    kind: int
    flags: int
    sequence: int
    payload: bytes  # after the netlink header

    @property
    def body(self) -> bytes:
        return self.payload[_NFGENMSG.size :]

    @property
    def code(self) -> int:
        """The errno in an NLMSG_ERROR or NLMSG_DONE message, or 0 for success."""
        return codec.unpack_errno(self.payload)


# -- attributes --------------------------------------------------------------------------------------------------------


def _pack_nested(kind: int, *parts: bytes) -> bytes:
    return codec.pack_attribute(kind | codec.NLA_F_NESTED, b"".join(parts))


def _pack_str(kind: int, text: str) -> bytes:
    return codec.pack_attribute(kind, text.encode() + b"\0")


@functools.lru_cache(maxsize=64)  # each lease renewal names the same sets
def _pack_set_name(table: str, name: str) -> bytes:
    return _pack_str(1, table) + _pack_str(2, name)


def _pack_u32(kind: int, value: int) -> bytes:
    return codec.pack_attribute(kind, struct.pack("!I", value & 0xFFFFFFFF))


def _pack_u64(kind: int, value: int) -> bytes:
    return codec.pack_attribute(kind, struct.pack("!Q", value))


def find_attribute(data: bytes, *path: int) -> bytes:
    """Return the value of the first attribute at a path of nested attribute types, or b"" if there is none."""
    for kind in path:
        data = next(
            (payload for attribute_kind, _, payload in codec.iter_attributes(data) if attribute_kind == kind), b""
        )
    return data


@functools.lru_cache(maxsize=64)  # the same objects are compared after every commit by any process
def has_attributes(actual: bytes, expected: bytes) -> bool:
    """True if every attribute in `expected` has the same value in `actual`, and lists have exactly the same items.

    Other attributes in `actual` are ignored, such as handles, use counts and those that newer kernels add.
    """
    return _has_attributes(actual, expected)


def _has_attributes(actual: bytes, expected: bytes) -> bool:
    actual_by_kind: dict[int, list[bytes]] = {}
    for kind, _, payload in codec.iter_attributes(actual):
        actual_by_kind.setdefault(kind, []).append(payload)
    expected_by_kind: dict[int, list[tuple[bool, bytes]]] = {}
    for kind, nested, payload in codec.iter_attributes(expected):
        expected_by_kind.setdefault(kind, []).append((nested, payload))
    return all(
        len(items) == len(actual_by_kind.get(kind, ()))
        and all(
            _has_attributes(a, e) if nested else a == e
            for a, (nested, e) in zip(actual_by_kind[kind], items, strict=True)
        )
        for kind, items in expected_by_kind.items()
    )


# -- messages ----------------------------------------------------------------------------------------------------------


def add_table(family: int, name: str) -> NftMessage:
    """Build a message that creates a table, or reactivates it if it is dormant."""
    return NftMessage(_NEWTABLE, codec.NLM_F_CREATE, family, _pack_str(1, name) + _pack_u32(2, 0))


def delete_table(family: int, name: str) -> NftMessage:
    return NftMessage(_DELTABLE, 0, family, _pack_str(1, name))


def add_base_chain(family: int, table: str, name: str, hook: int, priority: int) -> NftMessage:
    """Build a message that creates a base chain of type filter with the policy accept."""
    hook_attribute = _pack_nested(4, _pack_u32(1, hook), _pack_u32(2, priority))
    body = _pack_str(1, table) + _pack_str(3, name) + hook_attribute + _pack_u32(5, 1) + _pack_str(7, "filter")
    return NftMessage(_NEWCHAIN, codec.NLM_F_CREATE, family, body)


def add_regular_chain(family: int, table: str, name: str) -> NftMessage:
    """Build a message that creates a chain without a hook, as a jump target."""
    return NftMessage(_NEWCHAIN, codec.NLM_F_CREATE, family, _pack_str(1, table) + _pack_str(3, name))


def add_set(
    family: int, table: str, name: str, key_bytes: int, timeout_ms: int = 0, *, raw: bool = False, dynamic: bool = False
) -> NftMessage:
    """Build a message that creates a set. `timeout_ms` is the default timeout of its elements, 0 for none.

    The keys of a `raw` set are plain integers, the only type that nft lets a raw payload expression look up. A
    `dynamic` set is one that rules update, and needs a timeout.
    """
    flags = _pack_u32(3, _HAS_TIMEOUT | dynamic * _IS_DYNAMIC) + _pack_u64(11, timeout_ms) if timeout_ms else b""
    key_type = _TYPE_INTEGER if raw else KEY_TYPES[key_bytes]
    body = _pack_set_name(table, name) + flags + _pack_u32(4, key_type) + _pack_u32(5, key_bytes)
    user_data = codec.pack_attribute(13, _pack_raw_typeof(key_bytes)) if raw else b""
    return NftMessage(_NEWSET, codec.NLM_F_CREATE, family, body, _pack_u32(10, 1) + user_data)


def _pack_raw_typeof(key_bytes: int) -> bytes:
    """Return the set user data that makes nft list the key type as `typeof @th,0,BITS`.

    An integer type has no name that nft could load again. The layout is that of libnftnl's udata.h and of
    payload_expr_build_udata() in nftables: one byte of type, one of length, then the value in host byte order.
    """

    def pack_item(kind: int, value: int | bytes) -> bytes:
        data = struct.pack("=I", value) if isinstance(value, int) else value
        return bytes((kind, len(data))) + data

    big_endian = 2
    payload_expression = 7
    transport_header = 3
    # protocol and field (none), base, offset, length
    raw_payload = (
        pack_item(0, 0)
        + pack_item(1, 0)
        + pack_item(2, transport_header)
        + pack_item(3, 0)
        + pack_item(4, 8 * key_bytes)
    )
    return pack_item(0, big_endian) + pack_item(3, pack_item(0, payload_expression) + pack_item(1, raw_payload))


def flush_chain(family: int, table: str, chain: str) -> NftMessage:
    return NftMessage(_DELRULE, 0, family, _pack_str(1, table) + _pack_str(2, chain))


def add_rule(family: int, table: str, chain: str, *expressions: bytes) -> NftMessage:
    """Build a message that appends a rule to a chain."""
    body = _pack_str(1, table) + _pack_str(2, chain) + _pack_nested(4, *expressions)
    return NftMessage(_NEWRULE, codec.NLM_F_CREATE | codec.NLM_F_APPEND, family, body)


def add_timed_elements(
    family: int, table: str, name: str, batches: Iterable[tuple[Iterable[bytes], int]]
) -> list[NftMessage]:
    """Build messages that add elements with timeouts. Each batch is a pair of keys and their timeout in milliseconds.

    The kernel rejects an existing element with EEXIST. This is deliberate: before Linux 6.12, adding it again would
    succeed but keep the old timeout.

    Raises:
        ValueError: A timeout is less than 1 ms. The kernel treats 0 as infinite.
    """
    elements: list[bytes] = []
    for keys, timeout_ms in batches:
        if timeout_ms < 1:
            raise ValueError("a timeout of 0 would never expire")
        timeout = _pack_u64(4, timeout_ms)
        elements += [key + timeout for key in map(_pack_timed_element_prefix, keys)]
    return _build_element_messages(_NEWSETELEM, codec.NLM_F_CREATE | codec.NLM_F_EXCL, family, table, name, elements)


def add_elements(family: int, table: str, name: str, keys: Iterable[bytes]) -> list[NftMessage]:
    """Build messages that add permanent elements to a set without timeouts. Existing elements are not an error."""
    return _build_element_messages(_NEWSETELEM, codec.NLM_F_CREATE, family, table, name, list(map(_pack_element, keys)))


def delete_elements(family: int, table: str, name: str, keys: Iterable[bytes]) -> list[NftMessage]:
    """Build messages that delete elements. The kernel rejects a missing element with ENOENT."""
    return _build_element_messages(_DELSETELEM, 0, family, table, name, list(map(_pack_element, keys)))


def _build_element_messages(
    kind: int, flags: int, family: int, table: str, name: str, elements: Sequence[bytes]
) -> list[NftMessage]:
    parts = (elements[start : start + _MAX_ELEMENTS] for start in range(0, len(elements), _MAX_ELEMENTS))
    return [
        NftMessage(kind, flags, family, _pack_set_name(table, name) + _pack_nested(_ELEMENTS, *part)) for part in parts
    ]


@functools.lru_cache(maxsize=_KEY_CACHE_SIZE)  # the same keys are encoded many times per second
def _pack_element(key: bytes) -> bytes:
    return _pack_nested(1, _pack_nested(1, codec.pack_attribute(1, key)))


@functools.lru_cache(maxsize=_KEY_CACHE_SIZE)
def _pack_timed_element_prefix(key: bytes) -> bytes:
    """Encode a timed element without its final timeout attribute."""
    timeout = _pack_u64(4, 0)
    return _pack_nested(1, _pack_nested(1, codec.pack_attribute(1, key)), timeout)[: -len(timeout)]


# -- rule expressions, all using register 1 ----------------------------------------------------------------------------


def _pack_expression(name: str, *parts: bytes) -> bytes:
    return _pack_nested(1, _pack_str(1, name), _pack_nested(2, *parts))


def load_meta(key: int) -> bytes:
    return _pack_expression("meta", _pack_u32(2, key), _pack_u32(1, 1))


def load_payload(base: int, offset: int, length: int) -> bytes:
    return _pack_expression("payload", _pack_u32(1, 1), _pack_u32(2, base), _pack_u32(3, offset), _pack_u32(4, length))


def compare(operator: int, value: bytes) -> bytes:
    return _pack_expression(
        "cmp", _pack_u32(1, 1), _pack_u32(2, operator), _pack_nested(3, codec.pack_attribute(1, value))
    )


def lookup(name: str, inverted: bool = False) -> bytes:
    """Encode an expression that matches if the register's value is in the set or, if `inverted`, is not."""
    return _pack_expression("lookup", _pack_str(1, name), _pack_u32(2, 1), _pack_u32(5, int(inverted)))


def xor(value: bytes) -> bytes:
    """Encode an expression that inverts those bits of the register that are set in `value`."""
    mask, operand = (codec.pack_attribute(1, data) for data in (b"\xff" * len(value), value))
    operands = _pack_u32(3, len(value)), _pack_nested(4, mask), _pack_nested(5, operand)
    return _pack_expression("bitwise", _pack_u32(1, 1), _pack_u32(2, 1), *operands)


def update_set(name: str, timeout_ms: int) -> bytes:
    """Encode an expression that adds the register's value to a set, or renews it, with this timeout."""
    return _pack_expression("dynset", _pack_str(1, name), _pack_u32(3, 1), _pack_u32(4, 1), _pack_u64(6, timeout_ms))


def accept() -> bytes:
    return _pack_expression("immediate", _pack_u32(1, 0), _pack_nested(2, _pack_nested(2, _pack_u32(1, 1))))


def drop() -> bytes:
    return _pack_expression("immediate", _pack_u32(1, 0), _pack_nested(2, _pack_nested(2, _pack_u32(1, 0))))


def jump(chain: str) -> bytes:
    return _pack_expression(
        "immediate", _pack_u32(1, 0), _pack_nested(2, _pack_nested(2, _pack_u32(1, -3), _pack_str(2, chain)))
    )


# -- queries -----------------------------------------------------------------------------------------------------------


def get_object(add_message: NftMessage) -> NftMessage:
    """Build a query for the table, chain or set that `add_message` creates. Each GET type is its NEW type plus one."""
    return NftMessage(add_message.kind + 1, 0, add_message.family, add_message.body)


def get_rules(family: int, table: str, chain: str) -> NftMessage:
    return NftMessage(_GETRULE, codec.NLM_F_DUMP, family, _pack_str(1, table) + _pack_str(2, chain))


def get_elements(family: int, table: str, name: str) -> NftMessage:
    return NftMessage(_GETSETELEM, codec.NLM_F_DUMP, family, _pack_set_name(table, name))


def get_element(family: int, table: str, name: str, key: bytes) -> NftMessage:
    return NftMessage(_GETSETELEM, 0, family, _pack_set_name(table, name) + _pack_single_element(key))


@functools.lru_cache(maxsize=1)  # a renewal looks for its token in four sets
def _pack_single_element(key: bytes) -> bytes:
    return _pack_nested(_ELEMENTS, _pack_element(key))


def get_generation() -> NftMessage:
    return NftMessage(_GETGEN, 0, 0, b"")


def parse_keys(body: bytes) -> set[bytes]:
    """Return the keys in one reply to `get_elements`.

    This relies on the key being the first attribute of each element (nf_tables_fill_setelem).
    """
    elements = find_attribute(body, _ELEMENTS)
    keys: set[bytes] = set()
    offset = 0
    while offset + 12 < len(elements):
        length, key_length = _ELEMENT.unpack_from(elements, offset)
        keys.add(elements[offset + 12 : offset + 8 + key_length])
        offset += max(length + 3 & ~3, 12)
    return keys


def parse_remaining_ms(body: bytes) -> int:
    """Return the time until the element in a reply to `get_element` expires, or 0 if the reply has none."""
    raw = find_attribute(body, _ELEMENTS, 1, 5)
    return int.from_bytes(raw, "big")


@functools.lru_cache(maxsize=1)  # each lease renewal reads the generation, which rarely changes
def parse_generation(body: bytes) -> int:
    return int.from_bytes(find_attribute(body, 1), "big")


# -- packets -----------------------------------------------------------------------------------------------------------


def pack_message(message: NftMessage, sequence: int, ack: bool = False) -> bytes:
    flags = codec.NLM_F_REQUEST | message.flags | (codec.NLM_F_ACK if ack else 0)
    kind = _SUBSYSTEM << 8 | message.kind
    return _pack_with_header(kind, flags, sequence, message.family, 0, message.body + message.extra)


def pack_transaction(
    messages: Sequence[NftMessage], first_sequence: int, generation: int = 0, dry_run: bool = False
) -> bytes:
    """Encode messages as one batch.

    Args:
        messages: The changes.
        first_sequence: The sequence number of the batch header. The messages take the following numbers.
        generation: Make the kernel fail with ERESTART unless the ruleset is still at this generation. 0 accepts any.
        dry_run: Omit the end marker, so that the kernel validates the batch and aborts it, as for `nft --check`.
    """
    condition = _pack_u32(_BATCH_GENID, generation) if generation else b""
    body, offsets = _pack_batch(tuple(messages), dry_run)
    packet = bytearray(body)
    for sequence, offset in enumerate(offsets, first_sequence + 1):
        _SEQUENCE.pack_into(packet, offset, sequence)
    return _pack_with_header(_BATCH_BEGIN, codec.NLM_F_REQUEST, first_sequence, 0, _SUBSYSTEM, condition) + packet


@functools.lru_cache(maxsize=8)  # the same batches are sent many times per second
def _pack_batch(messages: tuple[NftMessage, ...], dry_run: bool) -> tuple[bytes, tuple[int, ...]]:
    """Return the encoded batch without its header, and the offsets of its sequence number fields."""
    last = len(messages) - 1  # only this one is acknowledged; errors are always reported, and arrive first
    parts = [pack_message(message, 0, ack=index == last) for index, message in enumerate(messages)]
    parts += [] if dry_run else [_pack_with_header(_BATCH_END, codec.NLM_F_REQUEST, 0, 0, _SUBSYSTEM)]
    offsets = itertools.accumulate(map(len, parts), initial=_SEQUENCE_OFFSET)
    return b"".join(parts), tuple(offsets)[:-1]


def _pack_with_header(kind: int, flags: int, sequence: int, family: int, resource: int, body: bytes = b"") -> bytes:
    return codec.pack_message(kind, flags, sequence, _NFGENMSG.pack(family, 0, resource) + body)


def parse_replies(packet: bytes) -> list[NftReply]:
    replies = []
    for kind, flags, sequence, _, payload in codec.iter_messages(packet):
        if len(payload) < _NFGENMSG.size:  # too short for an errno or an nfgenmsg
            break
        replies.append(NftReply(kind, flags, sequence, payload))
    return replies
