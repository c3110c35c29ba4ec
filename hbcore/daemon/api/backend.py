"""The control server's backend: questions and orders of the windows, put to the engine.

Owns the way from an Action to an Order and from the engine's plan to the API's. Invariant: what is shown as a plan is
what runs; a plan made from an older generation is refused. Must not know sockets or roles.
"""

from __future__ import annotations

import asyncio
import shlex
import time
from collections.abc import Callable, Iterator
from typing import Any

import msgspec
from msgspec.structs import replace

from hbcore.agents.catalog import AgentCatalog
from hbcore.agents.output import OutputStore
from hbcore.api import schema
from hbcore.api.errors import make_message
from hbcore.api.schema import Action, ActionResponse, ActorInfo, ClusterEvent, ClusterStatus, Message, SettleResult
from hbcore.daemon.api.agent_info import described
from hbcore.daemon.api.config_worker import ConfigFiles
from hbcore.daemon.api.peer_clients import OtherNodes
from hbcore.daemon.api.status import group_message_args
from hbcore.daemon.drivers.lvs import Directors
from hbcore.daemon.event_log import SEEN, Journal
from hbcore.engine.engine import Engine
from hbcore.engine.operator import planner
from hbcore.history.store import HistoryStore
from hbcore.host import clock
from hbcore.messages.coded_text import coded, split_first_sentence
from hbcore.model import events
from hbcore.model.commands import PREVIEW_ONLY, Command, CommandPlan, CommandVerb
from hbcore.model.effects import LogEvent

POLL_S = 0.05
TOGETHER = 20  # so many waiting clients look at their ticket each POLL_S; more of them look less often
LINE = 1000  # characters of one line of output: fewer bytes than sanitise.MAX_TEXT
ACKNOWLEDGE = "acknowledge"  # a verb of Action that the engine does not know: it changes nothing in the cluster


ABILITIES = schema.BackendCapabilities(
    engine="hbcore",
    verbs=[*(verb.value for verb in planner.PLANNERS), ACKNOWLEDGE],
    edits=["add", "edit", "delete"],
    answers=["output", "directors", "past"],
)


