"""Several clusters side by side: a row for each, with its health and the worst that there is to say of it.

Owns that row. Pure. Must not know widgets or connections.
"""

from __future__ import annotations

from hbcore.api.client.public import evaluate_health
from hbcore.api.schema import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.store import Source, worst_first
from hbtui.views import formatting, header
from hbtui.views.rows import Column, Row, View, cell, sayings

COLUMNS = (Column("CLUSTER", 14), Column("HEALTH", 9), Column("NODES", 6), Column("GROUPS", 6), Column("WHAT", 0))


def row(name: str, source: Source, here: bool, view: View) -> Row:
    """`name`: as the settings have it. `here`: the window shows this one."""
    status = source.status
    title = cell(f"{'*' if here else ' '} {name}", "title" if here else "strong")
    fresh = source.fresh(view.now)
    if status is None:
        words = source.reason or format_message("tui-fleet-asking")
        return Row(
            f"cluster:{name}", (title, cell("-", "muted"), (), (), cell(words, "warn" if source.reason else "muted"))
        )
    tone, word = header.judged(source, view.now)
    online = [node.state == "online" for node in status.nodes]
    started = [group.state == "started" for group in status.groups if group.wanted == "started"]
    what = worst(status) if fresh else header.freshness(source, view.now)[0]
    return Row(
        f"cluster:{name}",
        (
            title, cell(word, tone if fresh else "muted"),
            cell(f"{sum(online)}/{len(online)}", "text" if all(online) else "warn"),
            cell(f"{sum(started)}/{len(started)}", "text" if all(started) else "bad"),
            cell(what, "warn" if tone != "ok" or not fresh else "muted"),
        ),
    )  # fmt: skip


def worst(status: ClusterStatus) -> str:
    """What a person should know first, "" where all is well."""
    short = formatting.build_short_names([node.name for node in status.nodes])
    said = [alarm.text for alarm in worst_first(status.all_alarms)[:1]]
    said += [
        f"{group.called} {_(group.state)}: {sayings(group.why)}"
        for group in status.groups
        if group.wanted == "started" and group.state != "started"
    ]
    said += [f"{node.name} {_(node.state)}" for node in status.nodes if node.state != "online"]
    said += [problem.text for problem in evaluate_health(status).problems]
    return formatting.shorten_node_names(said[0], short) if said else ""
