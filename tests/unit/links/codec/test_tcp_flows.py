"""Test the lists of client TCP connections that nodes exchange: encoding, limits, resending and reassembly."""

from __future__ import annotations

import random
from collections import Counter

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.flow_reassembly import FlowReassembler
from hbcore.engine.pulse.peer_session import HeartbeatClass
from hbcore.links.codec import envelope, tcp_flows
from hbcore.links.codec.envelope import RejectReason, sign_payload
from hbcore.links.link_set import decode_datagram
from hbcore.model.config import MS, SECOND, Timing
from hbcore.model.heartbeat import MAX_BYTES, VERSION, Echo, IncarnationKey
from hbcore.model.keys import AuthKey
from hbcore.model.tcp_flows import (
    MAX_FLOWS,
    MAX_PAGES,
    RESEND_INTERVAL_NS,
    FlowPage,
    FlowsByAddress,
    FlowTracker,
    is_remote_unicast,
)
from tests.support.links.fuzz import corrupt_bytes, corrupt_fields, unauthenticated_datagram
from tests.support.links.heartbeats import CLUSTER, KEYRING, KEYS, SAMPLE_HEARTBEAT, SHA1
from tests.support.links.tcp_flows import VIP4, VIP6, flow, flow6, pack_ip, sample_flows

INCARNATION: IncarnationKey = (1_753_000_000, 1, 2**64 - 1)
DATAGRAMS = 40_000


def encode_flows(flows: FlowsByAddress, key: AuthKey = SHA1, number: int = 2**62) -> list[bytes]:
    return tcp_flows.encode(1, INCARNATION, number, flows, CLUSTER, key)


def decode_pages(datagrams: list[bytes]) -> list[FlowPage]:
    pages = []
    for data in datagrams:
        page = tcp_flows.decode(data, KEYRING, CLUSTER, 2)
        assert isinstance(page, FlowPage), page
        pages.append(page)
    return pages


def reassemble(datagrams: list[bytes]) -> FlowsByAddress | None:
    reassembler = FlowReassembler()
    for flow_page in decode_pages(datagrams):
        assert reassembler.add_page(flow_page) is HeartbeatClass.FLOW_PAGE
    return reassembler.assemble_flows()


# -- encoding ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("key", KEYS, ids=lambda key: key.method.value)
@pytest.mark.parametrize("four,six", [(0, 0), (1, 0), (0, 1), (100, 0), (161, 1), (500, 500), (0, MAX_FLOWS)])
def test_flows_round_trip_through_pages(four: int, six: int, key: AuthKey) -> None:
    datagrams = encode_flows(sample_flows(four, six), key)
    assert max(map(len, datagrams)) <= MAX_BYTES and len(datagrams) <= 20
    assert reassemble(datagrams) == sample_flows(four, six)
    assert {(p.node, p.incarnation_key, p.seq) for p in decode_pages(datagrams)} == {(1, INCARNATION, 2**62)}


def test_datagram_size_grows_by_eight_bytes_per_ipv4_flow() -> None:
    sizes = {n: list(map(len, encode_flows(sample_flows(n)[:1]))) for n in (0, 1, 100, MAX_FLOWS)}
    print("bytes of a list with sha1:", sizes)
    assert sizes[0][0] < 100 and len(sizes[100]) == 1
    assert 0 <= sizes[100][0] - (sizes[0][0] + 100 * 8) <= 2
    assert len(sizes[MAX_FLOWS]) == 6


def test_flows_of_many_addresses_are_limited_to_max_pages() -> None:
    """Each address adds overhead. Flows that do not fit are dropped, and the remaining pages still reassemble."""
    flows = tuple((f"fd00::{n:x}", (flow6(n),) * 3) for n in range(1, 2000))
    datagrams = encode_flows(flows)
    assert len(datagrams) == MAX_PAGES and max(map(len, datagrams)) <= MAX_BYTES
    received = reassemble(datagrams)
    assert received is not None and sum(len(clients) for _, clients in received) == MAX_FLOWS


def test_flow_and_heartbeat_decoders_reject_each_others_datagrams() -> None:
    """Older releases therefore count flow pages as another protocol."""
    (data,) = encode_flows(sample_flows(1))
    assert envelope.decode(data, KEYRING, CLUSTER, 2) is RejectReason.BAD_MAGIC
    assert tcp_flows.decode(envelope.encode(SAMPLE_HEARTBEAT, SHA1), KEYRING, CLUSTER, 2) is RejectReason.BAD_MAGIC


def record(client: str, port: int = 443, client_port: int = 1024) -> bytes:
    return port.to_bytes(2, "big") + pack_ip(client) + client_port.to_bytes(2, "big")


