"""The API backend of the daemon: answer client queries and pass commands to the engine.

An API `Action` becomes an engine `Command`, and the engine's plan becomes an `ActionPlan`. If the plan has changed
since a client previewed it, the action is refused, so that what runs is always what the user saw.
"""

from __future__ import annotations

import asyncio
import dataclasses
import time
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any, cast

import msgspec
from msgspec.structs import asdict, replace

from hbcore.agents.catalog import AgentCatalog
from hbcore.agents.output import OutputStore
from hbcore.api.action_commands import format_action
from hbcore.api.analysis.alarms import STATE_LOST
from hbcore.api.analysis.cluster_view import PeerStatus, merge_statuses
from hbcore.api.analysis.outages import add_measured_downtime
from hbcore.api.command_support import HBCORED, check_verb, list_verbs
from hbcore.api.errors import ControlError, make_message
from hbcore.api.plan_digest import add_digest, refuse_unless_confirmed
from hbcore.api.schema.actions import (
    NOT_JOINED,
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
    AgentsParams,
    JournalExcerpt,
    JournalParams,
    OperationOutput,
    OutputParams,
)
from hbcore.api.schema.base import ActorInfo, ApiStruct, EmptyPayload, Message, Operation
from hbcore.api.schema.events import ArchiveParams, ClusterEvent, HistoryParams, HistorySegment, RecoveryEventParams
from hbcore.api.schema.lvs import LvsDirector
from hbcore.api.schema.protocol import BackendCapabilities
from hbcore.api.schema.replication import ExpectChangeParams, ForecastParams
from hbcore.api.schema.status import Alarm, ClusterStatus, StatusForPeer
from hbcore.api.server.change_signal import ChangeSignal
from hbcore.api.undo_id import UndoRecord, decode_record, encode_record
from hbcore.daemon.api import switchover
from hbcore.daemon.api.agent_info import to_api_agent
from hbcore.daemon.api.config_worker import ConfigWorkerClient
from hbcore.daemon.api.joining import await_join
from hbcore.daemon.api.leader_commands import await_rivals
from hbcore.daemon.api.peer_clients import PeerClients
from hbcore.daemon.api.reasons import explain_awaited_proof
from hbcore.daemon.api.refusals import build_command, build_step_args, describe_refusal, explain_blocker
from hbcore.daemon.api.switchover import SwitchoverPlan
from hbcore.daemon.api.switchover_run import SwitchoverRunner
from hbcore.daemon.drivers.lvs import DirectorSupervisor
from hbcore.daemon.monitors.migration import MigrationMonitor
from hbcore.daemon.monitors.split_brain import SPLIT_BRAIN_CODE
from hbcore.engine.engine import Engine
from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.operator import config_forecast, planner
from hbcore.engine.operator.postconditions import Unmet
from hbcore.engine.operator.repetition import Repetition, find_repetition
from hbcore.group_options import GROUP_OPTIONS
from hbcore.history.event_log import ALARM_ACK_CODE, EventLog
from hbcore.history.journal import JournalReader
from hbcore.history.store import HistoryStore
from hbcore.host import clock
from hbcore.messages.coded_text import add_remedy, coded, split_first_sentence
from hbcore.messages.group_names import name_groups
from hbcore.messages.time_format import format_duration
from hbcore.model import events
from hbcore.model.commands import (
    CONSENT_LEVEL,
    PREVIEW_ONLY,
    Command,
    CommandPlan,
    CommandRefusedError,
    CommandVerb,
    PlanStep,
)
from hbcore.model.effects import LogEvent
from hbcore.model.override import CleanupOverride
from hbcore.service_profiles import list_log_files

if TYPE_CHECKING:
    from hbcore.daemon.drivers.drbd import DrbdDriver

