"""Acting: every change goes through a plan, `y` applies exactly that plan, and a viewer can change nothing at all."""

from __future__ import annotations

import asyncio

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

PAGES = ("b", "D", "r", "at")  # the keys of those that have keys of their own


def verbs(it: TuiDriver) -> list[str]:
    return [action.verb for action, _ in it.cluster.actions]


async def test_standby_shows_effects_first_and_y_applies_that_plan() -> None:
    for size in (WIDE, NARROW):
        async with running_tui(size) as it:
            await it.press("s")
            await it.shows("Standby node1", "(web)", "node1 > node2", "38.0 ms", "hbctl standby", "undo", "(*) all")
            assert it.cluster.actions == []
            generation = it.cluster.current_status.generation
            await it.press("y")
            await it.shows("Done after")
            (action, actor), *rest = it.cluster.actions
            assert not rest
            assert (action.verb, action.node, action.generation) == ("standby", NODE1, generation)
            assert actor.tool == "hbtui" and actor.uid is not None
            assert it.cluster.current_status.groups[0].node == NODE2
            assert "✔ move" in it.text
            await it.press("escape")
            await it.shows("standby", "WARNING")
            await it.press("f5")
            await it.shows("Online node1")
            await it.press("y")
            await it.shows("Done after")
            assert verbs(it) == ["standby", "online"]


async def test_a_key_right_after_the_cursor_means_the_row_under_it() -> None:
    async with running_tui(WIDE) as it:
        await it.shows("1 Nodes")
        nodes = it.app.dashboard.tables["nodes"]
        nodes.select(f"node:{NODE2}")  # its message has not arrived when the key does
        assert it.app.check_action("fence", ()) is True, "node2 is not the node that is looked through"
        it.app.action_standby()
        await it.shows("Standby node2")


async def test_a_ping_node_is_no_node_to_steer() -> None:
    async with running_tui(WIDE) as it:
        await it.shows("1 Nodes")
        it.app.dashboard.tables["nodes"].select("ping:192.168.100.254")
        await it.press("s")
        await it.pilot.pause(0.3)
        assert not isinstance(it.app.screen, PlanDialog)


async def test_enter_and_escape_are_harmless() -> None:
    async with running_tui(WIDE) as it:
        for leave in ("enter", "escape"):
            await it.press("s")
            await it.shows("Apply")
            await it.press(leave)
            await it.hides("Apply")
        await it.press("s")
        await it.shows("Apply")
        await it.press("r", "x", "enter", "enter")
        await it.hides("Apply")
        await asyncio.sleep(0.2)
        assert it.cluster.actions == []


async def test_progress_can_be_left_running() -> None:
    async with running_tui(WIDE) as it:
        goes_on, move = asyncio.Event(), it.cluster.move

        async def held(name: str, to: str | None) -> None:
            await goes_on.wait()
            await move(name, to)

        it.cluster.move = held  # type: ignore[method-assign]
        await it.press("s")
        await it.shows("Apply")
        await it.press("y")
        await it.shows("Running for", "⟳ move")
        await it.press("escape")
        await it.shows("pending 1")
        goes_on.set()
        await it.until(lambda: it.cluster.current_status.groups[0].node == NODE2)
        await it.shows("pending 0")


async def test_a_stale_plan_is_shown_again_not_run() -> None:
    async with running_tui(WIDE) as it:
        await it.press("s")
        await it.shows("Apply")
        it.cluster.set_node(NODE2, failures=1)  # the state moves on under the dialog
        await it.press("y")
        await it.shows("The state changed meanwhile", "Apply")
        assert it.cluster.actions == []
        await it.press("y")
        await it.shows("Done after")
        assert verbs(it) == ["standby"]


async def test_takeover_move_and_home() -> None:
    async with running_tui(WIDE) as it:
        await it.press("j", "t")
        await it.shows("Takeover by node2", "node1 > node2")
        await it.press("o")
        await it.shows("(*) local")
        await it.press("y")
        await it.shows("Done after")
        assert (it.cluster.actions[0][0].scope, it.cluster.actions[0][0].node) == ("local", NODE2)
        await it.press("escape", "2", "H")
        await it.shows("home", "node2 > node1")
        await it.press("y")
        await it.shows("Done after")
        await it.press("escape", "m")
        await it.shows("Move 192.168.100.100 to node2")
        await it.press("y")
        await it.shows("Done after")
        assert verbs(it) == ["takeover", "group-clear", "group-move"]