def entry(address: str, *records: bytes) -> dict[str, object]:
    return {"flows": [[pack_ip(address), b"".join(records)]]}


VALID_FIELDS: dict[str, object] = {
    "node": 1,
    "incarnation": 5,
    "generation": 0,
    "nonce": 7,
    "number": 9,
    "part": 0,
    "parts": 1,
    **entry(VIP4, record("10.0.0.1")),
}
INVALID_CLIENTS = ("0.0.0.1", "127.0.0.1", "224.0.0.1", "240.0.0.1", "255.255.255.255")
INVALID_CLIENTS6 = ("::", "::1", "ff02::1", "::ffff:10.0.0.1", "::10.0.0.1")
INVALID_FIELDS: list[dict[str, object]] = [
    {"nonce": 0},
    {"node": -1},
    {"number": 2**63},
    {"incarnation": -1},
    {"part": 1},
    {"part": -1},
    {"parts": 0},
    {"part": 64, "parts": 65},
    {"flows": [[b"", b""]]},
    {"flows": [[b"12345", b""]]},
    {"flows": [[bytes(4)]]},
    entry(VIP4, record("10.0.0.1")[:-1]),
    entry(VIP4, record("10.0.0.1", 0)),
    entry(VIP4, record("10.0.0.1", 1, 0)),
    entry(VIP4, record("fd00::1")),
    *(entry(VIP4, record(ip)) for ip in INVALID_CLIENTS),
    *(entry(VIP6, record(ip)) for ip in INVALID_CLIENTS6),
]


@pytest.mark.parametrize("changed", INVALID_FIELDS, ids=str)
def test_out_of_range_page_is_rejected(changed: dict[str, object]) -> None:
    def decode_with(**fields: object) -> FlowPage | RejectReason:
        payload = msgspec.msgpack.encode(list((VALID_FIELDS | fields).values()))
        return tcp_flows.decode(sign_payload(payload, CLUSTER, SHA1, VERSION, tcp_flows.MAGIC), KEYRING, CLUSTER, 2)

    assert isinstance(decode_with(), FlowPage)
    assert decode_with(**changed) is RejectReason.MALFORMED
    assert decode_with(node=2) is RejectReason.UNKNOWN_NODE


def in_bounds(page: FlowPage) -> bool:
    clients = [(ip, connection) for ip, flows in page.flows for connection in flows]
    return (
        0 <= page.node < 2
        and all(0 <= n < 2**63 for n in (*page.incarnation_key[:2], page.seq))
        and 0 < page.incarnation_key[2] < 2**64
        and 0 <= page.part < page.parts <= 64
        and all(
            len(connection.client) == (16 if ":" in ip else 4) and is_remote_unicast(connection.client)
            for ip, connection in clients
        )
        and all(0 < port < 65536 for _, connection in clients for port in (connection.port, connection.client_port))
    )


@pytest.mark.system
def test_corrupted_datagrams_decode_within_limits_or_are_rejected() -> None:
    rng = random.Random(694)
    pool = []
    for key in KEYS:
        for _ in range(20):
            pool += [
                (data, key)
                for data in encode_flows(sample_flows(rng.choice([0, 1, 3, 200]), rng.choice([0, 1, 90])), key)
            ]
    outcomes: Counter[str] = Counter()
    for n in range(DATAGRAMS):
        valid, key = rng.choice(pool)
        signed = n % 2 == 0
        if signed:
            payload = valid[len(valid) - int.from_bytes(valid[6:8], "big") :]
            payload = corrupt_fields(payload, rng) if rng.random() < 0.5 else corrupt_bytes(payload, rng)
            version = VERSION if rng.random() < 0.98 else VERSION + 1
            data = sign_payload(payload, CLUSTER if rng.random() < 0.98 else b"another1", key, version, tcp_flows.MAGIC)
        else:
            data = unauthenticated_datagram(valid, key, rng)
        decoded = decode_datagram(data, KEYRING, CLUSTER, 2)
        if isinstance(decoded, FlowPage):
            assert in_bounds(decoded), decoded
            assert signed or data == valid or KEYRING.find(data[5]) == KEYS[0]
            outcomes["page"] += 1
        else:
            assert isinstance(decoded, RejectReason)
            outcomes[decoded] += 1
    print(dict(outcomes))
    assert outcomes.total() == DATAGRAMS and outcomes["page"] > 300
    assert all(outcomes[reject] > 10 for reject in RejectReason)


# -- sending -----------------------------------------------------------------------------------------------------------


