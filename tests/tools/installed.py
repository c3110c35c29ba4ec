"""`make installed`: the packages on clean systems, by the README's commands, into build/measurements/package-*.txt.

Owns two systems in folders, each with its own systemd, on a network that exists only here, and a client of the service.
Needs root. Must not know how the packages are made.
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

PLACE = ROOT / "build/clean"
PAGE = ROOT / "build/measurements"
MIRROR = "http://deb.debian.org/debian"
ALREADY = "systemd-sysv,dbus,iproute2,procps,ca-certificates,apache2,openssh-server,openssh-client"
CGROUP = next(path for path in (Path("/sys/fs/cgroup/unified"), Path("/sys/fs/cgroup")) if path.exists())
MAIN_PID = "systemctl show -P MainPID hbcored"
Told = Callable[[str], None]
ADDRESS = "192.168.100.100"
HOSTS = "127.0.0.1 localhost\n192.168.100.1 node1\n192.168.100.2 node2\n"
README_S = 900  # meant to take under 300; how long apt needs is this machine's affair
LATER = "0.1.999"
ALARMING = {"peer-lost", "peer-one-way", "peer-restarted", "taken-over", "moving", "claiming", "lapsed"}

# The first program of a system: its own root, devices and control groups, then systemd. $0: the folder, $1: its name.
BOOT = """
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
WIRE = """
ip link add br0 type bridge
ip addr add 192.168.100.254/24 dev br0
ip link set br0 up
ip link set lo up
"""
PLUG = """
ip link add {name} type veth peer name eth0 netns {pid}
ip link set {name} master br0 up
"""
NETWORK = """
ip addr add 192.168.100.{number}/24 dev eth0
ip link set eth0 up
ip route add default via 192.168.100.254
"""

# Fetches the page without pause until its input ends; prints what it missed.
CLIENT = """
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


class Way(NamedTuple):
    """How a family of systems installs, replaces and removes a package."""

    suites: tuple[str, str]  # of the two nodes
    before: str  # what makes a clean system one of that family
    install: str
    upgrade: str
    python: str  # brings another Python, or the same anew
    remove: str
    left: str  # what may stay


# No system of the Red Hat family can be had where this runs. Its tools, from Debian's packages, stand in for it: they
# have a database of their own, in which the system's own packages are missing.
DNF = "dnf -q -y --disablerepo=* --releasever=9"
STAND_IN = """
apt-get update -q && apt-get install -q -y --no-install-recommends python3 dnf rpm
printf '%s\\n' 'Name: base' 'Version: 9' 'Release: 1' 'Summary: the system' 'License: none' 'BuildArch: noarch' \\
    'Provides: python3 = 3.11, glibc = 2.36, systemd, shadow-utils, findutils, /bin/sh' \\
    '%description' '%files' >base.spec
rpmbuild -bb --quiet --define '_rpmdir /root' base.spec && rpm -i --nodeps noarch/base-*.rpm
"""
# The system's Python goes, and its next version comes; then that one goes again. Debian has one only, so it plays both.
OTHER_PYTHON = r"""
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
WAYS = {
    "deb": Way(
        ("bookworm", "trixie"), "apt-get update -q", "apt-get install -q -y {}", "dpkg -i {}",
        "apt-get install -q -y --reinstall python3-minimal", "apt-get purge -q -y hbtui", "",
    ),
    "rpm": Way(
        ("bookworm", "bookworm"), STAND_IN, f"{DNF} install {{}}", f"{DNF} upgrade {{}}", OTHER_PYTHON,
        f"{DNF} remove hbtui", "/var/lib/hbcore haclient haviewer",
    ),
}  # fmt: skip


