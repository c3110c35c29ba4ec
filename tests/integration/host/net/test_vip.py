"""Test IPv4 address management and ARP against the real kernel, with two hosts connected by a veth pair.

Each case is a coroutine, for which this file is run as a program in new namespaces (`unshare`, with a user namespace if
not root). The local host has eth0 and the peer has p0. Both disappear when the case ends.
"""

from __future__ import annotations

import asyncio
import json
import os
import socket
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

import pytest
from msgspec.structs import replace

from hbcore.daemon.drivers.guard import AddressGateManager
from hbcore.host import clock, sysctl
from hbcore.host.firewall.guard import Guard
from hbcore.host.neighbor import announcer
from hbcore.host.neighbor.announcer import VERIFICATION_TTL_NS
from hbcore.host.neighbor.probe import ProbeResult
from hbcore.host.neighbor.service import NeighborService
from hbcore.host.net.vip import VipManager, find_default_gateway
from hbcore.host.netlink import rtnetlink
from hbcore.host.netlink.client import (
    AddAddressRequest,
    AddressEvent,
    InterfaceEvent,
    NetlinkClient,
    NetlinkEvent,
    NetlinkOverrun,
)
from hbcore.host.vip_placement import HostAddress, PlacementFailure, VipPlacement
from hbcore.messages import format_message
from hbcore.model.config import MS, SECOND, Address, GroupDef, Resource, Timing
from hbcore.model.effects import RunOperation
from hbcore.model.events import OperationFinished, OperationOutcome
from hbcore.model.renewal import RenewalResult
from tests.support.net.guard_testbed import begin_renewal, commit_renewal, foreign_guard_table
from tests.support.net.vip_testbed import (
    BASE_IP,
    FOREIGN_MAC,
    OTHER_VIP,
    PEER_IP,
    PROBE_MARK,
    VIP,
    Case,
    PeerHost,
    assert_announce_schedule,
    assert_fast_removal,
    assert_peer_cache_updated,
    assert_probe_within,
    assert_reports_rate_limited,
    assert_silent_after_removal,
    capture_frames,
    frames_from,
    ip,
    ip_batch,
    local_host,
    peer_lladdr,
    run_case,
    set_sysctl,
)
from tests.support.paths import ROOT
from tests.support.wait import async_until

CASES: dict[str, Case] = {}


def case(function: Case) -> Case:
    CASES[function.__name__] = function
    return function


# -- Helpers -----------------------------------------------------------------------------------------------------------


def remount_read_only(path: str) -> None:
    subprocess.run(["mount", "--bind", path, path], check=True)
    subprocess.run(["mount", "-o", "remount,ro,bind", path], check=True)


def trigger_arp_request(address: str, nsenter: Sequence[str] = ()) -> None:
    """Make the kernel send an ARP request for an address, as it would for any client."""
    body = f"import socket; socket.socket(2, 2).sendto(b'x', ('{address}', 9))"
    subprocess.run([*nsenter, sys.executable, "-c", body], check=True)


# -- Addresses ---------------------------------------------------------------------------------------------------------


@case
async def add_and_remove_are_idempotent() -> None:
    async with local_host() as host:
        host.add_base_address()
        vip = Address(VIP)
        assert await host.run_operation(vip, "look") == ("stopped", "address-absent")
        assert await host.run_operation(vip) == ("ok", "address-up")
        assert host.list_addresses() == {f"{BASE_IP}/24": "eth0", f"{VIP}/24": "eth0:0"}
        assert "brd 192.168.100.255 scope global secondary eth0:0" in ip("addr", "show", "dev", "eth0")
        assert await host.run_operation(vip, "look") == ("running", "address-present")
        assert await host.run_operation(vip) == ("ok", "address-adopted")
        assert len(host.list_addresses()) == 2
        assert await host.run_operation(vip, "down") == ("ok", "address-down")
        assert host.list_addresses() == {f"{BASE_IP}/24": "eth0"}
        assert await host.run_operation(vip, "down") == ("ok", "address-absent")


@case
async def add_fails_without_subnet_or_interface_or_after_the_deadline() -> None:
    """An address is not added without a matching subnet, without a usable interface, or after its deadline."""
    async with local_host() as host:
        assert await host.run_operation(Address(VIP)) == ("unready", "address-no-subnet")
        host.add_base_address()
        assert await host.run_operation(Address(VIP, 24, "eth9")) == ("unready", "address-no-device")
        assert await host.run_operation(Address(VIP, 24, "eth0"), "down") == ("ok", "address-absent")
        late = await host.up(Address(VIP), clock.now_ns() - 1)
        assert late[:2] == (OperationOutcome.LATE, "address-start-expired")
        ip("link", "set", "eth0", "down")
        assert await host.run_operation(Address(VIP, 24, "eth0")) == ("unready", "address-device-down")
        assert VIP + "/24" not in host.list_addresses()


