"""Test operations that hang in uninterruptible sleep, caused by writing to a frozen file system.

While such a process exists, the resource's state must be unknown, never stopped, both for this daemon and for the next.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import time
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest
import pytest_asyncio
from msgspec.structs import replace

from hbcore.agents.systemd import SystemdDriver
from hbcore.host.netlink.client import NetlinkClient
from hbcore.model.config import SECOND
from hbcore.model.events import OperationOutcome
from tests.support.agents.fake_systemd import UNIT, FakeSystemd, address, there, units
from tests.support.agents.runner import RunnerSandbox
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import GROUP, HOST, event_codes, group_status, net_outage_ms, reset_cluster, until
from tests.support.cluster.shared_disk import run
from tests.support.cluster.switchover_scenario import TEMPLATE

__all__ = ["address", "there", "units"]  # fixtures

pytestmark = [
    pytest.mark.needs("mkfs.ext4", "losetup", "fsfreeze"),
    pytest.mark.skipif(os.geteuid() != 0, reason="a loop device and its file system are root's to mount and freeze"),
]
TIMEOUT_NS = 10 * SECOND
MAX_OUTAGE_MS = 1000  # for a takeover with the tutorial's configuration
YAML = f"""schema: 1
groups:
  {GROUP}:
    exclusive: false
    resources:
      httpd: {{stop_timeout: 1, monitor_interval: 600}}
