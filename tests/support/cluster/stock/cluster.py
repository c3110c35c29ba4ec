"""Servers with fencing, whose services are running and enabled, as their packages leave them. Requires root.

Each database has a shared disk with a copy of its data. Each service has a client that uses the virtual IP from before
the group is added. Every scenario must keep these invariants:

- No acknowledged row is lost.
- No disk is mounted twice, and no database runs twice.
- No node reports a dead service as working for longer than `DETECTION_S`.
- No node is fenced unless it has lost power, or a stop has failed.
"""

from __future__ import annotations

import itertools
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple, TypeVar

from hbcore.lab import fence_agent
from tests.support.cluster.containers import VIP, Container, create_network
from tests.support.cluster.rack import Rack, run_rack
from tests.support.cluster.shared_disk import SharedDisk
from tests.support.cluster.sql_writer import SqlWriter
from tests.support.cluster.stock.observer import Observer, list_processes, observe
from tests.support.cluster.stock.services import StockService, describe_services
from tests.support.cluster.workstation import Workstation
from tests.support.wait import until

T = TypeVar("T")
TIMEOUT_S = 120.0
DETECTION_S = 30.0  # the default `monitor_interval` plus `monitor_timeout` (docs/reference/health.md)
# Does what udev does on a real server, and creates the directories in /run that the agents need.
DISKS_UNIT = """[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=systemd-tmpfiles --create --prefix=/run/resource-agents --prefix=/run/mysqld
{commands}
[Install]
WantedBy=sysinit.target
"""
PACKAGE_PATH = "/root/hbtui.deb"
# Leaves out the compilation of all libraries, which takes longer than the rest of the setup.
INSTALL_SCRIPT = f"dpkg --unpack {PACKAGE_PATH} && sed -i /compileall/d /usr/lib/hbtui/steps && dpkg --configure hbtui"
COPY_DATA_SCRIPT = """set -e
systemctl stop {service.unit}
mount {service.device} /mnt
cp -a {service.data_dir}/. /mnt
umount /mnt
systemctl start {service.unit}
"""


class DatabaseDisk(SharedDisk):
    """Asks ext4 where it is mounted. That costs less than reading all namespaces, and sees through a lazy unmount."""

    def mounted_on(self) -> list[str]:
        return [node for node, device in self.devices.items() if Path("/sys/fs/ext4", Path(device).name).exists()]


class ServiceResult(NamedTuple):
    """What the client of a service has seen during a scenario."""

    service: StockService
    answers: int
    outage_s: float
    unnoticed_s: float

    def __str__(self) -> str:
        return (
            f"{self.service.name:10} {self.answers:5} {'rows kept' if self.service.data_dir else 'pages':9}  "
            f"longest outage {self.outage_s:5.1f} s, unnoticed for {self.unnoticed_s:4.1f} s"
        )


def run_parallel(action: Callable[[T], object], items: Iterable[T]) -> None:
    """Call `action` for all items at once, and raise the first error."""
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(action, items))


