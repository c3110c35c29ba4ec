"""The address agent and ARP against the real kernel: two machines on a wire, made of network namespaces.

Each case is a coroutine that runs in namespaces of its own: this file runs itself there as a program (`unshare`; an
ordinary user gets a user namespace, too). Our host has eth0, the peer has p0 at the other end; both end with the case.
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

from hbcore.daemon.drivers.guard import GateManager
from hbcore.engine.pulse.leases import RenewalResult
from hbcore.host import clock, sysctl
from hbcore.host.firewall.guard import Guard
from hbcore.host.neighbor.probe import ProbeResult
from hbcore.host.neighbor.service import NeighborService
from hbcore.host.net.vip import VipManager, find_default_gateway
from hbcore.host.net.vip_placement import HostAddress, PlacementFailure, VipPlacement
from hbcore.host.netlink import rtnetlink
from hbcore.host.netlink.client import (
    AddAddressRequest,
    AddressEvent,
    InterfaceEvent,
    NetlinkClient,
    NetlinkEvent,
    NetlinkOverrun,
)
from hbcore.messages import format_message
from hbcore.model.config import MS, SECOND, Address, GroupDef, Resource, Timing, Weight
from hbcore.model.effects import RunOperation
from hbcore.model.events import OperationFinished, OperationOutcome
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
    run_case,
    set_sysctl,
)
from tests.support.paths import ROOT
from tests.support.wait import async_until

CASES: dict[str, Case] = {}


def case(function: Case) -> Case:
    CASES[function.__name__] = function
    return function


# --- the two machines ---------------------------------------------------------------------------------------------


def read_only(path: str) -> None:
    subprocess.run(["mount", "--bind", path, path], check=True)
    subprocess.run(["mount", "-o", "remount,ro,bind", path], check=True)


def ask_for(address: str, inside: Sequence[str] = ()) -> None:
    """Make a kernel ask by ARP for an address, as any client would."""
    body = f"import socket; socket.socket(2, 2).sendto(b'x', ('{address}', 9))"
    subprocess.run([*inside, sys.executable, "-c", body], check=True)


# --- addresses -----------------------------------------------------------------------------------------------------


@case
async def add_and_remove_are_idempotent() -> None:
    async with local_host() as here:
        here.add_base_address()
        vip = Address(VIP)
        assert await here.run_operation(vip, "look") == ("stopped", "address-absent")
        assert await here.run_operation(vip) == ("ok", "address-up")
        assert here.list_addresses() == {f"{BASE_IP}/24": "eth0", f"{VIP}/24": "eth0:0"}
        assert "brd 192.168.100.255 scope global secondary eth0:0" in ip("addr", "show", "dev", "eth0")
        assert await here.run_operation(vip, "look") == ("running", "address-present")
        assert await here.run_operation(vip) == ("ok", "address-adopted")
        assert len(here.list_addresses()) == 2
        assert await here.run_operation(vip, "down") == ("ok", "address-down")
        assert here.list_addresses() == {f"{BASE_IP}/24": "eth0"}
        assert await here.run_operation(vip, "down") == ("ok", "address-absent")


@case
async def refusals() -> None:
    async with local_host() as here:
        assert await here.run_operation(Address(VIP)) == ("unready", "address-no-subnet")
        here.add_base_address()
        assert await here.run_operation(Address(VIP, 24, "eth9")) == ("unready", "address-no-device")
        assert await here.run_operation(Address(VIP, 24, "eth0"), "down") == ("ok", "address-absent")
        late = await here.up(Address(VIP), clock.now_ns() - 1)
        assert late[:2] == (OperationOutcome.LATE, "address-late")
        ip("link", "set", "eth0", "down")
        assert await here.run_operation(Address(VIP, 24, "eth0")) == ("unready", "address-device-down")
        assert VIP + "/24" not in here.list_addresses()


@case
async def labels_are_first_free_and_kept() -> None:
    async with local_host() as here:
        here.add_base_address()
        ip("addr", "add", "192.168.100.50/24", "dev", "eth0", "label", "eth0:0")  # an administrator's own alias
        for address in (VIP, OTHER_VIP):
            await here.run_operation(Address(address))
        assert here.list_addresses()[f"{VIP}/24"] == "eth0:1"
        assert here.list_addresses()[f"{OTHER_VIP}/24"] == "eth0:2"
        await here.run_operation(Address(VIP), "down")
        await here.run_operation(Address(OTHER_VIP))
        assert here.list_addresses()[f"{OTHER_VIP}/24"] == "eth0:2"
        await here.run_operation(Address(VIP))
        assert here.list_addresses()[f"{VIP}/24"] == "eth0:1"


@case
async def removing_one_never_removes_another() -> None:
    """No base address in the subnet and promote_secondaries 0: the kernel would take the second one along."""
    first, second = Address(VIP, 24, "eth0"), Address(OTHER_VIP, 24, "eth0")
    async with local_host() as here:
        for key in ("all", "eth0"):
            set_sysctl(key, "promote_secondaries", 0)
        ip("addr", "add", f"{VIP}/24", "dev", "eth0")
        ip("addr", "add", f"{OTHER_VIP}/24", "dev", "eth0")
        ip("addr", "del", f"{VIP}/24", "dev", "eth0")
        assert here.list_addresses() == {}, "the kernel does not do what this test is about"

        for one, other in ((first, second), (second, first)):
            set_sysctl("eth0", "promote_secondaries", 0)
            await here.run_operation(one)
            await here.run_operation(other)
            assert await here.run_operation(one, "down") == ("ok", "address-down")
            assert list(here.list_addresses()) == [f"{other.ip}/24"]
            await here.run_operation(other, "down")

        set_sysctl("eth0", "promote_secondaries", 0)
        await here.run_operation(first)
        here.add_base_address()  # the base address came after the VIP, so it hangs on it
        await here.run_operation(second)
        await here.run_operation(first, "down")
        assert sorted(here.list_addresses()) == [f"{BASE_IP}/24", f"{OTHER_VIP}/24"]


@case
async def removing_one_with_proc_read_only() -> None:
    """A container's /proc/sys: the setting cannot be had, so what the kernel takes along is put back."""
    async with local_host() as here:
        for key in ("all", "eth0"):
            set_sysctl(key, "promote_secondaries", 0)
        read_only("/proc/sys")
        assert not sysctl.ensure_promote_secondaries("eth0")
        await here.run_operation(Address(VIP, 24, "eth0"))
        await here.run_operation(Address(OTHER_VIP, 24, "eth0"))
        assert await here.run_operation(Address(VIP, 24, "eth0"), "down") == ("ok", "address-down")
        assert here.list_addresses() == {f"{OTHER_VIP}/24": "eth0:1"}


