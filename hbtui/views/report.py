"""Render the report page: the period, a row for each outage and split brain, and each group's total downtime."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct
from rich.cells import cell_len

from hbcore.api.client.public import Outage, Report, format_downtime, format_no_outages, list_totals
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import pad
from hbcore.messages.time_format import format_datetime
from hbtui.views.detail import Lines
from hbtui.views.glyphs import Glyphs
from hbtui.views.rows import EMPTY_CELL, Cell, Column, Row, cell

SUMMARY_KEY = "report:summary"
MIN_GROUP_WIDTH, MAX_GROUP_WIDTH = 12, 32
TIME_WIDTH, DOWNTIME_WIDTH, CAUSE_WIDTH, MIN_NODES_WIDTH = 21, 16, 12, 14


class ReportContent(Struct, frozen=True):
    """A report as the page shows it.

    Attributes:
        rows: The summary, and then the split brains and the outages, newest first.
        items: What each row but the summary stands for, by key.
        summary: The details of the summary's row.
        is_complete: Nothing is known to be missing from the history.
    """

    rows: list[Row]
    items: dict[str, Outage | ClusterEvent]
    summary: Lines
    is_complete: bool
    group_width: int


def build_content(document: Report, coverage: Sequence[str], status: ClusterStatus, glyphs: Glyphs) -> ReportContent:
    """Lay out a report. `coverage` has the sentences of `format_coverage`."""
    is_complete = bool(document.covered) and not (
        document.gaps
        or document.missing
        or document.damaged_records
        or document.unread_files
        or document.incomplete_groups
    )
    items: dict[str, Outage | ClusterEvent] = {
        f"split:{event.node}/{event.id}/{event.at}": event for event in reversed(document.split_brains)
    }
    items |= {f"outage:{outage.group}/{outage.since}": outage for outage in reversed(document.outages)}
    rows = [Row(SUMMARY_KEY, _build_summary_cells(document))]
    for key, item in items.items():
        cells = (
            _build_outage_cells(item, status, glyphs)
            if isinstance(item, Outage)
            else _build_split_cells(item, status, glyphs)
        )
        rows.append(Row(key, cells))
    group_width = max(cell_len(text) + 2 for row in rows for text, __ in row.cells[1])
    group_width = min(MAX_GROUP_WIDTH, max(MIN_GROUP_WIDTH, group_width))
    summary: Lines = [cell(text, "muted" if is_complete else "warn") for text in coverage]
    summary += (
        _render_totals(document, status, group_width) if document.outages else [cell(format_no_outages(document))]
    )
    return ReportContent(rows, items, summary, is_complete, group_width)


def build_columns(group_width: int, width: int) -> tuple[Column, ...]:
    room = width - TIME_WIDTH - DOWNTIME_WIDTH - CAUSE_WIDTH - MIN_NODES_WIDTH
    return (
        Column("TIME", TIME_WIDTH),
        Column("GROUP", max(MIN_GROUP_WIDTH, min(group_width, room))),
        Column("DOWNTIME", DOWNTIME_WIDTH),
        Column("CAUSE", CAUSE_WIDTH),
        Column("NODES", 0),
    )


def _build_summary_cells(document: Report) -> tuple[Cell, ...]:
    count = (
        format_message("tui-report-outages", count=len(document.outages))
        if document.covered or document.outages
        else "?"
    )
    return (
        cell(format_message("tui-report-summary"), "strong"),
        cell(format_message("tui-report-all-groups"), "muted"),
        cell(count),
        EMPTY_CELL,
        EMPTY_CELL,
    )


def _build_outage_cells(outage: Outage, status: ClusterStatus, glyphs: Glyphs) -> tuple[Cell, ...]:
    is_planned = outage.is_planned and not status.is_pacemaker  # which does not record why it stops a group
    if outage.until is not None:
        downtime = cell(format_downtime(outage))
    elif outage.is_confirmed:
        downtime = cell(f"{glyphs.bad} {format_message('tui-report-ongoing')}", "bad")
    else:
        downtime = cell(f"{glyphs.unknown} {format_message('tui-report-unconfirmed')}", "warn")
    nodes = dict.fromkeys(status.short_names.get(node, node) for node in (outage.source, outage.destination) if node)
    return (
        cell(format_datetime(outage.since), "muted"),
        cell(outage.title, "strong"),
        downtime,
        cell(
            format_message(f"tui-report-cause-{outage.cause}"),
            "muted" if is_planned else "text" if outage.is_planned else "warn",
        ),
        cell(f" {glyphs.arrow} ".join(nodes)),
    )


def _build_split_cells(event: ClusterEvent, status: ClusterStatus, glyphs: Glyphs) -> tuple[Cell, ...]:
    return (
        cell(format_datetime(event.at), "muted"),
        cell(status.display_names.get(event.subject, event.subject), "strong"),
        cell("-", "muted"),
        cell(format_message("tui-report-split-brain"), "bad"),
        cell(status.short_names.get(event.node, event.node)),
    )


def _render_totals(document: Report, status: ClusterStatus, group_width: int) -> Lines:
    def render(group: str, count: str, downtime: str, planned: str, tone: str) -> Cell:
        text = pad(count, 10) + pad(f"{downtime} ", DOWNTIME_WIDTH + 8) + planned
        return ((pad(f"{group} ", group_width) + text, tone),)

    totals = sorted(list_totals(document.outages, status), key=lambda total: (-total.count, total.group))
    lines = [render(total.group, str(total.count), total.downtime, total.planned or "-", "text") for total in totals]
    return [render(_("GROUP"), _("OUTAGES"), _("DOWNTIME"), _("PLANNED"), "muted"), *lines] if lines else []