LOST_PEER_TIMEOUT_S = 0.25  # for the status of a lost peer, which is usually off and would delay every answer
RECHECK_INTERVAL_S = 0.25  # for a condition that is met by the passing of time, without a step of the engine
MAX_PROMPT_WAITERS = 8  # up to this many waiting clients are woken by each step
CHECKS_PER_INTERVAL = 100  # more of them share this many checks in each RECHECK_INTERVAL_S
MAX_LINE_CHARS = 1000  # longer output lines are split, to stay below hbcore.api.sanitize.MAX_TEXT_BYTES
NODE_LOSS_VERBS = (CommandVerb.IF_OFF, CommandVerb.FENCE)
ACKNOWLEDGE = "acknowledge"  # an Action verb that bypasses the engine, because it changes nothing in the cluster
# These may take a group from its node, so their undo must know whether its failback was suspended there.
DISPLACING_VERBS = (CommandVerb.STANDBY, CommandVerb.TAKEOVER, CommandVerb.MOVE, CommandVerb.STOP)
CLEARING_VERBS = (CommandVerb.CLEANUP, CommandVerb.START)  # these may clear a group's failures, and their alarms
FAILBACK_VERBS = (CommandVerb.ONLINE, CommandVerb.UNPIN)  # these give groups a node to fail back to


ABILITIES = BackendCapabilities(
    engine=HBCORED,
    verbs=list_verbs(HBCORED),
    queries=["full-status", "output", "checks", "directors", "history"],
    options=[
        "prefer",
        "nodes",
        "name",
        "note",
        "starts-after",
        "runs-with",
        "prefers-apart",
        "check",
        *(option.name for option in GROUP_OPTIONS.values()),
    ],
)


