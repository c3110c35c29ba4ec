"""Run nodes as containers that boot a real systemd, on a private network. Requires root.

Each container writes to its own overlay, which survives a reboot. Its base is either a clean Debian tree or this
machine's root file system. The network's own namespace is both the gateway and the administrator's workstation.
"""

from __future__ import annotations

import itertools
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from hbcore.lab.machines import syscalls
from hbcore.lab.machines.power_loss import shut_down_filesystems
from hbcore.lab.machines.rootfs import list_python_dirs
from tests.support.cluster.queries import until

NET = "192.168.100"
VIP = f"{NET}.100"
NUMBERS = range(1, 6)  # node1 to node5
HOSTS = "127.0.0.1 localhost\n" + "".join(f"{NET}.{number} node{number}\n" for number in NUMBERS)
CGROUP = next(path for path in (Path("/sys/fs/cgroup/unified"), Path("/sys/fs/cgroup")) if path.exists())
TIMEOUT_S = 120.0
HOST_ROOT = Path("/")
DIE_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL")

# A container's first process: sets up the root, devices and cgroups, then executes systemd. $0 is the container's
# directory, $1 its host name, $2 the base system, and the rest are directories to share. Kernel settings that are not
# namespaced are read-only (https://systemd.io/CONTAINER_INTERFACE/).
BOOT_SCRIPT = """
mount --make-rprivate /
cd "$0"
mount -t overlay overlay -o "lowerdir=$2,upperdir=$0/own,workdir=$0/work" root
cd root
mount -t proc proc proc
mount --bind proc/sys/net proc/sys/net
mount --rbind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 dev dev
for device in null zero full random urandom tty; do touch dev/$device; mount --bind /dev/$device dev/$device; done
mkdir -p dev/pts dev/shm old
mount -t devpts -o newinstance,ptmxmode=0666,mode=620 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
mount -t tmpfs shm dev/shm
mount -t tmpfs -o mode=755 run run
mount -t tmpfs -o mode=1777 tmp tmp
hostname "$1"
if [ "$2" = / ]; then log=console; else log=journal; fi  # an overlay of this machine does not start journald
shift 2
for shared; do mkdir -p ".$shared"; mount --bind -o ro "$shared" ".$shared"; done
pivot_root . old
umount -l /old
mount --make-rshared /  # as on a real server; otherwise a sandboxed service keeps a copy of every mount
if [ -e /first-boot ]; then sh -e /first-boot; rm /first-boot; fi
exec env -i container=hbtui PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd --log-target=$log
"""
# Turns an overlay of this machine into a fresh server, with only sshd and Apache enabled and hbtui installed from
# source as in docs/reference/installation.md.
FRESH_SERVER_SCRIPT = """
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
rm -rf /etc/systemd/system /etc/rc?.d /lib/systemd/system/*.wants /lib/systemd/system-generators /etc/fstab
rm -rf /etc/ha.d /etc/corosync /var/lib/hbcore /etc/ssh/ssh_host_* /etc/ssh/sshd_config.d /root/.ssh /var/log/journal
sed -i '/^haclient:/d; /^haviewer:/d' /etc/group /etc/gshadow
chmod o+x /root  # it may hold the Python interpreter
rm -f /root/.bashrc  # sshd runs it for every command; pyenv, for example, then waits for a lock after a power loss
rm -f /etc/apache2/mods-enabled/php*
mkdir -p /etc/systemd/system/multi-user.target.wants
for unit in dbus.socket ssh.service apache2.service; do
    ln -s /lib/systemd/system/$unit /etc/systemd/system/multi-user.target.wants/
done
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
printf 'UsePAM no\\nAuthorizedKeysFile /etc/ssh/authorized_keys\\n' >/etc/ssh/sshd_config
echo 'Subsystem sftp internal-sftp' >>/etc/ssh/sshd_config
hostname >/var/www/html/index.html
ln -sf {bin_dir}/hbctl {bin_dir}/hbcored /usr/local/bin/
"""
# Without a MAC address of its own, a bridge borrows that of a port, and changes it when that node is powered off.
BRIDGE_SCRIPT = f"""
ip link add br0 address 02:68:62:00:00:fe type bridge
ip addr add {NET}.254/24 dev br0
ip link set br0 up
ip link set lo up
"""


@contextmanager
def _hold_namespace() -> Iterator[int]:
    """Yield the PID of a process in a new network namespace."""
    with subprocess.Popen([*DIE_WITH_PARENT, "unshare", "--net", "sleep", "infinity"]) as holder:
        try:
            until(lambda: os.readlink(f"/proc/{holder.pid}/ns/net") != os.readlink("/proc/self/ns/net"), TIMEOUT_S)
            yield holder.pid
        finally:
            holder.kill()


def _enter_network(pid: int) -> list[str]:
    return ["nsenter", f"--target={pid}", "--net"]


