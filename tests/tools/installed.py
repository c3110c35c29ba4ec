"""Install, upgrade and remove the packages on clean systems, as in docs/guide/install.md: `make installed`.

Two containers, each with its own systemd, share a private network with an HTTP client. The results go to
build/measurements/package-*.txt. Requires root.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from tests.support.paths import ROOT

SYSTEMS_DIR = ROOT / "build/clean"
RESULTS_DIR = ROOT / "build/measurements"
MIRROR = "http://deb.debian.org/debian"
BASE_PACKAGES = "systemd-sysv,dbus,iproute2,procps,ca-certificates,apache2,openssh-server,openssh-client"
CGROUP = next(path for path in (Path("/sys/fs/cgroup/unified"), Path("/sys/fs/cgroup")) if path.exists())
MAIN_PID = "systemctl show -P MainPID hbcored"
Reporter = Callable[[str], None]
ADDRESS = "192.168.100.100"
HOSTS = "127.0.0.1 localhost\n192.168.100.1 node1\n192.168.100.2 node2\n"
FIRST_PAGE_TIMEOUT_S = 900  # the target is 300 s, but apt's speed depends on the machine
UPGRADE_VERSION = "0.1.999"
ALARM_CODES = {"peer-lost", "peer-one-way", "peer-restarted", "taken-over", "moving", "claiming", "lapsed"}

# A container's first process: sets up the root, devices and cgroups, then executes systemd. $0 is the container's
# directory, $1 its host name, and $2 the base system.
BOOT_SCRIPT = """
mount --make-rprivate /
cd "$0"
mount -t overlay overlay -o "lowerdir=$2,upperdir=$0/own,workdir=$0/work" root
cd root
mount -t proc proc proc
mount -t sysfs sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 dev dev
for device in null zero full random urandom tty; do touch dev/$device; mount --bind /dev/$device dev/$device; done
mkdir dev/pts dev/shm old
mount -t devpts -o newinstance,ptmxmode=0666,mode=620 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
mount -t tmpfs shm dev/shm
mount -t tmpfs -o mode=755 run run
mount -t tmpfs -o mode=1777 tmp tmp
hostname "$1"
pivot_root . old
umount -l /old
exec env -i container=hbtui PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd --log-target=console
"""
BRIDGE_SCRIPT = """
ip link add br0 type bridge
ip addr add 192.168.100.254/24 dev br0
ip link set br0 up
ip link set lo up
"""
VETH_SCRIPT = """
ip link add {name} type veth peer name eth0 netns {pid}
ip link set {name} master br0 up
"""
NETWORK_SCRIPT = """
ip addr add 192.168.100.{number}/24 dev eth0
ip link set eth0 up
ip route add default via 192.168.100.254
"""

# Fetches the page continuously until stdin is closed, then prints its statistics.
CLIENT_SCRIPT = """
import json, select, sys, time, urllib.request
pages, lost, longest, last = 0, 0, 0.0, time.monotonic()
while not select.select([sys.stdin], [], [], 0.01)[0]:
    try:
        urllib.request.urlopen(f"http://{sys.argv[1]}/", timeout=5).read()
    except OSError:
        lost += 1
        continue
    now = time.monotonic()
    pages, longest, last = pages + 1, max(longest, now - last), now
print(json.dumps({"pages": pages, "lost": lost, "longest_ms": round(longest * 1000)}))
"""


class PackageManager(NamedTuple):
    """The shell commands with which a distribution family installs, upgrades and removes a package."""

    suites: tuple[str, str]  # the Debian release of each node
    prepare: str  # turns a clean Debian into a system of this family
    install: str
    upgrade: str
    replace_python: str  # replaces or reinstalls the system's Python
    remove: str
    leftovers: str  # the paths and groups that remain after removal


# No Red Hat system is available where this runs, so Debian's dnf and rpm substitute for one. Their database does not
# list the system's own packages, so a dummy package provides the dependencies.
DNF = "dnf -q -y --disablerepo=* --releasever=9"
RPM_SETUP = """
apt-get update -q && apt-get install -q -y --no-install-recommends python3 dnf rpm
printf '%s\\n' 'Name: base' 'Version: 9' 'Release: 1' 'Summary: the system' 'License: none' 'BuildArch: noarch' \\
    'Provides: python3 = 3.11, glibc = 2.36, systemd, shadow-utils, findutils, /bin/sh' \\
    '%description' '%files' >base.spec
