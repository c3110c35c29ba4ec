"""nf_tables as bytes: the few netlink messages that the guard needs, and what the kernel's answers say. Pure.

Owns the layouts (linux/netlink.h, netfilter/nfnetlink.h, netfilter/nf_tables.h). Invariants: an element of a set with a
timeout cannot be packed without a time; reading never raises, what is cut or of another kind is left out.
Must not know sockets, nor what the tables are for. Stays small: pulse imports it.
"""

from __future__ import annotations

import functools
import itertools
import struct
from collections.abc import Iterable, Iterator, Sequence

from msgspec import Struct

from hbcore.host.netlink import codec

INET, ARP = 1, 3  # NFPROTO_*
IPV4, IPV6 = b"\x02", b"\x0a"  # the same, as `meta nfproto` gives it
NETWORK, TRANSPORT = 1, 2  # payload bases
NFPROTO, L4PROTO = 15, 16  # meta keys
EQUAL, LEAST, MOST = 0, 5, 3  # comparisons: ==, >=, <=
TYPES = {1: 2, 2: 10, 4: 7, 16: 8}  # key length: nft's names for it: nf_proto, ether_type, ipv4_addr, ipv6_addr
_INTEGER = 4  # nft's TYPE_INTEGER, the type of a raw payload expression


_SUBSYSTEM, _BEGIN, _END, _GENERATION = 10, 16, 17, 1
_NEWTABLE, _DELTABLE, _NEWCHAIN, _NEWRULE, _GETRULE, _DELRULE, _NEWSET = 0, 2, 3, 6, 7, 8, 9
_NEWSETELEM, _GETSETELEM, _DELSETELEM, _GETGEN = 12, 13, 14, 16
_ELEMENTS = 3  # NFTA_SET_ELEM_LIST_ELEMENTS
_MOST_ELEMENTS = 1000  # of one message: a list has 64 KiB at most
_KEYS_KEPT = 1 << 13
_HAS_TIMEOUT = 0x10
_SEQUENCE, _SEQUENCE_AT = struct.Struct("=I"), 8
_GENERAL = struct.Struct("!BBH")  # nfgenmsg: family, version, resource id
_ELEMENT = struct.Struct("=H6xH2x")  # the lengths of an element and of its key's value


class Message(Struct, frozen=True):
    """One request. `body`: attributes that the kernel gives back when asked; `extra`: what only a request carries."""

    kind: int
    flags: int
    family: int
    body: bytes
    extra: bytes = b""


class Answer(Struct, frozen=True):
    kind: int
    flags: int
    sequence: int
    payload: bytes  # after the netlink header

    @property
    def body(self) -> bytes:
        return self.payload[_GENERAL.size :]

    @property
    def code(self) -> int:
        """Of an ERROR or DONE: the errno, 0 where all is well."""
        return codec.unpack_errno(self.payload)


# -- attributes --------------------------------------------------------------------------------------------------------


def _nest(kind: int, *parts: bytes) -> bytes:
    return codec.pack_attribute(kind | codec.NLA_F_NESTED, b"".join(parts))


def _name(kind: int, text: str) -> bytes:
    return codec.pack_attribute(kind, text.encode() + b"\0")


def _number(kind: int, value: int) -> bytes:
    return codec.pack_attribute(kind, struct.pack("!I", value & 0xFFFFFFFF))


def _milliseconds(kind: int, value: int) -> bytes:
    return codec.pack_attribute(kind, struct.pack("!Q", value))


def attribute(data: bytes, *path: int) -> bytes:
    """The first one at that path; b"" where there is none."""
    for kind in path:
        data = next((payload for found, _, payload in codec.iter_attributes(data) if found == kind), b"")
    return data


@functools.lru_cache(maxsize=64)  # the same few are compared after every commit of anybody
def covers(have: bytes, want: bytes) -> bool:
    """Whether each attribute of `want` stands in `have` with that value, and lists have those items and no more.

    What the kernel tells beyond that (handles, use counts, what later kernels add) is its own affair.
    """
    return _covers(have, want)


def _covers(have: bytes, want: bytes) -> bool:
    found: dict[int, list[bytes]] = {}
    for kind, _, payload in codec.iter_attributes(have):
        found.setdefault(kind, []).append(payload)
    wanted: dict[int, list[tuple[bool, bytes]]] = {}
    for kind, nested, payload in codec.iter_attributes(want):
        wanted.setdefault(kind, []).append((nested, payload))
    return all(
        len(items) == len(found.get(kind, ()))
        and all(_covers(h, w) if nested else h == w for h, (nested, w) in zip(found[kind], items, strict=True))
        for kind, items in wanted.items()
    )


# -- messages ----------------------------------------------------------------------------------------------------------


def table(family: int, name: str) -> Message:
    """Made where it is missing, woken where somebody made it dormant."""
    return Message(_NEWTABLE, codec.NLM_F_CREATE, family, _name(1, name) + _number(2, 0))


def no_table(family: int, name: str) -> Message:
    return Message(_DELTABLE, 0, family, _name(1, name))


