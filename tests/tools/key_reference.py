"""Regenerate the TUI's key references from its table of actions: `python -m tests.tools.key_reference`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import get_args

from hbcore.messages import format_message, i18n
from hbcore.messages.i18n import _
from hbtui.keymap import format_keys
from screens.app import PAGES, HbApp
from screens.base import HelpSection, UiAction
from tests.support.paths import ROOT

PATHS = {"en": ROOT / "docs/reference/keys.md", "zh": ROOT / "docs/zh/keys.md"}
MARKER = "<!-- The rest of this page is generated: python -m tests.tools.key_reference -->"
COLUMNS = {"en": "| Key | Action | Description | ID |", "zh": "| 按键 | 操作 | 说明 | ID |"}
PAGE_OPENERS = {
    "AlarmsPage": "ui.alarm",
    "ClustersPage": "ui.clusters",
    "DoctorPage": "ui.doctor",
    "LogsPage": "ui.output",
    "OverridesPage": "ui.overrides",
    "RollPage": "cluster.roll",
    "ReportPage": "ui.report",
    "SettingsPage": "ui.settings",
    "WhatIfPage": "node.simulate_loss",
}


def render_page(language: str) -> str:
    """Return the page in a language of `PATHS`, with the text before MARKER unchanged."""
    written, marker, __ = PATHS[language].read_text().partition(MARKER)
    assert marker, f"{PATHS[language]} lacks the line {MARKER}"
    i18n.set_language({"HBCORE_LANG": language})
    try:
        return "\n\n".join([written + marker, *_render_sections(HbApp(), COLUMNS[language])]) + "\n"
    finally:
        i18n.set_language({})


def _render_sections(app: HbApp, header: str) -> Iterator[str]:
    """Yield the global actions by the sections of the help, then those of each tab and page."""
    actions = {action.id: action for action in app.all_actions}
    tabs = {f"tab.{tab.ID}": tab for tab in app.dashboard.tabs.values()}

    def get_label(action: UiAction) -> str:
        return tabs[action.id].get_label() if action.id in tabs else _(action.label)

    def render_table(listed: Iterable[UiAction]) -> str:
        rows = (f"| {_format_keys(a)} | {get_label(a)} | {_(a.help)} | `{a.id}` |" for a in listed)
        return "\n".join([header, "|---|---|---|---|", *rows])

    for section in get_args(HelpSection):
        if listed := [action for action in app.global_actions if action.section == section]:
            yield from (f"## {format_message(f'tui-section-{section}')}", render_table(listed))
    views = {opener: tab.ACTIONS for opener, tab in tabs.items()}
    views |= {PAGE_OPENERS[page.__name__]: page.ACTIONS for page in PAGES}
    for opener, own_actions in views.items():
        if own_actions:
            yield from (f"## {get_label(actions[opener])} ({_format_keys(actions[opener])})", render_table(own_actions))


def _format_keys(action: UiAction) -> str:
    return " ".join(f"`{key.replace('^', 'Ctrl+')}`" for key in format_keys(action.id, action.keys, {}))


if __name__ == "__main__":
    for code, path in PATHS.items():
        path.write_text(render_page(code))
