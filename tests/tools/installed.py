"""Test the installation on clean systems: `make installed`. Requires root.

    deb, rpm     install, upgrade and remove the package, as in docs/guide/install.md
    arm64        install the arm64 package under emulation, and run its programs and compiled libraries
    old-python   install from source on Debian 11, with conda-forge's Python (needs micromamba)
    first        set up three nodes for Caddy, dnsmasq and Unbound with the README's command, and time a failover
    services     put Debian's own web servers and databases under cluster control, and inject faults
    routine      administer Apache, MariaDB and PostgreSQL in such a cluster: upgrades, restarts, reboots and mistakes
    roll         patch and reboot a proxy and PostgreSQL with `hbctl cluster roll`: three nodes, Pacemaker and a pair
    upgrade      upgrade the latest release under clients, as the changelog says: three nodes, and two kinds of pair

These parts run only if they are named. Each installs the package on two nodes of one system, and tests a failover:

    debian12, ubuntu24.04, rocky9 (needs Docker)

The containers, each with its own systemd, share a private network with their clients. The results go to
build/measurements. The system trees are kept in build/clean; delete it to renew them.
"""

from __future__ import annotations

import argparse
import json
import platform
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

from hbcore import __version__
from scripts.package import DIST_DIR, resolve_architecture, to_file_name
from tests.support.cited_guides import list_cited_guides
from tests.support.cluster.baseline import build_baseline_package
from tests.support.cluster.clean_systems import (
    MIRROR,
    SYSTEMS_DIR,
    bootstrap,
    bootstrap_ubuntu,
    build_image,
    build_package,
)
from tests.support.cluster.containers import VIP, Container, Network, create_network
from tests.support.cluster.emulation import run_on_arm64
from tests.support.cluster.stock.cluster import StockCluster, run_stock_cluster
from tests.support.cluster.stock.first_service import FIRST_SERVICES, measure_failover
from tests.support.cluster.stock.roll import ROLL_CLUSTERS, ROLL_SERVICES, run_roll_site
from tests.support.cluster.stock.routine import PACKAGES, TASKS, prepare_routine
from tests.support.cluster.stock.scenarios import FAULTS, add_groups
from tests.support.cluster.stock.services import SERVICE_NAMES, describe_services
from tests.support.cluster.stock.upgrade import DISRUPTIONS, UPGRADE_CLUSTERS
from tests.support.paths import ROOT

