"""A lab node: a container that looks like a separate machine to the cluster software.

A node can be powered on and off, and its processes can be frozen or killed. After `LabNode.power_off`, none of its
processes run, none of its frames are forwarded and its addresses are gone, but its disk is preserved.
"""

from __future__ import annotations

import os
import re
import signal
import socket
import sys
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec import Struct

from hbcore.lab.errors import LabError
from hbcore.lab.machines import namespace, power_loss
from hbcore.lab.machines.namespace import PATH, SOURCE_ROOT, LabContainer
from hbcore.lab.machines.rootfs import NodeDisk, enter_rootfs
from hbcore.lab.machines.switch import SPARE_SUFFIX, LabSwitch

ECHO_PORT = 7007
SPARE_INTERFACE = "eth1"
SIGSTOP_TIMEOUT_S = 1.0  # a process in a system call may not stop until it returns to user space
CMDLINE_MARKER = b"hbcore"  # part of the command line of every hbcore process (docs/design/processes.md#supervision)
WEB_SERVER_CMDLINE = re.compile(rb"[^\0]*(lighttpd|apache2)(\0|$)|[^\0]*\0-IS\0/usr/sbin/apache2\0")  # or its stand-in

# For each kind of process, a predicate on the NUL-separated command line.
PROCESS_MATCHERS: Mapping[str, Callable[[bytes], bool]] = {
    "daemon": lambda cmdline: b"hbcore.daemon" in cmdline.split(b"\0"),  # the installation check only imports it
    "pulse": lambda cmdline: b"hbcored" in cmdline and b"hbcore.daemon" not in cmdline,
    "hbcore": lambda cmdline: CMDLINE_MARKER in cmdline,
    "web": lambda cmdline: WEB_SERVER_CMDLINE.match(cmdline) is not None,
    "all": lambda cmdline: True,
}
PF_FORKNOEXEC = 0x40  # a flag in /proc/PID/stat (linux/sched.h)
SINGLE_PROCESS_KINDS = ("daemon", "pulse")


class LabMachine(Struct, frozen=True):
    """The name and network identity of a lab machine.

    Attributes:
        name: The short name, such as "node1".
        hostname: The output of `uname -n` on the machine.
        port: The name of its port on the switch.
        address: Its IPv4 address.
        address6: Its IPv6 address, which is configured only if the host supports IPv6.
        mac: Its MAC address.
        interface: The name of its network interface.
        spare_address: The IPv4 address of a second interface on a separate network, or "" for no such interface.
    """

    name: str
    hostname: str
    port: str
    address: str
    address6: str
    mac: str
    interface: str = "eth0"
    spare_address: str = ""

    @property
    def ports(self) -> tuple[str, ...]:
        return (self.port, self.port + SPARE_SUFFIX) if self.spare_address else (self.port,)

    def connect(self, container: LabContainer, switch: LabSwitch, gateway: str = "") -> None:
        """Connect a new container to the switch and add its addresses.

        The IPv4 address needs `brd +`; without it, broadcasts go to 0.0.0.0.
        """
        device = self.interface
        switch.plug(self.port, container, self.mac, device)
        lines = ["link set lo up", f"addr add {self.address}/24 brd + dev {device}", f"link set {device} up"]
        if self.spare_address:
            switch.plug(self.ports[1], container, f"06{self.mac[2:]}", SPARE_INTERFACE)
            lines += [f"addr add {self.spare_address}/24 brd + dev {SPARE_INTERFACE}", f"link set {SPARE_INTERFACE} up"]
        if gateway:
            lines.append(f"route add default via {gateway}")
        container.run(["ip", "-batch", "-"], "\n".join(lines) + "\n")
        with suppress(LabError):  # the host may not support IPv6
            container.run(["ip", "addr", "add", f"{self.address6}/64", "dev", device, "nodad"])


class PowerOffTiming(Struct, frozen=True):
    """The timing of a power-off.

    Attributes:
        at: When it began, in CLOCK_MONOTONIC seconds. The other fields are milliseconds since then.
        link_ms: When the link was down.
        kill_ms: When SIGKILL had been sent.
        dead_ms: When all processes had exited.
        gone_ms: When the interface had been deleted.
    """

    at: float
    link_ms: float
    kill_ms: float
    dead_ms: float
    gone_ms: float


