"""The review of a configuration change."""

from __future__ import annotations

import pytest

from hbcore.api.errors import ControlError
from hbcore.api.requests.config import UndoChange
from hbcore.api.requests.group import EditGroup
from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.base import ApiStruct, Message
from hbcore.api.schema.changes import ApplyResult, DraftResult, Hazard, JobStatus
from hbcore.messages import format_message
from hbtui.views import validation
from screens.dialogs.confirm import ConfirmDialog
from tests.support.tui.memory_cluster import NODE1, NODE2
from tests.support.tui.pilot import NARROW, TuiDriver, running_tui


def confirm_in_advance(tui: TuiDriver) -> ConfirmDialog:
    """Open the dialog for a change, and press `y` before its preview has arrived."""
    tui.app.confirm(EditGroup(group="web"), "Review")
    dialog = tui.app.screen
    assert isinstance(dialog, ConfirmDialog)
    dialog.action_apply()
    return dialog


async def test_move_is_shown_above_the_diff_and_is_not_confirmed_in_advance(monkeypatch: pytest.MonkeyPatch) -> None:
    async def answer(method: str, params: ApiStruct) -> ApiStruct:
        move = PlannedEffect(kind="move", subject="moving-group", node=NODE1, to=NODE2)
        return DraftResult(command="hbctl", files={"haresources": ["+new-line"]}, effects=[move])

    async with running_tui() as tui:
        monkeypatch.setattr(tui.cluster, "handle_config_request", answer)
        dialog = confirm_in_advance(tui)
        await tui.shows("moving-group", "haresources +1 -0", format_message("tui-plan-too-early"))
        assert "+new-line" not in tui.text
        await tui.press("d")
        await tui.shows("+new-line")
        assert tui.text.index("moving-group") < tui.text.index("+new-line")
        assert dialog.sent_at is None


@pytest.mark.system
async def test_deletion_requires_a_name_and_a_long_failure_is_shown_in_full(monkeypatch: pytest.MonkeyPatch) -> None:
    async def answer(method: str, params: ApiStruct) -> ApiStruct:
        if method != "apply":
            return DraftResult(command="hbctl", files={"haresources": ["-old-line"]}, deletes=["shop"])
        result = ApplyResult(changed=True, refusal=Message(code="group-not-started", text=f"{'cause ' * 130}last-word"))
        return JobStatus(job_id="", result=result)

    async with running_tui(NARROW) as tui:
        monkeypatch.setattr(tui.cluster, "handle_config_request", answer)
        confirm_in_advance(tui)
        dialog = await tui.wait_for_preview()
        assert dialog.sent_at is None and dialog.accepted_names == ["shop"]
        await tui.press(*"shop", "enter", "y")
        await tui.shows("last-word", "Esc Close")


def test_stop_is_not_confirmed_in_advance() -> None:
    assert validation.needs_review(DraftResult(command="hbctl", effects=[PlannedEffect(kind="stop", subject="web")]))


async def test_result_names_the_node_that_missed_the_change(monkeypatch: pytest.MonkeyPatch) -> None:
    async def answer(method: str, params: ApiStruct) -> ApiStruct:
        if method != "apply":
            return DraftResult(command="hbctl", files={"haresources": ["+new-line"]})
        messages = [Message(code="review-written", text="routine"), Message(code="review-down", text="missed-it")]
        result = ApplyResult(changed=True, messages=messages)
        return JobStatus(job_id="", result=result)

    async with running_tui() as tui:
        monkeypatch.setattr(tui.cluster, "handle_config_request", answer)
        confirm_in_advance(tui)
        await tui.shows("missed-it")
        assert "routine" not in tui.text


async def test_unknown_outcome_is_logged_and_stays_visible(monkeypatch: pytest.MonkeyPatch) -> None:
    replies: list[ApiStruct] = [DraftResult(command="hbctl", files={"haresources": ["+x"]}), JobStatus(job_id="")]

    async def answer(method: str, params: ApiStruct) -> ApiStruct:
        if replies:
            return replies.pop(0)
        raise ControlError("no-such-job", "outcome-unknown") if method == "job" else ControlError("lost", "gone")

    async with running_tui() as tui:
        monkeypatch.setattr(tui.cluster, "handle_config_request", answer)
        confirm_in_advance(tui)
        await tui.shows("outcome-unknown", "r Retry")
        assert [entry.refusal for entry in tui.app.model.log.entries] == ["outcome-unknown"]


@pytest.mark.system
async def test_long_diff_scrolls_while_the_buttons_stay_and_a_failed_preview_is_retried(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def answer(method: str, params: ApiStruct) -> ApiStruct:
        return DraftResult(command="hbctl", files={"haresources": [f"+line-{number}." for number in range(60)]})

    async with running_tui(NARROW) as tui:  # this cluster has no configuration files, so the first request fails
        tui.app.confirm(EditGroup(group="web"), "Review", confirm_name="web")
        dialog = await tui.wait_for_preview()
        assert not dialog.name_row.display
        monkeypatch.setattr(tui.cluster, "handle_config_request", answer)
        await tui.press("r", *"web", "enter", "d")
        await tui.shows("+line-0.", "y Apply")
        await tui.press("end")
        await tui.shows("+line-59.", "y Apply")


async def test_undo_is_not_confirmed_in_advance(monkeypatch: pytest.MonkeyPatch) -> None:
    async def answer(method: str, params: ApiStruct) -> ApiStruct:
        if method != "apply":
            return DraftResult(command="hbctl", files={"haresources": ["+new-line"]})
        result = ApplyResult(changed=True, undo_id="7")
        return JobStatus(job_id="", result=result)

    async with running_tui() as tui:
        monkeypatch.setattr(tui.cluster, "handle_config_request", answer)
        dialog, log = confirm_in_advance(tui), tui.app.model.log
        await tui.until(lambda: dialog not in tui.app.screen_stack)
        tui.app.action_perform("ui.undo")
        assert isinstance(tui.app.screen, ConfirmDialog)
        tui.app.screen.action_apply()
        assert (await tui.wait_for_preview()).sent_at is None and len(log.entries) == 1
        assert tui.app.screen.operation.command == UndoChange(id="7")


async def test_change_with_a_hazard_needs_its_name(monkeypatch: pytest.MonkeyPatch) -> None:
    async def answer(method: str, params: ApiStruct) -> ApiStruct:
        hazard = Hazard(message=Message(code="hazard-takeover", text="It can run twice."), name="web")
        return DraftResult(command="hbctl", files={"hbcore.yaml": ["+failover: auto"]}, hazard=hazard)

    async with running_tui() as tui:
        monkeypatch.setattr(tui.cluster, "handle_config_request", answer)
        dialog = confirm_in_advance(tui)
        await tui.shows("It can run twice.", format_message("tui-plan-type", name="web"))
        assert dialog.sent_at is None
        await tui.press(*"web")
        assert dialog.find_blocker() is None