class StockCluster:
    """The nodes, and the disk and client of each service. node1 is the preferred node of every group."""

    def __init__(
        self,
        admin: Workstation,
        rack: Rack,
        observer: Observer,
        disks: Mapping[StockService, SharedDisk],
        clients: Mapping[StockService, SqlWriter],
    ) -> None:
        self.nodes = admin.network.containers
        self.node1, self.node2 = self.nodes[:2]
        self.admin = admin
        self.services = list(clients)
        self.rack = rack
        self.observer = observer
        self.clients = clients
        self.disks = disks
        self._log = admin.network.directory / "commands.log"

    def hbctl(self, arguments: str, code: int = 0) -> str:
        """Run hbctl on node1, assert its exit code, and return both of its output streams."""
        return self.run(self.node1, f"hbctl {arguments}", code)

    def run(self, node: Container, script: str, code: int | None = 0) -> str:
        """Like `hbctl`, for a shell script on any node. It ends at its first error. None accepts any exit code."""
        started = time.strftime("%T")
        result = node.execute(f"set -e; exec 2>&1; {script}")
        ended = time.strftime("%T")
        record = f"{started} {node.name}: {script}\n{result.stdout}{ended} exit code {result.returncode}\n"
        with self._log.open("a") as file:
            print(record, file=file)
        assert code in (None, result.returncode), record
        return result.stdout

    def wait_served(self, service: StockService) -> str:
        """Wait until the service answers, assert that it has every acknowledged row, and return its node."""
        client = self.clients[service]
        since = time.monotonic()
        wait_for(lambda: len(client.list_writes(since)) >= 5, f"{service.name} to answer")
        if service.data_dir:
            (lost,) = until(lambda: [client.find_lost()], TIMEOUT_S, 0.2, retry_on=(OSError,))
            assert not lost, f"{service.name} has lost {len(lost)} of {len(client.acknowledged)} acknowledged rows"
        return client.acknowledged[-1].node

    def assert_served(self, service: StockService, node: Container) -> None:
        """Assert that the next answers come from `node`."""
        owner = self.wait_served(service)
        assert owner == node.name, f"{service.name} is served by {owner} instead of {node.name}"

    def move(self, service: StockService, node: Container) -> None:
        """Move the service, and leave it pinned."""
        self.hbctl(f"group move {service.name} {node.name} --yes --timeout {TIMEOUT_S:.0f}")
        self.assert_served(service, node)

    def wait_healthy(self) -> None:
        wait_for(partial(self.observer.is_healthy, time.monotonic()), "health to be OK")

    def run_scenario(self, scenario: Callable[[StockCluster], None]) -> list[ServiceResult]:
        """Run a scenario, return all groups to node1, and assert the invariants."""
        since = time.monotonic()
        scenario(self)
        self.wait_healthy()
        run_parallel(self.move_home, self.services)
        self.wait_healthy()
        assert not self.rack.resets, f"unexpected fencing: {self.rack.resets}"
        return [self._judge(service, since) for service in self.services]

    def move_home(self, service: StockService) -> None:
        """Return the service to node1 if it is elsewhere."""
        if self.wait_served(service) != self.node1.name:
            self.move(service, self.node1)
            self.hbctl(f"group unpin {service.name} --yes")

    def _judge(self, service: StockService, since: float) -> ServiceResult:
        self.assert_served(service, self.node1)
        assert service.process in list_processes(self.node1)
        assert service.process not in list_processes(self.node2), f"{service.name} runs on the standby"
        if disk := self.disks.get(service):
            assert disk.mounted_on() == [self.node1.name]
            assert not disk.double_mounts, f"the disk of {service.name} was mounted twice"
            assert service.process not in self.observer.duplicates, f"{service.name} ran on both nodes"
        client = self.clients[service]
        times = [write.sent_at for write in client.list_writes(since)]
        answers = len(times)
        if client.acknowledged[0].sent_at < since:  # the time before a group exists is not an outage
            times.insert(0, since)
        assert service.name in self.observer.health[self.node1.name][-1].working
        unnoticed_s = self.observer.measure_unnoticed_outage(service.name, times, since)
        assert unnoticed_s <= DETECTION_S, f"{service.name} was dead but reported as working for {unnoticed_s:.0f} s"
        outage_s = max(later - earlier for earlier, later in itertools.pairwise(times))
        return ServiceResult(service, answers, outage_s, unnoticed_s)


def wait_for(condition: Callable[[], object], description: str) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f"timed out after {TIMEOUT_S:.0f} s waiting for {description}"
        time.sleep(0.2)