"""
WRITES = {
    "the script itself hangs": "echo x >{disk}/file",
    "a child of a script that dies": "/bin/cp /etc/hostname {disk}/file; true",
}


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    """A separate file system, always thawed and unmounted after the test."""
    image, folder = tmp_path / "image", tmp_path / "disk"
    folder.mkdir()
    with image.open("wb") as file:
        file.truncate(16 << 20)
    run("mkfs.ext4", "-q", "-F", str(image))
    run("mount", "-o", "loop", str(image), str(folder))
    try:
        yield folder
    finally:
        thaw(folder)
        run("umount", str(folder))


def thaw(disk: Path) -> None:
    """Thaw the file system if it is frozen."""
    subprocess.run(("fsfreeze", "-u", str(disk)), check=False, capture_output=True, timeout=60)


@pytest_asyncio.fixture
async def netlink() -> AsyncIterator[NetlinkClient]:
    client = NetlinkClient()
    yield client
    client.close()


def start_copy(disk: Path) -> subprocess.Popen[bytes]:
    return subprocess.Popen(["/bin/cp", "/etc/hostname", str(disk / "file")])


def process_states(pids: list[int]) -> set[str]:
    return {Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] for pid in pids}


@pytest.mark.parametrize("how", WRITES)
async def test_resource_is_unknown_until_its_hung_stop_exits(
    how: str, tmp_path: Path, disk: Path, netlink: NetlinkClient
) -> None:
    (tmp_path / "etc").mkdir()
    sandbox = RunnerSandbox(tmp_path / "etc", netlink)
    calls = tmp_path / "calls"
    web = sandbox.add_script(
        "web", f'echo "$*" >>{calls}\ncase "$1" in stop) {WRITES[how].format(disk=disk)};; status) echo stopped;; esac'
    )
    run_operation = sandbox.runner.run
    assert (await run_operation(1, web, "status", TIMEOUT_NS)).outcome is OperationOutcome.STOPPED
    run("fsfreeze", "-f", str(disk))
    try:
        stop = await run_operation(2, web, "stop", 3 * SECOND // 2)  # allow a busy host to reach the write
        assert stop.outcome is OperationOutcome.UNKNOWN and "hangs in the kernel" in stop.detail
        pids = [int(word) for word in stop.detail.replace(",", " ").split() if word.isdigit()]
        assert pids and process_states(pids) == {"D"}
        calls_before = calls.read_text()
        for number, (operation, outcome) in enumerate(
            [
                ("status", OperationOutcome.UNKNOWN),
                ("start", OperationOutcome.FAILED),
                ("stop", OperationOutcome.UNKNOWN),
            ]
        ):
            result = await run_operation(3 + number, web, operation, TIMEOUT_NS)
            assert result.outcome is outcome
            assert f"process {pids[0]} from the previous stop operation hangs" in result.detail
            assert result.duration_ns < TIMEOUT_NS // 2, "must not wait for the hung process"
        assert calls.read_text() == calls_before, "no script may run alongside the hung one"
        other = replace(web, args=("other",))
        assert (await run_operation(6, other, "start", TIMEOUT_NS)).outcome is OperationOutcome.OK, (
            "other resources must not be blocked"
        )

        next_runner = sandbox.new_runner()
        assert next_runner.kill_orphans() == 1
        assert (await next_runner.run(1, web, "status", TIMEOUT_NS)).outcome is OperationOutcome.UNKNOWN, (
            "the next daemon must also see the hung process"
        )
    finally:
        thaw(disk)
    for _ in range(600):
        if (result := await run_operation(7, web, "status", TIMEOUT_NS)).outcome is not OperationOutcome.UNKNOWN:
            break
        await asyncio.sleep(0.05)
    assert result.outcome is OperationOutcome.STOPPED
    assert (await next_runner.run(2, web, "status", TIMEOUT_NS)).outcome is OperationOutcome.STOPPED
    assert (await run_operation(9, web, "stop", TIMEOUT_NS)).outcome is OperationOutcome.OK and (disk / "file").exists()


async def test_failed_unit_is_unknown_while_one_of_its_processes_hangs(
    units: SystemdDriver,
    there: FakeSystemd,
    disk: Path,
) -> None:
    there.state = "failed"
    run("fsfreeze", "-f", str(disk))
    with start_copy(disk) as process:
        try:
            # Its state is also D while it is being paged in, so wait for the lock of the frozen file system.
            until(lambda: "percpu" in Path(f"/proc/{process.pid}/wchan").read_text())
            there.processes = [os.getpid(), process.pid]
            for operation, outcome in (
                ("status", OperationOutcome.UNKNOWN),
                ("start", OperationOutcome.FAILED),
                ("stop", OperationOutcome.UNKNOWN),
            ):
                assert await units.run(UNIT, operation, 5) == (
                    outcome,
                    "unit-hangs",
                    {"unit": UNIT, "pids": str(process.pid)},
                )
        finally:
            thaw(disk)
    assert (await units.run(UNIT, "status", 5))[0] is OperationOutcome.STOPPED


@pytest.mark.slow
def test_group_does_not_move_until_its_hung_stop_exits(tmp_path: Path, disk: Path) -> None:
    """On a real cluster, where the status script on node1 falsely reports "stopped"."""
    config = tmp_path / "ha.d"
    shutil.copytree(TEMPLATE, config)
    script = config / "resource.d/httpd"
    script.with_name("httpd.real").write_text(script.read_text())
    script.with_name("httpd.real").chmod(0o755)
    hang_on_stop = f"[ $(uname -n) = {HOST['node2']} ] || {{ [ $1 = stop ] && echo x >/mnt/disk/file; }}"
    fake_status = '[ $1 != status ] || [ ! -e /etc/ha.d/lie ] || { echo "httpd is stopped"; exit 3; }'
    script.write_text(f'#!/bin/sh\n{fake_status}\n{hang_on_stop}\nexec /etc/ha.d/resource.d/httpd.real "$@"\n')
    (config / "hbcore.yaml").write_text(YAML)
    with Cluster(config=config) as cluster:
        cluster.start()
        reset_cluster(cluster)
        device = run("findmnt", "-n", "-o", "SOURCE", str(disk))
        mounted = cluster.run("node1", "mount", "--mkdir", device, "/mnt/disk")
        assert mounted.code == 0, "cannot mount the test file system on the node"
        fake_status_flag = cluster.directory("node1", "config") / "lie"
        fake_status_flag.touch()
        run("fsfreeze", "-f", str(disk))
        try:
            assert cluster.hbctl("node1", "group", "move", GROUP, HOST["node2"], "--no-wait").code == 0
            until(lambda: group_status(cluster, "node1")["state"] == "blocked", 40)
            output = cluster.hbctl("node1", "resource", "logs", "httpd", "--operation", "stop").out
            assert "unknown" in output
            assert "hangs in the kernel" in cluster.hbctl("node1", "status").out
            assert cluster.hbctl("node1", "resource", "cleanup", "httpd", "--no-wait", "--yes").code == 0
            for _ in range(20):
                time.sleep(0.1)
                assert group_status(cluster, "node1")["state"] not in ("stopped", "started")
                assert group_status(cluster, "node2")["node"] != HOST["node2"]
            fake_status_flag.unlink()
        finally:
            thaw(disk)
        until(
            lambda: (
                group_status(cluster, "node2")["node"] == HOST["node2"]
                and group_status(cluster, "node2")["state"] == "started"
            ),
            40,
        )


@pytest.mark.slow
def test_takeover_is_not_delayed_by_a_frozen_log_file_system(disk: Path) -> None:
    """Every log write on node2 hangs in the kernel for 15 s, during which node1 loses power."""
    with Cluster() as cluster:
        cluster.start()
        reset_cluster(cluster)
        device = run("findmnt", "-n", "-o", "SOURCE", str(disk))
        assert cluster.run("node2", "mount", device, "/var/log").code == 0
        run("fsfreeze", "-f", str(disk))
        try:
            frozen_at = time.monotonic()
            cluster.kill("node2", "pulse", "HUP")  # make it write a log line
            time.sleep(5)
            power_off_at = cluster.power_off("node1")["at"]
            cluster.wait_served(by="node2", page=False)  # the web server logs to the frozen disk too
            gap = cluster.report(power_off_at)["echo"]
            assert net_outage_ms(cluster, gap) < MAX_OUTAGE_MS, gap
            time.sleep(max(0.0, frozen_at + 15 - time.monotonic()))
            assert {"authkeys-reloaded", "taken-over"} <= set(event_codes(cluster, "node2")), (
                "events must still reach API clients"
            )
        finally:
            thaw(disk)
        until(lambda: "taken-over" in (disk / "ha-log").read_text())
