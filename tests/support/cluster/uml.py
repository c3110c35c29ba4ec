"""Run nodes as User Mode Linux guests, connected by a hub in the test process.

Namespaces share the host's clock, so a test that sets the clock needs a guest with its own kernel. The hub also acts as
the ping node and as an observer, which sends ARP requests for the service address to determine its owner.

A guest can read the host's files, but can change only those in its own `UmlCluster.directory`. Nothing is left running
after the `with` block.
"""

from __future__ import annotations

import fcntl
import itertools
import os
import random
import re
import selectors
import shlex
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from typing import NamedTuple, Self

from hbcore.host.neighbor import arp_frames
from hbcore.lab.machines.rootfs import list_python_dirs
from hbcore.lab.probes.address_owners import OwnerSighting, summarize_owners
from tests.support.cluster.queries import until
from tests.support.paths import ROOT

NET = "192.168.100"
PING, PING_MAC = f"{NET}.254", b"\x02\x68\x62\0\0\xfe"
OBSERVER, OBSERVER_MAC = f"{NET}.201", b"\x02\x68\x62\0\0\xc9"
IPV4, ECHO_PING = b"\x08\x00", socket.inet_aton(PING) + b"\x08"
PROBE_INTERVAL_S = 0.05
BOOT_TIMEOUT_S, RUN_TIMEOUT_S, KILL_TIMEOUT_S = 120.0, 180.0, 5.0
FIRST_FD = 40  # the guests' network sockets get descriptors from here up, clear of those in use
MEMORY = "256M"  # for systemd and two hbcored instances during a hot restart; 160M led to an OOM kill
GUEST_ENVIRONMENT = {"PYTHONPATH": str(ROOT), "PATH": f"{Path(sys.executable).parent}:/usr/sbin:/usr/bin:/sbin:/bin"}
# For guests named "one" and "two". The log is in /run/host, so that the test can read it.
HA_CF = f"""logfile /run/host/ha-log
mcast vec0 225.100.0.1 694 1 0
node one
node two
ping {PING}
initdead 6
"""

# Scripts for `UmlCluster.run`. Files in /run/host belong to the user who runs the test, hence the chown.
COPY_CONFIG = "cp -r /run/host/ha.d /run/ && chown -R root: /run/ha.d"
HBCORED = "python -m hbcore.cli.hbcored --config /run/ha.d --state /run/state"
LOAD_MODULES = """mkdir -p /lib/modules && ln -sfn /usr/lib/uml/modules/$(uname -r) /lib/modules/$(uname -r)
for module in %s; do modprobe $module || exit; done
"""
LOAD_SOFTDOG = (LOAD_MODULES % "softdog").replace("modprobe $module", "modprobe $module nowayout=0")
FREEZE = "for pid in $(pgrep -f hbcore); do kill -STOP $pid; done"

# The guest's init. It overlays the host's read-only root with a tmpfs, and writes a command loop that runs the scripts
# placed in /run/host one at a time.
INIT_SCRIPT = """#!/bin/sh
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
mount -t proc proc /proc
read -r _ _ version _ </proc/version
mount -t tmpfs -o mode=755 tmpfs /mnt
mkdir -p /mnt/m/lib/modules /mnt/up /mnt/wk /mnt/root
ln -s /usr/lib/uml/modules/$version /mnt/m/lib/modules/
modprobe -d /mnt/m overlay
mount -n -t overlay overlay -o lowerdir=/,upperdir=/mnt/up,workdir=/mnt/wk /mnt/root || poweroff -f
cd /mnt/root
mount -n -t proc proc proc && mount -n -t sysfs sysfs sys && mount -n --move /dev dev
ln -s /proc/self/fd dev/fd  # for process substitution in resource agents
mount -n -t tmpfs -o mode=755 tmpfs run
mkdir -p run/host && mount -n -t hostfs none -o $HOST_FOLDER run/host
mount -n -t tmpfs tmpfs var && mkdir -p var/lib run/old
mount -n -t tmpfs -o mode=1777 tmpfs tmp  # systemd empties it, and the host has much there
pivot_root . run/old && cd /
for folder in $PROGRAMS; do  # those in a folder that is the guest's own
    [ -e $folder ] || { mkdir -p $folder && mount -n -t hostfs none -o ro,$folder $folder; }
done
hostname $HOST_NAME
ip link set lo up && ip link set vec0 up && ip addr add $HOST_ADDRESS/24 brd + dev vec0
cat >/run/loop.sh <<'END'
cd /run/host
echo >up
while :; do
    if [ -e go ]; then
        mv go now && sh now >out 2>&1 </dev/null
        mv out done
    fi
    sleep 0.05
done
END
"""
EXEC_LOOP = "exec sh /run/loop.sh\n"  # run the command loop as PID 1

