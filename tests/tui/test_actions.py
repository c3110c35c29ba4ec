"""Operator actions in the TUI, judged by the actions that a fake cluster receives.

Every change is previewed as a plan, `y` applies exactly that plan, and a viewer cannot change anything.
"""

from __future__ import annotations

import asyncio
import itertools
from pathlib import Path

import pytest
from msgspec.structs import replace
from textual import events
from textual.command import CommandPalette

from hbcore.api.client.last_command import load_last_command
from hbcore.api.client.public import ControlError
from hbcore.api.schema.actions import Action, ActionPlan, SettleResult
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import CheckStatus, ClusterStatus, StateOverride
from hbcore.pacemaker.backend import ABILITIES as PACEMAKER_ABILITIES
from hbtui.state.command_log import describe_result
from hbtui.widgets.live_table import LiveTable
from screens.app import TABS, HbApp
from screens.dialogs.action_lists import ActionMenu, HelpDialog
from screens.dialogs.palette import iter_commands
from screens.pages.settings import find_key_conflict
from tests.support.daemon.patroni import build_report
from tests.support.tui.memory_cluster import (
    NODE1,
    NODE2,
    FakeCluster,
    degraded_status,
    get_connection,
    healthy_status,
    large_status,
    serving,
)
from tests.support.tui.pilot import NARROW, WIDE, TuiDriver, running_tui

pytestmark = pytest.mark.usefixtures("blank_behind_dialogs")

GROUP = "192.168.100.100"
GROUP_ROW, NODE1_ROW, NODE2_ROW = f"group:{GROUP}", f"node:{NODE1}", f"node:{NODE2}"
INTERCEPTED_KEYS = {"ctrl+a", "ctrl+b", "ctrl+d", "ctrl+k", "ctrl+s", "ctrl+space", "ctrl+o", "f10", "f11"}


def executed(tui: TuiDriver) -> list[Action]:
    return [action for action, _ in tui.cluster.actions]


def executed_verbs(tui: TuiDriver) -> list[str]:
    return [action.verb for action in executed(tui)]


def offered_ids(tui: TuiDriver) -> set[str]:
    return {action.id for action in tui.app.list_offered_actions()}


def has_dialog(tui: TuiDriver) -> bool:
    return len(tui.app.screen_stack) > 1


def hold_moves(cluster: FakeCluster) -> asyncio.Event:
    """Make every move wait until the returned event is set."""
    proceed, move = asyncio.Event(), cluster.move

    async def blocked_move(name: str, to: str | None) -> None:
        await proceed.wait()
        await move(name, to)

    cluster.move = blocked_move  # type: ignore[method-assign]
    return proceed


# -- The confirmation dialog -------------------------------------------------------------------------------------------


async def test_standby_shows_the_impact_first_and_y_applies_that_plan() -> None:
    async with running_tui(NARROW) as tui:
        await tui.select(NODE1_ROW)
        await tui.press("s")
        await tui.shows("Standby node1", "node1 → node2", "only node", "$ hbctl standby", "y Apply")
        positions = [tui.text.index(text) for text in ("about 1 s", "node1 → node2", "only node", "$ hbctl")]
        assert positions == sorted(positions) and executed(tui) == []
        tui.cluster.set_node(NODE2, failures=1)  # this does not change the plan
        await tui.press("r", *"kernel", "enter")
        await tui.confirm()
        ((action, actor),) = tui.cluster.actions
        assert (action.verb, action.node, action.reason) == ("standby", NODE1, "kernel")
        last = load_last_command()
        assert action.plan_digest and last is not None and last.undo_id == "a0"
        assert actor.tool == "hbtui" and tui.cluster.current_status.groups[0].node == NODE2
        await tui.shows("u Undo", "s Online")
        assert "? Help" in tui.lines[-1], "the message must not cover the footer"
        await tui.click("u Undo")
        await tui.confirm()
        assert executed_verbs(tui) == ["standby", "undo"]


