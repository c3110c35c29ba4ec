"""Edit a Pacemaker configuration by keys. The real handlers and Pacemaker's tools answer, from a CIB file."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest

from hbcore.admin import cib_worker, offline_agents, serve
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.registry import decode_request
from hbcore.api.schema import ApiStruct, DraftParams, RequestParams
from hbcore.pacemaker.backend import ABILITIES, PacemakerBackend
from screens.group_wizard import GroupWizard
from tests.support.pacemaker.file_cluster import FileCluster
from tests.support.tui.pilot import NARROW, running_tui

pytestmark = [pytest.mark.slow, pytest.mark.needs("crm_mon", "crm_simulate", "crm_verify")]


async def test_clone_constraint_and_settings_are_edited(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    c = FileCluster(tmp_path, monkeypatch, "", '<primitive id="web" class="ocf" provider="pacemaker" type="Dummy"/>')
    backend, drafts = await PacemakerBackend.create(), list[ChangeRequest]()

    async def answer(method: str, params: ApiStruct) -> Any:
        if isinstance(params, DraftParams):
            drafts.append(decode_request(bytes(params.request), ChangeRequest))
        if isinstance(params, RequestParams):
            return await asyncio.to_thread(serve.handle_request, params, c.context)
        return await cib_worker.handle_request(params)

    async with running_tui(NARROW, backend.get_status()) as tui:

        async def review_and_run() -> str:
            """Open the review, close all dialogs, and run and return the equivalent command."""
            await tui.press("ctrl+r")
            await tui.wait_for_preview()
            while len(tui.app.screen_stack) > 1:
                await tui.app.pop_screen()
            tui.app.model.group_drafts.clear()
            line = drafts[-1].format_command().removeprefix("hbctl ")
            await asyncio.to_thread(c.change, line)
            await backend.refresh()
            tui.cluster.update_status(groups=backend.get_status().groups, settings=backend.get_status().settings)
            await tui.until(lambda: getattr(tui.app.model.status, "groups", None) == backend.get_status().groups)
            return line

        monkeypatch.setattr(tui.cluster, "handle_config_request", answer)
        monkeypatch.setattr(tui.cluster, "describe_agent", offline_agents.describe_agent)
        tui.app.model.source.capabilities = ABILITIES

        await tui.press("a")
        await tui.click("A service on every node")
        await tui.press("ctrl+n")
        await tui.shows("press / to search")
        await tui.press("slash", *"pacemaker:Stateful", "enter")
        await tui.shows("ocf:pacemaker:Stateful", "Monitor every")
        assert await review_and_run() == "group add ocf:pacemaker:Stateful --name clone --clone promotable"

        await tui.select("group:clone")
        await tui.press("e")
        await tui.until(lambda: isinstance(tui.app.screen, GroupWizard) and tui.app.focused is not None)
        await tui.press("pagedown", "pagedown")
        await tui.shows("Primaries")
        await tui.press(*["tab"] * 4, "2")
        assert await review_and_run() == "group edit clone --meta clone-max=2"

        await tui.click("Config")
        await tui.shows("stonith-enabled", "resource default")
        await tui.select("setting:resource-stickiness resource")
        await tui.press("e", "5")
        assert await review_and_run() == "config set resource-stickiness 5 --defaults resource"
        await tui.press("a", "right", "tab", *"site", "tab", "b")
        assert await review_and_run() == "config set site b --node node2"

        await tui.press("right", "right", "a")
        await tui.shows("Other group", "Role")
        assert await review_and_run() == "constraint add web runs-with clone"
        await tui.press("a", "right", "tab", "right", "right", "tab", "left", "left", "tab", "right", "tab", "7")
        assert await review_and_run() == "constraint add clone prefers node2 --role promoted --score 7"
        await tui.press("left")
        tui.app.view.data.loaded.clear()  # type: ignore[attr-defined]  # the change was made outside of the TUI
        await tui.press("right")
        await tui.shows("clone (promoted)", "INFINITY")
        await tui.select("constraint:web-runs-with-clone")
        await tui.press("e", "right")
        assert (
            await review_and_run()
            == "constraint add web runs-with clone --role started --other-role unpromoted --score INFINITY"
        )
