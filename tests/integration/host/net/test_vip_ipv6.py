"""Test IPv6 addresses, Neighbor Discovery and address lifetimes against the real kernel.

The setup is that of test_vip.py: the local host has eth0 and the peer has p0. Duplicate address detection (DAD) is off,
so that link-local addresses are usable at once. Other addresses are added with `nodad`, as the agent does.
"""

from __future__ import annotations

import asyncio
import errno
import json
import socket
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.daemon.drivers.guard import AddressGateManager
from hbcore.daemon.monitors import host_facts
from hbcore.host import clock, sysctl
from hbcore.host.firewall.guard import Gate
from hbcore.host.firewall.guard import Guard as KernelGuard
from hbcore.host.neighbor import ndp
from hbcore.host.neighbor.probe import ProbeResult
from hbcore.host.net.vip import VipManager
from hbcore.host.netlink import rtnetlink
from hbcore.host.netlink.client import AddressEvent, NetlinkEvent
from hbcore.model.config import (
    SECOND,
    Address,
    ClusterConfig,
    GroupDef,
    GuardMode,
    LinkConfig,
    Media,
    Resource,
    Timing,
)
from hbcore.model.effects import RunOperation
from hbcore.model.events import OperationOutcome
from hbcore.model.heartbeat import InterfaceInfo
from tests.support.net import vip_testbed
from tests.support.net.guard_testbed import ruleset
from tests.support.net.vip_testbed import FOREIGN_MAC, Case, LocalHost, assert_probe_within, ip, set_sysctl
from tests.support.wait import async_until

pytestmark = pytest.mark.system

VIP, OTHER, LINK_LOCAL_VIP = "fd00:100::100", "fd00:100::101", "fe80::100"
BASE, PEER = "fd00:100::1", "fd00:100::2"
OFF_PREFIX = "2001:db8::100"  # no base address is in its prefix
CASES: dict[str, Case] = {}


def case(function: Case) -> Case:
    CASES[function.__name__] = function
    return function


def set_ipv6_sysctl(device: str, key: str, value: int, nsenter: Sequence[str] = ()) -> None:
    line = f"echo {value} > /proc/sys/net/ipv6/conf/{device}/{key}"
    subprocess.run([*nsenter, "sh", "-c", line], check=True)


def restart_without_dad(device: str, nsenter: list[str]) -> None:
    """Restart an interface with DAD off, so that its link-local address is usable at once."""
    set_ipv6_sysctl(device, "accept_dad", 0, nsenter)
    for state in ("down", "up"):
        subprocess.run([*nsenter, "ip", "link", "set", device, state], check=True)


def send_datagram(address: str, nsenter: list[str]) -> subprocess.Popen[bytes]:
    """Start a process that sends a datagram to an address, which makes its kernel send a neighbor solicitation."""
    body = f"import socket; socket.socket(10, 2).sendto(b'x', ('{address}', 7))"
    return subprocess.Popen([*nsenter, sys.executable, "-S", "-c", body])


@asynccontextmanager
async def ipv6_host(*, base: bool = True) -> AsyncIterator[LocalHost]:
    async with vip_testbed.local_host((VIP, OTHER, LINK_LOCAL_VIP, OFF_PREFIX, vip_testbed.VIP), __file__) as host:
        restart_without_dad("eth0", [])
        restart_without_dad("p0", host.peer.nsenter)
        settled = ("-6", "addr", "show", "scope", "link", "-tentative")
        await async_until(lambda: all("fe80" in run_ip(*settled) for run_ip in (ip, host.peer.ip)))
        host.peer.ip("addr", "replace", f"{vip_testbed.PEER_IP}/24", "dev", "p0")
        host.peer.ip("addr", "add", f"{PEER}/64", "dev", "p0", "nodad")
        if base:
            ip("addr", "add", f"{BASE}/64", "dev", "eth0", "nodad")
        host.arp.local_macs = (await host.addresses.read_interfaces()).macs
        yield host


def read_address_flags(device: str = "eth0") -> dict[str, set[str]]:
    """Return the global addresses of an interface, each with the flags that `ip` shows."""
    (link,) = json.loads(ip("-6", "-j", "addr", "show", "dev", device)) or [{}]
    return {
        f"{a['local']}/{a['prefixlen']}": {key for key, value in a.items() if value is True}
        for a in link.get("addr_info", ())
        if a["scope"] == "global"
    }


def read_lifetime_s(address: str, device: str = "eth0") -> int | None:
    """Return the remaining lifetime of an address, or None if it is absent."""
    (link,) = json.loads(ip("-j", "addr", "show", "dev", device))
    return next((int(a["valid_life_time"]) for a in link["addr_info"] if a.get("local") == address), None)


