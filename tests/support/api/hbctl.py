"""Run hbctl as a process against a control server with an in-memory backend."""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hbcore.api.server.server import ApiServer
from tests.support.api.memory_backend import FakeBackend, sample_status
from tests.support.forking import run_module
from tests.support.paths import ROOT

HBCTL = [sys.executable, "-m", "hbcore.cli.hbctl"]
NODE1, NODE2 = "node1.xiaofei.com", "node2.xiaofei.com"


class ServerThread:
    """An API server with a `FakeBackend` that runs in its own thread and listens on `runtime`/hbcore.sock."""

    def __init__(self, runtime: Path) -> None:
        self.runtime = runtime
        self.cluster = FakeBackend()
        self.loop = asyncio.new_event_loop()
        self.server = ApiServer(self.cluster, runtime / "hbcore.sock")
        self._thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self._thread.start()
        self.run(self.server.start())

    def run(self, coroutine: Any) -> Any:
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(60)

    def publish(self, owner: str) -> None:
        """Publish a status in which the group runs on `owner`."""
        self.cluster.current_status = sample_status(owner)
        self.loop.call_soon_threadsafe(self.server.publish_status, self.cluster.current_status)

    def close(self) -> None:
        self.run(self.server.close())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join(60)
        self.loop.close()

    @property
    def env(self) -> dict[str, str]:
        return {**os.environ, "HBCORE_RUNTIME": str(self.runtime), "PYTHONPATH": str(ROOT), "TERM": "xterm"}

    def hbctl(self, *args: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        return run_module("hbcore.cli.hbctl", args, env=self.env, stdin=stdin)


@pytest.fixture
def runtime() -> Iterator[Path]:
    directory = Path(tempfile.mkdtemp(prefix="hbctl-"))
    yield directory
    shutil.rmtree(directory)


@pytest.fixture
def served(runtime: Path) -> Iterator[ServerThread]:
    server = ServerThread(runtime)
    yield server
    server.close()


def hbctl(*args: str) -> subprocess.CompletedProcess[str]:
    return run_module("hbcore.cli.hbctl", args)
