"""The form widget, the form dialog and the search dialog, driven by keys and the mouse."""

from __future__ import annotations

import asyncio
import codecs

import pytest
from msgspec.structs import replace
from textual.app import App

from hbcore.api.requests.config import EditFiles
from hbcore.api.requests.load_balancer import AddServer
from hbcore.api.schema.agents import AgentDetails, AgentParameter
from hbcore.api.schema.changes import DraftResult
from hbcore.api.schema.replication import ConfigFinding
from hbtui.widgets.form import ChoiceInput, FormField
from hbtui.widgets.form_fields import attribute_findings, build_parameter_fields, validate_ip_address, validate_port
from screens.dialogs.file_editor import FileEditor
from screens.dialogs.form import FormDialog
from screens.dialogs.search import SearchDialog, SearchEntry, rank_entries
from tests.support.tui.pilot import NARROW, running_tui
from tests.support.wait import async_until

FIELDS = (
    FormField("name", "Name", required=True),
    FormField("address", "Address", validate=validate_ip_address),
    FormField("mode", "Mode", kind="choice", choices=("plain", "login")),
    FormField("password", "Password", kind="secret", visible_if=lambda values: values["mode"] == "login"),
    FormField("verify", "Verify", kind="toggle"),
    *(FormField(f"port{index}", f"Port {index}", advanced=True, validate=validate_port) for index in range(30)),
)


def build_request(values: dict[str, str]) -> AddServer:
    return AddServer(service=values["name"], server=values["address"])


@pytest.mark.system
async def test_form_checks_each_field_and_keeps_its_values_after_review() -> None:
    async def try_values(values: dict[str, str]) -> tuple[bool, str]:
        return False, f"[red]{len(values['password'])} characters"

    async with running_tui(NARROW) as tui:
        dialog = FormDialog("Title", FIELDS, build_request, test=try_values)
        form = dialog.form
        await tui.app.push_screen(dialog)
        await tui.press("down", *"::g", "enter")
        assert set(form.errors) == {"name", "address"}
        await tui.press("right", "enter", *"zq7", "enter", "space", "enter")
        assert tui.app.focused is form.rows["name"].input, "submitting focuses the first error"
        assert "zq7" not in tui.text
        await tui.press("w", "down", "backspace", "1", "ctrl+t")
        await tui.until(lambda: "[red]3 characters" in tui.text)
        await tui.pilot.click("#review")
        await tui.until(lambda: tui.app.screen is not dialog)
        await tui.press("escape")
        await tui.until(lambda: tui.app.screen is dialog)
        entered = {"name": "w", "address": "::1", "mode": "login", "password": "zq7", "verify": "true"}
        assert {key: value for key, value in form.values.items() if value} == entered

        assert "port29" not in form.rows
        form.set_values({"port29": "70000"})
        assert not form.validate()
        await tui.until(lambda: "Port 29" in tui.text and "65535" in tui.text and "Review" in tui.text)

        form.set_fields(FIELDS[:2])
        await tui.until(lambda: len(form.rows) == 2)
        assert form.values == {"name": "w", "address": "::1"}
        await tui.press("escape")
        assert tui.app.screen is dialog, "one Esc does not discard input"
        await tui.press("escape")
        assert tui.app.screen is not dialog


@pytest.mark.system
async def test_keys_typed_while_the_advanced_fields_appear_reach_them() -> None:
    async with running_tui(NARROW) as tui:
        dialog = FormDialog("Title", FIELDS, build_request)
        await tui.app.push_screen(dialog)
        await tui.press("w", "tab", "tab", "tab", "tab")
        with tui.app.batch_update():  # no layout, as on a busy machine
            tui.type("enter", "tab", "80", "tab", "443")
            await async_until(lambda: tui.app.is_input_pending)
            await async_until(lambda: not tui.app.is_input_pending)
        entered = {key: value for key, value in dialog.form.values.items() if value}
        assert entered == {"name": "w", "mode": "plain", "port0": "80", "port1": "443"}


