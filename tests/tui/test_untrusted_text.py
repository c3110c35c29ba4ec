"""Untrusted text from a node is displayed literally.

Markup, escape sequences, wide characters and very long strings are put into every field. On every screen, the TUI must
keep running and render no control character.
"""

from __future__ import annotations

import msgspec
import pytest

from hbcore.api.schema.actions import Action, ActionPlan
from hbcore.messages import format_message
from tests.support.tui.memory_cluster import degraded_status
from tests.support.tui.pilot import NARROW, WIDE, running_tui
from tests.support.tui.untrusted_status import hostile_status

HOSTILE = {
    "closing-tag": "[/x]",
    "tags-and-escapes": "[bold]b[/bold][@click=app.quit]q[/]\x1b]0;owned\x07\x1b[2J\x1b[31mred{name} %s $primary",
    "c1-and-bidi": "\x9b31m\x90q\x9c\u202eevil\u2066",
    "wide-and-combining": "节点一资源组名很长很长很长" + "e\u0301\u0301\u0301\u200b" * 9,
    "endless": "line\nline\ttab" + "x" * 9000,
}


@pytest.mark.system
@pytest.mark.parametrize(
    "name", [*list(HOSTILE)[:2], *(pytest.param(n, marks=pytest.mark.slow) for n in list(HOSTILE)[2:])]
)
async def test_hostile_text_is_displayed_literally(name: str) -> None:
    text = HOSTILE[name]
    async with running_tui(WIDE if len(name) % 2 else NARROW, hostile_status(text)) as tui:
        tui.cluster.emit_event("node", text + "event", about=text)
        original = tui.cluster.plan_action

        async def plan(action: Action) -> ActionPlan:
            fields = msgspec.to_builtins(await original(action))
            fields["warnings"] = [{"code": "w", "text": text}]
            return msgspec.convert({**fields, "command": text, "undo_id": text, "level": 2}, ActionPlan)

        tui.cluster.plan_action = plan  # type: ignore[method-assign]
        rendered = ""
        for keys in (
            ["enter"],
            ["escape", "tab", "right", "enter"],
            ["escape", "down", "space"],
            ["escape", "l"],
            ["2"],
            ["3"],
            ["4"],
            ["5"],
            ["6"],
            ["7"],
            ["exclamation_mark"],
            ["r"],
            ["0"],
            ["at"],
            ["1", "shift+tab", "D"],
            ["escape", "s"],
            ["escape", "colon"],
            ["escape", "slash", "["],
        ):
            await tui.press(*keys)
            await tui.pilot.pause()
            rendered += tui.text
        assert tui.app.is_running
        controls = {char for char in rendered if char != "\n" and (ord(char) < 32 or 0x7F <= ord(char) < 0xA0)}
        assert not controls, controls
        assert not {"\u202e", "\u2066"} & set(rendered)
        if text.startswith("["):
            assert text[:4] in rendered, "markup must be displayed, not interpreted"


async def test_unknown_state_values_are_displayed_as_unknown() -> None:
    status = degraded_status()
    group = msgspec.structs.replace(
        status.groups[0], resources=[msgspec.structs.replace(status.groups[0].resources[0], state="promoted")]
    )
    node = msgspec.structs.replace(status.nodes[0], contact="by-rumour", connectivity="maybe")
    async with running_tui(WIDE, msgspec.structs.replace(status, groups=[group], nodes=[node, status.nodes[1]])) as tui:
        await tui.shows("promoted", "by-rumour", "maybe")


@pytest.mark.system
async def test_palette_does_not_parse_names_and_reasons_as_markup() -> None:
    status = degraded_status()
    group = msgspec.structs.replace(status.groups[0], title="[/x]")
    async with running_tui(WIDE, msgspec.structs.replace(status, groups=[group])) as tui:
        await tui.select(f"group:{group.name}")
        await tui.press("colon", *"start")
        await tui.shows("start [/x]  (S)", format_message("tui-blocked-running", group="[/x]"))
