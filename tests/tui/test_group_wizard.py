"""Test the group wizard in the pilot. The real handlers answer its requests, from a configuration directory."""

from __future__ import annotations

import asyncio
import contextlib
import re
import shutil
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from textual.widget import Widget

from hbcore.admin import fencing_offer, inventory, offline_agents, serve
from hbcore.admin.dispatch import AdminContext, preview_change
from hbcore.api.requests.group import AddGroup, EditGroup, GroupSettings
from hbcore.api.schema.base import ApiStruct
from hbcore.api.schema.changes import RequestParams
from hbcore.api.schema.inventory import DrbdResourceInfo, NodeInventory, ServiceInfo
from hbcore.api.schema.status import FenceDeviceStatus
from hbcore.daemon.api.backend import ABILITIES
from hbcore.messages import format_message
from hbtui.views.glyphs import ASCII, Glyphs
from hbtui.wizard import templates
from hbtui.wizard.catalog import ResourceCatalog
from hbtui.wizard.resources import ADDRESS_KEY, SERVICE_KEY, parse_spec
from screens import group_wizard
from screens.dialogs.overlap import OverlapDialog
from screens.dialogs.search import SearchEntry, rank_entries
from screens.group_wizard import GroupWizard
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.tui.memory_cluster import get_connection
from tests.support.tui.pilot import NARROW, TuiDriver, running_tui

VIP = "192.168.100.100"
PGSQL = "/usr/lib/ocf/resource.d/heartbeat/pgsql"
FILES = {
    "haresources": f"node1 IPaddr2::{VIP}/24/eth0 httpd named::password=hunter2\n",
    "hbcore.yaml": f"""\
schema: 1
checks:
  shared: {{tcp: "127.0.0.1:80", interval: 1500ms}}
groups:
  {VIP}:
    name: web
    failover: manual
    failback: after 5m
    checks: shared
    all_fail: keep
    resources:
      httpd: {{check: shared, on_fail: restart, stop_timeout: 99}}
""",
}


@contextlib.asynccontextmanager
async def running_wizard(
    directory: Path, monkeypatch: pytest.MonkeyPatch, glyphs: Glyphs | None = None
) -> AsyncIterator[TuiDriver]:
    context = AdminContext(config_dir=write_config(directory / "ha.d", {**BASE, **FILES}), local_only=True)
    context.store.initialize(context.store.read_committed(), 1.0)  # a change could not add the password of `named`
    monkeypatch.setenv("HBCORE_NODE", "node1")

    async def answer(method: str, params: ApiStruct) -> Any:
        assert isinstance(params, RequestParams)
        return await asyncio.to_thread(serve.handle_request, params, context)

    async with running_tui(NARROW, glyphs=glyphs) as tui:
        monkeypatch.setattr(tui.cluster, "handle_config_request", answer)
        monkeypatch.setattr(tui.cluster, "describe_agent", offline_agents.describe_agent)
        get_connection(tui.app.model).capabilities = ABILITIES
        yield tui


async def open_wizard(tui: TuiDriver, key: str) -> GroupWizard:
    await tui.press(key)
    await tui.until(lambda: isinstance(tui.app.screen, GroupWizard) and tui.app.focused is not None)
    assert isinstance(tui.app.screen, GroupWizard)
    return tui.app.screen


async def wait_for_question(tui: TuiDriver) -> None:
    await tui.until(lambda: isinstance(tui.app.screen, OverlapDialog) and tui.app.focused is not None)
    await tui.until(lambda: not tui.app.is_display_pending)