class System:
    """A Debian with its own systemd. Changes go into a folder of its own, which each start begins anew."""

    def __init__(self, name: str, suite: str) -> None:
        self.name, self.suite = name, suite
        folder, self._cgroup = PLACE / name, CGROUP / f"hbtui-{os.getpid()}-{name}"
        shutil.rmtree(folder, ignore_errors=True)
        for part in ("own/etc", "work", "root"):
            (folder / part).mkdir(parents=True)
        (folder / "own/etc/hostname").write_text(f"{name}\n")
        (folder / "own/etc/hosts").write_text(HOSTS)
        shutil.copy("/etc/resolv.conf", folder / "own/etc/resolv.conf")
        self._cgroup.mkdir()
        argv = ["unshare", "--cgroup", "--mount", "--uts", "--ipc", "--net", "--pid", "--fork", "--kill-child"]
        argv += ["sh", "-ec", BOOT, str(folder), name, str(PLACE / suite)]
        with (folder / "console").open("wb") as console:
            self._process = subprocess.Popen(
                ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(self._cgroup), *argv],
                stdin=subprocess.DEVNULL, stdout=console, stderr=subprocess.STDOUT,
            )  # fmt: skip
        until(self._first_program, f"{name} begins")
        self.pid = self._first_program()
        until(lambda: self.run("systemctl is-system-running", check=False).strip() in ("running", "degraded"), "a boot")

    def _first_program(self) -> int:
        children = Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children").read_text().split()
        ready = children and Path(f"/proc/{children[0]}/comm").read_text() == "systemd\n"
        return int(children[0]) if ready else 0

    def run(self, script: str, *, check: bool = True, internet: bool = False) -> str:
        """As root there; `internet`: by this machine's network, for apt."""
        spaces = ["--mount", "--uts", "--ipc", "--pid", "--cgroup", *([] if internet else ["--net"])]
        clean = [
            "env",
            "-i",
            "HOME=/root",
            "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
            "DEBIAN_FRONTEND=noninteractive",
            "LC_ALL=C.UTF-8",
        ]
        argv = ["nsenter", f"--target={self.pid}", *spaces, *clean, "sh", "-c", script]
        done = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if check and done.returncode:
            sys.exit(f"{self.name}: {script}: {done.returncode}\n{done.stdout}\n{done.stderr}")
        return done.stdout

    def put(self, package: Path) -> str:
        """Copies it there; its path."""
        with suppress(shutil.SameFileError):
            shutil.copy(package, f"/proc/{self.pid}/root/root/{package.name}")
        return f"/root/{package.name}"

    def status(self) -> dict[str, Any]:
        return dict(json.loads(self.run("hbctl status --json", check=False) or "{}"))

    def end(self) -> None:
        with suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)
        self._process.wait()
        until(lambda: not (self._cgroup / "cgroup.procs").read_text(), "an end")
        for folder, _, _ in os.walk(self._cgroup, topdown=False):
            os.rmdir(folder)


def until(true: Callable[[], object], what: str, seconds: float = 120) -> None:
    end = time.monotonic() + seconds
    while not true():
        if time.monotonic() > end:
            sys.exit(f"not within {seconds:.0f} s: {what}")
        time.sleep(0.1)


@contextmanager
def network(systems: Sequence[System]) -> Iterator[int]:
    """All on one switch, beside a machine that stands for the router and for clients; the number of its process."""
    with subprocess.Popen(["unshare", "--net", "sleep", "infinity"]) as wire:
        try:
            until(lambda: os.readlink(f"/proc/{wire.pid}/ns/net") != os.readlink("/proc/self/ns/net"), "a network")
            lines = [WIRE, *(PLUG.format(name=system.name, pid=system.pid) for system in systems)]
            subprocess.run(["nsenter", f"--target={wire.pid}", "--net", "sh", "-ec", "".join(lines)], check=True)
            for number, system in enumerate(systems, 1):
                system.run(f"set -e; {NETWORK.format(number=number)}")
            yield wire.pid
        finally:
            wire.kill()


@contextmanager
def client(wire: int, found: dict[str, int]) -> Iterator[None]:
    """Fetches the page without pause; then `found` has what it saw."""
    argv = ["nsenter", f"--target={wire}", "--net", sys.executable, "-c", CLIENT, ADDRESS]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as fetching:
        try:
            yield
        finally:
            found |= json.loads(fetching.communicate()[0])


def served(wire: int) -> bool:
    script = f"import urllib.request as r; r.urlopen('http://{ADDRESS}/', timeout=1).read()"
    argv = ["nsenter", f"--target={wire}", "--net", sys.executable, "-c", script]
    return subprocess.run(argv, capture_output=True, check=False).returncode == 0


def main(kind: str) -> None:
    way = WAYS[kind]
    for suite in {*way.suites}:
        if not (PLACE / suite).exists():
            PLACE.mkdir(parents=True, exist_ok=True)
            new = PLACE / f"{suite}.new"
            argv = ["mmdebstrap", "--variant=minbase", f"--include={ALREADY}", suite, str(new)]
            subprocess.run([*argv, f"deb {MIRROR} {suite} main"], check=True)
            new.rename(PLACE / suite)
    first, later = built(kind), built(kind, LATER)
    lines: list[str] = []

    def told(line: str) -> None:
        print(line, flush=True)
        lines.append(line)

    with ExitStack() as ends:
        pair = []
        for number, suite in enumerate(way.suites, 1):
            pair.append(System(f"node{number}", suite))
            ends.callback(pair[-1].end)
        wire = ends.enter_context(network(pair))
        for system in pair:
            system.run(f"cd /root && {way.before.strip()}", internet=True)
        by_the_readme(pair, wire, way, first, told)
        upgraded(pair, wire, way, later, told)
        removed(pair, wire, way, told)
    PAGE.mkdir(parents=True, exist_ok=True)
    page = PAGE / f"package-{kind}.txt"
    page.write_text("\n".join(lines) + "\n")


