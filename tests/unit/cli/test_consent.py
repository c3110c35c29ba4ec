"""A change with a hazard is applied only after a typed name or --yes."""

from __future__ import annotations

import contextlib
import io

import pytest

from hbcore.admin.dispatch import ChangePlan, ProgressCallback
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.changes import ApplyResult, DraftResult, Hazard
from hbcore.cli.changes import review_plan
from hbcore.cli.command import Invocation


@pytest.mark.parametrize(
    ("invocation", "typed", "is_applied"),
    [
        (Invocation(), "node1", True),
        (Invocation(), "y", False),
        (Invocation(), "node2", False),
        (Invocation(json=True), "node1", False),
        (Invocation(), None, False),  # no terminal
        (Invocation(is_routine=True), None, False),
        (Invocation(is_routine=True), "node1", True),
        (Invocation(others_stopped=True), None, False),
        (Invocation(yes=True), None, True),
        (Invocation(yes=True, dry_run=True), None, False),
    ],
)
def test_change_needs_the_name_or_yes(
    invocation: Invocation, typed: str | None, is_applied: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hbcore.cli.output.has_terminal", lambda: typed is not None)
    monkeypatch.setattr("sys.stdin", io.StringIO(f"{typed or 'node1'}\n"))
    results = []

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        results.append(ApplyResult(changed=True))
        return results[-1]

    preview = DraftResult(command="", steps=[make_message("recover-step-resync", node="node2")])
    hazard = Hazard(message=make_message("hazard-discard", node="node1"), name="node1")
    with contextlib.suppress(ControlError):
        review_plan(invocation, ChangePlan(preview, apply).add_hazard(hazard))
    assert bool(results) == is_applied