async def wait_for_expiry(address: str) -> None:
    await async_until(lambda: read_lifetime_s(address) is None)


def routes() -> list[str]:
    return [r["dst"] for r in json.loads(ip("-6", "-j", "route", "show", "dev", "eth0")) if r["dst"] != "fe80::/64"]


def ifindex(device: str = "eth0") -> int:
    return socket.if_nametoindex(device)


def source_for(address: str) -> str:
    with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as s:
        s.connect((address, 9))
        return str(s.getsockname()[0])


async def link_local(host: LocalHost) -> str:
    return next(
        a.ip for a in (await host.addresses.read_interfaces()).get_base_addresses("eth0") if a.ip.startswith("fe80:")
    )


# -- Addresses ---------------------------------------------------------------------------------------------------------


@case
async def add_and_remove_are_idempotent() -> None:
    async with ipv6_host() as host:
        vip = Address(VIP)
        assert await host.run_operation(vip, "look") == ("stopped", "address-absent")
        assert await host.run_operation(vip) == ("ok", "address-up")
        assert read_address_flags() == {f"{BASE}/64": {"nodad"}, f"{VIP}/64": {"nodad", "deprecated", "noprefixroute"}}
        assert read_lifetime_s(VIP) == 2**32 - 1
        assert await host.run_operation(vip, "look") == ("running", "address-present")
        assert await host.run_operation(vip) == ("ok", "address-adopted")
        assert await host.run_operation(vip, "down") == ("ok", "address-down")
        assert (list(read_address_flags()), routes()) == ([f"{BASE}/64"], ["fd00:100::/64"])
        assert await host.run_operation(vip, "down") == ("ok", "address-absent")


@case
async def address_is_usable_at_once_and_not_chosen_as_source() -> None:
    """A new address skips DAD, and outgoing connections still use the base address as their source."""
    async with ipv6_host() as host:
        set_ipv6_sysctl("eth0", "accept_dad", 1)
        server = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        server.bind(("::", 7))
        await host.run_operation(Address(VIP))
        assert "tentative" not in read_address_flags()[f"{VIP}/64"], "DAD would delay the address by a second or more"
        client = send_datagram(VIP, host.peer.nsenter)
        assert server.recvfrom(16)[0] == b"x"
        client.wait()
        assert source_for(PEER) == BASE
        ip("addr", "change", f"{VIP}/64", "dev", "eth0", "nodad", "preferred_lft", "forever")
        assert source_for(PEER) == VIP, "without `deprecated`, the kernel should prefer the VIP"


@case
async def add_fails_without_prefix_interface_or_ipv6_or_after_the_deadline() -> None:
    """An address is not added without a subnet or prefix, a usable interface or IPv6, or after its deadline."""
    async with ipv6_host(base=False) as host:
        assert await host.run_operation(Address(VIP)) == ("unready", "address-no-subnet")
        assert await host.run_operation(Address(VIP, 64, "eth9")) == ("unready", "address-no-device")
        assert await host.run_operation(Address(VIP, None, "eth0")) == ("unready", "address-no-prefix")
        late = await host.up(Address(VIP, 64, "eth0"), clock.now_ns() - 1)
        assert late[:2] == (OperationOutcome.LATE, "address-start-expired")
        set_ipv6_sysctl("eth0", "disable_ipv6", 1)
        assert await host.run_operation(Address(VIP, 64, "eth0")) == ("failed", "address-ipv6-off")
        assert await host.run_operation(Address(VIP, 64, "eth0"), "down") == ("ok", "address-absent")
        set_ipv6_sysctl("eth0", "disable_ipv6", 0)
        ip("link", "set", "eth0", "down")
        assert await host.run_operation(Address(VIP, 64, "eth0")) == ("unready", "address-device-down")
        assert read_address_flags() == {}


@case
async def misplaced_address_is_moved() -> None:
    """An address found with another prefix length or on another interface ends up only where it is configured."""
    async with ipv6_host() as host:
        ip("link", "add", "eth1", "type", "bridge")
        ip("link", "set", "eth1", "up")
        ip("addr", "add", f"{VIP}/128", "dev", "eth0", "nodad")
        ip("addr", "add", f"{VIP}/64", "dev", "eth1", "nodad")
        ip("addr", "add", f"{VIP}/128", "dev", "lo")  # used for load balancing; must be left alone
        assert await host.run_operation(Address(VIP)) == ("ok", "address-up")
        assert (set(read_address_flags()), read_address_flags("eth1")) == ({f"{VIP}/64", f"{BASE}/64"}, {})
        await host.run_operation(Address(VIP), "down")
        assert list(read_address_flags()) == [f"{BASE}/64"]
        assert f"{VIP}/128" in read_address_flags("lo")