@case
async def one_place_only() -> None:
    """Found with another netmask or on another card, it ends up where it belongs, once."""
    async with local_host() as here:
        here.add_base_address()
        ip("link", "add", "eth1", "type", "bridge")
        ip("link", "set", "eth1", "up")
        ip("addr", "add", f"{VIP}/32", "dev", "eth0")
        ip("addr", "add", f"{VIP}/24", "dev", "eth1")
        ip("addr", "add", f"{VIP}/32", "dev", "lo")  # a director's: not ours to touch
        assert await here.run_operation(Address(VIP), "look") == ("running", "address-present")
        await here.run_operation(Address(VIP))
        assert (here.list_addresses(), here.list_addresses("eth1")) == (
            {f"{BASE_IP}/24": "eth0", f"{VIP}/24": "eth0:0"},
            {},
        )
        await here.run_operation(Address(VIP), "down")
        assert here.list_addresses() == {f"{BASE_IP}/24": "eth0"}
        assert f"{VIP}/32" in here.list_addresses("lo")
        assert await here.run_operation(Address(VIP), "look") == ("stopped", "address-absent")


@case
async def facts_of_the_host() -> None:
    async with local_host() as here:
        here.add_base_address()
        ip("route", "add", "default", "via", "192.168.100.254", "dev", "eth0", "metric", "200")
        ip("route", "add", "default", "via", "192.168.100.253", "dev", "eth0", "metric", "100")
        (service,) = (await here.addresses.read_interfaces()).list_service_interfaces(
            [Address(VIP), Address(OTHER_VIP)]
        )
        (link,) = json.loads(ip("-j", "link", "show", "eth0"))
        assert (service.mac.hex(":"), service.ip) == (link["address"], BASE_IP)
        assert service.mac in (await here.addresses.read_interfaces()).macs
        assert find_default_gateway("eth0") == "192.168.100.253"
        assert find_default_gateway("lo") == ""
        assert await here.addresses.list_neighbors("eth0") == []
        ask_for("192.168.100.77")  # nobody: the kernel keeps it as failed
        ip("neigh", "replace", PEER_IP, "lladdr", here.peer.mac.hex(":"), "dev", "eth0", "nud", "stale")
        assert [(n.ip, n.mac) for n in await here.addresses.list_neighbors("eth0")] == [(PEER_IP, here.peer.mac)]
        assert await here.addresses.list_neighbors("eth9") == []
        assert sysctl.get_effective("eth0", "arp_ignore") != 8
        set_sysctl("all", "arp_ignore", 8)
        assert sysctl.get_effective("eth0", "arp_ignore") == 8
        assert isinstance((await here.addresses.read_interfaces()).resolve(Address(VIP)), VipPlacement)
        assert isinstance((await here.addresses.read_interfaces()).resolve(Address("203.0.113.1")), PlacementFailure)


