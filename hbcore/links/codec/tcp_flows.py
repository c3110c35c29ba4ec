"""The wire format of client connection lists (`hbcore.model.tcp_flows`), which are sent in pages on UDP links.

Each page is a separate datagram. It has the same envelope as a heartbeat, with a different magic, and the same
guarantees: nothing is parsed before the signature has been verified, and decoding yields either a page within the
limits or a `RejectReason`. The caller decides whether a page is new.

The payload is one msgpack array (`_FlowPagePayload`). It lists virtual IP addresses (4 or 16 bytes), each with a record
per connection: server port, client address and client port. A record has 8 bytes for IPv4 and 20 for IPv6.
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
from hbcore.model.heartbeat import MAX_BYTES, VERSION, IncarnationKey
from hbcore.model.keys import AuthKey, Keyring
from hbcore.model.tcp_flows import MAX_PAGES, Flow, FlowPage, FlowsByAddress, is_remote_unicast

MAGIC = b"\x89hbf"
_RECORD = {4: struct.Struct(">H4sH"), 16: struct.Struct(">H16sH")}  # by address length
_PageIndex = Annotated[int, Meta(ge=0, lt=MAX_PAGES)]
_Bytes = Annotated[bytes, Meta(max_length=MAX_BYTES)]
_ADDRESS_OVERHEAD_BYTES = 8  # upper bound of msgpack's array and length headers per address, with a margin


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
    """Return the signed datagrams for a connection list, each at most MAX_BYTES long.

    Connections that do not fit into MAX_PAGES pages are omitted.

    Args:
        node: The sender's node number.
        incarnation_key: The sender's current incarnation.
        number: Identifies this list, and is higher for each later one.
        flows: The connections to each virtual IP address.
        cluster: This cluster's 8-byte ID.
        key: The signing key.
    """
    empty = _FlowPagePayload(node, *incarnation_key, number, MAX_PAGES - 1, MAX_PAGES, ())
    chunks = list(_paginate(flows, MAX_BYTES - compute_datagram_size(_pack(empty), key)))[:MAX_PAGES]
    pages = (msgspec.structs.replace(empty, part=n, parts=len(chunks), flows=s) for n, s in enumerate(chunks))
    return [sign_payload(_pack(page), cluster, key, VERSION, MAGIC) for page in pages]


def _paginate(flows: FlowsByAddress, page_bytes: int) -> Iterator[tuple[tuple[bytes, bytes], ...]]:
    """Split a list into pages of (packed address, packed records) that take at most `page_bytes` each."""
    page: list[tuple[bytes, bytes]] = []
    free_bytes = page_bytes
    for ip, clients in flows:
        address = inet_pton(AF_INET6 if ":" in ip else AF_INET, ip)
        record = _RECORD[len(address)]
        overhead = len(address) + _ADDRESS_OVERHEAD_BYTES
        start = 0
        while start == 0 or start < len(clients):  # an address without connections is listed too
            capacity = (free_bytes - overhead) // record.size
            if capacity < 1:
                yield tuple(page)
                page = []
                free_bytes = page_bytes
                continue
            chunk = clients[start : start + capacity]
            page.append((address, b"".join(record.pack(*flow) for flow in chunk)))
            free_bytes -= overhead + record.size * len(chunk)
            start += capacity
    if page:
        yield tuple(page)


def decode(data: bytes, keyring: Keyring, cluster: bytes, node_count: int) -> FlowPage | RejectReason:
    """Return the page in a datagram, or the reason for rejecting it. The arguments are as for `envelope.decode`."""
    payload = verify_datagram(data, keyring, cluster, MAGIC)
    if isinstance(payload, RejectReason):
        return payload
    try:
        wire = _unpack(payload)
        if wire.nonce > U64 or wire.part >= wire.parts:
            raise ValueError
        flows = tuple(_decode_flows(*entry) for entry in wire.flows)
    except ValueError:  # includes msgspec's errors and invalid addresses
        return RejectReason.MALFORMED
    if wire.node >= node_count:
        return RejectReason.UNKNOWN_NODE
    return FlowPage(
        wire.node, (wire.incarnation, wire.generation, wire.nonce), wire.number, wire.part, wire.parts, flows
    )


def _decode_flows(address: bytes, records: bytes) -> tuple[str, tuple[Flow, ...]]:
    """Decode one virtual IP address and its connections.

    Raises:
        ValueError: The data is malformed, or has a port or client address that no real connection can have. This
            is checked because packets will be sent to these clients.
    """
    record = _RECORD.get(len(address))
    if record is None or len(records) % record.size:
        raise ValueError
    flows = tuple(map(Flow._make, record.iter_unpack(records)))
    if not all(flow.port and flow.client_port and is_remote_unicast(flow.client) for flow in flows):
        raise ValueError
    return inet_ntop(AF_INET if len(address) == 4 else AF_INET6, address), flows
