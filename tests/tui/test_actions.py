"""Operator actions in the TUI, judged by the actions that a fake cluster receives.

Every change is previewed as a plan, `y` applies exactly that plan, and a viewer cannot change anything.
"""

from __future__ import annotations

import asyncio
from unittest.mock import patch

import msgspec
import pytest

from hbcore.api.client.public import ControlError
from hbcore.api.schema import Action, ActionPlan, BackendCapabilities, ClusterStatus, Message
from hbtui.keymap import KEYS
from screens.dialogs.palette import iter_commands
from screens.dialogs.plan import CONFIRM_DELAY_S, PlanDialog
from screens.dialogs.review_change import ReviewDialog
from tests.support.tui.memory_cluster import NODE1, NODE2, healthy_status
from tests.support.tui.pilot import NARROW, WIDE, TuiDriver, running_tui

SCREEN_KEYS = ("b", "D", "r", "at")  # open the screens that have their own key bindings


def executed_verbs(tui: TuiDriver) -> list[str]:
    return [action.verb for action, _ in tui.cluster.actions]


async def test_standby_shows_effects_first_and_y_applies_that_plan() -> None:
    for size in (WIDE, NARROW):
        async with running_tui(size) as tui:
            await tui.press("s")
            await tui.shows("Standby node1", "(web)", "node1 > node2", "about 1 s", "hbctl standby", "undo", "(*) all")
            assert tui.cluster.actions == []
            generation = tui.cluster.current_status.generation
            await tui.press("y")
            await tui.shows("Done after")
            (action, actor), *rest = tui.cluster.actions
            assert not rest
            assert (action.verb, action.node, action.generation) == ("standby", NODE1, generation)
            assert actor.tool == "hbtui" and actor.uid is not None
            assert tui.cluster.current_status.groups[0].node == NODE2
            assert "✔ move" in tui.text
            await tui.press("escape")
            await tui.shows("standby", "WARNING")
            await tui.press("f5")
            await tui.shows("Online node1")
            await tui.press("y")
            await tui.shows("Done after")
            assert executed_verbs(tui) == ["standby", "online"]


async def test_action_right_after_a_cursor_move_uses_the_new_row() -> None:
    async with running_tui(WIDE) as tui:
        await tui.shows("1 Nodes")
        nodes = tui.app.dashboard.tables["nodes"]
        nodes.select(f"node:{NODE2}")  # the key arrives before the selection message
        assert tui.app.check_action("fence", ()) is True, "node2 is not the connected node, so it can be fenced"
        tui.app.action_standby()
        await tui.shows("Standby node2")


async def test_standby_is_unavailable_for_a_ping_node() -> None:
    async with running_tui(WIDE) as tui:
        await tui.shows("1 Nodes")
        tui.app.dashboard.tables["nodes"].select("ping:192.168.100.254")
        await tui.press("s")
        await tui.pilot.pause(0.3)
        assert not isinstance(tui.app.screen, PlanDialog)


async def test_enter_and_escape_do_not_apply_a_plan() -> None:
    async with running_tui(WIDE) as tui:
        for key in ("enter", "escape"):
            await tui.press("s")
            await tui.shows("Apply")
            await tui.press(key)
            await tui.hides("Apply")
        await tui.press("s")
        await tui.shows("Apply")
        await tui.press("r", "x", "enter", "enter")
        await tui.hides("Apply")
        await asyncio.sleep(0.2)
        assert tui.cluster.actions == []


async def test_action_continues_after_its_progress_dialog_is_closed() -> None:
    async with running_tui(WIDE) as tui:
        proceed, move = asyncio.Event(), tui.cluster.move

        async def blocked_move(name: str, to: str | None) -> None:
            await proceed.wait()
            await move(name, to)

        tui.cluster.move = blocked_move  # type: ignore[method-assign]
        await tui.press("s")
        await tui.shows("Apply")
        await tui.press("y")
        await tui.shows("Running for", "⟳ move")
        await tui.press("escape")
        await tui.shows("pending 1")
        proceed.set()
        await tui.until(lambda: tui.cluster.current_status.groups[0].node == NODE2)
        await tui.shows("pending 0")


async def test_stale_plan_is_shown_again_instead_of_applied() -> None:
    async with running_tui(WIDE) as tui:
        await tui.press("s")
        await tui.shows("Apply")
        tui.cluster.set_node(NODE2, failures=1)  # the state changes while the dialog is open
        await tui.press("y")
        await tui.shows("The cluster state changed", "Apply")
        assert tui.cluster.actions == []
        await tui.press("y")
        await tui.shows("Done after")
        assert executed_verbs(tui) == ["standby"]


