"""The scenarios for `StockCluster.run_scenario`. Each applies to all services at once.

`add_groups` comes first. Each fault starts with a healthy cluster whose groups are on node1, so any order is valid.
"""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager

from tests.support.cluster.containers import Container
from tests.support.cluster.stock.cluster import TIMEOUT_S, StockCluster, run_parallel, wait_for
from tests.support.cluster.stock.observer import list_processes
from tests.support.cluster.stock.services import StockService

SLOW_STOP_S = 12.0  # longer than the grace period and the monitor interval
# Suspends a process until stdin is closed. SIGSTOP would not do, because systemd sends SIGCONT after SIGTERM.
SUSPEND_SCRIPT = """
import ctypes, sys
PTRACE_SEIZE, PTRACE_INTERRUPT = 0x4206, 0x4207
for request in (PTRACE_SEIZE, PTRACE_INTERRUPT):
    assert ctypes.CDLL(None).ptrace(request, int(sys.argv[1]), None, None) == 0
print("suspended", flush=True)
sys.stdin.read()
"""


def add_groups(c: StockCluster, options: str = "") -> None:
    """Add each service while it runs on both nodes. A database's disk is mounted over the files that it has open.

    Only node1 may ever answer, and the rows that it has acknowledged must be present after a move. `options` are
    passed to `hbctl group add`.
    """
    for service in c.services:
        boot_unit = service.wrapper or service.unit
        for node in c.nodes:
            node.run(f"systemctl is-enabled {boot_unit} && systemctl is-active {service.unit}")
        if service.wrapper:
            assert service.unit in c.hbctl(service.format_group_add(service.wrapper), code=1)
        c.hbctl(f"{service.format_group_add(service.unit)} {options}")
        c.assert_served(service, c.node1)
        assert {write.node for write in c.clients[service].acknowledged} == {c.node1.name}
    _wait_for_single_copies(c)
    run_parallel(lambda service: c.move(service, c.node2), c.services)
    for node in c.nodes:
        node.run("systemctl is-enabled hbcored")
        for service in c.services:
            assert node.run(f"systemctl is-enabled {service.unit}", check=False) != "enabled\n"


def kill_servers(c: StockCluster) -> None:
    """Kill each main process. The service must be restarted in place."""

    def kill(service: StockService) -> None:
        pid = read_property(c.node1, service, "MainPID")
        assert pid != "0"
        c.node1.run(f"kill -KILL {pid}")
        # Workers may answer without their parent.
        wait_for(lambda: read_property(c.node1, service, "MainPID") not in (pid, "0"), f"{service.name} to restart")
        c.assert_served(service, c.node1)

    run_parallel(kill, c.services)
    clear_failures(c)


def break_standby(c: StockCluster) -> None:
    """Move each service to a node where it cannot start. The move must fail, and succeed after a repair."""

    def attempt_move(service: StockService) -> None:
        c.node2.run(f"echo no_such_option >>{service.config_file}")
        c.hbctl(f"group move {service.name} node2 --yes", code=1)
        c.assert_served(service, c.node1)

    run_parallel(attempt_move, c.services)
    # PostgreSQL serves clients before its unit has started, and health is CRITICAL until then.
    wait_for(lambda: c.node1.execute("hbctl health").returncode == 1, "health to be WARNING")
    for service in c.services:
        c.node2.run(f"sed -i '$d' {service.config_file}")
    clear_failures(c)
    run_parallel(lambda service: c.move(service, c.node2), c.services)


def move_during_slow_stop(c: StockCluster) -> None:
    """Move each service while a process of it is suspended. A database must be given the time to shut down."""

    def move(service: StockService) -> None:
        if service.slow_process:
            pid = c.node1.run(f"pgrep -f '{service.slow_process}'").strip()
        else:
            pid = read_property(c.node1, service, "MainPID")
        with _suspend_process(c.node1, pid):
            c.hbctl(f"group move {service.name} node2 --yes --no-wait")
            wait_for(lambda: read_property(c.node1, service, "ActiveState") != "active", f"{service.name} to stop")
            time.sleep(SLOW_STOP_S)
            if service.data_dir:
                assert c.node1.run(f"ps -o state= {pid}", check=False) == "t\n", f"{service.name} was killed"
                assert service.process not in list_processes(c.node2), f"{service.name} runs on both nodes"
        c.clients[service].wait_for_writes(c.node2.name, TIMEOUT_S)
        c.assert_served(service, c.node2)

    run_parallel(move, c.services)


def cut_power(c: StockCluster) -> None:
    """Cut the owner's power, and boot it after the failover. It must be fenced if it had a database."""
    with c.rack.power_loss(c.node1):
        for service in c.services:
            c.assert_served(service, c.node2)
            assert not service.data_dir or (c.node1.name, "ForceOff") in c.rack.resets
    c.rack.switch.power_on(c.node1).result()
    assert {name for name, _ in c.rack.resets} <= {c.node1.name}
    c.rack.resets.clear()


def reboot_both(c: StockCluster) -> None:
    """Shut down the owner and then the other node, and boot both."""
    c.node1.shut_down()
    run_parallel(lambda service: c.assert_served(service, c.node2), c.services)
    # PostgreSQL answers before its start job has finished. A shutdown would cancel that job, which is a failed start.
    wait_for(lambda: all(group["state"] == "started" for group in c.node2.status()["groups"]), "all starts to finish")
    c.node2.shut_down()
    _boot_both(c)


def boot_with_enabled_units(c: StockCluster) -> None:
    """Enable the units again, and cut the power of both nodes. The gates must still hold."""
    units = " ".join(service.unit for service in c.services)
    run_parallel(lambda node: node.run(f"systemctl enable {units}"), c.nodes)
    run_parallel(Container.power_off, c.nodes)
    _boot_both(c)
    _wait_for_single_copies(c)
    for service in c.services:
        if service.data_dir:
            exit_codes = [node.execute(f"systemctl start {service.unit}").returncode for node in c.nodes]
            assert any(exit_codes), f"{service.unit} can start on both nodes"
    run_parallel(lambda node: node.run(f"systemctl disable {units}"), c.nodes)
    clear_failures(c)


FAULTS = {
    "kill": kill_servers,
    "broken-standby": break_standby,
    "slow-stop": move_during_slow_stop,
    "power-cut": cut_power,
    "reboot": reboot_both,
    "enabled-boot": boot_with_enabled_units,
}


def _boot_both(c: StockCluster) -> None:
    for node in c.nodes:
        node.power_on()
    run_parallel(Container.wait_booted, c.nodes)
    run_parallel(c.wait_served, c.services)


def _wait_for_single_copies(c: StockCluster) -> None:
    """Wait until the copies that systemd has started on local disks are gone, and forget that they were duplicates."""
    servers = {service.process for service in c.services}
    wait_for(lambda: not servers & list_processes(c.node1) & list_processes(c.node2), "the second copies to stop")
    c.observer.forget_duplicates()


def clear_failures(c: StockCluster) -> None:
    run_parallel(lambda service: c.hbctl(f"group cleanup {service.name} --yes"), c.services)


def read_property(node: Container, service: StockService, name: str) -> str:
    return node.run(f"systemctl show -P {name} {service.unit}").strip()


@contextmanager
def _suspend_process(node: Container, pid: str) -> Iterator[None]:
    argv = ["nsenter", f"--target={node.pid}", "--pid", sys.executable, "-IS", "-c", SUSPEND_SCRIPT, pid]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as tracer:
        assert tracer.stdout is not None and tracer.stdout.readline()
        yield