class DaemonBackend:
    """The daemon's implementation of the interface in `hbcore.api.backend`.

    Accepted commands reach the engine through the `step` callback.
    """

    def __init__(
        self,
        engine: Engine,
        event_log: EventLog,
        build_status: Callable[..., ClusterStatus],
        step: Callable[[events.Event], None],
        outputs: OutputStore,
        catalog: AgentCatalog,
        peers: PeerClients,
        config_worker: ConfigWorkerClient,
        directors: DirectorSupervisor,
        history: HistoryStore,
        migration: MigrationMonitor | None = None,
        switchovers: SwitchoverRunner | None = None,
    ) -> None:
        self.drbd: DrbdDriver | None = None  # set once a group uses DRBD
        self.steps = ChangeSignal()  # the daemon announces each step of the engine
        self._migration = migration
        self._switchovers = switchovers
        self._directors = directors
        self._history = history
        self._engine = engine
        self._event_log = event_log
        self._build_status = build_status
        self._step = step
        self._outputs = outputs
        self._catalog = catalog
        self._peers = peers
        self._config_worker = config_worker
        self._last_ticket = int(time.time() * 1000)
        self._waiters = 0
        self._leader_commands = 0  # how many are being planned for execution; see `leader_commands`
        self._journal = JournalReader()
        self._repetitions: dict[int, Repetition] = {}  # by command ID

    @property
    def capabilities(self) -> BackendCapabilities:
        return ABILITIES

    def get_status(self) -> ClusterStatus:
        return self._build_status()

    def get_status_for_merging(self) -> StatusForPeer:
        is_commanding = self._leader_commands > 0 or self._is_switching_over
        return StatusForPeer(**asdict(self._build_status(for_merging=True)), is_commanding_leader=is_commanding)

    @property
    def _is_switching_over(self) -> bool:
        return self._switchovers is not None and self._switchovers.is_busy

    def get_events(self, since: float | None, limit: int, *, local_only: bool) -> list[ClusterEvent]:
        return self._event_log.query(since, limit, local_only=local_only)

    async def get_output(self, params: OutputParams, *, local_only: bool) -> list[OperationOutput]:
        remote = [] if local_only else await self._peers.fetch_output(params)
        return sorted([*self._get_local_output(params), *remote], key=lambda output: output.at)

    def _get_local_output(self, params: OutputParams) -> list[OperationOutput]:
        action = "status" if params.operation == "monitor" else params.operation  # the name that scripts know
        outputs = self._outputs.find(params.group, params.resource, action or "")
        return [
            OperationOutput(
                group=output.group,
                resource=output.resource,
                operation="monitor" if output.operation == "status" else cast(Operation, output.operation),
                event=output.event,
                outcome=output.outcome.value,
                exit_code=output.exit_code,
                detail=output.detail,
                at=output.finished_s,
                duration_ms=output.duration_ns / 1e6,
                lines=list(_split_lines(output.text)),
                node=self._engine.state.node_name,
            )
            for output in outputs
        ]

    async def get_journal(self, params: JournalParams) -> JournalExcerpt:
        state = self._engine.state
        if params.node not in ("", state.node_name):
            return await self._peers.fetch_journal(params)
        groups = [group for group in state.config.groups if group.name == params.group]
        if params.check:
            check = next((item for group in groups for item in group.checks if item.name == params.check), None)
            if check is None:
                raise ControlError("logs-no-check", check=params.check, group=params.group)
            unit, is_guess = await self._journal.find_checked_unit(check, groups[0], state.config.groups)
            excerpt = await self._journal.read(state.node_name, unit, list_log_files(unit), params)
            return replace(excerpt, is_guess=is_guess)
        resource = next((item for group in groups for item in group.resources if item.name == params.resource), None)
        if resource is None:
            raise ControlError("journal-no-resource", resource=params.resource, group=params.group)
        unit = await self._catalog.find_unit(resource)
        paths = list_log_files(f"ocf:{resource.kind}" if resource.agent == "ocf" else unit)
        return await self._journal.read(state.node_name, unit, paths, params)

    async def get_full_status(self) -> ClusterStatus:
        peers = await self._fetch_peer_statuses()
        return merge_statuses(self._build_status(), peers)

    async def _fetch_peer_statuses(self) -> list[PeerStatus]:
        state = self._engine.state
        live = state.live_peers(clock.now_ns())
        in_contact, cut_off = await asyncio.gather(
            self._peers.fetch_statuses(live),
            self._peers.fetch_statuses(state.peers.keys() - live, LOST_PEER_TIMEOUT_S),
        )
        return [*in_contact, *cut_off]

    async def get_directors(self, *, local_only: bool) -> list[LvsDirector]:
        local = [
            replace(director, node=self._engine.state.node_name) for director in await self._directors.fetch_statuses()
        ]
        return local if local_only else [*local, *await self._peers.fetch_directors()]

    async def get_history(self, params: HistoryParams) -> HistorySegment | msgspec.Raw:
        if params.node in ("", self._engine.state.node_name):
            return await self._history.read(params.at)
        return await self._peers.fetch_history(params)

    async def get_archive(self, params: ArchiveParams) -> msgspec.Raw:
        if params.node in ("", self._engine.state.node_name):
            return await self._history.read_archive(params)
        return await self._peers.fetch_archive(params)

    async def list_agents(self, params: AgentsParams) -> list[str]:
        return [] if params.fencing else await self._catalog.list_agents(params.kind or "")

    async def describe_agent(self, name: str) -> AgentDetails:
        return to_api_agent(name, await self._catalog.describe(name))

    async def plan_action(self, action: Action) -> ActionPlan:
        return (await self._plan(action))[1]

    async def _plan(self, action: Action) -> tuple[CommandPlan | SwitchoverPlan | Repetition | None, ActionPlan]:
        """Like `_make_plan`, but first fetch what the plan depends on outside the engine."""
        if not await await_join(self._engine, action):
            refusal = make_message(NOT_JOINED, node=self._engine.state.node_name)
            return None, replace(self._make_empty_plan(action), refusal=refusal)
        if self._migration is not None:
            await self._migration.refresh(action.verb)
            if action.verb != ACKNOWLEDGE and not self._migration.allows(action.verb):
                return None, replace(self._make_empty_plan(action), refusal=make_message("migration-in-progress"))
        held: set[str] = set()
        if action.verb in (*DISPLACING_VERBS, *FAILBACK_VERBS, CommandVerb.START):
            held = await self._fetch_held_groups(is_failback_new=action.verb in FAILBACK_VERBS)
        disk_alarms = await self._fetch_disk_alarms() if action.verb in DISPLACING_VERBS else []
        strays = await self._fetch_groups_with_stray_copies() if action.verb in CLEARING_VERBS else set()
        peer_failures = await self._fetch_peer_failures(action)
        view, has_rival = await self._fetch_patroni_view(action)
        plan, api_plan = self._make_plan(action, peer_failures, held, strays, view, has_rival=has_rival)
        starts = plan.expected if isinstance(plan, CommandPlan) else ()
        warnings = [
            Message(code=alarm.code, text=alarm.text, text_ref=alarm.text_ref)
            for alarm in disk_alarms
            if (alarm.subject, alarm.node) in starts
        ]
        return plan, replace(api_plan, warnings=[*api_plan.warnings, *warnings])

    async def _fetch_patroni_view(self, action: Action) -> tuple[ClusterStatus | None, bool]:
        """Return the merged view if the plan may depend on Patroni, and whether a peer's command goes first."""
        if self._concerns_leader(action):
            peers, has_rival = await await_rivals(self._engine.state, self._fetch_peer_statuses)
            return merge_statuses(self._build_status(), peers), has_rival
        if action.verb == CommandVerb.IF_OFF and any(group.patroni_check for group in self._engine.state.config.groups):
            return await self.get_full_status(), False
        return None, False

    def _concerns_leader(self, action: Action) -> bool:
        command = self._to_command(action) if action.verb in switchover.VERBS else None
        return isinstance(command, Command) and switchover.concerns_leader(self._engine.state, command)

    async def _fetch_disk_alarms(self) -> list[Alarm]:
        """Return the alarms of disks that are in use on a standby, where a start of their group would fail.

        Heartbeats only summarize alarms, so the peers that report a critical one are asked.
        """
        status = self._build_status(for_merging=True)
        suspects = {node.name for node in status.nodes if any(alarm.severity == "critical" for alarm in node.alarms)}
        statuses = [status, *(peer.status for peer in await self._peers.fetch_statuses(suspects))]
        return [alarm for item in statuses for alarm in item.alarms if alarm.code == "alarm-disk-in-use"]

    async def _fetch_groups_with_stray_copies(self) -> set[str]:
        """Return the groups for which this node, or a peer that reports any alarm, has the alarm of a stray copy."""
        status = self._build_status(for_merging=True)
        live = self._engine.state.live_peers(clock.now_ns())
        peers = await self._peers.fetch_statuses({node.name for node in status.nodes if node.alarms} & live)
        statuses = [status, *(peer.status for peer in peers)]
        return {alarm.subject for item in statuses for alarm in item.alarms if alarm.code == "alarm-stray-copy"}

    async def _fetch_held_groups(self, *, is_failback_new: bool) -> set[str]:
        """Return the groups whose automatic failback a peer has suspended. Only a possible holder is asked.

        With `is_failback_new`, a group counts even if it has no node to fail back to at present.
        """
        state = self._engine.state
        now_ns = clock.now_ns()
        live = state.live_peers(now_ns)
        holders = set()
        for name, group in state.groups.items():
            target = state.failback_node(group)
            can_fail_back = target in (state.node_name, *live) and not state.is_standby(target)
            if (can_fail_back or is_failback_new) and state.config.has_auto_failback(group.definition):
                holders |= {state.running_node(name, now_ns)} - {target}
        statuses = await self._peers.fetch_statuses(holders & live) if holders & live else []
        return {
            group.name
            for peer in statuses
            for group in peer.status.groups
            if group.node == peer.status.node and group.failback == "manual"
        }

    async def _fetch_peer_failures(self, action: Action) -> dict[str, bool]:
        """For a cleanup, return whether each peer that answers has a failure of the group; otherwise nothing."""
        command = self._to_command(action) if action.verb == CommandVerb.CLEANUP else None
        if not isinstance(command, Command):
            return {}
        peers = await self._peers.fetch_statuses(self._engine.state.live_peers(clock.now_ns()))
        return {peer.status.node: _needs_cleanup(peer.status, command.group) for peer in peers}

    def _make_plan(
        self,
        action: Action,
        peer_failures: Mapping[str, bool],
        held: Collection[str] = (),
        strays: Container[str] = (),
        patroni_view: ClusterStatus | None = None,
        *,
        has_rival: bool = False,
    ) -> tuple[CommandPlan | SwitchoverPlan | Repetition | None, ActionPlan]:
        """Return the engine's plan and its API form. The former is None if there is nothing to run or wait for."""
        if action.verb == ACKNOWLEDGE:
            return None, self._plan_acknowledgment(action)
        command = self._to_command(action)
        if isinstance(command, Message):
            return None, replace(self._make_empty_plan(action), refusal=command)
        state = self._engine.state
        now_ns = clock.now_ns()
        plan = planner.pin_in_place(state, self._engine.plan(now_ns, command, held), now_ns)
        is_busy = has_rival or self._is_switching_over
        revised = switchover.revise_plan(state, plan, patroni_view, now_ns, is_busy=is_busy)
        if isinstance(revised, SwitchoverPlan):
            return revised, self._to_api_plan(action, revised.preview, held)
        plan = planner.revise_cleanup(revised, peer_failures)
        if command.group in strays and plan.list_subjects(CleanupOverride):
            warning = ("cleanup-ends-alarm", (("group", command.group),))
            plan = replace(plan, warnings=(*plan.warnings, warning), level=CONSENT_LEVEL)
        if (repetition := find_repetition(state, plan, now_ns)) is not None:
            explanation = self._make_message(repetition.code, repetition.args)
            return repetition, replace(self._make_empty_plan(action), unchanged=explanation)
        preview_only = plan.refused or command.verb in PREVIEW_ONLY
        return None if preview_only else plan, self._to_api_plan(action, plan, held)

    def _plan_acknowledgment(self, action: Action) -> ActionPlan:
        """Plan an acknowledgment. That of a past split brain or a lost state ends its alarm for good."""
        code, _, group = action.alarm.partition(" ")
        if code not in (SPLIT_BRAIN_CODE, STATE_LOST):
            return self._make_empty_plan(action, level=1)
        state = self._engine.state
        if code == STATE_LOST and not state.overrides.is_lost:  # the operator could not see what that node lacks
            return replace(self._make_empty_plan(action), refusal=make_message("state-not-lost", node=state.node_name))
        hazard = "hazard-confirm-state" if code == STATE_LOST else "hazard-end-alarm"
        warning = self._make_message(hazard, [("group", group)])
        return add_digest(replace(self._make_empty_plan(action, level=CONSENT_LEVEL), warnings=[warning]))

    async def execute_action(self, action: Action, actor: ActorInfo) -> ActionResponse:
        """Plan an action and submit it to the engine, unless it is refused, stale or only a preview.

        This method must not await between planning and submission, so that the state cannot change.
        """
        if action.verb == ACKNOWLEDGE and action.alarm:
            api_plan = refuse_unless_confirmed(self._plan_acknowledgment(action), action)
            if api_plan.refusal is not None:
                return ActionResponse(accepted=False, plan=api_plan)
            alarm_texts = {f"{alarm.code} {alarm.subject}": alarm.coded for alarm in self._build_status().all_alarms}
            subject = (("subject", action.alarm.partition(" ")[2]),)
            text = alarm_texts.get(action.alarm) or self._make_message("alarm-conflicting-states", subject).coded
            args = (("alarm", split_first_sentence(text)[0]),)
            self._event_log.write(
                LogEvent(ALARM_ACK_CODE, args, about=action.alarm, actor=_to_engine_actor(action, actor))
            )
            if action.alarm.partition(" ")[0] == STATE_LOST:
                self._step(events.StateConfirmed())
            return ActionResponse(accepted=True, plan=api_plan)
        count = int(self._concerns_leader(action))
        self._leader_commands += count
        try:
            plan, api_plan = await self._plan(action)
        finally:  # no peer is answered between this and the submission
            self._leader_commands -= count
        if plan is None:
            refusal = api_plan.refusal or make_message("preview-only")
            return ActionResponse(accepted=False, plan=msgspec.structs.replace(api_plan, refusal=refusal))
        if isinstance(plan, Repetition):
            self._last_ticket += 1
            self._submit(self._last_ticket, _to_engine_actor(action, actor), plan)
            return ActionResponse(accepted=True, plan=api_plan, command_id=self._last_ticket)
        api_plan = refuse_unless_confirmed(api_plan, action)
        if api_plan.refusal is not None:
            return ActionResponse(accepted=False, plan=api_plan)
        self._last_ticket += 1
        self._submit(self._last_ticket, _to_engine_actor(action, actor), plan)
        return ActionResponse(accepted=True, plan=api_plan, command_id=self._last_ticket)

    def _submit(self, ticket: int, actor: events.Actor, plan: CommandPlan | SwitchoverPlan | Repetition) -> None:
        if isinstance(plan, CommandPlan):
            self._step(events.CommandReceived(ticket, plan, actor))
        elif isinstance(plan, Repetition):
            self._repetitions[ticket] = plan
            if len(self._repetitions) > planner.MAX_PENDING_COMMANDS:
                del self._repetitions[min(self._repetitions)]
        else:
            assert self._switchovers is not None, "a backend with a `patroni` check has one"
            self._switchovers.start(ticket, plan, actor, partial(self._submit, ticket, actor))

    async def wait_settled(self, command_id: int, timeout_s: float) -> SettleResult:
        """Wait until a submitted command has taken effect or has failed, for at most `timeout_s`."""
        self._waiters += 1
        try:
            return await self._wait_until_settled(command_id, time.monotonic() + timeout_s)
        finally:
            self._waiters -= 1

    async def _wait_until_settled(self, ticket: int, deadline: float) -> SettleResult:
        while True:
            result = self._get_result(ticket)
            remaining_s = deadline - time.monotonic()
            if result.done or remaining_s <= 0:
                return result
            if self._waiters > MAX_PROMPT_WAITERS:  # their checks must not delay the engine at each of its steps
                await asyncio.sleep(min(remaining_s, RECHECK_INTERVAL_S * self._waiters / CHECKS_PER_INTERVAL))
            else:
                await self.steps.wait(self.steps.count, min(remaining_s, RECHECK_INTERVAL_S))

    def _get_result(self, ticket: int) -> SettleResult:
        now_ns = clock.now_ns()
        progress = self._switchovers.progress.get(ticket) if self._switchovers else None
        if (command := self._engine.pending_commands.get(ticket)) is not None:
            done, ok, unmet = bool(command.finished_ns), bool(command.done_ns), command.unmet
            elapsed_ns = (command.finished_ns or now_ns) - command.started_ns
        elif (repetition := self._repetitions.get(ticket)) is not None:
            self._engine.state.extend_steady_state(now_ns)
            unmet = repetition.find_unmet(self._engine.state, now_ns)
            done, ok = not unmet or any(condition.final for condition in unmet), not unmet
            elapsed_ns = now_ns - repetition.conditions[0].started_ns
        elif progress is not None and not progress.done_ns:
            done, ok, unmet = progress.unmet.final, False, [progress.unmet]
            elapsed_ns = now_ns - progress.started_ns
        else:
            unknown = make_message("no-such-command-id", command_id=str(ticket))
            return SettleResult(done=True, ok=False, messages=[unknown])
        if progress is not None and progress.done_ns:
            elapsed_ns += progress.done_ns - progress.started_ns
        messages = [self._describe_unmet(condition, now_ns) for condition in unmet]
        return SettleResult(done=done, ok=ok, messages=messages, elapsed_ms=elapsed_ns / 1e6)

    def _describe_unmet(self, condition: Unmet, now_ns: int) -> Message:
        """Return why a command has not taken effect. A start that only an operator can unblock says so."""
        state = self._engine.state
        group = state.groups.get(dict(condition.args).get("group", ""))
        if condition.code == "not-started-yet" and group and (reason := explain_awaited_proof(state, group, now_ns)):
            args = (*condition.args, ("reason", add_remedy(reason)))
            return self._make_message("not-started-because", args)
        return self._make_message(condition.code, condition.args)

    async def request_exclusion(self, params: ExclusionParams) -> ExclusionAnswer:
        if self.drbd is None:
            return ExclusionAnswer(result="refused")
        result = await self.drbd.request_exclusion(params.resource, params.token)
        return msgspec.convert({"result": result.value if result else "pending"}, ExclusionAnswer)

    async def handle_config_request(self, method: str, params: ApiStruct) -> Any:
        if isinstance(params, ExpectChangeParams):
            if params.on_peers:
                await self._peers.expect_change()
            self._config_worker.expect_change(is_validated=params.on_peers)
            return EmptyPayload()
        if isinstance(params, ForecastParams):
            if params.admit_only:
                return self._forecast_config(params, ())
            return self._forecast_config(params, await self._fetch_held_groups(is_failback_new=False))
        if isinstance(params, RecoveryEventParams):
            self._log_recovery(params)
            return EmptyPayload()
        return await self._config_worker.call(method, params)

    def _log_recovery(self, params: RecoveryEventParams) -> None:
        args = (("group", params.group), ("discarded", params.discarded), ("kept", params.kept))
        actor = events.Actor(name=params.by, reason=params.reason)
        severity = "error" if params.stage == "failed" else "warning"
        self._event_log.write(LogEvent(f"split-brain-{params.stage}", args, severity, about=params.group, actor=actor))

    def _forecast_config(self, params: ForecastParams, held: Iterable[str]) -> list[PlannedEffect]:
        state = dataclasses.replace(self._engine.state, damped_on_peers=tuple(held))
        now_ns = clock.now_ns()
        try:
            proposed = msgspec.msgpack.decode(params.groups, type=config_forecast.ProposedGroups)
        except msgspec.DecodeError:
            proposed = None
        if proposed is None or not proposed.fits(state):
            raise ControlError("forecast-mismatch", node=state.node_name)
        state.extend_steady_state(now_ns)
        names = state.config.display_names | {group.name: group.display_name for group in proposed.groups}
        try:
            if params.admit_only:
                config_forecast.require_admission(state, proposed, now_ns)
                return []
            return self._to_api_effects(config_forecast.forecast_change(state, proposed, now_ns), names)
        except CommandRefusedError as refusal:
            message = describe_refusal(self._engine.state, refusal.code, refusal.message_args, now_ns)
            raise ControlError.from_message(message) from None

    # -- Conversion between API and engine types -----------------------------------------------------------------------

    def _to_command(self, action: Action) -> Command | Message:
        """Return the engine command for an action, or a message that explains why the action is invalid."""
        config = self._engine.state.config
        if refusal := check_verb(action.verb, HBCORED):
            return refusal
        command = build_command(action)
        try:
            restore = decode_record(action.undo_id).changes if action.undo_id else ()
        except ControlError as error:
            return error.message
        if command.verb is CommandVerb.UNDO:
            return Command(command.verb, restore=restore)
        if command.group not in self._engine.state.groups:  # it may be a display name
            active = (group.definition for group in self._engine.state.groups.values())  # includes removed groups
            ids = {group.display_name: group.name for group in (*active, *config.groups)}
            command = replace(command, group=ids.get(command.group, command.group))
        for node in (command.node, *command.also):
            if node and node not in config.nodes:
                return make_message("no-such-node", node=node, known=", ".join(config.nodes))
        if action.resource and (group := self._engine.state.groups.get(command.group)):
            known = [entry.resource.name for entry in group.lifecycle.resources]
            if action.resource not in known:
                return make_message(
                    "no-such-resource",
                    group=group.definition.display_name,
                    resource=action.resource,
                    known=", ".join(known),
                )
        return command

    def _make_empty_plan(self, action: Action, *, level: int = 0) -> ActionPlan:
        return ActionPlan(
            action=action.verb,
            command=format_action(action, self._engine.state.config.display_names),
            effects=[],
            warnings=[],
            refusal=None,
            level=level,
        )

    def _make_message(self, code: str, args: Iterable[tuple[str, str]]) -> Message:
        text = coded(code, **_format_args(code, args, self._engine.state.config.display_names))
        return Message(code=code, text=add_remedy(text))

    def _to_api_effects(
        self, steps: Iterable[PlanStep], names: Mapping[str, str], *, is_node_loss: bool = False, fenced: str = ""
    ) -> list[PlannedEffect]:
        """Convert the steps of a plan. `fenced` is the node that the command fences or confirms to be off."""
        state, now_ns = self._engine.state, clock.now_ns()
        effects = []
        for step in steps:
            args = _format_args(step.code, (("group", step.subject), *step.args), names)
            message = None
            is_awaiting_home = bool(fenced) and step.code == Blocker.HOME_ABSENT
            if is_awaiting_home and build_step_args(state, step.subject, "", now_ns)["home"] == fenced:
                # The advice for the present state would be to get the proof that this command gives.
                args["repair"] = coded("failover-move", group=args["group"], node=step.to or step.node)
            if step.code and step.kind == "blocked":
                text = explain_blocker(state, step.code, step.subject, args.get("node", ""), args, now_ns)
                message = Message(code=f"why-{step.code}", text=text)
            elif step.code:
                text = coded(step.code, **build_step_args(state, step.subject, args.get("node", ""), now_ns) | args)
                message = Message(code=step.code, text=add_remedy(text))
            effects.append(
                PlannedEffect(
                    kind=step.kind,
                    subject=step.subject,
                    group=step.group,
                    node=step.node or None,
                    to=step.to or None,
                    outage_ms=step.outage_ns / 1e6 if step.outage_ns >= 0 else None,
                    message=message,
                )
            )
        if all(effect.kind != "move" for effect in effects):
            return effects
        status = self._build_status(for_merging=True)  # a finished outage depends on no details of its group
        return add_measured_downtime(effects, self._event_log.list_all(), status, is_node_loss=is_node_loss)

    def _to_api_plan(self, action: Action, plan: CommandPlan, held: Container[str]) -> ActionPlan:
        names = self._engine.state.config.display_names
        if plan.refused:
            refusal = describe_refusal(self._engine.state, plan.refused, plan.refused_args, clock.now_ns())
            return replace(self._make_empty_plan(action), refusal=refusal)
        changes = planner.record_changes(self._engine.state, plan, clock.now_ns(), held)
        fenced = plan.command.node if plan.command.verb is CommandVerb.FENCE else ""
        is_node_loss = plan.command.verb in NODE_LOSS_VERBS
        api_plan = replace(
            self._make_empty_plan(action, level=plan.level),
            undo_id=encode_record(UndoRecord(changes)) if changes else "",
            effects=self._to_api_effects(plan.steps, names, is_node_loss=is_node_loss, fenced=fenced),
            warnings=[self._make_message(code, args) for code, args in plan.warnings],
        )
        if plan.fenced_home or plan.command.verb in (
            CommandVerb.FENCE,
            CommandVerb.FORCE_QUORUM,
            CommandVerb.DRBD_PROMOTE,
        ):
            # An operator who has seen that a node is off knows nothing about a later boot of it.
            return add_digest(api_plan, [peer.incarnation for peer in self._engine.state.peers.values()])
        down_groups = {name for name, group in self._engine.state.groups.items() if group.in_outage}
        return add_digest(api_plan, down_groups=down_groups)


