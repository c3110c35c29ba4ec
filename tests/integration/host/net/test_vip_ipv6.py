"""IPv6 addresses, Neighbour Discovery and addresses with an end against the real kernel: as test_vip.py does it.

Our host has eth0, the peer has p0 at the other end. No link-local address is asked for first (accept_dad 0), so that
all is there at once; ours are added as the agent adds them.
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

from hbcore.daemon.drivers.guard import GateManager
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
    Weight,
)
from hbcore.model.effects import RunOperation
from hbcore.model.events import OperationOutcome
from hbcore.model.heartbeat import InterfaceInfo
from tests.support.net import vip_testbed
from tests.support.net.guard_testbed import ruleset
from tests.support.net.vip_testbed import FOREIGN_MAC, Case, LocalHost, assert_probe_within, ip, set_sysctl
from tests.support.wait import async_until

pytestmark = pytest.mark.system

VIP, OTHER, LOCAL = "fd00:100::100", "fd00:100::101", "fe80::100"
BASE, PEER = "fd00:100::1", "fd00:100::2"
FAR = "2001:db8::100"  # no address of ours is in its prefix
CASES: dict[str, Case] = {}


def case(function: Case) -> Case:
    CASES[function.__name__] = function
    return function


def put6(device: str, key: str, value: int, inside: Sequence[str] = ()) -> None:
    line = f"echo {value} > /proc/sys/net/ipv6/conf/{device}/{key}"
    subprocess.run([*inside, "sh", "-c", line], check=True)


def wake(device: str, inside: list[str]) -> None:
    """Its link-local address is there at once."""
    put6(device, "accept_dad", 0, inside)
    for state in ("down", "up"):
        subprocess.run([*inside, "ip", "link", "set", device, state], check=True)


def send(address: str, inside: list[str]) -> subprocess.Popen[bytes]:
    """Has a kernel ask for an address, as any client would, and send it an "x"."""
    body = f"import socket; socket.socket(10, 2).sendto(b'x', ('{address}', 7))"
    return subprocess.Popen([*inside, sys.executable, "-S", "-c", body])


@asynccontextmanager
async def host(*, base: bool = True) -> AsyncIterator[LocalHost]:
    async with vip_testbed.local_host((VIP, OTHER, LOCAL, FAR, vip_testbed.VIP), __file__) as here:
        wake("eth0", [])
        wake("p0", here.peer.nsenter)
        settled = ("-6", "addr", "show", "scope", "link", "-tentative")
        await async_until(lambda: all("fe80" in shown(*settled) for shown in (ip, here.peer.ip)))
        here.peer.ip("addr", "replace", f"{vip_testbed.PEER_IP}/24", "dev", "p0")
        here.peer.ip("addr", "add", f"{PEER}/64", "dev", "p0", "nodad")
        if base:
            ip("addr", "add", f"{BASE}/64", "dev", "eth0", "nodad")
        here.arp.local_macs = (await here.addresses.read_interfaces()).macs
        yield here


def have(device: str = "eth0") -> dict[str, set[str]]:
    """The global addresses of a device with what `ip` says of them."""
    (link,) = json.loads(ip("-6", "-j", "addr", "show", "dev", device)) or [{}]
    return {
        f"{a['local']}/{a['prefixlen']}": {key for key, value in a.items() if value is True}
        for a in link.get("addr_info", ())
        if a["scope"] == "global"
    }


def lives(address: str, device: str = "eth0") -> int | None:
    """The seconds an address has left; None where it is not there."""
    (link,) = json.loads(ip("-j", "addr", "show", "dev", device))
    return next((int(a["valid_life_time"]) for a in link["addr_info"] if a.get("local") == address), None)


async def ended(address: str) -> None:
    await async_until(lambda: lives(address) is None)


def routes() -> list[str]:
    return [r["dst"] for r in json.loads(ip("-6", "-j", "route", "show", "dev", "eth0")) if r["dst"] != "fe80::/64"]


def index(device: str = "eth0") -> int:
    return socket.if_nametoindex(device)


def source_for(address: str) -> str:
    with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as s:
        s.connect((address, 9))
        return str(s.getsockname()[0])


async def link_local(here: LocalHost) -> str:
    return next(
        a.ip for a in (await here.addresses.read_interfaces()).get_base_addresses("eth0") if a.ip.startswith("fe80:")
    )


# --- addresses -----------------------------------------------------------------------------------------------------


@case
async def add_and_remove_are_idempotent() -> None:
    async with host() as here:
        vip = Address(VIP)
        assert await here.run_operation(vip, "look") == ("stopped", "address-absent")
        assert await here.run_operation(vip) == ("ok", "address-up")
        assert have() == {f"{BASE}/64": {"nodad"}, f"{VIP}/64": {"nodad", "deprecated", "noprefixroute"}}
        assert lives(VIP) == 2**32 - 1
        assert await here.run_operation(vip, "look") == ("running", "address-present")
        assert await here.run_operation(vip) == ("ok", "address-adopted")
        assert await here.run_operation(vip, "down") == ("ok", "address-down")
        assert (list(have()), routes()) == ([f"{BASE}/64"], ["fd00:100::/64"])
        assert await here.run_operation(vip, "down") == ("ok", "address-absent")


@case
async def it_serves_at_once_and_is_nobodys_source() -> None:
    """No second of duplicate address detection; and this node's own connections keep coming from its base address."""
    async with host() as here:
        put6("eth0", "accept_dad", 1)
        server = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        server.bind(("::", 7))
        await here.run_operation(Address(VIP))
        assert "tentative" not in have()[f"{VIP}/64"], "it would be for a second and more"
        asking = send(VIP, here.peer.nsenter)
        assert server.recvfrom(16)[0] == b"x"
        asking.wait()
        assert source_for(PEER) == BASE
        ip("addr", "change", f"{VIP}/64", "dev", "eth0", "nodad", "preferred_lft", "forever")
        assert source_for(PEER) == VIP, "the kernel does not do what `deprecated` is for"