@case
async def address_gets_the_first_free_label_and_keeps_it() -> None:
    async with local_host() as host:
        host.add_base_address()
        ip("addr", "add", "192.168.100.50/24", "dev", "eth0", "label", "eth0:0")  # an administrator's own alias
        for address in (VIP, OTHER_VIP):
            await host.run_operation(Address(address))
        assert host.list_addresses()[f"{VIP}/24"] == "eth0:1"
        assert host.list_addresses()[f"{OTHER_VIP}/24"] == "eth0:2"
        await host.run_operation(Address(VIP), "down")
        await host.run_operation(Address(OTHER_VIP))
        assert host.list_addresses()[f"{OTHER_VIP}/24"] == "eth0:2"
        await host.run_operation(Address(VIP))
        assert host.list_addresses()[f"{VIP}/24"] == "eth0:1"


@case
async def removing_a_primary_address_keeps_its_secondaries() -> None:
    """With promote_secondaries 0 and no base address in the subnet, the kernel would remove the secondary too."""
    first, second = Address(VIP, 24, "eth0"), Address(OTHER_VIP, 24, "eth0")
    async with local_host() as host:
        for key in ("all", "eth0"):
            set_sysctl(key, "promote_secondaries", 0)
        ip("addr", "add", f"{VIP}/24", "dev", "eth0")
        ip("addr", "add", f"{OTHER_VIP}/24", "dev", "eth0")
        ip("addr", "del", f"{VIP}/24", "dev", "eth0")
        assert host.list_addresses() == {}, "precondition: the kernel removes secondaries with their primary"

        for primary, secondary in ((first, second), (second, first)):
            set_sysctl("eth0", "promote_secondaries", 0)
            await host.run_operation(primary)
            await host.run_operation(secondary)
            assert await host.run_operation(primary, "down") == ("ok", "address-down")
            assert list(host.list_addresses()) == [f"{secondary.ip}/24"]
            await host.run_operation(secondary, "down")

        set_sysctl("eth0", "promote_secondaries", 0)
        await host.run_operation(first)
        host.add_base_address()  # added after the VIP, so it is a secondary
        await host.run_operation(second)
        await host.run_operation(first, "down")
        assert sorted(host.list_addresses()) == [f"{BASE_IP}/24", f"{OTHER_VIP}/24"]


@case
async def secondaries_are_restored_if_proc_sys_is_read_only() -> None:
    """If promote_secondaries cannot be set, as in a container, secondaries that the kernel removes are restored."""
    async with local_host() as host:
        for key in ("all", "eth0"):
            set_sysctl(key, "promote_secondaries", 0)
        remount_read_only("/proc/sys")
        assert not sysctl.ensure_promote_secondaries("eth0")
        await host.run_operation(Address(VIP, 24, "eth0"))
        await host.run_operation(Address(OTHER_VIP, 24, "eth0"))
        assert await host.run_operation(Address(VIP, 24, "eth0"), "down") == ("ok", "address-down")
        assert host.list_addresses() == {f"{OTHER_VIP}/24": "eth0:1"}


@case
async def misplaced_address_is_moved() -> None:
    """An address found with another netmask or on another interface ends up only where it is configured."""
    async with local_host() as host:
        host.add_base_address()
        ip("link", "add", "eth1", "type", "bridge")
        ip("link", "set", "eth1", "up")
        ip("addr", "add", f"{VIP}/32", "dev", "eth0")
        ip("addr", "add", f"{VIP}/24", "dev", "eth1")
        ip("addr", "add", f"{VIP}/32", "dev", "lo")  # used for load balancing; must be left alone
        assert await host.run_operation(Address(VIP), "look") == ("running", "address-present")
        await host.run_operation(Address(VIP))
        assert (host.list_addresses(), host.list_addresses("eth1")) == (
            {f"{BASE_IP}/24": "eth0", f"{VIP}/24": "eth0:0"},
            {},
        )
        await host.run_operation(Address(VIP), "down")
        assert host.list_addresses() == {f"{BASE_IP}/24": "eth0"}
        assert f"{VIP}/32" in host.list_addresses("lo")
        assert await host.run_operation(Address(VIP), "look") == ("stopped", "address-absent")


