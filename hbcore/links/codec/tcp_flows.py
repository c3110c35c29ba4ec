"""The bytes of a page of clients' connections (hbcore.model.tcp_flows), a datagram of its own kind beside the beats.

Owns its layout and its bounds. Invariant: as for beats (envelope.py): exactly one `Reject` or a page within the bounds,
and nothing is parsed before its signature is found right. It is sealed as a beat is, under another magic.
Must not know sockets, nor whether a page is new.

The payload is one msgpack array (`_Payload`). By address: the address in 4 or 16 bytes, then for each connection its
port here, the client's address (as long) and the client's port: 8 or 20 bytes.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from socket import AF_INET, AF_INET6, inet_ntop, inet_pton
from typing import Annotated

import msgspec
from msgspec import Meta

from hbcore.links.codec.envelope import RejectReason, compute_datagram_size, sign_payload, verify_datagram
from hbcore.links.codec.fields import U64, Uint63
from hbcore.model.heartbeat import MAX_BYTES, IncarnationKey
from hbcore.model.keys import AuthKey, Keyring
from hbcore.model.tcp_flows import MAX_PAGES, Flow, FlowPage, FlowsByAddress, is_remote_unicast

MAGIC = b"\x89hbf"
VERSION = 1
_RECORD = {4: struct.Struct(">H4sH"), 16: struct.Struct(">H16sH")}  # by the length of an address
_PageIndex = Annotated[int, Meta(ge=0, lt=MAX_PAGES)]
_Bytes = Annotated[bytes, Meta(max_length=MAX_BYTES)]
_ADDRESS_OVERHEAD_BYTES = 8  # what msgpack spends at most on an address and the lengths before it, with some to spare


class _FlowPagePayload(msgspec.Struct, array_like=True, forbid_unknown_fields=True, frozen=True, gc=False):
    node: Annotated[int, Meta(ge=0, le=255)]
    incarnation: Uint63
    generation: Uint63
    nonce: Annotated[int, Meta(ge=1)]
    number: Uint63
    part: _PageIndex
    parts: Annotated[int, Meta(ge=1, le=MAX_PAGES)]
    flows: tuple[tuple[_Bytes, _Bytes], ...]


_pack = msgspec.msgpack.Encoder().encode
_unpack = msgspec.msgpack.Decoder(_FlowPagePayload).decode


def encode(
    node: int, incarnation_key: IncarnationKey, number: int, flows: FlowsByAddress, cluster: bytes, key: AuthKey
) -> list[bytes]:
    """The datagrams that tell this list, each at most MAX_BYTES long; what does not fit into MAX_PAGES is not told."""
    empty = _FlowPagePayload(node, *incarnation_key, number, MAX_PAGES - 1, MAX_PAGES, ())
    chunks = list(_paginate(flows, MAX_BYTES - compute_datagram_size(_pack(empty), key)))[:MAX_PAGES]
    pages = (msgspec.structs.replace(empty, part=n, parts=len(chunks), flows=s) for n, s in enumerate(chunks))
    return [sign_payload(_pack(page), cluster, key, VERSION, MAGIC) for page in pages]


def _paginate(flows: FlowsByAddress, page_bytes: int) -> Iterator[tuple[tuple[bytes, bytes], ...]]:
    """The list in pieces that take up `room` bytes at most."""
    page: list[tuple[bytes, bytes]] = []
    free_bytes = page_bytes
    for ip, clients in flows:
        address = inet_pton(AF_INET6 if ":" in ip else AF_INET, ip)
        record, overhead = _RECORD[len(address)], len(address) + _ADDRESS_OVERHEAD_BYTES
        start = 0
        while start == 0 or start < len(clients):  # one without connections is named, too
            capacity = (free_bytes - overhead) // record.size
            if capacity < 1:
                yield tuple(page)
                page, free_bytes = [], page_bytes
                continue
            chunk = clients[start : start + capacity]
            page.append((address, b"".join(record.pack(*flow) for flow in chunk)))
            free_bytes -= overhead + record.size * len(chunk)
            start += capacity
    if page:
        yield tuple(page)


def decode(data: bytes, keyring: Keyring, cluster: bytes, node_count: int) -> FlowPage | RejectReason:
    """The page in a datagram that begins with MAGIC, or the one reason why there is none."""
    payload = verify_datagram(data, keyring, cluster, MAGIC, VERSION)
    if isinstance(payload, RejectReason):
        return payload
    try:
        p = _unpack(payload)
        if p.nonce > U64 or p.part >= p.parts:
            raise ValueError
        flows = tuple(_decode_flows(*entry) for entry in p.flows)
    except ValueError:  # msgspec's errors are ValueErrors, and so are those of addresses and ours
        return RejectReason.MALFORMED
    if p.node >= node_count:
        return RejectReason.UNKNOWN_NODE
    return FlowPage(p.node, (p.incarnation, p.generation, p.nonce), p.number, p.part, p.parts, flows)


def _decode_flows(address: bytes, records: bytes) -> tuple[str, tuple[Flow, ...]]:
    """Raises ValueError for what no connection has: a packet is going to be sent to it."""
    record = _RECORD.get(len(address))
    if record is None or len(records) % record.size:
        raise ValueError
    flows = tuple(map(Flow._make, record.iter_unpack(records)))
    if not all(flow.port and flow.client_port and is_remote_unicast(flow.client) for flow in flows):
        raise ValueError
    return inet_ntop(AF_INET if len(address) == 4 else AF_INET6, address), flows
