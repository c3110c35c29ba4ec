"""Supervise the checker process (`hbcore.checker`), and pass the changes of its results to the engine.

A group's checks always run. A resource's check runs while the engine has the resource as started, unless DRBD has
suspended its I/O. A result becomes unknown when the checker exits or hangs, or when it has not been renewed in time.

These time limits are counted in ticks of the daemon's own loop. A pause of the whole machine, which stops the checker
too, therefore expires nothing.
"""

from __future__ import annotations

import asyncio
import itertools
import socket
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import filterfalse
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from hbcore import python_argv
from hbcore.agents import orphans
from hbcore.agents.output import summarize_output
from hbcore.api.schema.status import CheckState, CheckStatus
from hbcore.checker.protocol import MAX_LINE_BYTES, MAX_OUTPUT_CHARS, CheckerSetup, CheckReport, CheckRequest
from hbcore.engine.state import EngineState
from hbcore.host.process.run import KILL_TIMEOUT_S, kill_process
from hbcore.messages.coded_text import coded
from hbcore.model.config import SECOND, CheckDef, CheckKind
from hbcore.model.effects import LogCallback
from hbcore.model.events import CheckChanged
from hbcore.redact import KNOWN_SECRETS
from hbcore.service_profiles import RecoveryQuery

PID_DIR_NAME = "checks"  # in the runtime directory
TICK_S = 1.0
HANG_TIMEOUT_S = 5.0  # without a report; also the margin of a result's maximum age
START_TIMEOUT_S = 60.0  # until the first report; the imports are slow on an overloaded host
RESTART_DELAYS_S = (0.0, 1.0, 2.0, 5.0)  # after consecutive exits
STABLE_UPTIME_S = 60.0  # after this much uptime, the next exit counts as the first
MAX_SUMMARY_CHARS = 200
STATE_NAMES: dict[bool | None, CheckState] = {True: "passing", False: "failing", None: "unknown"}


class CheckUse(NamedTuple):
    """A check of a group, or of one start of a resource. `resource` is "" and `started_ns` 0 for the former."""

    group: str
    definition: CheckDef
    resource: str = ""
    started_ns: int = 0
    recovery: RecoveryQuery | None = None


class CheckRecord(Struct):
    """What is known about a `CheckUse`.

    Attributes:
        id: `CheckRequest.id`.
        use: The check and what it applies to.
        output: The description of the last result, or of why there is none.
        passing: The state that the engine was last told.
        since: The Unix time at which `passing` last changed.
        checked_at: The Unix time at which the last run ended.
        renewed_s: The supervisor's tick clock when that run was reported.
        is_recovering: See `CheckReport`.
    """

    id: int
    use: CheckUse
    output: str
    passing: bool | None = None
    since: float | None = None
    checked_at: float | None = None
    renewed_s: float = 0.0
    is_recovering: bool = False

    @property
    def state(self) -> CheckState:
        return "follower" if self.passing is False and self.use.definition.leader else STATE_NAMES[self.passing]


def compute_max_age_s(check: CheckDef) -> float:
    """Return how long a result stays valid: until the next run has timed out, plus a margin."""
    return (max(check.interval_ns, check.timeout_ns) + check.timeout_ns) / SECOND + HANG_TIMEOUT_S


