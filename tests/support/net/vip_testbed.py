"""Test bed for virtual IP tests: this host (eth0) and a peer (p0) in two network namespaces.

Run as a module, it acts as the peer.
"""

from __future__ import annotations

import asyncio
import atexit
import itertools
import json
import os
import select
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

from hbcore.agents.lookup import AgentPaths
from hbcore.agents.runner import ResourceRunner
from hbcore.host import clock
from hbcore.host.neighbor import arp_frames
from hbcore.host.neighbor.probe import ProbeResult
from hbcore.host.neighbor.service import NeighborService
from hbcore.host.net.vip import VipManager, VipResult
from hbcore.host.netlink import rtnetlink
from hbcore.host.netlink.client import NetlinkClient
from hbcore.host.process.run import kill_process
from hbcore.messages import format_message
from hbcore.model.config import MS, Address
from hbcore.model.events import AddressObserved
from tests.support.paths import ROOT, module_name
from tests.support.wait import async_until

VIP, OTHER_VIP = "192.168.100.100", "192.168.100.101"
BASE_IP, PEER_IP = "192.168.100.1", "192.168.100.2"
FOREIGN_MAC = "02:00:00:00:de:ad"
PROBE_MARK = b"lab-42"
SO_RCVBUFFORCE, SO_TIMESTAMPNS = 33, 35  # asm-generic/socket.h
RCVBUF_BYTES = 8 << 20
Frame = dict[str, Any]  # one line of the output of `print_frames`
Case = Callable[[], Coroutine[None, None, None]]


def ip(*args: str) -> str:
    return subprocess.run(["ip", *args], capture_output=True, text=True, check=True).stdout


def set_sysctl(device: str, key: str, value: int, family: int = 4) -> None:
    Path(f"/proc/sys/net/ipv{family}/conf/{device}/{key}").write_text(str(value))


def ip_batch(lines: str, prefix: Sequence[str] = ()) -> None:
    subprocess.run([*prefix, "ip", "-batch", "-"], input=lines, text=True, check=True)