@case
async def fast() -> None:
    """Target: 3 ms each. The limit of the test is wider, since the machine has other work."""
    async with local_host() as here:
        here.add_base_address()
        here.addresses.announcers = ()
        up, down = [], []
        for _ in range(100):
            begun = time.perf_counter()
            await here.run_operation(Address(VIP))
            between = time.perf_counter()
            await here.run_operation(Address(VIP), "down")
            up.append((between - begun) * 1000)
            down.append((time.perf_counter() - between) * 1000)
        for name, figures in (("up", up), ("down", down)):
            figures.sort()
            print(f"{name}: median {figures[50]:.2f} ms, worst {figures[-1]:.2f} ms")
            assert figures[10] < 6  # that it can be so; how it usually is, is printed


@case
async def emergency_removal_by_pulse() -> None:
    async with local_host() as here:
        set_sysctl("eth0", "promote_secondaries", 0)
        (link,) = json.loads(ip("-j", "link", "show", "eth0"))
        ip("addr", "add", f"{VIP}/24", "dev", "eth0", "label", "eth0:0")
        ip("addr", "add", f"{OTHER_VIP}/24", "dev", "eth0", "label", "eth0:1")
        sock = rtnetlink.open_socket()
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(link["ifindex"], VIP, 24)]) == [0]
        assert here.list_addresses() == {f"{OTHER_VIP}/24": "eth0:1"}
        assert_fast_removal(rtnetlink.InterfaceAddress(link["ifindex"], VIP, 24))
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(link["ifindex"], VIP, 24)]) == [
            0
        ]  # gone is gone
        assert rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(9999, VIP, 24)]) == [0]
        assert here.list_addresses() == {f"{OTHER_VIP}/24": "eth0:1"}
        sock.close()


@case
async def refused_without_the_right_to() -> None:
    """Both ways of changing an address say EPERM instead of success."""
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
        "    print(up[0].value, up[2]['why'], down[0].value, down[2]['why'])\n"
        f"    print(*rtnetlink.delete_addresses(rtnetlink.open_socket(), [rtnetlink.InterfaceAddress(2, {VIP!r}, 24)]))\n"
        "asyncio.run(main())\n"
    )
    async with local_host() as here:
        here.add_base_address()
        await here.run_operation(Address(VIP))
        drop = ["setpriv", "--bounding-set=-net_admin", "--inh-caps=-net_admin"]
        run = await asyncio.create_subprocess_exec(*drop, sys.executable, "-c", body, stdout=subprocess.PIPE, cwd=ROOT)
        said, _ = await run.communicate()
        assert said.decode().split() == ["failed", "EPERM", "failed", "EPERM", "1"], said
        assert f"{VIP}/24" in here.list_addresses()


