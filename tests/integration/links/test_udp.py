"""UDP links, with real sockets and interfaces in network namespaces.

The tests check which datagrams arrive on which link, their timestamps, and each link's counters and error code.
"""

from __future__ import annotations

import contextlib
import select
import socket
import struct
import time

from hbcore.host import clock
from hbcore.links.codec.envelope import RejectReason, decode, encode
from hbcore.links.sockets import IP_MULTICAST_ALL, SO_RCVBUFFORCE, LinkError
from hbcore.messages.en.links import MESSAGES
from hbcore.model.config import MS, SECOND, LinkConfig, Media, Timing
from hbcore.model.heartbeat import MAX_BYTES, Heartbeat, HeartbeatHeader, NodeReport
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from tests.support.links.udp import (
    ADDRESS_POLL_S,
    GROUP,
    PORT,
    UCAST_BOTH,
    mcast,
    open_links,
    receive_datagrams,
    send_datagram,
    stays_silent,
    ucast,
)
from tests.support.net.netns import NetNamespace, drop_capabilities, in_namespace, ip, namespace_pair
from tests.support.wait import until

# -- Sending and receiving ---------------------------------------------------------------------------------------------


@in_namespace
def test_unicast_with_identical_config_on_both_nodes() -> None:
    a, b = namespace_pair()
    node1, node2 = open_links(a, *UCAST_BOTH), open_links(b, *UCAST_BOTH)
    assert (node1.stats["eth0>10.0.0.1"].is_local, node1.stats["eth0>10.0.0.2"].is_local) == (True, False)
    assert (node2.stats["eth0>10.0.0.1"].is_local, node2.stats["eth0>10.0.0.2"].is_local) == (False, True)
    node1.send(b"one")
    node2.send(b"two")
    assert [(d.link, d.data, d.source) for d in receive_datagrams(node2)] == [("eth0>10.0.0.1", b"one", "10.0.0.1")]
    assert [(d.link, d.data, d.source) for d in receive_datagrams(node1)] == [("eth0>10.0.0.2", b"two", "10.0.0.2")]
    assert stays_silent(node1) and stays_silent(node2)
    local, remote = node1.stats["eth0>10.0.0.1"], node1.stats["eth0>10.0.0.2"]
    assert (local.sent, local.received, remote.sent, remote.received, remote.error_code) == (0, 0, 1, 1, "")


@in_namespace
def test_peers_that_are_off_do_not_block_heartbeats_to_the_others() -> None:
    a, b = namespace_pair()
    node1 = open_links(a, ucast("10.0.0.3"), ucast("10.0.0.4"), *UCAST_BOTH)
    node2 = open_links(b, *UCAST_BOTH)
    for _ in range(60):  # too much for the default buffer, but not for the one that an unprivileged user can get
        node1.send(bytes(MAX_BYTES))
        assert node1.stats["eth0>10.0.0.2"].send_errors == 0
        receive_datagrams(node2)


@in_namespace
def test_one_descriptor_polls_all_sockets_and_survives_reopening() -> None:
    a, b = namespace_pair(2)
    node1 = open_links(a, *UCAST_BOTH, mcast("eth1"))
    node2 = open_links(b, *UCAST_BOTH, mcast("eth1"))
    fd = node2.fileno()
    poll = select.poll()
    poll.register(fd, select.POLLIN)
    assert poll.poll(0) == []
    node1.send(b"x")
    assert poll.poll(30_000) == [(fd, select.POLLIN)]
    assert {d.link for d in receive_datagrams(node2, 2)} == {"eth0>10.0.0.1", "eth1@" + GROUP}
    assert poll.poll(0) == []
    node2.close()
    node2.open()
    node1.send(b"y")
    assert poll.poll(30_000) == [(fd, select.POLLIN)]