RESULTS_DIR = ROOT / "build/measurements"
BASE_PACKAGES = "systemd-sysv,dbus,iproute2,procps,ca-certificates,apache2,openssh-server,openssh-client"
SERVICE_PACKAGES = (
    "systemd-sysv,dbus,iproute2,procps,openssh-server,openssh-client,python3,nftables,resource-agents,e2fsprogs,kmod,"
    "apache2,nginx,haproxy,mariadb-server,postgresql,redis-server,logrotate,needrestart,unattended-upgrades"
)
ROLL_PACKAGES = (
    "systemd-sysv,dbus,iproute2,procps,openssh-server,openssh-client,python3,nftables,resource-agents,e2fsprogs,kmod,"
    "haproxy,postgresql,pacemaker,corosync,pacemaker-cli-utils,iputils-ping,psmisc"
)
# The nodes have no uplink, so the tree keeps the packages that they will install: its pending security updates, and
# those that the routine tasks reinstall. $1 is the tree; see "HOOKS" in mmdebstrap(1).
DOWNLOAD_HOOK = """set -e
export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG
echo 'deb {mirror}-security {suite}-security main' >"$1/etc/apt/sources.list.d/security.list"
apt-get -qq update
apt-get -qq --download-only dist-upgrade
apt-get -qq --download-only --reinstall install '?installed'
"""
# Debian's packages start a Pacemaker cluster of one node, on which setup would refuse to configure hbcored.
DISABLE_PACEMAKER = 'chroot "$1" systemctl disable pacemaker corosync; rm "$1/etc/corosync/corosync.conf"'
CA_BUNDLE = "/etc/ssl/certs/ca-certificates.crt"
SUITES = {"12": "bookworm", "13": "trixie"}
FIRST_FAILOVER_LIMIT_S = 2.0
MAIN_PID = "systemctl show -P MainPID hbcored"
Reporter = Callable[[str], None]
Scenarios = Mapping[str, Callable[[StockCluster], None]]
UPGRADE_VERSION = f"{__version__}+999999"  # later than the build of any commit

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
# Like an instance of postgresql.service, the database is pulled in at boot even while it is disabled.
DATABASE_UNITS = r"""set -e
cd /etc/systemd/system
printf '[Mount]\nWhat=tmpfs\nType=tmpfs\nWhere=/srv\n' >srv.mount
printf '[Service]\nExecStart=sleep infinity\n' >db.service
printf '[Unit]\nWants=db.service\n[Install]\nWantedBy=multi-user.target\n' >wrapper.target
systemctl enable wrapper.target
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
LOUD_DNF = DNF.replace(" -q", "")  # -q hides what the package prints
RPM_SETUP = """
apt-get update -q && apt-get install -q -y --no-install-recommends python3 dnf rpm
printf '%s\\n' 'Name: base' 'Version: 9' 'Release: 1' 'Summary: the system' 'License: none' 'BuildArch: noarch' \\
    'Provides: python3 = 3.11, glibc = 2.36, libgcc, libstdc++' \\
    'Provides: systemd, shadow-utils, findutils, /bin/sh, /usr/bin/flock' \\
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
# The commands of docs/reference/installation.md, with an archive as the clone. The first make must fail with advice,
# and the last one must find the interpreter by itself, as in an upgrade.
OLD_PYTHON_INSTALL = f"""
set -e
export PIP_CERT={CA_BUNDLE}
mkdir /opt/hbtui && tar -x -C /opt/hbtui -f {{}}
make -C /opt/hbtui venv 2>&1 | grep micromamba
micromamba create -y -p /opt/hbtui-python -c conda-forge python=3.15
HBTUI_PYTHON=/opt/hbtui-python/bin/python make -C /opt/hbtui venv
ln -s /opt/hbtui/.venv/bin/hb* /usr/local/bin/
hbctl system install service
make -C /opt/hbtui venv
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
        f"{LOUD_DNF} upgrade {{}}",
        SWAP_PYTHON,
        f"{LOUD_DNF} remove hbtui",
        "/var/lib/hbcore haclient haviewer",
    ),
}
ROCKY_DOCKERFILE = """FROM quay.io/rockylinux/rockylinux:9
RUN dnf -y install systemd dbus iproute procps-ng httpd openssh-server openssh-clients && systemctl enable sshd
RUN sed -i /^tsflags=nodocs/d /etc/dnf/dnf.conf
"""
APT_INSTALL = "apt-get update -q && apt-get install -q -y {}"
# The emulator passes no nftables messages to the kernel, so a failover cannot be tested.
ARM64_SCRIPT = r"""
[ "$(uname -m)" = aarch64 ]
apt-get install -q -y --no-install-recommends "$1"
hbctl version
hbtui --version
hbcored --version
cd /usr/lib/hbtui/lib/python3.11/site-packages
modules=$(find * -name '*.cpython-311-*.so' -o -name '*.abi3.so' | sed 's/[.].*//; s,/,.,g')
[ -n "$modules" ]
/usr/lib/hbtui/bin/python -Pc 'import sys; print("imported", len(list(map(__import__, sys.argv[1:]))))' $modules
"""


class System(NamedTuple):
    """A distribution on which to install the package.

    Attributes:
        create: Returns its tree, which has systemd, sshd and Apache.
        kind: "deb" or "rpm".
        install: The command that installs the package at {}, with its dependencies.
        web_server: Apache's unit.
    """

    create: Callable[[], Path]
    kind: str
    install: str
    web_server: str


SYSTEMS = {
    "debian12": System(partial(bootstrap, "bookworm", "bookworm", BASE_PACKAGES), "deb", APT_INSTALL, "apache2"),
    "ubuntu24.04": System(partial(bootstrap_ubuntu, "noble", BASE_PACKAGES), "deb", APT_INSTALL, "apache2"),
    "rocky9": System(partial(build_image, "rocky9", ROCKY_DOCKERFILE), "rpm", "dnf -y install {}", "httpd"),
}


def get_package(kind: str, architecture: str, *, released: bool) -> Path:
    """Return a package of the working tree or, if `released`, the one that `make dist` has built."""
    if released:
        return DIST_DIR / to_file_name(kind, resolve_architecture(architecture), __version__)
    return build_package(kind, f"--architecture={architecture}")


def upload(system: Container, package: Path) -> str:
    """Copy a package into a container and return its path there."""
    shutil.copy(package, system.path(f"/root/{package.name}"))
    return f"/root/{package.name}"


def wait_until(condition: Callable[[], object], description: str, timeout_s: float = 120) -> None:
    deadline = time.monotonic() + timeout_s
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"Timed out after {timeout_s:.0f} s waiting for {description}")
        time.sleep(0.1)


@contextmanager
def http_client(network: Network, stats: dict[str, int]) -> Iterator[None]:
    """Fetch the page continuously while the context is active, then store the client's statistics in `stats`."""
    argv = [*network.prefix, sys.executable, "-c", CLIENT_SCRIPT, VIP]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield
        finally:
            stats |= json.loads(process.communicate()[0])