async def test_takeover_move_and_return_to_preferred_node() -> None:
    async with running_tui(WIDE) as tui:
        await tui.press("j", "t")
        await tui.shows("Takeover by node2", "node1 > node2")
        await tui.press("o")
        await tui.shows("(*) local")
        await tui.press("y")
        await tui.shows("Done after")
        assert (tui.cluster.actions[0][0].scope, tui.cluster.actions[0][0].node) == ("local", NODE2)
        await tui.press("escape", "2", "H")
        await tui.shows("Fail back", "node2 > node1")
        await tui.press("y")
        await tui.shows("Done after")
        await tui.press("escape", "m")
        await tui.shows("Move 192.168.100.100 to node2")
        await tui.press("y")
        await tui.shows("Done after")
        assert executed_verbs(tui) == ["takeover", "group-clear", "group-move"]


async def test_stop_requires_typing_the_group_name_and_start_does_not() -> None:
    async with running_tui(NARROW) as tui:
        await tui.press("2", "X")
        await tui.shows("Stop 192.168.100.100", "Type 192.168.100.100 to confirm")
        field = tui.app.screen.query_one("#typed")
        await tui.until(lambda: field.has_focus)
        await tui.press("y")
        await asyncio.sleep(0.2)
        assert tui.cluster.actions == []
        await tui.press("backspace", *"192.168.100.10", "enter", "y")
        await asyncio.sleep(0.2)
        assert tui.cluster.actions == [], "a partial name must not confirm"
        assert field.has_focus, "a typo can be corrected at once"
        await tui.press("backspace", "0", "enter", "y")
        await tui.shows("Done after")
        assert executed_verbs(tui) == ["group-stop"]
        await tui.press("escape")
        await tui.shows("stopped")
        await tui.press("S")
        await tui.shows("Start 192.168.100.100")
        await tui.press("y")
        await tui.until(lambda: executed_verbs(tui) == ["group-stop", "group-start"])


async def test_review_can_be_retried_after_a_failed_request() -> None:
    async with running_tui(NARROW) as tui:  # this cluster has no configuration files, so each request fails
        await tui.press("2", "delete")
        await tui.shows("Delete 192.168.100.100", "r retry")
        assert "type the name here" not in tui.text
        dialog = tui.app.screen
        assert isinstance(dialog, ReviewDialog)
        failure = dialog.note
        await tui.press("r")
        await tui.until(lambda: dialog.draft_failed and dialog.note is not failure)


def status_with_lost_peer() -> ClusterStatus:
    """Return a status in which node2 is lost."""
    status = healthy_status()
    nodes = [msgspec.structs.replace(node, contact="lost") if node.contact != "self" else node for node in status.nodes]
    return msgspec.structs.replace(status, nodes=nodes)


async def test_reachable_node_is_offered_fencing_instead_of_manual_confirmation() -> None:
    async with running_tui(WIDE) as tui:
        await tui.press("j", "F")
        await tui.shows("Fence node2")


async def test_manual_fence_confirmation_requires_the_name_and_a_delay() -> None:
    async with running_tui(WIDE, status_with_lost_peer()) as tui:
        await tui.press("F")
        await asyncio.sleep(0.1)
        assert not isinstance(tui.app.screen, PlanDialog), "a node does not fence itself"
        await tui.press("j", "F")
        await tui.shows("Confirm that node2 is off", "verified that node2 is powered off")
        await tui.press("shift+tab")
        field = tui.app.screen.query_one("#typed")
        field.focus()
        now = tui.app.model.clock()
        tui.app.model.clock = lambda: now  # freeze the countdown, in case the host is slow
        await tui.press(*"node2", "enter", "y")
        await tui.shows("y is enabled in 3")
        await asyncio.sleep(0.3)
        assert tui.cluster.actions == []
        tui.app.model.clock = lambda: now + CONFIRM_DELAY_S
        await tui.hides("y is enabled in")
        tui.app.screen.query_one("#apply").focus()
        await tui.press("y")
        await tui.until(lambda: executed_verbs(tui) == ["fence"])
        assert tui.cluster.actions[0][0].confirm_off


async def test_refused_plan_shows_the_reason_and_cannot_be_applied() -> None:
    async with running_tui(WIDE) as tui:
        refusal = Message(code="peer-standby", text="node2 is in standby: nobody could take over")
        original = tui.cluster.plan_action

        async def refusing_plan(action: Action) -> ActionPlan:
            return msgspec.structs.replace(await original(action), refusal=refusal)

        tui.cluster.plan_action = refusing_plan  # type: ignore[method-assign]
        await tui.press("s")
        await tui.shows("Refused: node2 is in standby")
        await tui.press("y", "enter")
        assert tui.cluster.actions == []


async def test_keys_are_remapped_by_id() -> None:
    async with running_tui(WIDE, keys={"node.standby": "f5,B", "ui.quit": "Q"}) as tui:
        await tui.press("s")
        await asyncio.sleep(0.1)
        assert not isinstance(tui.app.screen, PlanDialog)
        assert "F5 Standby" in tui.lines[-1] and "Q Quit" in tui.lines[-1]
        await tui.press("B")
        await tui.shows("Standby node1")


