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

VIP, OTHER = "192.168.100.100", "192.168.100.101"
BASE, PEER = "192.168.100.1", "192.168.100.2"
GHOST = "02:00:00:00:de:ad"
MARK = b"lab-42"
SO_RCVBUFFORCE, SO_TIMESTAMPNS = 33, 35  # asm-generic/socket.h
ROOM = 8 << 20
Frame = dict[str, Any]  # what `listen` prints
Case = Callable[[], Coroutine[None, None, None]]


def ip(*words: str) -> str:
    return subprocess.run(["ip", *words], capture_output=True, text=True, check=True).stdout


def put(device: str, key: str, value: int, family: int = 4) -> None:
    Path(f"/proc/sys/net/ipv{family}/conf/{device}/{key}").write_text(str(value))


def ip_batch(lines: str, inside: Sequence[str] = ()) -> None:
    subprocess.run([*inside, "ip", "-batch", "-"], input=lines, text=True, check=True)


class Peer:
    """The machine at the other end of the wire. `plays`: the file that is its programs."""

    def __init__(self, plays: str = __file__) -> None:
        self._plays = plays
        self._holder = subprocess.Popen(["unshare", "-n", "sleep", "120"], stdout=subprocess.DEVNULL)
        own = os.readlink("/proc/self/ns/net")
        while os.readlink(f"/proc/{self._holder.pid}/ns/net") == own:
            time.sleep(0.002)
        self.inside = ["nsenter", "-t", str(self._holder.pid), "-n"]
        ip("link", "set", "lo", "up")
        ip("link", "add", "eth0", "type", "veth", "peer", "name", "p0", "netns", str(self._holder.pid))
        ip("link", "set", "eth0", "up")
        self.ip("link", "set", "p0", "up")
        self.ip("addr", "add", f"{PEER}/24", "dev", "p0")

    def ip(self, *words: str) -> str:
        return subprocess.run([*self.inside, "ip", *words], capture_output=True, text=True, check=True).stdout

    def second_wire(self) -> None:
        """Another card of ours, eth1, on the same network: the peer becomes the switch between the two."""
        ip("link", "add", "eth1", "type", "veth", "peer", "name", "p1", "netns", str(self._holder.pid))
        self.ip("link", "add", "br0", "type", "bridge")
        for port in ("p0", "p1"):
            self.ip("link", "set", port, "master", "br0", "up")
        self.ip("link", "set", "br0", "up")
        ip("link", "set", "eth1", "up")

    def sysctl(self, key: str, value: int) -> None:
        line = f"echo {value} > /proc/sys/net/ipv4/conf/{key}"
        subprocess.run([*self.inside, "sh", "-c", line], check=True)

    @property
    def mac(self) -> bytes:
        (link,) = json.loads(self.ip("-j", "link", "show", "p0"))
        return bytes.fromhex(link["address"].replace(":", ""))

    @asynccontextmanager
    async def program(self, *words: str) -> AsyncIterator[asyncio.subprocess.Process]:
        """The file in another role on the peer; it says a line when it is ready."""
        command = [*self.inside, sys.executable, "-m", module_name(self._plays), *words]
        running = await asyncio.create_subprocess_exec(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert running.stdout is not None
        await running.stdout.readline()
        try:
            yield running
        finally:
            kill_process(running)
            await running.wait()

    def close(self) -> None:
        """The wire goes at once: the kernel takes its time over a network whose last process has ended, and the next
        one of this case has a card of the same name.
        """
        subprocess.run(["ip", "link", "del", "eth0"], check=False)
        self._holder.kill()
        self._holder.wait()


class Host:
    """Our machine: what the daemon would make of the host's rooms."""

    def __init__(self, vips: Sequence[str] = (VIP, OTHER), plays: str = __file__) -> None:
        self.peer = Peer(plays)
        self.netlink = NetlinkClient()
        self.addresses = VipManager(self.netlink, vips)
        self.seen: list[AddressObserved] = []
        self.arp = NeighborService(self.addresses.filter_present, self.seen.extend, MARK)
        self.addresses.announcers = (self.arp,)

    async def close(self) -> None:
        self.arp.close()
        self.netlink.close()
        self.peer.close()

    def base(self) -> None:
        ip("addr", "add", f"{BASE}/24", "brd", "+", "dev", "eth0")

    def runner(self) -> ResourceRunner:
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

    async def outcome(self, address: Address, operation: str = "up") -> tuple[str, str]:
        if operation == "up":
            found = await self.up(address)
        else:
            (found,) = await {"down": self.addresses.remove, "look": self.addresses.query}[operation]([address])
        return found[0].value, found[1]

    async def up(self, address: Address, not_after_ns: int = 0, valid_s: int | None = None) -> VipResult:
        (found,) = await self.addresses.add([(address, not_after_ns, valid_s)])
        return found

    @staticmethod
    def have(device: str = "eth0") -> dict[str, str]:
        """Addresses of a device with their labels, as `ip` sees them."""
        (link,) = json.loads(ip("-4", "-j", "addr", "show", "dev", device)) or [{"addr_info": []}]
        return {f"{a['local']}/{a['prefixlen']}": a.get("label", "") for a in link.get("addr_info", ())}


@asynccontextmanager
async def host(vips: Sequence[str] = (VIP, OTHER), plays: str = __file__) -> AsyncIterator[Host]:
    made = Host(vips, plays)
    try:
        yield made
    finally:
        await made.close()


async def quick(most_ms: float, play: Callable[[], Awaitable[ProbeResult]]) -> None:
    """Every play has to be right, and one of ten as quick as this: whoever else is busy on this machine holds up some,
    and a fault of ours holds up each.
    """
    spans: list[float] = []
    while len(spans) < 10 and min(spans, default=most_ms + 1) > most_ms:
        found = await play()
        spans.append((found.ended_ns - found.started_ns) / MS)
    assert min(spans) <= most_ms, spans


def removed_at_once(where: rtnetlink.InterfaceAddress, *how: str) -> None:
    """As pulse does it: the shortest of five times is judged, for a busy machine makes any of them longer."""
    spans = []
    with rtnetlink.open_socket() as sock:
        for _ in range(5):
            ip("addr", "replace", f"{where.ip}/{where.prefix}", "dev", "eth0", *how)
            begun = time.perf_counter()
            assert rtnetlink.delete_addresses(sock, [where]) == [0]
            spans.append(time.perf_counter() - begun)
    assert min(spans) < 0.05, spans


@asynccontextmanager
async def captured(here: Host) -> AsyncIterator[list[Frame]]:
    """What the peer's card hears of ARP (or Neighbour Discovery) meanwhile: the list grows, and is whole at the end."""
    heard: list[Frame] = []

    async def read(lines: asyncio.StreamReader) -> None:
        async for line in lines:
            heard.append(json.loads(line))

    async with here.peer.program("listen") as listener:
        assert listener.stdin is not None and listener.stdout is not None
        reading = asyncio.create_task(read(listener.stdout))
        yield heard
        listener.stdin.close()
        await reading


def about(heard: list[Frame], address: str, since: float = 0) -> list[Frame]:
    """What was said in its name after this time."""
    return [frame for frame in heard if frame["sender"] == address and frame["at"] > since]


async def announced_in_time(here: Host, address: str) -> list[Frame]:
    """What is said of it for two seconds after it came: at its moments, and as much later at most as this process had
    no turn.
    """
    async with captured(here) as heard:
        begun = last = time.time()
        longest = 0.0
        await here.outcome(Address(address))
        while not about(heard, address, begun + 1.99):
            assert last < begun + 30, heard
            await asyncio.sleep(0.005)
            longest, last = max(longest, time.time() - last), time.time()
    said = about(heard, address)
    for due in (0, 0.05, 0.2, 1.0, 2.0):
        assert any(due - 0.01 <= f["at"] - begun <= due + 0.05 + longest for f in said), (due, begun, longest, said)
    return said


def lladdr(here: Host, address: str) -> str:
    """Where the peer believes an address to be."""
    (neighbour,) = json.loads(here.peer.ip("-j", "neigh", "show", address))
    return str(neighbour.get("lladdr"))


async def believed_at_once(here: Host, address: str) -> None:
    """The first announcement is enough, for no other follows."""
    here.peer.ip("neigh", "replace", address, "lladdr", GHOST, "dev", "p0", "nud", "reachable")
    assert await here.outcome(Address(address)) == ("ok", "address-up")
    here.arp.stop_announcing([address])
    (own,) = json.loads(ip("-j", "link", "show", "eth0"))
    await async_until(lambda: lladdr(here, address) == own["address"])


async def silent_once_gone(here: Host, address: str, remove: Callable[[], Awaitable[None]]) -> list[Frame]:
    """Announced, removed, and not one more frame; what was heard."""
    async with captured(here) as heard:
        await here.outcome(Address(address))
        await remove()
        gone = time.time()
        await asyncio.sleep(1.1)
    assert about(heard, address), "the first announcement"
    late = 0.1  # one that was under way; the next ones would come 0.2 and 1 s after the address did
    assert about(heard, address, gone + late) == []
    return about(heard, address)


async def told_at_most_every_100_ms(here: Host, address: str) -> None:
    """Of twenty announcements in a row; then nothing of them is left."""
    begun_ns = clock.now_ns()
    async with here.peer.program("say", address, GHOST, "20") as saying:
        assert saying.stdout is not None
        await saying.stdout.readline()  # all were sent
        await async_until(lambda: bool(here.seen))
    await asyncio.sleep(0.11)
    ghost = bytes.fromhex(GHOST.replace(":", ""))
    assert {(s.device, s.ip, s.mac, s.kind) for s in here.seen} == {("eth0", address, ghost, "announce")}
    times = [s.at_ns for s in here.seen]
    assert begun_ns <= times[0] and times[-1] <= clock.now_ns()
    assert all(later - one >= 100 * MS for one, later in itertools.pairwise(times)), times
    here.seen.clear()


def run_case(file: str, name: str) -> None:
    """A case of a file, in a world of its own. It has time: all networks of a machine share a lock of the kernel."""
    world = ["unshare", *([] if os.geteuid() == 0 else ["-Ur"]), "-n", "-m", "--fork", "--kill-child"]
    run = subprocess.run(
        [*world, sys.executable, "-m", module_name(file), name],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=110,
        check=False,
    )
    print(run.stdout)
    assert run.returncode == 0, run.stderr


async def keep_asking(target: str, source: str, mark: str) -> None:
    """As another node of a cluster does."""

    async def has(ips: Mapping[str, str]) -> set[str]:
        return set()

    book = NeighborService(has, lambda seen: None, mark.encode())
    print("ready", flush=True)
    while True:
        await book.probe("p0", [target], source)


def wire(ethertype: int) -> socket.socket:
    """The peer's card, which tells when the kernel had a frame, and has room for many. Says that it is ready."""
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ethertype))
    sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, ROOM)
    with suppress(PermissionError):
        sock.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, ROOM)
    sock.bind(("p0", ethertype))
    print("ready", flush=True)
    return sock