def bootstrap_services(suite: str, name: str = "stock", packages: str = SERVICE_PACKAGES, script: str = "") -> Path:
    """Return a Debian tree with stock services, whose security updates are downloaded but not installed."""
    hook = DOWNLOAD_HOOK.format(mirror=MIRROR, suite=suite) + script
    return bootstrap(f"{suite}-{name}", suite, packages, "--skip=cleanup/apt", f"--customize-hook={hook}")


@contextmanager
def open_report(name: str) -> Iterator[Reporter]:
    """Yield a function that prints a line. The result file has these lines, and exists only after a successful run."""
    result_file = RESULTS_DIR / f"{name}.txt"
    result_file.unlink(missing_ok=True)
    lines: list[str] = []

    def report(line: str) -> None:
        print(line, flush=True)
        lines.append(line)

    yield report
    RESULTS_DIR.mkdir(parents=True, exist_ok=True)
    result_file.write_text("\n".join(lines) + "\n")


def clear_directory(name: str) -> Path:
    """Return an empty directory for the files of a cluster."""
    directory = SYSTEMS_DIR / name
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    return directory


def check_services(part: str, suite: str, package: Path, names: Sequence[str], scenarios: Scenarios) -> None:
    """Create one cluster with these services, and run each scenario on all of them at once."""
    tree = bootstrap_services(suite)
    services = [service for service in describe_services(tree) if service.name in names]
    directory = clear_directory(f"{suite}-{part}-cluster")
    print(f"{suite}: creating a cluster; its commands and journals go to {directory}/*.log", flush=True)
    with open_report(f"{part}-{suite}") as report, run_stock_cluster(directory, services, tree, package) as cluster:
        for name, scenario in scenarios.items():
            started = time.monotonic()
            results = cluster.run_scenario(scenario)
            report(f"{suite}: {name}: passed in {time.monotonic() - started:.0f} s")
            for result in results:
                report(f"    {result}")


def check_roll(clusters: Sequence[str]) -> None:
    """Run the scenarios of each of the `ROLL_CLUSTERS` in turn, on Debian 12."""
    tree = bootstrap_services("bookworm", "roll", ROLL_PACKAGES, DISABLE_PACEMAKER)
    package = build_package("deb")
    services = [service for service in describe_services(tree) if service.name in ROLL_SERVICES]
    for name in clusters:
        size, scenarios = ROLL_CLUSTERS[name]
        directory = clear_directory(f"roll-{name}-cluster")
        with (
            open_report(f"roll-{name}") as report,
            run_stock_cluster(directory, services, tree, package, size) as cluster,
            run_roll_site(cluster) as site,
        ):
            for scenario in scenarios:
                report(f"{name}: {scenario.__name__}: {site.run_scenario(scenario)}")


def check_release_upgrade(clusters: Sequence[str]) -> None:
    """Upgrade each of the `UPGRADE_CLUSTERS` from the latest release, on Debian 12."""
    tree = bootstrap_services("bookworm", "roll", ROLL_PACKAGES, DISABLE_PACEMAKER)
    released, package = build_baseline_package(), build_package("deb")
    services = [service for service in describe_services(tree) if service.name in ROLL_SERVICES]
    for name in clusters:
        size, has_fencing, scenario = UPGRADE_CLUSTERS[name]
        directory = clear_directory(f"upgrade-{name}-cluster")
        with (
            open_report(f"upgrade-{name}") as report,
            run_stock_cluster(directory, services, tree, released, size, has_fencing=has_fencing) as cluster,
        ):
            scenario(cluster, package)
            ((database, disk),) = cluster.disks.items()
            assert not disk.double_mounts
            report(f"{name}: {scenario.__name__}: passed, {len(cluster.clients[database].acknowledged)} rows kept")


