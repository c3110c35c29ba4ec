"""Run resource operations with the right agent, and report their results as engine events.

Operations on one resource never overlap, and each produces exactly one `OperationFinished`. Any uncertain result is
UNKNOWN. While a process of an earlier operation hangs in the kernel, the state of its resource is uncertain.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import os
import shutil
import signal
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Protocol
from weakref import WeakValueDictionary

from msgspec.structs import replace

from hbcore.agents import filesystem, ocf, orphans, output, route
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import (
    AgentPaths,
    MissingAgent,
    ResolvedAgent,
    find_agent,
    find_init_script,
    find_unit_name,
    list_drop_ins,
)
from hbcore.agents.orphans import HungOperation
from hbcore.agents.output import OutputRecord, OutputStore, encode_tail
from hbcore.agents.script import ScriptResult, ScriptRun, build_environment
from hbcore.agents.search_path import UNREADABLE
from hbcore.model import effects
from hbcore.model.config import Address, Resource
from hbcore.model.events import RUNNING_OUTCOMES, UNEQUIPPED_OUTCOMES, OperationFinished, OperationOutcome
from hbcore.paths import get_agent_state_dir
from hbcore.redact import redact_secrets

if TYPE_CHECKING:
    from hbcore.agents.systemd import SystemdDriver

OperationResult = tuple[OperationOutcome, str, Mapping[str, str]]  # outcome, message code, arguments
MessageFormatter = Callable[..., str]

PID_DIR_NAME = "scripts"
LONG_START_DIR_NAME = "starts"
RESUMED_START_POLL_S = 0.2
NO_UNIT_FILE = Path(os.devnull)
_NOT_STARTED_CODES = ("resource-start-expired", "resource-hangs", "address-start-expired")
_INCOMPLETE_STOP_CODES = ("unit-survives", "unit-ignored-stop")
_CODE_BY_OUTCOME = {
    OperationOutcome.OK: "script-done",
    OperationOutcome.RUNNING: "script-running",
    OperationOutcome.STOPPED: "script-stopped",
    OperationOutcome.RUNNING_UNVERIFIED: "script-unconfirmed",
    OperationOutcome.STOPPED_UNVERIFIED: "script-not-running",
    OperationOutcome.UNSUPPORTED: "script-no-status",
    OperationOutcome.UNCLEAR: "script-unclear",
    OperationOutcome.UNKNOWN: "script-unclear",
}


# Messages that quote the script's output. Each has a variant that ends in "-silent", for a script without output.
_CODES_WITH_OUTPUT = {
    "script-failed",
    "script-unclear",
    "script-signaled",
    "script-timeout",
    "script-killed",
    "script-hung",
}
# Signals that usually come from another process, such as killall or pkill, and not from a crash.
_EXTERNAL_SIGNAL_EXITS = {-signal.SIGTERM, -signal.SIGKILL, -signal.SIGINT, -signal.SIGHUP}
SUBSTITUTE_SECRET = "unavailable"  # see `ResourceRunner._probe_without_secrets`


class AddressDriver(Protocol):
    """The operations on virtual IP addresses, implemented by `hbcore.host.net.vip.VipManager`.

    Each method returns one result per address, in the same order.
    """

    async def add(self, requests: Sequence[tuple[Address, int, int | None]]) -> list[OperationResult]:
        """Add addresses. A request is (address, `not_after_ns`, lifetime in seconds or None for unlimited)."""
        ...

    async def remove(self, addresses: Sequence[Address]) -> list[OperationResult]: ...

    async def query(self, addresses: Sequence[Address]) -> list[OperationResult]: ...


class ArgumentResolver(Protocol):
    """The source of secret parameters, implemented by `hbcore.host.storage.secret_files.SecretResolver`."""

    def resolve(self, args: Sequence[str], secrets: Sequence[tuple[str, str]]) -> tuple[str, ...]:
        """Return the arguments with their real values. Raise OSError if a secret file is unusable."""
        ...

    def read_values(self, secrets: Sequence[tuple[str, str]]) -> dict[str, str]:
        """Return the values by name. Raise OSError likewise."""
        ...


class ResourceRunner:
    """The executor of all resource operations. The daemon has one, and uses it from its event loop.

    Attributes:
        outputs: The latest output of each operation on each resource.
        pid_dir: Where running scripts are registered; see `kill_orphans`.
        scratch_dir: The directory for the state files of OCF agents (HA_RSCTMP).
    """

    def __init__(
        self,
        *,
        node: str,
        paths: AgentPaths,
        output_dir: Path,
        addresses: AddressDriver,
        now_ns: Callable[[], int],
        format_message: MessageFormatter,
        logs: Mapping[str, str | None] | None = None,
        run_query: Callable[..., Awaitable[bytes | None]] | None = None,
        run_director: Callable[[Path, str, float], Awaitable[OperationResult]] | None = None,
        run_drbd: Callable[[str, str, float], Awaitable[OperationResult]] | None = None,
        run_source_address: Callable[[Resource, str, float], Awaitable[OperationResult]] | None = None,
        find_full_disks: Callable[[], Awaitable[list[str]]] | None = None,
        secrets: ArgumentResolver | None = None,
        prepare_unit_start: Callable[[], Awaitable[None]] | None = None,
        announce_long_stop: Callable[[int], None] | None = None,
        has_systemd: bool = False,
    ) -> None:
        """Create the runner and its working directories, which are siblings of `output_dir`.

        Args:
            node: This node's name.
            paths: Where to search for agents.
            output_dir: An existing directory for the output of start scripts and the services that they leave running.
            addresses: The driver for virtual IP addresses.
            now_ns: The clock for `not_after_ns` and durations.
            format_message: Formats `OperationFinished.detail`, like `hbcore.messages.format_message`.
            logs: The logging settings for scripts; see `script.build_environment`.
            run_query: Runs journalctl for failed units; see `SystemdDriver`.
            run_director: Runs an operation on a load balancer, given its file, the operation and a timeout in seconds.
            run_drbd: Likewise for `drbddisk`, given the name of the DRBD resource.
            run_source_address: Likewise for IPsrcaddr, given the resource.
            find_full_disks: Lists this host's full file systems, which are mentioned when a start fails.
            secrets: Fills in the parameters that are read from files.
            prepare_unit_start: Is awaited before the start of a unit or an init script.
            announce_long_stop: Is given the deadline of a stop that may outlast its `stop_timeout`.
            has_systemd: systemd is running, so init scripts may pass their operations to it.
        """
        self._has_systemd = has_systemd
        self._announce_long_stop = announce_long_stop
        self._prepare_unit_start = prepare_unit_start
        self._run_director = run_director
        self._find_full_disks = find_full_disks
        self.run_drbd = run_drbd
        self._run_query = run_query
        self._secrets = secrets
        self._run_source_address = run_source_address
        self._addresses = addresses
        self._paths = paths
        self._now_ns = now_ns
        self._format_message = format_message
        self._output_dir = output_dir
        self.pid_dir = output_dir.with_name(PID_DIR_NAME)
        self.pid_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.scratch_dir = get_agent_state_dir(output_dir.parent)
        self._create_scratch_dir()
        self._environment = build_environment(node, paths.config_dir, logs or {})
        self.outputs = OutputStore()
        self._hung: dict[tuple[str, ...], list[HungOperation]] = {}
        self._status_runs: dict[tuple[str, ...], ScriptRun] = {}  # status operations in progress, by service key
        self._long_starts: dict[Path, asyncio.Task[OperationFinished]] = {}  # see `_get_long_start_dir`
        self._long_start_runs: dict[Path, ScriptRun] = {}  # their scripts, unless an earlier daemon began them
        self._locks: WeakValueDictionary[tuple[str, ...], asyncio.Lock] = WeakValueDictionary()
        self._systemd: SystemdDriver | None = None
        self._primary_units: set[str] = set()  # units that have had a file of their own, unlike an alias
        self._confirmed_services: set[tuple[str, ...]] = set()  # service IDs; see `_detect_dead_service`

    async def run(
        self,
        op_id: int,
        resource: Resource,
        operation: str,
        timeout_ns: int,
        not_after_ns: int = 0,
        group: str = "",
        *,
        interval_ns: int = 0,
        is_exclusive: bool = True,
        due_ns: int = 0,
    ) -> OperationFinished:
        """Run one operation on a resource that is not an address.

        Operations on one service run in order, and those on different services concurrently. A start or stop kills a
        running status script of the same service, because its result would be out of date. A stop also interrupts
        its group's long start of the service, which then gives UNKNOWN. Canceling a long start leaves it running.

        Args:
            op_id: The ID to report in the result.
            resource: The resource to operate on.
            operation: "start", "stop" or "status".
            timeout_ns: The time limit, which does not include waiting for earlier operations. A stop without `due_ns`
                gets the timeout of its unit if that is longer.
            not_after_ns: The latest time at which the operation may begin, or 0 for no limit.
            group: The name of the resource's group, for messages and `outputs`.
            interval_ns: See `ocf.build_environment`.
            is_exclusive: See `SystemdDriver.run`.
            due_ns: For a stop after a failure, when to kill a unit that has `Resource.kill_after_ns`.

        Returns:
            The event for the engine. The outcome of a start or stop is OK, FAILED or UNKNOWN (such as after a timeout
            or kill). That of a status is a result of `exit_status.classify_status`, NOT_INSTALLED (the agent is
            missing) or one of `_probe_without_secrets`. LATE means that `not_after_ns` had passed and nothing was run.
            A start gives NOT_INSTALLED too, and NOT_READY if it must not promote a DRBD replica.

            Nothing is run either while a process of an earlier operation on the same service hangs. A start then gives
            FAILED, and the other operations UNKNOWN.

        Raises:
            ValueError: The operation is not one of the three.
        """
        if operation not in ("start", "stop", "status"):
            raise ValueError(operation)
        request = effects.RunOperation(
            op_id, group, resource, operation, timeout_ns, not_after_ns, interval_ns, is_exclusive, due_ns
        )
        if request.is_long_start:
            return await self._run_interruptibly(request)
        if operation == "stop":
            key = self._get_long_start_dir(request)
            if script := self._long_start_runs.get(key):
                script.kill()
            elif start := self._long_starts.pop(key, None):
                start.cancel()
            if due_ns and resource.kill_after_ns:
                async with self._get_systemd().kill_after(resource.kind, (due_ns - self._now_ns()) / 1e9):
                    return await self._run_in_order(request)
            if due_ns and resource.agent == "systemd" and resource.kind.endswith(".service"):
                async with self._get_systemd().kill_crash_remnants(resource.kind):
                    return await self._run_in_order(request)
        return await self._run_in_order(request)

    async def _run_interruptibly(self, request: effects.RunOperation) -> OperationFinished:
        requested_ns = self._now_ns()
        key = self._get_long_start_dir(request)
        self._long_starts[key] = asyncio.create_task(self._run_in_order(request))
        try:
            return await self._long_starts[key]
        except asyncio.CancelledError:
            if key in self._long_starts:  # the daemon is exiting
                raise
            return self._finish_operation(request, requested_ns, (OperationOutcome.UNKNOWN, "start-interrupted", {}))
        finally:
            self._long_starts.pop(key, None)

    async def _run_in_order(self, request: effects.RunOperation) -> OperationFinished:
        requested_ns = self._now_ns()
        resource = request.resource
        operation = request.operation
        script_result = None
        if operation != "status" and (stale_status := self._status_runs.get(_get_service_key(resource))):
            stale_status.kill()
        async with self._locks.setdefault(resource.service_id, asyncio.Lock()):
            agent = await self._find_agent(resource, request.timeout_ns / 1e9)
            if operation == "stop" and not request.due_ns:
                request = await self._extend_planned_stop(agent, request)
            if operation == "start" and self._prepare_unit_start and find_unit_name(agent):
                await self._prepare_unit_start()
            if request.not_after_ns and self._now_ns() > request.not_after_ns:
                result: OperationResult = (OperationOutcome.LATE, "resource-start-expired", {"resource": resource.name})
            elif early_result := await self._handle_long_start(agent, request):
                result = early_result
            else:
                if operation == "start":
                    self._confirmed_services.discard(resource.service_id)
                deadline_ns = self._now_ns() + request.timeout_ns
                result, script_result = await self._run_agent(agent, request)
                if operation == "stop" and script_result is not None and result[0] is not OperationOutcome.UNKNOWN:
                    result = await self._resume_canceled_stop(agent, request, deadline_ns) or result
                if result[0] in RUNNING_OUTCOMES and (failure := await self._detect_dead_service(agent, request)):
                    result, script_result = failure
                elif operation == "stop" and result[0] is OperationOutcome.OK and request.is_exclusive:
                    result = await self._detect_ignored_stop(agent, request) or result
                if operation == "stop" and result[1] in _INCOMPLETE_STOP_CODES:
                    result = await self._complete_stop(agent, request, deadline_ns) or result
        return self._finish_operation(request, requested_ns, result, script_result)

    async def _extend_planned_stop(
        self, agent: ResolvedAgent | MissingAgent, request: effects.RunOperation
    ) -> effects.RunOperation:
        """Give a stop at least the time that its unit declares. The service may need that to save its data."""
        unit = self._find_own_unit(agent, request)
        timeout_ns = round(await self._get_systemd().read_stop_time(unit) * 1e9) if unit else 0
        if timeout_ns <= request.timeout_ns:
            return request
        if self._announce_long_stop is not None:
            self._announce_long_stop(self._now_ns() + timeout_ns)
        return replace(request, timeout_ns=timeout_ns)

    async def run_addresses(
        self, runs: Sequence[effects.RunOperation], valid_s: Mapping[str, int | None]
    ) -> list[OperationFinished]:
        """Run the same operation on several addresses as one batch.

        Args:
            runs: The operations, one per address.
            valid_s: For each group, the seconds after which the kernel removes a started address unless it is
                refreshed. None means never.

        Returns:
            One event per operation, in order, as for `run`. A start can also give NOT_READY: this host currently has no
            interface for the address, and nothing was changed.
        """
        requested_ns = self._now_ns()
        async with contextlib.AsyncExitStack() as locks:
            for name in sorted({run.resource.name for run in runs}):  # a fixed order prevents deadlock
                await locks.enter_async_context(self._locks.setdefault(("address", name), asyncio.Lock()))
            results = await self._run_address_batch(runs, valid_s)
        return [self._finish_operation(run, requested_ns, result) for run, result in zip(runs, results, strict=True)]

    async def _run_address_batch(
        self, runs: Sequence[effects.RunOperation], valid_s: Mapping[str, int | None]
    ) -> list[OperationResult]:
        addresses = [run.resource.address for run in runs if run.resource.address is not None]
        assert len(addresses) == len(runs), "every address resource must have an address"
        match runs[0].operation:
            case "start":
                limits = [(run.not_after_ns, valid_s[run.group]) for run in runs]
                batch = self._addresses.add(
                    [(address, *limit) for address, limit in zip(addresses, limits, strict=True)]
                )
            case "stop":
                batch = self._addresses.remove(addresses)
            case _:
                batch = self._addresses.query(addresses)
        try:
            return await asyncio.wait_for(batch, min(run.timeout_ns for run in runs) / 1e9)
        except TimeoutError:
            return [(OperationOutcome.UNKNOWN, "address-timeout", {"ip": address.ip}) for address in addresses]
        except OSError as error:  # the netlink socket could not be opened
            reason = os.strerror(error.errno or 0)
            return [
                (OperationOutcome.UNKNOWN, "address-unknown", {"ip": address.ip, "reason": reason})
                for address in addresses
            ]

    def _finish_operation(
        self,
        run: effects.RunOperation,
        requested_ns: int,
        result: OperationResult,
        script_result: ScriptResult | None = None,
    ) -> OperationFinished:
        """Build the event for the engine and, if the operation was actually run, store its output."""
        outcome, code, args = result
        base_args = {"group": run.group, "resource": run.resource.name}
        detail = self._format_message(code, **{**base_args, **{name: _mask(text) for name, text in args.items()}})
        duration_ns = self._now_ns() - requested_ns
        if code not in _NOT_STARTED_CODES and outcome not in UNEQUIPPED_OUTCOMES:
            exit_code, output_text = (script_result.exit_code, script_result.output) if script_result else (None, "")
            self.outputs.put(
                OutputRecord(
                    run.group,
                    run.resource.name,
                    run.operation,
                    outcome,
                    exit_code,
                    detail,
                    time.time(),
                    duration_ns,
                    encode_tail(output_text),
                )
            )
        is_hard_error = script_result is not None and script_result.is_hard_error
        return OperationFinished(run.op, outcome, detail, duration_ns, is_hard_error)

    def kill_orphans(self) -> int:
        """Kill the scripts left by the previous daemon and return their number. Call this before any operation.

        Long starts keep running. Scripts that survive SIGKILL block operations on their service until they exit.
        """
        killed = orphans.kill_all(self.pid_dir)
        self._track_survivors(killed)
        return len(killed)

    def _track_survivors(self, killed: Iterable[orphans.Orphan]) -> None:
        for orphan in killed:
            if orphan.survivors and orphan.labels:
                operation, *service = orphan.labels
                self._hung.setdefault(tuple(service), []).append(HungOperation(operation, orphan.survivors))

    def _get_long_start_dir(self, request: effects.RunOperation) -> Path:
        """Return where the script of the resource's long start is registered while it runs. Arguments may be secret."""
        digest = hashlib.sha256(
            "\0".join((request.group, *request.resource.identity)).encode(errors="replace")
        ).hexdigest()
        return self.pid_dir.with_name(LONG_START_DIR_NAME) / digest

    async def _handle_long_start(
        self, agent: ResolvedAgent | MissingAgent, request: effects.RunOperation
    ) -> OperationResult | None:
        """Prepare or resume a long start, or end an unfinished one. A result means that the agent must not be run."""
        pid_dir = self._get_long_start_dir(request)
        unit = self._find_own_unit(agent, request)
        timeout_s = request.timeout_ns / 1e9
        if request.is_long_start:
            if any(pid_dir.glob("*")) and not self._poll_hung(_get_service_key(request.resource)):
                return await self._resume_script(agent, request)
            if unit:
                await self._get_systemd().extend_start_timeout(unit, request.resource.policy.start_ns / 1e9)
            return None
        # A probe meets a running script only if the engine has no record of the start.
        if any(pid_dir.glob("*")) and (request.operation == "stop" or orphans.has_running_script(pid_dir)):
            self._track_survivors(await asyncio.to_thread(orphans.kill_all, pid_dir))
        if unit and request.operation == "stop" and request.resource.allows_long_start(request.is_exclusive):
            return await self._get_systemd().interrupt_start(unit, timeout_s)
        return None

    async def _resume_script(
        self, agent: ResolvedAgent | MissingAgent, request: effects.RunOperation
    ) -> OperationResult:
        """Wait for the start script that an earlier daemon has left, whose exit code is lost.

        Unless the status then says "running", the outcome is LATE, so that the engine decides on another start.
        """
        pid_dir = self._get_long_start_dir(request)
        deadline_ns = self._now_ns() + request.timeout_ns
        while orphans.has_running_script(pid_dir):
            if self._now_ns() >= deadline_ns:
                return OperationOutcome.UNKNOWN, "start-interrupted", {}  # by the stop that follows
            await asyncio.sleep(RESUMED_START_POLL_S)
        shutil.rmtree(pid_dir, ignore_errors=True)
        policy = request.resource.policy
        if policy.has_status:
            status = replace(request, operation="status", timeout_ns=policy.status_ns)
            (outcome, code, args), _ = await self._run_agent(agent, status)
            if outcome is OperationOutcome.RUNNING:
                return OperationOutcome.OK, code, args
        return OperationOutcome.LATE, "resource-start-expired", {}

    async def release_unused_units(self, resources: Iterable[Resource]) -> None:
        """Return every systemd unit that is not among `resources` to systemd's control."""
        if unused := list_drop_ins().keys() - {resource.kind for resource in resources if resource.agent == "systemd"}:
            await self._get_systemd().remove_drop_ins(unused)

    def trim_output_files(self) -> None:
        """Empty the output files that exceed `output.MAX_FILE_BYTES`.

        Call this periodically: a service inherits its start script's output file, and may keep writing to it.
        """
        with contextlib.suppress(OSError), os.scandir(self._output_dir) as entries:
            for entry in entries:
                if (
                    entry.is_file(follow_symlinks=False)
                    and entry.stat(follow_symlinks=False).st_size > output.MAX_FILE_BYTES
                ):
                    os.truncate(entry.path, 0)

    async def _find_agent(self, resource: Resource, timeout_s: float) -> ResolvedAgent | MissingAgent:
        """Like `find_agent`, but ask systemd about a unit without a file. A generated one has none during a reload."""
        agent = find_agent(resource, self._paths)
        lacks_unit_file = isinstance(agent, MissingAgent) and resource.agent == "systemd"
        if lacks_unit_file and self._has_systemd and await self._get_systemd().is_loaded(resource.kind, timeout_s):
            return ResolvedAgent(AgentClass.SYSTEMD, NO_UNIT_FILE, name=resource.kind)
        return agent

    async def _run_director_without_file(
        self, agent: MissingAgent, operation: str, timeout_s: float
    ) -> OperationResult | None:
        """Stop a load balancer whose file is gone, or report that it still runs. Return None in any other case.

        One version can remove both the resource and its file, and the process keeps balancing until it is stopped.
        """
        if agent.code != "director-file-missing" or operation == "start" or self._run_director is None:
            return None
        result = await self._run_director(Path(agent.path), operation, timeout_s)
        return result if result[0] in (OperationOutcome.OK, OperationOutcome.RUNNING) else None

    async def _run_agent(
        self, agent: ResolvedAgent | MissingAgent, request: effects.RunOperation
    ) -> tuple[OperationResult, ScriptResult | None]:
        resource = request.resource
        operation = request.operation
        error_outcome = OperationOutcome.FAILED if operation == "start" else OperationOutcome.UNKNOWN
        timeout_s = request.timeout_ns / 1e9
        if hung := self._poll_hung(_get_service_key(resource)):
            args = {"resource": resource.name, "operation": operation, "previous_operation": hung[0], "pids": hung[1]}
            return (error_outcome, "resource-hangs", args), None
        if isinstance(agent, MissingAgent):
            args = {"kind": resource.kind, "path": agent.path or "-"}
            if agent.code == UNREADABLE:
                return (error_outcome, UNREADABLE, args), None
            if stopped := await self._confirm_uninstalled_unit(request):
                return stopped, None
            if balancer_result := await self._run_director_without_file(agent, operation, timeout_s):
                return balancer_result, None
            outcome = error_outcome if operation == "stop" else OperationOutcome.NOT_INSTALLED
            return (outcome, "resource-without-script", args), None
        if agent.kind is AgentClass.DIRECTOR and self._run_director is not None:
            return await self._run_director(agent.path, operation, timeout_s), None
        if agent.kind is AgentClass.SOURCE_ADDRESS and self._run_source_address is not None:
            return await self._run_source_address(resource, operation, timeout_s), None
        if agent.kind is AgentClass.DRBD:
            if self.run_drbd is None:
                return (error_outcome, "resource-without-script", {"kind": resource.kind, "path": "-"}), None
            return await self.run_drbd(resource.drbd_resource, operation, timeout_s), None
        if agent.kind is AgentClass.SYSTEMD:
            if agent.path != NO_UNIT_FILE and agent.path.resolve().name == agent.path.name:
                self._primary_units.add(agent.name)
            systemd = self._get_systemd()
            return await systemd.run(agent.name, operation, timeout_s, is_exclusive=request.is_exclusive), None
        if operation == "start" and route.has_ipv6_source(agent):  # a route that has lost its source is in the way
            await self._run_agent(agent, replace(request, operation="stop"))
        variables: dict[str, str] = {}
        if self._secrets is not None:
            try:
                variables = self._secrets.read_values(resource.environment_secrets)
                agent = replace(agent, args=self._secrets.resolve(agent.args, resource.secrets))
            except OSError as error:
                args = {"path": str(error.filename), "reason": error.strerror or ""}
                outcome = error_outcome
                if operation == "status":
                    outcome = await self._probe_without_secrets(agent, request)
                return (outcome, "secret-file-unusable", args), None
        result = await self._execute_script(agent, request, **variables)
        has_stopped = operation == "stop" and result.outcome is OperationOutcome.OK
        unit = find_unit_name(agent) if has_stopped and self._has_systemd else ""
        if unit and not resource.args and await self._get_systemd().is_active(unit, timeout_s):
            # Stock init scripts succeed without doing anything if the unit is masked or one of their files is missing.
            return await self._get_systemd().run(unit, "stop", timeout_s, is_exclusive=request.is_exclusive), result
        if unit and (survivors := await self._get_systemd().find_survivors(unit, timeout_s)):
            return survivors, result
        details = await self._summarize_script(result, operation)
        # `mount_helper` has run in place of the stock agent, so a message must not name that agent's file.
        path = Path(agent.path.name) if filesystem.is_stock_agent(agent) else agent.path
        message = _describe_result(result, path, operation, request.timeout_ns, details or "-")
        return (result.outcome, *message), result

    async def _confirm_uninstalled_unit(self, request: effects.RunOperation) -> OperationResult | None:
        """Return the result of a status or stop if a unit without a file has stopped, as when its package is removed.

        One that is still active has lost its ExecStop=, and a removed alias is inactive even while its unit runs.
        """
        unit = request.resource.kind
        if request.operation == "start" or unit not in self._primary_units:
            return None
        outcome, code, args = await self._get_systemd().run(unit, "status", request.timeout_ns / 1e9)
        if outcome is not OperationOutcome.STOPPED:
            return None
        return OperationOutcome.OK if request.operation == "stop" else outcome, code, args

    def _find_own_unit(self, agent: ResolvedAgent | MissingAgent, request: effects.RunOperation) -> str:
        """Return the unit that runs exactly this resource, or "". A script's arguments may select one instance."""
        return find_unit_name(agent) if self._has_systemd and not request.resource.args else ""

    async def _resume_canceled_stop(
        self, agent: ResolvedAgent | MissingAgent, request: effects.RunOperation, deadline_ns: int
    ) -> OperationResult | None:
        """Finish the stop of an init script's unit, or return None if none is in progress.

        The script returns early if somebody's start replaces the job that it has queued.
        """
        unit = self._find_own_unit(agent, request)
        timeout_s = (deadline_ns - self._now_ns()) / 1e9
        if not unit or not await self._get_systemd().is_stopping(unit, timeout_s):
            return None
        return await self._get_systemd().run(unit, "stop", timeout_s, is_exclusive=request.is_exclusive)

    async def _detect_ignored_stop(
        self, agent: ResolvedAgent | MissingAgent, request: effects.RunOperation
    ) -> OperationResult | None:
        """Return a failure if the stopped unit of an init script has processes, and the script says "running".

        Stock scripts exit with 0 for every action if one of their files is missing. systemd then kills nothing.
        """
        unit = self._find_own_unit(agent, request)
        script = find_init_script(unit) if unit else None
        if script is None or await self._get_systemd().is_empty(unit, request.timeout_ns / 1e9):
            return None
        status = await self._execute_script(script, replace(request, operation="status"), SYSTEMCTL_SKIP_REDIRECT="1")
        if status.outcome not in RUNNING_OUTCOMES:
            return None
        return OperationOutcome.FAILED, "unit-ignored-stop", {"unit": unit, "path": str(script.path)}

    async def _complete_stop(
        self, agent: ResolvedAgent | MissingAgent, request: effects.RunOperation, deadline_ns: int
    ) -> OperationResult | None:
        """End the processes that would fail a unit's stop, and so get the node fenced. Return None if any remain."""
        unit = self._find_own_unit(agent, request)
        if unit and await self._get_systemd().end_survivors(unit, (deadline_ns - self._now_ns()) / 1e9):
            return OperationOutcome.OK, "unit-survivors-ended", {"unit": unit}
        return None

    async def _detect_dead_service(
        self, agent: ResolvedAgent | MissingAgent, request: effects.RunOperation
    ) -> tuple[OperationResult, ScriptResult] | None:
        """Return a failure if the unit of an init script is active, but the script itself says "stopped".

        Such a unit stays active when its service dies (RemainAfterExit=), and the script's status action normally
        reports only that. The outcome is not STOPPED, because systemd ignores a start until the unit has been stopped.

        systemd never runs that action, so it may be broken. While the unit has processes, which may be mere helpers,
        the script is therefore believed only if it has said "running" since the last start.
        """
        unit = self._find_own_unit(agent, request)
        script = find_init_script(unit) if unit else None
        if script is None:
            return None
        result = await self._execute_script(script, request, SYSTEMCTL_SKIP_REDIRECT="1")
        service = request.resource.service_id
        if result.outcome in RUNNING_OUTCOMES:
            self._confirmed_services.add(service)
        if result.outcome is not OperationOutcome.STOPPED:
            return None
        timeout_s = request.timeout_ns / 1e9
        if service not in self._confirmed_services and not await self._get_systemd().is_empty(unit, timeout_s):
            return None
        summary = output.summarize_output(result.output) or "-"
        message = _describe_result(result, script.path, request.operation, request.timeout_ns, summary)
        return (OperationOutcome.FAILED, *message), result

    async def _probe_without_secrets(self, agent: ResolvedAgent, request: effects.RunOperation) -> OperationOutcome:
        """Return NOT_INSTALLED, as for a missing agent, if the service is not running. Otherwise return NOT_READY.

        A standby that lacks a secret must not keep the group from the other nodes, so the agent is asked with a
        substitute. Omitting the parameter is unsafe: `pgsql` then says "not running" without looking.
        """
        substitutes = {name: f"{name}={SUBSTITUTE_SECRET}" for name, _ in request.resource.secrets}
        args = tuple(substitutes.get(arg.partition("=")[0], arg) for arg in agent.args)
        variables = {name: SUBSTITUTE_SECRET for name, _ in request.resource.environment_secrets}
        result = await self._execute_script(replace(agent, args=args), request, **variables)
        if result.outcome is OperationOutcome.STOPPED:
            return OperationOutcome.NOT_INSTALLED
        return OperationOutcome.NOT_READY

    def _create_scratch_dir(self) -> None:
        with contextlib.suppress(OSError):  # an agent that needs it reports a failure
            self.scratch_dir.mkdir(mode=0o700)
            self.scratch_dir.chmod(0o711)  # regardless of the umask

    async def _execute_script(
        self, agent: ResolvedAgent, request: effects.RunOperation, /, **variables: str
    ) -> ScriptResult:
        """Run an agent's script, keeping track of a status operation while it runs and of one that hangs."""
        resource = request.resource
        operation = request.operation
        timeout_ns = request.timeout_ns
        key = _get_service_key(resource)
        env = {**self._environment, **variables}
        self._create_scratch_dir()  # in case it was deleted
        run = prepare_run(
            agent, resource, operation, timeout_ns, env, self.scratch_dir, self._paths, request.interval_ns
        )
        if operation == "status":
            self._status_runs[key] = run
        pid_dir = self.pid_dir
        if request.is_long_start:
            run.outlives_caller = True
            pid_dir = self._get_long_start_dir(request)
            self._long_start_runs[pid_dir] = run
            with contextlib.suppress(OSError):  # a full disk must not prevent the start
                pid_dir.parent.mkdir(mode=0o700, exist_ok=True)  # the names are digests of parameters
                pid_dir.mkdir(mode=0o700)
        try:
            output_path = output.build_path(self._output_dir, resource.instance_name)
            result = await run.execute(timeout_ns, output_path, pid_dir, (operation, *key))
        finally:
            self._status_runs.pop(key, None)
            self._long_start_runs.pop(pid_dir, None)
        if result.hung is not None:
            self._hung.setdefault(key, []).append(result.hung)
        return result

    async def _summarize_script(self, result: ScriptResult, operation: str) -> str:
        """Return the summary of a script's output. After a failed start, it begins with any full disks."""
        details = output.summarize_output(result.output)
        is_failed_start = operation == "start" and result.outcome is OperationOutcome.FAILED
        if is_failed_start and self._find_full_disks and (full_disks := await self._find_full_disks()):
            hint = self._format_message("no-disk-space", paths=", ".join(full_disks))
            return self._format_message("hint-and-output", hint=hint, output=details) if details else hint
        return details

    def _poll_hung(self, service: tuple[str, ...]) -> tuple[str, str] | None:
        """Return (operation, PIDs as text) for the service's oldest operation that is still hung, or None."""
        alive = [(hung, pids) for hung in self._hung.pop(service, []) if (pids := hung.poll_survivors())]
        if not alive:
            return None
        self._hung[service] = [hung for hung, _ in alive]
        hung, pids = alive[0]
        return hung.operation, ", ".join(map(str, pids))

    def _get_systemd(self) -> SystemdDriver:
        if self._systemd is None:
            from hbcore.agents.systemd import SystemdDriver  # imported on demand, because it loads D-Bus

            self._systemd = SystemdDriver(run_query=self._run_query)
        return self._systemd


