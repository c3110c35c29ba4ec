"""The screens of which snapshots are taken, and the keys that open them. Add a new screen to the function for its area.

Tabs, the sections of the configuration, and the steps of the wizard and of the setup flows are found automatically.
"""

from __future__ import annotations

import asyncio
from typing import Any
from unittest import mock

from hbcore.api.client.public import UnknownHostKey
from hbcore.api.errors import make_message
from hbcore.api.schema.changes import FencingQuestion, OverlapQuestion
from hbtui.demo import Demo, DemoClientStats, DemoLabState, DemoNodeState
from screens.dialogs.host_key import HostKeyDialog
from screens.dialogs.loading import LoadingDialog
from screens.dialogs.overlap import FencingOfferDialog, OverlapDialog
from screens.dialogs.split_brain import SplitBrainDialog
from screens.group_wizard import GroupWizard
from screens.setup.flow import Flow, FormStep
from screens.tabs.configuration import ConfigurationTab
from tests.support.tui.pilot import NARROW, WIDE
from tests.support.tui.snapshots.cluster import CACHE, DB, LOST_NODE, NODES, WEB
from tests.support.tui.snapshots.hosts import configure_this_host
from tests.support.tui.snapshots.recorder import Recorder, Tour
from tests.support.tui.snapshots.roll import visit_roll
from tests.support.tui.split_brain import build_comparison

HOST_KEY = UnknownHostKey("node2", 22, "ssh-ed25519", "SHA256:uNiVztksCsDhcc0u9e8BujQXVUpKZIDTMczCvj3tD2s", "node2")
FLOW_VALUES = {"nodes": "root@node1 root@node2", "host": "root@node4", "name": "shop"}


def build_overlap_question() -> OverlapQuestion:
    return OverlapQuestion(
        question=make_message("overlap-question", resources="caddy"),
        advice=make_message("overlap-advice"),
        if_yes=make_message("power-loss-timed", node="node1", to="node2", group="web", delay="600ms"),
        if_no=make_message("power-loss-confirm", node="node1", group="web"),
    )


def build_fencing_question() -> FencingQuestion:
    args = {"group": "db", "disks": "/dev/disk/by-id/wwn-0x5000c500a1b2c3d4"}
    return FencingQuestion(
        question=make_message("fencing-offer-question", **args),
        advice=make_message("fencing-offer-advice"),
        if_yes=make_message("fencing-offer-if-yes", **args),
        if_no=make_message("fencing-offer-if-no", **args),
    )


async def visit_tabs(tui: Recorder) -> None:
    for number, tab in enumerate(tui.app.dashboard.tabs.values(), 1):
        await tui.press(str(number))
        if isinstance(tab, ConfigurationTab):
            for section in tab.sections:
                await tui.capture(f"{tab.ID} {section}")
                await tui.press("right")
        else:
            await tui.capture(tab.ID)
    await tui.press("1", "!")
    await tui.capture("alarms")
    await tui.press("escape")


async def visit_pages(tui: Recorder) -> None:
    for name, row, key in (
        ("node details", "node:node1", "enter"),
        ("what if", "node:node2", "D"),
        ("group details", f"group:{DB}", "enter"),
        ("logs", f"group:{WEB}", "l"),
        ("overrides", "node:node1", "r"),
        ("clusters", "node:node1", "0"),
        ("doctor", "node:node1", "E"),
        ("report", "node:node1", "%"),
        ("history", "node:node1", "["),
    ):
        await tui.select(row)
        await tui.press(key)
        await tui.capture(name)
        await tui.press("escape")
    await tui.press("%")
    await tui.settle()
    await tui.press("down")
    await tui.capture("report on an outage")
    await tui.press("escape", "/", "d", "b")
    await tui.capture("filter")
    await tui.press("escape", ",")
    await tui.capture("settings")
    await tui.capture_dialog("theme picker", "enter")
    await tui.select("key:node.standby")
    await tui.capture_dialog("key capture", "enter")
    await tui.press("escape")


async def visit_commands(tui: Recorder) -> None:
    await tui.select(f"group:{CACHE}")
    await tui.capture_dialog("action menu", "space")
    await tui.capture_dialog("help", "?")
    await tui.capture_dialog("palette", ":")
    await tui.capture_dialog("move", "m")
    await tui.select("node:node3")
    await tui.capture_dialog("fence", "F")
    await tui.select("node:node2")
    await tui.press("s")
    await tui.capture("standby")
    await tui.press("y")
    await tui.capture("message")
    await tui.call(tui.app.clear_notifications)
    await tui.press("@")
    await tui.capture("command log")
    await tui.press("escape")
    await tui.call(tui.app.push_screen, HostKeyDialog(HOST_KEY))
    await tui.capture_dialog("host key")
    await tui.call(tui.app.push_screen, OverlapDialog(build_overlap_question()))
    await tui.capture_dialog("two copies")
    await tui.call(tui.app.push_screen, FencingOfferDialog(build_fencing_question()))
    await tui.capture_dialog("storage fencing")
    await tui.call(tui.app.push_screen, SplitBrainDialog(build_comparison("db", *NODES[:2])))
    await tui.capture_dialog("DRBD split brain")