# Alternatively, run systemd as PID 1, with D-Bus and with the command loop as a service.
EXEC_SYSTEMD = """mkdir -p /dev/shm /dev/pts
rm -f /etc/hostname && echo $HOST_NAME >/etc/hostname
cat >/etc/systemd/system/hbtui.target <<END
[Unit]
Requires=dbus.socket loop.service
After=dbus.socket sysinit.target
END
cat >/etc/systemd/system/loop.service <<END
[Unit]
After=dbus.socket sysinit.target
[Service]
ExecStart=/bin/sh /run/loop.sh
END
exec /lib/systemd/systemd --unit=hbtui.target --log-target=console --show-status=no
"""


class Cable(NamedTuple):
    """A pair of sockets that carries Ethernet frames."""

    hub_end: socket.socket
    device_end: socket.socket


def create_cable() -> Cable:
    cable = Cable(*socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET))
    for end in cable:
        end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 20)
    return cable


def build_preload_library(directory: Path) -> Path:
    """Compile the library that linux.uml needs in LD_PRELOAD, and return its path in `directory`."""
    library = directory / "uml_registers.so"
    source = Path(__file__).with_name("uml_registers.c")
    subprocess.run(["cc", "-shared", "-fPIC", "-O2", "-o", library, source], check=True)
    return library


def format_mac(interface: int, guest: int) -> str:
    return f"02:68:62:00:{interface:02x}:{guest + 1:02x}"


class Hub(threading.Thread):
    """An Ethernet hub with a built-in ping node and observer.

    `sightings` records each ARP packet from the service address, with its MAC address and the observer's probe that it
    answers (0 for none). With an empty `address`, nothing is probed.
    """

    def __init__(self, ports: Sequence[socket.socket], address: str = "") -> None:
        super().__init__(daemon=True)
        self.sightings: list[OwnerSighting] = []
        self._address = address
        self._ports = list(ports)
        self.unplugged: frozenset[socket.socket] = frozenset()  # ports that neither send nor receive
        self.isolated: frozenset[socket.socket] = frozenset()  # ports that cannot reach each other
        self.loss = 0.0  # the share of the guests' frames that is dropped
        self.gateway_up = True
        self.ping_interval_s = 0.0  # the gateway answers at most one echo request per interval
        self._last_pong_at = 0.0
        self._probe_round = 0
        self._stopping = threading.Event()

    def run(self) -> None:
        with selectors.DefaultSelector() as selector:
            for number, port in enumerate(self._ports):
                port.setblocking(False)
                selector.register(port, selectors.EVENT_READ, number)
            due = time.monotonic()
            while not self._stopping.is_set():
                for key, _ in selector.select(max(0.0, due - time.monotonic())):
                    port = self._ports[key.data]
                    if not self._forward(port):
                        selector.unregister(port)
                if time.monotonic() >= due:
                    due = time.monotonic() + PROBE_INTERVAL_S
                    self._probe_round += 1
                    if self._address:
                        self._send(arp_frames.build_request(OBSERVER_MAC, OBSERVER, self._address), self._ports)

    def add_port(self, port: socket.socket) -> None:
        """Connect another device. Call this before `start`."""
        self._ports.append(port)

    def stop(self) -> None:
        self._stopping.set()
        self.join()

    def _forward(self, port: socket.socket) -> bool:
        """Forward one frame from `port` to all other ports. Return False if the port is closed."""
        try:
            frame = port.recv(65536)
        except OSError:
            frame = b""
        if frame and port not in self.unplugged and random.random() >= self.loss:
            excluded = self.isolated if port in self.isolated else {port}
            self._send(frame, [other for other in self._ports if other not in excluded])
            self._handle_frame(frame, port)
        return bool(frame)

    def _send(self, frame: bytes, ports: Sequence[socket.socket]) -> None:
        for port in (port for port in ports if port not in self.unplugged):
            with suppress(OSError):  # the queue is full or the guest is off: drop the frame, as a network would
                port.send(frame)

    def _handle_frame(self, frame: bytes, port: socket.socket) -> None:
        packet = arp_frames.parse_frame(frame)
        if packet is not None and packet.op == arp_frames.REQUEST and packet.target_ip == PING:
            if self.gateway_up:
                self._send(
                    arp_frames.build_frame(arp_frames.REPLY, PING_MAC, PING, packet.sender_ip, packet.sender_mac),
                    [port],
                )
        elif packet is not None and packet.sender_ip == self._address:
            probe_round = self._probe_round if frame[:6] == OBSERVER_MAC else 0
            self.sightings.append(OwnerSighting(time.monotonic(), packet.sender_mac.hex(":"), probe_round))
        elif frame[12:14] == IPV4 and (frame[23], frame[30:35]) == (socket.IPPROTO_ICMP, ECHO_PING):
            self._answer_ping(frame, port)

    def _answer_ping(self, frame: bytes, port: socket.socket) -> None:
        if self.gateway_up and time.monotonic() >= self._last_pong_at + self.ping_interval_s:
            self._last_pong_at = time.monotonic()
            self._send(build_echo_reply(frame), [port])


