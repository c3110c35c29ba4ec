"""Provisioning for a client with an event loop. This is the only module of `hbcore.admin` that the TUI may import.

The code behind `hbctl cluster setup`, `node add` and `config import` blocks, so a `ProvisionSession` runs it in a
thread. Progress and host key prompts are delivered on the caller's event loop, and nothing uses the terminal. See
docs/design/administration.md#requests.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import queue
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TypeVar

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin import new_config
from hbcore.admin.channel import AdminChannel, open_channel
from hbcore.admin.dispatch import ProgressCallback
from hbcore.admin.keepalived.importer import ImportResult, import_keepalived
from hbcore.admin.keepalived.sources import fetch_files, parse_sources
from hbcore.admin.provision import migration
from hbcore.admin.provision.checklist import CheckIssue, Checklist, CheckState, build_checklist
from hbcore.admin.provision.hosts import Host, check_compatible, inspect_host, is_local_root
from hbcore.admin.provision.new_node import plan_new_node
from hbcore.admin.provision.plan import WAIT_TIMEOUT_S, ProvisionOutcome, ProvisionPlan, ProvisionStep, preview
from hbcore.admin.provision.setup import SetupOptions, plan_setup
from hbcore.api.client.target import ConnectionTarget, parse_host, parse_target
from hbcore.api.client.transport import HostKeyPrompt, UnknownHostKey
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.requests.fence import AddFenceDevice
from hbcore.api.requests.nodes import AddNode, ReplaceNode
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.config.parsers.hbcore_yaml import parse_cluster_name
from hbcore.messages import format_message

__all__ = [
    "CheckState",
    "CheckedPlan",
    "Checklist",
    "ImportResult",
    "ProvisionOutcome",
    "ProvisionSession",
    "SetupOptions",
    "find_name_error",
    "select_local_daemon",
]

T = TypeVar("T")


class CheckedPlan(Struct, frozen=True):
    """The result of inspecting the hosts.

    Attributes:
        checklist: The results of the checks.
        plan: What remains to be done; None if a check failed.
        is_resumed: A host already has the requested cluster's configuration.
        holders: After an import, the nodes on which keepalived has virtual IPs.
    """

    checklist: Checklist
    plan: ProvisionPlan | None = None
    is_resumed: bool = False
    holders: Sequence[str] = ()


def find_name_error(name: str) -> str | None:
    """Return why a cluster cannot have this name, or None."""
    return None if parse_cluster_name(name) == name else format_message("cluster-name-bad")


def select_local_daemon(target: str) -> str:
    """Return "" for an SSH target that is this machine and needs no SSH; otherwise return the target."""
    return "" if not target or is_local_root(parse_host(target)) else target


class _CancelableChannel:
    """A channel that calls `check` before each request, which raises ControlError once the caller has left."""

    def __init__(self, channel: AdminChannel, check: Callable[[], None]) -> None:
        self._channel = channel
        self._check = check

    def query(self, request: QueryRequest[T]) -> T:
        self._check()
        return self._channel.query(request)

    def preview(self, request: ChangeRequest) -> DraftResult:
        self._check()
        return self._channel.preview(request)

    def apply(
        self, request: ChangeRequest, base: str, on_progress: ProgressCallback, *, reason: str = "", wait: bool = True
    ) -> ApplyResult:
        self._check()
        return self._channel.apply(request, base, on_progress, reason=reason, wait=wait)


class ProvisionSession:
    """Connections to the hosts, and the thread that uses them. Create it on the event loop, and `close` it afterwards.

    Every coroutine may raise ControlError. If one is canceled, the request in progress completes on its host, and no
    further one is sent. Planning again finds the steps that remain.
    """

    def __init__(self, host_key_prompt: HostKeyPrompt, on_progress: ProgressCallback) -> None:
        self._loop = asyncio.get_running_loop()
        self._context = contextvars.copy_context()
        self._host_key_prompt = host_key_prompt
        self._on_progress = on_progress
        self._jobs: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._canceled = threading.Event()  # that of the running job
        self._channels: dict[ConnectionTarget, AdminChannel] = {}
        self._open_channels = contextlib.ExitStack()
        threading.Thread(target=self._work, daemon=True, name="provision").start()  # exiting must not wait for it

    def close(self) -> None:
        """Close the connections in the background."""
        self._canceled.set()
        self._jobs.put(None)

    # -- Planning, which changes nothing -------------------------------------------------------------------------------

    async def check_cluster(self, options: SetupOptions) -> CheckedPlan:
        """Plan `hbctl cluster setup` for a cluster without a group."""

        def build(hosts: list[Host]) -> CheckedPlan:
            plan = plan_setup(options, self._open_host, contextlib.ExitStack(), self._report)
            plan = replace(plan, findings=[f for f in plan.findings if f.code != "no-group"])  # it is asked for later
            return replace(_summarize(plan, plan.nodes, ["address", "services"]), is_resumed=not plan.is_new_cluster)

        return await self._call(lambda: self._check_access([*options.servers, *options.witnesses], build))

    async def check_new_node(
        self, cluster: str, target: str, request: AddNode | ReplaceNode, *, overwrite: bool
    ) -> CheckedPlan:
        """Plan `hbctl node add` or `node replace` for the SSH `target`. `cluster` is the target of a running node."""

        def build(hosts: list[Host]) -> CheckedPlan:
            member = self._connect(parse_target(cluster))
            plan = plan_new_node(request, member, hosts[0].channel, self._report, overwrite=overwrite)
            return _summarize(plan, [hosts[0].node], ["address"])

        return await self._call(lambda: self._check_access([target], build))

    async def check_restart(self, target: str) -> CheckedPlan:
        """Plan the start of hbcored on the SSH `target`, or on this host if it is ""."""

        def build(hosts: list[Host]) -> CheckedPlan:
            plan = migration.plan_restart(hosts[0])
            return _summarize(plan, plan.nodes, ["names", "address"])

        return await self._call(lambda: self._check_access([target], build))

    async def check_installation(self, targets: Sequence[str], result: ImportResult) -> CheckedPlan:
        """Plan the installation of an imported configuration, without starting it."""

        def build(hosts: list[Host]) -> CheckedPlan:
            self._report(make_message("setup-checking"))
            plan, holders = migration.plan_installation(hosts, result.texts)
            return replace(_summarize(plan, plan.nodes, ["managers", "address", "services"]), holders=holders)

        return await self._call(lambda: self._check_access(targets, build))

    async def import_files(self, sources: Sequence[str], peer: str | None = None) -> ImportResult:
        """Translate keepalived.conf files, given as for `hbctl config import`."""

        def translate() -> ImportResult:
            paths, twin = parse_sources(sources, peer, None)
            return import_keepalived(fetch_files(paths, self._open_host), twin)

        return await self._call(translate)

    async def import_hosts(self, targets: Sequence[str], path: str) -> ImportResult:
        """Translate the keepalived.conf at `path` on each SSH target."""

        def translate() -> ImportResult:
            hosts = [self._inspect(target) for target in targets]
            check_compatible(hosts)
            paths = {host.node: f"{target}:{path}" for host, target in zip(hosts, targets, strict=True)}
            return import_keepalived(fetch_files(paths, self._open_host))

        return await self._call(translate)

    # -- Changes -------------------------------------------------------------------------------------------------------

    async def write_import(self, directory: Path, result: ImportResult) -> None:
        """Write an imported configuration to a directory on this machine. No file is overwritten."""

        def write() -> None:
            with new_config.create_files(directory, result.texts):
                pass

        await self._call(write)

    async def run(self, plan: ProvisionPlan, on_step: Callable[[int], object]) -> ProvisionOutcome:
        """Run a plan and verify its result. `on_step` gets each step's index, and their number for the verification."""

        def execute() -> ProvisionOutcome:
            plan.run_steps(lambda index: self._call_on_loop(on_step, index), self._report)
            self._call_on_loop(on_step, len(plan.steps))
            return plan.verify(self._report, WAIT_TIMEOUT_S)

        return await self._call(execute)

    async def extend(self, target: str, request: ChangeRequest, outcome: ProvisionOutcome) -> ProvisionOutcome:
        """Apply a further change through an SSH target of the cluster that now runs, and return the new outcome."""

        def apply() -> ProvisionOutcome:
            host = self._inspect(target)
            draft = preview(host.node, host.channel, request)
            messages = []
            if errors := [f for found in draft.findings.values() for f in found if f.severity == "error"]:
                raise ControlError(errors[0].code, errors[0].coded)
            if draft.changed:
                messages = ProvisionStep(host.node, host.channel, request, draft.base, []).run(self._report)
            messages = [message for message in messages if message.code not in ("review-written", "review-loaded")]
            fixed = make_message("node-not-fenced", node=request.node) if isinstance(request, AddFenceDevice) else None
            missing = [message for message in outcome.missing if message != fixed]
            return ProvisionOutcome(outcome.joined, [*outcome.messages, *messages], missing)

        return await self._call(apply)

    # -- The thread ----------------------------------------------------------------------------------------------------

    async def _call(self, function: Callable[[], T]) -> T:
        result: concurrent.futures.Future[T] = concurrent.futures.Future()
        canceled = threading.Event()

        def job() -> None:
            self._canceled = canceled
            if result.set_running_or_notify_cancel():
                try:
                    result.set_result(function())
                except Exception as error:  # any failure must reach the caller, or it would wait forever
                    result.set_exception(ControlError.from_os_error(error) if isinstance(error, OSError) else error)

        self._jobs.put(job)
        try:
            return await asyncio.wrap_future(result)
        finally:
            canceled.set()

    def _work(self) -> None:
        with self._open_channels:
            while (job := self._jobs.get()) is not None:
                job()

    def _check_canceled(self) -> None:
        if self._canceled.is_set():
            raise ControlError("action-no-changes")

    def _call_on_loop(self, callback: Callable[[T], object], value: T) -> None:
        canceled = self._canceled
        with contextlib.suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(lambda: canceled.is_set() or callback(value), context=self._context)

    def _report(self, message: Message) -> None:
        self._call_on_loop(self._on_progress, message)

    async def _prompt_host_key(self, key: UnknownHostKey) -> str:
        async def ask() -> str:
            return await self._host_key_prompt(key)

        if self._canceled.is_set():
            return "abort"
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(ask(), self._loop))

    def _connect(self, target: ConnectionTarget) -> AdminChannel:
        self._check_canceled()
        if target not in self._channels:
            channel = self._open_channels.enter_context(open_channel(target, host_key_prompt=self._prompt_host_key))
            self._channels[target] = _CancelableChannel(channel, self._check_canceled)
        return self._channels[target]

    def _open_host(self, text: str) -> contextlib.nullcontext[AdminChannel]:
        # Unlike hbctl, this process has threads and must not fork a job, so even this host is served by a child.
        target = parse_host(text) if select_local_daemon(text) else ConnectionTarget()
        return contextlib.nullcontext(self._connect(target))

    def _inspect(self, target: str) -> Host:
        self._report(make_message("setup-connecting", host=target or "localhost"))
        with self._open_host(target) as channel:
            return inspect_host(channel)

    def _check_access(self, targets: Sequence[str], build: Callable[[list[Host]], CheckedPlan]) -> CheckedPlan:
        """Return the result of `build` for the hosts, or else the error of every host that cannot be used."""
        names = [parse_host(target).host if target else "localhost" for target in targets]
        hosts = []
        issues = []
        for name, target in zip(names, targets, strict=True):
            try:
                hosts.append(self._inspect(target))
            except ControlError as error:
                issues.append(CheckIssue("access", name, "error", error.code, error.text))
        return CheckedPlan(Checklist(names, ["access"], issues)) if issues else build(hosts)


def _summarize(plan: ProvisionPlan, nodes: Sequence[str], skipped: Sequence[str]) -> CheckedPlan:
    return CheckedPlan(build_checklist(nodes, plan.findings, plan.steps, skipped), None if plan.has_errors else plan)