def check_package(kind: str) -> None:
    manager = PACKAGE_MANAGERS[kind]
    trees = [bootstrap(suite, suite, BASE_PACKAGES) for suite in manager.suites]
    package = build_package(kind)
    upgrade = build_package(kind, f"--version={UPGRADE_VERSION}")
    with open_report(f"package-{kind}") as report, create_network(SYSTEMS_DIR) as network:
        pair = [network.add(tree) for tree in trees]
        for system in pair:
            system.run(f"cd /root && {manager.prepare.strip()}", internet=True)
        check_install(pair, network, manager.install, package, report)
        check_documentation(pair[0], report)
        add_database(pair)
        check_refused_upgrade(pair[1], manager, upgrade, report)
        check_upgrade(pair, network, manager, upgrade, report)
        assert [system.execute("systemctl restart db").returncode for system in pair] == [0, 1], "wrong permits"
        check_removal(pair, network, manager, report)


def check_system(name: str, *, released: bool) -> None:
    """Install the package on two nodes of one of the `SYSTEMS`, and check that they fail over."""
    system = SYSTEMS[name]
    tree = system.create()
    package = get_package(system.kind, platform.machine(), released=released)
    with open_report(f"system-{name}") as report, create_network(SYSTEMS_DIR) as network:
        pair = [network.add(tree), network.add(tree)]
        check_install(pair, network, system.install, package, report, system.web_server)
        check_documentation(pair[0], report)


def check_arm64(*, released: bool) -> None:
    package = get_package("deb", "arm64", released=released)
    with open_report("arm64") as report:
        run_on_arm64(ARM64_SCRIPT, package)
        report(f"{package.name} installs, and its programs and compiled libraries run under emulation")


def check_documentation(system: Container, report: Reporter) -> None:
    guides = " ".join(list_cited_guides())
    system.run(f"cd /usr/share/doc/hbtui && ls {guides} licenses/hbtui/LICENSE licenses/cryptography/LICENSE")
    system.run("cd /usr/share/man && ls man1/hbtui.1.gz man5/haresources.5.gz man5/hbcore.yaml.5.gz")
    report("the guides that messages cite, the manual pages and the licenses are installed")


def check_first_services() -> None:
    """Check that services that hbtui does not know fail over quickly after nothing but `hbctl cluster setup`."""
    tree = bootstrap("bookworm", "bookworm", BASE_PACKAGES)
    package = build_package("deb")
    with open_report("first-service") as report:
        for service in FIRST_SERVICES:
            with create_network(SYSTEMS_DIR) as network:
                outage_s = measure_failover(network, tree, package, service)
            report(f"{service.name}: answers again {outage_s:.2f} s after a power loss")
            assert outage_s < FIRST_FAILOVER_LIMIT_S


def check_old_python() -> None:
    """Install from source on two systems with Python 3.9, and check that they fail over."""
    micromamba = shutil.which("micromamba") or sys.exit("old-python needs micromamba (https://mamba.readthedocs.io)")
    tree = bootstrap("bullseye", "bullseye", BASE_PACKAGES)
    source = SYSTEMS_DIR / "hbtui.tar"
    tracked = subprocess.run(["git", "ls-files"], cwd=ROOT, capture_output=True, check=True).stdout
    subprocess.run(["tar", "-c", "-f", source, "--files-from=-"], cwd=ROOT, input=tracked, check=True)
    with open_report("old-python") as report, create_network(SYSTEMS_DIR) as network:
        pair = [network.add(tree), network.add(tree)]
        for system in pair:
            system.run("apt-get update -q && apt-get install -q -y make nftables python3-minimal", internet=True)
            shutil.copy(micromamba, system.path("/usr/local/bin"))
            shutil.copy(CA_BUNDLE, system.path(CA_BUNDLE))  # this host may use a mirror with a private CA
        check_install(pair, network, OLD_PYTHON_INSTALL, source, report)


