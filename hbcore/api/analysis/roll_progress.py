"""Combine the nodes' reports into the progress of a roll, and describe its plan. The functions are pure.

Each node speaks for itself. For one that does not answer, the others know only whether its turn has come or is over.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from msgspec import Struct

from hbcore.api.analysis.outages import format_expected_downtime
from hbcore.api.errors import make_message
from hbcore.api.requests.roll import RollPlan, RollRecord, RollReport, RollTurn
from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import RollState, RollStep
from hbcore.messages.coded_text import coded

_ECHO_CODES = ("roll-peer-stopped", "roll-abandoned")  # of failures that only follow from another one


class NodeProgress(Struct, frozen=True):
    """One node's part in a roll.

    Attributes:
        turn: What was planned for it.
        step: Its step; None if that is unknown.
        since: Unix time at which the step began, if the node answers.
        note: What it is waiting for, why it has failed, or why it cannot be asked.
        has_failed: The roll has stopped in its turn.
    """

    turn: RollTurn
    step: RollStep | None
    since: float | None = None
    note: Message | None = None
    has_failed: bool = False


class RollProgress(Struct, frozen=True):
    """The state of a roll.

    Attributes:
        record: The record of the node that knows most.
        state: "stopped" if it has failed or was interrupted, and can be resumed.
        is_active: A node that answers still has a worker, which may be finishing its step.
        nodes: The nodes, in order.
        failure: Why it has stopped.
        leftovers: What the unfinished turn has changed and not restored, with the commands that do so.
    """

    record: RollRecord
    state: RollState
    is_active: bool
    nodes: list[NodeProgress]
    failure: Message | None = None
    leftovers: list[Message] = []

    @property
    def is_over(self) -> bool:
        return self.state in ("done", "abandoned")

    @property
    def is_under_way(self) -> bool:
        """True until the roll has ended or stopped, and every node has finished its step."""
        return self.state == "running" or self.is_active

    @property
    def current_node(self) -> str:
        """The node whose turn it is, or "" if all are done."""
        return next((node.turn.node for node in self.nodes if node.step != "done"), "")


def summarize_roll(
    reports: Mapping[str, RollReport], errors: Mapping[str, Message], names: Mapping[str, str]
) -> RollProgress | None:
    """Return the progress of the roll that is unfinished, or else of the latest one; None if there has been none.

    Args:
        reports: The current report of each node that answers.
        errors: Why each other node cannot be asked.
        names: The display name of each group.
    """
    known = [report.record for report in reports.values() if report.record is not None]
    if not known:
        return None
    over = {record.id for record in known if record.is_over}
    roll_id = max(known, key=lambda record: (record.id not in over, record.started_at)).id
    records = {record.node: record for record in known if record.id == roll_id}
    best = max(records.values(), key=lambda record: (record.turns_done, record.watched_step != "waiting"))
    is_active = any(reports[node].is_active for node in records if node in reports)
    attempt = max(record.attempt for record in records.values())
    failures = [item.failure for item in records.values() if item.failure is not None and item.attempt == attempt]
    failure = min(failures, key=lambda message: message.code in _ECHO_CODES, default=None)
    state: RollState = "running"
    if best.is_complete:
        state, failure = "done", None
    elif roll_id in over:
        state, failure = "abandoned", None
    elif failure is not None or not (is_active or any(item.step == "rebooting" for item in records.values())):
        state, failure = "stopped", failure or make_message("roll-no-worker")
    nodes = [_describe_node(index, best, records, errors, state) for index in range(len(best.plan.turns))]
    leftovers = list(_list_leftovers(nodes, records, names)) if state in ("stopped", "abandoned") else []
    return RollProgress(best, state, is_active, nodes, failure, leftovers)


def _describe_node(
    index: int, best: RollRecord, records: Mapping[str, RollRecord], errors: Mapping[str, Message], state: RollState
) -> NodeProgress:
    turn = best.plan.turns[index]
    is_halted = state == "stopped" and index == best.turns_done
    if (record := records.get(turn.node)) is not None:
        has_failed = is_halted and record.step != "waiting"
        note = record.failure if has_failed else record.obstacle
        return NodeProgress(turn, record.step, record.step_at or None, note, has_failed)
    if index < best.turns_done:
        return NodeProgress(turn, "done")
    if index == best.turns_done and best.watched_step == "rebooting":
        return NodeProgress(turn, "rebooting", has_failed=is_halted)
    step: RollStep | None = "waiting" if index > best.turns_done else None
    return NodeProgress(turn, step, note=errors.get(turn.node), has_failed=is_halted)


def _list_leftovers(
    nodes: Iterable[NodeProgress], records: Mapping[str, RollRecord], names: Mapping[str, str]
) -> Iterator[Message]:
    for node in nodes:
        turn = node.turn
        state = records[turn.node].state if turn.node in records else None
        if state is not None and node.step != "done":
            holds_standby, stopped = state.holds_standby, state.stopped
            for group, host in state.pinned.items():
                yield make_message("roll-left-pinned", group=names.get(group, group), host=host, node=turn.node)
        elif node.step == "rebooting":
            holds_standby, stopped = not turn.stays_standby, turn.manual
        else:
            continue
        if holds_standby:
            yield make_message("roll-left-standby", node=turn.node)
        for group in stopped:
            yield make_message("roll-left-stopped", group=names.get(group, group), node=turn.node)


def describe_outcome(progress: RollProgress) -> Message:
    """Return the state of a roll in one sentence."""
    if progress.failure is not None:
        return progress.failure
    done = sum(node.step == "done" for node in progress.nodes)
    return make_message(f"roll-state-{progress.state}", done=done, count=len(progress.nodes))


# -- The plan ----------------------------------------------------------------------------------------------------------


def describe_work(plan: RollPlan) -> Message:
    """Return what happens on each node, with the command."""
    options = plan.options
    if not options.run:
        return make_message("roll-work-reboot")
    return make_message("roll-work-both" if options.reboot else "roll-work-run", command=options.shown_command)


def describe_turn(turn: RollTurn, names: Mapping[str, str]) -> list[Message]:
    """Return a line for each group that a turn affects, or one that says that there is none."""
    lines = [_describe_move("roll-move-placed", move, names) for move in turn.placed]
    lines += (_describe_move(_choose_move_code(move), move, names) for move in turn.moves)
    lines += (make_message("roll-stop-manual", group=names.get(name, name), node=turn.node) for name in turn.manual)
    lines += (make_message("roll-stop-dependent", group=names.get(name, name)) for name in turn.dependents)
    return lines or [make_message("roll-stays-standby" if turn.stays_standby else "roll-idle")]


def _choose_move_code(move: PlannedEffect) -> str:
    if move.is_switchover:
        return "roll-switchover"
    return "roll-move" if move.to != move.node else "roll-restart"


def _describe_move(code: str, move: PlannedEffect, names: Mapping[str, str]) -> Message:
    downtime = format_expected_downtime(move)
    outage = coded("show-outage", time=downtime) if downtime else coded("roll-unmeasured")
    return make_message(code, group=names.get(move.subject, move.subject), node=move.to, outage=outage)
