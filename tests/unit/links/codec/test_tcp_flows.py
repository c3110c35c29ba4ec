"""Lists of clients' connections: their bytes, their bounds, what is told when, and what is believed."""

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
from hbcore.model.heartbeat import MAX_BYTES, Echo, IncarnationKey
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

LIFE: IncarnationKey = (1_753_000_000, 1, 2**64 - 1)
DATAGRAMS = 40_000


def told(flows: FlowsByAddress, key: AuthKey = SHA1, number: int = 2**62) -> list[bytes]:
    return tcp_flows.encode(1, LIFE, number, flows, CLUSTER, key)


def pages_of(datagrams: list[bytes]) -> list[FlowPage]:
    found = []
    for data in datagrams:
        page = tcp_flows.decode(data, KEYRING, CLUSTER, 2)
        assert isinstance(page, FlowPage), page
        found.append(page)
    return found


def gathered(datagrams: list[bytes]) -> FlowsByAddress | None:
    gathering = FlowReassembler()
    for one in pages_of(datagrams):
        assert gathering.add_page(one) is HeartbeatClass.FLOW_PAGE
    return gathering.assemble_flows()


# -- bytes -------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("key", KEYS, ids=lambda key: key.method.value)
@pytest.mark.parametrize("four,six", [(0, 0), (1, 0), (0, 1), (100, 0), (161, 1), (500, 500), (0, MAX_FLOWS)])
def test_what_is_told_is_what_is_gathered(four: int, six: int, key: AuthKey) -> None:
    datagrams = told(sample_flows(four, six), key)
    assert max(map(len, datagrams)) <= MAX_BYTES and len(datagrams) <= 20
    assert gathered(datagrams) == sample_flows(four, six)
    assert {(p.node, p.incarnation_key, p.seq) for p in pages_of(datagrams)} == {(1, LIFE, 2**62)}


def test_how_long_a_datagram_is() -> None:
    sizes = {n: list(map(len, told(sample_flows(n)[:1]))) for n in (0, 1, 100, MAX_FLOWS)}
    print("bytes of a list with sha1:", sizes)
    assert sizes[0][0] < 100 and len(sizes[100]) == 1
    assert 0 <= sizes[100][0] - (sizes[0][0] + 100 * 8) <= 2
    assert len(sizes[MAX_FLOWS]) == 7


def test_many_addresses_fill_the_pages_and_no_more_than_there_may_be() -> None:
    """Each address costs some; what finds no page is not told, the rest is whole."""
    flows = tuple((f"fd00::{n:x}", (flow6(n),) * 3) for n in range(1, 2000))
    datagrams = told(flows)
    assert len(datagrams) == MAX_PAGES and max(map(len, datagrams)) <= MAX_BYTES
    found = gathered(datagrams)
    assert found is not None and sum(len(clients) for _, clients in found) == MAX_FLOWS


def test_older_releases_count_it_as_another_protocol() -> None:
    (data,) = told(sample_flows(1))
    assert envelope.decode(data, KEYRING, CLUSTER, 2) is RejectReason.BAD_MAGIC
    assert tcp_flows.decode(envelope.encode(SAMPLE_HEARTBEAT, SHA1), KEYRING, CLUSTER, 2) is RejectReason.BAD_MAGIC


def record(client: str, port: int = 443, client_port: int = 1024) -> bytes:
    return port.to_bytes(2, "big") + pack_ip(client) + client_port.to_bytes(2, "big")


def entry(address: str, *records: bytes) -> dict[str, object]:
    return {"flows": [[pack_ip(address), b"".join(records)]]}