@contextmanager
def run_stock_cluster(
    directory: Path,
    services: Sequence[StockService],
    base: Path,
    package: Path,
    size: int = 2,
    *,
    has_fencing: bool = True,
) -> Iterator[StockCluster]:
    """Yield a healthy cluster that does not manage the services yet.

    Args:
        directory: An empty directory for the disks, commands.log and the journal of each node.
        services: Those to run. The others are disabled.
        base: A Debian tree that has those services.
        package: The package of hbtui to install.
        size: The number of nodes.
        has_fencing: Each node gets a fence device.
    """
    names = [f"node{number + 1}" for number in range(size)]
    with ExitStack() as stack:
        disks = {}
        for service in services:
            if service.data_dir:
                (directory / service.name).mkdir()
                disks[service] = stack.enter_context(DatabaseDisk(directory / service.name, names))
        network = stack.enter_context(create_network(directory))
        rack = stack.enter_context(run_rack(network))
        admin = Workstation(network)
        nodes = [admin.add_server(base=base) for _ in names]

        def prepare(node: Container) -> None:
            stack.callback(_save_journal, node, directory)
            _attach_disks(node, disks)
            _configure_services(node, services)
            admin.share_credentials(node)
            shutil.copy(fence_agent.__file__, node.path("/usr/sbin/fence_lab"))
            node.path("/usr/sbin/fence_lab").chmod(0o755)
            shutil.copy(package, node.path(PACKAGE_PATH))
            node.run(INSTALL_SCRIPT)

        run_parallel(prepare, nodes)
        for service in disks:
            nodes[0].run(COPY_DATA_SCRIPT.format(service=service))
        clients = {}
        for service in services:
            connect = partial(network.open_connection, service.address)
            clients[service] = stack.enter_context(SqlWriter(connect, service.open_session))
        cluster = StockCluster(admin, rack, stack.enter_context(observe(nodes)), disks, clients)
        stack.push(partial(_print_status_on_error, nodes))
        cluster.hbctl(f"cluster setup {' '.join(names)} --address {VIP} --profile vm --yes")
        for node in nodes if has_fencing else ():
            cluster.hbctl(f"fence add {node.name} fence_lab port={node.name} --yes")
        cluster.wait_healthy()
        yield cluster


def _attach_disks(node: Container, disks: Mapping[StockService, SharedDisk]) -> None:
    commands = []
    for service, disk in disks.items():
        device = disk.devices[node.name]
        commands.append(f"ExecStart=mknod {device} b 7 {os.minor(os.stat(device).st_rdev)}")
        commands.append(f"ExecStart=ln -s {device} {service.device}")
    node.path("/etc/systemd/system/disks.service").write_text(DISKS_UNIT.format(commands="\n".join(commands)))
    node.run("systemctl enable --now disks")


def _configure_services(node: Container, services: Sequence[StockService]) -> None:
    node.run("rm -f /etc/resolv.conf")  # no name server is reachable, and MariaDB looks up its clients
    units = [service.unit for service in services]
    node.run("systemctl mask --now apt-daily.timer apt-daily-upgrade.timer logrotate.timer")
    for service in describe_services(node.base):
        if not node.path(service.config_file).exists():
            continue
        node.run(f"systemctl stop {service.unit}")
        if service.unit not in units:
            node.run(f"systemctl disable {service.wrapper or service.unit}")
    for service in services:
        script = f"file={service.config_file}; {service.configure}; systemctl start {service.unit}"
        node.run(f"set -e; {script}; {service.create_schema}")


def _print_status_on_error(nodes: Sequence[Container], error_type: type[BaseException] | None, *_: object) -> None:
    if error_type is not None:
        for node in nodes:
            print(node.run("hbctl health; hbctl status; hbctl events --limit 40", check=False))


def _save_journal(node: Container, directory: Path) -> None:
    with (directory / f"{node.name}.log").open("w") as file:
        argv = ["journalctl", "--merge", "--output=short-precise", f"--directory={node.disk}/var/log/journal"]
        subprocess.run(argv, stdout=file, stderr=subprocess.STDOUT, check=False)