@case
async def interfaces_gateway_neighbors_and_sysctls_are_read() -> None:
    """The service interface, default gateway, neighbors, sysctls and address placement are read correctly."""
    async with local_host() as host:
        host.add_base_address()
        ip("route", "add", "default", "via", "192.168.100.254", "dev", "eth0", "metric", "200")
        ip("route", "add", "default", "via", "192.168.100.253", "dev", "eth0", "metric", "100")
        (interface,) = (await host.addresses.read_interfaces()).list_service_interfaces(
            [Address(VIP), Address(OTHER_VIP)]
        )
        (link,) = json.loads(ip("-j", "link", "show", "eth0"))
        assert (interface.mac.hex(":"), interface.ip) == (link["address"], BASE_IP)
        assert interface.mac in (await host.addresses.read_interfaces()).macs
        assert find_default_gateway("eth0") == "192.168.100.253"
        assert find_default_gateway("lo") == ""
        assert await host.addresses.list_neighbors("eth0") == []
        trigger_arp_request("192.168.100.77")  # no reply, so the kernel keeps a failed entry
        ip("neigh", "replace", PEER_IP, "lladdr", host.peer.mac.hex(":"), "dev", "eth0", "nud", "stale")
        assert [(n.ip, n.mac) for n in await host.addresses.list_neighbors("eth0")] == [(PEER_IP, host.peer.mac)]
        assert await host.addresses.list_neighbors("eth9") == []
        assert sysctl.get_effective("eth0", "arp_ignore") != 8
        set_sysctl("all", "arp_ignore", 8)
        assert sysctl.get_effective("eth0", "arp_ignore") == 8
        assert isinstance((await host.addresses.read_interfaces()).resolve(Address(VIP)), VipPlacement)
        assert isinstance((await host.addresses.read_interfaces()).resolve(Address("203.0.113.1")), PlacementFailure)


@case
async def add_and_remove_are_fast() -> None:
    """Adding and removing should each take 3 ms. The limit is higher because the machine may be busy."""
    async with local_host() as host:
        host.add_base_address()
        host.addresses.announcers = ()
        up, down = [], []
        for _ in range(100):
            started = time.perf_counter()
            await host.run_operation(Address(VIP))
            between = time.perf_counter()
            await host.run_operation(Address(VIP), "down")
            up.append((between - started) * 1000)
            down.append((time.perf_counter() - between) * 1000)
        for name, durations in (("up", up), ("down", down)):
            durations.sort()
            print(f"{name}: median {durations[50]:.2f} ms, worst {durations[-1]:.2f} ms")
            assert durations[10] < 6  # the 10th percentile, which load hardly affects


@case
async def emergency_removal_by_pulse() -> None:
    async with local_host() as host:
        set_sysctl("eth0", "promote_secondaries", 0)
        (link,) = json.loads(ip("-j", "link", "show", "eth0"))
        ip("addr", "add", f"{VIP}/24", "dev", "eth0", "label", "eth0:0")
        ip("addr", "add", f"{OTHER_VIP}/24", "dev", "eth0", "label", "eth0:1")
        sock = rtnetlink.open_socket()
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(link["ifindex"], VIP, 24)]) == [0]
        assert host.list_addresses() == {f"{OTHER_VIP}/24": "eth0:1"}
        assert_fast_removal(rtnetlink.InterfaceAddress(link["ifindex"], VIP, 24))
        # Deleting an absent address succeeds.
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(link["ifindex"], VIP, 24)]) == [0]
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(9999, VIP, 24)]) == [0]
        assert host.list_addresses() == {f"{OTHER_VIP}/24": "eth0:1"}
        sock.close()


@case
async def changes_fail_with_eperm_without_cap_net_admin() -> None:
    """Without CAP_NET_ADMIN, both `VipManager` and `rtnetlink` report EPERM."""
    body = (
        "import asyncio\n"
        "from hbcore.host.netlink import rtnetlink\n"
        "from hbcore.host.netlink.client import NetlinkClient\n"
        "from hbcore.host.net.vip import VipManager\n"
        "from hbcore.model.config import Address\n"
        "async def main():\n"
        f"    addresses = VipManager(NetlinkClient(), [{VIP!r}])\n"
        f"    (up,) = await addresses.add([(Address({OTHER_VIP!r}), 0, None)])\n"
        f"    (down,) = await addresses.remove([Address({VIP!r})])\n"
        "    print(up[0].value, up[2]['reason'], down[0].value, down[2]['reason'])\n"
        f"    print(*rtnetlink.delete_addresses(rtnetlink.open_socket(), "
        f"[rtnetlink.InterfaceAddress(2, {VIP!r}, 24)]))\n"
        "asyncio.run(main())\n"
    )
    async with local_host() as host:
        host.add_base_address()
        await host.run_operation(Address(VIP))
        drop = ["setpriv", "--bounding-set=-net_admin", "--inh-caps=-net_admin"]
        process = await asyncio.create_subprocess_exec(
            *drop, sys.executable, "-c", body, stdout=subprocess.PIPE, cwd=ROOT
        )
        output, _ = await process.communicate()
        assert output.decode().split() == ["failed", "EPERM", "failed", "EPERM", "1"], output
        assert f"{VIP}/24" in host.list_addresses()