@case
async def link_local_address_is_scoped_to_its_interface() -> None:
    """A link-local address is managed only on its own interface."""
    async with ipv6_host() as host:
        ip("link", "add", "eth1", "type", "bridge")
        ip("link", "set", "eth1", "up")
        ip("addr", "add", f"{LINK_LOCAL_VIP}/64", "dev", "eth1", "nodad")  # on another link, so a different address
        vip = Address(LINK_LOCAL_VIP, 64, "eth0")
        assert await host.run_operation(vip, "look") == ("stopped", "address-absent")
        assert await host.run_operation(vip) == ("ok", "address-up")
        assert await host.addresses.filter_present({LINK_LOCAL_VIP: "eth0"})
        assert await host.run_operation(vip, "down") == ("ok", "address-down")
        assert not await host.addresses.filter_present({LINK_LOCAL_VIP: "eth0"})
        assert LINK_LOCAL_VIP in ip("-6", "addr", "show", "dev", "eth1")


@case
async def dadfailed_address_counts_as_absent_and_is_replaced() -> None:
    """An address that was added by hand and failed DAD counts as absent, and adding it again fixes it."""
    async with ipv6_host() as host:
        host.peer.ip("addr", "add", f"{VIP}/64", "dev", "p0", "nodad")
        set_ipv6_sysctl("eth0", "accept_dad", 1)
        ip("addr", "add", f"{VIP}/64", "dev", "eth0")
        await async_until(lambda: "dadfailed" in read_address_flags().get(f"{VIP}/64", set()))
        assert await host.run_operation(Address(VIP), "look") == ("stopped", "address-absent")
        assert not await host.addresses.filter_present({VIP: ""})
        assert await host.run_operation(Address(VIP)) == ("ok", "address-up")
        assert "dadfailed" not in read_address_flags()[f"{VIP}/64"]
        assert await host.run_operation(Address(VIP), "look") == ("running", "address-present")
        assert await host.run_operation(Address(VIP), "down") == ("ok", "address-down")


@case
async def emergency_removal_by_pulse() -> None:
    async with ipv6_host() as host:
        for address in (VIP, OTHER):
            await host.run_operation(Address(address))
        sock = rtnetlink.open_socket()
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(ifindex(), VIP, 64)]) == [0]
        assert set(read_address_flags()) == {f"{OTHER}/64", f"{BASE}/64"}
        vip_testbed.assert_fast_removal(rtnetlink.InterfaceAddress(ifindex(), VIP, 64), "nodad")
        # Already absent.
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(ifindex(), VIP, 64)]) == [0]
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(9999, VIP, 64)]) == [0]
        set_ipv6_sysctl("eth0", "disable_ipv6", 1)
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(ifindex(), VIP, 64)]) == [0]
        sock.close()


@case
async def address_events_identify_own_removals() -> None:
    """The agent's own removals are recognized, although IPv6 events do not identify the requester."""
    async with ipv6_host() as host:
        events: list[NetlinkEvent] = []

        async def listen() -> None:
            async for batch in host.addresses.watch_events():
                events.extend(batch)

        def removals() -> list[tuple[str, bool]]:
            return [(r.ip, r.self_initiated) for r in events if isinstance(r, AddressEvent) and not r.added]

        listen_task = asyncio.create_task(listen())
        await async_until(lambda: bool(events))
        for address in (VIP, OTHER):
            await host.run_operation(Address(address))
        await async_until(lambda: {r.ip for r in events if isinstance(r, AddressEvent)} >= {VIP, OTHER})
        await host.run_operation(Address(VIP), "down")
        await async_until(lambda: removals() == [(VIP, True)])
        ip("addr", "del", f"{OTHER}/64", "dev", "eth0")
        await async_until(lambda: removals() == [(VIP, True), (OTHER, False)])
        await host.run_operation(Address(VIP))
        ip("addr", "del", f"{VIP}/64", "dev", "eth0")
        await async_until(lambda: removals()[2:] == [(VIP, False)])
        await host.run_operation(Address(VIP), "down")
        await host.up(Address(VIP), valid_s=1)
        await async_until(lambda: removals()[3:] == [(VIP, False)])  # the lifetime expired
        listen_task.cancel()
        with suppress(asyncio.CancelledError):
            await listen_task


# -- Address lifetimes -------------------------------------------------------------------------------------------------