class LabNode:
    """A cluster node, with a persistent disk and a container that exists while the node is powered on.

    `install` runs at each boot, inside the node's root file system.
    """

    def __init__(
        self,
        machine: LabMachine,
        disk: NodeDisk,
        switch: LabSwitch,
        gateway: str,
        hosts: Iterable[tuple[str, str]],
        install: Callable[[], None] = lambda: None,
    ) -> None:
        self._install = install
        self.machine = machine
        self._gateway = gateway
        self.disk = disk
        self._switch = switch
        self._hosts = tuple(hosts)
        self._container: LabContainer | None = None

    @property
    def is_on(self) -> bool:
        return self._container is not None

    @property
    def container(self) -> LabContainer:
        if self._container is None:
            raise LabError("lab-node-off", node=self.machine.name)
        return self._container

    def power_on(self, command: Sequence[str] | None) -> None:
        """Boot the node and start `command` on it, as an init system would start hbcored."""
        if self._container is not None:
            raise LabError("lab-node-on", node=self.machine.name)
        self.disk.clear_runtime()
        container = namespace.create_container(namespace.NODE_NAMESPACES, self._boot)
        try:
            self.machine.connect(container, self._switch, self._gateway)
            self._container = container
            echo_source = Path(__file__).with_name("echo_server.py").read_text()
            argv = [os.path.realpath(sys.executable), "-I", "-S", "-c", echo_source, self.machine.name, str(ECHO_PORT)]
            container.start(argv, self.environment, "/run/echo.log").close()
            if command:
                container.start(command, self.environment, "/var/log/hbcored.err").close()
        except BaseException:
            container.init.send_signal(signal.SIGKILL)
            self._container = None
            raise

    def _boot(self) -> None:
        socket.sethostname(self.machine.hostname)
        enter_rootfs(self.disk, self._hosts)
        self._install()
        # DAD would leave IPv6 addresses tentative for a second after boot, and there is no router to solicit.
        for key in ("accept_dad", "router_solicitations"):
            with suppress(FileNotFoundError):  # a kernel without IPv6
                Path(f"/proc/sys/net/ipv6/conf/default/{key}").write_text("0")

    @property
    def environment(self) -> dict[str, str]:
        return {
            "PATH": PATH,
            "HOME": "/root",
            "XDG_STATE_HOME": "/run/state",  # the home directory is that of the host
            "LANG": "C.UTF-8",
            "PYTHONPATH": str(SOURCE_ROOT),
        }

    def power_off(self) -> PowerOffTiming:
        """Simulate a power loss, and return when each of its steps was complete.

        The network link and the disks are cut before the processes are killed, so that none can reply or write while
        exiting.
        """
        container = self.container
        at = time.monotonic()
        elapsed_ms = []
        steps: tuple[Callable[[], object], ...] = (
            lambda: self._cut_io(container),
            lambda: container.init.send_signal(signal.SIGKILL),
            container.init.wait_exit,
            self._unplug,
        )
        for step in steps:
            step()
            elapsed_ms.append(round((time.monotonic() - at) * 1000, 3))
        self._container = None
        return PowerOffTiming(at, *elapsed_ms)

    def _cut_io(self, container: LabContainer) -> None:
        for port in self.machine.ports:
            self._switch.disable_port(port)
        power_loss.shut_down_filesystems(container.pid)

    def _unplug(self) -> None:
        for port in self.machine.ports:
            self._switch.unplug(port)

    def find_pids(self, kind: str) -> list[int]:
        """Return the host PIDs of the node's processes of one kind, a key of `PROCESS_MATCHERS`."""
        if kind not in PROCESS_MATCHERS:
            raise LabError("lab-unknown-kind", kind=kind, kinds=", ".join(PROCESS_MATCHERS))
        pids = []
        for pid in self.container.list_pids():
            with suppress(OSError):
                if kind in SINGLE_PROCESS_KINDS and _is_copy_of_parent(pid):
                    continue
                cmdline = Path(f"/proc/{pid}/cmdline").read_bytes()
                if cmdline and PROCESS_MATCHERS[kind](cmdline):  # a zombie's command line is empty
                    pids.append(pid)
        return pids

    def signal_processes(self, kind: str, signum: signal.Signals) -> list[int]:
        """Send a signal to all processes of one kind and return their PIDs.

        The search is repeated until it finds no new process, because they may fork in the meantime. After SIGSTOP, wait
        up to `SIGSTOP_TIMEOUT_S` for them to stop.
        """
        signaled: set[int] = set()
        while new := set(self.find_pids(kind)) - signaled:
            for pid in new:
                with suppress(ProcessLookupError):
                    os.kill(pid, signum)
            signaled |= new
        deadline = time.monotonic() + SIGSTOP_TIMEOUT_S
        while signum == signal.SIGSTOP and not all(map(is_stopped, signaled)) and time.monotonic() < deadline:
            time.sleep(0.001)
        return sorted(signaled)


def _is_copy_of_parent(pid: int) -> bool:
    """True between fork and exec, when an agent or helper still has the command line of the process that starts it.

    Equal command lines alone are no proof: a successor of hbcored can have that of its predecessor.
    Raises OSError if the process has exited.
    """
    flags = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[6]
    return bool(int(flags) & PF_FORKNOEXEC)


def is_stopped(pid: int) -> bool:
    """True if the process is stopped or has exited."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] in "TZX"
    except OSError:
        return True