@case
async def broken_netlink_socket_is_replaced() -> None:
    async with local_host() as host:
        host.add_base_address()
        runner = host.make_runner()
        vip = Resource(VIP, "address", "IPaddr", address=Address(VIP))

        async def run_operation(operation: str) -> OperationFinished:
            (result,) = await runner.run_addresses([RunOperation(1, "", vip, operation, SECOND)], {"": None})
            return result

        await run_operation("status")
        dump_sock = host.netlink._dumper._sock
        assert dump_sock is not None
        dump_sock.close()
        broken = await run_operation("start")
        assert (broken.outcome, f"request for {VIP} failed" in broken.detail) == (OperationOutcome.UNKNOWN, True), (
            broken
        )
        assert (await run_operation("start")).outcome is OperationOutcome.OK
        # Concurrent queries, half of which are canceled.
        queries = [asyncio.create_task(host.addresses.filter_present({VIP: ""})) for _ in range(20)]
        await asyncio.sleep(0)
        for task in queries[::2]:
            task.cancel()
        result = await asyncio.gather(*queries, return_exceptions=True)
        assert result[1::2] == [{VIP}] * 10


@case
async def address_and_interface_events_are_reported() -> None:
    """Address and interface changes are reported as events; lifetime refreshes and MTU changes are not."""
    async with local_host() as host:
        host.add_base_address()
        set_sysctl("eth0", "disable_ipv6", 1, family=6)  # avoids an event for the link-local address after DAD
        events: list[NetlinkEvent] = []

        async def listen() -> None:
            async for batch in host.addresses.watch_events():
                events.extend(batch)

        listen_task = asyncio.create_task(listen())

        async def wait_for(count: int) -> None:
            await async_until(lambda: len(events) >= count)

        await wait_for(1)
        assert isinstance(events[0], NetlinkOverrun)
        await host.run_operation(Address(VIP))
        await wait_for(2)
        assert isinstance(events[1], AddressEvent)
        assert (events[1].added, events[1].ip, events[1].label, events[1].self_initiated) == (True, VIP, "eth0:0", True)
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as pulse:
            pulse.bind((os.getppid(), 0))
            address = rtnetlink.InterfaceAddress(socket.if_nametoindex("eth0"), VIP, 24)
            assert rtnetlink.refresh_addresses(pulse, [address], 5) == [0], "the refresh failed"
        ip("addr", "del", f"{VIP}/24", "dev", "eth0")
        for _ in range(10):  # no need to wait: the kernel queued the event before `ip` exited
            await asyncio.sleep(0)
        assert len(events) == 3
        assert isinstance(events[2], AddressEvent)
        assert (events[2].added, events[2].ip, events[2].self_initiated) == (False, VIP, False)
        host.peer.ip("link", "set", "p0", "down")  # carrier
        await wait_for(4)
        assert isinstance(events[3], InterfaceEvent)
        assert (events[3].device, events[3].up) == ("eth0", False)
        host.peer.ip("link", "set", "p0", "up")
        await wait_for(5)
        assert isinstance(events[4], InterfaceEvent)
        assert events[4].up
        ip("link", "set", "eth0", "address", "02:00:00:00:00:77")  # as when a bridge loses the port whose MAC it used
        await wait_for(6)
        assert isinstance(events[5], InterfaceEvent)
        assert events[5].up and events[5].mac_changed
        ip("link", "set", "eth0", "mtu", "1400")  # causes no event
        ip("link", "del", "eth0")
        await wait_for(7)
        last = next(r for r in events[6:] if isinstance(r, InterfaceEvent))
        assert not last.up
        listen_task.cancel()
        with suppress(asyncio.CancelledError):
            await listen_task


@case
async def netlink_overrun_is_reported() -> None:
    """A burst that overflows the socket while the loop is blocked yields `NetlinkOverrun`. Later events arrive."""
    async with local_host() as host:
        ip("link", "add", "eth5", "type", "bridge")
        ip("link", "set", "eth5", "up")
        events: list[NetlinkEvent] = []

        async def listen() -> None:
            async for batch in host.addresses.watch_events():
                events.extend(batch)

        listen_task = asyncio.create_task(listen())
        await async_until(lambda: bool(events))
        lines = "".join(f"addr add 10.9.{n // 250}.{n % 250 + 1}/32 dev eth5\n" for n in range(6000))
        ip_batch(lines)  # blocks the loop on purpose
        await async_until(lambda: sum(isinstance(r, NetlinkOverrun) for r in events) == 2)
        ip("addr", "add", "10.10.10.10/32", "dev", "eth5")
        await async_until(lambda: any(isinstance(r, AddressEvent) and r.ip == "10.10.10.10" for r in events))
        listen_task.cancel()
        with suppress(asyncio.CancelledError):
            await listen_task


# -- ARP ---------------------------------------------------------------------------------------------------------------