async def test_stop_asks_for_the_name_and_start_brings_it_back() -> None:
    async with running_tui(NARROW) as it:
        await it.press("2", "X")
        await it.shows("Stop 192.168.100.100", "Type 192.168.100.100 to allow it")
        field = it.app.screen.query_one("#typed")
        await it.until(lambda: field.has_focus)
        await it.press("y")
        await asyncio.sleep(0.2)
        assert it.cluster.actions == []
        await it.press("backspace", *"192.168.100.10", "enter", "y")
        await asyncio.sleep(0.2)
        assert it.cluster.actions == [], "almost the name is not the name"
        assert field.has_focus, "a typo can be corrected at once"
        await it.press("backspace", "0", "enter", "y")
        await it.shows("Done after")
        assert verbs(it) == ["group-stop"]
        await it.press("escape")
        await it.shows("stopped")
        await it.press("S")
        await it.shows("Start 192.168.100.100")
        await it.press("y")
        await it.until(lambda: verbs(it) == ["group-stop", "group-start"])


async def test_review_can_be_retried_after_a_failed_request() -> None:
    async with running_tui(NARROW) as it:  # this cluster has no configuration files, so each request fails
        await it.press("2", "delete")
        await it.shows("Delete 192.168.100.100", "r retry")
        assert "type the name here" not in it.text
        dialog = it.app.screen
        assert isinstance(dialog, ReviewDialog)
        failure = dialog.note
        await it.press("r")
        await it.until(lambda: dialog.draft_failed and dialog.note is not failure)


def one_lost() -> ClusterStatus:
    """node2 is not heard any more."""
    status = healthy_status()
    nodes = [msgspec.structs.replace(one, heard="lost") if one.heard != "self" else one for one in status.nodes]
    return msgspec.structs.replace(status, nodes=nodes)


async def test_a_node_that_answers_is_not_confirmed_off() -> None:
    """Only a fencing device can switch it off."""
    async with running_tui(WIDE) as it:
        await it.press("j", "F")
        await it.shows("Switch node2 off")


async def test_fence_needs_the_name_and_three_seconds() -> None:
    async with running_tui(WIDE, one_lost()) as it:
        await it.press("F")
        await asyncio.sleep(0.1)
        assert not isinstance(it.app.screen, PlanDialog), "a node does not fence itself"
        await it.press("j", "F")
        await it.shows("Confirm that node2 is off", "seen that node2 is powered off")
        await it.press("shift+tab")
        field = it.app.screen.query_one("#typed")
        field.focus()
        now = it.app.model.clock()
        it.app.model.clock = lambda: now  # however slowly this machine types
        await it.press(*"node2", "enter", "y")
        await it.shows("y works in 3")
        await asyncio.sleep(0.3)
        assert it.cluster.actions == []
        it.app.model.clock = lambda: now + CONFIRM_DELAY_S
        await it.hides("y works in")
        it.app.screen.query_one("#apply").focus()
        await it.press("y")
        await it.until(lambda: verbs(it) == ["fence"])
        assert it.cluster.actions[0][0].confirm_off


async def test_a_refusal_is_said() -> None:
    async with running_tui(WIDE) as it:
        why = Message(code="peer-standby", text="node2 is in standby: nobody could take over")
        original = it.cluster.plan_action

        async def refusing(action: Action) -> ActionPlan:
            return msgspec.structs.replace(await original(action), refused=why)

        it.cluster.plan_action = refusing  # type: ignore[method-assign]
        await it.press("s")
        await it.shows("Refused: node2 is in standby")
        await it.press("y", "enter")
        assert it.cluster.actions == []


async def test_keys_are_remapped_by_id() -> None:
    async with running_tui(WIDE, keys={"node.standby": "f5,B", "ui.quit": "Q"}) as it:
        await it.press("s")
        await asyncio.sleep(0.1)
        assert not isinstance(it.app.screen, PlanDialog)
        assert "F5 Standby" in it.lines[-1] and "Q Quit" in it.lines[-1]
        await it.press("B")
        await it.shows("Standby node1")