def listen(sock: socket.socket, read: Callable[[bytes], arp_frames.NeighborPacket | None]) -> None:
    """Prints what others say, with its time (unix seconds), until stdin ends and all was read."""
    while sock in select.select([sock, sys.stdin], [], [])[0]:
        frame, extra, _, sender = sock.recvmsg(128, 64)
        spoken = read(frame)
        if spoken is not None and sender[2] != socket.PACKET_OUTGOING:
            seconds, nanoseconds = struct.unpack("=qq", extra[0][2][:16])
            line = {"at": seconds + nanoseconds / 1e9, "op": spoken.op, "sender": spoken.sender_ip}
            line |= {"target": spoken.target_ip, "to": frame[:6].hex(":"), "flags": frame[58:59].hex()}
            print(json.dumps(line), flush=True)


def on_the_peer(role: str, *words: str) -> None:
    """What the machine at the other end does: ask, listen, say, flood, suppress."""
    if role == "ask":
        asyncio.run(keep_asking(*words))
    sock = wire(arp_frames.ETHERTYPE)
    if role == "listen":
        listen(sock, arp_frames.parse_frame)
        return
    if role == "say":
        mac = bytes.fromhex(words[1].replace(":", ""))
        for _ in range(int(words[2])):
            sock.send(arp_frames.build_frame(arp_frames.REQUEST, mac, words[0], words[0]))
        print("sent", flush=True)
    elif role == "flood":
        for n in range(int(words[1])):
            sock.send(arp_frames.build_frame(arp_frames.REQUEST, b"\x02\0" + n.to_bytes(4, "big"), words[0], words[0]))
        print("sent", flush=True)
    elif role == "suppress":
        mac = bytes.fromhex(words[1].replace(":", ""))
        while True:
            frame, _ = sock.recvfrom(128)
            arp = arp_frames.parse_frame(frame)
            if (
                arp is not None
                and arp.op == arp_frames.REQUEST
                and arp.target_ip == words[0]
                and frame[:6] == arp_frames.BROADCAST
            ):
                sock.send(arp_frames.build_frame(arp_frames.REPLY, mac, words[0], arp.sender_ip, to_mac=arp.sender_mac))
    time.sleep(30)


if __name__ == "__main__":
    on_the_peer(*sys.argv[1:])