@in_namespace
def test_valid_and_invalid_datagrams_are_classified_after_transmission() -> None:
    a, b = namespace_pair()
    node1 = open_links(a, *UCAST_BOTH)
    cluster, key = b"webpair1", AuthKey(1, AuthMethod.SHA1, b"secret")
    heartbeat = Heartbeat(HeartbeatHeader(cluster, 1, 1, 1, 1, 5), NodeReport())
    good = encode(heartbeat, key)
    sent: dict[bytes, Heartbeat | RejectReason] = {
        good: heartbeat,
        encode(heartbeat, AuthKey(1, AuthMethod.SHA1, b"another")): RejectReason.BAD_SIGNATURE,
        encode(heartbeat, AuthKey(2, AuthMethod.SHA1, b"secret")): RejectReason.UNKNOWN_KEY,
        encode(Heartbeat(HeartbeatHeader(b"another1", 1, 1, 1, 1, 5), NodeReport()), key): RejectReason.FOREIGN_CLUSTER,
        good[:-1]: RejectReason.TRUNCATED,
        b"": RejectReason.TRUNCATED,
        good + bytes(MAX_BYTES): RejectReason.OVERSIZED,
        bytes(60_000): RejectReason.OVERSIZED,  # fragmented
        b"###\n" + bytes(3000): RejectReason.LEGACY_HEARTBEAT,
        b"hello": RejectReason.BAD_MAGIC,
    }
    for data in sent:
        send_datagram(b, data, "10.0.0.1")
    received = receive_datagrams(node1, len(sent))
    assert [decode(d.data, Keyring(1, (key,)), cluster, 2) for d in received] == list(sent.values())
    assert max(len(d.data) for d in received) == MAX_BYTES + 1


@in_namespace
def test_ucast_link_accepts_another_peer_address_but_no_broadcast() -> None:
    a, b = namespace_pair()
    with b:
        ip("address add 10.0.0.99/24 dev eth0")
    node1 = open_links(a, *UCAST_BOTH)
    with b, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.bind(("10.0.0.99", 0))
        sock.sendto(b"x", ("10.0.0.1", PORT))
    assert [(d.link, d.source) for d in receive_datagrams(node1)] == [("eth0>10.0.0.2", "10.0.0.99")]
    send_datagram(b, b"all of you", "10.0.0.255")
    send_datagram(b, b"all of you", "255.255.255.255", "eth0")
    until(lambda: not node1.drain() and node1.stats["eth0>10.0.0.1"].stray == 2)


@in_namespace
def test_link_receives_only_on_its_configured_interface() -> None:
    a, b = namespace_pair(2)
    node1 = open_links(a, *UCAST_BOTH)
    send_datagram(b, b"x", "10.0.1.1", "eth1")
    send_datagram(a, b"x", "127.0.0.1")
    assert stays_silent(node1)
    send_datagram(b, b"y", "10.0.0.1", "eth0")
    assert [d.data for d in receive_datagrams(node1)] == [b"y"]
    assert sum(h.received for h in node1.stats.values()) == 1


# -- Multicast ---------------------------------------------------------------------------------------------------------


@in_namespace
def test_multicast_does_not_leak_between_interfaces() -> None:
    a, b = namespace_pair(2)
    node1 = open_links(a, mcast("eth0"), mcast("eth1"))
    eth1_sender = open_links(b, mcast("eth1"))
    eth1_sender.send(b"by eth1")
    assert [(d.link, d.source) for d in receive_datagrams(node1)] == [("eth1@" + GROUP, "10.0.1.2")]
    assert stays_silent(node1)
    eth0_sender = open_links(b, mcast("eth0"))
    eth0_sender.send(b"by eth0")
    assert [(d.link, d.source) for d in receive_datagrams(node1)] == [("eth0@" + GROUP, "10.0.0.2")]
    assert stays_silent(node1)
    assert [h.received for h in node1.stats.values()] == [1, 1]