def chain(family: int, table: str, name: str, hook: int, priority: int) -> Message:
    """A base chain; what it does not drop is accepted."""
    at = _nest(4, _number(1, hook), _number(2, priority))
    body = _name(1, table) + _name(3, name) + at + _number(5, 1) + _name(7, "filter")
    return Message(_NEWCHAIN, codec.NLM_F_CREATE, family, body)


def side_chain(family: int, table: str, name: str) -> Message:
    """One that rules jump to."""
    return Message(_NEWCHAIN, codec.NLM_F_CREATE, family, _name(1, table) + _name(3, name))


def named_set(family: int, table: str, name: str, key_bytes: int, timeout_ms: int = 0, *, raw: bool = False) -> Message:
    """Create a set. `timeout_ms` is the default timeout of its elements, 0 for none.

    The keys of a `raw` set are plain integers, the only type that nft lets a raw payload expression look up.
    """
    flags = _number(3, _HAS_TIMEOUT) + _milliseconds(11, timeout_ms) if timeout_ms else b""
    key_type = _INTEGER if raw else TYPES[key_bytes]
    body = _name(1, table) + _name(2, name) + flags + _number(4, key_type) + _number(5, key_bytes)
    user_data = codec.pack_attribute(13, _typeof_raw(key_bytes)) if raw else b""
    return Message(_NEWSET, codec.NLM_F_CREATE, family, body, _number(10, 1) + user_data)


def _typeof_raw(key_bytes: int) -> bytes:
    """Return the set user data that makes nft list the key type as `typeof @th,0,BITS`.

    An integer type has no name that nft could load again. The layout is that of libnftnl's udata.h and of
    payload_expr_build_udata() in nftables: one byte of type, one of length, then the value in host byte order.
    """

    def item(kind: int, value: int | bytes) -> bytes:
        data = struct.pack("=I", value) if isinstance(value, int) else value
        return bytes((kind, len(data))) + data

    big_endian, payload_expression, transport_header = 2, 7, 3
    # protocol and field (none), base, offset, length
    raw_payload = item(0, 0) + item(1, 0) + item(2, transport_header) + item(3, 0) + item(4, 8 * key_bytes)
    return item(0, big_endian) + item(3, item(0, payload_expression) + item(1, raw_payload))


def no_rules(family: int, table: str, chain: str) -> Message:
    return Message(_DELRULE, 0, family, _name(1, table) + _name(2, chain))


def rule(family: int, table: str, chain: str, *expressions: bytes) -> Message:
    """Appended to its chain."""
    body = _name(1, table) + _name(2, chain) + _nest(4, *expressions)
    return Message(_NEWRULE, codec.NLM_F_CREATE | codec.NLM_F_APPEND, family, body)


def timed(family: int, table: str, name: str, some: Iterable[tuple[Iterable[bytes], int]]) -> list[Message]:
    """New elements: keys, and their time in ms. Refused (EEXIST) where one is: before 6.12 it keeps its time."""
    elements: list[bytes] = []
    for keys, ms in some:
        if ms < 1:
            raise ValueError("a timeout of 0 is for ever")
        time = _milliseconds(4, ms)
        elements += [key + time for key in map(_timed, keys)]
    return _lists(_NEWSETELEM, codec.NLM_F_CREATE | codec.NLM_F_EXCL, family, table, name, elements)


def lasting(family: int, table: str, name: str, keys: Iterable[bytes]) -> list[Message]:
    """Elements without a time, in a set without a timeout; there already is well."""
    return _lists(_NEWSETELEM, codec.NLM_F_CREATE, family, table, name, list(map(_untimed, keys)))


def no_elements(family: int, table: str, name: str, keys: Iterable[bytes]) -> list[Message]:
    """Refused (ENOENT) where one is not there."""
    return _lists(_DELSETELEM, 0, family, table, name, list(map(_untimed, keys)))


def _lists(kind: int, flags: int, family: int, table: str, name: str, elements: Sequence[bytes]) -> list[Message]:
    parts = (elements[at : at + _MOST_ELEMENTS] for at in range(0, len(elements), _MOST_ELEMENTS))
    return [Message(kind, flags, family, _name(1, table) + _name(2, name) + _nest(_ELEMENTS, *part)) for part in parts]


@functools.lru_cache(maxsize=_KEYS_KEPT)  # the same ones, many times a second
def _untimed(key: bytes) -> bytes:
    return _nest(1, _nest(1, codec.pack_attribute(1, key)))


@functools.lru_cache(maxsize=_KEYS_KEPT)
def _timed(key: bytes) -> bytes:
    """All of it but the time at its end."""
    time = _milliseconds(4, 0)
    return _nest(1, _nest(1, codec.pack_attribute(1, key)), time)[: -len(time)]


# -- what a rule is made of; all in register 1 -------------------------------------------------------------------------


def _expression(name: str, *parts: bytes) -> bytes:
    return _nest(1, _name(1, name), _nest(2, *parts))