@pytest.mark.system
async def test_enter_and_escape_do_not_apply_a_plan() -> None:
    async with running_tui(WIDE) as tui:
        await tui.select(NODE1_ROW)
        for keys in ([], ["enter"], ["r", "x", "enter", "enter"]):
            await tui.press("s")
            await tui.wait_for_preview()
            await tui.press(*keys)
            assert has_dialog(tui), "an Enter that is left over from a form must not cancel the review either"
            await tui.press("escape")
            await tui.until(lambda: not has_dialog(tui))
        assert executed(tui) == []


@pytest.mark.system
async def test_command_left_running_reports_its_result_in_a_message() -> None:
    async with running_tui(WIDE) as tui:
        proceed = hold_moves(tui.cluster)
        await tui.select(NODE1_ROW)
        await tui.press("s", "y")
        await tui.shows("Running for", "↻ move")
        await tui.press("escape")
        await tui.until(lambda: not has_dialog(tui))
        proceed.set()
        await tui.shows("Done after", "u Undo")
        assert not tui.app.model.log.entries[-1].in_progress


@pytest.mark.system
async def test_failure_and_refusal_stay_open_with_their_reasons() -> None:
    async with running_tui(WIDE) as tui:

        async def fail(command_id: int, timeout_s: float) -> SettleResult:
            return SettleResult(done=True, ok=False, messages=[Message(code="failed", text="[b]httpd-crashed")])

        tui.cluster.wait_settled = fail  # type: ignore[method-assign]
        await tui.select(NODE2_ROW)
        await tui.press("t", "y")
        await tui.shows("[b]httpd-crashed")
        assert has_dialog(tui)
        await tui.press("y", "escape")
        original = tui.cluster.plan_action

        async def refuse(action: Action) -> ActionPlan:
            return replace(await original(action), refusal=Message(code="peer-standby", text="nobody-left"))

        tui.cluster.plan_action = refuse  # type: ignore[method-assign]
        await tui.press("s")
        await tui.shows("nobody-left")
        await tui.press("y", "enter")
        await tui.until(lambda: not has_dialog(tui))
        assert executed_verbs(tui) == ["takeover"]


@pytest.mark.system
async def test_failed_command_is_undone_from_its_dialog(monkeypatch: pytest.MonkeyPatch) -> None:
    async def fail_first(command_id: int, timeout_s: float) -> SettleResult:
        result = await wait_settled(command_id, timeout_s)  # or the move would overwrite the states set below
        return SettleResult(done=result.done, ok=command_id > 1, messages=[])

    async with running_tui(NARROW) as tui:
        wait_settled = tui.cluster.wait_settled
        monkeypatch.setattr(tui.cluster, "wait_settled", fail_first)
        await tui.select(NODE1_ROW)
        await tui.press("s", "y")
        await tui.shows("u Undo", "Esc Close")
        for state, mark in (("starting", "✖"), ("started", "✔")):
            tui.cluster.set_group(GROUP, node=NODE2, state=state)
            await tui.shows(f"{mark} move")
        await tui.press("u")
        await tui.shows("y Apply")
        await tui.press("y")
        await tui.until(lambda: tui.app.screen is tui.app.dashboard)
        assert executed_verbs(tui) == ["standby", "undo"]


@pytest.mark.system
async def test_stale_plan_is_shown_again_instead_of_applied() -> None:
    async with running_tui(WIDE) as tui:
        await tui.select(NODE1_ROW)
        await tui.press("s")
        await tui.wait_for_preview()
        tui.cluster.set_group(GROUP, node=NODE2)
        await tui.press("y")
        await tui.shows("The plan has changed", "y Apply")
        assert executed(tui) == []
        await tui.confirm()
        assert executed_verbs(tui) == ["standby"]