def describe_address(address: str) -> list[str]:
    """Return the fields that `ip` shows for an address, except its lifetimes and the autojoin flag."""
    words = ip("-o", "addr", "show", "to", address).partition(" valid_lft")[0].split()
    return [word for word in words if word != "autojoin"]


@case
async def address_expires_unless_refreshed() -> None:
    """In both families, a refresh changes only the lifetime and never restores an expired address."""
    async with ipv6_host() as host:
        host.add_base_address()
        sock = rtnetlink.open_socket()
        vips = {Address(vip_testbed.VIP): 24, Address(VIP): 64, Address(OFF_PREFIX, 64, "eth0"): 64}

        def refresh(valid_s: int = 2) -> set[int]:
            addresses = [rtnetlink.InterfaceAddress(ifindex(), vip.ip, prefix) for vip, prefix in vips.items()]
            return set(rtnetlink.refresh_addresses(sock, addresses, valid_s))

        started = time.monotonic()
        for vip in vips:
            assert (await host.up(vip, valid_s=3))[1] == "address-up"
        before = [describe_address(vip.ip) for vip in vips]
        while time.monotonic() < started + 4.5:  # beyond the initial lifetime
            assert refresh(20) == {0}
            await asyncio.sleep(0.5)
        assert [describe_address(vip.ip) for vip in vips] == before
        assert {read_lifetime_s(vip.ip) for vip in vips} <= set(range(4, 21))
        assert set(routes()) == {"fd00:100::/64", "2001:db8::/64"}
        last = time.monotonic()
        assert refresh(1) == {0}
        for vip in vips:
            await wait_for_expiry(vip.ip)
            assert time.monotonic() - last > 0.9
        assert "fd00:100::/64" in routes()
        assert refresh() == {errno.EADDRNOTAVAIL}
        assert [read_lifetime_s(vip.ip) for vip in vips] == [None] * 3

        # as other tools add it: permanent, sharing the prefix route
        ip("addr", "add", f"{VIP}/64", "dev", "eth0", "nodad")
        assert rtnetlink.refresh_addresses(sock, [rtnetlink.InterfaceAddress(ifindex(), VIP, 64)], 2) == [0]
        assert read_lifetime_s(VIP) == 2**32 - 1 and "expires" not in ip("-6", "route", "show", "fd00:100::/64")
        assert rtnetlink.refresh_addresses(sock, [rtnetlink.InterfaceAddress(9999, VIP, 64)], 2) == [
            errno.EADDRNOTAVAIL
        ]
        assert rtnetlink.refresh_addresses(sock, [rtnetlink.InterfaceAddress(9999, vip_testbed.VIP, 24)], 2) == [
            errno.EADDRNOTAVAIL
        ]
        sock.close()


@case
async def plain_replace_would_recreate_a_missing_address() -> None:
    """A plain replace adds a missing address, which is why `rtnetlink.refresh_addresses` sets IFA_F_MCAUTOJOIN."""
    async with ipv6_host():
        for address in (f"{vip_testbed.VIP}/24", f"{VIP}/64"):
            ip("addr", "change", address, "dev", "eth0", "valid_lft", "5", "preferred_lft", "0")  # REPLACE, no CREATE
            assert read_lifetime_s(address.partition("/")[0]) is not None


@case
async def refresh_is_fast() -> None:
    async with ipv6_host() as host:
        host.add_base_address()
        sock = rtnetlink.open_socket()
        for vip, prefix in ((vip_testbed.VIP, 24), (VIP, 64)):
            await host.up(Address(vip), valid_s=5)
            durations = []
            for _ in range(200):
                started = time.perf_counter()
                assert rtnetlink.refresh_addresses(sock, [rtnetlink.InterfaceAddress(ifindex(), vip, prefix)], 5) == [0]
                durations.append((time.perf_counter() - started) * 1000)
            print(f"refresh of {vip}: median {sorted(durations)[100]:.3f} ms, worst {max(durations):.3f} ms")
            assert sorted(durations)[100] < 2
        sock.close()


@case
async def expiry_of_a_primary_address_keeps_its_secondaries() -> None:
    """An IPv4 primary address expires without removing its secondaries, although promote_secondaries was 0.

    The daemon may be gone when the kernel removes the address, so the sysctl must be set when it is added.
    """
    async with ipv6_host() as host:
        for key in ("all", "eth0"):
            set_sysctl(key, "promote_secondaries", 0)
        await host.up(Address(vip_testbed.VIP, 24, "eth0"), valid_s=1)
        host.add_base_address()
        await wait_for_expiry(vip_testbed.VIP)
        assert read_lifetime_s(vip_testbed.BASE_IP) is not None
        assert sysctl.get_effective("eth0", "promote_secondaries") == 1