def _to_engine_actor(action: Action, actor: ActorInfo) -> events.Actor:
    return events.Actor(
        actor.uid if actor.uid is not None else -1,
        actor.login if actor.login is not None else -1,
        actor.name,
        actor.ssh,
        actor.tool,
        action.reason or actor.reason,
    )


def _format_args(code: str, args: Iterable[tuple[str, str]], display_names: Mapping[str, str]) -> dict[str, str]:
    """Return the engine's message arguments with groups named for display, and `duration_s` as `duration`."""
    formatted = name_groups(code, args, display_names)
    if "duration_s" in formatted:
        formatted["duration"] = format_duration(int(formatted.pop("duration_s")))
    return formatted


def _split_lines(text: str) -> Iterator[str]:
    for line in text.split("\n") if text else ():
        for offset in range(0, max(1, len(line)), MAX_LINE_CHARS):
            yield line[offset : offset + MAX_LINE_CHARS]


def _needs_cleanup(status: ClusterStatus, name: str) -> bool:
    """True if a node has a failure of the group, or a wait for its failback that failures may have lengthened."""
    groups = [group for group in status.groups if group.name == name]
    return (
        any(alarm.subject == name for alarm in status.alarms)
        or any(resource.failcount for group in groups for resource in group.resources)
        or any(reason.code == "why-failback-waits" for group in groups for reason in group.reasons)
    )