@in_namespace
def test_multicast_memberships_of_other_sockets_are_ignored() -> None:
    """Covers another group, the same group on another interface, and leaks into the unicast socket on the port."""
    a, b = namespace_pair(2)
    node1 = open_links(a, mcast("eth0"), *UCAST_BOTH)
    with a, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
        for group, device in (("225.100.0.2", "eth0"), (GROUP, "eth1")):
            member = struct.pack("=4s4si", socket.inet_aton(group), bytes(4), socket.if_nametoindex(device))
            other.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, member)
        other.setsockopt(socket.IPPROTO_IP, IP_MULTICAST_ALL, 0)
        other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        other.bind(("225.100.0.2", PORT))
        other.settimeout(5)
        send_datagram(b, b"other group", "225.100.0.2", "eth0")
        assert other.recv(100) == b"other group"  # proves that the datagram reached this host
        send_datagram(b, b"other device", GROUP, "eth1")
        assert stays_silent(node1)
        assert not any(h.received or h.stray for h in node1.stats.values())


@in_namespace
def test_multicast_and_unicast_share_a_port() -> None:
    a, b = namespace_pair()
    node1, node2 = open_links(a, *UCAST_BOTH, mcast()), open_links(b, mcast(), *UCAST_BOTH)
    node1.send(b"x")
    assert sorted(d.link for d in receive_datagrams(node2, 2)) == ["eth0>10.0.0.1", "eth0@" + GROUP]
    assert stays_silent(node2)


@in_namespace
def test_own_multicast_is_received_only_with_loop_enabled() -> None:
    a, _ = namespace_pair()
    looped, plain = open_links(a, mcast(loop=True)), open_links(a, mcast(group="225.100.0.2"))
    looped.send(b"x")
    plain.send(b"y")
    assert [(d.link, d.data, d.source) for d in receive_datagrams(looped)] == [("eth0@" + GROUP, b"x", "10.0.0.1")]
    assert stays_silent(plain)


@in_namespace
def test_multicast_uses_the_configured_ttl() -> None:
    a, b = namespace_pair()
    node1 = open_links(a, LinkConfig("m", Media.MCAST, "eth0", GROUP, PORT, 3, False))
    with b, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.setsockopt(socket.IPPROTO_IP, 12, 1)  # IP_RECVTTL, linux/in.h
        member = struct.pack("=4s4si", socket.inet_aton(GROUP), bytes(4), socket.if_nametoindex("eth0"))
        sock.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, member)
        sock.bind((GROUP, PORT))
        sock.settimeout(5)
        node1.send(b"x")
        _, ancillary, _, _ = sock.recvmsg(10, 100)
    assert struct.unpack("=i", ancillary[0][2]) == (3,)


# -- Interface changes -------------------------------------------------------------------------------------------------


@in_namespace
def test_link_recovers_after_its_interface_goes_down_and_up() -> None:
    a, b = namespace_pair()
    node1, node2 = open_links(a, *UCAST_BOTH, mcast()), open_links(b, *UCAST_BOTH, mcast())
    links = ("eth0>10.0.0.2", "eth0@" + GROUP)
    with a:
        ip("link set eth0 down")
    node1.send(b"lost")
    for name in links:
        stats = node1.stats[name]
        assert (stats.sent, stats.send_errors, stats.error_code) == (0, 1, "link-unreachable"), name
        assert stats.details["device"] == "eth0"
    assert node1.drain() == []
    with a:
        ip("link set eth0 up")

    def both_ways() -> bool:
        node1.send(b"again")
        node2.send(b"again")
        return {d.link for d in node1.drain() + node2.drain()} == {"eth0>10.0.0.1", "eth0>10.0.0.2", "eth0@" + GROUP}

    until(both_ways)
    assert [node1.stats[name].error_code for name in links] == ["", ""]


