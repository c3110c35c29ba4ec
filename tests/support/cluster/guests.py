"""Boot a container's system again under User Mode Linux, for a test that needs the kernel's modules. Requires root.

The guest keeps the container's files, name and address. Every system call is much slower there, so install and
configure what you can while the system is still a container.
"""

from __future__ import annotations

import os
import shlex
import shutil
import signal
import subprocess
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from tests.support.cluster.containers import DIE_WITH_PARENT, NET, TIMEOUT_S, Container, Network
from tests.support.cluster.queries import until
from tests.support.cluster.recipe import RecipeCluster
from tests.support.cluster.uml import build_preload_library

MEMORY = "768M"
# Runs on the host. $0 is the guest's directory, $1 the base system, and the rest is the kernel's command.
HOST_SCRIPT = """
mount -t overlay overlay -o "lowerdir=$1,upperdir=$0/own,workdir=$0/work" "$0/root"
mkdir -p "$0/root/usr/lib/modules"
mount --bind -o ro /usr/lib/uml/modules "$0/root/usr/lib/modules"
shift
"$@"
"""
# The guest's first process. It configures the network as `Network.connect` does for a container.
INIT_SCRIPT = """#!/bin/sh -e
export PATH=/usr/sbin:/usr/bin
mount -t tmpfs -o mode=1777 tmp /tmp  # on hostfs, a service cannot delete its own temporary files
ip link set vec0 name {device} up
ip addr add {net}.{number}/24 dev {device}
ip route add default via {net}.254
exec /lib/systemd/systemd
"""
# Terminals that the guest does not have, and periodic jobs that would take its only CPU for minutes.
UNUSED_UNITS = "getty.target getty-static.service timers.target e2scrub_reap.service"
DISK_BYTES = 512 << 20


def create_disk_image(path: Path) -> Path:
    """Create an empty disk for guests, and return its path."""
    with path.open("wb") as file:
        file.truncate(DISK_BYTES)
    return path


def boot_guests(cluster: RecipeCluster, disk_images: Mapping[str, Path | None], disk_name: str = "") -> None:
    """Replace some machines of a recipe with guests.

    Args:
        cluster: Its `nodes` and its `client` are updated.
        disk_images: The disk of each machine to replace, by its name in `cluster.nodes` or as "client".
        disk_name: A path in /dev under which the guests find their disk.
    """
    guests = []
    for name, image in disk_images.items():
        if name == "client":
            cluster.client = guest = Guest(cluster.network, cluster.client, image)
        else:
            cluster.nodes[name] = guest = Guest(cluster.network, cluster.nodes[name], image)
        if image:
            rule = f'KERNEL=="ubdb", SYMLINK+="{disk_name.removeprefix("/dev/")}"\n'
            (guest.disk / "etc/udev/rules.d/60-disk.rules").write_text(rule)
        guests.append(guest)
    for guest in guests:
        guest.power_on()
    for guest in guests:
        guest.wait_booted()


class Guest(Container):
    """A Debian system with its own kernel. Commands reach it over SSH, with the key of the network's `Workstation`."""

    def __init__(self, network: Network, container: Container, disk_image: Path | None = None) -> None:
        """Shut the container down, and take its place in the network. The guest is off afterwards.

        Args:
            network: The container's network.
            container: A running system on a clean Debian tree.
            disk_image: A file that the guest gets as /dev/ubdb. Other guests may use it at the same time.
        """
        container.run(f"apt-get install -y udev && systemctl mask {UNUSED_UNITS}")  # as a kernel package needs
        container.shut_down()
        index = network.containers.index(container)
        files = container.disk.rename(network.directory / "converted")
        super().__init__(network, index + 1, container.base, "eth0")
        shutil.rmtree(self.disk)
        files.rename(self.disk)
        network.containers[index] = self
        self._disk_image = disk_image
        self._preload_library = build_preload_library(self._directory)
        init = self.disk / "init"
        init.write_text(INIT_SCRIPT.format(device=self._device, net=NET, number=self._number))
        init.chmod(0o755)

    def power_on(self) -> None:
        self._port = f"tap{self._number}"
        plug = f"ip tuntap add {self._port} mode tap vnet_hdr; ip link set {self._port} master br0 up"
        self._network.run(plug)
        argv = [*self._network.prefix, *DIE_WITH_PARENT, "unshare", "--mount", "--pid", "--fork", "--kill-child"]
        argv += ["sh", "-ec", HOST_SCRIPT, str(self._directory), str(self.base), *self._build_kernel_command()]
        with (self._directory / "console").open("ab") as console:
            self._process = subprocess.Popen(
                argv, stdin=subprocess.DEVNULL, stdout=console, stderr=subprocess.STDOUT, start_new_session=True
            )
        children = Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children")
        self.pid = int(until(children.read_text, TIMEOUT_S))

    def _build_kernel_command(self) -> list[str]:
        # Each system call of a guest switches between host processes, which is several times faster on one core.
        cores = sorted(os.sched_getaffinity(0))
        argv = ["taskset", "-c", str(cores[self._number % len(cores)])]
        argv += ["env", "TMPDIR=/dev/shm", f"LD_PRELOAD={self._preload_library}", "linux.uml", f"mem={MEMORY}"]
        argv += ["root=/dev/root", "rootfstype=hostfs", f"rootflags={self._directory}/root", "rw", "init=/init"]
        argv += ["con=null", "con0=null,fd:1", "ssl=null", "panic=-1", "noreboot", f"uml_dir={self._directory}"]
        mac = f"02:68:62:00:00:{self._number:02x}"
        argv += [f"vec0:transport=tap,ifname={self._port},mac={mac},gro=1", "net.ifnames=0"]
        if self._disk_image:
            argv.append(f"ubd1c={self._disk_image}")  # with "c", the guest does not lock the image
        return argv

    def wait_booted(self) -> None:
        until(self._accepts_ssh, TIMEOUT_S, 1)
        self.run("systemctl is-system-running --wait", check=False)

    def _accepts_ssh(self) -> bool:
        assert self._process is not None and self._process.poll() is None, (self._directory / "console").read_text()
        with suppress(OSError), self._network.open_connection(f"{NET}.{self._number}", 22, 1):
            return True
        return False

    def build_command(self, script: str, *, internet: bool = False) -> list[str]:
        """Return the command that runs a shell script as root. The script has a terminal if the command has one."""
        assert not internet, "a guest cannot use the host's network"
        ssh = ["ssh", "-F", str(self._network.directory / "ssh_config"), "-o", "LogLevel=ERROR", "-t", self.name]
        return [*self._network.prefix, *ssh, f"LC_ALL=C.UTF-8 exec sh -c {shlex.quote(script)}"]

    def path(self, path: str) -> Path:
        """Return where the test process can reach a file of the guest's root file system."""
        return super().path(f"{self._directory}/root{path}")

    def shut_down(self) -> None:
        assert self._process is not None
        self.execute("systemctl poweroff")
        self._process.wait(TIMEOUT_S)
        self.power_off()

    def power_off(self) -> None:
        """Cut the power: the kernel ends at once, with everything that it has not written to its disk."""
        if self._process is None:
            return
        with suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)  # the first process of a PID namespace ends only after all others
        self._process.wait()
        self._process = None
        self.pid = 0
        subprocess.run([*self._network.prefix, "ip", "link", "delete", self._port], check=True)