@pytest.mark.system
async def test_typed_name_is_kept_when_a_stale_stop_plan_is_shown_again() -> None:
    async with running_tui(WIDE) as tui:
        await tui.select(GROUP_ROW)
        await tui.press("X")
        dialog = await tui.wait_for_preview()
        stale = dialog.operation.preview
        tui.cluster.set_group(GROUP, node=NODE2)
        await tui.press(*GROUP, "enter", "y")
        await tui.until(lambda: dialog.operation.preview not in (None, stale) and not dialog.is_loading)
        assert executed(tui) == [] and not dialog.name_missing
        await tui.press("y")
        await tui.until(lambda: executed_verbs(tui) == ["group-stop"])


@pytest.mark.system
async def test_switchover_offers_neither_a_witness_nor_a_duration() -> None:
    status = large_status(3, 1, 2)
    leader, replica, witness = status.nodes
    check = CheckStatus(node=leader.name, group="group-000", name="pg", patroni=build_report("node1", "node1"))
    status = replace(status, nodes=[leader, replica, replace(witness, witness=True)], checks=[check])
    async with running_tui(NARROW, status) as tui:
        await tui.select("group:group-000")
        await tui.press("m")
        await tui.shows(f"move group-000 {replica.name}")
        await tui.press("n", "f")
        await tui.confirm()
        assert [(action.node, action.duration_s) for action in executed(tui)] == [(replica.name, 0)]


@pytest.mark.system
async def test_destination_and_duration_are_sent_as_chosen() -> None:
    status = large_status(3, 1, 2)
    first, second, third = (node.name for node in status.nodes)
    async with running_tui(NARROW, status) as tui:
        await tui.select("group:group-000")
        await tui.press("m")
        await tui.shows(f"move group-000 {second}")
        await tui.press("n", "f", *"soon", "enter", "y")
        await tui.shows('"soon"')
        assert executed(tui) == [], "an invalid duration must block the plan"
        await tui.press("f", "f", *"30m", "enter")
        await tui.shows("--for 30m")
        await tui.confirm()
        await tui.select(f"node:{first}")
        await tui.press("t")
        await tui.confirm()
        assert [(action.verb, action.node, action.scope, action.duration_s) for action in executed(tui)] == [
            ("group-move", third, "all", 1800),
            ("takeover", first, "all", 0),
        ]


@pytest.mark.system
async def test_stop_requires_the_display_name_and_start_does_not() -> None:
    status = healthy_status()
    async with running_tui(NARROW, replace(status, groups=[replace(status.groups[0], title="shop")])) as tui:
        await tui.select(GROUP_ROW)
        await tui.press("X")
        dialog = await tui.wait_for_preview()
        await tui.shows("Stop shop", "Type shop to confirm")
        await tui.press(*"sho", "enter", "y")
        assert dialog.sent_at is None, "a partial name must not confirm"
        assert dialog.name_input.has_focus, "a typo can be corrected at once"
        await tui.press("backspace", "p", "enter", "y")
        await tui.shows("Done after", "S Start")
        await tui.press("S", "y")
        await tui.until(lambda: executed_verbs(tui) == ["group-stop", "group-start"])


def status_with_lost_peer() -> ClusterStatus:
    """Return a status in which node2 is lost."""
    status = healthy_status()
    return replace(status, nodes=[status.nodes[0], replace(status.nodes[1], contact="lost")])


async def test_reachable_node_is_offered_fencing_and_cannot_be_confirmed_off() -> None:
    async with running_tui(WIDE) as tui:
        await tui.select(NODE1_ROW)
        await tui.press("F")
        assert not has_dialog(tui), "a node does not fence itself"
        tui.app.confirm(Action(verb="fence", node=NODE1, confirm_off=True))
        assert not has_dialog(tui), "the node responds to the TUI"
        await tui.select(NODE2_ROW)
        await tui.press("F")
        assert (await tui.wait_for_preview()).operation.command == Action(verb="fence", node=NODE2)