GOOD: dict[str, object] = {
    "node": 1, "incarnation": 5, "generation": 0, "nonce": 7, "number": 9, "part": 0, "parts": 1,
    **entry(VIP4, record("10.0.0.1")),
}  # fmt: skip
NO_HOSTS = ("0.0.0.1", "127.0.0.1", "224.0.0.1", "240.0.0.1", "255.255.255.255")
NO_HOSTS6 = ("::", "::1", "ff02::1", "::ffff:10.0.0.1", "::10.0.0.1")
BAD: list[dict[str, object]] = [
    {"nonce": 0}, {"node": -1}, {"number": 2**63}, {"incarnation": -1}, {"part": 1}, {"part": -1}, {"parts": 0},
    {"part": 64, "parts": 65}, {"flows": [[b"", b""]]}, {"flows": [[b"12345", b""]]}, {"flows": [[bytes(4)]]},
    entry(VIP4, record("10.0.0.1")[:-1]), entry(VIP4, record("10.0.0.1", 0)), entry(VIP4, record("10.0.0.1", 1, 0)),
    entry(VIP4, record("fd00::1")), *(entry(VIP4, record(ip)) for ip in NO_HOSTS),
    *(entry(VIP6, record(ip)) for ip in NO_HOSTS6),
]  # fmt: skip


@pytest.mark.parametrize("changed", BAD, ids=str)
def test_what_is_out_of_bounds_is_no_page(changed: dict[str, object]) -> None:
    def decoded(**fields: object) -> FlowPage | RejectReason:
        payload = msgspec.msgpack.encode(list((GOOD | fields).values()))
        return tcp_flows.decode(
            sign_payload(payload, CLUSTER, SHA1, tcp_flows.VERSION, tcp_flows.MAGIC), KEYRING, CLUSTER, 2
        )

    assert isinstance(decoded(), FlowPage)
    assert decoded(**changed) is RejectReason.MALFORMED
    assert decoded(node=2) is RejectReason.UNKNOWN_NODE


def in_bounds(page: FlowPage) -> bool:
    clients = [(ip, one) for ip, flows in page.flows for one in flows]
    return (
        0 <= page.node < 2
        and all(0 <= n < 2**63 for n in (*page.incarnation_key[:2], page.seq))
        and 0 < page.incarnation_key[2] < 2**64
        and 0 <= page.part < page.parts <= 64
        and all(len(one.client) == (16 if ":" in ip else 4) and is_remote_unicast(one.client) for ip, one in clients)
        and all(0 < port < 65536 for _, one in clients for port in (one.port, one.client_port))
    )


def test_one_class_for_each_damaged_datagram() -> None:
    rng = random.Random(694)
    pool = []
    for key in KEYS:
        for _ in range(20):
            pool += [
                (data, key) for data in told(sample_flows(rng.choice([0, 1, 3, 200]), rng.choice([0, 1, 90])), key)
            ]
    classes: Counter[str] = Counter()
    for n in range(DATAGRAMS):
        good, key = rng.choice(pool)
        rightly = n % 2 == 0
        if rightly:
            inner = good[len(good) - int.from_bytes(good[6:8], "big") :]
            inner = corrupt_fields(inner, rng) if rng.random() < 0.5 else corrupt_bytes(inner, rng)
            data = sign_payload(
                inner, CLUSTER if rng.random() < 0.98 else b"another1", key, tcp_flows.VERSION, tcp_flows.MAGIC
            )
        else:
            data = unauthenticated_datagram(good, key, rng)
        got = decode_datagram(data, KEYRING, CLUSTER, 2)
        if isinstance(got, FlowPage):
            assert in_bounds(got), got
            assert rightly or data == good or KEYRING.find(data[5]) == KEYS[0]
            classes["page"] += 1
        else:
            assert isinstance(got, RejectReason)
            classes[got] += 1
    print(dict(classes))
    assert classes.total() == DATAGRAMS and classes["page"] > 300
    assert all(classes[reject] > 10 for reject in RejectReason)


# -- what is told when -------------------------------------------------------------------------------------------------