class Network:
    """A bridge and the containers on it. `prefix` is the command that runs a program in the bridge's namespace."""

    def __init__(self, pid: int, directory: Path) -> None:
        self.prefix, self.directory = _enter_network(pid), directory
        self.containers: list[Container] = []
        self._pid, self._port_numbers = pid, itertools.count()
        self.run(BRIDGE_SCRIPT)

    def run(self, script: str) -> None:
        """Run a shell script in the bridge's namespace. Raises CalledProcessError if a command fails."""
        subprocess.run([*self.prefix, "sh", "-ec", script], check=True)

    def add(self, base: Path = HOST_ROOT, device: str = "eth0") -> Container:
        """Boot the next node with an empty overlay, and return it."""
        container = Container(self, len(self.containers) + 1, base, device)
        self.containers.append(container)
        container.boot()
        return container

    def connect(self, pid: int, number: int, device: str) -> str:
        """Give the namespace of `pid` the interface of a node, and return the name of its port on the bridge."""
        port, mac = f"port{next(self._port_numbers)}", f"02:68:62:00:00:{number:02x}"
        plug = f"ip link add {port} type veth peer name {device} address {mac} netns {pid}"
        self.run(f"{plug}; ip link set {port} master br0 up")
        script = f"ip addr add {NET}.{number}/24 dev {device}; ip link set {device} up; ip link set lo up"
        subprocess.run([*_enter_network(pid), "sh", "-ec", f"{script}; ip route add default via {NET}.254"], check=True)
        return port

    def create_socket(self, kind: int = socket.SOCK_STREAM) -> socket.socket:
        """Return an IPv4 socket in the bridge's namespace."""
        pidfd = os.pidfd_open(self._pid)
        try:
            with ThreadPoolExecutor(1, initializer=syscalls.setns, initargs=(pidfd, syscalls.NEWNET)) as thread:
                return thread.submit(socket.socket, socket.AF_INET, kind).result()
        finally:
            os.close(pidfd)

    def open_connection(self, address: str, port: int, timeout_s: float) -> socket.socket:
        """Return a TCP connection from the bridge's namespace."""
        connection = self.create_socket()
        connection.settimeout(timeout_s)
        try:
            connection.connect((address, port))
        except OSError:
            connection.close()
            raise
        return connection

    def fetch_page(self) -> str:
        """Return the page at the virtual IP, or "" if there is none."""
        script = f"import http.client as h; c = h.HTTPConnection('{VIP}', timeout=1); c.request('GET', '/')"
        argv = [*self.prefix, sys.executable, "-IS", "-c", f"{script}; print(c.getresponse().read().decode())"]
        return subprocess.run(argv, capture_output=True, text=True, check=False).stdout.strip()


@contextmanager
def create_network(directory: Path) -> Iterator[Network]:
    """Yield a network whose containers keep their files in `directory`, and power them off afterwards."""
    with _hold_namespace() as pid:
        network = Network(pid, directory)
        try:
            yield network
        finally:
            for container in network.containers:
                container.power_off()


