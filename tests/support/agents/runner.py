"""An agent runner with temporary script directories."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path

from hbcore.agents.lookup import AgentPaths
from hbcore.agents.runner import OperationResult, ResourceRunner
from hbcore.host import clock
from hbcore.host.net.vip import VipManager
from hbcore.host.netlink.client import NetlinkClient
from hbcore.host.storage.secret_files import SecretResolver
from hbcore.messages import format_message
from hbcore.model.config import Resource


class RunnerSandbox:
    """A configuration directory with resource.d and init.d, and a runner that finds its scripts there."""

    def __init__(self, directory: Path, netlink: NetlinkClient) -> None:
        self.directory = directory
        self.resource_d, self.init_d, self.output_dir = (
            directory / name for name in ("resource.d", "init.d", "output")
        )
        for subdir in (self.resource_d, self.init_d, self.output_dir):
            subdir.mkdir()
        self._addresses = VipManager(netlink, ["192.0.2.1"])
        self.runner = self.new_runner()

    def new_runner(
        self, run_director: Callable[[Path, str, float], Awaitable[OperationResult]] | None = None
    ) -> ResourceRunner:
        """Return a new runner for the same directories, as a restarted daemon would create."""
        return ResourceRunner(
            node="node1",
            paths=AgentPaths(self.directory, self.init_d, (self.directory / "units",), self.directory / "ocf"),
            output_dir=self.output_dir,
            addresses=self._addresses,
            now_ns=clock.now_ns,
            format_message=format_message,
            run_director=run_director,
            secrets=SecretResolver(self.directory),
        )

    def add_script(self, kind: str, body: str, subdir: str = "resource.d") -> Resource:
        """Install `body` as a shell script named `kind`, and return a resource that uses it."""
        path = self.directory / subdir / kind
        path.write_text(f"#!/bin/sh\n{body}\n")
        path.chmod(0o755)
        return Resource(kind, "script", kind)