class PeerHost:
    """The host at the other end of eth0. `script` is the source file that `spawn` runs there."""

    def __init__(self, script: str = __file__) -> None:
        self._script = script
        self._holder = subprocess.Popen(["unshare", "-n", "sleep", "120"], stdout=subprocess.DEVNULL)
        own_namespace = os.readlink("/proc/self/ns/net")
        while os.readlink(f"/proc/{self._holder.pid}/ns/net") == own_namespace:
            time.sleep(0.002)
        self.nsenter = ["nsenter", "-t", str(self._holder.pid), "-n"]
        ip("link", "set", "lo", "up")
        ip("link", "add", "eth0", "type", "veth", "peer", "name", "p0", "netns", str(self._holder.pid))
        ip("link", "set", "eth0", "up")
        self.ip("link", "set", "p0", "up")
        self.ip("addr", "add", f"{PEER_IP}/24", "dev", "p0")

    def ip(self, *args: str) -> str:
        return subprocess.run([*self.nsenter, "ip", *args], capture_output=True, text=True, check=True).stdout

    def add_second_link(self) -> None:
        """Add a second local interface, eth1, on the same network. The peer bridges the two."""
        ip("link", "add", "eth1", "type", "veth", "peer", "name", "p1", "netns", str(self._holder.pid))
        self.ip("link", "add", "br0", "type", "bridge")
        for port in ("p0", "p1"):
            self.ip("link", "set", port, "master", "br0", "up")
        self.ip("link", "set", "br0", "up")
        ip("link", "set", "eth1", "up")

    def sysctl(self, key: str, value: int) -> None:
        line = f"echo {value} > /proc/sys/net/ipv4/conf/{key}"
        subprocess.run([*self.nsenter, "sh", "-c", line], check=True)

    @property
    def mac(self) -> bytes:
        (link,) = json.loads(self.ip("-j", "link", "show", "p0"))
        return bytes.fromhex(link["address"].replace(":", ""))

    @asynccontextmanager
    async def spawn(self, *args: str) -> AsyncIterator[asyncio.subprocess.Process]:
        """Run the peer's script with these arguments, and yield its process once it has printed its first line."""
        command = [*self.nsenter, sys.executable, "-m", module_name(self._script), *args]
        process = await asyncio.create_subprocess_exec(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert process.stdout is not None
        await process.stdout.readline()
        try:
            yield process
        finally:
            kill_process(process)
            await process.wait()

    def close(self) -> None:
        """Remove the link and the peer's namespace.

        The link is deleted explicitly, because the kernel cleans up namespaces asynchronously and the next peer needs
        the same interface name.
        """
        subprocess.run(["ip", "link", "del", "eth0"], check=False)
        self._holder.kill()
        self._holder.wait()


class LocalHost:
    """The local host and its peer, with the address and neighbor services connected as in the daemon."""

    def __init__(self, vips: Sequence[str] = (VIP, OTHER_VIP), script: str = __file__) -> None:
        self.peer = PeerHost(script)
        self.netlink = NetlinkClient()
        self.addresses = VipManager(self.netlink, vips)
        self.observed: list[AddressObserved] = []
        self.arp = NeighborService(self.addresses.filter_present, self.observed.extend, PROBE_MARK)
        self.addresses.announcers = (self.arp,)

    async def close(self) -> None:
        self.arp.close()
        self.netlink.close()
        self.peer.close()

    def add_base_address(self) -> None:
        ip("addr", "add", f"{BASE_IP}/24", "brd", "+", "dev", "eth0")

    def make_runner(self) -> ResourceRunner:
        runtime = Path(tempfile.mkdtemp(prefix="hbtui-"))
        atexit.register(shutil.rmtree, runtime)
        return ResourceRunner(
            node="node1",
            paths=AgentPaths(runtime / "ha.d"),
            output_dir=runtime / "output",
            addresses=self.addresses,
            now_ns=clock.now_ns,
            format_message=format_message,
        )

    async def run_operation(self, address: Address, operation: str = "up") -> tuple[str, str]:
        """Add ("up"), remove ("down") or query ("look") an address, and return (outcome, message code)."""
        if operation == "up":
            result = await self.up(address)
        else:
            (result,) = await {"down": self.addresses.remove, "look": self.addresses.query}[operation]([address])
        return result[0].value, result[1]

    async def up(self, address: Address, not_after_ns: int = 0, valid_s: int | None = None) -> VipResult:
        (result,) = await self.addresses.add([(address, not_after_ns, valid_s)])
        return result

    @staticmethod
    def list_addresses(device: str = "eth0") -> dict[str, str]:
        """Return the label of each IPv4 address on the interface, by "address/prefix", according to `ip`."""
        (link,) = json.loads(ip("-4", "-j", "addr", "show", "dev", device)) or [{"addr_info": []}]
        return {f"{a['local']}/{a['prefixlen']}": a.get("label", "") for a in link.get("addr_info", ())}


@asynccontextmanager
async def local_host(vips: Sequence[str] = (VIP, OTHER_VIP), script: str = __file__) -> AsyncIterator[LocalHost]:
    host = LocalHost(vips, script)
    try:
        yield host
    finally:
        await host.close()


async def assert_probe_within(limit_ms: float, probe: Callable[[], Awaitable[ProbeResult]]) -> None:
    """Assert that at least one of up to ten probes finishes within `limit_ms`.

    Machine load delays only some attempts, whereas a bug delays all of them. Any assertions in `probe` must hold on
    every attempt.
    """
    durations: list[float] = []
    while len(durations) < 10 and min(durations, default=limit_ms + 1) > limit_ms:
        result = await probe()
        durations.append((result.ended_ns - result.started_ns) / MS)
    assert min(durations) <= limit_ms, durations


def assert_fast_removal(address: rtnetlink.InterfaceAddress, *ip_args: str) -> None:
    """Assert that removing an address the way pulse does takes less than 50 ms.

    The best of five attempts counts, because a busy machine can delay any of them.
    """
    durations = []
    with rtnetlink.open_socket() as sock:
        for _ in range(5):
            ip("addr", "replace", f"{address.ip}/{address.prefix}", "dev", "eth0", *ip_args)
            started = time.perf_counter()
            assert rtnetlink.delete_addresses(sock, [address]) == [0]
            durations.append(time.perf_counter() - started)
    assert min(durations) < 0.05, durations


@asynccontextmanager
async def capture_frames(host: LocalHost) -> AsyncIterator[list[Frame]]:
    """Capture the ARP or NDP frames that the peer receives. The yielded list is complete when the block ends."""
    frames: list[Frame] = []

    async def read(lines: asyncio.StreamReader) -> None:
        async for line in lines:
            frames.append(json.loads(line))

    async with host.peer.spawn("listen") as listener:
        assert listener.stdin is not None and listener.stdout is not None
        reader_task = asyncio.create_task(read(listener.stdout))
        yield frames
        listener.stdin.close()
        await reader_task


def frames_from(frames: list[Frame], address: str, since: float = 0) -> list[Frame]:
    """Return the frames with this sender address that arrived after the Unix time `since`."""
    return [frame for frame in frames if frame["sender"] == address and frame["at"] > since]


async def assert_announce_schedule(host: LocalHost, address: str) -> list[Frame]:
    """Add an address, assert that it is announced on schedule for two seconds, and return the announcements.

    The tolerance grows by the longest stall of this process.
    """
    async with capture_frames(host) as frames:
        started = last = time.time()
        max_stall = 0.0
        await host.run_operation(Address(address))
        while not frames_from(frames, address, started + 1.99):
            assert last < started + 30, frames
            await asyncio.sleep(0.005)
            max_stall, last = max(max_stall, time.time() - last), time.time()
    announcements = frames_from(frames, address)
    for due in (0, 0.05, 0.2, 1.0, 2.0):
        assert any(due - 0.01 <= f["at"] - started <= due + 0.05 + max_stall for f in announcements), (
            due,
            started,
            max_stall,
            announcements,
        )
    return announcements


def peer_lladdr(host: LocalHost, address: str) -> str:
    """Return the MAC address that the peer's neighbor cache holds for an address."""
    (neighbor,) = json.loads(host.peer.ip("-j", "neigh", "show", address))
    return str(neighbor.get("lladdr"))


async def assert_peer_cache_updated(host: LocalHost, address: str) -> None:
    """Assert that the first announcement alone replaces an outdated entry in the peer's neighbor cache."""
    host.peer.ip("neigh", "replace", address, "lladdr", FOREIGN_MAC, "dev", "p0", "nud", "reachable")
    assert await host.run_operation(Address(address)) == ("ok", "address-up")
    host.arp.stop_announcing([address])
    (link,) = json.loads(ip("-j", "link", "show", "eth0"))
    await async_until(lambda: peer_lladdr(host, address) == link["address"])


async def assert_silent_after_removal(
    host: LocalHost, address: str, remove: Callable[[], Awaitable[None]]
) -> list[Frame]:
    """Add an address, assert that its announcements end after `remove`, and return those that were sent."""
    async with capture_frames(host) as frames:
        await host.run_operation(Address(address))
        await remove()
        removed_at = time.time()
        await asyncio.sleep(1.1)
    assert frames_from(frames, address), "the first announcement"
    grace_s = 0.1  # for a frame in flight; the next ones would be due 0.2 s and 1 s after the address was added
    assert frames_from(frames, address, removed_at + grace_s) == []
    return frames_from(frames, address)


async def assert_reports_rate_limited(host: LocalHost, address: str) -> None:
    """Assert that a burst of 20 foreign announcements is reported at most once per 100 ms.

    Clears `host.observed` afterward.
    """
    started_ns = clock.now_ns()
    async with host.peer.spawn("say", address, FOREIGN_MAC, "20") as sender:
        assert sender.stdout is not None
        await sender.stdout.readline()  # wait until all have been sent
        await async_until(lambda: bool(host.observed))
    await asyncio.sleep(0.11)
    foreign_mac = bytes.fromhex(FOREIGN_MAC.replace(":", ""))
    assert {(s.device, s.ip, s.mac, s.kind) for s in host.observed} == {("eth0", address, foreign_mac, "announce")}
    times = [s.at_ns for s in host.observed]
    assert started_ns <= times[0] and times[-1] <= clock.now_ns()
    assert all(later - earlier >= 100 * MS for earlier, later in itertools.pairwise(times)), times
    host.observed.clear()


def run_case(file: str, name: str) -> None:
    """Run the case `name` of a test file in new network and mount namespaces.

    The timeout is long because all network namespaces of a machine contend for one kernel lock.
    """
    unshare = ["unshare", *([] if os.geteuid() == 0 else ["-Ur"]), "-n", "-m", "--fork", "--kill-child"]
    result = subprocess.run(
        [*unshare, sys.executable, "-m", module_name(file), name],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=110,
        check=False,
    )
    print(result.stdout)
    assert result.returncode == 0, result.stderr


async def probe_forever(target: str, source: str, mark: str) -> None:
    """Probe `target` continuously, as another cluster node would."""

    async def filter_present(ips: Mapping[str, str]) -> set[str]:
        return set()

    service = NeighborService(filter_present, lambda observed: None, mark.encode())
    print("ready", flush=True)
    while True:
        await service.probe("p0", [target], source)


def open_packet_socket(ethertype: int) -> socket.socket:
    """Open a packet socket on the peer, with kernel timestamps and a large buffer, and print "ready"."""
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ethertype))
    sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RCVBUF_BYTES)
    with suppress(PermissionError):
        sock.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, RCVBUF_BYTES)
    sock.bind(("p0", ethertype))
    print("ready", flush=True)
    return sock