def meta(key: int) -> bytes:
    return _expression("meta", _number(2, key), _number(1, 1))


def payload(base: int, offset: int, length: int) -> bytes:
    return _expression("payload", _number(1, 1), _number(2, base), _number(3, offset), _number(4, length))


def compare(how: int, value: bytes) -> bytes:
    return _expression("cmp", _number(1, 1), _number(2, how), _nest(3, codec.pack_attribute(1, value)))


def lookup(name: str, inverted: bool = False) -> bytes:
    """Go on where the register is in that set; `inverted`: where it is not."""
    return _expression("lookup", _name(1, name), _number(2, 1), _number(5, int(inverted)))


def drop() -> bytes:
    return _expression("immediate", _number(1, 0), _nest(2, _nest(2, _number(1, 0))))


def jump(chain: str) -> bytes:
    return _expression("immediate", _number(1, 0), _nest(2, _nest(2, _number(1, -3), _name(2, chain))))


# -- questions ---------------------------------------------------------------------------------------------------------


def look(made: Message) -> Message:
    """Ask for the table, chain or set that `made` makes: its GET is the number after its NEW."""
    return Message(made.kind + 1, codec.NLM_F_ACK, made.family, made.body)


def rules_of(family: int, table: str, chain: str) -> Message:
    return Message(_GETRULE, codec.NLM_F_DUMP, family, _name(1, table) + _name(2, chain))


def elements_of(family: int, table: str, name: str) -> Message:
    return Message(_GETSETELEM, codec.NLM_F_DUMP, family, _name(1, table) + _name(2, name))


def element_of(family: int, table: str, name: str, key: bytes) -> Message:
    return Message(
        _GETSETELEM, codec.NLM_F_ACK, family, _name(1, table) + _name(2, name) + _nest(_ELEMENTS, _untimed(key))
    )


def generation() -> Message:
    return Message(_GETGEN, codec.NLM_F_ACK, 0, b"")


def keys_in(body: bytes) -> set[bytes]:
    """Of one answer to `elements_of`. The kernel writes an element's key before all else (nf_tables_fill_setelem)."""
    elements = attribute(body, _ELEMENTS)
    found: set[bytes] = set()
    at = 0
    while at + 12 < len(elements):
        length, key = _ELEMENT.unpack_from(elements, at)
        found.add(elements[at + 12 : at + 8 + key])
        at += max(length + 3 & ~3, 12)
    return found


def left_ms(body: bytes) -> int:
    """Of the answer to `element_of`: what the kernel still leaves it; 0 where it does not say."""
    raw = attribute(body, _ELEMENTS, 1, 5)
    return int.from_bytes(raw, "big")


def generation_in(body: bytes) -> int:
    return int.from_bytes(attribute(body, 1), "big")


# -- packets -----------------------------------------------------------------------------------------------------------


def packed(message: Message, sequence: int, ack: bool = False) -> bytes:
    flags = codec.NLM_F_REQUEST | message.flags | (codec.NLM_F_ACK if ack else 0)
    kind = _SUBSYSTEM << 8 | message.kind
    return _packed(kind, flags, sequence, message.family, 0, message.body + message.extra)


def transaction(messages: Sequence[Message], first: int, generation: int = 0, rehearse: bool = False) -> bytes:
    """Its messages are numbered from `first`, which is its beginning. With a `generation` it is refused (ERESTART)
    unless the ruleset still is that one. `rehearse`: without its end it is checked and aborted, as for `nft --check`.
    """
    only = _number(_GENERATION, generation) if generation else b""
    body, places = _joined(tuple(messages), rehearse)
    packet = bytearray(body)
    for number, at in enumerate(places, first + 1):
        _SEQUENCE.pack_into(packet, at, number)
    return _packed(_BEGIN, codec.NLM_F_REQUEST, first, 0, _SUBSYSTEM, only) + packet


@functools.lru_cache(maxsize=8)  # the same few, many times a second
def _joined(messages: tuple[Message, ...], rehearse: bool) -> tuple[bytes, tuple[int, ...]]:
    """All but the beginning, and where the sequence numbers belong."""
    last = len(messages) - 1  # one acknowledgement for all: refusals are told in any case, and before it
    parts = [packed(message, 0, ack=at == last) for at, message in enumerate(messages)]
    parts += [] if rehearse else [_packed(_END, codec.NLM_F_REQUEST, 0, 0, _SUBSYSTEM)]
    places = itertools.accumulate(map(len, parts), initial=_SEQUENCE_AT)
    return b"".join(parts), tuple(places)[:-1]


def _packed(kind: int, flags: int, sequence: int, family: int, resource: int, body: bytes = b"") -> bytes:
    return codec.pack_message(kind, flags, sequence, _GENERAL.pack(family, 0, resource) + body)


def answers(packet: bytes) -> Iterator[Answer]:
    for kind, flags, sequence, _, payload in codec.iter_messages(packet):
        if len(payload) < _GENERAL.size:  # the shortest that is of use: an error number, an nfgenmsg
            return
        yield Answer(kind, flags, sequence, payload)
