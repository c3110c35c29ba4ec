"""Start, follow, resume and abandon a roll. hbctl and the TUI both use `RollSession`.

The client gives the plan to each node over a connection of its own, so every node has authorized the user itself. After
that, the client only watches: the roll goes on without it (`hbcore.admin.roll`).
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from functools import partial
from typing import TypeVar

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.roll_progress import RollProgress, describe_turn, describe_work, summarize_roll
from hbcore.api.client.changes import apply_and_follow, build_apply_params, generate_job_id
from hbcore.api.client.connection import ApiClient, connect
from hbcore.api.client.peer_sessions import list_ssh_routes, resolve_node_target
from hbcore.api.client.session import MANUAL_RETRY_CODES
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.roll import (
    REASON,
    AbandonRoll,
    DescribeRoll,
    JoinRoll,
    PreviewRoll,
    ResumeRoll,
    RollLogEntry,
    RollOptions,
    RollPlan,
    RollRecord,
    RollReport,
)
from hbcore.api.schema.base import Role
from hbcore.api.schema.changes import DraftResult, Hazard
from hbcore.api.schema.replication import ConfigFinding
from hbcore.api.schema.status import ClusterStatus
from hbcore.api.server.listener import default_socket_path
from hbcore.messages.coded_text import coded

POLL_INTERVAL_S = 0.5
IDLE_POLL_INTERVAL_S = 2.0  # for a node whose turn it is not
REPLY_TIMEOUT_S = 20.0  # a node that reboots may never close its connection
LOGIN_RETRY_S = 60.0  # repeated failed logins could lock the account
MAX_PARALLEL_CALLS = 8

T = TypeVar("T")
LogCallback = Callable[[str, RollLogEntry], object]  # receives a node's name, and an entry of its log


class RollChange(Struct, frozen=True):
    """A previewed start, resumption or end of a roll.

    Attributes:
        preview: What to show and to confirm.
        apply: Makes the change, with the user's comment as its argument. Raises ControlError on failure.
        plan: The roll's plan.
    """

    preview: DraftResult
    apply: Callable[[str], Coroutine[None, None, None]]
    plan: RollPlan


class _NodeLink:
    """The connection to one node, which is opened when it is needed, and what the node has last reported."""

    def __init__(
        self,
        routes: Sequence[ConnectionTarget],
        open_route: Callable[..., contextlib.AbstractAsyncContextManager[ApiClient]],
        may_log_in: bool,
        is_witness: bool,
        status: ClusterStatus,
    ) -> None:
        self.is_witness = is_witness
        self.report: RollReport | None = None
        self.error: ControlError | None = None
        self.asked_at = -float("inf")
        self.poll: asyncio.Task[None] | None = None
        self.log_position = DescribeRoll(offset=0)
        self._routes = list(routes)
        self._unverified_for: ClusterStatus | None = status  # later, the reboots have changed every incarnation
        self._open_route = open_route
        self._may_log_in = may_log_in
        self._stack = contextlib.AsyncExitStack()
        self._client: ApiClient | None = None
        self._lock = asyncio.Lock()

    async def get_client(self) -> ApiClient:
        """Connect by the first route that works. A host key that is not trusted must not be bypassed by another."""
        async with self._lock:
            if self._client is not None and self._client.is_connected:
                return self._client
            await self.close()
            errors = []
            for route in self._routes:
                try:
                    self._client = await self._stack.enter_async_context(
                        self._open_route(route, may_log_in=self._may_log_in, member_of=self._unverified_for)
                    )
                except ControlError as error:
                    await self.close()
                    if error.code.startswith("host-key-"):
                        raise
                    errors.append(error)
                else:
                    self._client.allow_witness = self.is_witness
                    self._routes, self._unverified_for = [route], None
                    self._may_log_in = False  # a prompt after a reboot would hold up the display
                    return self._client
            raise errors[0] if errors else ControlError("bad-target", target="")

    async def close(self) -> None:
        self._client = None
        await self._stack.aclose()


class RollSession:
    """Connections to all nodes of a cluster, and what they report about a roll. Call `close` afterward.

    Attributes:
        progress: The state of the current or latest roll, as of the last `refresh`; None if none is known.
        names: The display name of each group.
    """

    def __init__(
        self,
        status: ClusterStatus,
        entries: Mapping[str, ConnectionTarget],
        on_log: LogCallback,
        *,
        tool: str,
        role: Role | None = None,
        host_key_prompt: HostKeyPrompt | None = None,
        may_log_in: bool = False,
    ) -> None:
        """Create a session without connecting yet.

        Args:
            status: A status of the cluster.
            entries: The targets that the user has named, by node. The routes to other nodes follow from the first.
            on_log: Receives each entry of each node's log once.
            tool: As in `connect`.
            role: As in `connect`.
            host_key_prompt: As in `connect`.
            may_log_in: As in `connect`.
        """
        self.progress: RollProgress | None = None
        self._followed_id = ""  # of a roll that is under way; a node that skips it still reports an earlier one
        self.names = status.display_names
        self._cluster_name = status.display_name
        self._on_log = on_log
        self._entry_node = status.node
        self._evacuated = {  # the nodes that may be having their turn; Pacemaker records no reason
            item.subject
            for item in status.state_overrides
            if item.kind == "standby" and (status.is_pacemaker or item.reason.startswith(REASON))
        }
        open_route = partial(connect, tool=tool, role=role, host_key_prompt=host_key_prompt, direct=True)
        self._links = {
            node.name: _NodeLink(list_routes(status, entries, node.name), open_route, may_log_in, node.witness, status)
            for node in status.nodes
        }

    async def close(self) -> None:
        polls = [link.poll for link in self._links.values() if link.poll is not None]
        for poll in polls:
            poll.cancel()
        await asyncio.gather(*polls, return_exceptions=True)
        await asyncio.gather(*(link.close() for link in self._links.values()))

    # -- Progress ------------------------------------------------------------------------------------------------------

    @property
    def errors(self) -> dict[str, ControlError]:
        """Why each node that does not answer could not be asked."""
        return {node: link.error for node, link in self._links.items() if link.error is not None}

    @property
    def has_answer(self) -> bool:
        """True if a node answers. Otherwise `progress` is out of date."""
        return bool(self._collect_reports())

    @property
    def last_options(self) -> RollOptions | None:
        """The options of `progress` as a server has them. A witness must not choose the command of the next roll."""
        records = self._list_records(self.progress.record.id) if self.progress is not None else {}
        return next((item.plan.options for node, item in records.items() if not self._links[node].is_witness), None)

    def _list_records(self, roll_id: str) -> dict[str, RollRecord]:
        """Return the records of a roll, for the nodes that answer."""
        records = {node: link.report.record for node, link in self._links.items() if link.report is not None}
        return {node: record for node, record in records.items() if record is not None and record.id == roll_id}

    async def refresh(self, *, is_thorough: bool = False) -> None:
        """Update `progress`. Unless `is_thorough`, a node that is slow to answer is not waited for."""
        current = self.progress.current_node if self.progress is not None else ""
        if is_thorough:
            await self._await_polls(None)  # they may predate a change
        for node, link in self._links.items():
            interval_s = 0.0 if is_thorough or node == current else IDLE_POLL_INTERVAL_S
            if link.error is not None and link.error.code in MANUAL_RETRY_CODES:
                interval_s = LOGIN_RETRY_S
            if (link.poll is None or link.poll.done()) and time.monotonic() - link.asked_at >= interval_s:
                link.poll = asyncio.create_task(self._poll(node, link))
        await self._await_polls(None if is_thorough else POLL_INTERVAL_S)
        if reports := self._collect_reports():
            errors = {node: error.message for node, error in self.errors.items()}
            self.progress = progress = summarize_roll(reports, errors, self.names)
            self._followed_id = progress.record.id if progress is not None and progress.is_under_way else ""

    def _collect_reports(self) -> dict[str, RollReport]:
        """Return the reports of the nodes that answer. While a roll is followed, only its own nodes count."""
        reports = {node: link.report for node, link in self._links.items() if link.report is not None}
        own = {node: item for node, item in reports.items() if item.record and item.record.id == self._followed_id}
        return own if own or (self._followed_id and self.errors) else reports

    async def _await_polls(self, timeout_s: float | None) -> None:
        if polls := [link.poll for link in self._links.values() if link.poll is not None]:
            for poll in (await asyncio.wait(polls, timeout=timeout_s))[0]:
                poll.result()

    async def _poll(self, node: str, link: _NodeLink) -> None:
        try:
            client = await link.get_client()
            while True:
                report = await asyncio.wait_for(client.query(link.log_position), REPLY_TIMEOUT_S)
                if report.record is not None and report.record.node != node:
                    raise ControlError("tui-another-node", target=client.target_name, node=report.record.node)
                link.log_position = DescribeRoll(offset=report.offset, id=report.record.id if report.record else "")
                link.report, link.error = report, None
                for entry in report.log:
                    self._on_log(node, entry)
                if not report.has_more:
                    break
        except (ControlError, TimeoutError) as error:
            silence = ControlError("no-response", target=node, seconds=REPLY_TIMEOUT_S)
            link.report, link.error = None, error if isinstance(error, ControlError) else silence
            await link.close()
        link.asked_at = time.monotonic()

    def get_roll_id(self, node: str) -> str:
        """Return the roll to which the last log entries of a node belong."""
        return self._links[node].log_position.id

    async def require_progress(self) -> RollProgress | None:
        """Ask all nodes, and return `progress`. Raises ControlError if none answers."""
        await self.refresh(is_thorough=True)
        if not self.has_answer:
            raise self.errors.get(self._entry_node) or next(iter(self.errors.values()))
        return self.progress

    async def require_latest(self) -> RollProgress:
        """Like `require_progress`, but also raise ControlError if there is no roll, or there may be a later one.

        A node that a roll skips knows only of earlier ones. Their success must not be reported while the only node
        of the present roll is rebooting.
        """
        progress = await self.require_progress()
        if progress is None or progress.state == "done":
            for node in sorted(self._evacuated & self.errors.keys()):
                raise ControlError("roll-unreachable", node=node, error=self.errors[node])
        if progress is None:
            raise ControlError("roll-never")
        return progress

    # -- Changes -------------------------------------------------------------------------------------------------------

    async def fetch_plan(self, options: RollOptions) -> RollPlan:
        """Return the plan from a server that answers. Raises ControlError if the roll is refused.

        That node only resolves the names in the options. It must not be able to choose what the others run as root.
        """
        servers = (node for node, link in self._links.items() if not link.is_witness)
        node = min(servers, key=lambda node: (self._links[node].error is not None, node != self._entry_node))
        plan = await (await self._links[node].get_client()).query(PreviewRoll(options=options))
        return replace(plan, options=replace(options, skip=plan.options.skip, place=plan.options.place))

    async def plan_start(self, options: RollOptions) -> RollChange:
        """Preview a new roll, which every node must accept. Raises ControlError if it is refused."""
        options.require_no_password()  # before a node has seen it
        earlier = await self._require_no_roll()
        plan = await self.fetch_plan(options)
        for node, link in self._links.items():
            if link.is_witness and node in plan.order and options.has_secret:
                raise ControlError("roll-witness-sees-secret", node=node)
        roll_id = generate_job_id()
        replaces = earlier.record.id if earlier is not None else ""
        requests = {node: JoinRoll(id=roll_id, node=node, plan=plan, replaces=replaces) for node in plan.order}
        drafts = await self._draft(requests)

        async def apply(reason: str) -> None:
            if _get_essence(await self.fetch_plan(options)) != _get_essence(plan):
                raise ControlError("state-changed")
            await self._require_no_roll()  # one with other nodes may have begun since the preview
            self._followed_id = roll_id
            try:
                await self._apply(requests, drafts, reason)
            except ControlError:  # the first turn cannot have begun, so this only frees the nodes that have joined
                self._followed_id = ""
                await self._call_all(plan.order, partial(self._try_abandon, roll_id))
                raise

        return RollChange(self._build_preview(plan, drafts[plan.order[0]].command, plan.order), apply, plan)

    async def plan_resume(self) -> RollChange:
        """Preview the rest of a roll that has stopped. Raises ControlError unless every node can resume it."""
        progress = await self.require_progress()
        if progress is None or progress.is_over:
            raise ControlError("roll-none")
        plan = progress.record.plan
        attempt = 1 + max(record.attempt for record in self._list_records(progress.record.id).values())
        requests = dict.fromkeys(plan.order, ResumeRoll(id=progress.record.id, attempt=attempt))
        drafts = await self._draft(requests)
        remaining = [node.turn.node for node in progress.nodes if node.step != "done"]
        preview = self._build_preview(replace(plan, warnings=[]), drafts[plan.order[0]].command, remaining)
        return RollChange(preview, partial(self._apply, requests, drafts), plan)

    async def plan_abandon(self) -> RollChange:
        """Preview the end of a roll on each node that answers and does not know it to be over.

        A node that has missed the end raises an alarm when it returns, so this can be repeated for it.
        """
        progress = await self.require_progress()
        records = self._list_records(progress.record.id) if progress is not None else {}
        members = [node for node, record in records.items() if not record.is_over]
        if progress is None or not members:
            raise ControlError("roll-none")
        request = AbandonRoll(id=progress.record.id)
        requests = dict.fromkeys(members, request)
        steps = [make_message("roll-abandon-step"), *progress.leftovers]
        preview = DraftResult(command=request.format_command(), steps=steps)
        return RollChange(preview, partial(self._apply, requests, await self._draft(requests)), progress.record.plan)

    async def _require_no_roll(self) -> RollProgress | None:
        """Return the last roll, if any. Raises ControlError if it is unfinished."""
        earlier = await self.require_progress()
        if earlier is not None and not earlier.is_over:
            raise ControlError("roll-in-progress", node=earlier.current_node or earlier.record.node)
        return earlier

    def _build_preview(self, plan: RollPlan, command: str, nodes: Sequence[str]) -> DraftResult:
        steps = [describe_work(plan)]
        for number, turn in enumerate(plan.turns, 1):
            if turn.node in nodes:
                first, *others = describe_turn(turn, self.names)
                steps.append(make_message("roll-turn", number=number, node=turn.node, text=first.coded))
                indent = " " * len(f"{number}. {turn.node}")
                steps += (make_message("roll-turn-more", indent=indent, text=line.coded) for line in others)
        warnings = [
            ConfigFinding(severity="warning", code=message.code, text=message.coded, location=self._cluster_name)
            for message in plan.warnings
        ]
        return DraftResult(
            command=command,
            steps=steps,
            findings={"": warnings} if warnings else {},
            hazard=Hazard(message=make_message("roll-hazard"), name=self._cluster_name),
            cluster=self._cluster_name,
            display_names=self.names,
            details={"turns": [turn for turn in plan.turns if turn.node in nodes]},
        )

    async def _draft(self, requests: Mapping[str, ChangeRequest]) -> dict[str, DraftResult]:
        async def draft(node: str) -> DraftResult:
            if node not in self._links:
                raise ControlError("roll-node-absent", node=node)
            try:
                client = await self._links[node].get_client()
            except ControlError as error:
                raise ControlError(error.code, coded("roll-unreachable", node=node, error=error)) from None
            result = await client.draft_change(requests[node])
            if result.refusal is not None:
                raise ControlError.from_message(result.refusal)
            return result

        return dict(zip(requests, await self._call_all(requests, draft), strict=True))

    async def _apply(
        self, requests: Mapping[str, ChangeRequest], drafts: Mapping[str, DraftResult], reason: str
    ) -> None:
        """Send each node its request. The one whose turn it is comes last, so that it finds the others ready."""

        async def apply(node: str) -> None:
            params = build_apply_params(requests[node], drafts[node].base, reason=reason)
            result = await apply_and_follow(self._links[node].get_client, params, lambda message: None)
            if result.refusal is not None:
                raise ControlError.from_message(result.refusal)

        current = self.progress.current_node if self.progress is not None and not self.progress.is_over else ""
        last = current if current in requests else next(iter(requests))
        await self._call_all([node for node in requests if node != last], apply)
        await apply(last)
        await self.refresh(is_thorough=True)

    async def _try_abandon(self, roll_id: str, node: str) -> None:
        with contextlib.suppress(ControlError):
            requests = {node: AbandonRoll(id=roll_id)}
            await self._apply(requests, await self._draft(requests), "")

    @staticmethod
    async def _call_all(nodes: Iterable[str], call: Callable[[str], Awaitable[T]]) -> list[T]:
        """Return the result for each node. The first error is raised only after all calls have ended."""
        slots = asyncio.Semaphore(MAX_PARALLEL_CALLS)

        async def run(node: str) -> T:
            async with slots:
                return await call(node)

        tasks = [asyncio.ensure_future(run(node)) for node in nodes]
        await asyncio.gather(*tasks, return_exceptions=True)
        return [task.result() for task in tasks]


def list_routes(status: ClusterStatus, entries: Mapping[str, ConnectionTarget], node: str) -> list[ConnectionTarget]:
    """Return the targets that may lead to a node: the user's own, hbcored's tunnel, or else SSH."""
    entry_node, entry = next(iter(entries.items()))
    if node in entries:
        own = entries[node]
        # Pacemaker's backend would start an interpreter for each request, and needs a running cluster.
        return [replace(own, socket=None) if status.is_pacemaker and own.socket == default_socket_path() else own]
    if entry.is_local and not status.is_pacemaker:
        return [resolve_node_target(node, entry)]
    return [route for item in status.nodes if item.name == node for route in list_ssh_routes(item, entry, entry_node)]


def _get_essence(plan: RollPlan) -> object:
    """Return what the user's consent covers: the order and the groups, but not the downtimes."""
    return [
        (turn.node, turn.manual, turn.dependents, [(move.subject, move.to) for move in (*turn.moves, *turn.placed)])
        for turn in plan.turns
    ]