class CheckSupervisor:
    """The checker process and the latest results of this node's health checks."""

    def __init__(
        self,
        state: EngineState,
        pid_dir: Path,
        environment: Mapping[str, str],
        step: Callable[..., None],
        log: LogCallback,
    ) -> None:
        """Set up the supervisor. Nothing is started until `run`.

        Args:
            state: The engine's state, which is only read.
            pid_dir: Where the checker and its commands are registered, so that they can be killed if they are orphaned.
            environment: The environment of commands.
            step: Called with `CheckChanged` events.
            log: Writes to the event log.
        """
        self._state = state
        self._pid_dir = pid_dir
        self._step = step
        self._log = log
        self._environment = dict(environment)
        self._ids = itertools.count(1)
        self._records: dict[int, CheckRecord] = {}  # by ID, in the order of the configuration
        self._uses: list[CheckUse] = []
        self._writer: asyncio.StreamWriter | None = None  # to the checker
        self._clock_s = 0.0  # advances by TICK_S with each tick
        self._report_due_s = 0.0  # by that clock

    def sync(self) -> None:
        """Request the checks that the engine's state calls for. Call this after each step of the engine."""
        if (uses := list(self._iter_uses())) == self._uses:
            return
        known = {record.use: record for record in self._records.values()}
        records = [known.get(use) or CheckRecord(next(self._ids), use, coded("check-no-result")) for use in uses]
        self._uses, self._records = uses, {record.id: record for record in records}
        self._send_requests()

    def _iter_uses(self) -> Iterator[CheckUse]:
        for group in filterfalse(self._state.ignores, self._state.groups.values()):
            for check in group.definition.checks:
                yield CheckUse(group.name, check)
            for entry, check in group.iter_checked_resources():
                profile = entry.resource.profile
                recovery = profile.recovery if profile else None
                yield CheckUse(group.name, check, entry.resource.name, entry.since_ns, recovery)

    def list_statuses(self) -> list[CheckStatus]:
        """Return the status of each check that runs on this node."""
        return [
            CheckStatus(
                node=self._state.node_name,
                group=record.use.group,
                name=record.use.definition.name,
                resource=record.use.resource,
                kind=record.use.definition.kind.value,
                state=record.state,
                since=record.since,
                checked_at=record.checked_at,
                output=record.output,
            )
            for record in self._records.values()
        ]

    # -- The checker process -------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Keep the checker running until canceled. If it exits repeatedly for one reason, that is logged only once."""
        self._pid_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.sync()
        exits = 0
        last_reason = ""
        while True:
            await asyncio.to_thread(orphans.kill_all, self._pid_dir)
            started_s = self._clock_s
            try:
                reason = await self._run_checker()
            except (OSError, ValueError) as error:  # msgspec.DecodeError is a ValueError
                reason = str(error)
            if self._clock_s - started_s > STABLE_UPTIME_S:
                exits = 0
                last_reason = ""
            if reason != last_reason:
                self._log("checker-exited", {"reason": reason}, "error")
            self._expire(list(self._records.values()), coded("check-no-checker"))
            await asyncio.sleep(RESTART_DELAYS_S[min(exits, len(RESTART_DELAYS_S) - 1)])
            exits = exits + 1
            last_reason = reason

    async def _run_checker(self) -> str:
        """Run the checker until it exits or hangs, and return the reason.

        Raises:
            OSError: The process could not start, or the connection to it failed.
            ValueError: It sent an invalid message.
        """
        parent_sock, child_sock = socket.socketpair()
        reader, writer = await asyncio.open_unix_connection(sock=parent_sock, limit=MAX_LINE_BYTES)
        try:
            with child_sock:
                process = await asyncio.create_subprocess_exec(
                    *python_argv("hbcore.checker"), stdin=child_sock.fileno(), start_new_session=True
                )
            orphans.register(self._pid_dir, process.pid)
            writer.write(msgspec.json.encode(self._build_setup()) + b"\n")
            self._writer, self._report_due_s = writer, self._clock_s + START_TIMEOUT_S
            self._send_requests()
            watchdog = asyncio.create_task(self._watch(writer))
            try:
                while (line := await reader.readline()).endswith(b"\n"):
                    self._on_reports(msgspec.json.decode(line, type=list[CheckReport]))
                if watchdog.done():
                    watchdog.result()
                    kill_process(process)
                    return coded("checker-hangs")
            finally:
                watchdog.cancel()
                writer.transport.abort()  # a working checker now kills its commands and exits
                await _reap(process)
            return f"exit status {process.returncode}"
        finally:
            self._writer = None
            writer.transport.abort()

    def _build_setup(self) -> CheckerSetup:
        kinds = {check.kind for group in self._state.config.groups for check in group.all_checks}
        return CheckerSetup(self._environment, str(self._pid_dir), expects_http=CheckKind.HTTP in kinds)

    async def _watch(self, writer: asyncio.StreamWriter) -> None:
        """Expire old results. If the checker stops reporting, close the connection to it and return."""
        try:
            while self._clock_s < self._report_due_s:
                await asyncio.sleep(TICK_S)
                self._clock_s += TICK_S
                outdated = [
                    record
                    for record in self._records.values()
                    if record.passing is not None
                    and self._clock_s - record.renewed_s > compute_max_age_s(record.use.definition)
                ]
                self._expire(outdated, "")
        finally:
            writer.transport.abort()

    def _send_requests(self) -> None:
        if self._writer is not None and not self._writer.is_closing():
            requests = [
                CheckRequest(r.id, r.use.definition, bool(r.use.resource), r.use.recovery)
                for r in self._records.values()
            ]
            self._writer.write(msgspec.json.encode(requests) + b"\n")

    # -- Results -------------------------------------------------------------------------------------------------------

    def _on_reports(self, reports: list[CheckReport]) -> None:
        self._report_due_s = self._clock_s + HANG_TIMEOUT_S + TICK_S
        states = []
        for report in reports:
            if (record := self._records.get(report.id)) is None:  # its resource has stopped or restarted since
                continue
            record.output = describe_result(report.code, report.args)
            if report.ran:
                record.is_recovering = report.is_recovering
                record.checked_at, record.renewed_s = time.time() - report.age_s, self._clock_s
                states.append((record, report.passing))
        self._set_states(states)

    def _expire(self, records: list[CheckRecord], reason: str) -> None:
        for record in records:
            record.output = reason or coded("check-outdated", output=record.output)
        self._set_states([(record, None) for record in records])

    def _set_states(self, states: list[tuple[CheckRecord, bool | None]]) -> None:
        changes = []
        for record, passing in states:
            if passing is not record.passing:
                record.passing, record.since, use = passing, time.time(), record.use
                event = CheckChanged(use.group, use.definition.name, passing, use.resource, record.output)
                is_recovering = passing is False and record.is_recovering
                changes.append(replace(event, started_ns=use.started_ns, is_recovering=is_recovering))
        if changes:
            self._step(*changes)


async def _reap(process: asyncio.subprocess.Process) -> None:
    """Wait briefly for a process to exit, and kill it if it does not."""
    for _ in range(2):
        try:
            async with asyncio.timeout(KILL_TIMEOUT_S):
                await process.wait()
        except TimeoutError:
            kill_process(process)


def describe_result(code: str, args: Iterable[tuple[str, str]]) -> str:
    """Return the result of a check as a coded message of one line, without the secrets that this process knows."""
    return coded(code, **{name: _summarize(value) for name, value in args})


def _summarize(text: str) -> str:
    """Condense an argument of a result to a short line without secrets."""
    masked = KNOWN_SECRETS.mask(text, cut_start=len(text) >= MAX_OUTPUT_CHARS)
    return summarize_output(masked, MAX_SUMMARY_CHARS)