@case
async def adopted_address_gets_the_requested_lifetime() -> None:
    """An existing address gets the requested lifetime, and a shared prefix route never expires."""
    async with ipv6_host() as host:
        host.add_base_address()
        for vip in (Address(vip_testbed.VIP), Address(VIP), Address(OFF_PREFIX, 64, "eth0")):
            for valid_s, expires in ((None, False), (9, True), (5, True), (None, False), (5, True)):
                assert (await host.up(vip, valid_s=valid_s))[0] is OperationOutcome.OK
                remaining = read_lifetime_s(vip.ip)
                assert remaining is not None and (remaining <= (valid_s or 0)) is expires, (vip, valid_s, remaining)
                if vip.ip == OFF_PREFIX:  # its own prefix route expires with it
                    (route,) = json.loads(ip("-6", "-j", "route", "show", "2001:db8::/64"))
                    assert route.get("expires", 0) in range(*((valid_s - 3, valid_s + 1) if valid_s else (0, 1))), route
            assert "expires" not in ip("-6", "route", "show", "fd00:100::/64")
            await host.run_operation(vip, "down")
            assert "fd00:100::/64" in routes()


@case
async def runner_applies_the_groups_address_lifetime() -> None:
    """The runner adds an address with the lifetime given for its group."""
    async with ipv6_host() as host:
        runner = host.make_runner()
        vip = Resource(VIP, "address", "IPv6addr", address=Address(VIP, 64, "eth0"))
        outcomes = []
        for operation in ("status", "start", "status", "stop", "status"):
            (result,) = await runner.run_addresses([RunOperation(1, "web", vip, operation, SECOND)], {"web": 7})
            outcomes.append((result.outcome.value, result.detail))
            if operation == "start":
                assert read_lifetime_s(VIP) in range(4, 8)
        assert outcomes == [
            ("stopped", f"{VIP} is not present"),
            ("ok", f"{VIP}/64 eth0"),
            ("running", f"{VIP}/64 eth0"),
            ("ok", f"{VIP} was removed"),
            ("stopped", f"{VIP} is not present"),
        ]


@case
async def stale_gate_of_a_link_local_address_is_removed() -> None:
    """Stale gates are removed even for a link-local address, which is scoped to its interface."""
    async with ipv6_host() as host:
        vip = Address(LINK_LOCAL_VIP, 64, "eth0")
        web = GroupDef(
            "web", ("a", "b"), (Resource(LINK_LOCAL_VIP, "address", "IPv6addr", address=vip),), exclusive=False
        )
        definitions = [web]
        gates = AddressGateManager(Timing(), lambda: tuple(definitions), lambda ips: None)
        gates.on_guard_status("")
        addresses = VipManager(host.netlink, [LINK_LOCAL_VIP], gates=gates)
        assert (await addresses.add([(vip, 0, None)]))[0][0] is OperationOutcome.OK and gates.is_silenced(
            LINK_LOCAL_VIP
        )
        await addresses.remove_stale_gates([vip])
        assert LINK_LOCAL_VIP in ruleset(), "a present address must stay gated"
        definitions[0] = replace(web, guard=GuardMode.OFF)
        await addresses.remove_stale_gates([vip])
        assert LINK_LOCAL_VIP not in ruleset(), "a gate that nothing would open must be removed"
        definitions[0] = web
        assert gates.install_gates([LINK_LOCAL_VIP]) == "" and LINK_LOCAL_VIP in ruleset()
        ip("addr", "del", f"{LINK_LOCAL_VIP}/64", "dev", "eth0")
        await addresses.remove_stale_gates([vip])
        assert LINK_LOCAL_VIP not in ruleset()
        gates.close()


# -- Host facts for the engine -----------------------------------------------------------------------------------------


def make_config(*addresses: Address, pings: tuple[str, ...] = ()) -> ClusterConfig:
    resources = tuple(Resource(a.ip, "address", "IPv6addr", address=a) for a in addresses)
    group = GroupDef(addresses[0].ip, ("node1", "node2"), resources)
    link = LinkConfig("eth0", Media.MCAST, "eth0", "225.0.0.1", 694)
    return ClusterConfig("test", ("node1", "node2"), (link,), pings, (group,))


async def gather_facts(host: LocalHost, address: Address, pings: tuple[str, ...] = ()) -> host_facts.HostNetworkFacts:
    cluster = make_config(address, pings=pings)
    return host_facts.gather(cluster, cluster.groups, await host.addresses.read_interfaces(), Path("/nowhere"))


