"""What we read from the kernel is what pyroute2 reads from it."""

from __future__ import annotations

import asyncio
from typing import Any

from pyroute2 import IPRoute

from hbcore.host.net.vip_placement import HostAddress, HostInterface
from hbcore.host.netlink.dump import NetlinkDumper
from tests.support.net.netns import in_namespace, ip


async def _ours() -> tuple[list[HostInterface], list[HostAddress]]:
    dumps = NetlinkDumper()
    try:
        return await dumps.list_interfaces(), await dumps.list_addresses()
    finally:
        dumps.close()


def _told(message: Any, name: str) -> Any:
    return message.get_attr(name)


@in_namespace
def test_links_and_addresses_are_those_that_pyroute2_finds() -> None:
    ip("link add br0 type bridge")
    ip("link add eth0 type veth peer name eth1")
    ip("link set eth0 master br0")
    ip("address add 10.1.2.3/24 dev br0 label br0:7")
    ip("address add 10.1.2.4/24 dev br0 valid_lft 60 preferred_lft 60")
    ip("address add fd00::7/64 dev br0 nodad")
    links, addresses = asyncio.run(_ours())
    with IPRoute() as kernel:
        theirs = {
            (
                one["index"],
                _told(one, "IFLA_IFNAME"),
                bytes.fromhex(_told(one, "IFLA_ADDRESS").replace(":", "")),
                _told(one, "IFLA_MASTER") or 0,
            )
            for one in kernel.get_links()
        }
        assert {(one.index, one.name, one.mac, one.master_index) for one in links} == theirs
        found = {
            (one["index"], _told(one, "IFA_LOCAL") or _told(one, "IFA_ADDRESS"), one["prefixlen"])
            for one in kernel.get_addr()
        }
        assert {(one.ifindex, one.ip, one.prefix) for one in addresses} == found
    assert {one.ip: (one.label, one.expires) for one in addresses if one.prefix == 24} == {
        "10.1.2.3": ("br0:7", False),
        "10.1.2.4": ("br0", True),
    }