def check_install(
    pair: Sequence[Container],
    network: Network,
    command: str,
    package: Path,
    report: Reporter,
    web_server: str = "apache2",
) -> None:
    """Install `package` with `command`, in which {} is its path. Then create a cluster, fail over and reboot."""
    node1, node2 = pair
    # Assume that the administrator can log in from one node to the other.
    keygen = "mkdir -p -m 700 /root/.ssh; cd /root/.ssh; ssh-keygen -q -t ed25519 -N '' -f id_ed25519"
    public_key = node1.run(f"{keygen}; echo StrictHostKeyChecking accept-new >config; cat id_ed25519.pub").strip()
    node2.run(f"mkdir -p -m 700 /root/.ssh; echo '{public_key}' >/root/.ssh/authorized_keys")
    started = time.monotonic()
    for system in pair:
        system.run(command.format(upload(system, package)), internet=True)
        report(f"{system.base.name}: installed after {time.monotonic() - started:.0f} s")
        state = system.run("systemctl is-enabled hbcored; systemctl is-active hbcored", check=False).split()
        assert state == ["disabled", "inactive"], state
        assert len(system.run("getent group haclient haviewer").split()) == 2
    installed = time.monotonic()
    print(node1.run(f"hbctl cluster setup node1 node2 --address {VIP} --service {web_server} --profile vm --yes"))
    assert network.fetch_page()
    report(f"time from `hbctl cluster setup` to the first page: {time.monotonic() - installed:.0f} s")
    node1.shut_down()
    wait_until(network.fetch_page, "the failover after node1 has shut down", 30)
    assert "stop-failed" not in node2.run("hbctl events --limit 1000 --json")
    report("the page is served by node2 after node1 has shut down")
    node2.shut_down()
    for system in pair:
        system.boot()
    wait_until(network.fetch_page, "a page after the reboot of both nodes")
    wait_until(lambda: all(is_peer_connected(system) for system in pair), "two-way contact between the nodes")
    node1.run(f"hbctl group edit {web_server} --failback auto --yes")
    wait_until(lambda: node1.status()["groups"][0]["node"] == "node1", "the group to run on its preferred node")
    report("the page is served again after a reboot of both nodes")


def add_database(pair: Sequence[Container]) -> None:
    """Add an exclusive group, whose units get gates."""
    for system in pair:
        system.run(DATABASE_UNITS)
    pair[0].run("hbctl group add systemd:srv.mount systemd:db --name db --prefer node1 --yes")


def check_refused_upgrade(system: Container, manager: PackageManager, package: Path, report: Reporter) -> None:
    """Make the installed package claim another wire version, and check that an upgrade changes nothing."""
    wire_file = "/usr/lib/hbtui/wire-version"
    upgrade = manager.upgrade.format(upload(system, package))
    read_state = f"{MAIN_PID}; hbctl version; stat -c '%i %Z' /usr/lib/hbtui/steps"
    before = system.run(read_state)
    system.run(f"cp {wire_file} /root")
    result = system.execute(f"echo 0 >{wire_file}; {upgrade} 2>&1")
    assert result.returncode and "hbctl cluster stop --all" in result.stdout, result.stdout
    assert system.run(read_state) == before
    system.run(f"cp /root/wire-version {wire_file}")
    report("an upgrade from another wire version is refused while hbcored runs")


def check_upgrade(
    pair: Sequence[Container], network: Network, manager: PackageManager, package: Path, report: Reporter
) -> None:
    wait_until(lambda: all(is_peer_connected(system) for system in pair), "two-way contact between the nodes")
    since = time.time()
    stats: dict[str, int] = {}
    with http_client(network, stats):
        for system in reversed(pair):
            old_pid = system.run(MAIN_PID)
            system.run(manager.upgrade.format(upload(system, package)))
            wait_until(partial(is_running_version, system, UPGRADE_VERSION), "the new version to run")
            assert system.run(MAIN_PID) not in (old_pid, "0\n")
            assert system.run("systemctl is-active hbcored").strip() == "active"
        old_pid = system.run(MAIN_PID)
        system.run(manager.replace_python, internet=True)
        wait_until(partial(has_restarted, system, old_pid), "hbcored to restart with the new Python")
    events_command = f"hbctl events --since {since:.0f} --limit 1000 --json"
    alarms = {
        json.loads(line)["code"] for system in pair for line in system.run(events_command).splitlines()
    } & DISRUPTIONS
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