@case
async def probe_gets_confirmed_replies_from_a_live_peer() -> None:
    async with local_host() as host:
        host.add_base_address()
        host.peer.ip("addr", "add", f"{VIP}/24", "dev", "p0")
        mac = host.peer.mac

        async def probe(source: str) -> ProbeResult:
            result = await host.arp.probe("eth0", [VIP, PEER_IP, OTHER_VIP], source, confirm_macs=[mac])
            assert result.error == ""
            assert result.replies[OTHER_VIP] == []
            for target in (VIP, PEER_IP):
                (reply,) = result.replies[target]
                assert (reply.mac, reply.confirmed) == (mac, True)
                assert result.started_ns <= reply.at_ns < result.ended_ns - 5 * MS, (
                    "the timestamp must reflect the arrival, not the read"
                )
            return result

        for source in (BASE_IP, ""):
            await assert_probe_within(160, partial(probe, source))
        (foreign,) = (await host.arp.probe("eth0", [VIP], BASE_IP)).replies[VIP]
        assert (foreign.mac, foreign.confirmed) == (mac, False)


@case
async def unanswered_probe_ends_in_95_ms() -> None:
    async with local_host() as host:
        host.add_base_address()

        async def probe() -> ProbeResult:
            result = await host.arp.probe("eth0", [VIP, OTHER_VIP], BASE_IP)
            assert result.replies == {VIP: [], OTHER_VIP: []}
            assert result.error == ""
            return result

        await assert_probe_within(115, probe)


@case
async def proxy_reply_for_a_dead_host_is_not_confirmed() -> None:
    """A switch answers broadcast requests with the dead host's MAC, but unicast requests get no reply."""
    async with local_host() as host:
        host.add_base_address()
        dead_mac = bytes.fromhex(FOREIGN_MAC.replace(":", ""))
        for source in (BASE_IP, ""):
            async with host.peer.spawn("suppress", VIP, FOREIGN_MAC):
                (reply,) = (await host.arp.probe("eth0", [VIP], source, confirm_macs=[dead_mac])).replies[VIP]
            assert (reply.mac, reply.confirmed) == (dead_mac, False)


@case
async def replies_from_local_interfaces_are_ignored() -> None:
    """A reply from a second local interface on the same network is ignored."""
    async with local_host() as host:
        host.add_base_address()
        host.peer.add_second_link()
        ip("addr", "add", f"{VIP}/32", "dev", "eth1")
        assert len((await host.arp.probe("eth0", [VIP], "")).replies[VIP]) == 1  # the host answers its own probe
        host.arp.local_macs = (await host.addresses.read_interfaces()).macs
        assert (await host.arp.probe("eth0", [VIP], "")).replies[VIP] == []


@case
async def probe_reports_send_errors() -> None:
    """A probe reports an error if its interface is down or missing."""
    async with local_host() as host:
        host.add_base_address()
        ip("link", "set", "eth0", "down")
        assert (await host.arp.probe("eth0", [VIP], BASE_IP)).error == "ENETDOWN"
        ip("link", "set", "eth0", "up")
        interfaces = ((ip, "eth0"), (host.peer.ip, "p0"))
        await async_until(lambda: all("state UP" in run_ip("link", "show", device) for run_ip, device in interfaces))
        host.peer.ip("addr", "add", f"{VIP}/24", "dev", "p0")
        result = await host.arp.probe("eth0", [VIP], BASE_IP)
        assert (result.error, len(result.replies[VIP])) == ("", 1)  # the same socket receives again
        assert (await host.arp.probe("eth9", [VIP], BASE_IP)).error == "ENODEV"


@case
async def watch_survives_a_recreated_interface() -> None:
    """Watching and probing still work after the interface is deleted and created again."""
    async with local_host() as host:
        host.add_base_address()
        host.arp.watch({"eth0": [VIP]})
        ip("link", "set", "eth0", "name", "old0")
        ip("link", "del", "old0")
        host.peer.close()
        host.peer = PeerHost()
        host.add_base_address()
        host.peer.ip("addr", "add", f"{VIP}/24", "dev", "p0")
        assert host.arp.watch({"eth0": [VIP], "eth9": [OTHER_VIP]}) == {"eth9": "ENODEV"}
        async with host.peer.spawn("say", VIP, FOREIGN_MAC, "1"):
            await async_until(lambda: len(host.observed) == 1)
        (reply,) = (await host.arp.probe("eth0", [VIP], BASE_IP)).replies[VIP]
        assert reply.mac == host.peer.mac


@case
async def probe_is_answered_unless_arp_ignore_is_8() -> None:
    """A probe from the base address is answered unless arp_ignore is 8, about which `hbctl config check` warns."""
    async with local_host() as host:
        host.add_base_address()
        host.peer.ip("addr", "add", f"{VIP}/24", "dev", "p0")
        answered = {}
        for value in (0, 1, 2, 3, 8):
            host.peer.sysctl("all/arp_ignore", value)
            replies = (await host.arp.probe("eth0", [VIP], BASE_IP, confirm_macs=[host.peer.mac])).replies[VIP]
            answered[value] = [a.confirmed for a in replies]
        assert answered == {0: [True], 1: [True], 2: [True], 3: [True], 8: []}