@case
async def a_broken_socket_is_replaced() -> None:
    async with local_host() as here:
        here.add_base_address()
        runner = here.make_runner()
        vip = Resource(VIP, "address", "IPaddr", address=Address(VIP))

        async def ask(operation: str) -> OperationFinished:
            (done,) = await runner.run_addresses([RunOperation(1, "", vip, operation, SECOND)], {"": None})
            return done

        await ask("status")
        asked = here.netlink._dumper._sock
        assert asked is not None
        asked.close()
        broken = await ask("start")
        assert (broken.outcome, "could not be asked" in broken.detail) == (OperationOutcome.UNKNOWN, True), broken
        assert (await ask("start")).outcome is OperationOutcome.OK
        looking = [
            asyncio.create_task(here.addresses.filter_present({VIP: ""})) for _ in range(20)
        ]  # at once, some given up
        await asyncio.sleep(0)
        for task in looking[::2]:
            task.cancel()
        done = await asyncio.gather(*looking, return_exceptions=True)
        assert done[1::2] == [{VIP}] * 10


@case
async def reports_of_the_kernel() -> None:
    async with local_host() as here:
        here.add_base_address()
        set_sysctl("eth0", "disable_ipv6", 1, family=6)  # or one comes once its DAD is over
        heard: list[NetlinkEvent] = []

        async def listen() -> None:
            async for reports in here.addresses.watch_events():
                heard.extend(reports)

        listening = asyncio.create_task(listen())

        async def wait_for(count: int) -> None:
            await async_until(lambda: len(heard) >= count)

        await wait_for(1)
        assert isinstance(heard[0], NetlinkOverrun)
        await here.run_operation(Address(VIP))
        await wait_for(2)
        assert isinstance(heard[1], AddressEvent)
        assert (heard[1].added, heard[1].ip, heard[1].label, heard[1].self_initiated) == (True, VIP, "eth0:0", True)
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as pulse:
            pulse.bind((os.getppid(), 0))
            where = rtnetlink.InterfaceAddress(socket.if_nametoindex("eth0"), VIP, 24)
            assert rtnetlink.refresh_addresses(pulse, [where], 5) == [0], "which is no news"
        ip("addr", "del", f"{VIP}/24", "dev", "eth0")
        for _ in range(10):  # turns of the loop, none of which waits: the kernel told it before `ip` had ended
            await asyncio.sleep(0)
        assert len(heard) == 3
        assert isinstance(heard[2], AddressEvent)
        assert (heard[2].added, heard[2].ip, heard[2].self_initiated) == (False, VIP, False)
        here.peer.ip("link", "set", "p0", "down")  # carrier
        await wait_for(4)
        assert isinstance(heard[3], InterfaceEvent)
        assert (heard[3].device, heard[3].up) == ("eth0", False)
        here.peer.ip("link", "set", "p0", "up")
        await wait_for(5)
        assert isinstance(heard[4], InterfaceEvent)
        assert heard[4].up
        ip("link", "set", "eth0", "address", "02:00:00:00:00:77")  # a bridge lost the port that it had its address of
        await wait_for(6)
        assert isinstance(heard[5], InterfaceEvent)
        assert heard[5].up and heard[5].mac_changed
        ip("link", "set", "eth0", "mtu", "1400")  # neither carrier nor name: nothing to say
        ip("link", "del", "eth0")
        await wait_for(7)
        last = next(r for r in heard[6:] if isinstance(r, InterfaceEvent))
        assert not last.up
        listening.cancel()
        with suppress(asyncio.CancelledError):
            await listening


@case
async def lost_reports_are_reported() -> None:
    """A burst the socket cannot hold while the loop is busy: an Overrun comes, and the reports after it are heard."""
    async with local_host() as here:
        ip("link", "add", "eth5", "type", "bridge")
        ip("link", "set", "eth5", "up")
        heard: list[NetlinkEvent] = []

        async def listen() -> None:
            async for reports in here.addresses.watch_events():
                heard.extend(reports)

        listening = asyncio.create_task(listen())
        await async_until(lambda: bool(heard))
        lines = "".join(f"addr add 10.9.{n // 250}.{n % 250 + 1}/32 dev eth5\n" for n in range(6000))
        ip_batch(lines)  # blocks the loop, on purpose
        await async_until(lambda: sum(isinstance(r, NetlinkOverrun) for r in heard) == 2)
        ip("addr", "add", "10.10.10.10/32", "dev", "eth5")
        await async_until(lambda: any(isinstance(r, AddressEvent) and r.ip == "10.10.10.10" for r in heard))
        listening.cancel()
        with suppress(asyncio.CancelledError):
            await listening