@case
async def refusals() -> None:
    async with host(base=False) as here:
        assert await here.run_operation(Address(VIP)) == ("unready", "address-no-subnet")
        assert await here.run_operation(Address(VIP, 64, "eth9")) == ("unready", "address-no-device")
        assert await here.run_operation(Address(VIP, None, "eth0")) == ("unready", "address-no-prefix")
        late = await here.up(Address(VIP, 64, "eth0"), clock.now_ns() - 1)
        assert late[:2] == (OperationOutcome.LATE, "address-late")
        put6("eth0", "disable_ipv6", 1)
        assert await here.run_operation(Address(VIP, 64, "eth0")) == ("failed", "address-ipv6-off")
        assert await here.run_operation(Address(VIP, 64, "eth0"), "down") == ("ok", "address-absent")
        put6("eth0", "disable_ipv6", 0)
        ip("link", "set", "eth0", "down")
        assert await here.run_operation(Address(VIP, 64, "eth0")) == ("unready", "address-device-down")
        assert have() == {}


@case
async def one_place_only() -> None:
    """Found with another length or on another card, it ends up where it belongs, once."""
    async with host() as here:
        ip("link", "add", "eth1", "type", "bridge")
        ip("link", "set", "eth1", "up")
        ip("addr", "add", f"{VIP}/128", "dev", "eth0", "nodad")
        ip("addr", "add", f"{VIP}/64", "dev", "eth1", "nodad")
        ip("addr", "add", f"{VIP}/128", "dev", "lo")  # a director's: not ours to touch
        assert await here.run_operation(Address(VIP)) == ("ok", "address-up")
        assert (set(have()), have("eth1")) == ({f"{VIP}/64", f"{BASE}/64"}, {})
        await here.run_operation(Address(VIP), "down")
        assert list(have()) == [f"{BASE}/64"]
        assert f"{VIP}/128" in have("lo")