@pytest.mark.system
async def test_viewer_cannot_change_anything_with_any_key() -> None:
    async with running_tui(WIDE, role="viewer") as tui:
        await tui.shows("VIEWER")
        assert "Standby" not in tui.lines[-1] and "? Help" in tui.lines[-1]
        planned: list[str] = []
        original = tui.cluster.plan_action

        async def recording_plan(action: Action) -> ActionPlan:
            planned.append(action.verb)
            return await original(action)

        tui.cluster.plan_action = recording_plan  # type: ignore[method-assign]
        keys = {key for binding in KEYS if binding.id != "ui.quit" for key in binding.keys.split(",")}
        keys |= {*"abcdefghijklmnoprstuvwxyzABCDEFGHIJKLMNOPRSTUVWXYZ", "enter", "delete", "f8"}
        mutating_keys = {key for binding in KEYS if binding.mutates for key in binding.keys.split(",")}
        screen_actions = {"a", "c", "d", "u", "delete", "enter", "space"}
        contexts = [(["1", "j"], keys), (["2"], mutating_keys), (["2", "enter"], mutating_keys)]
        for navigation, pressed in [*contexts, *(([screen_key], screen_actions) for screen_key in SCREEN_KEYS)]:
            await tui.press("escape", "escape", *navigation)
            for key in sorted(pressed):
                await tui.press(key)
                if len(tui.app.screen_stack) > 1:
                    await tui.press("y", "escape")
        await asyncio.sleep(0.2)
        assert tui.cluster.actions == []
        assert set(planned) == {"if-off"}, "a viewer may request only what-if plans"
        target = tui.app.model.source.target
        try:
            await tui.app.model.act(target, Action(verb="standby", node=NODE1))
        except ControlError as error:
            assert error.code == "tui-viewer"
        else:
            raise AssertionError("a viewer was allowed to act")
        for name, _, _ in iter_commands(tui.app):
            assert not name.startswith(("standby", "takeover", "stop ", "start ", "move ", "fence"))


async def test_copy_yields_a_quoted_dry_run_command() -> None:
    async with running_tui(WIDE) as tui:
        await tui.press("y")
        await tui.pilot.pause()
        assert tui.app.clipboard == f"hbctl --socket {tui.socket} standby {NODE1} --dry-run"
        await tui.press("2", "y")
        await tui.pilot.pause()
        assert tui.app.clipboard.endswith(f"group move 192.168.100.100 {NODE2} --dry-run")
        tui.cluster.update_status(
            groups=[msgspec.structs.replace(tui.cluster.current_status.groups[0], name="a; touch /tmp/x")]
        )
        await tui.shows("a; touch")
        await tui.press("y")
        await tui.pilot.pause()
        assert "'a; touch /tmp/x'" in tui.app.clipboard, "names must be shell-quoted"


async def test_fence_dialog_fits_the_narrow_layout() -> None:
    async with running_tui(NARROW, status_with_lost_peer()) as tui:
        await tui.press("j", "F")
        await tui.shows(
            "Confirm that node2 is off", "type the name here", "reason", "Cancel", "y Apply", "Esc cancel", "Type node2"
        )


async def test_plan_is_not_applied_after_the_connection_is_lost() -> None:
    async with running_tui(WIDE, healthy_status()) as tui:
        await tui.press("s")
        await tui.shows("Apply")
        assert tui.cluster.server is not None
        await tui.cluster.server.close()
        await tui.until(lambda: tui.app.model.source.phase == "lost")
        await tui.press("y")
        await tui.shows("Not connected")
        assert tui.cluster.actions == []


async def test_actions_unsupported_by_the_backend_are_hidden() -> None:
    async with running_tui(WIDE) as tui:
        assert tui.app.check_action("takeover", ()) is True and tui.app.check_action("add_group", ()) is True
        tui.app.model.source.capabilities = BackendCapabilities(engine="other", verbs=["standby", "online"])
        assert [tui.app.check_action(action, ()) for action in ("takeover", "add_group", "output")] == [False] * 3
        assert tui.app.check_action("standby", ()) is True
        tui.app.repaint()
        await tui.until(lambda: "Takeover" not in tui.text and "Standby" in tui.text)
        assert not [title for title, *_ in iter_commands(tui.app) if title.startswith(("takeover", "move"))]


async def test_move_without_a_destination_names_the_group() -> None:
    async with running_tui(WIDE, healthy_status()) as tui:
        group = tui.app.model.selected_group()
        assert group is not None
        with patch.object(tui.app, "_move_destinations", return_value=[]), patch.object(tui.app, "notify") as notify:
            tui.app.action_move()
        assert group.display_name in notify.call_args.args[0]
