"""Build the rows of the clusters page, which shows the health and worst incident of each cluster."""

from __future__ import annotations

from hbcore.messages import format_message
from hbtui.data.node_views import IncidentList
from hbtui.data.store import StatusSource
from hbtui.views import header
from hbtui.views.rows import Column, Row, ViewContext, cell

COLUMNS = (Column("CLUSTER", 14), Column("HEALTH", 9), Column("NODES", 6), Column("GROUPS", 6), Column("SUMMARY", 0))


def build_row(name: str, source: StatusSource, incidents: IncidentList, is_current: bool, view: ViewContext) -> Row:
    """Return a cluster's row. `name` is its name in the settings, and `is_current` marks the displayed cluster."""
    status = source.status
    title = cell(f"{'*' if is_current else ' '} {name}", "title" if is_current else "strong")
    fresh = source.is_fresh(view.now)
    if status is None:
        text = source.reason or format_message("tui-clusters-connecting")
        tone = "warn" if source.reason else "muted"
        health = format_message("tui-health-unknown") if source.reason else "-"
        return Row(f"cluster:{name}", (title, cell(health, tone), (), (), cell(text, tone)))
    health_label, tone = header.describe_health(source, view.now, incidents.conflicts)
    online = [node.state == "online" for node in status.nodes]
    started = [group.is_up for group in status.groups if group.target_state == "started"]
    if fresh:
        summary = next((entry.incident.title.text for entry in incidents.entries), "")
    else:
        summary, __ = header.describe_freshness(source, view.now)
    return Row(
        f"cluster:{name}",
        (
            title,
            cell(health_label, tone if fresh else "muted"),
            cell(f"{sum(online)}/{len(online)}", "text" if all(online) else "warn"),
            cell(f"{sum(started)}/{len(started)}", "text" if all(started) else "bad"),
            cell(summary, "warn" if tone != "ok" or not fresh else "muted"),
        ),
    )