@case
async def a_link_local_one_is_of_its_card_alone() -> None:
    async with host() as here:
        ip("link", "add", "eth1", "type", "bridge")
        ip("link", "set", "eth1", "up")
        ip("addr", "add", f"{LOCAL}/64", "dev", "eth1", "nodad")  # another machine's in all but name
        vip = Address(LOCAL, 64, "eth0")
        assert await here.run_operation(vip, "look") == ("stopped", "address-absent")
        assert await here.run_operation(vip) == ("ok", "address-up")
        assert await here.addresses.filter_present({LOCAL: "eth0"})
        assert await here.run_operation(vip, "down") == ("ok", "address-down")
        assert not await here.addresses.filter_present({LOCAL: "eth0"})
        assert LOCAL in ip("-6", "addr", "show", "dev", "eth1")


@case
async def one_the_kernel_refused_is_not_there_and_is_mended() -> None:
    """Somebody added it by hand while the peer had it: it answers nobody, until it is added as we add it."""
    async with host() as here:
        here.peer.ip("addr", "add", f"{VIP}/64", "dev", "p0", "nodad")
        put6("eth0", "accept_dad", 1)
        ip("addr", "add", f"{VIP}/64", "dev", "eth0")
        await async_until(lambda: "dadfailed" in have().get(f"{VIP}/64", set()))
        assert await here.run_operation(Address(VIP), "look") == ("stopped", "address-absent")
        assert not await here.addresses.filter_present({VIP: ""})
        assert await here.run_operation(Address(VIP)) == ("ok", "address-up")
        assert "dadfailed" not in have()[f"{VIP}/64"]
        assert await here.run_operation(Address(VIP), "look") == ("running", "address-present")
        assert await here.run_operation(Address(VIP), "down") == ("ok", "address-down")


@case
async def emergency_removal_by_pulse() -> None:
    async with host() as here:
        for address in (VIP, OTHER):
            await here.run_operation(Address(address))
        sock = rtnetlink.open_socket()
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(index(), VIP, 64)]) == [0]
        assert set(have()) == {f"{OTHER}/64", f"{BASE}/64"}
        vip_testbed.assert_fast_removal(rtnetlink.InterfaceAddress(index(), VIP, 64), "nodad")
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(index(), VIP, 64)]) == [0]  # gone is gone
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(9999, VIP, 64)]) == [0]
        put6("eth0", "disable_ipv6", 1)
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(index(), VIP, 64)]) == [0]
        sock.close()


@case
async def reports_of_the_kernel() -> None:
    """Who asked the kernel does not say for IPv6; what we took off ourselves is known all the same."""
    async with host() as here:
        heard: list[NetlinkEvent] = []

        async def listen() -> None:
            async for reports in here.addresses.watch_events():
                heard.extend(reports)

        def gone() -> list[tuple[str, bool]]:
            return [(r.ip, r.self_initiated) for r in heard if isinstance(r, AddressEvent) and not r.added]

        listening = asyncio.create_task(listen())
        await async_until(lambda: bool(heard))
        for address in (VIP, OTHER):
            await here.run_operation(Address(address))
        await async_until(lambda: {r.ip for r in heard if isinstance(r, AddressEvent)} >= {VIP, OTHER})
        await here.run_operation(Address(VIP), "down")
        await async_until(lambda: gone() == [(VIP, True)])
        ip("addr", "del", f"{OTHER}/64", "dev", "eth0")
        await async_until(lambda: gone() == [(VIP, True), (OTHER, False)])
        await here.run_operation(Address(VIP))
        ip("addr", "del", f"{VIP}/64", "dev", "eth0")
        await async_until(lambda: gone()[2:] == [(VIP, False)])
        await here.run_operation(Address(VIP), "down")
        await here.up(Address(VIP), valid_s=1)
        await async_until(lambda: gone()[3:] == [(VIP, False)])  # its end
        listening.cancel()
        with suppress(asyncio.CancelledError):
            await listening


# --- addresses with an end -----------------------------------------------------------------------------------------


def told(address: str) -> list[str]:
    """All that `ip` says of an address but its lifetimes."""
    words = ip("-o", "addr", "show", "to", address).partition(" valid_lft")[0].split()
    return [word for word in words if word != "autojoin"]