async def visit_forms(tui: Recorder) -> None:
    await tui.capture_dialog("add link", "3", "a")
    await tui.press("4")
    await tui.select("fence:node2/0")
    await tui.press("a")
    await tui.capture("fence agents")
    await tui.capture_dialog("add fence device", "enter")
    never: asyncio.Future[Any] = asyncio.Future()
    await tui.call(tui.app.push_screen, LoadingDialog("fence_ipmilan", lambda: never))
    await tui.capture_dialog("loading")
    await tui.capture_dialog("add real server", "7", "a")
    await tui.press("5", "right")
    await tui.select("setting:deadtime")
    await tui.press("e")
    await tui.capture("edit setting")
    await tui.capture_dialog("review with diff", "ctrl+r", "d")
    await tui.capture_dialog("add alert recipient with errors", "right", "a", "ctrl+r")
    await tui.capture_dialog("add constraint", "right", "a")
    await tui.capture_dialog("edit file", "right", "e")
    await tui.capture_dialog("accept risk", "6", "enter")
    await tui.press("1")


async def visit_wizard(tui: Recorder) -> None:
    await tui.press("a", "down")
    wizard = tui.app.screen
    assert isinstance(wizard, GroupWizard)
    values = {"arg.address": "192.168.100.110", "arg.device": "/dev/disk/by-label/data"}
    for page in wizard.pages:
        assert wizard.page is page, wizard.form.errors
        await tui.call(wizard.form.set_values, {key: text for key, text in values.items() if key in wizard.form.rows})
        await tui.capture(f"wizard {wizard.pages.index(page) + 1} {page if isinstance(page, str) else page.kind}")
        await tui.press("pagedown")
    await tui.capture("wizard review")
    await tui.press("escape", "escape", "ctrl+g")
    await tui.capture("wizard search")
    await tui.capture_dialog("wizard agent", "p", "g", "enter")
    await tui.select(f"group:{WEB}")
    await tui.capture_dialog("edit group", "e")


async def visit_flow(tui: Recorder, name: str) -> None:
    """Capture each step of the setup flow that is open, and close it."""
    await tui.settle()
    flow = tui.app.screen
    assert isinstance(flow, Flow)
    for index, step in enumerate(flow.steps):
        if index:
            await tui.call(flow.action_next)
        assert flow.step is step, f"{name}: cannot reach step {index + 1}"
        if isinstance(step, FormStep):
            await tui.call(
                step.form.set_values, {key: text for key, text in FLOW_VALUES.items() if key in step.form.rows}
            )
        await tui.capture(f"{name} {index + 1}")
    await tui.call(flow.dismiss)


async def visit_demo(tui: Recorder) -> None:
    tui.app.demo = demo = Demo()
    lost = LOST_NODE[tui.state or "healthy"]
    nodes = {name: DemoNodeState("off" if name == lost and tui.state == "degraded" else "on") for name in NODES}
    demo.lab_state = DemoLabState(nodes, [{"from": lost}] if tui.state == "partitioned" else [])
    server = next(name for name in NODES if name != lost)
    demo.booted, demo.sockets = True, tui.app.model.targets
    demo.client_stats = DemoClientStats(node=server, page=server)
    await tui.call(tui.app.repaint)
    await tui.capture("demo")
    tui.app.demo = None


async def visit_cluster(tui: Recorder) -> None:
    for visit in (visit_tabs, visit_pages, visit_commands, visit_forms, visit_wizard):
        await visit(tui)
    await tui.press("n")
    await visit_flow(tui, "add node")
    await visit_demo(tui)


async def visit_replicas(tui: Recorder) -> None:
    await tui.select(f"group:{DB}")
    await tui.capture("overview")
    await tui.press("enter")
    await tui.capture("group details")


async def visit_first_run(tui: Recorder) -> None:
    await tui.capture("welcome")
    for key, name in (("c", "connect"), ("n", "create cluster"), ("i", "import keepalived")):
        await tui.press(key)
        await visit_flow(tui, name)
    configure_this_host()
    with mock.patch("os.geteuid", return_value=0):
        await tui.press("c", "escape")  # the welcome screen looks at the host again when it is uncovered
        await tui.capture("welcome to a stopped node")
    await tui.press("s")
    await visit_flow(tui, "start node")


TOURS = [
    tour
    for size in (NARROW, WIDE)
    for tour in (
        Tour("healthy", size, visit_cluster, "healthy"),
        Tour("degraded", size, visit_cluster, "degraded", NODES[:2]),
        Tour("partitioned", size, visit_cluster, "partitioned"),
        Tour("minority", size, visit_tabs, "partitioned", NODES[:1]),  # the TUI is cut off together with node1
        Tour("resyncing", size, visit_replicas, "resyncing", NODES[:1]),
        Tour("roll", size, visit_roll, "healthy"),
        Tour("first-run", size, visit_first_run),
    )
]