@pytest.mark.system
async def test_manual_fence_confirmation_requires_the_name() -> None:
    async with running_tui(NARROW, status_with_lost_peer()) as tui:
        await tui.select(NODE2_ROW)
        await tui.press("F")
        await tui.shows("Confirm that node2 is off", "verified that node2 is powered off", "Type node2", "Esc Cancel")
        dialog = await tui.wait_for_preview()
        await tui.press(*"node", "enter")
        assert dialog.find_blocker() and dialog.sent_at is None
        await tui.press("2", "enter")
        assert dialog.find_blocker() is None and dialog.sent_at is None
        await tui.confirm()
        assert [(action.verb, action.confirm_off) for action in executed(tui)] == [("fence", True)]


@pytest.mark.system
async def test_refused_fence_confirmation_can_ignore_arp_after_typing_the_name(monkeypatch: pytest.MonkeyPatch) -> None:
    async with running_tui(NARROW, status_with_lost_peer()) as tui:
        model = tui.app.model
        plan_action = type(model).plan

        async def plan(_: object, target: str, action: Action) -> ActionPlan:
            result = await plan_action(model, target, action)
            refusal = Message(code="fence-vip-responds", text="still responds")
            return result if action.ignore_arp else replace(result, refusal=refusal, level=0)

        monkeypatch.setattr(type(model), "plan", plan)
        await tui.select(NODE2_ROW)
        await tui.press("F")
        await tui.shows("still responds", "ignore replies")
        await tui.press("o")
        await tui.shows("Type node2")
        await tui.press(*"node2", "enter")
        await tui.confirm()
        assert [(action.confirm_off, action.ignore_arp) for action in executed(tui)] == [(True, True)]


async def test_plan_is_not_applied_after_the_connection_is_lost() -> None:
    async with running_tui(WIDE) as tui:
        await tui.select(NODE1_ROW)
        await tui.press("s")
        dialog = await tui.wait_for_preview()
        assert tui.cluster.server is not None
        await tui.cluster.server.close()
        await tui.until(lambda: tui.app.model.source.phase == "lost")
        await tui.press("y")
        await tui.shows("Not connected", "r Retry")
        assert executed(tui) == [] and not dialog.operation.accepted


@pytest.mark.system
@pytest.mark.parametrize("is_sent", [False, True])
async def test_dialog_continues_through_another_node(tmp_path: Path, is_sent: bool) -> None:
    status = healthy_status()
    clusters = [FakeCluster(replace(status, node=node), 0.01) for node in (NODE1, NODE2)]
    sockets = [tmp_path / "1", tmp_path / "2"]
    app = HbApp([str(socket) for socket in sockets])
    async with (
        serving(clusters[0], sockets[0]),
        serving(clusters[1], sockets[1]),
        app.run_test(size=NARROW) as pilot,
    ):
        tui = TuiDriver(app, pilot, clusters[0], sockets[0])
        await tui.until(lambda: all(source.status is not None for source in app.model.store.sources.values()))
        app.confirm(Action(verb="group-move", group=GROUP, node=NODE2))
        operation = (await tui.wait_for_preview()).operation
        old, new = clusters if operation.target == str(sockets[0]) else clusters[::-1]
        proceed = hold_moves(old)
        if is_sent:
            await tui.press("y")
            await tui.until(lambda: operation.accepted)
        assert old.server is not None
        await old.server.close()
        if is_sent:
            await tui.until(lambda: app.model.log.entries[-1].command_id == 0)
            assert describe_result(app.model.log.entries[-1])[1] == "warn", "the result is not known yet"
            await new.move(GROUP, NODE2)
            await tui.shows("Done after")
        else:
            await tui.shows("Now connected through")
            await tui.confirm()
        assert (len(old.actions), len(new.actions)) == (is_sent, not is_sent)
        proceed.set()