@case
async def gratuitous_arp_follows_the_schedule_and_updates_the_peer() -> None:
    """Gratuitous ARP updates the peer's cache, follows the schedule, and alternates requests and replies."""
    async with local_host() as host:
        host.add_base_address()
        await assert_peer_cache_updated(host, VIP)
        frames = await assert_announce_schedule(host, VIP)
        assert {(f["to"], f["target"]) for f in frames} == {("ff:ff:ff:ff:ff:ff", VIP)}
        assert len(frames) <= 10 and [f["op"] for f in frames] == [1, 2] * (len(frames) // 2), frames


@case
async def announcements_stop_when_the_address_is_removed() -> None:
    """Announcements stop as soon as the address is removed, whether by the agent or by another process."""
    async with local_host() as host:
        host.add_base_address()

        async def remove_by_agent() -> None:
            await host.run_operation(Address(VIP), "down")
            assert not any(task.get_name().startswith("announce") for task in asyncio.all_tasks())

        async def remove_externally() -> None:
            ip("addr", "del", f"{VIP}/24", "dev", "eth0")

        for remove in (remove_by_agent, remove_externally):
            await assert_silent_after_removal(host, VIP, remove)


class LateReplySocket(socket.socket):
    """A socket whose first `recv` times out, leaving the kernel's reply queued."""

    given_up = False

    def recv(self, size: int, flags: int = 0, /) -> bytes:
        if not self.given_up:
            self.given_up = True
            raise TimeoutError
        return super().recv(size, flags)


@case
async def stale_reply_is_not_matched_to_the_next_request() -> None:
    """A reply that arrives after its timeout is not matched to the next request."""
    async with local_host() as host:
        host.add_base_address()
        (link,) = json.loads(ip("-j", "link", "show", "eth0"))
        with LateReplySocket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as sock:
            with suppress(TimeoutError):
                rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(link["ifindex"], VIP, 24)])
            assert sock.given_up
            assert rtnetlink.refresh_addresses(
                sock, [rtnetlink.InterfaceAddress(link["ifindex"], BASE_IP, 24)], 60
            ) == [0]


@case
async def announcements_pause_while_the_gate_is_closed() -> None:
    """Announcements pause while the gate is closed, and resume when it reopens.

    Packet sockets bypass the guard, so a daemon that stalled during its announcements must check the gate itself.
    """
    async with local_host() as host:
        host.add_base_address()
        guard = Guard()
        web = GroupDef("web", ("a", "b"), (Resource(VIP, "address", "IPaddr2", (), Address(VIP)),), exclusive=False)
        gates = AddressGateManager(Timing(), lambda: (web,), lambda ips: None)
        gates.on_guard_status("")
        host.arp = NeighborService(
            host.addresses.filter_present, host.observed.extend, PROBE_MARK, is_silenced=gates.is_silenced
        )
        host.addresses.announcers = (host.arp,)

        def open_gate(ns: int) -> None:
            assert begin_renewal(guard, [VIP], 30 * SECOND) is RenewalResult.DONE
            assert commit_renewal(guard, [VIP], ns, fresh=True) is RenewalResult.DONE

        gates.install_gates([VIP])
        open_gate(30 * SECOND)
        async with capture_frames(host) as frames:
            await host.run_operation(Address(VIP))
            await async_until(lambda: len(frames_from(frames, VIP)) >= 4)  # at once, and after 50 ms
            open_gate(10 * MS)
            await async_until(lambda: gates.is_silenced(VIP))
            closed_at = time.time()
            await asyncio.sleep(0.4)  # covers the announcement due at 200 ms
            reopened_at = time.time()
            open_gate(30 * SECOND)
            await async_until(lambda: bool(frames_from(frames, VIP, reopened_at)))
        assert not [frame for frame in frames_from(frames, VIP, closed_at) if frame["at"] < reopened_at], frames
        guard.close()
        gates.close()


@case
async def stall_after_add_checks_the_gate_before_the_first_announcement() -> None:
    """A daemon that stalls past the deadline after adding an address checks the gate before its first announcement."""

    class StallingClient(NetlinkClient):
        def apply_changes(self, changes: Sequence[AddAddressRequest | HostAddress]) -> list[int]:
            codes = super().apply_changes(changes)
            time.sleep(max(0, not_after_ns - clock.now_ns()) / 1e9 + 0.01)
            return codes

    checked_ips: list[str] = []

    def silenced(ip: str) -> bool:
        checked_ips.append(ip)
        return True

    for late in (False, True):
        async with local_host() as host:
            host.add_base_address()
            checked_ips.clear()
            arp = NeighborService(host.addresses.filter_present, host.observed.extend, PROBE_MARK, is_silenced=silenced)
            netlink = StallingClient() if late else NetlinkClient()
            addresses = VipManager(netlink, [VIP], [arp])
            async with capture_frames(host) as frames:
                not_after_ns = clock.now_ns() + (SECOND if late else 30 * SECOND)
                ((outcome, *_),) = await addresses.add([(Address(VIP), not_after_ns, None)])
                await async_until(lambda: bool(checked_ips))  # without a stall, the first check comes after 50 ms
            assert outcome is OperationOutcome.OK and bool(frames_from(frames, VIP)) is not late, frames
            arp.close()
            netlink.close()


