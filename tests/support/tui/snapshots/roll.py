"""The scenes of a roll: its plan, the form, the review, a roll that runs, and one that has stopped."""

from __future__ import annotations

from typing import Any
from unittest import mock

from msgspec.structs import replace

from hbcore.api.errors import make_message
from hbcore.api.requests.base import QueryRequest
from hbcore.api.requests.roll import (
    DescribeRoll,
    PreviewRoll,
    RollLogEntry,
    RollOptions,
    RollPlan,
    RollRecord,
    RollReport,
    RollTurn,
    TurnState,
)
from hbcore.api.schema.actions import PlannedEffect
from screens.dialogs.roll import RollForm
from tests.support.tui.snapshots.cluster import CACHE, DB, MAIL, NOW, PROXY, WEB, ShopNode
from tests.support.tui.snapshots.recorder import Recorder

COMMAND = "apt-get update && apt-get -y -o DPkg::Options::=--force-confold upgrade"
ROLL_ID = "5d9a81335d9a8133"
OUTPUT = (
    "Reading package lists...",
    "The following packages will be upgraded:",
    "  libssl3 openssl postgresql-15",
    "Unpacking libssl3:amd64 (3.0.20-1) over (3.0.18-1) ...",
    "Setting up libssl3:amd64 (3.0.20-1) ...",
)
DISK_FULL = "dpkg: error: failed to write status database: No space left on device"
REFRESH_S = 2.0


def build_plan(options: RollOptions) -> RollPlan:
    def move(group: str, source: str, target: str, outage_ms: float | None) -> PlannedEffect:
        is_measured = outage_ms is not None
        return PlannedEffect(
            kind="move", subject=group, node=source, to=target, outage_ms=outage_ms, is_measured=is_measured
        )

    turns = [
        RollTurn(node="node3", moves=[move(PROXY, "node3", "node1", 300)]),
        RollTurn(node="node1", moves=[move(WEB, "node1", "node2", 900), move(DB, "node1", "node2", 4100)]),
        RollTurn(node="node2", moves=[move(CACHE, "node2", "node1", None), move(MAIL, "node2", "node1", 1200)]),
    ]
    return RollPlan(cluster="shop", options=options, turns=turns)


def build_reports(*, has_failed: bool) -> dict[str, RollReport]:
    """Return the reports while node1 runs the command, or after that has failed."""
    plan = build_plan(RollOptions(run=COMMAND.encode(), reboot=True))
    record = RollRecord(id=ROLL_ID, node="", plan=plan, by="alice", started_at=NOW - 200, turns_done=1)
    log = [
        RollLogEntry(at=NOW - 50, message=make_message("roll-step-checking")),
        RollLogEntry(at=NOW - 49, message=make_message("roll-step-evacuating")),
        RollLogEntry(at=NOW - 49, message=make_message("roll-action", command="hbctl standby node1")),
        RollLogEntry(at=NOW - 44, message=make_message("roll-step-running")),
        *(RollLogEntry(at=NOW - 40 + 8 * index, output=line) for index, line in enumerate(OUTPUT)),
    ]
    working = replace(record, node="node1", step="running", step_at=NOW - 44, state=TurnState(holds_standby=True))
    if has_failed:
        working = replace(working, failure=make_message("roll-command-failed", node="node1", number=100))
        log += [RollLogEntry(at=NOW, output=DISK_FULL), RollLogEntry(at=NOW, message=working.failure)]
        record = replace(record, failure=make_message("roll-peer-stopped", node="node1"))
    return {
        "node3": RollReport(record=replace(record, node="node3", step="done"), is_active=not has_failed),
        "node1": RollReport(record=working, is_active=not has_failed, log=log),
        "node2": RollReport(record=replace(record, node="node2"), is_active=not has_failed),
    }


async def visit_roll(tui: Recorder) -> None:
    reports: dict[str, RollReport] = {}
    answer_other_query = ShopNode._answer_query

    def answer(node: ShopNode, request: QueryRequest[Any]) -> object:
        if isinstance(request, PreviewRoll):
            return build_plan(request.options)
        if not isinstance(request, DescribeRoll):
            return answer_other_query(node, request)
        report = reports.get(node.current_status.node, RollReport())
        return replace(report, log=report.log[request.offset :], offset=len(report.log))

    with (
        mock.patch.object(ShopNode, "_answer_query", answer),
        mock.patch("hbcore.api.client.roll.IDLE_POLL_INTERVAL_S", 0),
    ):
        await tui.press("U")
        await tui.select("turn:node1")
        await tui.capture("roll plan")
        await tui.press("enter")
        form = tui.app.screen
        assert isinstance(form, RollForm)
        await tui.call(form.form.set_values, {"command": COMMAND})
        await tui.capture("roll form")
        await tui.capture_dialog("roll review", "ctrl+r")
        for name, has_failed in (("roll running", False), ("roll stopped", True)):
            reports |= build_reports(has_failed=has_failed)
            await tui.settle(REFRESH_S)
            await tui.capture(name)
        await tui.capture_dialog("roll abandon", "X")
        await tui.press("escape")
