"""The kernel's mount table overrules a Filesystem agent that always succeeds. /proc stands for a mounted disk."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from hbcore.agents.exit_status import AgentClass
from hbcore.agents.filesystem import aim_at_mount
from hbcore.agents.lookup import ResolvedAgent
from hbcore.host.netlink.client import NetlinkClient
from hbcore.host.procfs import MAX_MOUNTINFO_BYTES, read_complete_mounts
from hbcore.model.config import SECOND, Resource
from hbcore.model.events import OperationOutcome
from tests.support.agents.runner import RunnerSandbox

MOUNTED = [OperationOutcome.OK, OperationOutcome.RUNNING, OperationOutcome.OK]
UNMOUNTED = [OperationOutcome.FAILED, OperationOutcome.STOPPED, OperationOutcome.OK]


@pytest_asyncio.fixture
async def sandbox(tmp_path: Path) -> AsyncIterator[RunnerSandbox]:
    netlink = NetlinkClient()
    sandbox = RunnerSandbox(tmp_path, netlink)
    sandbox.add_script("Filesystem", f"touch {tmp_path}/ran-$4; echo running")
    yield sandbox
    netlink.close()


async def run_operations(sandbox: RunnerSandbox, directory: str | Path) -> list[OperationOutcome]:
    """Run a start, a status and a stop, each with a new runner, as after a restart of hbcored."""
    resource = Resource("Filesystem", "script", "Filesystem", ("/dev/sdz", str(directory), "ext4"))
    runs = (sandbox.new_runner().run(1, resource, operation, 30 * SECOND) for operation in ("start", "status", "stop"))
    return [(await run).outcome for run in runs]


def has_run_stop(sandbox: RunnerSandbox) -> bool:
    return (sandbox.directory / "ran-stop").exists()


async def test_bare_directory_fails_the_start_and_skips_the_agents_stop(sandbox: RunnerSandbox) -> None:
    for directory in (sandbox.resource_d, sandbox.directory / "missing"):
        assert await run_operations(sandbox, directory) == UNMOUNTED
    assert not has_run_stop(sandbox)


async def test_mount_is_stopped_under_any_name(sandbox: RunnerSandbox) -> None:
    shared = sandbox.directory / "shared"
    shared.mkdir()
    shared.chmod(0o777)
    (shared / "link").symlink_to("/proc")
    (shared / "below").symlink_to("/proc/1")
    for directory in ("/proc", "//proc/", shared / "link", f"{shared}/below/.."):
        assert await run_operations(sandbox, directory) == MOUNTED
        assert has_run_stop(sandbox)
        (sandbox.directory / "ran-stop").unlink()


async def test_stop_is_repeated_for_the_device_that_it_has_left_mounted(sandbox: RunnerSandbox) -> None:
    """From resource-agents 4.15 on, the stock agent unmounts only the device that it is given."""
    log = sandbox.directory / "devices"
    (sandbox.directory / "ocf/resource.d/heartbeat").mkdir(parents=True)
    sandbox.add_script("Filesystem", f'echo "$OCF_RESKEY_device" >>{log}', "ocf/resource.d/heartbeat")
    for directory, devices in (("/proc", ["/dev/sdz", "proc"]), (sandbox.directory, [])):
        log.write_text("")
        resource = Resource("data", "ocf", "heartbeat:Filesystem", ("device=/dev/sdz", f"directory={directory}"))
        assert (await sandbox.runner.run(1, resource, "stop", 30 * SECOND)).outcome is OperationOutcome.OK
        assert log.read_text().split() == devices


@pytest.mark.parametrize("source", ["", "-Ux", "a b", "$(x)", "x*", "/dev/sdz"])
def test_stop_is_not_repeated_for_an_odd_source_or_the_same_one(source: str) -> None:
    assert aim_at_mount(ResolvedAgent(AgentClass.OCF, Path("Filesystem"), ("device=/dev/sdz",)), source) is None


async def test_agent_decides_if_the_directory_is_unknown(sandbox: RunnerSandbox) -> None:
    assert await run_operations(sandbox, "relative") == MOUNTED
    assert has_run_stop(sandbox)


def test_unreadable_or_truncated_mount_table_proves_nothing(tmp_path: Path) -> None:
    assert read_complete_mounts(tmp_path) is None
    table = tmp_path / "proc/self/mountinfo"
    table.parent.mkdir(parents=True)
    table.write_text("1 0 8:1 / / rw - ext4 /dev/sda1 rw\n")
    assert read_complete_mounts(tmp_path)
    with table.open("a") as file:
        file.truncate(MAX_MOUNTINFO_BYTES + 1)
    assert read_complete_mounts(tmp_path) is None