def build_echo_reply(frame: bytes) -> bytes:
    """Return the ping node's reply frame for an ICMP echo request frame."""
    icmp = bytearray(frame[34 : 14 + int.from_bytes(frame[16:18], "big")])
    icmp[0], icmp[2:4] = 0, bytes(2)
    words = struct.unpack(f"!{len(icmp) // 2}H", icmp[: len(icmp) // 2 * 2])
    total = sum(words) + (icmp[-1] << 8 if len(icmp) % 2 else 0)
    total = (total & 0xFFFF) + (total >> 16)
    icmp[2:4] = struct.pack("!H", ~(total + (total >> 16)) & 0xFFFF)
    headers = frame[6:12] + PING_MAC + frame[12:26] + frame[30:34] + frame[26:30]
    return headers + bytes(icmp)


class UmlCluster:
    """A set of guests that run while the context is open.

    Args:
        names: The guests' host names. Their addresses end in .1, .2 and so on.
        directory: Holds a subdirectory for each guest, which the guest mounts as /run/host.
        address: The service address that the observer probes.
        environment: Additional variables for the scripts of `run`.
        systemd: Boot with systemd as the init process.
    """

    memory = MEMORY

    def __init__(
        self,
        names: Sequence[str],
        directory: Path,
        address: str,
        environment: Mapping[str, str] = {},
        *,
        systemd: bool = False,
    ) -> None:
        self._names, self._directory = list(names), directory
        self._environment = dict(environment)
        self._init_script = INIT_SCRIPT + (EXEC_SYSTEMD if systemd else EXEC_LOOP)
        self._cables: list[dict[str, Cable]] = []  # for vec0, vec1 and so on
        self._guests: dict[str, subprocess.Popen[bytes]] = {}
        self._reapers: dict[str, subprocess.Popen[bytes]] = {}
        self._hubs: list[Hub] = []
        self.hub = self.add_network(address)
        self.macs = {format_mac(0, number): name for number, name in enumerate(names)}

    def add_network(self, address: str = "") -> Hub:
        """Give each guest another interface, and return the hub that connects them. Call this before they start."""
        cables = {name: create_cable() for name in self._names}
        self._cables.append(cables)
        self._hubs.append(Hub([cable.hub_end for cable in cables.values()], address))
        return self._hubs[-1]

    def ports(self, hub: Hub, *names: str) -> frozenset[socket.socket]:
        return frozenset(self._cables[self._hubs.index(hub)][name].hub_end for name in names)

    def directory(self, name: str) -> Path:
        return self._directory / name

    def __enter__(self) -> Self:
        self._directory.mkdir(parents=True, exist_ok=True)
        self._preload_library = build_preload_library(self._directory)
        try:
            for name in self._names:
                self._start(name)
            for hub in self._hubs:
                hub.start()
            for name in self._names:
                self._wait_for_file(name, "up", BOOT_TIMEOUT_S)
        except BaseException:  # the guests would outlive the test run
            UmlCluster.__exit__(self, None, None, None)
            raise
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        for name in self._names:  # always print: a fixture cannot detect failure, and pytest hides it on success
            for log in ("ha-log", "hbcored.err", "console"):
                if (path := self.directory(name) / log).exists():
                    print(f"--- {name} {log}", *path.read_text(errors="replace").splitlines()[-40:], sep="\n")
        for name in list(self._guests):
            self.power_off(name)
        for hub, cables in zip(self._hubs, self._cables, strict=True):
            if hub.is_alive():
                hub.stop()
            for end in itertools.chain(*cables.values()):
                end.close()

    def _kernel_command(self, name: str) -> list[str]:
        """Return the start of the guest's command line. A subclass can add hardware here."""
        return ["linux.uml", f"mem={self.memory}"]

    def _start(self, name: str) -> None:
        directory, number = self.directory(name), self._names.index(name)
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "up").unlink(missing_ok=True)
        init = directory / "init"
        init.write_text(self._init_script)
        init.chmod(0o755)
        ends = [cables[name].device_end for cables in self._cables]
        for end in ends:
            with suppress(BlockingIOError):  # discard the frames that arrived while the guest was off
                while end.recv(1, socket.MSG_DONTWAIT):
                    pass
        # Unlike dup2, F_DUPFD never closes a descriptor that is in use.
        fds = [fcntl.fcntl(end, fcntl.F_DUPFD, FIRST_FD) for end in ends]
        argv = [*self._kernel_command(name), f"umid=hbtui-{os.getpid()}-{name}", f"init={init}", "ro"]
        argv += ["root=/dev/root", "rootfstype=hostfs", "rootflags=/", "panic=-1", "noreboot"]
        argv += ["con=null", "con0=null,fd:1", "ssl=null", f"uml_dir={directory}"]
        argv += [f"vec{n}:transport=fd,fd={fd},mac={format_mac(n, number)},vec=0,gro=0" for n, fd in enumerate(fds)]
        argv += [f"PROGRAMS={' '.join(map(str, list_python_dirs()))}"]
        argv += [f"HOST_FOLDER={directory}", f"HOST_NAME={name}", f"HOST_ADDRESS={NET}.{number + 1}"]
        with (directory / "console").open("ab") as console:
            self._guests[name] = subprocess.Popen(
                argv,
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=subprocess.STDOUT,
                pass_fds=fds,
                env={**os.environ, "TMPDIR": "/dev/shm", "LD_PRELOAD": str(self._preload_library)},
                start_new_session=True,
            )
        for fd in fds:
            os.close(fd)
        # The pipe closes however this process ends, so an interrupted or killed test leaves no guest running.
        self._reapers[name] = subprocess.Popen(
            ["sh", "-c", f"read _; kill -KILL -{self._guests[name].pid}"], stdin=subprocess.PIPE, start_new_session=True
        )

    def _wait_for_file(self, name: str, file: str, seconds: float) -> Path:
        path, deadline = self.directory(name) / file, time.monotonic() + seconds
        while not path.exists():
            status = self._guests[name].poll()
            assert status is None, f"{name} ended by itself: {status}"
            assert time.monotonic() < deadline, f"{name}: no {file} within {seconds} s"
            time.sleep(0.02)
        return path

    def run(self, name: str, script: str) -> str:
        """Run a shell script in the guest, wait for it to exit, and return its stdout and stderr."""
        directory = self.directory(name)
        (directory / "done").unlink(missing_ok=True)
        lines = [
            f"export {key}={shlex.quote(value)}" for key, value in {**GUEST_ENVIRONMENT, **self._environment}.items()
        ]
        (directory / "new").write_text("\n".join([*lines, script, ""]))
        (directory / "new").rename(directory / "go")
        return self._wait_for_file(name, "done", RUN_TIMEOUT_S).read_text()

    def power_off(self, name: str) -> None:
        """Kill the guest and all its processes, which form one process group on the host."""
        guest = self._guests.pop(name)
        deadline = time.monotonic() + KILL_TIMEOUT_S
        with suppress(ProcessLookupError):
            while time.monotonic() < deadline:
                os.killpg(guest.pid, signal.SIGKILL)
                guest.poll()  # init reaps the rest of the group
                time.sleep(0.02)
        with self._reapers.pop(name) as reaper:
            reaper.kill()

    def has_exited(self, name: str) -> bool:
        """True if the guest has exited, which is also what happens when it reboots."""
        return self._guests[name].poll() is not None

    def power_on(self, name: str) -> None:
        """Boot a guest again after it was powered off or has exited."""
        if name in self._guests:
            self.power_off(name)
        self._start(name)
        self._wait_for_file(name, "up", BOOT_TIMEOUT_S)

    def pause(self, name: str, seconds: float) -> None:
        """Stop the guest's kernel for this long; its clock keeps running. Its traced processes must get no signal."""
        self._guests[name].send_signal(signal.SIGSTOP)
        time.sleep(seconds)
        self._guests[name].send_signal(signal.SIGCONT)

    def unplug(self, *names: str) -> None:
        """Disconnect these guests from the hub, and reconnect all others."""
        self.hub.unplugged = self.ports(self.hub, *names)

    def event_codes(self, name: str) -> list[str]:
        """Return the codes of all events in the guest's /run/host/ha-log."""
        log = self.directory(name) / "ha-log"
        return re.findall(r"hbcored\[\d+\]: \w+: ([\w-]+):", log.read_text()) if log.exists() else []

    def wait_served(self, by: str, seconds: float) -> None:
        """Wait until only `by` has answered the observer for half a second. Raises AssertionError on timeout."""

        def is_served() -> bool:
            recent = [s for s in self.hub.sightings if s.t > time.monotonic() - 0.5 and s.probe_seq]
            return len(recent) >= 5 and {self.macs[s.mac] for s in recent} == {by}

        until(is_served, seconds)

    def owners(self, since: float) -> dict[str, object]:
        """Return the "owners", "two_owners" and "conflicts" fields of a lab report for the time since `since`."""
        return summarize_owners([s for s in self.hub.sightings if s.t >= since], lambda mac: self.macs.get(mac, mac))

    def longest_silence(self, since: float) -> float:
        """Return the longest time without a reply to the observer since `since`, in seconds."""
        times = [since, *(s.t for s in self.hub.sightings if s.t >= since and s.probe_seq), time.monotonic()]
        return max(b - a for a, b in itertools.pairwise(times))