@case
async def an_address_ends_unless_it_is_refreshed() -> None:
    """Both families; the refresh changes nothing but the end, and never brings back what is gone."""
    async with host() as here:
        here.add_base_address()
        sock = rtnetlink.open_socket()
        vips = {Address(vip_testbed.VIP): 24, Address(VIP): 64, Address(FAR, 64, "eth0"): 64}

        def refreshed(valid_s: int = 2) -> set[int]:
            places = [rtnetlink.InterfaceAddress(index(), vip.ip, prefix) for vip, prefix in vips.items()]
            return set(rtnetlink.refresh_addresses(sock, places, valid_s))

        begun = time.monotonic()
        for vip in vips:
            assert (await here.up(vip, valid_s=3))[1] == "address-up"
        before = [told(vip.ip) for vip in vips]
        while time.monotonic() < begun + 4.5:  # past the end that each had first
            assert refreshed(20) == {0}
            await asyncio.sleep(0.5)
        assert [told(vip.ip) for vip in vips] == before
        assert {lives(vip.ip) for vip in vips} <= set(range(4, 21))
        assert set(routes()) == {"fd00:100::/64", "2001:db8::/64"}
        last = time.monotonic()
        assert refreshed(1) == {0}
        for vip in vips:
            await ended(vip.ip)
            assert time.monotonic() - last > 0.9
        assert "fd00:100::/64" in routes()
        assert refreshed() == {errno.EADDRNOTAVAIL}
        assert [lives(vip.ip) for vip in vips] == [None] * 3

        ip("addr", "add", f"{VIP}/64", "dev", "eth0", "nodad")  # as others add it: with a share in the route
        assert rtnetlink.refresh_addresses(sock, [rtnetlink.InterfaceAddress(index(), VIP, 64)], 2) == [0]
        assert lives(VIP) == 2**32 - 1 and "expires" not in ip("-6", "route", "show", "fd00:100::/64")
        assert rtnetlink.refresh_addresses(sock, [rtnetlink.InterfaceAddress(9999, VIP, 64)], 2) == [
            errno.EADDRNOTAVAIL
        ]
        assert rtnetlink.refresh_addresses(sock, [rtnetlink.InterfaceAddress(9999, vip_testbed.VIP, 24)], 2) == [
            errno.EADDRNOTAVAIL
        ]
        sock.close()


@case
async def a_refresh_without_the_trick_would_bring_it_back() -> None:
    """Why rtnl.refresh_addresses asks for a multicast group: the kernel is as its docstring says."""
    async with host():
        for address in (f"{vip_testbed.VIP}/24", f"{VIP}/64"):
            ip("addr", "change", address, "dev", "eth0", "valid_lft", "5", "preferred_lft", "0")  # REPLACE, no CREATE
            assert lives(address.partition("/")[0]) is not None


@case
async def a_refresh_is_quick() -> None:
    async with host() as here:
        here.add_base_address()
        sock = rtnetlink.open_socket()
        for vip, prefix in ((vip_testbed.VIP, 24), (VIP, 64)):
            await here.up(Address(vip), valid_s=5)
            spans = []
            for _ in range(200):
                begun = time.perf_counter()
                assert rtnetlink.refresh_addresses(sock, [rtnetlink.InterfaceAddress(index(), vip, prefix)], 5) == [0]
                spans.append((time.perf_counter() - begun) * 1000)
            print(f"refresh of {vip}: median {sorted(spans)[100]:.3f} ms, worst {max(spans):.3f} ms")
            assert sorted(spans)[100] < 2
        sock.close()


@case
async def an_end_takes_no_other_address_along() -> None:
    """IPv4, no base address when it came, promote_secondaries 0, and nobody there when the kernel takes it off."""
    async with host() as here:
        for key in ("all", "eth0"):
            set_sysctl(key, "promote_secondaries", 0)
        await here.up(Address(vip_testbed.VIP, 24, "eth0"), valid_s=1)
        here.add_base_address()
        await ended(vip_testbed.VIP)
        assert lives(vip_testbed.BASE_IP) is not None
        assert sysctl.get_effective("eth0", "promote_secondaries") == 1