def prepare_run(
    agent: ResolvedAgent,
    resource: Resource,
    operation: str,
    timeout_ns: int,
    env: Mapping[str, str],
    scratch_dir: Path,
    paths: AgentPaths,
    interval_ns: int = 0,
) -> ScriptRun:
    """Return the call of a script or OCF agent whose secrets are resolved. `scratch_dir` is its HA_RSCTMP."""
    if agent.kind is not AgentClass.OCF:
        return ScriptRun(agent.path, agent.kind, agent.args, operation, env)
    args = route.build_parameters(agent, operation) if agent.name == route.AGENT else agent.args
    ocf_env = ocf.build_environment(
        agent.name, resource.instance_name, args, timeout_ns, scratch_dir, paths.ocf_root, interval_ns
    )
    if filesystem.is_stock_agent(agent):
        return filesystem.prepare_run(agent, operation, {**env, **ocf_env})
    return ScriptRun(agent.path, agent.kind, (), operation, {**env, **ocf_env})


def _get_service_key(resource: Resource) -> tuple[str, ...]:
    """Return a key that identifies a resource by its agent and arguments. Its name is unique only within a group."""
    return resource.kind, *(arg.replace("\n", "\\n") for arg in resource.args)  # `orphans` stores it on one line


def _describe_result(
    result: ScriptResult, path: Path, operation: str, timeout_ns: int, summary: str
) -> tuple[str, dict[str, str]]:
    """Return the message code and arguments for a script's result. `summary` is "-" if it printed nothing."""
    args = {
        "path": str(path),
        "operation": operation,
        "action": ocf.ACTIONS.get(operation, operation),
        "output": summary,
        "exit": _format_exit_code(result.exit_code),
        "reason": result.reason,
        "seconds": f"{timeout_ns / 1e9:g}",
        "pids": ", ".join(map(str, result.hung.poll_survivors())) if result.hung else "-",
    }
    if result.reason in ("timeout", "killed", "hung"):
        code = f"script-{result.reason}"
    elif result.reason:
        code = "script-not-run"
    elif result.exit_code in _EXTERNAL_SIGNAL_EXITS:
        code = "script-signaled"
    else:
        code = _CODE_BY_OUTCOME.get(result.outcome, "script-failed")
    return f"{code}-silent" if code in _CODES_WITH_OUTPUT and args["output"] == "-" else code, args


def _format_exit_code(code: int | None) -> str:
    """Format an exit code like a shell: a signal is shown as 128 plus its number, followed by its name."""
    if code is None or code >= 0:
        return "-" if code is None else str(code)
    with contextlib.suppress(ValueError):  # real-time signals have no name
        return f"{128 - code}, {signal.Signals(-code).name}"
    return str(128 - code)


def _mask(text: str) -> str:
    """Hide secrets. A text without any is returned as the same object, so that a nested message keeps its code."""
    safe = redact_secrets(text)
    return text if safe == text else safe