@pytest.mark.system
async def test_viewer_presses_every_key_everywhere_and_changes_nothing() -> None:
    async with running_tui(WIDE, role="viewer") as it:
        await it.shows("VIEWER")
        assert "Standby" not in it.lines[-1] and "? Help" in it.lines[-1]
        asked: list[str] = []
        original = it.cluster.plan_action

        async def counting(action: Action) -> ActionPlan:
            asked.append(action.verb)
            return await original(action)

        it.cluster.plan_action = counting  # type: ignore[method-assign]
        keys = {key for each in KEYS if each.id != "ui.quit" for key in each.keys.split(",")}
        keys |= {*"abcdefghijklmnoprstuvwxyzABCDEFGHIJKLMNOPRSTUVWXYZ", "enter", "delete", "f8"}
        verbs_only = {key for each in KEYS if each.mutates for key in each.keys.split(",")}
        on_pages = {"a", "c", "d", "u", "delete", "enter", "space"}
        places = [(["1", "j"], keys), (["2"], verbs_only), (["2", "enter"], verbs_only)]
        for place, pressed in [*places, *(([page], on_pages) for page in PAGES)]:
            await it.press("escape", "escape", *place)
            for key in sorted(pressed):
                await it.press(key)
                if len(it.app.screen_stack) > 1:
                    await it.press("y", "escape")
        await asyncio.sleep(0.2)
        assert it.cluster.actions == []
        assert set(asked) == {"if-off"}, "not even a plan is asked for, but for what is no order"
        target = it.app.model.source.target
        try:
            await it.app.model.act(target, Action(verb="standby", node=NODE1))
        except ControlError as error:
            assert error.code == "tui-viewer"
        else:
            raise AssertionError("the gate let a viewer act")
        for name, _, _ in iter_commands(it.app):
            assert not name.startswith(("standby", "takeover", "stop ", "start ", "move ", "fence"))


async def test_copy_gives_a_harmless_command() -> None:
    async with running_tui(WIDE) as it:
        await it.press("y")
        await it.pilot.pause()
        assert it.app.clipboard == f"hbctl --socket {it.socket} standby {NODE1} --dry-run"
        await it.press("2", "y")
        await it.pilot.pause()
        assert it.app.clipboard.endswith(f"group move 192.168.100.100 {NODE2} --dry-run")
        it.cluster.update_status(
            groups=[msgspec.structs.replace(it.cluster.current_status.groups[0], name="a; touch /tmp/x")]
        )
        await it.shows("a; touch")
        await it.press("y")
        await it.pilot.pause()
        assert "'a; touch /tmp/x'" in it.app.clipboard, "a name is never a second command"


async def test_the_gravest_dialog_fits_the_smallest_screen() -> None:
    async with running_tui(NARROW, one_lost()) as it:
        await it.press("j", "F")
        await it.shows(
            "Confirm that node2 is off", "type the name here", "reason", "Cancel", "y Apply", "Esc cancel", "Type node2"
        )


async def test_connection_lost_while_the_dialog_is_open() -> None:
    async with running_tui(WIDE, healthy_status()) as it:
        await it.press("s")
        await it.shows("Apply")
        assert it.cluster.server is not None
        await it.cluster.server.close()
        await it.until(lambda: it.app.model.source.phase == "lost")
        await it.press("y")
        await it.shows("Not connected")
        assert it.cluster.actions == []


async def test_what_the_engine_cannot_do_has_no_key() -> None:
    async with running_tui(WIDE) as it:
        assert it.app.check_action("takeover", ()) is True and it.app.check_action("add_group", ()) is True
        it.app.model.source.capabilities = BackendCapabilities(engine="other", verbs=["standby", "online"])
        assert [it.app.check_action(action, ()) for action in ("takeover", "add_group", "output")] == [False] * 3
        assert it.app.check_action("standby", ()) is True
        it.app.repaint()
        await it.until(lambda: "Takeover" not in it.text and "Standby" in it.text)
        assert not [title for title, *_ in iter_commands(it.app) if title.startswith(("takeover", "move"))]