@case
async def what_is_found_gets_the_end_that_is_asked_for() -> None:
    async with host() as here:
        here.add_base_address()
        for vip in (Address(vip_testbed.VIP), Address(VIP), Address(FAR, 64, "eth0")):
            for valid_s, ends in ((None, False), (9, True), (5, True), (None, False), (5, True)):
                assert (await here.up(vip, valid_s=valid_s))[0] is OperationOutcome.OK
                left = lives(vip.ip)
                assert left is not None and (left <= (valid_s or 0)) is ends, (vip, valid_s, left)
                if vip.ip == FAR:  # its own route lives as long as it does
                    (route,) = json.loads(ip("-6", "-j", "route", "show", "2001:db8::/64"))
                    assert route.get("expires", 0) in range(*((valid_s - 3, valid_s + 1) if valid_s else (0, 1))), route
            assert "expires" not in ip("-6", "route", "show", "fd00:100::/64")
            await here.run_operation(vip, "down")
            assert "fd00:100::/64" in routes()


@case
async def the_runner_hands_the_end_on() -> None:
    async with host() as here:
        runner = here.make_runner()
        vip = Resource(VIP, "address", "IPv6addr", address=Address(VIP, 64, "eth0"))
        said = []
        for operation in ("status", "start", "status", "stop", "status"):
            (done,) = await runner.run_addresses([RunOperation(1, "web", vip, operation, SECOND)], {"web": 7})
            said.append((done.outcome.value, done.detail))
            if operation == "start":
                assert lives(VIP) in range(4, 8)
        assert said == [
            ("stopped", f"{VIP} is not on this node"),
            ("ok", f"{VIP}/64 eth0"),
            ("running", f"{VIP}/64 eth0"),
            ("ok", f"{VIP} was removed"),
            ("stopped", f"{VIP} is not on this node"),
        ]


@case
async def gates_that_a_dead_daemon_left() -> None:
    """Also of a link-local address, which is another one on every interface."""
    async with host() as here:
        vip = Address(LOCAL, 64, "eth0")
        web = GroupDef("web", ("a", "b"), (Resource(LOCAL, "address", "IPv6addr", address=vip),), Weight.LIGHT)
        uses = [web]
        gates = GateManager(Timing(), lambda: tuple(uses), lambda ips: None)
        gates.on_guard_status("")
        addresses = VipManager(here.netlink, [LOCAL], gates=gates)
        assert (await addresses.add([(vip, 0, None)]))[0][0] is OperationOutcome.OK and gates.is_silenced(LOCAL)
        await addresses.remove_stale_gates([vip])
        assert LOCAL in ruleset(), "it is there, so it stays gated"
        uses[0] = replace(web, guard=GuardMode.OFF)
        await addresses.remove_stale_gates([vip])
        assert LOCAL not in ruleset(), "nobody would open it"
        uses[0] = web
        assert gates.install_gates([LOCAL]) == "" and LOCAL in ruleset()
        ip("addr", "del", f"{LOCAL}/64", "dev", "eth0")
        await addresses.remove_stale_gates([vip])
        assert LOCAL not in ruleset()
        gates.close()


# --- what the daemon tells its engine -------------------------------------------------------------------------------


def config(*addresses: Address, pings: tuple[str, ...] = ()) -> ClusterConfig:
    resources = tuple(Resource(a.ip, "address", "IPv6addr", address=a) for a in addresses)
    group = GroupDef(addresses[0].ip, ("node1", "node2"), resources)
    link = LinkConfig("eth0", Media.MCAST, "eth0", "225.0.0.1", 694)
    return ClusterConfig("test", ("node1", "node2"), (link,), pings, (group,))


async def gather(here: LocalHost, address: Address, pings: tuple[str, ...] = ()) -> host_facts.HostNetworkFacts:
    written = config(address, pings=pings)
    return host_facts.gather(written, written.groups, await here.addresses.read_interfaces(), Path("/nowhere"))


