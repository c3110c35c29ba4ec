"""Render the doctor page: a summary, a row for each finding, and the text and fix of the selected one."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping

from rich.cells import cell_len

from hbcore.api.client.public import Diagnosis, DoctorFinding
from hbcore.messages import format_message
from hbcore.messages.time_format import format_time
from hbtui.data.merged_events import format_nodes
from hbtui.views.detail import Lines, labeled_line
from hbtui.views.glyphs import GlyphName, Glyphs
from hbtui.views.rows import Cell, Column, Row, cell

MAX_NODE_WIDTH = 24
_STYLES: Mapping[str, tuple[GlyphName, str]] = {
    "error": ("bad", "bad"),
    "warning": ("warn", "warn"),
    "note": ("dot", "muted"),
}


def render_summary(diagnosis: Diagnosis, at: float, glyphs: Glyphs) -> Cell:
    """Return the number of findings of each severity, which nodes were examined, and when (`at`, in Unix time)."""
    counts = Counter[str](finding.severity for finding in diagnosis.findings)
    runs = [(f"{glyphs.ok} {format_message('tui-doctor-no-problems')}   ", "ok")] if diagnosis.all_clear else []
    for severity, (glyph, tone) in _STYLES.items():
        if count := counts[severity]:
            runs.append((f"{glyphs[glyph]} {format_message(f'tui-doctor-{severity}s', count=count)}   ", tone))
    examined = format_message("tui-doctor-examined", count=len(diagnosis.nodes), time=format_time(at))
    return (*runs, (examined, "muted"))


def render_progress(pending: list[str], glyphs: Glyphs) -> Cell:
    """Return which nodes have yet to answer. Once all have, they are being compared."""
    code = "tui-doctor-examining" if pending else "tui-doctor-comparing"
    return cell(f"{glyphs.busy} {format_message(code, nodes=format_nodes(pending))}", "busy")


def build_columns(rows: list[Row]) -> tuple[Column, ...]:
    node_width = max((cell_len(row.cells[1][0][0]) for row in rows), default=0)
    return Column("SEVERITY", 11), Column("NODE", min(MAX_NODE_WIDTH, max(4, node_width) + 2)), Column("FINDING", 0)


def build_rows(findings: list[DoctorFinding], glyphs: Glyphs, shorten: Callable[[str], str]) -> list[Row]:
    """Return a row for each finding, whose key has its index. `shorten` abbreviates the node names in a text."""
    rows = []
    for index, finding in enumerate(findings):
        glyph, tone = _STYLES[finding.severity]
        is_note = finding.severity == "note"
        cells = (
            cell(f"{glyphs[glyph]} {format_message(f'severity-{finding.severity}')}", tone),
            cell(shorten(finding.node), "muted" if is_note else "strong"),
            cell(shorten(finding.format_text()), "muted" if is_note else "text"),
        )
        rows.append(Row(f"finding:{index}", cells))
    return rows


def render_finding(finding: DoctorFinding) -> Lines:
    """Return the whole text and the fix. Names are not shortened, because they may be the subject or in a command."""
    lines = [labeled_line("node", (finding.node, "strong")), labeled_line("finding", (finding.format_text(), "text"))]
    return [*lines, labeled_line("fix", (finding.format_fix(), "strong"))] if finding.fix else lines