rpmbuild -bb --quiet --define '_rpmdir /root' base.spec && rpm -i --nodeps noarch/base-*.rpm
"""
# Replaces the system's Python with the next version, and then reverts that. Debian has only one version, so the same
# binary is used for both.
SWAP_PYTHON = r"""
set -e
cd /root
chosen() { [ "$(readlink /usr/lib/hbtui/bin/python)" = "$1" ]; }
printf '%s\n' 'Name: python3.12' 'Version: 3.12' 'Release: 1' 'Summary: the next Python' 'License: none' \
    '%global __os_install_post %{nil}' '%global debug_package %{nil}' '%description' \
    '%install' 'install -D /usr/bin/python3.11 %{buildroot}/usr/bin/python3.12' '%files' \
    /usr/bin/python3.12 >next.spec
rpmbuild -bb --quiet --define '_rpmdir /root' next.spec
chosen /usr/bin/python3.11
mv /usr/bin/python3.11 old
ln -sfn python3.12 /usr/bin/python3
rpm -i --nodeps */python3.12-*.rpm
chosen /usr/bin/python3.12
mv old /usr/bin/python3.11
ln -sfn python3.11 /usr/bin/python3
rpm -e python3.12
chosen /usr/bin/python3.11
"""
PACKAGE_MANAGERS = {
    "deb": PackageManager(
        ("bookworm", "trixie"),
        "apt-get update -q",
        "apt-get install -q -y {}",
        "dpkg -i {}",
        "apt-get install -q -y --reinstall python3-minimal",
        "apt-get purge -q -y hbtui",
        "",
    ),
    "rpm": PackageManager(
        ("bookworm", "bookworm"),
        RPM_SETUP,
        f"{DNF} install {{}}",
        f"{DNF} upgrade {{}}",
        SWAP_PYTHON,
        f"{DNF} remove hbtui",
        "/var/lib/hbcore haclient haviewer",
    ),
}


class Container:
    """A Debian system with its own systemd. Changes go to an overlay directory that is emptied at each start."""

    def __init__(self, name: str, suite: str) -> None:
        self.name, self.suite = name, suite
        directory, self._cgroup = SYSTEMS_DIR / name, CGROUP / f"hbtui-{os.getpid()}-{name}"
        shutil.rmtree(directory, ignore_errors=True)
        for subdirectory in ("own/etc", "work", "root"):
            (directory / subdirectory).mkdir(parents=True)
        (directory / "own/etc/hostname").write_text(f"{name}\n")
        (directory / "own/etc/hosts").write_text(HOSTS)
        shutil.copy("/etc/resolv.conf", directory / "own/etc/resolv.conf")
        self._cgroup.mkdir()
        argv = ["unshare", "--cgroup", "--mount", "--uts", "--ipc", "--net", "--pid", "--fork", "--kill-child"]
        argv += ["sh", "-ec", BOOT_SCRIPT, str(directory), name, str(SYSTEMS_DIR / suite)]
        with (directory / "console").open("wb") as console:
            self._process = subprocess.Popen(
                ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(self._cgroup), *argv],
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=subprocess.STDOUT,
            )
        wait_until(self._find_init_pid, f"systemd to start on {name}")
        self.pid = self._find_init_pid()
        wait_until(
            lambda: self.run("systemctl is-system-running", check=False).strip() in ("running", "degraded"),
            "the boot to finish",
        )

    def _find_init_pid(self) -> int:
        children = Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children").read_text().split()
        ready = children and Path(f"/proc/{children[0]}/comm").read_text() == "systemd\n"
        return int(children[0]) if ready else 0

    def run(self, script: str, *, check: bool = True, internet: bool = False) -> str:
        """Run a shell script as root and return its stdout. With `internet`, use the host's network (for apt)."""
        namespaces = ["--mount", "--uts", "--ipc", "--pid", "--cgroup", *([] if internet else ["--net"])]
        clean_env = [
            "env",
            "-i",
            "HOME=/root",
            "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
            "DEBIAN_FRONTEND=noninteractive",
            "LC_ALL=C.UTF-8",
        ]
        argv = ["nsenter", f"--target={self.pid}", *namespaces, *clean_env, "sh", "-c", script]
        result = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if check and result.returncode:
            sys.exit(f"{self.name}: {script}: {result.returncode}\n{result.stdout}\n{result.stderr}")
        return result.stdout

    def upload(self, package: Path) -> str:
        """Copy a package into the container and return its path there."""
        with suppress(shutil.SameFileError):
            shutil.copy(package, f"/proc/{self.pid}/root/root/{package.name}")
        return f"/root/{package.name}"

    def status(self) -> dict[str, Any]:
        return dict(json.loads(self.run("hbctl status --json", check=False) or "{}"))

    def stop(self) -> None:
        with suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)
        self._process.wait()
        wait_until(lambda: not (self._cgroup / "cgroup.procs").read_text(), "the container to stop")
        for directory, _, _ in os.walk(self._cgroup, topdown=False):
            os.rmdir(directory)