@case
async def facts_name_the_interface_of_each_address() -> None:
    async with host() as here:
        ip("link", "add", "back0", "type", "veth", "peer", "name", "back1")
        ip("link", "set", "back0", "up")
        ip("addr", "add", "10.7.0.1/24", "dev", "back0")
        written = config(Address(VIP), Address("10.7.0.100"))
        look = host_facts.gather(written, written.groups, await here.addresses.read_interfaces(), Path("/nowhere"))
        (group,) = look.event.groups
        assert (group.device_of(VIP), group.device_of("10.7.0.100")) == ("eth0", "back0")


@case
async def facts_of_the_host() -> None:
    async with host() as here:
        own = await link_local(here)
        (link,) = json.loads(ip("-j", "link", "show", "eth0"))
        mac = bytes.fromhex(link["address"].replace(":", ""))
        assert (await here.addresses.read_interfaces()).list_service_interfaces([Address(VIP)], ["eth0"]) == (
            InterfaceInfo(mac, BASE),
        )

        look = await gather(here, Address(VIP))
        (group,) = look.event.groups
        assert (group.device, group.source, group.ping_target, group.problem) == ("eth0", BASE, "", "")
        assert look.local_ips == {"eth0": (BASE, own)}
        assert [(p.ip, p.prefix, p.ifindex) for p in look.placements] == [(VIP, 64, index())]

        here.add_base_address()  # the same card has IPv4, too: then the peer's machine and the network are asked for by that
        assert (await here.addresses.read_interfaces()).list_service_interfaces(
            [Address(VIP), Address(vip_testbed.VIP)], ["eth0"]
        ) == (InterfaceInfo(mac, vip_testbed.BASE_IP),)
        pings = ("10.9.9.9", "192.168.100.254")
        for wanted, source in ((Address(VIP), BASE), (Address(FAR, 64, "eth0"), own)):
            look = await gather(here, wanted, pings=pings)
            (group,) = look.event.groups
            assert (group.source, group.ping_target) == (source, "192.168.100.254")
        assert look.local_ips == {"eth0": (vip_testbed.BASE_IP, BASE, own)}
        ip("route", "add", "default", "via", "192.168.100.253")
        (group,) = (await gather(here, Address(VIP))).event.groups
        assert group.ping_target == "192.168.100.253"


@case
async def connectivity_check_does_not_depend_on_the_vip_prefix() -> None:
    async with host() as here:
        here.add_base_address()
        host_routes = Address(vip_testbed.VIP, 32, "eth0"), Address(vip_testbed.VIP, 32), Address(VIP, 128, "eth0")
        vips = (*host_routes, Address("203.0.113.9", 29, "eth0"), Address(FAR, 128, "eth0"))

        async def controls(*pings: str) -> set[str]:
            return {(await gather(here, vip, pings)).event.groups[0].ping_target for vip in vips}

        assert await controls("10.9.9.9") == {""}
        for ping in ("192.168.100.254", "fd00:100::254"):
            assert await controls("10.9.9.9", ping) == {ping}
        for gateway in ("192.168.100.253", "172.31.1.1"):
            ip("route", "replace", "default", "via", gateway, "dev", "eth0", "onlink")
            assert await controls("10.9.9.9") == {gateway}


@case
async def stale_gate_of_an_unconfigured_address_is_lifted_at_startup() -> None:
    async with host() as here:
        restored = KernelGuard()
        assert restored.install_gates([Gate(FAR), Gate("203.0.113.9")]) == ""
        gates = GateManager(Timing(), tuple, lambda ips: None)
        await VipManager(here.netlink, [], gates=gates).remove_stale_gates([])
        assert "hbcore" not in ruleset()
        gates.close()
        restored.close()


@case
async def neighbours_of_both_families() -> None:
    async with host() as here:
        for address in (PEER, vip_testbed.PEER_IP):
            ip("neigh", "replace", address, "lladdr", here.peer.mac.hex(":"), "dev", "eth0", "nud", "stale")
        assert [n.ip for n in await here.addresses.list_neighbors("eth0")] == [vip_testbed.PEER_IP, PEER]
        assert [n.ip for n in await here.addresses.list_neighbors("eth0", 1)] == [vip_testbed.PEER_IP]