@case
async def stall_after_the_gate_check_cancels_the_announcement() -> None:
    """A daemon that finds the gate open and then stalls checks the gate again before it sends a frame."""
    checked_ips: list[str] = []

    def close_during_first_check(ip: str) -> bool:
        checked_ips.append(ip)
        if len(checked_ips) > 1:
            return True
        time.sleep(2 * VERIFICATION_TTL_NS / SECOND)
        return False

    async with local_host() as host:
        host.add_base_address()
        arp = NeighborService(
            host.addresses.filter_present, host.observed.extend, PROBE_MARK, is_silenced=close_during_first_check
        )
        async with capture_frames(host) as frames:
            arp.announce("eth0", [BASE_IP])
            await async_until(lambda: len(checked_ips) > 2)
        assert not frames_from(frames, BASE_IP), frames
        arp.close()


@case
async def address_is_not_added_if_its_gate_cannot_be_installed() -> None:
    """An address is not added if its gate cannot be installed."""
    async with local_host() as host:
        host.add_base_address()
        web = GroupDef("web", ("a", "b"), (Resource(VIP, "address", "IPaddr2", (), Address(VIP)),), exclusive=False)
        gates = AddressGateManager(Timing(), lambda: (web,), lambda ips: None)
        gates.on_guard_status("")
        addresses = VipManager(host.netlink, [VIP], gates=gates)
        both = [(Address(VIP), 0, None), (Address(OTHER_VIP), 0, None)]
        with foreign_guard_table():
            for (outcome, code, args), vip in zip(await addresses.add(both), (VIP, OTHER_VIP), strict=True):
                assert (outcome, code, args["ip"]) == (OperationOutcome.FAILED, "address-guard-failed", vip)
                assert format_message(code, **args)
            assert not await addresses.filter_present({VIP: "", OTHER_VIP: ""})
        assert {result[0] for result in await addresses.add(both)} == {OperationOutcome.OK} and gates.is_silenced(VIP)
        gates.close()


@case
async def leftover_address_is_removed_before_its_stale_gate() -> None:
    """A leftover address that is no longer configured is removed before its gate.

    All of hbcored was killed and the configuration changed before the next start, so the peer may hold the address by
    now. An address that an administrator added is left alone.
    """
    async with local_host() as host:
        host.add_base_address()
        vip, other = Address(VIP, 24, "eth0"), Address(OTHER_VIP, 24, "eth0")
        web = GroupDef(
            "web", ("a", "b"), tuple(Resource(a.ip, "address", "IPaddr2", (), a) for a in (vip, other)), exclusive=False
        )
        definitions = [web]
        gates = AddressGateManager(Timing(), lambda: tuple(definitions), lambda ips: None)
        gates.on_guard_status("")
        addresses = VipManager(host.netlink, [VIP, OTHER_VIP], gates=gates)
        assert {result[0] for result in await addresses.add([(vip, 0, 90), (other, 0, 90)])} == {OperationOutcome.OK}
        definitions[0] = replace(web, resources=web.resources[:1])
        await addresses.remove_stale_gates([vip, other])
        assert host.list_addresses().keys() == {f"{BASE_IP}/24", f"{VIP}/24"} and gates.is_silenced(VIP)
        ip("addr", "add", f"{OTHER_VIP}/24", "dev", "eth0")
        await addresses.remove_stale_gates([vip, other])
        assert f"{OTHER_VIP}/24" in host.list_addresses()
        gates.close()


@case
async def foreign_arp_traffic_for_watched_addresses_is_reported() -> None:
    """Other hosts' announcements of and requests for watched addresses are reported."""
    async with local_host() as host:
        host.add_base_address()
        host.arp.local_macs = (await host.addresses.read_interfaces()).macs
        host.arp.watch({"eth0": [VIP, OTHER_VIP]})
        await assert_reports_rate_limited(host, VIP)
        host.peer.ip("neigh", "flush", "dev", "p0")
        trigger_arp_request(OTHER_VIP, host.peer.nsenter)
        await async_until(lambda: bool(host.observed))
        assert {(s.ip, s.mac, s.kind) for s in host.observed} == {(OTHER_VIP, host.peer.mac, "question")}
        host.observed.clear()
        host.arp.announce("eth0", [VIP])  # local announcements and other addresses are not reported
        host.peer.ip("addr", "add", "192.168.100.77/24", "dev", "p0")
        await host.arp.probe("eth0", ["192.168.100.77"], BASE_IP)
        assert {s.ip for s in host.observed} <= {OTHER_VIP}, (
            "only the peer's repeated request for OTHER_VIP may be reported"
        )