class Container:
    """A system with its own systemd. It is powered off when the thread that has booted it ends.

    Attributes:
        pid: That of its init process, or 0 while it is off.
        disk: The overlay, which holds the files that the system has written.
    """

    def __init__(self, network: Network, number: int, base: Path, device: str) -> None:
        self.name, self.base, self.pid = f"node{number}", base, 0
        self._network, self._number, self._device = network, number, device
        self._directory, self._cgroup = network.directory / self.name, CGROUP / f"hbtui-{os.getpid()}-{self.name}"
        self._process: subprocess.Popen[bytes] | None = None
        self._port = ""
        shutil.rmtree(self._directory, ignore_errors=True)
        for subdirectory in ("own/etc", "work", "root"):
            (self._directory / subdirectory).mkdir(parents=True)
        self.disk = own = self._directory / "own"
        (own / "etc/hostname").write_text(f"{self.name}\n")
        (own / "etc/hosts").write_text(HOSTS)
        if base == HOST_ROOT:
            (own / "first-boot").write_text(FRESH_SERVER_SCRIPT.format(bin_dir=Path(sys.executable).parent))
        else:
            shutil.copy("/etc/resolv.conf", own / "etc/resolv.conf")

    def boot(self) -> None:
        self.power_on()
        self.wait_booted()

    def power_on(self) -> None:
        """Start systemd, without waiting for its services."""
        self._cgroup.mkdir()
        # The checkout may be on another file system. /usr must stay writable, so it comes from the overlay.
        shared = [str(d) for d in list_python_dirs() if self.base == HOST_ROOT and not d.is_relative_to("/usr")]
        with _hold_namespace() as holder, (self._directory / "console").open("ab") as console:
            self._port = self._network.connect(holder, self._number, self._device)
            argv = [*_enter_network(holder), *DIE_WITH_PARENT, "unshare", "--cgroup", "--mount", "--uts", "--ipc"]
            argv += ["--pid", "--fork", "--kill-child", "sh", "-ec", BOOT_SCRIPT]
            argv += [str(self._directory), self.name, str(self.base), *shared]
            self._process = subprocess.Popen(
                ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(self._cgroup), *argv],
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=subprocess.STDOUT,
            )
            self.pid = until(self._find_init_pid, TIMEOUT_S)

    def wait_booted(self) -> None:
        query = "systemctl is-system-running"
        until(lambda: self.run(query, check=False) in ("running\n", "degraded\n"), TIMEOUT_S, 0.2)

    def _find_init_pid(self) -> int:
        assert self._process is not None and self._process.poll() is None, (self._directory / "console").read_text()
        children = Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children").read_text().split()
        ready = children and Path(f"/proc/{children[0]}/comm").read_text() == "systemd\n"
        return int(children[0]) if ready else 0

    def build_command(self, script: str, *, internet: bool = False) -> list[str]:
        """Return the command that runs a shell script as root. With `internet`, use the host's network (for apt)."""
        namespaces = ["--mount", "--uts", "--ipc", "--pid", "--cgroup", *([] if internet else ["--net"])]
        environment = ["HOME=/root", "DEBIAN_FRONTEND=noninteractive", "LC_ALL=C.UTF-8"]
        environment += ["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]
        return ["nsenter", f"--target={self.pid}", *namespaces, "env", "-i", *environment, "sh", "-c", script]

    def execute(self, script: str, *, internet: bool = False) -> subprocess.CompletedProcess[str]:
        """Run a shell script as `build_command` describes, without a terminal."""
        argv = self.build_command(script, internet=internet)
        return subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)

    def run(self, script: str, *, check: bool = True, internet: bool = False) -> str:
        """Like `execute`, but return stdout. With `check`, raise AssertionError if the script fails."""
        result = self.execute(script, internet=internet)
        assert not (check and result.returncode), f"{self.name}: {script}\n{result.stdout}\n{result.stderr}"
        return result.stdout

    def path(self, path: str) -> Path:
        """Return where the test process can reach one of the container's files."""
        return Path(f"/proc/{self.pid}/root{path}")

    def status(self) -> dict[str, Any]:
        return dict(json.loads(self.run("hbctl status --json", check=False) or "{}"))

    def erase_cluster_files(self) -> None:
        """Delete what a reinstallation would lose: the configuration, the state and the gates. It must be off."""
        for directory in ("etc/ha.d", "var/lib/hbcore"):  # they stay, because they may hide those of this machine
            subprocess.run(["find", self.disk / directory, "-mindepth", "1", "-delete"], check=True)
        for pattern in ("*.wants/hbcored.*", "*.d/zz-hbcored-*.conf"):
            for path in (self.disk / "etc/systemd/system").glob(pattern):
                path.unlink()

    @property
    def has_halted(self) -> bool:
        """True if the system has ended by itself. In a PID namespace, a reboot only ends init (reboot(2))."""
        process = self._process
        return process is not None and process.poll() is not None

    @contextmanager
    def pause(self) -> Iterator[None]:
        """Freeze all processes and drop all packets, as when a hypervisor pauses a virtual machine."""
        (self._cgroup / "cgroup.freeze").write_text("1")
        try:
            with self.cut_link():
                yield
        finally:
            (self._cgroup / "cgroup.freeze").write_text("0")

    @contextmanager
    def cut_link(self) -> Iterator[None]:
        """Drop all of the node's packets. Its interface keeps its carrier."""
        self._network.run(f"ip link set {self._port} nomaster")
        try:
            yield
        finally:
            self._network.run(f"ip link set {self._port} master br0")

    def shut_down(self) -> None:
        """Stop all services in order, as for a reboot. The container is off afterwards."""
        assert self._process is not None
        os.kill(self.pid, signal.SIGRTMIN + 4)  # poweroff.target; see systemd(1)
        self._process.wait(TIMEOUT_S)
        self.power_off()

    def power_off(self) -> None:
        """Cut the power: no connection is closed, and unwritten data does not reach a loop device."""
        if self._process is None:
            return
        subprocess.run([*self._network.prefix, "ip", "link", "delete", self._port], capture_output=True, check=False)
        with suppress(OSError):  # the system has shut down
            shut_down_filesystems(self.pid)
        self._process.kill()
        self._process.wait()
        self._process, self.pid = None, 0
        until(lambda: "populated 0" in (self._cgroup / "cgroup.events").read_text(), TIMEOUT_S)
        for directory, _, _ in os.walk(self._cgroup, topdown=False):
            with suppress(FileNotFoundError):
                os.rmdir(directory)