# --- Neighbour Discovery --------------------------------------------------------------------------------------------


@case
async def probe_of_a_living_peer() -> None:
    """From the base address and again from the link-local one; from a single address; from none at all."""
    async with host() as here:
        here.peer.ip("addr", "add", f"{VIP}/64", "dev", "p0", "nodad")
        mac, own = here.peer.mac, await link_local(here)

        async def probe(source: str, others: tuple[str, ...]) -> ProbeResult:
            found = await here.arp.probe("eth0", [VIP, PEER, OTHER], source, confirm_macs=[mac], other_sources=others)
            assert (found.error, found.replies[OTHER]) == ("", [])
            for target in (VIP, PEER):
                (answer,) = found.replies[target]
                assert (answer.mac, answer.confirmed) == (mac, True), (source, others)
                assert found.started_ns <= answer.at_ns <= found.ended_ns
            return found

        for source, others in ((BASE, (BASE, own)), (own, (own,)), (BASE, ()), ("", ())):
            await assert_probe_within(190, partial(probe, source, others))
        (foreign,) = (await here.arp.probe("eth0", [VIP], BASE)).replies[VIP]
        assert (foreign.mac, foreign.confirmed) == (mac, False)


@case
async def probe_finds_silence_in_95_ms_and_asks_in_both_protocols_at_once() -> None:
    async with host() as here:
        here.add_base_address()
        own = tuple(a.ip for a in (await here.addresses.read_interfaces()).get_base_addresses("eth0"))

        async def probe() -> ProbeResult:
            found = await here.arp.probe("eth0", [VIP, vip_testbed.VIP], vip_testbed.BASE_IP, other_sources=own)
            assert found.replies == {VIP: [], vip_testbed.VIP: []}
            assert found.error == ""
            return found

        await assert_probe_within(115, probe)
        here.peer.ip("addr", "add", f"{VIP}/64", "dev", "p0", "nodad")
        here.peer.ip("addr", "add", f"{vip_testbed.VIP}/24", "dev", "p0")
        for source in (vip_testbed.BASE_IP, BASE):  # whichever family the group's first address has
            found = await here.arp.probe(
                "eth0", [VIP, vip_testbed.VIP], source, confirm_macs=[here.peer.mac], other_sources=own
            )
            assert {ip: [a.confirmed for a in answers] for ip, answers in found.replies.items()} == {
                VIP: [True],
                vip_testbed.VIP: [True],
            }


@case
async def a_switch_that_answers_for_a_dead_machine_is_not_confirmed() -> None:
    """Questions to the group are answered with the dead machine's MAC; unicast ones reach nobody."""
    async with host() as here:
        ghost, own = bytes.fromhex(FOREIGN_MAC.replace(":", "")), await link_local(here)
        for source, others in ((BASE, (BASE, own)), (BASE, ()), ("", ())):
            async with here.peer.spawn("suppress", VIP, FOREIGN_MAC):
                found = await here.arp.probe("eth0", [VIP], source, confirm_macs=[ghost], other_sources=others)
            (answer,) = found.replies[VIP]
            assert (answer.mac, answer.confirmed) == (ghost, False), (source, others)


@case
async def our_own_cards_are_nobody() -> None:
    async with host() as here:
        here.arp.local_macs = frozenset()
        here.peer.add_second_link()
        put6("eth1", "accept_dad", 0)
        ip("addr", "add", f"{VIP}/128", "dev", "eth1", "nodad")
        assert len((await here.arp.probe("eth0", [VIP], BASE)).replies[VIP]) == 1  # it does answer itself
        here.arp.local_macs = (await here.addresses.read_interfaces()).macs
        assert (await here.arp.probe("eth0", [VIP], BASE)).replies[VIP] == []


