"""Run the checks that the daemon requests, and report their results."""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import time
from pathlib import Path
from urllib.parse import urlsplit

import msgspec
from msgspec.structs import replace

from hbcore.checker.local import CommandChecker, UnitChecker, check_link
from hbcore.checker.protocol import REPORT_INTERVAL_S, CheckerSetup, CheckReport, CheckRequest
from hbcore.checks.base import CheckNotRunError, CheckResult, HealthCheck
from hbcore.checks.health_monitor import HealthMonitor, ServerHealth
from hbcore.checks.patroni import check_patroni
from hbcore.checks.runner import CheckImplementation, CheckRunner
from hbcore.host.timer_alignment import seconds_until_tick
from hbcore.model.config import SECOND, CheckDef, CheckKind
from hbcore.service_profiles import RecoveryQuery

DEFAULT_PORTS = {"http": 80, "https": 443}
RECOVERY_TIMEOUT_S = 4.0  # within the time by which the daemon lets a result be overdue


async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Serve the daemon until it closes the connection. Then kill the commands that are still running."""
    if not (line := await _read_line(reader)):
        return
    setup = msgspec.json.decode(line, type=CheckerSetup)
    async with _create_runner(setup) as runner:
        reporter = CheckReporter(runner)
        report_task = asyncio.create_task(reporter.run(writer))
        try:
            while line := await _read_line(reader):
                requests = msgspec.json.decode(line, type=list[CheckRequest])
                if not runner.has_http and any(request.definition.kind is CheckKind.HTTP for request in requests):
                    # The import is slow, and must not make the running checks time out.
                    await asyncio.to_thread(importlib.import_module, "hbcore.checks.http")
                    await runner.enable_http()
                reporter.set_requests(requests)
        finally:
            report_task.cancel()
            await reporter.monitor.close()


async def run_once(setup: CheckerSetup, definition: CheckDef) -> CheckResult:
    """Run a check once in this process, as `serve` would. Raises `CheckNotRunError` after a local error."""
    async with _create_runner(setup) as runner:
        return await runner.run(build_check(CheckRequest(0, definition, for_resource=False)))


def _create_runner(setup: CheckerSetup) -> CheckRunner:
    local_kinds: dict[str, CheckImplementation] = {
        CheckKind.RUN: CommandChecker(setup.environment, Path(setup.pid_dir)).run,
        CheckKind.SYSTEMD: UnitChecker().run,
        CheckKind.LINK: check_link,
        CheckKind.PATRONI: check_patroni,
    }
    return CheckRunner(local_kinds, http=setup.expects_http)


async def _read_line(reader: asyncio.StreamReader) -> bytes:
    """Return the next line, or b"" if the connection has ended."""
    try:
        return await reader.readuntil(b"\n")
    except (asyncio.IncompleteReadError, ConnectionError):
        return b""


class CheckReporter:
    """The requested checks, and which of their results the daemon already has."""

    def __init__(self, runner: CheckRunner) -> None:
        self._changed = asyncio.Event()
        self._runner = runner
        self.monitor = HealthMonitor(runner, self._on_change)
        self._queries: dict[HealthCheck, RecoveryQuery] = {}
        self._answers: dict[HealthCheck, asyncio.Task[bool]] = {}  # to those queries, while the check fails
        self._checks: dict[int, HealthCheck] = {}  # by request ID
        self._reported: dict[int, CheckResult] = {}

    def set_requests(self, requests: list[CheckRequest]) -> None:
        """Run exactly these checks. Those that were already requested keep their state and schedule."""
        self._checks = {request.id: build_check(request) for request in requests}
        self._reported = {key: result for key, result in self._reported.items() if key in self._checks}
        self._queries = {self._checks[request.id]: request.recovery for request in requests if request.recovery}
        self._answers = {check: answer for check, answer in self._answers.items() if check in self._queries}
        self.monitor.set_checks(self._checks.values())

    def _on_change(self, check: HealthCheck, health: ServerHealth, was_up: bool | None) -> None:
        self._answers.pop(check, None)
        if not health.up and health.last_result is not None and (query := self._queries.get(check)):
            self._answers[check] = asyncio.create_task(self._is_recovering(check, health.last_result, query))
            self._answers[check].add_done_callback(lambda _: self._changed.set())
        else:
            self._changed.set()

    async def _is_recovering(self, check: HealthCheck, result: CheckResult, query: RecoveryQuery) -> bool:
        """True if the service says that it is recovering. A result that says so counts, because it may end any time."""
        if query.answer not in dict(result.args).get("output", ""):
            ask = replace(check, kind=CheckKind.RUN, request=query.command, login=query.user, secrets=())
            with contextlib.suppress(CheckNotRunError):
                result = await self._runner.run(replace(ask, timeout=RECOVERY_TIMEOUT_S))
        return query.answer in dict(result.args).get("output", "")

    async def run(self, writer: asyncio.StreamWriter) -> None:
        """Send the new results when a check changes its state, and at least every REPORT_INTERVAL_S."""
        with contextlib.suppress(ConnectionError):
            while True:
                self._changed.clear()
                writer.write(msgspec.json.encode(self._take_reports()) + b"\n")
                await writer.drain()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(seconds_until_tick(REPORT_INTERVAL_S)):
                        await self._changed.wait()

    def _take_reports(self) -> list[CheckReport]:
        reports = []
        for key, check in self._checks.items():
            health = self.monitor.health[check]
            answer = self._answers.get(check)
            if answer is not None and not answer.done():
                continue
            if (result := health.last_result) is not None and result is not self._reported.get(key):
                self._reported[key] = result
                age_s = time.monotonic() - health.finished_s
                is_recovering = answer is not None and answer.result()
                reports.append(CheckReport(key, health.up, health.ran, age_s, result.code, result.args, is_recovering))
        return reports


def build_check(request: CheckRequest) -> HealthCheck:
    """Convert a request to the parameters of a check. Groups that use the same definition share its runs."""
    definition = request.definition
    check = HealthCheck(
        ip="",
        port=0,
        kind=definition.kind,
        connects=0,
        interval=definition.interval_ns / SECOND,
        timeout=definition.timeout_ns / SECOND,
        tries=1,
        failures=definition.fall,
        successes=definition.rise,
        instance=str(request.id) if request.for_resource else f"group check {definition.name}",
        slow_start=request.for_resource,
    )
    if definition.kind is CheckKind.HTTP:
        url = urlsplit(definition.target)
        path = f"{url.path}?{url.query}" if url.query else url.path
        port = url.port or DEFAULT_PORTS[url.scheme]
        return replace(check, kind=url.scheme, ip=url.hostname or "", port=port, request=path)
    if definition.kind is CheckKind.TCP:
        url = urlsplit(f"//{definition.target}")
        return replace(check, kind="connect", ip=url.hostname or "", port=url.port or 0)
    if definition.kind is CheckKind.PATRONI:
        return replace(check, request=definition.target, ca=definition.ca, cert=definition.cert)
    return replace(check, request=definition.target, login=definition.user, secrets=definition.secrets)
