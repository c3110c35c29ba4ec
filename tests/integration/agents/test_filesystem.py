"""Which Filesystem agents hbcored replaces. tests/cluster/resources/test_mounts.py has the mounts themselves."""

from __future__ import annotations

import hashlib
import venv
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from hbcore.agents import ocf
from hbcore.host.netlink.client import NetlinkClient
from hbcore.model.config import SECOND, Resource
from hbcore.model.events import OperationOutcome
from tests.support.agents.runner import RunnerSandbox

PROVIDER = "ocf/resource.d/heartbeat"


@pytest_asyncio.fixture
async def sandbox(tmp_path: Path) -> AsyncIterator[RunnerSandbox]:
    netlink = NetlinkClient()
    (tmp_path / PROVIDER).mkdir(parents=True)
    yield RunnerSandbox(tmp_path, netlink)
    netlink.close()


async def probe(sandbox: RunnerSandbox, directory: str | Path, *params: str) -> OperationOutcome:
    resource = Resource("Filesystem", "script", "Filesystem", ("/dev/sdz", str(directory), "ext4"))
    if params:
        resource = Resource("data", "ocf", "heartbeat:Filesystem", ("device=x", f"directory={directory}", *params))
    return (await sandbox.runner.run(1, resource, "status", 30 * SECOND)).outcome


async def test_mount_table_replaces_only_the_stock_agent(sandbox: RunnerSandbox) -> None:
    sandbox.add_script("Filesystem", "exit 0", PROVIDER)
    assert await probe(sandbox, sandbox.directory) is OperationOutcome.RUNNING
    sandbox.add_script("Filesystem", "Filesystem_stop() { :; }", PROVIDER)
    assert await probe(sandbox, sandbox.directory) is OperationOutcome.STOPPED
    assert await probe(sandbox, "//proc/") is OperationOutcome.RUNNING
    sandbox.add_script("Filesystem", "echo running")
    assert await probe(sandbox, sandbox.directory) is OperationOutcome.RUNNING


async def test_monitor_works_while_an_upgrade_has_removed_the_package(
    sandbox: RunnerSandbox, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    venv.create(tmp_path / "empty", symlinks=True)
    monkeypatch.setattr("sys.executable", str(tmp_path / "empty/bin/python"))
    monkeypatch.delenv("PYTHONPATH", raising=False)
    sandbox.add_script("Filesystem", "Filesystem_stop() { :; }", PROVIDER)
    assert await probe(sandbox, "/proc") is OperationOutcome.RUNNING


async def test_deeper_monitor_is_left_to_the_stock_agent(sandbox: RunnerSandbox) -> None:
    sandbox.add_script("Filesystem", "Filesystem_stop() { :; }; exit 1", PROVIDER)
    assert await probe(sandbox, "/proc", "OCF_CHECK_LEVEL=0") is OperationOutcome.RUNNING
    assert await probe(sandbox, "/proc", "OCF_CHECK_LEVEL=20") is OperationOutcome.FAILED
    assert await probe(sandbox, sandbox.directory, "OCF_CHECK_LEVEL=20") is OperationOutcome.STOPPED


async def test_heartbeats_wrapper_is_replaced_unless_it_was_edited(
    sandbox: RunnerSandbox, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ocf, "_FILESYSTEM_WRAPPER_DIGEST", hashlib.sha256(b"echo running").hexdigest())
    sandbox.add_script("Filesystem", "Filesystem_stop() { :; }", PROVIDER)
    sandbox.add_script("Filesystem", "# Comment\n. /etc/ha.d/resource.d//hto-mapfuncs\n\n  echo running")
    assert await probe(sandbox, sandbox.directory) is OperationOutcome.STOPPED
    sandbox.add_script("Filesystem", "sync; echo running")
    assert await probe(sandbox, sandbox.directory) is OperationOutcome.RUNNING