async def test_dialog_stays_with_a_busy_node_but_leaves_a_silent_one(tmp_path: Path) -> None:
    clusters = [FakeCluster(replace(healthy_status(), node=node), 0.01) for node in (NODE1, NODE2)]
    sockets = [tmp_path / "1", tmp_path / "2"]
    app = HbApp([str(socket) for socket in sockets])
    async with serving(clusters[0], sockets[0]), serving(clusters[1], sockets[1]), app.run_test(size=NARROW) as pilot:
        tui, sources = TuiDriver(app, pilot, clusters[0], sockets[0]), app.model.store.sources
        await tui.until(lambda: all(source.status is not None for source in sources.values()))
        app.confirm(Action(verb="group-move", group=GROUP, node=NODE2))
        operation = (await tui.wait_for_preview()).operation
        now = app.model.clock()
        app.model.clock = lambda: now
        for age_s, is_replaced in ((5.0, False), (15.0, True)):
            for source in sources.values():
                source.received_at = now - age_s if source.target == operation.target else now
            assert app.model.live_source.target != operation.target
            assert operation.is_target_replaced == is_replaced


# -- The table of actions ----------------------------------------------------------------------------------------------


@pytest.mark.system
async def test_standby_on_a_group_concerns_only_the_node_that_runs_it() -> None:
    async with running_tui(WIDE, degraded_status()) as tui:  # connected to node1, while the group runs on node2
        await tui.select(GROUP_ROW)
        await tui.press("s")
        assert (await tui.wait_for_preview()).operation.command == Action(verb="standby", node=NODE2)
        await tui.press("escape")
        tui.cluster.place_group(GROUP, None, "stopped")
        await tui.until(lambda: tui.app.model.selected_node() is None)
        await tui.press("s")
        assert not has_dialog(tui)


@pytest.mark.system
async def test_footer_menu_and_palette_follow_the_selection_and_work_by_mouse() -> None:
    async with running_tui(NARROW) as tui:
        await tui.select(GROUP_ROW)
        await tui.until(lambda: "m Move" in tui.lines[-1] and "Standby" not in tui.lines[-1])
        await tui.click("Space Actions")
        await tui.shows("Actions for")
        await tui.press("pagedown", "pagedown")  # the disabled entries come last
        await tui.shows("is already running")
        await tui.click("Start  ")
        assert isinstance(tui.app.screen, ActionMenu), "a disabled entry does nothing"
        await tui.press("home")
        await tui.click("Maintenance")
        assert (await tui.wait_for_preview()).operation.command == Action(verb="maintenance-on", group=GROUP)
        await tui.click("Esc Cancel")
        await tui.click("✔ node2", button=3)
        await tui.click("Takeover")
        await tui.click("y Apply")
        await tui.shows("Done after")
        assert [(action.verb, action.node) for action in executed(tui)] == [("takeover", NODE2)]
        await tui.press("space", "colon")
        await tui.until(lambda: isinstance(tui.app.screen, CommandPalette))


@pytest.mark.system
async def test_action_is_not_run_on_another_row_or_view_than_it_was_chosen_for() -> None:
    async with running_tui(WIDE, large_status(2, 3, 1)) as tui:
        await tui.select("group:group-001")
        await tui.press("space")
        groups = tui.cluster.current_status.groups
        tui.cluster.update_status(groups=[groups[0], groups[2]])
        await tui.until(lambda: tui.app.view.selection == "group:group-002")
        await tui.press("X")
        await tui.shows("does not apply")
        assert not has_dialog(tui)
        details = next(action for action in tui.app.all_actions if action.id == "overview.details")
        await tui.press("2")
        await tui.until(lambda: tui.app.view.selection.startswith("event:"))
        tui.app.perform(details)  # as a click on the footer does before that is repainted
        assert tui.app.view.ID == "events"


async def test_double_click_beside_the_palette_closes_only_the_palette() -> None:
    async with running_tui(NARROW) as tui:
        await tui.press("colon")
        await tui.until(lambda: isinstance(tui.app.screen, CommandPalette) and tui.app.screen.is_mounted)
        for _ in range(2):
            tui.app.screen.post_message(events.Click(None, 0, 0, 0, 0, 1, False, False, False))
        await tui.until(lambda: not has_dialog(tui))
        await tui.press("2")
        assert tui.app.view.ID == "events"


