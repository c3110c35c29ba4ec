"""Render the risks tab: the protection level, a row for each risk, its details, and the defaults in effect.

Only an open risk is highlighted, so a cluster whose risks are all accepted shows no warning color.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import get_args

from rich.cells import cell_len

from hbcore.api.client.public import Risk, describe_acceptance
from hbcore.api.schema.status import ClusterStatus, ProtectionLevel
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import pad
from hbtui.views.detail import Lines, labeled_line
from hbtui.views.formatting import format_groups
from hbtui.views.glyphs import Glyphs
from hbtui.views.rows import Column, Row, cell
from hbtui.views.wrap import wrap_runs

MAX_TITLE_WIDTH = 40
MAX_LISTED_GROUPS = 5


def render_protection(status: ClusterStatus, width: int) -> Lines:
    """Return what keeps each group from running twice. Groups with the same protection share a line."""
    names_by_level: dict[str, list[str]] = {level: [] for level in get_args(ProtectionLevel)}
    for group in status.groups:
        if group.kind != "fencing":
            names_by_level[group.protection.level].append(group.display_name)
    lines: Lines = []
    for level, names in names_by_level.items():
        if names:
            groups = format_groups(names, MAX_LISTED_GROUPS)
            meaning = format_message("tui-risk-level-meaning", text=format_message(f"level-{level}"))
            lines += wrap_runs(((" ", "text"), (groups, "strong"), (meaning, "muted")), width)
    return lines


def build_columns(risks: Sequence[Risk]) -> tuple[Column, ...]:
    width = min(MAX_TITLE_WIDTH, max((cell_len(risk.title) for risk in risks), default=0) + 4)
    return Column("RISK", width), Column("STATE", 10), Column("ENDANGERS", 0)


def build_rows(risks: Sequence[Risk], glyphs: Glyphs) -> list[Row]:
    rows = []
    for risk in risks:
        glyph, accent, tone = (glyphs.warn, "warn", "text") if risk.state == "open" else (glyphs.dot, "muted", "muted")
        cells = (
            ((f"{glyph} ", accent), (risk.title, tone)),
            cell(format_message(f"risk-state-{risk.state}"), accent),
            cell(risk.endangers or "-", tone),
        )
        rows.append(Row(f"risk:{risk.name}", cells))
    return rows


def render_risk(risk: Risk) -> Lines:
    """Return what can happen, how to fix it, and who accepted it."""
    lines: Lines = [((risk.title, "title"), (f"   {risk.name}", "muted"))]
    lines.append(labeled_line("risk", (risk.explanation or format_message("risk-resolved"), "text")))
    if risk.endangers:
        lines.append(labeled_line("endangers", (risk.endangers, "text")))
    if risk.fix:
        lines.append(labeled_line("fix", (risk.fix, "text")))
    for index, text in enumerate(describe_acceptance(risk)):
        lines.append(labeled_line("" if index else "decision", (text, "warn" if index else "text")))
    return lines


def render_defaults(status: ClusterStatus) -> Lines:
    """Return the settings that the configuration leaves at their defaults, with heartbeat's for comparison."""
    defaults = [setting for setting in status.settings if setting.source == "default"]
    if not defaults:
        return []
    profile = defaults[0].profile
    origin = (
        format_message("tui-defaults-profile", name=profile) if profile else format_message("tui-defaults-built-in")
    )
    lines: Lines = [((_("Defaults in effect"), "title"), (f"   {origin}", "muted"))]
    for setting in defaults:
        legacy = setting.heartbeat_default and format_message("show-heartbeat-default", value=setting.heartbeat_default)
        lines.append(((pad(setting.option, 15), "muted"), (pad(setting.value, 9), "text"), (legacy or "", "muted")))
    return lines
