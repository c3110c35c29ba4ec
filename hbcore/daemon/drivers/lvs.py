"""The load balancers of this node: a process for each file that `ldirectord::FILE` names, running all the time.

A standby therefore knows which servers are healthy before it takes over. Owns those processes and the
orders to them. Must not know how servers are checked.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
import pwd
import time
from collections.abc import Mapping
from pathlib import Path

from hbcore import python_argv
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import NO_DIRECTOR_FILE, AgentPaths, ResolvedAgent, find_agent
from hbcore.agents.respawn import LogCallback, RespawnSupervisor
from hbcore.agents.runner import OperationResult
from hbcore.api.errors import make_message
from hbcore.api.schema import LvsDirector
from hbcore.lvs import control_socket
from hbcore.messages.coded_text import join_reasons, with_ref
from hbcore.model.config import ClusterConfig, Respawn
from hbcore.model.events import OperationOutcome

TABLE = Path("/proc/net/ip_vs")
SHOWN_S = 2.0
TEND_S, SILENT_S = 5.0, 10.0
FIRST_POLL_S = 1.0
MAX_AGE_S = 20.0  # of a polled status that is used for health
HEAD = 3  # lines of that file that are not a service


class Directors:
    """`folder`: of their sockets, in the runtime folder."""

    def __init__(
        self, config: ClusterConfig, config_dir: Path, folder: Path, environment: Mapping[str, str], told: LogCallback
    ) -> None:
        self._folder, self._told = folder, told
        self._doors: dict[Path, Path] = {}
        self._polled: dict[Path, tuple[float, LvsDirector]] = {}  # by file, with the monotonic time
        for resource in (resource for group in config.groups for resource in group.resources if not resource.address):
            agent = find_agent(resource, AgentPaths(config_dir))
            if (
                isinstance(agent, ResolvedAgent)
                and agent.kind is AgentClass.DIRECTOR
                and agent.path != NO_DIRECTOR_FILE
            ):
                name = hashlib.sha256(os.fsencode(agent.path)).hexdigest()[:16]  # it stays when haresources changes
                self._doors.setdefault(agent.path, folder / f"{name}.sock")
        device = next((link.device for link in config.links if link.is_network), "")
        # the kernel has one multicast group for all clusters of a network, and tells them apart by this number
        copying = ("--copy", device, str(config.cluster_id[0] % 255 + 1)) if device else ()
        user = pwd.getpwuid(os.geteuid()).pw_name
        programs = [
            Respawn(user, tuple(python_argv("hbcore.lvs", str(file), "--door", str(path), *copying)))
            for file, path in self._doors.items()
        ]
        self._children = RespawnSupervisor(programs, folder / "processes", environment, told, retry_forever=True)

    async def run(self) -> None:
        """Keeps them running, and passes their news on."""
        if self._doors:
            self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            doors = self._doors.values()
            await asyncio.gather(
                self._children.run(), *map(self._follow, doors), *map(self._tend, range(len(doors)), self._doors)
            )

    def latest(self) -> dict[str, LvsDirector | None]:
        """Return each director's last polled status by file; None if there is none younger than MAX_AGE_S."""
        now = time.monotonic()
        current = {file: status for file, (at, status) in self._polled.items() if now - at <= MAX_AGE_S}
        return {str(file): current.get(file) for file in self._doors}

    async def _tend(self, place: int, file: Path) -> None:
        """Poll a director's status. Replace a hung process, so that it is working when a failover needs it."""
        while True:
            await asyncio.sleep(TEND_S if file in self._polled else FIRST_POLL_S)
            try:
                if status := await control_socket.poll(self._doors[file], SILENT_S):
                    self._polled[file] = time.monotonic(), status
            except TimeoutError:
                self._told("director-hangs", {"path": str(self._doors[file])}, "warning")
                self._children.kill(place)

    async def _follow(self, path: Path) -> None:
        async for news in control_socket.follow_log(path):
            self._told(
                news.code,
                {name: with_ref(text, news.refs.get(name)) for name, text in news.args.items()},
                news.severity,
            )

    async def stop(self) -> None:
        """Ends the processes. What the kernel balances, it goes on balancing."""
        await self._children.stop()

    async def show(self) -> list[LvsDirector]:
        """Each as it is now; one that does not answer, with a sentence that says so."""
        return list(await asyncio.gather(*map(self._shown, self._doors)))

    async def _shown(self, file: Path) -> LvsDirector:
        try:
            return await control_socket.request(self._doors[file], "status", SHOWN_S)
        except TimeoutError:
            return LvsDirector(
                file=str(file), troubles=[make_message("director-silent", path=file, seconds=f"{SHOWN_S:g}")]
            )

    async def ask(self, file: Path, operation: str, timeout_s: float) -> OperationResult:
        """As agents.Runner.run: start, stop or status."""
        if file == NO_DIRECTOR_FILE:
            runs = OperationOutcome.RUNNING if _balancing() else OperationOutcome.STOPPED
            return runs if operation == "status" else OperationOutcome.OK, "director-copies", {}
        if operation != "start" and not _balancing():  # so hbcored need not wait for a process that it has just started
            return (
                OperationOutcome.STOPPED if operation == "status" else OperationOutcome.OK,
                "director-rests",
                {"path": str(file)},
            )
        try:
            found = await control_socket.request(self._doors[file], operation, timeout_s)
        except (TimeoutError, KeyError):
            unsure = OperationOutcome.FAILED if operation == "start" else OperationOutcome.UNKNOWN
            return unsure, "director-silent", {"path": str(file), "seconds": f"{timeout_s:g}"}
        self._polled[file] = time.monotonic(), found
        if operation == "start" and not found.serving:
            why = join_reasons(one.coded for one in found.troubles)
            return OperationOutcome.FAILED, "director-troubled", {"path": str(file), "why": why}
        code = "director-serves" if found.serving else "director-rests"
        states = [server.state for service in found.services for server in service.servers]
        args = {"path": str(file), "servers": str(len(states)), "healthy": str(states.count("up"))}
        if operation == "status":
            return OperationOutcome.RUNNING if found.serving else OperationOutcome.STOPPED, code, args
        return OperationOutcome.OK, code, args


def _balancing() -> bool:
    """Whether the kernel balances anything."""
    try:
        with TABLE.open() as lines:
            return sum(1 for _ in zip(range(HEAD + 1), lines, strict=False)) > HEAD
    except OSError:
        return False