def test_parameter_fields_put_required_first_and_mask_passwords() -> None:
    def build_parameter(name: str, kind: str = "string", default: str | None = None) -> AgentParameter:
        return AgentParameter(name=name, required=name == "ip", type=kind, default=default, summary="", description="")

    parameters = [
        build_parameter("password"),
        build_parameter("port", "integer", "623"),
        build_parameter("ssl", "boolean", "no"),
        build_parameter("ip"),
        replace(build_parameter("method", "select", "onoff"), choices=["onoff", "cycle"]),
    ]
    agent = AgentDetails(name="a", kind="ocf", path="", summary="", description=[], parameters=parameters)
    ip, password, port, ssl, method = build_parameter_fields(agent)
    assert (ip.key, ip.required, password.kind) == ("ip", True, "secret")
    assert (port.hint, port.initial_value) == ("623", "") and port.find_error("x") and not port.find_error("1")
    assert list(ssl.options) == ["", "yes", "no"]
    assert list(method.options) == ["", "onoff", "cycle"]


def test_findings_go_to_the_field_whose_value_they_mention() -> None:
    in_use = ConfigFinding(severity="error", code="a", text="in use", location="", values=["::1"])
    other = ConfigFinding(severity="error", code="b", text="weak key", location="")
    draft = DraftResult(command="", findings={"n1": [in_use, other], "n2": [other]})
    findings = attribute_findings(draft, FIELDS, {"name": "w", "address": "::1"})
    assert (findings.errors, findings.other_errors) == ({"address": "n1: in use"}, ["weak key"])


@pytest.mark.system
async def test_search_ranks_names_before_descriptions() -> None:
    entries = [SearchEntry(f"systemd:unit{index}") for index in range(500)]
    entries += [SearchEntry("ocf:heartbeat:pgsql", "PostgreSQL server"), SearchEntry("systemd:postgresql")]
    assert [entry.name for entry in rank_entries(entries, "postg")] == ["systemd:postgresql", "ocf:heartbeat:pgsql"]
    assert [entry.name for entry in rank_entries(entries, "ocf pgq")] == ["ocf:heartbeat:pgsql"]
    async with running_tui(NARROW) as tui:
        chosen: list[str | None] = []
        await tui.app.push_screen(SearchDialog("Agents", entries, ""), chosen.append)
        await tui.press(*"postg", "down", "enter")
        await tui.until(lambda: chosen == ["ocf:heartbeat:pgsql"])


async def test_drop_down_list_can_be_removed_at_any_moment_while_it_is_mounted() -> None:
    app = App[None]()
    async with app.run_test() as pilot:
        for iterations in range(12):
            widget = ChoiceInput(FormField("mode", "Mode"), "auto")
            app.screen.mount(widget)
            for __ in range(iterations):
                await asyncio.sleep(0)
            await widget.remove()
        await pilot.pause()
        assert app.return_code is None


@pytest.mark.system
async def test_file_editor_keeps_the_bytes_that_it_cannot_show(monkeypatch: pytest.MonkeyPatch) -> None:
    data = codecs.BOM_UTF8 + "node a\r\n# 主节点\r\n".encode("gbk")
    sent: list[EditFiles] = []
    async with running_tui(NARROW) as tui:
        monkeypatch.setattr(tui.app, "confirm", lambda request, *args, **options: sent.append(request))
        await tui.app.push_screen(FileEditor("ha.cf", data, ""))
        await tui.press("end", "b", "ctrl+r")
        await tui.until(lambda: bool(sent))
    assert sent[0].files == {"ha.cf": data.replace(b"node a", b"node ab")}


@pytest.mark.parametrize("opens_list", [False, True])
async def test_typing_selects_a_choice(opens_list: bool) -> None:
    async with running_tui(NARROW) as tui:
        field = FormField("name", "Name", kind="choice", choices=["automatic", "standard", "[b]vm", "fast"])
        dialog = FormDialog("Title", [field], build_request)
        await tui.app.push_screen(dialog)
        await tui.shows("automatic")
        await tui.press(*(["space", *"fast", "enter"] if opens_list else "fast"))
        assert dialog.form.values == {"name": "fast"}
        await tui.press("left")
        await tui.shows("[b]vm")