@in_namespace
def test_link_recovers_after_its_interface_is_recreated() -> None:
    a, b = namespace_pair()
    node1 = open_links(a, *UCAST_BOTH, mcast())
    fd = node1.fileno()
    with a:
        ip("link delete eth0")
    node1.send(b"lost")
    time.sleep(ADDRESS_POLL_S)
    node1.send(b"lost")
    assert node1.stats["eth0>10.0.0.2"].send_errors == 2
    assert {h.error_code for h in node1.stats.values()} == {"link-interface-missing"}
    assert node1.drain() == []
    with a:
        ip(f"link add eth0 type veth peer name eth0 netns {b.path}")
        ip("address add 10.0.0.1/24 dev eth0")
        ip("link set eth0 up")
    with b:
        ip("address add 10.0.0.2/24 dev eth0")
        ip("link set eth0 up")
    node2 = open_links(b, *UCAST_BOTH, mcast())
    received: set[str] = set()

    def received_on_all() -> bool:
        node1.send(b"back")
        node2.send(b"back")
        received.update("1 " + d.link for d in node1.drain())
        received.update("2 " + d.link for d in node2.drain())
        return received == {"1 eth0>10.0.0.2", "1 eth0@" + GROUP, "2 eth0>10.0.0.1", "2 eth0@" + GROUP}

    until(received_on_all)
    assert node1.fileno() == fd
    assert {h.error_code for h in node1.stats.values()} == {""}


@in_namespace
def test_interface_missing_at_startup_is_used_once_it_appears() -> None:
    net = NetNamespace()
    node1 = open_links(net, ucast("10.9.0.2", "eth9"), mcast("eth9"))
    assert {h.error_code for h in node1.stats.values()} == {"link-interface-missing"}
    with net:
        ip("link add eth9 type veth peer name far9")
        for device in ("eth9", "far9"):
            ip(f"link set {device} up")
        ip("address add 10.9.0.1/24 dev eth9")

    def sent_on_all() -> bool:
        node1.send(b"x")
        return all(h.sent for h in node1.stats.values())

    until(sent_on_all)


@in_namespace
def test_nothing_is_sent_to_an_address_that_became_local() -> None:
    a, _ = namespace_pair()
    node1 = open_links(a, *UCAST_BOTH)
    with a:
        ip("address add 10.0.0.2/24 dev eth0")
    time.sleep(ADDRESS_POLL_S)
    node1.send(b"x")
    assert node1.stats["eth0>10.0.0.2"].is_local
    assert node1.stats["eth0>10.0.0.2"].sent == 0


# -- Timestamps and queues ---------------------------------------------------------------------------------------------


@in_namespace
def test_timestamp_is_arrival_time_not_read_time() -> None:
    a, b = namespace_pair()
    node1, node2 = open_links(a, *UCAST_BOTH, mcast()), open_links(b, *UCAST_BOTH, mcast())

    def timestamps_enabled() -> bool:
        node1.send(b"")
        time.sleep(0.02)
        return all(clock.now_ns() - d.at_ns > 10 * MS for d in receive_datagrams(node2, 2))

    until(timestamps_enabled)  # the kernel enables timestamping shortly after the first socket requests it
    before = clock.now_ns()
    node1.send(b"early")
    time.sleep(0.1)
    between = clock.now_ns()
    node1.send(b"late")
    received = receive_datagrams(node2, 4)
    assert [d.data for d in received if d.link == "eth0>10.0.0.1"] == [b"early", b"late"]
    for datagram in received:
        if datagram.data == b"early":
            assert before - MS <= datagram.at_ns < between - MS
        else:
            assert datagram.at_ns >= between - MS
    assert len(received) == 4


@in_namespace
def test_timestamp_is_never_before_the_queue_was_last_empty() -> None:
    """A wall clock step between arrival and reading makes the kernel's timestamp wrong; the lower bound still holds."""
    a, b = namespace_pair()

    class SteppedClock:
        now_ns = staticmethod(clock.now_ns)
        floors: list[int] = []

        def to_boottime_ns(self, realtime_ns: int, floor_ns: int = 0) -> int:
            self.floors.append(floor_ns)
            return clock.to_boottime_ns(realtime_ns - 3600 * SECOND, floor_ns)

    node1 = open_links(a, *UCAST_BOTH, clock=SteppedClock())
    drained_ns = clock.now_ns()
    assert node1.drain() == []
    send_datagram(b, b"x", "10.0.0.1")
    (received,) = receive_datagrams(node1)
    assert drained_ns <= SteppedClock.floors[-1] <= received.at_ns <= clock.now_ns()