@case
async def facts_name_the_interface_of_each_address() -> None:
    async with ipv6_host() as host:
        ip("link", "add", "back0", "type", "veth", "peer", "name", "back1")
        ip("link", "set", "back0", "up")
        ip("addr", "add", "10.7.0.1/24", "dev", "back0")
        cluster = make_config(Address(VIP), Address("10.7.0.100"))
        facts = host_facts.gather(cluster, cluster.groups, await host.addresses.read_interfaces(), Path("/nowhere"))
        (group,) = facts.event.groups
        assert (group.device_of(VIP), group.device_of("10.7.0.100")) == ("eth0", "back0")


@case
async def facts_report_disabled_ipv6_only_for_an_ipv6_address() -> None:
    async with ipv6_host() as host:

        async def find_problem(address: Address) -> str:
            return (await gather_facts(host, address)).event.groups[0].problem

        ip("addr", "flush", "dev", "eth0")
        assert await find_problem(Address(VIP, 64, "eth0")) == ""
        set_ipv6_sysctl("eth0", "disable_ipv6", 1)
        assert await find_problem(Address(VIP, 64, "eth0")) == "address-ipv6-off"
        assert await find_problem(Address("10.7.0.100", 24, "eth0")) == ""


@case
async def facts_list_source_address_and_ping_target() -> None:
    """Host facts give the interface, source address and ping target of a group with an IPv6 address."""
    async with ipv6_host() as host:
        local_source = await link_local(host)
        (link,) = json.loads(ip("-j", "link", "show", "eth0"))
        mac = bytes.fromhex(link["address"].replace(":", ""))
        assert (await host.addresses.read_interfaces()).list_service_interfaces([Address(VIP)], ["eth0"]) == (
            InterfaceInfo(mac, BASE),
        )

        facts = await gather_facts(host, Address(VIP))
        (group,) = facts.event.groups
        assert (group.device, group.source, group.ping_target, group.problem) == ("eth0", BASE, "", "")
        assert facts.local_ips == {"eth0": (BASE, local_source)}
        assert [(p.ip, p.prefix, p.ifindex) for p in facts.placements] == [(VIP, 64, ifindex())]

        host.add_base_address()  # with IPv4 on the same interface, peer probes and connectivity checks use IPv4
        assert (await host.addresses.read_interfaces()).list_service_interfaces(
            [Address(VIP), Address(vip_testbed.VIP)], ["eth0"]
        ) == (InterfaceInfo(mac, vip_testbed.BASE_IP),)
        pings = ("10.9.9.9", "192.168.100.254")
        for address, source in ((Address(VIP), BASE), (Address(OFF_PREFIX, 64, "eth0"), local_source)):
            facts = await gather_facts(host, address, pings=pings)
            (group,) = facts.event.groups
            assert (group.source, group.ping_target) == (source, "192.168.100.254")
        assert facts.local_ips == {"eth0": (vip_testbed.BASE_IP, BASE, local_source)}
        ip("route", "add", "default", "via", "192.168.100.253")
        (group,) = (await gather_facts(host, Address(VIP))).event.groups
        assert group.ping_target == "192.168.100.253"


@case
async def connectivity_check_does_not_depend_on_the_vip_prefix() -> None:
    async with ipv6_host() as host:
        host.add_base_address()
        host_routes = Address(vip_testbed.VIP, 32, "eth0"), Address(vip_testbed.VIP, 32), Address(VIP, 128, "eth0")
        vips = (*host_routes, Address("203.0.113.9", 29, "eth0"), Address(OFF_PREFIX, 128, "eth0"))

        async def ping_targets(*pings: str) -> set[str]:
            return {(await gather_facts(host, vip, pings)).event.groups[0].ping_target for vip in vips}

        assert await ping_targets("10.9.9.9") == {""}
        for ping in ("192.168.100.254", "fd00:100::254"):
            assert await ping_targets("10.9.9.9", ping) == {ping}
        for gateway in ("192.168.100.253", "172.31.1.1"):
            ip("route", "replace", "default", "via", gateway, "dev", "eth0", "onlink")
            assert await ping_targets("10.9.9.9") == {gateway}


@case
async def stale_gate_of_an_unconfigured_address_is_removed_at_startup() -> None:
    async with ipv6_host() as host:
        restored = KernelGuard()
        assert restored.install_gates([Gate(OFF_PREFIX), Gate("203.0.113.9")]) == ""
        gates = AddressGateManager(Timing(), tuple, lambda ips: None)
        await VipManager(host.netlink, [], gates=gates).remove_stale_gates([])
        assert "hbcore" not in ruleset()
        gates.close()
        restored.close()