def print_frames(sock: socket.socket, parse: Callable[[bytes], arp_frames.NeighborPacket | None]) -> None:
    """Print each incoming frame as JSON, timed in Unix seconds, until stdin is closed and the queue is empty."""
    while sock in select.select([sock, sys.stdin], [], [])[0]:
        frame, ancillary, _, sender = sock.recvmsg(128, 64)
        packet = parse(frame)
        if packet is not None and sender[2] != socket.PACKET_OUTGOING:
            seconds, nanoseconds = struct.unpack("=qq", ancillary[0][2][:16])
            line = {"at": seconds + nanoseconds / 1e9, "op": packet.op, "sender": packet.sender_ip}
            line |= {"target": packet.target_ip, "to": frame[:6].hex(":"), "flags": frame[58:59].hex()}
            print(json.dumps(line), flush=True)


def run_peer_role(role: str, *args: str) -> None:
    """Act as the peer in one of these roles.

    - `ask TARGET SOURCE MARK`: probe an address continuously.
    - `listen`: print the ARP frames that arrive.
    - `say IP MAC COUNT`: announce an address repeatedly.
    - `flood IP COUNT`: announce an address, each time from a different MAC address.
    - `suppress IP MAC`: answer only broadcast requests for an address, like a switch with ARP suppression.
    """
    if role == "ask":
        asyncio.run(probe_forever(*args))
    sock = open_packet_socket(arp_frames.ETHERTYPE)
    if role == "listen":
        print_frames(sock, arp_frames.parse_frame)
        return
    if role == "say":
        mac = bytes.fromhex(args[1].replace(":", ""))
        for _ in range(int(args[2])):
            sock.send(arp_frames.build_frame(arp_frames.REQUEST, mac, args[0], args[0]))
        print("sent", flush=True)
    elif role == "flood":
        for n in range(int(args[1])):
            sock.send(arp_frames.build_frame(arp_frames.REQUEST, b"\x02\0" + n.to_bytes(4, "big"), args[0], args[0]))
        print("sent", flush=True)
    elif role == "suppress":
        mac = bytes.fromhex(args[1].replace(":", ""))
        while True:
            frame, _ = sock.recvfrom(128)
            arp = arp_frames.parse_frame(frame)
            if (
                arp is not None
                and arp.op == arp_frames.REQUEST
                and arp.target_ip == args[0]
                and frame[:6] == arp_frames.BROADCAST
            ):
                sock.send(arp_frames.build_frame(arp_frames.REPLY, mac, args[0], arp.sender_ip, to_mac=arp.sender_mac))
    time.sleep(30)


if __name__ == "__main__":
    run_peer_role(*sys.argv[1:])