def check_removal(pair: Sequence[Container], network: Network, manager: PackageManager, report: Reporter) -> None:
    """Remove the package from the active node, and check the failover and the files that remain."""
    stats: dict[str, int] = {}
    with http_client(network, stats):
        output = pair[0].run(f"{manager.remove} 2>&1")
        wait_until(network.fetch_page, "the failover to the other node")
    package_paths = "/usr/lib/hbtui /var/lib/hbcore /etc/logrotate.d/hbtui /usr/lib/systemd/system/hbcored.service"
    leftovers = pair[0].run(f"ls -d {package_paths}; getent group haclient haviewer | cut -d: -f1", check=False).split()
    config_files = pair[0].run("ls /etc/ha.d").split()
    report(
        f"removal from the active node: {format_client_stats(stats)}; "
        f"leftovers: {' '.join(leftovers) or 'none'}; configuration kept: {' '.join(config_files)}"
    )
    assert " ".join(leftovers) == manager.leftovers and "haresources" in config_files
    print(output)
    assert "apache2.service" in output and "db.service" in output
    pair[0].shut_down()
    pair[0].boot()
    assert pair[0].run("systemctl is-active db", check=False) == "inactive\n"
    start = "systemctl start srv.mount && systemctl start db"
    assert pair[0].execute(start).returncode and pair[0].execute("mountpoint /srv").returncode
    drop_in = "/etc/systemd/system/srv.mount.d/zz-assert-mounts.conf"
    assert drop_in in output
    pair[0].run(f"rm {drop_in} && systemctl daemon-reload && {start}")
    report("after the removal and a reboot, the database starts only once its mount has been allowed")


def main() -> None:
    default_parts = [*PACKAGE_MANAGERS, "arm64", "old-python", "first", "services", "routine", "roll", "upgrade"]
    parts = [*default_parts, *SYSTEMS]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", default=default_parts, metavar="PART", help=", ".join(parts))
    parser.add_argument("--released", action="store_true", help="for arm64 and the systems: use the files of make dist")
    selection = parser.add_argument_group("selection for `services` and `routine` (default: all)")
    selection.add_argument("--release", nargs="+", choices=SUITES, default=list(SUITES))
    selection.add_argument("--service", nargs="+", choices=SERVICE_NAMES, default=SERVICE_NAMES)
    selection.add_argument("--fault", nargs="+", choices=FAULTS, default=list(FAULTS))
    selection.add_argument("--task", nargs="+", choices=TASKS, default=list(TASKS))
    parser.add_argument("--cluster", nargs="+", choices=ROLL_CLUSTERS, default=list(ROLL_CLUSTERS), help="for `roll`")
    parser.add_argument(
        "--upgraded", nargs="+", choices=UPGRADE_CLUSTERS, default=list(UPGRADE_CLUSTERS), help="for `upgrade`"
    )
    options = parser.parse_args()
    if unknown := set(options.parts) - set(parts):
        parser.error(f"unknown part {min(unknown)}; choose from {', '.join(parts)}")
    routine_services = [name for name in options.service if name in PACKAGES]
    if "routine" in options.parts and not routine_services:
        parser.error(f"`routine` needs one of these services: {', '.join(PACKAGES)}")
    for kind in PACKAGE_MANAGERS:
        if kind in options.parts:
            check_package(kind)
    for name in SYSTEMS:
        if name in options.parts:
            check_system(name, released=options.released)
    if "arm64" in options.parts:
        check_arm64(released=options.released)
    if "old-python" in options.parts:
        check_old_python()
    if "first" in options.parts:
        check_first_services()
    if "roll" in options.parts:
        check_roll(options.cluster)
    if "upgrade" in options.parts:
        check_release_upgrade(options.upgraded)
    if {"services", "routine"}.isdisjoint(options.parts):
        return
    package = build_package("deb")
    faults: Scenarios = {"add": add_groups, **{name: FAULTS[name] for name in options.fault}}
    tasks: Scenarios = {"add": prepare_routine, **{name: TASKS[name] for name in options.task}}
    for release in options.release:
        if "services" in options.parts:
            check_services("services", SUITES[release], package, options.service, faults)
        if "routine" in options.parts:
            check_services("routine", SUITES[release], package, routine_services, tasks)


if __name__ == "__main__":
    main()