# --- ARP -----------------------------------------------------------------------------------------------------------


@case
async def probe_of_a_living_peer() -> None:
    async with local_host() as here:
        here.add_base_address()
        here.peer.ip("addr", "add", f"{VIP}/24", "dev", "p0")
        mac = here.peer.mac

        async def probe(source: str) -> ProbeResult:
            found = await here.arp.probe("eth0", [VIP, PEER_IP, OTHER_VIP], source, confirm_macs=[mac])
            assert found.error == ""
            assert found.replies[OTHER_VIP] == []
            for target in (VIP, PEER_IP):
                (answer,) = found.replies[target]
                assert (answer.mac, answer.confirmed) == (mac, True)
                assert found.started_ns <= answer.at_ns < found.ended_ns - 5 * MS, "when it came, not when it was read"
            return found

        for source in (BASE_IP, ""):
            await assert_probe_within(160, partial(probe, source))
        (foreign,) = (await here.arp.probe("eth0", [VIP], BASE_IP)).replies[VIP]
        assert (foreign.mac, foreign.confirmed) == (mac, False)


@case
async def probe_finds_silence_in_95_ms() -> None:
    async with local_host() as here:
        here.add_base_address()

        async def probe() -> ProbeResult:
            found = await here.arp.probe("eth0", [VIP, OTHER_VIP], BASE_IP)
            assert found.replies == {VIP: [], OTHER_VIP: []}
            assert found.error == ""
            return found

        await assert_probe_within(115, probe)


@case
async def a_switch_that_answers_for_a_dead_machine_is_not_confirmed() -> None:
    """Broadcast questions are answered with the dead machine's MAC; unicast ones reach nobody."""
    async with local_host() as here:
        here.add_base_address()
        ghost = bytes.fromhex(FOREIGN_MAC.replace(":", ""))
        for source in (BASE_IP, ""):
            async with here.peer.spawn("suppress", VIP, FOREIGN_MAC):
                (answer,) = (await here.arp.probe("eth0", [VIP], source, confirm_macs=[ghost])).replies[VIP]
            assert (answer.mac, answer.confirmed) == (ghost, False)


@case
async def our_own_cards_are_nobody() -> None:
    """The VIP is on a second card of ours on the same wire."""
    async with local_host() as here:
        here.add_base_address()
        here.peer.add_second_link()
        ip("addr", "add", f"{VIP}/32", "dev", "eth1")
        assert len((await here.arp.probe("eth0", [VIP], "")).replies[VIP]) == 1  # it does answer itself
        here.arp.local_macs = (await here.addresses.read_interfaces()).macs
        assert (await here.arp.probe("eth0", [VIP], "")).replies[VIP] == []


@case
async def a_probe_that_cannot_leave_says_so() -> None:
    async with local_host() as here:
        here.add_base_address()
        ip("link", "set", "eth0", "down")
        assert (await here.arp.probe("eth0", [VIP], BASE_IP)).error == "ENETDOWN"
        ip("link", "set", "eth0", "up")
        cards = ((ip, "eth0"), (here.peer.ip, "p0"))
        await async_until(lambda: all("state UP" in at("link", "show", card) for at, card in cards))
        here.peer.ip("addr", "add", f"{VIP}/24", "dev", "p0")
        found = await here.arp.probe("eth0", [VIP], BASE_IP)
        assert (found.error, len(found.replies[VIP])) == ("", 1)  # the same socket hears again
        assert (await here.arp.probe("eth9", [VIP], BASE_IP)).error == "ENODEV"


@case
async def listening_survives_a_new_card_of_the_same_name() -> None:
    async with local_host() as here:
        here.add_base_address()
        here.arp.watch({"eth0": [VIP]})
        ip("link", "set", "eth0", "name", "old0")
        ip("link", "del", "old0")
        here.peer.close()
        here.peer = PeerHost()
        here.add_base_address()
        here.peer.ip("addr", "add", f"{VIP}/24", "dev", "p0")
        assert here.arp.watch({"eth0": [VIP], "eth9": [OTHER_VIP]}) == {"eth9": "ENODEV"}
        async with here.peer.spawn("say", VIP, FOREIGN_MAC, "1"):
            await async_until(lambda: len(here.observed) == 1)
        (answer,) = (await here.arp.probe("eth0", [VIP], BASE_IP)).replies[VIP]
        assert answer.mac == here.peer.mac


