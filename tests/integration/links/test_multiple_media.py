"""Broadcast, and links of IPv6, and several media at once on one port: real sockets in network namespaces."""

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


def names(node: NamespacedLinks, count: int) -> list[str]:
    return sorted(d.link for d in receive_datagrams(node, count))


def opened_both(
    a: NetNamespace, b: NetNamespace, links: Iterable[LinkConfig]
) -> tuple[NamespacedLinks, NamespacedLinks]:
    lines = tuple(links)
    return open_links(a, *lines), open_links(b, *lines)


@in_namespace
def test_broadcast_reaches_the_other_node_and_nothing_else_comes_in() -> None:
    a, b = namespace_pair()
    node1, node2 = opened_both(a, b, [BCAST])
    node1.send(b"one")
    (got,) = receive_datagrams(node2)
    assert (got.link, got.data, got.source) == ("all", b"one", "10.0.0.1")
    assert node1.stats["all"].sent == 1 and node2.stats["all"].error_code == ""
    send_datagram(a, b"to one machine", "10.0.0.2")
    send_datagram(a, b"to a group", "225.100.0.1", "eth0")
    until(lambda: node2.drain() == [] and node2.stats["all"].stray)
    send_datagram(a, b"by hand", "10.0.0.255")
    assert [d.data for d in receive_datagrams(node2)] == [b"by hand"]


@in_namespace
def test_a_device_without_an_address_says_so_and_is_used_once_it_has_one() -> None:
    a, b = namespace_pair()
    with a:
        ip("address flush dev eth0")
    node1, node2 = opened_both(a, b, [BCAST])
    node1.send(b"x")
    assert (node1.stats["all"].error_code, node1.stats["all"].send_errors) == ("link-no-broadcast", 1)
    with a:
        assert get_broadcast_address("eth0") == ""
        ip("address add 10.0.0.1/25 broadcast 10.0.0.127 dev eth0")
        assert get_broadcast_address("eth0") == "10.0.0.127"
        ip("address flush dev eth0")
        ip("address add 10.0.0.1/24 dev eth0")  # which sets none: the last of the subnet is
        assert get_broadcast_address("eth0") == "10.0.0.255"
    time.sleep(ADDRESS_POLL_S)
    node1.send(b"y")
    assert [d.data for d in receive_datagrams(node2)] == [b"y"]
    assert node1.stats["all"].error_code == ""


@in_namespace
def test_unicast_over_ipv6_with_the_same_lines_on_both_nodes() -> None:
    a, b = namespace_pair()
    local1, local2 = add_ipv6(a, 1), add_ipv6(b, 2)
    lines = [ucast6(target) for target in (local1, local2, "fd00::1", "fd00::2")]
    node1, node2 = opened_both(a, b, lines)
    assert [node1.stats[link.name].is_local for link in lines] == [True, False, True, False]
    node1.send(b"one")
    assert names(node2, 2) == ["eth0>fd00::1", f"eth0>{local1}"]
    node2.send(b"two")
    assert names(node1, 2) == ["eth0>fd00::2", f"eth0>{local2}"]
    assert stays_silent(node1) and stays_silent(node2)


@in_namespace
def test_multicast_over_ipv6() -> None:
    a, b = namespace_pair()
    add_ipv6(a, 1), add_ipv6(b, 2)
    node1, node2 = opened_both(a, b, [mcast6()])
    node1.send(b"one")
    assert [(d.link, d.data, d.source) for d in receive_datagrams(node2)] == [(f"eth0@{GROUP6}", b"one", "fd00::1")]
    assert stays_silent(node1), "LOOP is 0"
    other = open_links(a, mcast6(group="ff05::695"))
    other.send(b"another group")
    assert stays_silent(node2)


@in_namespace
def test_every_kind_at_once_on_one_port() -> None:
    """Each beat comes in once by each link: none is lost to the socket of another."""
    a, b = namespace_pair(2)
    add_ipv6(a, 1), add_ipv6(b, 2)
    lines = (
        *UCAST_BOTH,
        BCAST,
        mcast(),
        mcast6(),
        ucast6("fd00::1"),
        ucast6("fd00::2"),
        LinkConfig("2", Media.BCAST, "eth1", "", PORT),
    )
    node1, node2 = opened_both(a, b, lines)
    everywhere = ["2", "all", "eth0>10.0.0.1", "eth0>fd00::1", "eth0@225.100.0.1", f"eth0@{GROUP6}"]
    for _ in range(20):
        node1.send(b"x")
        assert names(node2, 6) == everywhere
    until(lambda: not node1.drain())  # its own broadcasts came back to it
    node2.send(b"y")
    assert {
        d.link for d in receive_datagrams(node1, 6) if d.source in ("10.0.0.2", "10.0.1.2", "fd00::2", "fe80::2")
    } == {name.replace("10.0.0.1", "10.0.0.2").replace("fd00::1", "fd00::2") for name in everywhere}


@in_namespace
def test_a_port_of_broadcast_is_closed_to_unicast_of_strangers() -> None:
    """What no line names is counted, not handed up; with a ucast line beside it, the signature decides."""
    a, b = namespace_pair()
    node2 = open_links(b, BCAST, ucast("10.0.0.7"))
    send_datagram(a, b"x", "10.0.0.2")
    assert [d.link for d in receive_datagrams(node2)] == ["eth0>10.0.0.7"]