class Backend:
    """`judge` has the engine take an order that was accepted; `current` makes a Status."""

    def __init__(
        self,
        engine: Engine,
        journal: Journal,
        current: Callable[[], ClusterStatus],
        judge: Callable[[get_events.Event], None],
        outputs: OutputStore,
        catalogue: AgentCatalog,
        others: OtherNodes,
        config_files: ConfigFiles,
        directors: Directors,
        chronicle: HistoryStore,
    ) -> None:
        self._directors = directors
        self._chronicle = chronicle
        self._engine = engine
        self._journal = journal
        self._current = current
        self._judge = judge
        self._outputs = outputs
        self._catalogue = catalogue
        self._others = others
        self._config_files = config_files
        self._tickets = int(time.time() * 1000)
        self._waiting = 0

    @property
    def capabilities(self) -> schema.BackendCapabilities:
        return ABILITIES

    def get_status(self) -> ClusterStatus:
        return self._current()

    def get_events(self, since: float | None, limit: int, *, local_only: bool) -> list[ClusterEvent]:
        return self._journal.since(since, limit, own=local_only)

    async def get_output(self, params: schema.OutputParams, *, local_only: bool) -> list[schema.OperationOutput]:
        elsewhere = [] if local_only else await self._others.output(params)
        return sorted([*self._output(params), *elsewhere], key=lambda one: one.at)

    def _output(self, asked: schema.OutputParams) -> list[schema.OperationOutput]:
        found = self._outputs.find(asked.group, asked.resource, asked.operation or "")
        fields = [
            {
                "group": one.group, "resource": one.resource, "operation": one.operation, "outcome": one.outcome.value,
                "exit": one.exit_code, "said": one.detail, "at": one.finished_s, "took_ms": one.duration_ns / 1e6,
                "lines": list(_lines(one.text)), "node": self._engine.state.node_name,
            }
            for one in found
        ]  # fmt: skip
        return msgspec.convert(fields, list[schema.OperationOutput])

    async def get_directors(self, *, local_only: bool) -> list[schema.LvsDirector]:
        here = [replace(one, node=self._engine.state.node_name) for one in await self._directors.show()]
        return here if local_only else [*here, *await self._others.directors()]

    async def get_history(self, params: schema.HistoryParams) -> schema.HistorySegment | msgspec.Raw:
        if params.node in ("", self._engine.state.node_name):
            return await self._chronicle.read(params.at)
        return await self._others.past(params)

    async def list_agents(self, params: schema.AgentsParams) -> list[str]:
        return [] if params.fencing else await self._catalogue.list_agents(params.kind or "")

    async def describe_agent(self, name: str) -> schema.AgentDetails:
        return described(name, await self._catalogue.describe(name))

    async def plan_action(self, action: Action) -> schema.ActionPlan:
        return self._planned(action)[1]

    def _planned(self, action: Action) -> tuple[CommandPlan | None, schema.ActionPlan]:
        """As the engine has it, None where it is refused; and as it is shown."""
        if action.verb == ACKNOWLEDGE:
            return None, self._harmless(action)
        order = self._order(action)
        if isinstance(order, Message):
            return None, self._refused(action, order)
        plan = self._engine.plan(clock.now_ns(), order)
        only_planned = plan.refused or order.verb in PREVIEW_ONLY
        return None if only_planned else plan, self._shown(action, plan)

    async def execute_action(self, action: Action, actor: ActorInfo) -> ActionResponse:
        """Nothing can happen between the plan and its beginning: there is no wait in between."""
        if action.verb == ACKNOWLEDGE and action.alarm:
            ours = {f"{alarm.code} {alarm.about}": alarm.coded for alarm in self._current().all_alarms}
            text = ours.get(action.alarm) or coded("alarm-of-all", about=action.alarm.partition(" ")[2])
            args = (("alarm", split_first_sentence(text)[0]),)
            self._journal.write(LogEvent(SEEN, args, about=action.alarm, actor=_who(action, actor)))
            return ActionResponse(accepted=True, plan=self._harmless(action))
        plan, shown = self._planned(action)
        if plan is None:
            refused = shown.refused or make_message("only-planned")
            return ActionResponse(accepted=False, plan=msgspec.structs.replace(shown, refused=refused))
        if action.generation is not None and action.generation != self._engine.generation:
            stale = msgspec.structs.replace(shown, refused=make_message("state-changed"))
            return ActionResponse(accepted=False, plan=stale)
        self._tickets += 1
        self._judge(events.CommandReceived(self._tickets, plan, _who(action, actor)))
        return ActionResponse(accepted=True, plan=shown, ticket=self._tickets)

    async def wait_settled(self, command_id: int, timeout_s: float) -> SettleResult:
        """Wait until the command's postcondition is met or has failed, at most `timeout_s`."""
        self._waiting += 1
        try:
            return await self._settled(command_id, time.monotonic() + timeout_s)
        finally:
            self._waiting -= 1

    async def _settled(self, ticket: int, end: float) -> SettleResult:
        while True:
            found = self._engine.pending_commands.get(ticket)
            if found is None:
                return SettleResult(done=True, ok=False, said=[make_message("no-such-ticket", ticket=str(ticket))])
            left_s = end - time.monotonic()
            if found.finished_ns or left_s <= 0:
                return SettleResult(
                    done=bool(found.finished_ns),
                    ok=bool(found.done_ns),
                    said=[make_message(unmet.code, **dict(unmet.args)) for unmet in found.unmet],
                    elapsed_ms=((found.finished_ns or clock.now_ns()) - found.started_ns) / 1e6,
                )
            await asyncio.sleep(min(left_s, POLL_S * max(1.0, self._waiting / TOGETHER)))

    async def handle_config_request(self, method: str, params: schema.ApiStruct) -> Any:
        return await self._config_files.ask(method, params)

    # -- translation ---------------------------------------------------------------------------------------------------

    def _order(self, action: Action) -> Command | Message:
        """As the engine has it, or what is wrong with it."""
        config = self._engine.state.config
        if action.verb not in planner.PLANNERS:
            return make_message("unknown-verb", verb=action.verb, known=", ".join(planner.PLANNERS))
        order = Command(
            CommandVerb(action.verb), action.node or "", action.group or "", action.scope,
            device=action.verb == "fence" and not action.confirm_off, also=tuple(action.also),
        )  # fmt: skip
        if order.verb is CommandVerb.INHERIT:
            return replace(order, other=action.resource or "")
        for node in (action.node, *action.also):
            if node and node not in config.nodes:
                return make_message("no-such-node", node=node, known=", ".join(config.nodes))
        if action.resource and (group := self._engine.state.groups.get(order.group)):
            known = [member.resource.name for member in group.lifecycle.resources]
            if action.resource not in known:
                return make_message(
                    "no-such-resource", group=group.name, resource=action.resource, known=", ".join(known)
                )
        return order

    def _refused(self, action: Action, why: Message) -> schema.ActionPlan:
        return schema.ActionPlan(
            action=action.verb, command=_command(action), generation=self._engine.generation, effects=[], warnings=[],
            refused=why, level=0,
        )  # fmt: skip

    def _harmless(self, action: Action) -> schema.ActionPlan:
        return schema.ActionPlan(
            action=action.verb, command=_command(action), generation=self._engine.generation, effects=[], warnings=[],
            refused=None, level=1,
        )  # fmt: skip

    def _message_args(self, name: str, peer: str) -> dict[str, str]:
        """Return the arguments of the message about a plan's step for the named group and its target `peer`."""
        state = self._engine.state
        group = state.groups.get(name)
        if group is None:
            return {"group": name, "peer": peer}
        return group_message_args(state, group, {}, clock.now_ns(), peer)

    def _shown(self, action: Action, plan: CommandPlan) -> schema.ActionPlan:
        if plan.refused:
            args = dict(plan.refused_args)
            if "why" in args:
                peer = args.get("other", args.get("node", ""))
                args["why"] = coded(f"why-{args['why']}", **self._message_args(args.get("group", ""), peer) | args)
            return self._refused(action, make_message(plan.refused, **args))
        effects = []
        for line in plan.steps:
            args = dict(line.args)
            text = None
            if line.code:
                known = f"why-{line.code}" if line.kind == "blocked" else line.code
                text = make_message(known, **self._message_args(line.subject, args.get("node", "")) | args)
            fields = {
                "kind": line.kind, "subject": line.subject, "node": line.node or None, "to": line.to or None,
                "outage_ms": line.outage_ns / 1e6 if line.outage_ns >= 0 else None, "said": text,
            }  # fmt: skip
            effects.append(msgspec.convert(fields, schema.PlannedEffect))
        return schema.ActionPlan(
            action=action.verb, command=_command(action), generation=self._engine.generation, effects=effects,
            warnings=[make_message(code, **dict(args)) for code, args in plan.warnings], refused=None, level=plan.level,
            undo=plan.undo,
        )  # fmt: skip


