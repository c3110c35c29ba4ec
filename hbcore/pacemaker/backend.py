"""The `ClusterBackend` implementation for Pacemaker.

The backend caches the latest snapshot. While the cluster is idle, it only checks that the daemons respond; a background
crm_mon signals changes. While the cluster does not respond, nothing is published, so that clients show the age of their
last status.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import subprocess
import time
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Any

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from hbcore import python_argv
from hbcore.api.analysis.outages import add_measured_downtime
from hbcore.api.analysis.refusals import add_refusals
from hbcore.api.command_support import PACEMAKER, list_verbs
from hbcore.api.errors import ControlError, check_helper_reply, make_message
from hbcore.api.job_log import JobLogs
from hbcore.api.methods import REQUEST_METHODS
from hbcore.api.plan_digest import refuse_unless_confirmed
from hbcore.api.roll_status import read_roll_status
from hbcore.api.schema.actions import (
    UNDO_VERB,
    Action,
    ActionPlan,
    ActionResponse,
    ExclusionAnswer,
    ExclusionParams,
    PlannedEffect,
    SettleResult,
)
from hbcore.api.schema.agents import (
    AgentDetails,
    AgentParams,
    AgentsParams,
    JournalExcerpt,
    JournalParams,
    OperationOutput,
    OutputParams,
)
from hbcore.api.schema.base import ActorInfo, ApiStruct, Message
from hbcore.api.schema.changes import JobParams
from hbcore.api.schema.events import ArchiveParams, ClusterEvent, HistoryParams
from hbcore.api.schema.lvs import LvsDirector
from hbcore.api.schema.protocol import BackendCapabilities
from hbcore.api.schema.status import Alarm, ClusterStatus
from hbcore.api.server.server import ApiServer
from hbcore.api.tasks import run_until_first_done
from hbcore.api.undo_id import decode_record
from hbcore.history.event_log import EventLog
from hbcore.history.journal import JournalReader
from hbcore.history.store import HistoryStore
from hbcore.host.process.run import call_helper, kill_process
from hbcore.pacemaker import history, outcomes, pins, planner, postconditions, snapshot, stop_reasons, undo
from hbcore.pacemaker.cib import constraint_edit
from hbcore.pacemaker.cib.constraints import is_true
from hbcore.pacemaker.events import extract_events
from hbcore.pacemaker.group_status import get_resource_id, get_worst_state
from hbcore.pacemaker.planner import MAX_PATCH_ATTEMPTS, POLL_INTERVAL_S
from hbcore.pacemaker.postconditions import GROUP_CHANGE_VERB, ActionGoal
from hbcore.pacemaker.snapshot import PacemakerSnapshot
from hbcore.pacemaker.status import Observation, build_links, build_status
from hbcore.pacemaker.stop_reasons import strip_clone_suffix
from hbcore.paths import get_runtime_dir
from hbcore.service_profiles import list_log_files

# A background crm_mon redraws its screen on every change, which signals that a refresh is due. Since Pacemaker 3 it
# does so only on a terminal, so it runs on a pty. With an interval below 100 ms it would spin while Pacemaker is down.
# It coalesces changes that are less than two seconds apart.
WATCH_ARGV = ("setpriv", "--pdeathsig=TERM", "crm_mon", "--interval=100ms", "--exclude=all", "--include=times")
WATCH_ENV = {"TERM": "vt100", "LC_ALL": "C"}
FAST_POLL_WINDOW_S = 2.5  # how long to keep polling after a change
IDLE_INTERVAL_S = 1.0
LINK_POLL_INTERVAL_S = 2.0  # Corosync's links show a lost node seconds before Pacemaker does.
FENCE_POLL_INTERVAL_S = 60.0  # between queries for the nodes that the fence devices can fence
PROBE_INTERVAL_S = 10.0  # with tools.TIMEOUT_S, a hung daemon is noticed within health's MAX_STATUS_AGE_S
CLUSTER_LOST_AFTER_S = 5.0  # without a response
WATCH_RESTART_DELAY_S = 2.0
MAX_SUBMITTED_ACTIONS = 1000

MAX_REUSE_S = 0.1  # a snapshot or plan this new is as current as another would be by the time that it is complete
CONTROLLER_POLL_S = 0.04  # while the transition that follows a patch may be about to end
IDLE_POLLS_TO_SETTLE = 2  # consecutive idle polls after which an action counts as finished
REACTION_TIME_S = 3.0  # a cleanup or a transient attribute reaches the CIB only after its tool has returned
AGENT_TIMEOUT_S = 25.0  # below hbcore.api.client.connection.CONFIG_TIMEOUT_S
REQUEST_TIMEOUT_S = 170.0  # below hbcore.api.client.connection.REQUEST_TIMEOUT_S
RETRY_WINDOW_S = 8.0  # no retry after this, so that the last attempt ends within the client's PLAN_TIMEOUT_S

ABILITIES = BackendCapabilities(
    engine=PACEMAKER,
    verbs=list_verbs(PACEMAKER),
    queries=["fence-agents"],
    options=["prefer", "nodes", "name", "note", "clone", "meta", *constraint_edit.RELATIONS],
)


class SubmittedAction(Struct, frozen=True):
    """An accepted action, kept for `wait_settled`.

    Attributes:
        started_s: When it was accepted, on the monotonic clock.
        goal: What it must achieve.
        process: The process that executes it, if it is long-running.
        command: The Pacemaker command line, for error messages.
    """

    started_s: float
    goal: ActionGoal
    process: subprocess.Popen[bytes] | None = None
    command: str = ""

    @property
    def is_patch(self) -> bool:
        """True if the action only changed the CIB. The scheduler then knows all that remains to be done."""
        return not self.command


class _Preview(Struct, frozen=True):
    """The plan for an action, the state on which it rests, and the monotonic time at which it was complete."""

    action: Action
    before: Observation
    planned: planner.CrmCommandPlan
    completed_s: float


class PacemakerBackend:
    """The API backend for a Pacemaker cluster.

    Build it with `create` and keep it current with `watch`. It adds Pacemaker's records to `event_log`. Only the
    service has a `history_store`.
    """

    def __init__(
        self, state: PacemakerSnapshot, event_log: EventLog | None = None, history_store: HistoryStore | None = None
    ) -> None:
        self._event_log = event_log or EventLog("", None, lambda event: None)
        self._history_store = history_store
        self._event_keys: set[tuple[float, int, str]] = set()  # of the records in the latest snapshot
        self._alarms_since: dict[tuple[str, str], float] = {}  # by code and subject
        self._submitted: dict[int, SubmittedAction] = {}  # by command ID
        self._last_command_id = 0
        self._journal = JournalReader()
        self._unfinished_moves: set[int] = set()  # by command ID
        self._changed = asyncio.Event()
        self._epoch: str | None = None  # the CIB's configuration version
        self._snapshot_started_s = 0.0  # when the capture of the current snapshot began
        self._capture_started_s = time.monotonic()  # when the latest capture began
        self._corosync_read_s = self._capture_started_s
        self._capturing_requests = 0  # those in progress that capture the state by themselves
        self._first_snapshot_until_s = 0.0  # see `expect_request`
        self._preview: _Preview | None = None  # the latest one, until an action is executed
        self._next_fence_poll_s = 0.0
        self._unlisted_nodes: list[str] = []  # `stonith_admin --list` found no fence device for them
        self._service_alarms: Sequence[Alarm] = ()
        self._status: ClusterStatus
        self._apply_snapshot(state)

    @classmethod
    async def create(
        cls, event_log: EventLog | None = None, history_store: HistoryStore | None = None
    ) -> PacemakerBackend:
        """Create a backend from a new snapshot of the cluster.

        Raises:
            ControlError: The cluster state cannot be read, or one of Pacemaker's daemons does not respond.
        """
        probe = asyncio.create_task(snapshot.probe_daemons())
        try:
            state = await snapshot.capture()  # its error says more than that of the probe
            await probe
        finally:
            probe.cancel()
            await asyncio.gather(probe, return_exceptions=True)
        return cls(state, event_log, history_store)

    @property
    def snapshot(self) -> PacemakerSnapshot:
        """The snapshot on which the current status is based."""
        return self._snapshot

    def expect_request(self) -> None:
        """Let the next plan rest on the current snapshot if it is requested at once.

        Call this only if the snapshot was captured for the sole client, and thus after its command was given.
        """
        self._first_snapshot_until_s = time.monotonic() + MAX_REUSE_S

    def set_service_alarms(self, alarms: Sequence[Alarm]) -> None:
        """Replace the alarms that hbtui-pacemaker raises about itself. They appear with the next snapshot."""
        if [alarm.identity for alarm in alarms] != [alarm.identity for alarm in self._service_alarms]:
            self._service_alarms = alarms
            self._changed.set()

    # -- API requests --------------------------------------------------------------------------------------------------

    @property
    def capabilities(self) -> BackendCapabilities:
        return ABILITIES if self._history_store is None else replace(ABILITIES, queries=[*ABILITIES.queries, "history"])

    def uses_acls(self) -> bool:
        """True if Pacemaker's ACLs may be enabled. A service that acts as root for its clients would bypass them."""
        pairs = self._snapshot.cib.iterfind("configuration/crm_config/cluster_property_set/nvpair[@name='enable-acl']")
        return any(is_true(pair.get("value", "")) for pair in pairs)

    def get_status(self) -> ClusterStatus:
        return self._status

    def get_status_for_merging(self) -> ClusterStatus:
        return self.get_status()

    def get_events(self, since: float | None, limit: int, *, local_only: bool) -> list[ClusterEvent]:
        return self._event_log.query(since, limit)

    async def get_output(self, params: OutputParams, *, local_only: bool) -> list[OperationOutput]:
        return []  # Pacemaker keeps exit codes and reasons, but no agent output

    async def get_journal(self, params: JournalParams) -> JournalExcerpt:
        if params.node not in ("", self._status.node):
            raise ControlError("journal-other-node", node=params.node)
        resources = [item for group in self._status.groups if group.name == params.group for item in group.resources]
        resource = next((item for item in resources if get_resource_id(item) == params.resource), None)
        if resource is None:
            raise ControlError("journal-no-resource", resource=params.resource, group=params.group)
        agent_class, _, name = resource.agent.partition(":")
        unit = name if agent_class in ("systemd", "service", "lsb") else ""  # journalctl appends ".service"
        return await self._journal.read(self._status.node, unit, list_log_files(unit or resource.agent), params)

    async def get_full_status(self) -> ClusterStatus:
        return self.get_status()

    async def get_directors(self, *, local_only: bool) -> list[LvsDirector]:
        return []  # under Pacemaker, ldirectord is an ordinary resource agent

    async def get_history(self, params: HistoryParams) -> msgspec.Raw:
        return await self._get_history_store(params.node).read(params.at)

    async def get_archive(self, params: ArchiveParams) -> msgspec.Raw:
        return await self._get_history_store(params.node).read_archive(params)

    def _get_history_store(self, node: str) -> HistoryStore:
        if self._history_store is None:
            raise ControlError("pcmk-service-missing")
        if node not in ("", self._status.node):
            raise ControlError("pcmk-history-remote", node=node)
        return self._history_store

    async def list_agents(self, params: AgentsParams) -> list[str]:
        return msgspec.json.decode(await _call_worker("agents", params), type=list[str])

    async def describe_agent(self, name: str) -> AgentDetails:
        return msgspec.json.decode(await _call_worker("agent", AgentParams(name=name)), type=AgentDetails)

    async def handle_config_request(self, method: str, params: ApiStruct) -> Any:
        if isinstance(params, JobParams):
            return JobLogs(get_runtime_dir()).read(params.job_id, params.offset)
        if method not in REQUEST_METHODS:  # the others replicate the files of hbcored
            raise ControlError("command-unsupported", command=method)
        return await _call_worker(method, params)

    async def plan_action(self, action: Action) -> ActionPlan:
        preview = self._preview = await self._plan(action)
        return self._add_downtime(action, preview.planned.plan)

    async def _plan(self, action: Action) -> _Preview:
        with self._capturing():
            has_snapshot, self._first_snapshot_until_s = time.monotonic() < self._first_snapshot_until_s, 0.0
            if not has_snapshot:
                await self.refresh()
            before = self._observation
            return _Preview(action, before, await planner.plan_action(action, before), time.monotonic())

    def _take_preview(self, action: Action) -> _Preview | None:
        """Return the plan that a script has just requested for this action. One that a user has read is made again.

        Its patch holds only for the configuration from which it was made, so it cannot overwrite another change.
        """
        preview, self._preview = self._preview, None
        if preview is None or action.plan_digest is not None or time.monotonic() - preview.completed_s >= MAX_REUSE_S:
            return None
        return preview if replace(preview.action, max_level=action.max_level) == action else None

    @contextlib.contextmanager
    def _capturing(self) -> Iterator[None]:
        """Mark a request that keeps the status current, so that `_refresh_in_turn` leaves the CPU to it."""
        self._capturing_requests += 1
        try:
            yield
        finally:
            self._capturing_requests -= 1

    def _add_downtime(self, action: Action, plan: ActionPlan) -> ActionPlan:
        is_node_loss = action.verb in (planner.WHAT_IF_VERB, "fence")
        events = self._event_log.list_all()
        return replace(
            plan, effects=add_measured_downtime(plan.effects, events, self._status, is_node_loss=is_node_loss)
        )

    @property
    def _observation(self) -> Observation:
        return Observation(self._snapshot, self._operations, self._status)

    async def execute_action(self, action: Action, actor: ActorInfo) -> ActionResponse:
        """Plan the action again and execute it, unless the plan differs from the one that the client saw.

        If another program changes the configuration between planning and patching, the attempt is repeated, for up to
        `RETRY_WINDOW_S`.
        """
        process: subprocess.Popen[bytes] | None = None
        retry_until_s = time.monotonic() + RETRY_WINDOW_S
        for _ in range(MAX_PATCH_ATTEMPTS):
            preview = self._take_preview(action) or await self._plan(action)
            before, planned = preview.before, preview.planned
            plan = refuse_unless_confirmed(planned.plan, action)
            if plan.refusal is None and action.verb == planner.WHAT_IF_VERB:
                plan = replace(plan, refusal=make_message("preview-only"))
            if not plan.changed:
                break
            if planned.command.long_running:
                process = planner.spawn_command(planned.command)
                break
            with self._capturing():
                plan = replace(plan, refusal=await planner.execute_plan(planned))
            if plan.refusal is None or plan.refusal.code != "state-changed" or time.monotonic() > retry_until_s:
                break
        if plan.refusal is not None:
            return ActionResponse(accepted=False, plan=plan)
        goal = replace(postconditions.define_goal(action, before, plan.effects), moves=planned.moves)
        command_id = self._register_goal(goal, process, " ".join(planned.command.live_argv))
        if plan.changed and action.verb in (*pins.PINNING_VERBS, UNDO_VERB):
            self._unfinished_moves.add(command_id)
        return ActionResponse(accepted=True, plan=plan, command_id=command_id)

    def _register_goal(
        self, goal: ActionGoal, process: subprocess.Popen[bytes] | None = None, command: str = ""
    ) -> int:
        """Record an accepted action and return its command ID."""
        self._changed.set()
        self._preview = None  # one that was made meanwhile may predate this action
        for earlier in self._submitted.values():
            if earlier.process is not None:
                earlier.process.poll()  # reaps one that has outlasted its result
        self._last_command_id += 1
        self._submitted[self._last_command_id] = SubmittedAction(time.monotonic(), goal, process, command)
        self._submitted.pop(self._last_command_id - MAX_SUBMITTED_ACTIONS, None)
        self._unfinished_moves &= self._submitted.keys()
        return self._last_command_id

    async def wait_for_config_change(
        self, group: str, effects: Sequence[PlannedEffect], timeout_s: float, earlier: Iterable[history.OperationRecord]
    ) -> SettleResult:
        """Like `wait_settled`, for a change that has just been written to the CIB.

        Args:
            group: The group that was changed, or "" for a deletion or a setting.
            effects: Those of the preview. Whatever they start or move must run afterward.
            timeout_s: How long to wait.
            earlier: The operations on record before the change. A start may have failed before this backend existed.
        """
        goal = postconditions.define_goal(Action(verb=GROUP_CHANGE_VERB, group=group), self._observation, effects)
        goal = replace(goal, known_records=frozenset(earlier))
        if not group:  # the change may stop groups on purpose, and only its effects tell what to wait for
            planned = postconditions.list_planned_groups(self._observation, effects)
            goal = replace(goal, action=replace(goal.action, group=None if effects else ""), running=planned)
        result = await self.wait_settled(self._register_goal(goal), timeout_s)
        if not group or not result.done:
            return result
        status = self._observation.find_group(group)
        if status is not None and self._observation.is_unmanaged(status):
            deferred = make_message("pcmk-change-deferred", group=group)
            blocker = stop_reasons.find_cluster_blocker(self._snapshot)
            if blocker is not None and blocker.code == "pcmk-why-maintenance":  # the operator wants nothing started yet
                unmet = [
                    item for item in postconditions.find_unmet(goal, self._observation) if item.code != "pcmk-result"
                ]
                return replace(result, ok=not unmet, messages=[*unmet, blocker])
            result = replace(result, messages=[*result.messages, deferred])
        if result.ok and (blocked := [effect.subject for effect in effects if effect.kind == "blocked"]):
            failure = make_message("pcmk-result-blocked", names=", ".join(blocked))
            return replace(result, ok=False, messages=[failure, *result.messages])
        return result

    async def request_exclusion(self, params: ExclusionParams) -> ExclusionAnswer:
        return ExclusionAnswer(result="refused")  # Pacemaker has its own handler, crm-fence-peer.sh

    async def wait_settled(self, command_id: int, timeout_s: float) -> SettleResult:
        """Wait until the cluster has finished an action, and report whether it had the intended result.

        `crm_resource --wait` is not used, because it reports success for a group that could not start anywhere.
        """
        if (submitted := self._submitted.get(command_id)) is None:
            return SettleResult(
                done=True, ok=False, messages=[make_message("no-such-command-id", command_id=str(command_id))]
            )
        with self._capturing() if submitted.is_patch else contextlib.nullcontext():
            return await self._await_result(command_id, submitted, timeout_s)

    async def _await_result(self, command_id: int, submitted: SubmittedAction, timeout_s: float) -> SettleResult:
        action = submitted.goal.action
        deadline = time.monotonic() + timeout_s
        idle_polls, is_first = 0, True
        # An idle poll is confirmed even after the deadline. Otherwise, waits shorter than a poll would never succeed.
        while time.monotonic() <= deadline or 0 < idle_polls < IDLE_POLLS_TO_SETTLE:
            await self._await_next_poll(submitted, is_first=is_first)
            is_first = False
            # One idle poll is not enough: the cluster also looks idle between two steps of a transition.
            idle_polls = 0 if await self._poll_busy(submitted) else idle_polls + 1
            elapsed_s = time.monotonic() - submitted.started_s
            failures = _describe_command_failure(submitted) or postconditions.find_unmet(
                submitted.goal, self._observation
            )
            if idle_polls >= IDLE_POLLS_TO_SETTLE and (not failures or elapsed_s >= REACTION_TIME_S):
                break
            if idle_polls and not failures and submitted.is_patch and await self._is_controller_idle():
                break  # the DC has confirmed that this is no pause within a transition
        else:
            elapsed_ms = (time.monotonic() - submitted.started_s) * 1000
            return SettleResult(done=False, ok=False, messages=[make_message("pcmk-busy")], elapsed_ms=elapsed_ms)
        messages = outcomes.explain_result(submitted.goal, self._observation, failures)
        if command_id in self._unfinished_moves:
            self._unfinished_moves.remove(command_id)
            if action.verb == UNDO_VERB:
                changes = decode_record(action.undo_id).changes
                await planner.patch_cib(lambda cib: undo.end_returns(cib, changes))
            else:
                messages += await pins.finish_moves(submitted.goal.moves or [action], self._observation)
            await self.refresh(follows_patch=True)
        return SettleResult(done=True, ok=not failures, messages=messages, elapsed_ms=elapsed_s * 1000)

    async def _is_controller_idle(self) -> bool:
        return await snapshot.fetch_controller_state(self._snapshot) == snapshot.CONTROLLER_IDLE

    async def _await_next_poll(self, submitted: SubmittedAction, *, is_first: bool) -> None:
        """Wait for POLL_INTERVAL_S or, soon after a patch, only until the DC has finished its transition.

        Polling the whole state more often would not help, because the polls take the CPU from the transition. Most
        transitions end within IDLE_INTERVAL_S, so the first poll waits that long while the DC says that it is busy.
        """
        now_s = time.monotonic()
        if submitted.is_patch and now_s - submitted.started_s < FAST_POLL_WINDOW_S:
            state = ""
            while time.monotonic() < now_s + (IDLE_INTERVAL_S if state and is_first else POLL_INTERVAL_S):
                await asyncio.sleep(CONTROLLER_POLL_S)
                if (state := await snapshot.fetch_controller_state(self._snapshot)) == snapshot.CONTROLLER_IDLE:
                    return
        elif not is_first:
            await asyncio.sleep(POLL_INTERVAL_S)

    async def _poll_busy(self, submitted: SubmittedAction) -> bool:
        """Refresh the status and return whether the action is still in progress.

        It is in progress while its process runs, the scheduler has a runnable action for it, or an affected group is
        starting, stopping or waiting for its agent to choose a primary. The scheduler does not list operations that
        have already begun.
        """
        goal = submitted.goal
        is_running = submitted.process is not None and submitted.process.poll() is None
        if is_running and goal.action.verb != "group-restart":
            return True
        _, actions = await planner.run_scheduler("--live-check")
        await self.refresh(follows_patch=submitted.is_patch)
        if is_running and not outcomes.has_restart_failed(goal, self._observation):
            return True
        group_by_resource = planner.map_resources_to_groups(self._status)
        active = {
            group_by_resource.get(strip_clone_suffix(action.get("resource", "")))
            for action in actions or ()
            if action.get("blocked") != "true"
        }
        active |= {
            group.name
            for group in self._status.groups
            if get_worst_state(group) in ("starting", "stopping")
            or postconditions.is_awaiting_promotion_score(group, self._status.at)
        }
        return bool(active if goal.action.group is None else active & {goal.action.group, *goal.running})

    # -- Watching the cluster ------------------------------------------------------------------------------------------

    async def watch(self, server: ApiServer) -> ControlError:
        """Publish the status to `server` until the cluster stops responding, and return the last error."""
        error = await run_until_first_done(self._poll(server), self._probe_daemons())
        if isinstance(error, ControlError):
            return error
        raise error or AssertionError("the loops end only with an error")

    async def _probe_daemons(self) -> None:
        while True:
            await asyncio.sleep(PROBE_INTERVAL_S)
            if not await snapshot.probe_daemons():
                self._changed.set()

    async def _poll(self, server: ApiServer) -> None:
        """Keep the status current. Raises ControlError if that has failed for `CLUSTER_LOST_AFTER_S`.

        The full state is polled after each change for `FAST_POLL_WINDOW_S`, and while operations are pending. Otherwise
        only the links and fence devices are polled.
        """
        watcher = asyncio.create_task(self._run_crm_mon())
        fast_poll_until_s = 0.0
        next_link_poll_s = 0.0
        try:
            while True:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(
                        POLL_INTERVAL_S if time.monotonic() < fast_poll_until_s else IDLE_INTERVAL_S
                    ):
                        await self._changed.wait()
                    self._changed.clear()
                    fast_poll_until_s = time.monotonic() + FAST_POLL_WINDOW_S
                try:
                    if time.monotonic() < fast_poll_until_s or self._status.pending:
                        await self._refresh_in_turn()
                    elif time.monotonic() > next_link_poll_s:
                        next_link_poll_s = time.monotonic() + LINK_POLL_INTERVAL_S
                        await self._poll_links_and_fencing()
                    else:
                        self._mark_fresh()  # crm_mon would have signaled a change
                except ControlError:
                    if time.monotonic() - self._refreshed_s > CLUSTER_LOST_AFTER_S:
                        raise
                    await asyncio.sleep(POLL_INTERVAL_S)
                    fast_poll_until_s = time.monotonic() + FAST_POLL_WINDOW_S
                    continue
                server.publish_status(self._status)
                server.changes.announce()
        finally:
            watcher.cancel()

    async def _refresh_in_turn(self) -> None:
        """Refresh the status, but no sooner than POLL_INTERVAL_S after the last capture began.

        A request captures the state too. If one does so meanwhile, its snapshot is recent enough. While one is in
        progress, the interval is IDLE_INTERVAL_S. That is well within FAST_POLL_WINDOW_S, so no change is missed.
        """
        requested_s = time.monotonic()
        await asyncio.sleep(self._capture_started_s + POLL_INTERVAL_S - requested_s)
        is_left_to_request = self._capturing_requests and time.monotonic() - self._capture_started_s < IDLE_INTERVAL_S
        if self._capture_started_s < requested_s and not is_left_to_request:
            await self.refresh()

    async def _run_crm_mon(self) -> None:
        """Keep crm_mon running in the background, because its output signals that the cluster has changed.

        crm_mon is restarted if it exits. While Pacemaker is down, it waits and reconnects by itself.
        """
        loop = asyncio.get_running_loop()
        while True:
            master_fd, slave_fd = os.openpty()
            process = None
            try:
                process = await asyncio.create_subprocess_exec(
                    *WATCH_ARGV, stdin=slave_fd, stdout=slave_fd, stderr=slave_fd, env={**os.environ, **WATCH_ENV}
                )
                loop.add_reader(master_fd, self._on_crm_mon_output, master_fd)
                await process.wait()
            finally:
                loop.remove_reader(master_fd)
                os.close(master_fd)
                os.close(slave_fd)
                if process is not None:
                    kill_process(process)
                    await process.wait()
            await asyncio.sleep(WATCH_RESTART_DELAY_S)

    def _on_crm_mon_output(self, fd: int) -> None:
        os.read(fd, 1 << 16)
        self._changed.set()

    async def _poll_links_and_fencing(self) -> None:
        if time.monotonic() > self._next_fence_poll_s and self._status.protection.level != "none":
            self._next_fence_poll_s = time.monotonic() + FENCE_POLL_INTERVAL_S
            previous = self._unlisted_nodes
            self._unlisted_nodes = [
                node.name for node in self._status.nodes if not await planner.list_fence_devices(node.name)
            ]
            if self._unlisted_nodes != previous:
                await self.refresh()
        link_stats = await snapshot.fetch_link_stats()
        names = {node.get("id", ""): node.get("name", "") for node in self._snapshot.mon.iterfind("nodes/node")}
        link_states = list(build_links({**self._snapshot.corosync, **link_stats}, names))
        if [link.state for link in link_states] != [link.state for link in self._status.links]:
            self._changed.set()  # the alarms depend on them
        self._status = replace(self._status, links=link_states)
        self._mark_fresh()

    def _mark_fresh(self) -> None:
        self._status = replace(self._status, at=time.time())
        self._refreshed_s = time.monotonic()

    async def refresh(self, *, follows_patch: bool = False) -> None:
        """Capture a snapshot and update the status and events.

        Of two concurrent refreshes, the one that started later wins, whichever finishes first. A patch of the CIB does
        not affect Corosync, so a refresh that `follows_patch` reads that only as often as an idle backend does.
        """
        started_s = self._capture_started_s = time.monotonic()
        is_recent = follows_patch and started_s - self._corosync_read_s < LINK_POLL_INTERVAL_S
        state = await snapshot.capture(self._snapshot if is_recent else None)
        if started_s >= self._snapshot_started_s:
            if state.corosync is not self._snapshot.corosync:
                self._corosync_read_s = started_s
            self._snapshot_started_s = started_s
            self._apply_snapshot(state)

    def _apply_snapshot(self, state: PacemakerSnapshot) -> None:
        self._snapshot = state
        self._refreshed_s = time.monotonic()
        self._operations = history.parse_operations(state.cib)
        if state.cib.get("epoch") != self._epoch:
            self._epoch = state.cib.get("epoch")
            self._next_fence_poll_s = 0.0
        status = build_status(state, self._operations, time.time(), self._unlisted_nodes)
        # Pacemaker does not record when most problems began, so an alarm keeps the time at which it was first seen.
        alarms = [replace(a, since=self._alarms_since.get((a.code, a.subject), a.since)) for a in status.alarms]
        self._alarms_since = {(alarm.code, alarm.subject): alarm.since for alarm in alarms}
        self._status = replace(status, alarms=[*alarms, *self._service_alarms], roll=read_roll_status())
        self._status = add_refusals(self._status, partial(planner.find_refusal, now=self._observation))
        events = extract_events(state, self._operations, status.groups)
        recorded = {(event.at, event.id, event.node): event for event in events}
        for key in sorted(recorded.keys() - self._event_keys):
            self._event_log.add_peer_event(recorded[key])
        self._event_keys = set(recorded)


def _describe_command_failure(submitted: SubmittedAction) -> list[Message]:
    """Return a message if the action's process exited with an error."""
    if submitted.process is None or not submitted.process.returncode:
        return []
    action = submitted.goal.action
    code = "pcmk-not-fenced" if action.verb == "fence" else "pcmk-command-failed"
    return [make_message(code, node=action.node or "", command=submitted.command, exit=submitted.process.returncode)]


async def _call_worker(method: str, params: ApiStruct) -> msgspec.Raw:
    """Run a slow request in a helper process and return its JSON reply.

    Raises:
        ControlError: The helper reported an error or timed out.
    """
    argv = python_argv("hbcore.admin.serve", "pacemaker", method)
    timeout_s = REQUEST_TIMEOUT_S if method in REQUEST_METHODS else AGENT_TIMEOUT_S
    try:
        return check_helper_reply(
            await call_helper(argv, msgspec.json.encode(params), timeout_s, keep_running=method == "apply")
        )
    except TimeoutError:
        raise ControlError("config-request-timeout", seconds=f"{timeout_s:g}") from None
