"""Test `NetlinkDumper` by comparing its results with those of pyroute2."""

from __future__ import annotations

import asyncio
import errno
import struct
from contextlib import closing
from typing import Any

import pytest
from pyroute2 import IPRoute

from hbcore.host.netlink import codec, dump
from hbcore.host.netlink.dump import NetlinkDumper
from hbcore.host.vip_placement import HostAddress, HostInterface
from tests.support.net.netns import in_namespace, ip


async def _dump() -> tuple[list[HostInterface], list[HostAddress]]:
    dumper = NetlinkDumper()
    try:
        return await dumper.list_interfaces(), await dumper.list_addresses()
    finally:
        dumper.close()


def _get_attr(message: Any, name: str) -> Any:
    return message.get_attr(name)


@in_namespace
def test_interfaces_and_addresses_match_pyroute2() -> None:
    ip("link add br0 type bridge")
    ip("link add eth0 type veth peer name eth1")
    ip("link set eth0 master br0")
    ip("address add 10.1.2.3/24 dev br0 label br0:7")
    ip("address add 10.1.2.4/24 dev br0 valid_lft 60 preferred_lft 60")
    ip("address add fd00::7/64 dev br0 nodad")
    links, addresses = asyncio.run(_dump())
    with IPRoute() as kernel:
        expected_links = {
            (
                entry["index"],
                _get_attr(entry, "IFLA_IFNAME"),
                bytes.fromhex(_get_attr(entry, "IFLA_ADDRESS").replace(":", "")),
                _get_attr(entry, "IFLA_MASTER") or 0,
            )
            for entry in kernel.get_links()
        }
        assert {(entry.index, entry.name, entry.mac, entry.master_index) for entry in links} == expected_links
        expected_addresses = {
            (entry["index"], _get_attr(entry, "IFA_LOCAL") or _get_attr(entry, "IFA_ADDRESS"), entry["prefixlen"])
            for entry in kernel.get_addr()
        }
        assert {(entry.ifindex, entry.ip, entry.prefix) for entry in addresses} == expected_addresses
    assert {entry.ip: (entry.label, entry.expires) for entry in addresses if entry.prefix == 24} == {
        "10.1.2.3": ("br0:7", False),
        "10.1.2.4": ("br0", True),
    }


async def test_dump_that_the_kernel_ends_with_an_error_raises() -> None:
    """The kernel accepts a dump of an unknown namespace (IFLA_TARGET_NETNSID), and reports EINVAL in NLMSG_DONE."""
    request = bytes(16) + codec.pack_attribute(46, struct.pack("=i", 2**31 - 1))
    with closing(NetlinkDumper()) as dumper:
        with pytest.raises(OSError) as raised:
            await dumper._dump(dump._GET_LINK, request, dump.NEW_LINK)
        assert raised.value.errno == errno.EINVAL
        assert await dumper.list_interfaces()
