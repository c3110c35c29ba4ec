"""The actions that promote stale DRBD data and resolve a split brain: when they are offered, and what they send."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.errors import make_message
from hbcore.api.requests.drbd import RecoverSplitBrain
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import ApiStruct
from hbcore.api.schema.changes import ApplyResult, DraftResult, JobStatus
from hbcore.api.schema.status import ReplicaStatus
from hbtui.state.operation import Operation
from screens.dialogs.split_brain import SplitBrainDialog
from tests.support.tui.memory_cluster import NODE1, NODE2
from tests.support.tui.pilot import NARROW, TuiDriver, running_tui
from tests.support.tui.split_brain import build_comparison

GROUP = "192.168.100.100"
REPLICAS = [ReplicaStatus(node=node, group=GROUP, resource="r0", reported_by=NODE1) for node in (NODE1, NODE2)]


def list_offered(tui: TuiDriver) -> dict[str, bool]:
    """Return whether each DRBD action that is offered is also enabled."""
    actions = (action for action in tui.app.list_offered_actions() if "drbd" in action.id)
    return {action.id: action.find_blocker(tui.app) is None for action in actions}


@pytest.mark.system
async def test_actions_are_offered_only_where_they_apply(monkeypatch: pytest.MonkeyPatch) -> None:
    async with running_tui(NARROW) as tui:
        await tui.select(f"group:{GROUP}")
        assert not list_offered(tui)

        tui.cluster.update_status(replicas=REPLICAS)
        tui.cluster.set_group(GROUP, state="stopped", node=None, reasons=[make_message("why-replica-unusable")])
        await tui.until(lambda: list_offered(tui) == {"group.drbd_promote": False})  # it needs the other node
        tui.cluster.set_group(GROUP, reasons=[make_message("why-replica-stale")])
        await tui.until(lambda: list_offered(tui) == {"group.drbd_promote": True})
        await tui.press("P")
        dialog = await tui.wait_for_preview()
        assert dialog.operation.command == Action(verb="drbd-promote", group=GROUP, node=NODE1)
        await tui.press("escape")

        async def answer(method: str, params: ApiStruct) -> ApiStruct:
            draft = DraftResult(command="", steps=[make_message("recover-step-resync", node=NODE2)])
            return build_comparison(GROUP, NODE1, NODE2) if method == "query" else draft

        monkeypatch.setattr(tui.cluster, "handle_config_request", answer)
        tui.cluster.update_status(replicas=[replace(replica, split_brain=True) for replica in REPLICAS])
        tui.cluster.set_group(GROUP, state="started", node=NODE2)
        await tui.until(lambda: list_offered(tui) == {"group.drbd_recover": True})
        await tui.press("V")
        await tui.until(lambda: isinstance(tui.app.screen, SplitBrainDialog) and tui.app.focused is not None)
        assert tui.app.focused is not None and tui.app.focused.id == "cancel"
        await tui.press("1")
        dialog = await tui.wait_for_preview()
        assert dialog.operation.command == RecoverSplitBrain(group=GROUP, discard=NODE1)
        assert dialog.accepted_names == ["node1"] and dialog.find_blocker() is not None


async def test_discarding_a_copy_is_not_offered_for_undo(monkeypatch: pytest.MonkeyPatch) -> None:
    async def answer(method: str, params: ApiStruct) -> ApiStruct:
        return JobStatus(job_id="", result=ApplyResult(changed=True))

    async with running_tui(NARROW) as tui:
        monkeypatch.setattr(tui.cluster, "handle_config_request", answer)
        operation = Operation(tui.app.model, RecoverSplitBrain(group=GROUP, discard=NODE1))
        operation.preview = DraftResult(command="")
        outcome = await operation.execute("")
        assert outcome.kind == "done" and "Configuration" not in outcome.text
        assert tui.app.model.log.last_undoable is None