@in_namespace
def test_receive_queue_holds_four_deadtimes_of_heartbeats() -> None:
    a, b = namespace_pair(2)
    timing = Timing(keepalive_ns=20 * MS, deadtime_ns=10 * SECOND)  # 500 heartbeats per deadtime
    configs = (*UCAST_BOTH, mcast("eth1"))
    node1, node2 = open_links(a, *configs, timing=timing), open_links(b, *configs, timing=timing)
    for n in range(2000):
        node1.send(n.to_bytes(4, "big") + bytes(MAX_BYTES - 4))
        if n % 50 == 0:
            time.sleep(0.005)  # the interface's queue would drop a longer burst
    part = node2.drain(100)
    assert (len(part), node2.is_drained) == (100, False)
    rest = receive_datagrams(node2, 3900)
    assert node2.is_drained
    for link in ("eth0>10.0.0.1", "eth1@" + GROUP):
        assert [int.from_bytes(d.data[:4], "big") for d in part + rest if d.link == link] == list(range(2000))
        assert node2.stats[link].dropped == 0
    assert {d.link for d in part} == {"eth0>10.0.0.1", "eth1@" + GROUP}  # a flood on one link starves no other


@in_namespace
def test_receive_queue_overflow_is_counted() -> None:
    a, b = namespace_pair()
    node1, node2 = open_links(a, *UCAST_BOTH), open_links(b, *UCAST_BOTH)
    for n in range(5000):
        node1.send(bytes(MAX_BYTES))
        if n % 50 == 0:
            time.sleep(0.005)
    time.sleep(0.5)
    delivered = len(node2.drain())
    node1.send(b"one more carries the count")
    delivered += len(receive_datagrams(node2))
    assert node2.stats["eth0>10.0.0.1"].dropped == 5001 - delivered > 0


# -- Errors on opening -------------------------------------------------------------------------------------------------


def expect_open_error(net: NetNamespace | contextlib.nullcontext[None], *links: LinkConfig) -> LinkError:
    try:
        open_links(net, *links)
    except LinkError as error:
        assert error.code in MESSAGES
        return error
    raise AssertionError("expected a LinkError")


@in_namespace
def test_busy_port_is_reported_and_used_once_free() -> None:
    a, b = namespace_pair()
    first = open_links(a, *UCAST_BOTH)
    second = open_links(a, *UCAST_BOTH)
    for stats in second.stats.values():
        assert (stats.error_code, stats.details["port"], stats.details["device"]) == (
            "link-port-busy",
            "694",
            "eth0",
        )
    node2 = open_links(b, *UCAST_BOTH)
    node2.send(b"x")
    assert len(receive_datagrams(first)) == 1  # the first socket still receives
    first.close()

    def receives() -> bool:
        second.send(b"now")
        node2.send(b"x")
        return bool(second.drain())

    until(receives)  # the port is used as soon as it is free


@in_namespace
def test_invalid_multicast_group_fails_and_leaves_no_socket_open() -> None:
    a, _ = namespace_pair()
    assert expect_open_error(a, *UCAST_BOTH, mcast(group="10.0.0.77")).code == "link-open-failed"
    open_links(a, *UCAST_BOTH)


@in_namespace
def test_unprivileged_user_can_bind_only_high_ports() -> None:
    a, b = namespace_pair()
    node2 = open_links(b, ucast("10.0.0.1", port=10694))
    with b:
        sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    a.__enter__()
    drop_capabilities()
    current_namespace = contextlib.nullcontext()
    error = expect_open_error(current_namespace, *UCAST_BOTH)
    assert (error.code, error.details["port"]) == ("link-port-denied", "694")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        try:
            sock.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 20)
        except PermissionError:
            pass
        else:
            raise AssertionError("the capabilities were not dropped")
    node1 = open_links(current_namespace, ucast("10.0.0.2", port=10694))
    node1.send(b"x")
    sender.sendto(b"y", ("10.0.0.1", 10694))
    assert [d.data for d in receive_datagrams(node1) + receive_datagrams(node2)] == [b"y", b"x"]