def _who(action: Action, actor: ActorInfo) -> events.Actor:
    return events.Actor(
        actor.uid if actor.uid is not None else -1, actor.login if actor.login is not None else -1, actor.name,
        actor.ssh, actor.tool, action.reason or actor.reason,
    )  # fmt: skip


def _command(action: Action) -> str:
    """The same by hand."""
    if action.verb == ACKNOWLEDGE:
        code, _, about = (action.alarm or "").partition(" ")
        return shlex.join(["hbctl", "ack", *filter(None, [about or code])])
    if action.verb == CommandVerb.IF_OFF:
        return " ".join(["hbctl whatif", action.node or "", *action.also])
    if action.verb == CommandVerb.SHUTDOWN:
        return "hbctl stop"
    if action.verb == CommandVerb.FORCE_QUORUM:
        return "hbctl cluster force-quorum"
    words = ["hbctl", *action.verb.split("-", 1)]
    if action.verb == "cleanup":
        words += [action.resource or "-", "--group"]
    words += [w for w in (action.group, action.node) if w]
    if action.scope != "all":
        words.append(action.scope)
    if action.confirm_off:
        words.append("--confirm-off")
    return " ".join(words)


def _lines(text: str) -> Iterator[str]:
    for line in text.split("\n") if text else ():
        for at in range(0, max(1, len(line)), LINE):
            yield line[at : at + LINE]