async def test_palette_does_not_open_over_a_dialog() -> None:
    async with running_tui(NARROW) as tui:
        await tui.select(NODE1_ROW)
        await tui.press("s")
        dialog = await tui.wait_for_preview()
        await tui.press("ctrl+p", "d")
        await tui.until(lambda: dialog.shows_details)


@pytest.mark.system
async def test_help_finds_the_actions_of_other_views_and_runs_an_offered_one() -> None:
    async with running_tui(NARROW) as tui:
        await tui.select(NODE2_ROW)
        await tui.press("question_mark", *"combine")
        dialog = tui.app.screen
        assert isinstance(dialog, HelpDialog)
        assert [row.key for row in dialog.table.rows if not row.is_note] == ["whatif.mark"]
        await tui.press("enter")
        assert tui.app.screen is dialog
        await tui.press("ctrl+u", *"takeover", "enter")
        assert (await tui.wait_for_preview()).operation.command == Action(verb="takeover", node=NODE2)


async def test_no_key_is_ambiguous_for_any_view_and_kind_of_row() -> None:
    async with running_tui(WIDE, degraded_status()) as tui:
        app = tui.app
        assert len({action.id for action in app.all_actions}) == len(app.all_actions)
        assert not INTERCEPTED_KEYS & {key for action in app.all_actions for key in app.get_keys(action)}
        assert not [a.id for a in app.all_actions if a.mutates and "ctrl" in a.keys]
        for first, second in itertools.combinations(app.all_actions, 2):  # also covers rows that are not on screen
            views = {app.find_view(first), app.find_view(second)} - {None}
            is_same_row = set(first.kinds) & set(second.kinds) or not (first.kinds or second.kinds)
            if len(views) < 2 and is_same_row and not (first.when or second.when):
                assert not set(app.get_keys(first)) & set(app.get_keys(second)), (first.id, second.id)
        get_connection(app.model).capabilities = None  # offers the actions of both backends
        for view_key in (*map(str, range(1, len(TABS) + 1)), "r", "comma", "exclamation_mark"):
            await tui.press(view_key)
            await tui.until(lambda: app.view.is_mounted)
            rows = [row for table in app.view.query(LiveTable) for row in table.rows if not row.is_note]
            for selection in ("", *{row.key.partition(":")[0]: row.key for row in rows}.values()):
                app.model.selection = selection
                offered = [action for action in (*app.view.ACTIONS, *app.global_actions) if action.is_offered(app)]
                keys = [key for action in offered for key in app.get_keys(action)]
                assert [key for key in keys if keys.count(key) > 1] == [], (view_key, selection)


async def test_keys_are_remapped_by_id_and_conflicts_respect_the_kind_of_row() -> None:
    async with running_tui(WIDE, keys={"node.standby": "f5,W"}) as tui:
        await tui.select(NODE1_ROW)
        await tui.press("s")
        assert not has_dialog(tui) and "F5 Standby" in tui.lines[-1]
        await tui.press("W")
        await tui.shows("Standby node1")
        standby = next(action for action in tui.app.all_actions if action.id == "node.standby")
        conflicts = {key for key in ("t", "q", "j", "s", "R") if find_key_conflict(tui.app, standby, key)}
        assert conflicts == {"t", "q", "j"}, "s belongs to its counterpart, and R to groups"