@case
async def neighbors_of_both_families_are_listed() -> None:
    async with ipv6_host() as host:
        for address in (PEER, vip_testbed.PEER_IP):
            ip("neigh", "replace", address, "lladdr", host.peer.mac.hex(":"), "dev", "eth0", "nud", "stale")
        assert [n.ip for n in await host.addresses.list_neighbors("eth0")] == [vip_testbed.PEER_IP, PEER]
        assert [n.ip for n in await host.addresses.list_neighbors("eth0", 1)] == [vip_testbed.PEER_IP]


# -- Neighbor Discovery ------------------------------------------------------------------------------------------------


@case
async def probe_gets_confirmed_replies_from_a_live_peer() -> None:
    """A probe works from the base and link-local addresses together, from either alone, and without a source."""
    async with ipv6_host() as host:
        host.peer.ip("addr", "add", f"{VIP}/64", "dev", "p0", "nodad")
        mac, local_source = host.peer.mac, await link_local(host)

        async def probe(source: str, others: tuple[str, ...]) -> ProbeResult:
            result = await host.arp.probe("eth0", [VIP, PEER, OTHER], source, confirm_macs=[mac], other_sources=others)
            assert (result.error, result.replies[OTHER]) == ("", [])
            for target in (VIP, PEER):
                (reply,) = result.replies[target]
                assert (reply.mac, reply.confirmed) == (mac, True), (source, others)
                assert result.started_ns <= reply.at_ns <= result.ended_ns
            return result

        for source, others in ((BASE, (BASE, local_source)), (local_source, (local_source,)), (BASE, ()), ("", ())):
            await assert_probe_within(190, partial(probe, source, others))
        (foreign,) = (await host.arp.probe("eth0", [VIP], BASE)).replies[VIP]
        assert (foreign.mac, foreign.confirmed) == (mac, False)


@case
async def unanswered_probe_ends_in_95_ms_with_arp_and_ndp_in_parallel() -> None:
    async with ipv6_host() as host:
        host.add_base_address()
        local_source = tuple(a.ip for a in (await host.addresses.read_interfaces()).get_base_addresses("eth0"))

        async def probe() -> ProbeResult:
            result = await host.arp.probe(
                "eth0", [VIP, vip_testbed.VIP], vip_testbed.BASE_IP, other_sources=local_source
            )
            assert result.replies == {VIP: [], vip_testbed.VIP: []}
            assert result.error == ""
            return result

        await assert_probe_within(115, probe)
        host.peer.ip("addr", "add", f"{VIP}/64", "dev", "p0", "nodad")
        host.peer.ip("addr", "add", f"{vip_testbed.VIP}/24", "dev", "p0")
        for source in (vip_testbed.BASE_IP, BASE):  # whichever family the group's first address has
            result = await host.arp.probe(
                "eth0", [VIP, vip_testbed.VIP], source, confirm_macs=[host.peer.mac], other_sources=local_source
            )
            assert {ip: [a.confirmed for a in replies] for ip, replies in result.replies.items()} == {
                VIP: [True],
                vip_testbed.VIP: [True],
            }


@case
async def proxy_reply_for_a_dead_host_is_not_confirmed() -> None:
    """A switch answers multicast solicitations with the dead host's MAC, but unicast ones get no reply."""
    async with ipv6_host() as host:
        dead_mac, local_source = bytes.fromhex(FOREIGN_MAC.replace(":", "")), await link_local(host)
        for source, others in ((BASE, (BASE, local_source)), (BASE, ()), ("", ())):
            async with host.peer.spawn("suppress", VIP, FOREIGN_MAC):
                result = await host.arp.probe("eth0", [VIP], source, confirm_macs=[dead_mac], other_sources=others)
            (reply,) = result.replies[VIP]
            assert (reply.mac, reply.confirmed) == (dead_mac, False), (source, others)


@case
async def replies_from_local_interfaces_are_ignored() -> None:
    """A reply from a second local interface on the same network is ignored."""
    async with ipv6_host() as host:
        host.arp.local_macs = frozenset()
        host.peer.add_second_link()
        set_ipv6_sysctl("eth1", "accept_dad", 0)
        ip("addr", "add", f"{VIP}/128", "dev", "eth1", "nodad")
        assert len((await host.arp.probe("eth0", [VIP], BASE)).replies[VIP]) == 1  # the host answers its own probe
        host.arp.local_macs = (await host.addresses.read_interfaces()).macs
        assert (await host.arp.probe("eth0", [VIP], BASE)).replies[VIP] == []