def wait_until(condition: Callable[[], object], description: str, timeout_s: float = 120) -> None:
    deadline = time.monotonic() + timeout_s
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"Timed out after {timeout_s:.0f} s waiting for {description}")
        time.sleep(0.1)


@contextmanager
def bridged_network(systems: Sequence[Container]) -> Iterator[int]:
    """Connect the containers to a bridge, and yield the PID of a process in the bridge's network namespace.

    That namespace acts as both the router and the client.
    """
    with subprocess.Popen(["unshare", "--net", "sleep", "infinity"]) as switch:
        try:
            wait_until(
                lambda: os.readlink(f"/proc/{switch.pid}/ns/net") != os.readlink("/proc/self/ns/net"),
                "the network namespace",
            )
            lines = [BRIDGE_SCRIPT, *(VETH_SCRIPT.format(name=system.name, pid=system.pid) for system in systems)]
            subprocess.run(["nsenter", f"--target={switch.pid}", "--net", "sh", "-ec", "".join(lines)], check=True)
            for number, system in enumerate(systems, 1):
                system.run(f"set -e; {NETWORK_SCRIPT.format(number=number)}")
            yield switch.pid
        finally:
            switch.kill()


@contextmanager
def http_client(switch_pid: int, stats: dict[str, int]) -> Iterator[None]:
    """Fetch the page continuously while the context is active, then store the client's statistics in `stats`."""
    argv = ["nsenter", f"--target={switch_pid}", "--net", sys.executable, "-c", CLIENT_SCRIPT, ADDRESS]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield
        finally:
            stats |= json.loads(process.communicate()[0])


def is_served(switch_pid: int) -> bool:
    script = f"import urllib.request as r; r.urlopen('http://{ADDRESS}/', timeout=1).read()"
    argv = ["nsenter", f"--target={switch_pid}", "--net", sys.executable, "-c", script]
    return subprocess.run(argv, capture_output=True, check=False).returncode == 0


def main(kind: str) -> None:
    manager = PACKAGE_MANAGERS[kind]
    for suite in {*manager.suites}:
        if not (SYSTEMS_DIR / suite).exists():
            SYSTEMS_DIR.mkdir(parents=True, exist_ok=True)
            staging = SYSTEMS_DIR / f"{suite}.new"
            argv = ["mmdebstrap", "--variant=minbase", f"--include={BASE_PACKAGES}", suite, str(staging)]
            subprocess.run([*argv, f"deb {MIRROR} {suite} main"], check=True)
            staging.rename(SYSTEMS_DIR / suite)
    package, upgrade = build_package(kind), build_package(kind, UPGRADE_VERSION)
    lines: list[str] = []

    def report(line: str) -> None:
        print(line, flush=True)
        lines.append(line)

    with ExitStack() as stack:
        pair = []
        for number, suite in enumerate(manager.suites, 1):
            pair.append(Container(f"node{number}", suite))
            stack.callback(pair[-1].stop)
        switch_pid = stack.enter_context(bridged_network(pair))
        for system in pair:
            system.run(f"cd /root && {manager.prepare.strip()}", internet=True)
        check_install(pair, switch_pid, manager, package, report)
        check_upgrade(pair, switch_pid, manager, upgrade, report)
        check_removal(pair, switch_pid, manager, report)
    RESULTS_DIR.mkdir(parents=True, exist_ok=True)
    result_file = RESULTS_DIR / f"package-{kind}.txt"
    result_file.write_text("\n".join(lines) + "\n")


def build_package(kind: str, *version: str) -> Path:
    """Build a package from the working tree and return its path."""
    argv = [sys.executable, "scripts/package.py", kind, *version]
    result = subprocess.run(argv, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True)
    return ROOT / result.stdout.split()[0]