@pytest.mark.system
async def test_viewer_cannot_change_anything_with_any_action() -> None:
    async with running_tui(WIDE, degraded_status(), role="viewer") as tui:
        app, planned, original = tui.app, list[str](), tui.cluster.plan_action

        async def recording_plan(action: Action) -> ActionPlan:
            planned.append(action.verb)
            return await original(action)

        tui.cluster.plan_action = recording_plan  # type: ignore[method-assign]
        for view_key, row in (("1", NODE2_ROW), ("1", GROUP_ROW), ("r", f"override:pin/{GROUP}/{NODE2}")):
            await tui.press(view_key)
            await tui.select(row)
            assert "Standby" not in tui.lines[-1] and "? Help" in tui.lines[-1]
            for key in {key for action in app.list_offered_actions() if action.mutates for key in app.get_keys(action)}:
                await tui.press(key)
                assert not has_dialog(tui), key
        app.confirm(Action(verb="standby", node=NODE1))
        assert not has_dialog(tui) and executed(tui) == [] and planned == []
        with pytest.raises(ControlError) as raised:
            await app.model.act(app.model.source.target, Action(verb="standby", node=NODE1))
        assert raised.value.code == "tui-viewer"
        assert not [name for name, *_ in iter_commands(app, "move") if name.startswith(("standby", "stop ", "move "))]


async def test_copy_yields_a_quoted_dry_run_command() -> None:
    async with running_tui(WIDE) as tui:
        await tui.select(NODE1_ROW)
        await tui.press("y")
        assert tui.app.clipboard == f"hbctl --socket {tui.socket} standby {NODE1} --dry-run"
        tui.cluster.update_status(groups=[replace(tui.cluster.current_status.groups[0], name="a; touch x")])
        await tui.select("group:a; touch x")
        await tui.press("y")
        assert tui.app.clipboard.endswith(f"group move 'a; touch x' {NODE2} --dry-run")


async def test_only_the_actions_of_the_backend_are_offered() -> None:
    async with running_tui(WIDE) as tui:
        await tui.select(GROUP_ROW)
        pacemaker_only = {"group.ban", "group.promote"}
        assert "ui.output" in offered_ids(tui) and not pacemaker_only & offered_ids(tui)
        assert [name for name, *_ in iter_commands(tui.app, "move") if name.startswith(f"move {GROUP} {NODE2}")]
        get_connection(tui.app.model).capabilities = PACEMAKER_ABILITIES
        assert {"ui.output", *pacemaker_only} <= offered_ids(tui)
        await tui.press("B")
        assert (await tui.wait_for_preview()).operation.command == Action(verb="group-ban", group=GROUP, node=NODE1)
        await tui.press("escape")


async def test_alternative_to_a_key_of_the_other_backend_fits_the_message_row() -> None:
    async with running_tui(NARROW) as tui:
        await tui.select(f"group:{healthy_status().groups[0].name}")
        await tui.press("B")
        await tui.shows("`hbctl group move GROUP NODE`")


async def test_key_of_a_hidden_tab_says_why_it_is_hidden() -> None:
    async with running_tui(WIDE, healthy_status()) as tui:
        await tui.press("7")
        await tui.shows("has nothing to show there")
        get_connection(tui.app.model).capabilities = PACEMAKER_ABILITIES
        await tui.press("7")
        await tui.shows("backend does not support it")


async def test_rebooting_standby_is_shown_as_such_and_can_be_brought_online() -> None:
    status = healthy_status()
    nodes = [status.nodes[0], replace(status.nodes[1], state="offline", contact="left")]
    status = replace(status, nodes=nodes, state_overrides=[StateOverride(kind="standby", subject=NODE2)])
    async with running_tui(NARROW, status) as tui:
        await tui.select(NODE2_ROW)
        await tui.shows("node2 is in standby, and is rebooting or stopped", "s Online")
        assert "OFFLINE" not in tui.text and tui.text.count("rebooting or stopped") == 2
        await tui.press("s")
        assert (await tui.wait_for_preview()).operation.command == Action(verb="online", node=NODE2)


async def test_standby_that_falls_silent_is_unreachable_and_a_witness_is_marked() -> None:
    status = healthy_status()
    nodes = [status.nodes[0], replace(status.nodes[1], state="offline", contact="lost", witness=True)]
    status = replace(status, nodes=nodes, state_overrides=[StateOverride(kind="standby", subject=NODE2)])
    async with running_tui(NARROW, status) as tui:
        await tui.shows("unreachable", "witness")
        assert "rebooting" not in tui.text
