"""Supervise one load balancer process for each `ldirectord::FILE` resource.

The processes run even while the resource is stopped, so a standby node knows which real servers are healthy before it
takes over.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
import pwd
import time
from collections.abc import Iterable, Mapping
from pathlib import Path

from hbcore import python_argv
from hbcore.agents import orphans
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import NO_DIRECTOR_FILE, ResolvedAgent, find_agent
from hbcore.agents.respawn import STOP_TIMEOUT_S, RespawnSupervisor
from hbcore.agents.runner import OperationResult
from hbcore.api.errors import make_message
from hbcore.api.schema.lvs import LvsDirector
from hbcore.daemon.agent_paths import build_agent_paths
from hbcore.lvs import control_socket
from hbcore.messages.coded_text import join_reasons, with_ref
from hbcore.model.config import ClusterConfig, GroupDef, Respawn
from hbcore.model.effects import LogCallback
from hbcore.model.events import OperationOutcome

PROC_IP_VS = Path("/proc/net/ip_vs")
STATUS_TIMEOUT_S = 2.0
POLL_INTERVAL_S = 5.0
HANG_TIMEOUT_S = 10.0
STARTUP_TIMEOUT_S = 40.0  # for the first reply, which a new process gives only when it is ready
FIRST_POLL_INTERVAL_S = 1.0
MAX_STATUS_AGE_S = 20.0  # an older polled status is not used for health checks
HEADER_LINES = 3  # lines of PROC_IP_VS before the first service


class DirectorSupervisor:
    """The load balancer processes of this node. Their control sockets are in `socket_dir`."""

    def __init__(
        self,
        config: ClusterConfig,
        config_dir: Path,
        socket_dir: Path,
        environment: Mapping[str, str],
        log: LogCallback,
    ) -> None:
        self._socket_dir = socket_dir
        self._log = log
        self._sockets: dict[Path, Path] = {}
        self._polled: dict[Path, tuple[float, LvsDirector]] = {}  # by file, with the monotonic time
        self._paths = build_agent_paths(config_dir)
        self._environment = environment
        self._files: dict[tuple[str, ...], Path] = {}  # by `Resource.identity`
        self._respawners: dict[Path, RespawnSupervisor] = {}  # by file
        self._files_changed = asyncio.Event()
        self._stopping = False
        device = next((link.device for link in config.links if link.is_network), "")
        # IPVS connection sync uses one multicast group for all clusters on a network, and separates them by sync ID.
        self._sync_args = ("--sync", device, str(config.cluster_id[0] % 255 + 1)) if device else ()
        self._user = pwd.getpwuid(os.geteuid()).pw_name

    def set_definitions(self, definitions: Iterable[GroupDef]) -> None:
        """Have one process run for each load balancer of these definitions, and end all others."""
        previous = self._files
        self._files = {}
        for resource in (resource for group in definitions if group.is_director for resource in group.resources):
            agent = None if resource.address else find_agent(resource, self._paths)
            if isinstance(agent, ResolvedAgent) and agent.kind is AgentClass.DIRECTOR:
                self._files[resource.identity] = agent.path
            elif resource.identity in previous:  # the process keeps balancing although its file is missing
                self._files[resource.identity] = previous[resource.identity]
        self._sockets = {
            file: self._socket_dir / f"{hashlib.sha256(os.fsencode(file)).hexdigest()[:16]}.sock"
            for file in self._files.values()
            if file != NO_DIRECTOR_FILE
        }
        self._files_changed.set()

    async def run(self) -> None:
        """Keep the processes running, poll their status and forward their log messages, until canceled."""
        for pid_dir in list(self._socket_dir.glob("*processes")):  # of the previous daemon
            await asyncio.to_thread(orphans.kill_all, pid_dir, STOP_TIMEOUT_S)
        tasks: dict[Path, asyncio.Task[None]] = {}
        async with asyncio.TaskGroup() as group:
            while not self._stopping:
                self._files_changed.clear()
                for file in self._sockets.keys() - tasks.keys():
                    self._respawners[file] = self._create_respawner(file)
                    tasks[file] = group.create_task(self._supervise(file, self._sockets[file]))
                for file in tasks.keys() - self._sockets.keys():
                    await self._respawners[file].stop()
                    tasks.pop(file).cancel()
                    del self._respawners[file]
                    self._polled.pop(file, None)
                await self._files_changed.wait()

    def _create_respawner(self, file: Path) -> RespawnSupervisor:
        self._socket_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        path = self._sockets[file]
        argv = python_argv("hbcore.lvs", str(file), "--socket", str(path), *self._sync_args)
        program = Respawn(self._user, tuple(argv))
        pid_dir = path.with_suffix(".processes")
        return RespawnSupervisor([program], pid_dir, self._environment, self._log, retry_forever=True)

    async def _supervise(self, file: Path, path: Path) -> None:
        await asyncio.gather(self._respawners[file].run(), self._forward_log(path), self._monitor(file, path))

    def get_cached_statuses(self) -> dict[str, LvsDirector | None]:
        """Return each director's last polled status by file; None if missing or older than MAX_STATUS_AGE_S."""
        now = time.monotonic()
        current = {file: status for file, (at, status) in self._polled.items() if now - at <= MAX_STATUS_AGE_S}
        return {str(file): current.get(file) for file in self._sockets}

    async def _monitor(self, file: Path, path: Path) -> None:
        """Poll a load balancer's status. Kill the process if it hangs, so that it is restarted before a failover."""
        status = None
        while True:
            await asyncio.sleep(POLL_INTERVAL_S if file in self._polled else FIRST_POLL_INTERVAL_S)
            try:
                if status := await control_socket.poll(path, HANG_TIMEOUT_S if status else STARTUP_TIMEOUT_S):
                    self._polled[file] = time.monotonic(), status
            except TimeoutError:
                self._log("director-hangs", {"path": str(path)}, "warning")
                self._respawners[file].kill(0)
                status = None

    async def _forward_log(self, path: Path) -> None:
        async for entry in control_socket.follow_log(path):
            self._log(
                entry.code,
                {name: with_ref(text, entry.refs.get(name)) for name, text in entry.args.items()},
                entry.severity,
            )

    async def stop(self) -> None:
        """Terminate the processes. The kernel's IPVS table stays in place and keeps balancing."""
        self._stopping = True
        for respawner in list(self._respawners.values()):
            await respawner.stop()

    async def fetch_statuses(self) -> list[LvsDirector]:
        """Query every director's current status. One that does not respond gets a status with an error message."""
        return list(await asyncio.gather(*map(self._fetch_status, self._sockets, self._sockets.values())))

    async def _fetch_status(self, file: Path, path: Path) -> LvsDirector:
        try:
            return await control_socket.request(path, "status", STATUS_TIMEOUT_S)
        except TimeoutError:
            return LvsDirector(
                file=str(file), errors=[make_message("director-timeout", path=file, seconds=f"{STATUS_TIMEOUT_S:g}")]
            )

    async def run_operation(self, file: Path, operation: str, timeout_s: float) -> OperationResult:
        """Run an operation of an `ldirectord` resource on behalf of `ResourceRunner`.

        Args:
            file: The director's configuration file, or NO_DIRECTOR_FILE for a resource that has no process of its own.
            operation: "start", "stop" or "status".
            timeout_s: How long to wait for the process to respond.

        Returns:
            The outcome, a message code and its arguments.
        """
        if file == NO_DIRECTOR_FILE:
            observed = OperationOutcome.RUNNING if _has_ipvs_services() else OperationOutcome.STOPPED
            return observed if operation == "status" else OperationOutcome.OK, "director-sync-built-in", {}
        # An empty IPVS table means stopped, so there is no need to wait for a process that may still be starting.
        if operation != "start" and not _has_ipvs_services():
            return (
                OperationOutcome.STOPPED if operation == "status" else OperationOutcome.OK,
                "director-standby",
                {"path": str(file)},
            )
        try:
            status = await control_socket.request(self._sockets[file], operation, timeout_s)
        except (TimeoutError, KeyError):
            outcome = OperationOutcome.FAILED if operation == "start" else OperationOutcome.UNKNOWN
            return outcome, "director-timeout", {"path": str(file), "seconds": f"{timeout_s:g}"}
        self._polled[file] = time.monotonic(), status
        if operation == "start" and not status.serving:
            reason = join_reasons(error.coded for error in status.errors)
            return OperationOutcome.FAILED, "director-cannot-start", {"path": str(file), "reason": reason}
        code = "director-active" if status.serving else "director-standby"
        states = [server.state for service in status.services for server in service.servers]
        args = {"path": str(file), "servers": str(len(states)), "healthy": str(states.count("up"))}
        if operation == "status":
            return OperationOutcome.RUNNING if status.serving else OperationOutcome.STOPPED, code, args
        return OperationOutcome.OK, code, args


def _has_ipvs_services() -> bool:
    """True if the kernel's IPVS table has at least one virtual service."""
    try:
        with PROC_IP_VS.open() as lines:
            return sum(1 for _ in zip(range(HEADER_LINES + 1), lines, strict=False)) > HEADER_LINES
    except OSError:
        return False