@case
async def address_is_announced_again_after_another_host_has_used_it() -> None:
    """A neighbor that has learned the other host's MAC address would otherwise keep it until the periodic one."""
    announcer.REPEAT_DELAYS_NS, announcer.STEADY_INTERVAL_NS = (), 1 << 62  # type: ignore[assignment]
    async with local_host() as host:
        host.add_base_address()
        host.arp.watch({"eth0": [VIP]})
        await host.run_operation(Address(VIP))
        host.peer.ip("neigh", "replace", VIP, "lladdr", FOREIGN_MAC, "dev", "p0", "nud", "reachable")
        await assert_reports_rate_limited(host, VIP)
        await async_until(lambda: peer_lladdr(host, VIP) not in (FOREIGN_MAC, None, ""))


@case
async def probe_mark_distinguishes_cluster_nodes_from_clients() -> None:
    """The probe mark distinguishes a cluster node's ARP requests from a client's."""
    async with local_host() as host:
        host.add_base_address()
        host.arp.watch({"eth0": [VIP]})
        for mark, kind in ((PROBE_MARK, "probe"), (b"others", "question")):
            async with host.peer.spawn("ask", VIP, PEER_IP, mark.decode()):
                await async_until(lambda: bool(host.observed))
            await asyncio.sleep(0.02)  # let the remaining requests be reported
            assert {(s.ip, s.mac, s.kind) for s in host.observed} == {(VIP, host.peer.mac, kind)}
            host.observed.clear()


@case
async def reports_of_an_arp_flood_are_rate_limited() -> None:
    """Reports of an ARP flood are rate-limited."""
    async with local_host() as host:
        host.add_base_address()
        host.arp.watch({"eth0": [VIP]})
        started_ns = clock.now_ns()
        async with host.peer.spawn("flood", VIP, "3000") as flooding:
            assert flooding.stdout is not None
            await flooding.stdout.readline()  # all were sent
            await async_until(lambda: host.arp.suppressed > 0 and len(host.observed) >= 64)
        assert len(host.observed) <= 65 * (1 + (clock.now_ns() - started_ns) // (100 * MS))
        replies = (await host.arp.probe("eth0", [PEER_IP], BASE_IP)).replies[PEER_IP]
        assert len(replies) == 1  # and a probe still works


@case
async def runner_starts_and_stops_an_address() -> None:
    async with local_host() as host:
        host.add_base_address()
        runner = host.make_runner()
        vip = Resource(VIP, "address", "IPaddr", address=Address(VIP, 24, "eth0", "192.168.100.255"))
        output = []
        for operation in ("status", "start", "status", "stop", "status"):
            (result,) = await runner.run_addresses([RunOperation(1, "", vip, operation, SECOND)], {"": None})
            output.append((result.outcome.value, result.detail))
        assert output == [
            ("stopped", f"{VIP} is not present"),
            ("ok", f"{VIP}/24 eth0:0"),
            ("running", f"{VIP}/24 eth0:0"),
            ("ok", f"{VIP} was removed"),
            ("stopped", f"{VIP} is not present"),
        ]


@case
async def import_uses_less_than_5_mb() -> None:
    """Importing and using the address modules takes less than 5 MB, a cost that every daemon pays at startup."""
    body = (
        "import sys, time, asyncio\n"
        "def pss(): return next(int(l.split()[1]) for l in open('/proc/self/smaps_rollup') if l.startswith('Pss:'))\n"
        "before, modules, begun = pss(), len(sys.modules), time.perf_counter()\n"
        "from hbcore.host.netlink.client import NetlinkClient\n"
        "import hbcore.host.net.vip, hbcore.host.neighbor.service\n"
        "async def main():\n"
        "    netlink = NetlinkClient(); await netlink.list_interfaces(); await netlink.list_addresses()\n"
        "    netlink.close()\n"
        "asyncio.run(main())\n"
        "print(pss() - before, len(sys.modules) - modules, round((time.perf_counter() - begun) * 1000))\n"
    )
    process = await asyncio.create_subprocess_exec(sys.executable, "-c", body, stdout=subprocess.PIPE, cwd=ROOT)
    output, _ = await process.communicate()
    assert process.returncode == 0
    kilobytes, modules, ms = map(int, output.split())
    print(f"address agent and ARP: {kilobytes} kB, {modules} modules, {ms} ms")
    assert kilobytes < 5_000


@pytest.mark.system
@pytest.mark.needs("ip", "unshare", "nsenter", "setpriv", "nft")
@pytest.mark.parametrize("name", sorted(CASES))
def test_ipv4_vips(name: str) -> None:
    run_case(__file__, name)


# -- Entry point in the namespace --------------------------------------------------------------------------------------


if __name__ == "__main__":
    asyncio.run(asyncio.wait_for(CASES[sys.argv[1]](), 100))