@case
async def a_probe_that_cannot_leave_says_so() -> None:
    async with host() as here:
        ip("link", "set", "eth0", "down")
        assert (await here.arp.probe("eth0", [VIP], BASE)).error == "ENETDOWN"
        assert (await here.arp.probe("eth9", [VIP], BASE)).error == "ENODEV"


@case
async def announcing() -> None:
    async with host() as here:
        put6("eth0", "forwarding", 1)
        await vip_testbed.assert_peer_cache_updated(here, VIP)
        heard = await vip_testbed.assert_announce_schedule(here, VIP)
        assert {(f["op"], f["to"], f["target"]) for f in heard} == {(2, "33:33:00:00:00:01", "ff02::1")}
        assert {f["flags"] for f in heard} == {"a0"}, "override, and a router's"
        assert len(heard) <= 5, heard


@case
async def no_announcement_after_the_address_went() -> None:
    async with host() as here:

        async def ours() -> None:
            await here.run_operation(Address(VIP), "down")

        async def theirs() -> None:
            ip("addr", "del", f"{VIP}/64", "dev", "eth0")

        for remove in (ours, theirs):
            assert {f["flags"] for f in await vip_testbed.assert_silent_after_removal(here, VIP, remove)} == {"20"}


def joined() -> bool:
    return "ff02::1:ff00:100" in ip("-6", "maddr", "show", "dev", "eth0")


@case
async def sightings() -> None:
    """A foreign announcement and a foreign question; the question is heard, for we are in the group it is asked in."""
    async with host() as here:
        assert not joined()
        here.arp.watch({"eth0": [VIP, OTHER]})
        assert joined()
        await vip_testbed.assert_reports_rate_limited(here, VIP)
        asking = send(OTHER, here.peer.nsenter)
        await async_until(lambda: bool(here.observed))
        asking.wait()
        assert {(s.ip, s.mac, s.kind) for s in here.observed} == {(OTHER, here.peer.mac, "question")}
        here.observed.clear()
        async with here.peer.spawn("ask", OTHER, PEER, vip_testbed.PROBE_MARK.decode()):
            await async_until(lambda: (OTHER, here.peer.mac, "probe") in [(s.ip, s.mac, s.kind) for s in here.observed])
        here.observed.clear()
        put6("p0", "accept_dad", 1, here.peer.nsenter)  # a machine that comes to have it asks for it first
        here.peer.ip("addr", "add", f"{VIP}/64", "dev", "p0")
        await async_until(lambda: (VIP, "question") in [(s.ip, s.kind) for s in here.observed])
        here.arp.watch({})
        assert not joined()


@pytest.mark.needs("ip", "unshare", "nsenter", "nft")
@pytest.mark.parametrize("name", sorted(CASES))
def test_addresses_ipv6(name: str) -> None:
    vip_testbed.run_case(__file__, name)


# --- this file as a program ----------------------------------------------------------------------------------------


def on_the_peer(role: str, *words: str) -> None:
    """What the machine at the other end does: ask, listen, say, suppress."""
    if role == "ask":
        asyncio.run(vip_testbed.probe_forever(*words))
    sock = vip_testbed.open_packet_socket(ndp.ETHERTYPE)
    if role == "listen":
        vip_testbed.print_frames(sock, ndp.parse_frame)
        return
    mac = bytes.fromhex(words[1].replace(":", ""))
    if role == "say":
        for _ in range(int(words[2])):
            sock.send(ndp.build_announcements(mac, words[0])[0])
        print("sent", flush=True)
    elif role == "suppress":
        while True:
            frame, _ = sock.recvfrom(128)
            spoken = ndp.parse_frame(frame)
            if spoken is not None and (spoken.op, spoken.target_ip) == (1, words[0]) and frame[:2] == b"\x33\x33":
                sock.send(
                    ndp.build_advertisement(mac, words[0], spoken.sender_ip if spoken.sender_ip != "::" else "ff02::1")
                )
    time.sleep(30)


if __name__ == "__main__":
    if sys.argv[1] in CASES:
        asyncio.run(asyncio.wait_for(CASES[sys.argv[1]](), 100))
    else:
        on_the_peer(*sys.argv[1:])
