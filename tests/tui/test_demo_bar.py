"""The demo bar, its hints and the choice of a fault's node, without a cluster."""

from __future__ import annotations

import sys

import pytest
from msgspec.structs import replace

from hbcore.messages import format_message, i18n
from hbcore.messages.en.tui_demo import MESSAGES
from hbcore.messages.text_width import display_width
from hbtui.demo import Demo, DemoClientStats, DemoLabState, DemoNodeState, DemoPageGap
from hbtui.demo_tour import STEPS, Tour, TourState
from screens.actions.demo import find_target
from screens.demo_bar import render_client
from tests.support.tui.memory_cluster import healthy_status
from tests.support.tui.pilot import NARROW, running_tui
from tests.support.wait import async_until

ALL_ACTIONS = {step.action_id for step in STEPS}


def make_demo(**power: str) -> Demo:
    demo = Demo()
    demo.booted, demo.client_stats = True, DemoClientStats(node="node1", page="node1")
    demo.lab_state = DemoLabState({name: DemoNodeState(state) for name, state in power.items()})
    return demo


def test_tour_suggests_reverting_first_and_skips_what_the_user_has_already_done() -> None:
    tour, status = Tour(), healthy_status()
    healthy = TourState(make_demo(node1="on", node2="on"), status)
    in_standby = replace(status, nodes=[replace(status.nodes[0], state="standby"), *status.nodes[1:]])
    recovered = make_demo(node1="on", node2="on")
    recovered.hung_node = "node1"
    for state, expected in (
        (healthy, "power-off"),
        (replace(healthy, status=in_standby), "online"),
        (replace(healthy, in_history=True), "live"),
        (replace(healthy, status=in_standby), "online"),
        (healthy, "power-off"),
        (TourState(make_demo(node1="on", node2="off"), status), "power-on"),
        (healthy, "hang"),
        (replace(healthy, is_hbcore=False), "maintenance"),
        (TourState(recovered, status), "add"),
    ):
        step = tour.advance(state, ALL_ACTIONS)
        assert step is not None and step.name == expected


@pytest.mark.parametrize("language", ["en", "zh"])
def test_every_hint_fits_80_columns(language: str) -> None:
    i18n.set_language({"HBCORE_LANG": language})
    try:
        prefix = " " + format_message("tui-demo-try")
        codes = [code for code in MESSAGES if code.startswith(("tui-demo-try-", "tui-demo-tip-"))]
        hints = [prefix + format_message(code, key="K", name="node1") for code in codes]
    finally:
        i18n.set_language({})
    assert hints and [hint for hint in hints if display_width(hint) > 80] == []


@pytest.mark.parametrize(("stall_ms", "tone"), [(0.0, "bad"), (300.0, "ok")])
def test_open_gap_is_an_outage_unless_the_client_itself_stalled(stall_ms: float, tone: str) -> None:
    demo = make_demo(node1="on")
    demo.client_stats = DemoClientStats(page="node1", page_gap=DemoPageGap(312.0, open=True, stall_ms=stall_ms))
    assert render_client(demo)[-1][1] == tone


async def test_fault_keys_exist_only_in_the_demo_and_follow_the_keymap_and_the_selection() -> None:
    async with running_tui(NARROW, keys={"demo.power_off": "K"}) as tui:
        app, (first, second) = tui.app, [node.name for node in healthy_status().nodes[:2]]
        assert {action.id for action in app.all_actions} >= ALL_ACTIONS
        assert not [action for action in app.list_offered_actions() if action.section == "demo"]
        app.demo = demo = make_demo(**{first: "on", second: "off"})
        demo.sockets = [app.model.source.target]
        await tui.select(f"node:{first}")
        await tui.shows("K Power off", "A Heal all")
        assert find_target(app, demo) == first
        await tui.select(f"group:{healthy_status().groups[0].name}")
        await tui.shows("P Power on")
        assert find_target(app, demo) == second
        demo.sockets = ["/another/cluster.sock"]
        await tui.hides("P Power on", "DEMO")


async def test_lab_startup_error_is_kept_without_control_characters() -> None:
    demo = Demo((sys.executable, "-c", "import sys; print('no room \\x1b[2J', file=sys.stderr); sys.exit(1)"))
    await demo.start()
    await async_until(lambda: demo.exit_reason is not None)
    assert demo.exit_reason == "no room [2J" and not demo.is_running
    await demo.close()