def test_flow_list_is_sent_on_change_and_resent_periodically() -> None:
    tracker, now = FlowTracker(), 100 * SECOND
    assert not tracker.update({}, now), "nothing is sent without an address"
    assert tracker.update({VIP4: []}, now), "a new address clears the peer's old list"
    assert not tracker.update({VIP4: []}, now + 2 * RESEND_INTERVAL_NS), "an unchanged empty list is not resent"
    now += 3 * RESEND_INTERVAL_NS
    assert tracker.update({VIP4: [flow(1)]}, now) and tracker.flows == ((VIP4, (flow(1),)),)
    assert not tracker.update({VIP4: [flow(1)]}, now + SECOND)
    assert tracker.update({VIP4: [flow(1)]}, now + RESEND_INTERVAL_NS), "a datagram may be lost"
    assert tracker.update({VIP4: []}, now + RESEND_INTERVAL_NS + 1)
    assert not tracker.update({}, now + RESEND_INTERVAL_NS + 2) and not tracker.flows


def test_tracker_keeps_the_newest_thousand_flows() -> None:
    tracker = FlowTracker()
    tracker.update({VIP4: map(flow, range(800))}, 1)
    tracker.update({VIP4: map(flow, range(800)), VIP6: map(flow6, range(300))}, 2)
    (_, ipv4_flows), (_, ipv6_flows) = tracker.flows
    assert len(ipv6_flows) == 300 and ipv4_flows == tuple(map(flow, range(100, 800))), "the oldest hundred were dropped"
    tracker.update({VIP4: map(flow, range(50, 800))}, 3)
    ((_, ipv4_flows),) = tracker.flows
    assert set(ipv4_flows) == set(map(flow, range(50, 800))), "there is room again"


# -- receiving ---------------------------------------------------------------------------------------------------------


def page(number: int, part: int = 0, parts: int = 1, life: IncarnationKey = INCARNATION) -> FlowPage:
    return FlowPage(1, life, number, part, parts, ((VIP4, (flow(part),)),))


def test_reassembler_returns_only_complete_lists_and_detects_replays() -> None:
    reassembler = FlowReassembler()
    assert reassembler.add_page(page(5, 1, 2)) is HeartbeatClass.FLOW_PAGE and reassembler.assemble_flows() is None
    assert reassembler.add_page(page(5, 1, 2)) is HeartbeatClass.REPEAT, "a duplicate from the other link"
    assert reassembler.add_page(page(5, 0, 2)) is HeartbeatClass.FLOW_PAGE
    assert reassembler.assemble_flows() == ((VIP4, (flow(0), flow(1))),)
    assert reassembler.add_page(page(4)) is HeartbeatClass.REPLAYED
    assert reassembler.add_page(page(6, 0, 2)) is HeartbeatClass.FLOW_PAGE and reassembler.assemble_flows() is None, (
        "one of two pages was lost"
    )
    assert reassembler.add_page(page(7)) is HeartbeatClass.FLOW_PAGE and reassembler.assemble_flows() == (
        (VIP4, (flow(0),)),
    )
    assert reassembler.add_page(page(1, life=(9, 9, 9))) is HeartbeatClass.FLOW_PAGE, (
        "a new incarnation restarts the sequence"
    )


def test_pages_are_accepted_only_from_the_peers_current_incarnation() -> None:
    core = PulseCore(
        node_index=0, cluster=CLUSTER, incarnation=1, generation=0, nonce=77, timing=Timing(), ping_targets=(), now_ns=0
    )
    assert core.classify_flow_page(page(1)) is HeartbeatClass.UNPROVEN, "no heartbeat has arrived from the peer"
    assert core.classify_flow_page(replace(page(1), node=0)) is HeartbeatClass.OWN
    header = replace(
        SAMPLE_HEARTBEAT.header,
        incarnation=INCARNATION[0],
        generation=INCARNATION[1],
        nonce=INCARNATION[2],
        echoes=(Echo(0, core.nonce, 0),),
    )
    assert core.receive_heartbeat("eth0", MS, replace(SAMPLE_HEARTBEAT, header=header))[0] is HeartbeatClass.ACCEPTED
    assert core.classify_flow_page(page(1)) is HeartbeatClass.FLOW_PAGE
    later = replace(header, incarnation=INCARNATION[0] + 1, nonce=5)
    assert (
        core.receive_heartbeat("eth0", 201 * MS, replace(SAMPLE_HEARTBEAT, header=later))[0] is HeartbeatClass.ACCEPTED
    )
    assert core.classify_flow_page(page(1)) is HeartbeatClass.REPLAYED, "a replay from an earlier incarnation"