@case
async def who_hides_behind_arp_ignore() -> None:
    """A probe from our base address is answered as long as arp_ignore is not 8 (what `hbctl check` warns of)."""
    async with local_host() as here:
        here.add_base_address()
        here.peer.ip("addr", "add", f"{VIP}/24", "dev", "p0")
        answered = {}
        for value in (0, 1, 2, 3, 8):
            here.peer.sysctl("all/arp_ignore", value)
            found = (await here.arp.probe("eth0", [VIP], BASE_IP, confirm_macs=[here.peer.mac])).replies[VIP]
            answered[value] = [a.confirmed for a in found]
        assert answered == {0: [True], 1: [True], 2: [True], 3: [True], 8: []}


@case
async def announcing() -> None:
    async with local_host() as here:
        here.add_base_address()
        await assert_peer_cache_updated(here, VIP)
        heard = await assert_announce_schedule(here, VIP)
        assert {(f["to"], f["target"]) for f in heard} == {("ff:ff:ff:ff:ff:ff", VIP)}
        assert len(heard) <= 10 and [f["op"] for f in heard] == [1, 2] * (len(heard) // 2), heard


@case
async def no_announcement_after_the_address_went() -> None:
    """It went by our own hand, or by somebody else's: not one more frame."""
    async with local_host() as here:
        here.add_base_address()

        async def ours() -> None:
            await here.run_operation(Address(VIP), "down")
            assert not any(task.get_name().startswith("announce") for task in asyncio.all_tasks())

        async def theirs() -> None:
            ip("addr", "del", f"{VIP}/24", "dev", "eth0")

        for remove in (ours, theirs):
            await assert_silent_after_removal(here, VIP, remove)


class Late(socket.socket):
    """The kernel's first answer comes after its reader gave up."""

    given_up = False

    def recv(self, size: int, flags: int = 0, /) -> bytes:
        if not self.given_up:
            self.given_up = True
            raise TimeoutError
        return super().recv(size, flags)


@case
async def a_late_answer_is_not_the_next_ones() -> None:
    async with local_host() as here:
        here.add_base_address()
        (link,) = json.loads(ip("-j", "link", "show", "eth0"))
        with Late(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as sock:
            with suppress(TimeoutError):
                rtnetlink.delete_addresses(sock, [rtnetlink.InterfaceAddress(link["ifindex"], VIP, 24)])
            assert sock.given_up
            assert rtnetlink.refresh_addresses(
                sock, [rtnetlink.InterfaceAddress(link["ifindex"], BASE_IP, 24)], 60
            ) == [0]


@case
async def no_announcement_while_the_guard_shuts_it() -> None:
    """A packet socket passes every gate, so whoever was stopped in the middle of its round has to ask. Open again, it
    goes on."""
    async with local_host() as here:
        here.add_base_address()
        guard = Guard()
        web = GroupDef("web", ("a", "b"), (Resource(VIP, "address", "IPaddr2", (), Address(VIP)),), Weight.LIGHT)
        gates = GateManager(Timing(), lambda: (web,), lambda ips: None)
        gates.on_guard_status("")
        here.arp = NeighborService(
            here.addresses.filter_present, here.observed.extend, PROBE_MARK, is_silenced=gates.is_silenced
        )
        here.addresses.announcers = (here.arp,)

        def opened(ns: int) -> None:
            assert begin_renewal(guard, [VIP], 30 * SECOND) is RenewalResult.DONE
            assert commit_renewal(guard, [VIP], ns, fresh=True) is RenewalResult.DONE

        gates.install_gates([VIP])
        opened(30 * SECOND)
        async with capture_frames(here) as heard:
            await here.run_operation(Address(VIP))
            await async_until(lambda: len(frames_from(heard, VIP)) >= 4)  # at once, and after 50 ms
            opened(10 * MS)
            await async_until(lambda: gates.is_silenced(VIP))
            shut = time.time()
            await asyncio.sleep(0.4)  # more than 200 ms after it came
            again = time.time()
            opened(30 * SECOND)
            await async_until(lambda: bool(frames_from(heard, VIP, again)))
        assert not [frame for frame in frames_from(heard, VIP, shut) if frame["at"] < again], heard
        guard.close()
        gates.close()


@case
async def who_was_stopped_after_putting_it_on_asks_before_the_first_announcement_too() -> None:
    class Stopped(NetlinkClient):
        def apply_changes(self, changes: Sequence[AddAddressRequest | HostAddress]) -> list[int]:
            codes = super().apply_changes(changes)
            time.sleep(max(0, not_after_ns - clock.now_ns()) / 1e9 + 0.01)
            return codes

    asked: list[str] = []

    def silenced(ip: str) -> bool:
        asked.append(ip)
        return True

    for late in (False, True):
        async with local_host() as here:
            here.add_base_address()
            asked.clear()
            arp = NeighborService(here.addresses.filter_present, here.observed.extend, PROBE_MARK, is_silenced=silenced)
            netlink = Stopped() if late else NetlinkClient()
            addresses = VipManager(netlink, [VIP], [arp])
            async with capture_frames(here) as heard:
                not_after_ns = clock.now_ns() + (SECOND if late else 30 * SECOND)
                ((outcome, *_),) = await addresses.add([(Address(VIP), not_after_ns, None)])
                await async_until(lambda: bool(asked))  # who was in time asks after 50 ms
            assert outcome is OperationOutcome.OK and bool(frames_from(heard, VIP)) is not late, heard
            arp.close()
            netlink.close()


@case
async def nothing_is_put_on_whose_gate_the_kernel_refuses() -> None:
    async with local_host() as here:
        here.add_base_address()
        web = GroupDef("web", ("a", "b"), (Resource(VIP, "address", "IPaddr2", (), Address(VIP)),), Weight.LIGHT)
        gates = GateManager(Timing(), lambda: (web,), lambda ips: None)
        gates.on_guard_status("")
        addresses = VipManager(here.netlink, [VIP], gates=gates)
        both = [(Address(VIP), 0, None), (Address(OTHER_VIP), 0, None)]
        with foreign_guard_table():
            for (outcome, code, args), ip in zip(await addresses.add(both), (VIP, OTHER_VIP), strict=True):
                assert (outcome, code, args["ip"]) == (OperationOutcome.FAILED, "address-ungated", ip)
                assert format_message(code, **args)
            assert not await addresses.filter_present({VIP: "", OTHER_VIP: ""})
        assert {found[0] for found in await addresses.add(both)} == {OperationOutcome.OK} and gates.is_silenced(VIP)
        gates.close()


@case
async def what_another_files_daemon_left_goes_before_its_gate() -> None:
    """All of hbcored was killed, and the files changed before the next start: the other node may have it by now. What
    an administrator put there stays.
    """
    async with local_host() as here:
        here.add_base_address()
        vip, other = Address(VIP, 24, "eth0"), Address(OTHER_VIP, 24, "eth0")
        web = GroupDef("web", ("a", "b"), tuple(Resource(a.ip, "address", "IPaddr2", (), a) for a in (vip, other)),
                       Weight.LIGHT)  # fmt: skip
        uses = [web]
        gates = GateManager(Timing(), lambda: tuple(uses), lambda ips: None)
        gates.on_guard_status("")
        addresses = VipManager(here.netlink, [VIP, OTHER_VIP], gates=gates)
        assert {found[0] for found in await addresses.add([(vip, 0, 90), (other, 0, 90)])} == {OperationOutcome.OK}
        uses[0] = replace(web, resources=web.resources[:1])
        await addresses.remove_stale_gates([vip, other])
        assert here.list_addresses().keys() == {f"{BASE_IP}/24", f"{VIP}/24"} and gates.is_silenced(VIP)
        ip("addr", "add", f"{OTHER_VIP}/24", "dev", "eth0")
        await addresses.remove_stale_gates([vip, other])
        assert f"{OTHER_VIP}/24" in here.list_addresses()
        gates.close()


@case
async def sightings() -> None:
    async with local_host() as here:
        here.add_base_address()
        here.arp.local_macs = (await here.addresses.read_interfaces()).macs
        here.arp.watch({"eth0": [VIP, OTHER_VIP]})
        await assert_reports_rate_limited(here, VIP)
        here.peer.ip("neigh", "flush", "dev", "p0")
        ask_for(OTHER_VIP, here.peer.nsenter)
        await async_until(lambda: bool(here.observed))
        assert {(s.ip, s.mac, s.kind) for s in here.observed} == {(OTHER_VIP, here.peer.mac, "question")}
        here.observed.clear()
        here.arp.announce("eth0", [VIP])  # our own words are no sighting, nor are those about other addresses
        here.peer.ip("addr", "add", "192.168.100.77/24", "dev", "p0")
        await here.arp.probe("eth0", ["192.168.100.77"], BASE_IP)
        assert {s.ip for s in here.observed} <= {OTHER_VIP}, "whose question the peer's kernel repeats after a second"


@case
async def a_node_of_the_cluster_is_told_from_a_client_by_its_questions() -> None:
    async with local_host() as here:
        here.add_base_address()
        here.arp.watch({"eth0": [VIP]})
        for mark, kind in ((PROBE_MARK, "probe"), (b"others", "question")):
            async with here.peer.spawn("ask", VIP, PEER_IP, mark.decode()):
                await async_until(lambda: bool(here.observed))
            await asyncio.sleep(0.02)  # what it still asked is read and told
            assert {(s.ip, s.mac, s.kind) for s in here.observed} == {(VIP, here.peer.mac, kind)}
            here.observed.clear()


@case
async def a_flood_of_sightings_is_bounded() -> None:
    async with local_host() as here:
        here.add_base_address()
        here.arp.watch({"eth0": [VIP]})
        begun_ns = clock.now_ns()
        async with here.peer.spawn("flood", VIP, "3000") as flooding:
            assert flooding.stdout is not None
            await flooding.stdout.readline()  # all were sent
            await async_until(lambda: here.arp.suppressed > 0 and len(here.observed) >= 64)
        assert len(here.observed) <= 65 * (1 + (clock.now_ns() - begun_ns) // (100 * MS))
        mine = (await here.arp.probe("eth0", [PEER_IP], BASE_IP)).replies[PEER_IP]
        assert len(mine) == 1  # and a probe still works


@case
async def the_runner_starts_and_stops_an_address() -> None:
    async with local_host() as here:
        here.add_base_address()
        runner = here.make_runner()
        vip = Resource(VIP, "address", "IPaddr", address=Address(VIP, 24, "eth0", "192.168.100.255"))
        said = []
        for operation in ("status", "start", "status", "stop", "status"):
            (done,) = await runner.run_addresses([RunOperation(1, "", vip, operation, SECOND)], {"": None})
            said.append((done.outcome.value, done.detail))
        assert said == [
            ("stopped", f"{VIP} is not on this node"),
            ("ok", f"{VIP}/24 eth0:0"),
            ("running", f"{VIP}/24 eth0:0"),
            ("ok", f"{VIP} was removed"),
            ("stopped", f"{VIP} is not on this node"),
        ]


@case
async def memory_and_time_of_the_import() -> None:
    """Each node pays for it at each start of a daemon."""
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
    run = await asyncio.create_subprocess_exec(sys.executable, "-c", body, stdout=subprocess.PIPE, cwd=ROOT)
    said, _ = await run.communicate()
    assert run.returncode == 0
    kilobytes, modules, ms = map(int, said.split())
    print(f"address agent and ARP: {kilobytes} kB, {modules} modules, {ms} ms")
    assert kilobytes < 5_000


@pytest.mark.system
@pytest.mark.needs("ip", "unshare", "nsenter", "setpriv", "nft")
@pytest.mark.parametrize("name", sorted(CASES))
def test_addresses(name: str) -> None:
    run_case(__file__, name)


# --- this file as a program ----------------------------------------------------------------------------------------


if __name__ == "__main__":
    asyncio.run(asyncio.wait_for(CASES[sys.argv[1]](), 100))