def check_install(
    pair: Sequence[Container], switch_pid: int, manager: PackageManager, package: Path, report: Reporter
) -> None:
    node1, node2 = pair
    # Assume that the administrator can log in from one node to the other.
    keygen = "mkdir -p -m 700 /root/.ssh; cd /root/.ssh; ssh-keygen -q -t ed25519 -N '' -f id_ed25519"
    public_key = node1.run(f"{keygen}; echo StrictHostKeyChecking accept-new >config; cat id_ed25519.pub").strip()
    node2.run(f"mkdir -p -m 700 /root/.ssh; echo '{public_key}' >/root/.ssh/authorized_keys")
    started = time.monotonic()
    for system in pair:
        system.run(manager.install.format(system.upload(package)), internet=True)
        report(f"{system.suite}: installed after {time.monotonic() - started:.0f} s")
        state = system.run("systemctl is-enabled hbcored; systemctl is-active hbcored", check=False).split()
        assert state == ["disabled", "inactive"], state
        assert len(system.run("getent group haclient haviewer").split()) == 2
    output = node1.run(f"hbctl init --peer node2 --address {ADDRESS} --service systemd:apache2")
    copy, disable = (
        re.search(pattern, output, re.MULTILINE) for pattern in (r"Copy them: (.*)$", r"(systemctl disable .*)$")
    )
    assert copy and disable, output
    node1.run(copy[1])
    for system in pair:
        system.run(disable[1])
        system.run("hbctl check")
        start = re.search("next: (.*)", system.run("hbctl install-service"))
        assert start
        system.run(start[1])
    wait_until(lambda: is_served(switch_pid), "a page from the cluster's address", FIRST_PAGE_TIMEOUT_S)
    report(f"time from installation to the first page, as in docs/guide/install.md: {time.monotonic() - started:.0f} s")


def check_upgrade(
    pair: Sequence[Container], switch_pid: int, manager: PackageManager, package: Path, report: Reporter
) -> None:
    wait_until(lambda: all(is_peer_connected(system) for system in pair), "two-way contact between the nodes")
    since = time.time()
    stats: dict[str, int] = {}
    with http_client(switch_pid, stats):
        for system in reversed(pair):
            old_pid = system.run(MAIN_PID)
            system.run(manager.upgrade.format(system.upload(package)))
            wait_until(partial(is_running_version, system, UPGRADE_VERSION), "the new version to run")
            assert system.run(MAIN_PID) not in (old_pid, "0\n")
            assert system.run("systemctl is-active hbcored").strip() == "active"
        old_pid = system.run(MAIN_PID)
        system.run(manager.replace_python, internet=True)
        wait_until(partial(has_restarted, system, old_pid), "hbcored to restart with the new Python")
    events_command = f"hbctl events --since {since:.0f} --limit 1000 --json"
    alarms = {
        json.loads(line)["code"] for system in pair for line in system.run(events_command).splitlines()
    } & ALARM_CODES
    report(
        f"rolling upgrade of both nodes: {format_client_stats(stats)}; alarms: {', '.join(sorted(alarms)) or 'none'}"
    )
    assert not stats["lost"] and not alarms


def has_restarted(system: Container, old_pid: str) -> bool:
    return is_peer_connected(system) and system.run(MAIN_PID) not in (old_pid, "0\n")


def is_running_version(system: Container, version: str) -> bool:
    return is_peer_connected(system) and system.status()["version"] == version


def is_peer_connected(system: Container) -> bool:
    nodes = system.status().get("nodes", [])
    return [node["contact"] for node in nodes if node["contact"] != "self"] == ["two-way"]


def format_client_stats(stats: Mapping[str, int]) -> str:
    return f"{stats['pages']} pages, {stats['lost']} failed requests, longest gap {stats['longest_ms']} ms"


def check_removal(pair: Sequence[Container], switch_pid: int, manager: PackageManager, report: Reporter) -> None:
    """Remove the package from the active node, and check the failover and the files that remain."""
    stats: dict[str, int] = {}
    with http_client(switch_pid, stats):
        pair[0].run(manager.remove)
        wait_until(lambda: is_served(switch_pid), "the failover to the other node")
    package_paths = "/usr/lib/hbtui /var/lib/hbcore /etc/logrotate.d/hbtui /usr/lib/systemd/system/hbcored.service"
    leftovers = pair[0].run(f"ls -d {package_paths}; getent group haclient haviewer | cut -d: -f1", check=False).split()
    config_files = pair[0].run("ls /etc/ha.d").split()
    report(
        f"removal from the active node: {format_client_stats(stats)}; "
        f"leftovers: {' '.join(leftovers) or 'none'}; configuration kept: {' '.join(config_files)}"
    )
    assert " ".join(leftovers) == manager.leftovers and "haresources" in config_files


if __name__ == "__main__":
    kinds = sys.argv[1:] or list(PACKAGE_MANAGERS)
    needed = {"mmdebstrap": "mmdebstrap"} | ({"rpmbuild": "rpm"} if "rpm" in kinds else {})
    if missing := [package for program, package in needed.items() if shutil.which(program) is None]:
        sys.exit(f"Required packages are missing. Run: apt-get install {' '.join(missing)}")
    for kind in kinds:
        main(kind)
