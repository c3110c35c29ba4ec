"""Build the rows of the clusters page, which shows the health and worst problem of each cluster."""

from __future__ import annotations

from hbcore.api.client.public import evaluate_health
from hbcore.api.schema import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.data.store import StatusSource, sort_alarms
from hbtui.views import formatting, header
from hbtui.views.rows import Column, Row, ViewContext, cell, join_messages

COLUMNS = (Column("CLUSTER", 14), Column("HEALTH", 9), Column("NODES", 6), Column("GROUPS", 6), Column("SUMMARY", 0))


def build_row(name: str, source: StatusSource, is_current: bool, view: ViewContext) -> Row:
    """Return a cluster's row. `name` is its name in the settings, and `is_current` marks the displayed cluster."""
    status = source.status
    title = cell(f"{'*' if is_current else ' '} {name}", "title" if is_current else "strong")
    fresh = source.is_fresh(view.now)
    if status is None:
        text = source.reason or format_message("tui-clusters-connecting")
        return Row(
            f"cluster:{name}", (title, cell("-", "muted"), (), (), cell(text, "warn" if source.reason else "muted"))
        )
    health_label, tone = header.describe_health(source, view.now)
    online = [node.state == "online" for node in status.nodes]
    started = [header.is_group_up(group) for group in status.groups if group.target_state == "started"]
    summary = describe_worst_problem(status) if fresh else header.describe_freshness(source, view.now)[0]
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


def describe_worst_problem(status: ClusterStatus) -> str:
    """Return the message for the cluster's most important problem, or "" if it is healthy."""
    short_names = formatting.build_short_names([node.name for node in status.nodes])
    problems = [alarm.text for alarm in sort_alarms(status.all_alarms)[:1]]
    problems += [
        f"{group.display_name} {_(group.state)}: {join_messages(group.reasons)}"
        for group in status.groups
        if group.target_state == "started" and group.state != "started"
    ]
    problems += [f"{node.name} {_(node.state)}" for node in status.nodes if node.state != "online"]
    problems += [problem.text for problem in evaluate_health(status).problems]
    return formatting.shorten_node_names(problems[0], short_names) if problems else ""
