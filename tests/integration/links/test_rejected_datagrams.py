"""Classification of rejected datagrams, with real sockets in two network namespaces.

Each kind of invalid datagram must produce its own message code in `LinkSet.recent_rejections`.
"""

from __future__ import annotations

from functools import partial
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from hbcore.host import clock
from hbcore.links.codec.envelope import encode, sign_payload
from hbcore.links.link_set import LinkSet, ReceivedMessage
from hbcore.model.config import ClusterConfig, LinkConfig, Media
from hbcore.model.heartbeat import VERSION, Heartbeat, HeartbeatHeader, NodeReport
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from tests.support.links.udp import send_datagram
from tests.support.net.netns import NetNamespace, in_namespace, namespace_pair
from tests.support.wait import until

LINK = LinkConfig("eth0", Media.BCAST, "eth0", "", 694)
LOCAL_CONFIG = ClusterConfig("web", ("node1", "node2"), (LINK,), (), ())
FOREIGN_CONFIG = replace(LOCAL_CONFIG, cluster="mail")
KEY, OTHER_KEY = (AuthKey(1, AuthMethod.SHA256, secret * 32) for secret in (b"k", b"o"))


def open_link_set(net: NetNamespace) -> LinkSet:
    with net:
        links = LinkSet(LOCAL_CONFIG, clock)
        links.open()
    return links


def send_invalid(net: NetNamespace, data: bytes, links: LinkSet) -> tuple[str, str, str]:
    """Send a datagram and return the code, source address and key ID of its rejection."""
    links._rejections.clear()
    send_datagram(net, data, "10.0.0.255")
    until(lambda: [links.drain(100, Keyring(1, (KEY,))), links.recent_rejections][1])
    code, details = links.recent_rejections["eth0"]
    return code, details["source"], details["key"]


@in_namespace
def test_rejection_reports_its_reason_and_source() -> None:
    a, b = namespace_pair()
    node2 = open_link_set(b)

    def heartbeat(config: ClusterConfig) -> Heartbeat:
        return Heartbeat(HeartbeatHeader(config.cluster_id, 0, 1, 1, 1, 5), NodeReport())

    assert send_invalid(a, encode(heartbeat(LOCAL_CONFIG), OTHER_KEY), node2) == ("link-wrong-key", "10.0.0.1", "1")
    assert send_invalid(a, encode(heartbeat(LOCAL_CONFIG), replace(KEY, id=2)), node2) == (
        "link-unknown-key",
        "10.0.0.1",
        "2",
    )
    assert send_invalid(a, encode(heartbeat(FOREIGN_CONFIG), KEY), node2)[0] == "link-foreign-cluster"
    assert send_invalid(a, encode(heartbeat(FOREIGN_CONFIG), OTHER_KEY), node2)[0] == "link-shared-multicast-group"
    assert (
        send_invalid(a, encode(heartbeat(FOREIGN_CONFIG), replace(OTHER_KEY, id=9)), node2)[0]
        == "link-shared-multicast-group"
    )
    assert send_invalid(a, b"###\nt=status\n", node2)[0] == "link-old-heartbeat"
    assert send_invalid(a, b"M-SEARCH * HTTP/1.1\r\n", node2)[0] == "link-foreign-packets"
    for version in (VERSION - 1, VERSION):
        unreadable = sign_payload(b"another format", LOCAL_CONFIG.cluster_id, KEY, version)
        assert send_invalid(a, unreadable, node2)[0] == "link-other-version"
        assert send_invalid(a, unreadable[:-1] + b"?", node2)[0] == "link-wrong-key"
    send_datagram(a, encode(heartbeat(LOCAL_CONFIG), KEY), "10.0.0.255")
    received = []
    until(lambda: received.extend(node2.drain(100, Keyring(1, (KEY,)))) or received)  # type: ignore[func-returns-value]
    assert received[0].link == "eth0" and received[0].message == heartbeat(LOCAL_CONFIG)


def test_receive_buffers_are_sized_for_all_peers() -> None:
    with patch("hbcore.links.udp._compute_buffer_bytes", return_value=1) as compute:
        LinkSet(replace(LOCAL_CONFIG, nodes=("a", "b", "c", "d")), clock).close()
    compute.assert_called_once_with(LOCAL_CONFIG.timing, 3)


@pytest.mark.system
@in_namespace
def test_flood_from_a_peer_is_filtered_but_its_heartbeats_are_not() -> None:
    a, b = namespace_pair()
    node1 = open_link_set(a)
    keys = Keyring(1, (KEY,))
    heartbeat = Heartbeat(HeartbeatHeader(LOCAL_CONFIG.cluster_id, 0, 1, 1, 1, 5), NodeReport())

    def flood_is_filtered(target: str) -> bool:
        stats = node2.stats["eth0"]
        before = stats.received + stats.stray
        for _ in range(200):
            send_datagram(a, b"junk", target)
        node2.drain(1000, keys)
        return stats.received + stats.stray - before < 50

    def receive_heartbeat() -> ReceivedMessage | None:
        return next((item for item in node2.drain(1000, keys) if isinstance(item.message, Heartbeat)), None)

    for target in ("10.0.0.255", "10.0.0.2"):  # the second belongs to no link, but reaches the socket
        node2 = open_link_set(b)
        with a:
            node1.send(heartbeat, KEY)
        node2.record_verdict(until(receive_heartbeat), accepted=True)
        until(partial(flood_is_filtered, target), 20, 0.05)
        for _ in range(5):
            with a:
                node1.send(heartbeat, KEY)
            until(receive_heartbeat, 10)
        node2.close()