@case
async def probe_reports_send_errors() -> None:
    """A probe reports an error if its interface is down or missing."""
    async with ipv6_host() as host:
        ip("link", "set", "eth0", "down")
        assert (await host.arp.probe("eth0", [VIP], BASE)).error == "ENETDOWN"
        assert (await host.arp.probe("eth9", [VIP], BASE)).error == "ENODEV"


@case
async def advertisements_follow_the_schedule_and_update_the_peer() -> None:
    """Unsolicited advertisements update the peer's cache, follow the schedule, and go to all nodes."""
    async with ipv6_host() as host:
        set_ipv6_sysctl("eth0", "forwarding", 1)
        await vip_testbed.assert_peer_cache_updated(host, VIP)
        frames = await vip_testbed.assert_announce_schedule(host, VIP)
        assert {(f["op"], f["to"], f["target"]) for f in frames} == {(2, "33:33:00:00:00:01", "ff02::1")}
        assert {f["flags"] for f in frames} == {"a0"}, "expected the override and router flags"
        assert len(frames) <= 5, frames


@case
async def announcements_stop_when_the_address_is_removed() -> None:
    async with ipv6_host() as host:

        async def remove_by_agent() -> None:
            await host.run_operation(Address(VIP), "down")

        async def remove_externally() -> None:
            ip("addr", "del", f"{VIP}/64", "dev", "eth0")

        for remove in (remove_by_agent, remove_externally):
            assert {f["flags"] for f in await vip_testbed.assert_silent_after_removal(host, VIP, remove)} == {"20"}


def has_joined_solicited_node_group() -> bool:
    return "ff02::1:ff00:100" in ip("-6", "maddr", "show", "dev", "eth0")


@case
async def foreign_ndp_traffic_for_watched_addresses_is_reported() -> None:
    """Other hosts' advertisements and solicitations are reported. Watching joins the solicited-node group."""
    async with ipv6_host() as host:
        assert not has_joined_solicited_node_group()
        host.arp.watch({"eth0": [VIP, OTHER]})
        assert has_joined_solicited_node_group()
        await vip_testbed.assert_reports_rate_limited(host, VIP)
        client = send_datagram(OTHER, host.peer.nsenter)
        await async_until(lambda: bool(host.observed))
        client.wait()
        assert {(s.ip, s.mac, s.kind) for s in host.observed} == {(OTHER, host.peer.mac, "question")}
        host.observed.clear()
        async with host.peer.spawn("ask", OTHER, PEER, vip_testbed.PROBE_MARK.decode()):
            await async_until(lambda: (OTHER, host.peer.mac, "probe") in [(s.ip, s.mac, s.kind) for s in host.observed])
        host.observed.clear()
        set_ipv6_sysctl("p0", "accept_dad", 1, host.peer.nsenter)  # so that the peer sends a DAD solicitation
        host.peer.ip("addr", "add", f"{VIP}/64", "dev", "p0")
        await async_until(lambda: (VIP, "question") in [(s.ip, s.kind) for s in host.observed])
        host.arp.watch({})
        assert not has_joined_solicited_node_group()


@pytest.mark.needs("ip", "unshare", "nsenter", "nft")
@pytest.mark.parametrize("name", sorted(CASES))
def test_ipv6_vips(name: str) -> None:
    vip_testbed.run_case(__file__, name)


# -- Entry point in the namespace --------------------------------------------------------------------------------------


def run_peer_role(role: str, *args: str) -> None:
    """Act as the peer in one of the roles "ask", "listen", "say" and "suppress"."""
    if role == "ask":
        asyncio.run(vip_testbed.probe_forever(*args))
    sock = vip_testbed.open_packet_socket(ndp.ETHERTYPE)
    if role == "listen":
        vip_testbed.print_frames(sock, ndp.parse_frame)
        return
    mac = bytes.fromhex(args[1].replace(":", ""))
    if role == "say":
        for _ in range(int(args[2])):
            sock.send(ndp.build_announcements(mac, args[0])[0])
        print("sent", flush=True)
    elif role == "suppress":
        while True:
            frame, _ = sock.recvfrom(128)
            packet = ndp.parse_frame(frame)
            if packet is not None and (packet.op, packet.target_ip) == (1, args[0]) and frame[:2] == b"\x33\x33":
                sock.send(
                    ndp.build_advertisement(mac, args[0], packet.sender_ip if packet.sender_ip != "::" else "ff02::1")
                )
    time.sleep(30)


if __name__ == "__main__":
    if sys.argv[1] in CASES:
        asyncio.run(asyncio.wait_for(CASES[sys.argv[1]](), 100))
    else:
        run_peer_role(*sys.argv[1:])