@pytest.mark.system
async def test_visiting_every_page_changes_nothing_and_a_draft_survives_escape(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running_wizard(tmp_path, monkeypatch) as tui:
        assert tui.app.model.status is not None
        await tui.select(f"group:{tui.app.model.status.groups[0].name}")
        wizard = await open_wizard(tui, "e")
        for page in wizard.pages[1:]:
            await tui.press("pagedown")
            assert wizard.page == page and "hunter2" not in tui.text
        await tui.until(lambda: re.search(r"Exclusive +false.*\(default\)", tui.text) is not None)
        assert wizard.draft.build_request() == EditGroup(group="web")

        await tui.click("Resources")
        await tui.click("httpd")
        await tui.until(lambda: wizard.page is wizard.draft.resources[1])
        await tui.press("J", "escape")
        assert wizard.page is wizard.draft.resources[1] and tui.app.screen is wizard
        await tui.press("ctrl+n")
        assert wizard.page is wizard.draft.resources[2]
        await tui.press(*["escape"] * 4)
        wizard = await open_wizard(tui, "e")
        context = AdminContext(config_dir=tmp_path / "ha.d", local_only=True)
        files = (await asyncio.to_thread(preview_change, wizard.draft.build_request(), context)).files
        assert list(files) == ["haresources"] and files["haresources"][-1].endswith("=**** httpd")
        await tui.click("^O Discard")
        await tui.until(lambda: wizard.draft.build_request() == EditGroup(group="web"))


@pytest.mark.system
async def test_health_check_is_added_in_ascii_to_a_group_that_changes_meanwhile(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running_wizard(tmp_path, monkeypatch, ASCII) as tui:
        assert tui.app.model.status is not None
        await tui.select(f"group:{tui.app.model.status.groups[0].name}")
        wizard = await open_wizard(tui, "h")
        await tui.until(lambda: wizard.focused_key == "check.tcp")
        assert wizard.resource is not None and wizard.resource.spec == "httpd" and tui.text.isascii()
        wizard.form.set_values({"check.kind": "http"})
        (tmp_path / "ha.d/haresources").write_text(FILES["haresources"].replace(" httpd", " Filesystem httpd"))
        await tui.press("ctrl+r")
        await tui.until(lambda: wizard.page == "basics")
        assert tui.app.screen is wizard and len(wizard.draft.resources) == 4 and tui.text.isascii()
        await tui.click("Policy")
        await tui.until(lambda: wizard.focused_key == "check0.kind")
        await tui.press("space")
        assert tui.text.isascii(), tui.text
        await tui.press("escape", "ctrl+r")
        settings = GroupSettings(resource_check=[("httpd", "http=/")])
        assert (await tui.wait_for_preview()).operation.command == EditGroup(group="web", settings=settings)


@pytest.mark.system
async def test_form_shows_the_check_of_a_profile_until_the_user_removes_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running_wizard(tmp_path, monkeypatch) as tui:
        wizard = await open_wizard(tui, "a")
        await tui.press(*["down"] * list(wizard.templates).index("app"))
        await tui.until(lambda: wizard.draft.options["name"] == "app")
        await wizard.show_page(wizard.draft.resources[-1])
        for unit, command in (("postgresql@15-main", "pg_isready"), ("mariadb", "mariadb-admin ping")):
            wizard.form.set_values({SERVICE_KEY: f"systemd:{unit}"})
            wizard.store_form()
            await tui.shows(command)
            wizard.store_form()
            assert wizard.draft.build_request().settings.resource_check == []
        wizard.form.set_values({"check.kind": ""})
        wizard.store_form()
        assert wizard.draft.build_request().settings.resource_check == [("mariadb", "")]


@pytest.mark.system
async def test_patroni_template_keeps_its_check_on_the_policy_page(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running_wizard(tmp_path, monkeypatch) as tui:
        wizard = await open_wizard(tui, "a")
        await tui.press(*["down"] * list(wizard.templates).index("pg"))
        await tui.until(lambda: wizard.draft.options["name"] == "pg")
        wizard.draft.resources[0].values[ADDRESS_KEY] = "192.168.100.101/24/eth0"
        request = wizard.draft.build_request()
        await tui.click("Policy")
        await tui.until(lambda: "127.0.0.1:8008" in tui.text and "api-password" in tui.text)
        await tui.press("ctrl+r")
        assert (await tui.wait_for_preview()).operation.command == request
        await tui.until(lambda: "loses power" in tui.text)


async def test_drbd_template_suggests_the_resource_and_its_device(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    volumes = [DrbdResourceInfo(name="data", devices=["/dev/drbd7"])]
    monkeypatch.setattr(inventory, "list_drbd_resources", lambda: volumes)
    async with running_wizard(tmp_path, monkeypatch) as tui:
        wizard = await open_wizard(tui, "a")
        await tui.press(*["down"] * list(wizard.templates).index("drbd"))
        await tui.until(lambda: wizard.draft.options["name"] == "drbd")
        await wizard.show_page(wizard.draft.resources[1])
        await tui.until(lambda: "DRBD resource" in tui.text)
        specs = [resource.spec for resource in wizard.draft.resources[1:3]]
        assert specs == ["drbddisk::data", "Filesystem::/dev/drbd7::/srv/data::ext4"]


async def test_template_names_its_recipe_and_a_missing_agent_stays_on_its_page(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(templates.PARTS, "nfs-volume", ("agent", "ocf:absent:volume", {}))
    async with running_wizard(tmp_path, monkeypatch) as tui:
        wizard = await open_wizard(tui, "a")
        await tui.press(*["down"] * list(wizard.templates).index("nfs"))
        await tui.until(lambda: "docs/recipes/nfs.md" in tui.text)
        await tui.press("ctrl+n")
        await tui.until(lambda: "hbctl agent list" in tui.text)
        await tui.press("escape")
        await tui.until(lambda: "docs/recipes/nfs.md" in tui.text)
        assert "ocf:absent:volume" not in tui.text


def test_recipes_of_the_templates_exist() -> None:
    pages = {path.name for path in Path(__file__).parents[2].glob("docs/recipes/*.md")}
    assert {template.recipe for template in templates.TEMPLATES if template.recipe} <= pages


async def test_empty_list_of_disks_is_explained(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(inventory, "list_disks", lambda root: [])
    async with running_wizard(tmp_path, monkeypatch) as tui:
        wizard = await open_wizard(tui, "a")
        await tui.press(*["down"] * list(wizard.templates).index("container"))
        await tui.until(lambda: wizard.draft.options["name"] == "container")
        await wizard.show_page(wizard.draft.resources[1])
        await tui.press("ctrl+l")
        await tui.until(lambda: format_message("tui-wizard-no-disks") in tui.text)


async def test_late_inventory_neither_reverts_the_template_nor_loses_the_web_server(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    arrived = asyncio.Event()

    async def answer(method: str, params: ApiStruct) -> list[NodeInventory]:
        await arrived.wait()
        return [NodeInventory(node="node1", services=[ServiceInfo(name="systemd:caddy")], disks=[])]

    monkeypatch.setattr(group_wizard, "LOAD_TIMEOUT_S", 0.01)
    async with running_wizard(tmp_path, monkeypatch) as tui:
        monkeypatch.setattr(tui.cluster, "handle_config_request", answer)
        wizard = await open_wizard(tui, "a")
        wizard.template_table.action_move(1)
        wizard.paint()  # as a worker does, before the table's message is handled
        await tui.until(lambda: len(wizard.draft.resources) == 4)
        await wizard.wait_for_inventory()
        arrived.set()
        await tui.until(lambda: wizard.draft.resources[3].spec == "systemd:caddy")
        assert wizard.draft.is_duplicate(parse_spec("systemd:caddy"))


@pytest.mark.system
@pytest.mark.needs(PGSQL)
async def test_agent_form_masks_the_password_and_shows_errors_at_their_fields(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running_wizard(tmp_path, monkeypatch) as tui:
        wizard = await open_wizard(tui, "a")
        tui.type("/pgsql", "enter")
        await tui.until(lambda: "arg.pgctl" in wizard.form.rows)
        address, database = wizard.draft.resources
        wizard.form.set_values({"arg.pgctl": "/missing/pg_ctl"})
        wizard.form.focus_field("arg.monitor_password")
        await tui.until(lambda: wizard.focused_key == "arg.monitor_password")
        await tui.press("z", "q")
        assert database.arguments["monitor_password"] == "zq" and "zq" not in tui.text

        await tui.press("ctrl+r")
        assert wizard.page is address and list(wizard.form.errors) == ["arg.address"]
        wizard.form.set_values({"arg.address": "192.168.100.300"})
        await tui.press("enter")
        assert wizard.page is address and list(wizard.form.errors) == ["arg.address"]
        wizard.form.set_values({"arg.address": "192.168.100.101"})
        await tui.press("enter", "ctrl+r")
        await wait_for_question(tui)
        await tui.press("enter")
        await tui.shows("monitor_password=****")
        assert "zq" not in tui.text


@pytest.mark.system
@pytest.mark.parametrize(("keys", "exclusive"), [(["y", "enter"], "true"), (["tab", "enter"], "false")])
async def test_review_asks_about_an_unlisted_service(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, keys: list[str], exclusive: str
) -> None:
    async with running_wizard(tmp_path, monkeypatch) as tui:
        shutil.copy(tmp_path / "ha.d/resource.d/httpd", tmp_path / "ha.d/resource.d/caddy")
        wizard = await open_wizard(tui, "a")
        wizard.draft.resources[0].values[ADDRESS_KEY] = "192.168.100.101/24/eth0"
        wizard.draft.resources[1:] = [parse_spec("caddy")]
        wizard.draft.options["name"] = "proxy"
        await wizard.show_page("policy")
        await tui.press("ctrl+r")
        await wait_for_question(tui)
        await tui.press("escape")
        await tui.until(lambda: tui.app.screen is wizard and not tui.app.is_display_pending)
        await tui.press("ctrl+r")
        await wait_for_question(tui)
        await tui.press(*keys)
        request = (await tui.wait_for_preview()).operation.command
        assert isinstance(request, AddGroup) and request.settings.options["exclusive"] == exclusive


@pytest.mark.system
@pytest.mark.parametrize(("keys", "answer"), [(["enter"], "no"), (["tab", "enter"], "yes")])
async def test_review_offers_storage_fencing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, keys: list[str], answer: str
) -> None:
    monkeypatch.setattr(fencing_offer, "make_offer", lambda *_: fencing_offer.FencingOffer(("/dev/sdx",)))
    async with running_wizard(tmp_path, monkeypatch) as tui:
        shutil.copy(tmp_path / "ha.d/resource.d/httpd", tmp_path / "ha.d/resource.d/Filesystem")
        wizard = await open_wizard(tui, "a")
        wizard.draft.resources[0].values[ADDRESS_KEY] = "192.168.100.101/24/eth0"
        wizard.draft.resources[1:] = [parse_spec("Filesystem::/dev/sdx::/srv::ext4")]
        wizard.draft.options["name"] = "files"
        await wizard.show_page("policy")
        await tui.press("ctrl+r")
        await wait_for_question(tui)
        await tui.shows("Set up storage fencing")
        await tui.press(*keys)
        request = (await tui.wait_for_preview()).operation.command
        assert isinstance(request, AddGroup) and request.storage_fencing == answer


@pytest.mark.system
async def test_added_resource_stays_selected_when_a_worker_repaints_during_the_page_change(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running_wizard(tmp_path, monkeypatch) as tui:
        wizard = await open_wizard(tui, "a")
        mount = wizard.content.mount

        async def paint_and_mount(form: Widget) -> None:
            wizard.paint()
            await asyncio.sleep(0.2)  # the wizard handles the table's messages meanwhile
            await mount(form)

        monkeypatch.setattr(wizard.content, "mount", paint_and_mount)
        tui.type("/httpd", "enter")
        await tui.until(lambda: wizard.draft.is_edited)
        await asyncio.sleep(0.5)
        assert wizard.page is wizard.draft.resources[1] and wizard.resource_table.cursor_key == "1"


@pytest.mark.needs(PGSQL)
def test_every_installed_agent_is_found_with_a_few_letters(tmp_path: Path) -> None:
    """Four letters from its name put it among the first five results, and its full name selects it."""
    catalog = ResourceCatalog(["node1"])
    catalog.add_inventories([inventory.survey_node("node1", tmp_path)])
    entries = [SearchEntry(*entry) for entry in catalog.list_entries([])]
    agents = [entry for entry in entries if entry.name.startswith("ocf:")]
    assert len(agents) > 100 and all(entry.description for entry in agents)
    for entry in agents:
        name = entry.name.rpartition(":")[2]
        queries = (name[start : start + 4] for start in range(len(name)))
        assert any(entry in rank_entries(entries, query)[:5] for query in queries), entry.name
        assert rank_entries(entries, entry.name)[0] == entry
    replacement = catalog.build_resource("ocf:heartbeat:IPaddr2", [])
    assert replacement is not None and replacement.kind == "address"
    assert catalog.build_resource("ocf:heartbeat:galera", []) is None


@pytest.mark.system
async def test_edit_of_an_address_starts_in_its_field(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with running_wizard(tmp_path, monkeypatch) as tui:
        await tui.select(f"resource:{VIP}/{VIP}")
        wizard = await open_wizard(tui, "e")
        await tui.press(*"10.0.0.9")
        assert wizard.form.values == {ADDRESS_KEY: "10.0.0.9"}


@pytest.mark.system
@pytest.mark.parametrize(("agent", "is_offered"), [("", True), ("fence_ipmilan", False)])
async def test_unfenced_disk_is_offered_only_to_a_pair_without_fencing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, agent: str, is_offered: bool
) -> None:
    async with running_wizard(tmp_path, monkeypatch) as tui:
        devices = [FenceDeviceStatus(node=node, agent=agent) for node in tui.app.model.node_names if agent]
        tui.cluster.update_status(fence_devices=devices)
        await tui.until(lambda: tui.app.model.status is not None and tui.app.model.status.fence_devices == devices)
        wizard = await open_wizard(tui, "a")
        assert any(field.key == "unfenced-disk" for field in wizard.get_fields("policy")) == is_offered
