"""Broadcast links, IPv6 links, and several media on one port.

The tests use real sockets in network namespaces, and check on which link each datagram arrives.
"""

from __future__ import annotations

import time
from collections.abc import Iterable

from hbcore.links.sockets import get_broadcast_address
from hbcore.model.config import LinkConfig, Media
from tests.support.links.udp import (
    ADDRESS_POLL_S,
    BCAST,
    GROUP6,
    PORT,
    UCAST_BOTH,
    NamespacedLinks,
    add_ipv6,
    mcast,
    mcast6,
    open_links,
    receive_datagrams,
    send_datagram,
    stays_silent,
    ucast,
    ucast6,
)
from tests.support.net.netns import NetNamespace, in_namespace, ip, namespace_pair
from tests.support.wait import until


def receive_link_names(node: NamespacedLinks, count: int) -> list[str]:
    return sorted(d.link for d in receive_datagrams(node, count))


def open_on_both(
    a: NetNamespace, b: NetNamespace, links: Iterable[LinkConfig]
) -> tuple[NamespacedLinks, NamespacedLinks]:
    configs = tuple(links)
    return open_links(a, *configs), open_links(b, *configs)


@in_namespace
def test_broadcast_link_receives_only_broadcasts() -> None:
    a, b = namespace_pair()
    node1, node2 = open_on_both(a, b, [BCAST])
    node1.send(b"one")
    (datagram,) = receive_datagrams(node2)
    assert (datagram.link, datagram.data, datagram.source) == ("all", b"one", "10.0.0.1")
    assert node1.stats["all"].sent == 1 and node2.stats["all"].error_code == ""
    send_datagram(a, b"to one machine", "10.0.0.2")
    send_datagram(a, b"to a group", "225.100.0.1", "eth0")
    until(lambda: node2.drain() == [] and node2.stats["all"].stray)
    send_datagram(a, b"by hand", "10.0.0.255")
    assert [d.data for d in receive_datagrams(node2)] == [b"by hand"]


@in_namespace
def test_interface_without_address_is_reported_and_used_once_it_has_one() -> None:
    a, b = namespace_pair()
    with a:
        ip("address flush dev eth0")
    node1, node2 = open_on_both(a, b, [BCAST])
    node1.send(b"x")
    assert (node1.stats["all"].error_code, node1.stats["all"].send_errors) == ("link-no-broadcast", 1)
    with a:
        assert get_broadcast_address("eth0") == ""
        ip("address add 10.0.0.1/25 broadcast 10.0.0.127 dev eth0")
        assert get_broadcast_address("eth0") == "10.0.0.127"
        ip("address flush dev eth0")
        ip("address add 10.0.0.1/24 dev eth0")  # sets no broadcast address, so the subnet's last address is used
        assert get_broadcast_address("eth0") == "10.0.0.255"
    time.sleep(ADDRESS_POLL_S)
    node1.send(b"y")
    assert [d.data for d in receive_datagrams(node2)] == [b"y"]
    assert node1.stats["all"].error_code == ""


@in_namespace
def test_ipv6_unicast_with_identical_config_on_both_nodes() -> None:
    a, b = namespace_pair()
    local1, local2 = add_ipv6(a, 1), add_ipv6(b, 2)
    configs = [ucast6(target) for target in (local1, local2, "fd00::1", "fd00::2")]
    node1, node2 = open_on_both(a, b, configs)
    assert [node1.stats[link.name].is_local for link in configs] == [True, False, True, False]
    node1.send(b"one")
    assert receive_link_names(node2, 2) == ["eth0>fd00::1", f"eth0>{local1}"]
    node2.send(b"two")
    assert receive_link_names(node1, 2) == ["eth0>fd00::2", f"eth0>{local2}"]
    assert stays_silent(node1) and stays_silent(node2)


@in_namespace
def test_ipv6_multicast_reaches_only_its_group() -> None:
    a, b = namespace_pair()
    add_ipv6(a, 1), add_ipv6(b, 2)
    node1, node2 = open_on_both(a, b, [mcast6()])
    node1.send(b"one")
    assert [(d.link, d.data, d.source) for d in receive_datagrams(node2)] == [(f"eth0@{GROUP6}", b"one", "fd00::1")]
    assert stays_silent(node1), "multicast loopback is off"
    other = open_links(a, mcast6(group="ff05::695"))
    other.send(b"another group")
    assert stays_silent(node2)


@in_namespace
def test_all_media_share_one_port() -> None:
    """Each heartbeat arrives exactly once per link; no link's socket takes another link's datagram."""
    a, b = namespace_pair(2)
    add_ipv6(a, 1), add_ipv6(b, 2)
    configs = (
        *UCAST_BOTH,
        BCAST,
        mcast(),
        mcast6(),
        ucast6("fd00::1"),
        ucast6("fd00::2"),
        LinkConfig("2", Media.BCAST, "eth1", "", PORT),
    )
    node1, node2 = open_on_both(a, b, configs)
    all_links = ["2", "all", "eth0>10.0.0.1", "eth0>fd00::1", "eth0@225.100.0.1", f"eth0@{GROUP6}"]
    for _ in range(20):
        node1.send(b"x")
        assert receive_link_names(node2, 6) == all_links
    until(lambda: not node1.drain())  # discard its own looped-back broadcasts
    node2.send(b"y")
    assert {
        d.link for d in receive_datagrams(node1, 6) if d.source in ("10.0.0.2", "10.0.1.2", "fd00::2", "fe80::2")
    } == {name.replace("10.0.0.1", "10.0.0.2").replace("fd00::1", "fd00::2") for name in all_links}


@in_namespace
def test_ucast_link_beside_bcast_accepts_unicast_from_any_source() -> None:
    """A bcast link alone only counts unicast as stray. With a ucast link, it is passed on for authentication."""
    a, b = namespace_pair()
    node2 = open_links(b, BCAST, ucast("10.0.0.7"))
    send_datagram(a, b"x", "10.0.0.2")
    assert [d.link for d in receive_datagrams(node2)] == ["eth0>10.0.0.7"]