def test_a_list_is_told_when_it_changed_and_now_and_then() -> None:
    roll, now = FlowTracker(), 100 * SECOND
    assert not roll.update({}, now), "no address here: nothing to say"
    assert roll.update({VIP4: []}, now), "it came: the other node forgets what it knew of it"
    assert not roll.update({VIP4: []}, now + 2 * RESEND_INTERVAL_NS), "nothing, and nothing changed"
    now += 3 * RESEND_INTERVAL_NS
    assert roll.update({VIP4: [flow(1)]}, now) and roll.flows == ((VIP4, (flow(1),)),)
    assert not roll.update({VIP4: [flow(1)]}, now + SECOND)
    assert roll.update({VIP4: [flow(1)]}, now + RESEND_INTERVAL_NS), "a datagram may be lost"
    assert roll.update({VIP4: []}, now + RESEND_INTERVAL_NS + 1)
    assert not roll.update({}, now + RESEND_INTERVAL_NS + 2) and not roll.flows


def test_the_newest_thousand_are_told() -> None:
    roll = FlowTracker()
    roll.update({VIP4: map(flow, range(800))}, 1)
    roll.update({VIP4: map(flow, range(800)), VIP6: map(flow6, range(300))}, 2)
    (_, four), (_, six) = roll.flows
    assert len(six) == 300 and four == tuple(map(flow, range(100, 800))), "the first hundred went"
    roll.update({VIP4: map(flow, range(50, 800))}, 3)
    ((_, four),) = roll.flows
    assert set(four) == set(map(flow, range(50, 800))), "there is room again"


# -- what is believed --------------------------------------------------------------------------------------------------


def page(number: int, part: int = 0, parts: int = 1, life: IncarnationKey = LIFE) -> FlowPage:
    return FlowPage(1, life, number, part, parts, ((VIP4, (flow(part),)),))


def test_a_list_comes_out_whole_and_once() -> None:
    gathering = FlowReassembler()
    assert gathering.add_page(page(5, 1, 2)) is HeartbeatClass.FLOW_PAGE and gathering.assemble_flows() is None
    assert gathering.add_page(page(5, 1, 2)) is HeartbeatClass.REPEAT, "by the other link"
    assert gathering.add_page(page(5, 0, 2)) is HeartbeatClass.FLOW_PAGE
    assert gathering.assemble_flows() == ((VIP4, (flow(0), flow(1))),)
    assert gathering.add_page(page(4)) is HeartbeatClass.REPLAYED
    assert gathering.add_page(page(6, 0, 2)) is HeartbeatClass.FLOW_PAGE and gathering.assemble_flows() is None, (
        "half of it was lost"
    )
    assert gathering.add_page(page(7)) is HeartbeatClass.FLOW_PAGE and gathering.assemble_flows() == (
        (VIP4, (flow(0),)),
    )
    assert gathering.add_page(page(1, life=(9, 9, 9))) is HeartbeatClass.FLOW_PAGE, "another life counts anew"


def test_only_the_peers_present_life_is_believed() -> None:
    heart = PulseCore(
        node_index=0, cluster=CLUSTER, incarnation=1, generation=0, nonce=77, timing=Timing(), ping_targets=(), now_ns=0
    )
    assert heart.classify_flow_page(page(1)) is HeartbeatClass.UNPROVEN, "it was never heard"
    assert heart.classify_flow_page(replace(page(1), node=0)) is HeartbeatClass.OWN
    frame = replace(
        SAMPLE_HEARTBEAT.header,
        incarnation=LIFE[0],
        generation=LIFE[1],
        nonce=LIFE[2],
        echoes=(Echo(0, heart.nonce, 0),),
    )
    assert heart.receive_heartbeat("eth0", MS, replace(SAMPLE_HEARTBEAT, header=frame))[0] is HeartbeatClass.ACCEPTED
    assert heart.classify_flow_page(page(1)) is HeartbeatClass.FLOW_PAGE
    later = replace(frame, incarnation=LIFE[0] + 1, nonce=5)
    assert (
        heart.receive_heartbeat("eth0", 201 * MS, replace(SAMPLE_HEARTBEAT, header=later))[0] is HeartbeatClass.ACCEPTED
    )
    assert heart.classify_flow_page(page(1)) is HeartbeatClass.REPLAYED, "a recording of a life that ended"
