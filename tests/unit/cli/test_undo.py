"""Test which command a plain `hbctl undo` offers."""

from __future__ import annotations

import os

import pytest

from hbcore.admin.dispatch import ChangePlan, ProgressCallback
from hbcore.api.client.last_command import LastCommand, load_last_command, save_last_command
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.cli.changes import review_plan
from hbcore.cli.command import Invocation
from hbcore.cli.undo_hint import offer_undo


def test_earlier_command_is_not_offered_after_an_interrupted_change() -> None:
    def interrupt(on_progress: ProgressCallback) -> ApplyResult:
        raise KeyboardInterrupt

    plan = ChangePlan(DraftResult(command="hbctl group edit web", files={"haresources": ["+web"]}), interrupt)
    assert save_last_command(LastCommand("hbctl standby node1", "a0", ""))
    review_plan(Invocation(dry_run=True), plan)
    assert load_last_command() is not None
    with pytest.raises(KeyboardInterrupt):
        review_plan(Invocation(yes=True), plan)
    assert load_last_command() is None


@pytest.mark.parametrize(("program", "needs_sudo"), [("/usr/bin/hbctl standby node1", True), ("/bin/bash", False)])
def test_hint_leads_to_the_same_account(monkeypatch: pytest.MonkeyPatch, program: str, needs_sudo: bool) -> None:
    monkeypatch.setenv("SUDO_UID", str(os.getuid() + 1))
    monkeypatch.setenv("SUDO_COMMAND", program)
    (hint,) = offer_undo(Invocation(), "hbctl standby node1", "a0")
    assert ("sudo" in hint.split()) == needs_sudo
