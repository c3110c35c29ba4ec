"""The welcome screen, its flows and the membership actions, without real nodes."""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.api.client.public import list_ssh_hosts, parse_target
from hbcore.api.requests.nodes import CancelNodeChange, RemoveNode
from hbcore.daemon.api.backend import ABILITIES
from hbtui import settings
from screens.actions import membership
from screens.app import HbApp
from screens.dialogs.form import FormDialog
from screens.setup.connect import ConnectFlow
from screens.setup.keepalived import ImportFlow
from screens.welcome import WelcomeScreen
from tests.support.tui.first_run import nowhere
from tests.support.tui.memory_cluster import NODE2, FakeCluster, get_connection, healthy_status
from tests.support.tui.pilot import NARROW, TuiDriver, running_tui

__all__ = ["nowhere"]  # fixtures


@contextlib.asynccontextmanager
async def run_without_cluster(directory: Path) -> AsyncIterator[tuple[TuiDriver, WelcomeScreen]]:
    app = HbApp()
    async with app.run_test(size=NARROW) as pilot:
        tui = TuiDriver(app, pilot, FakeCluster(healthy_status()), directory)
        await tui.until(lambda: isinstance(app.screen, WelcomeScreen) and app.screen.state != "checking")
        assert isinstance(app.screen, WelcomeScreen)
        yield tui, app.screen


def test_ssh_host_list_skips_patterns_and_follows_includes(nowhere: Path) -> None:
    assert list_ssh_hosts() == ["hb1", "hb2"]
    (nowhere / "more").write_text(f"Include {nowhere}/config\n")
    assert list_ssh_hosts() == ["hb1"], "an Include cycle must terminate"


def test_target_with_the_sudo_prefix_uses_sudo() -> None:
    target = parse_target("sudo+alice@hb1:2222")
    assert (target.sudo, target.user, target.host, target.port) == (True, "alice", "hb1", 2222)
    assert not parse_target("sudo@hb1").sudo


async def test_failed_connection_stays_in_the_form_and_a_stopped_node_is_recognized(nowhere: Path) -> None:
    settings.save(settings.default_path(), ["cluster", "shop"], ["-oProxyCommand=x"])
    async with run_without_cluster(nowhere) as (tui, welcome):
        assert welcome.state == "none" and not {"s", "u"} & {choice.key for choice in welcome.choices}
        await tui.press("1")
        flow = tui.app.screen
        assert isinstance(flow, ConnectFlow)
        await tui.until(lambda: "-oProxyCommand=x" in flow.entry.form.errors.get("hosts", ""))
        (nowhere / "ha.cf").touch()
        await tui.press("escape")
        await tui.until(lambda: welcome.state == "stopped")
        assert welcome.choices[0].key in ("s", "u")


async def test_refused_user_is_not_told_that_there_is_no_cluster(nowhere: Path) -> None:
    def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        error = {"code": -32000, "message": "Permission denied.", "data": "not-permitted"}
        writer.write(json.dumps({"jsonrpc": "2.0", "id": None, "error": error}).encode() + b"\n")
        writer.close()

    server = await asyncio.start_unix_server(refuse, nowhere / "hbcore.sock")
    async with server, run_without_cluster(nowhere) as (_, welcome):
        assert welcome.state == "denied"


@pytest.mark.system
async def test_import_with_an_error_names_its_line_and_cannot_go_on(nowhere: Path) -> None:
    text = "vrrp_instance a {\ninterface eth0\nuse_vmac\nvirtual_router_id 1\nvirtual_ipaddress {\n10.0.0.9\n}\n}\n"
    (nowhere / "k.conf").write_text(text)
    async with run_without_cluster(nowhere) as (tui, _):
        await tui.press("i")
        await tui.until(lambda: isinstance(tui.app.screen, ImportFlow))
        flow = tui.app.screen
        assert isinstance(flow, ImportFlow)
        flow.source.form.set_values({"mode": "files", "files": f"lb1={nowhere}/k.conf lb2"})
        await tui.press("ctrl+n")
        await tui.until(lambda: flow.translation.result is not None)
        await tui.press("enter")
        assert flow.step is flow.translation
        assert f"{nowhere}/k.conf:3" in [line.text for line in flow.translation.report.lines]
        flow.leave(warn=True)
        flow.show_status("progress")
        flow.leave(warn=True)
        assert tui.app.screen is flow, "a warning that is no longer shown must be repeated"


async def test_invalid_host_keeps_the_connection_and_a_running_node_cannot_be_removed() -> None:
    async with running_tui(NARROW) as tui:
        tui.app.switch_cluster(["-oProxyCommand=x"])
        await tui.until(lambda: any("-oProxyCommand" in note.text for note in tui.app.model.log.messages))
        assert tui.app.model.source.target == str(tui.socket)
        await tui.select(f"node:{NODE2}")
        offered = [action for action in tui.app.list_offered_actions() if action in membership.ACTIONS]
        blocked = {action.id: action.find_blocker(tui.app) is not None for action in offered}
        assert blocked == {"node.add": False, "node.remove": True, "node.replace": True, "node.cancel": False}


async def test_unicast_removal_asks_for_addresses_and_other_backends_refuse(monkeypatch: pytest.MonkeyPatch) -> None:
    status = healthy_status()
    status = replace(status, links=[replace(link, media="ucast eth0 192.0.2.2") for link in status.links])
    async with running_tui(NARROW, status) as tui:
        app, actions = tui.app, {action.id: action for action in membership.ACTIONS}
        await tui.select(f"node:{NODE2}")
        actions["node.remove"].run(app)
        await tui.until(lambda: isinstance(app.screen, FormDialog) and app.focused is not None)
        assert isinstance(app.screen, FormDialog)
        app.screen.form.set_values({"old-address": "192.0.2.2, 192.0.2.3"})
        await tui.press("enter")
        request = RemoveNode(node=NODE2, old_address=["192.0.2.2", "192.0.2.3"])
        assert (await tui.wait_for_preview()).operation.command == request
        app.close_dialogs()
        app.perform(actions["node.cancel"])
        assert (await tui.wait_for_preview()).operation.command == CancelNodeChange()

        with monkeypatch.context() as patch:
            patch.setattr(HbApp, "shown_demo", object())
            assert actions["node.add"].find_blocker(app) and not actions["node.cancel"].find_blocker(app)
        get_connection(app.model).capabilities = replace(ABILITIES, engine="pacemaker")
        assert not any(action.is_offered(app) for action in actions.values())