def built(kind: str, *version: str) -> Path:
    """The package of this tree."""
    argv = [sys.executable, "scripts/package.py", kind, *version]
    done = subprocess.run(argv, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True)
    return ROOT / done.stdout.split()[0]


def by_the_readme(pair: Sequence[System], wire: int, way: Way, package: Path, told: Told) -> None:
    one, two = pair
    # Whoever has both machines can log in from one to the other.
    key = "mkdir -p -m 700 /root/.ssh; cd /root/.ssh; ssh-keygen -q -t ed25519 -N '' -f id_ed25519"
    public = one.run(f"{key}; echo StrictHostKeyChecking accept-new >config; cat id_ed25519.pub").strip()
    two.run(f"mkdir -p -m 700 /root/.ssh; echo '{public}' >/root/.ssh/authorized_keys")
    begun = time.monotonic()
    for system in pair:
        system.run(way.install.format(system.put(package)), internet=True)
        told(f"{system.suite}: installed after {time.monotonic() - begun:.0f} s")
        state = system.run("systemctl is-enabled hbcored; systemctl is-active hbcored", check=False).split()
        assert state == ["disabled", "inactive"], state
        assert len(system.run("getent group haclient haviewer").split()) == 2
    said = one.run(f"hbctl init --peer node2 --address {ADDRESS} --service systemd:apache2")
    copy, boot = (
        re.search(pattern, said, re.MULTILINE) for pattern in (r"Copy them: (.*)$", r"(systemctl disable .*)$")
    )
    assert copy and boot, said
    one.run(copy[1])
    for system in pair:
        system.run(boot[1])
        system.run("hbctl check")
        start = re.search("next: (.*)", system.run("hbctl install-service"))
        assert start
        system.run(start[1])
    until(lambda: served(wire), "a page from the cluster's address", README_S)
    told(f"by the README's commands, from the package to the first page: {time.monotonic() - begun:.0f} s")


def upgraded(pair: Sequence[System], wire: int, way: Way, package: Path, told: Told) -> None:
    until(lambda: all(heard(system) for system in pair), "both hear each other")
    since = time.time()
    found: dict[str, int] = {}
    with client(wire, found):
        for system in reversed(pair):
            before = system.run(MAIN_PID)
            system.run(way.upgrade.format(system.put(package)))
            until(partial(runs, system, LATER), "the new version")
            assert system.run(MAIN_PID) not in (before, "0\n")
            assert system.run("systemctl is-active hbcored").strip() == "active"
        before = system.run(MAIN_PID)
        system.run(way.python, internet=True)
        until(partial(another, system, before), "a new hbcored by the new Python")
    ask = f"hbctl events --since {since:.0f} --limit 1000 --json"
    alarms = {json.loads(line)["code"] for system in pair for line in system.run(ask).splitlines()} & ALARMING
    told(f"both upgraded while they served: {saw(found)}; alarms: {', '.join(sorted(alarms)) or 'none'}")
    assert not found["lost"] and not alarms


def another(system: System, before: str) -> bool:
    return heard(system) and system.run(MAIN_PID) not in (before, "0\n")


def runs(system: System, version: str) -> bool:
    return heard(system) and system.status()["version"] == version


def heard(system: System) -> bool:
    nodes = system.status().get("nodes", [])
    return [node["heard"] for node in nodes if node["heard"] != "self"] == ["two-way"]


def saw(found: Mapping[str, int]) -> str:
    return f"{found['pages']} pages, {found['lost']} lost, longest gap {found['longest_ms']} ms"


def removed(pair: Sequence[System], wire: int, way: Way, told: Told) -> None:
    """From the node that serves."""
    found: dict[str, int] = {}
    with client(wire, found):
        pair[0].run(way.remove)
        until(lambda: served(wire), "the other node serves")
    ours = "/usr/lib/hbtui /var/lib/hbcore /etc/logrotate.d/hbtui /usr/lib/systemd/system/hbcored.service"
    left = pair[0].run(f"ls -d {ours}; getent group haclient haviewer | cut -d: -f1", check=False).split()
    kept = pair[0].run("ls /etc/ha.d").split()
    told(f"removed where it served: {saw(found)}; left: {' '.join(left) or 'nothing'}; kept: {' '.join(kept)}")
    assert " ".join(left) == way.left and "haresources" in kept


if __name__ == "__main__":
    kinds = sys.argv[1:] or list(WAYS)
    needed = {"mmdebstrap": "mmdebstrap"} | ({"rpmbuild": "rpm"} if "rpm" in kinds else {})
    if missing := [package for program, package in needed.items() if shutil.which(program) is None]:
        sys.exit(f"Required packages are missing. Run: apt-get install {' '.join(missing)}")
    for kind in kinds:
        main(kind)
