"""Define the table types, and build the rows of the nodes, groups and events panes.

A row's key identifies the same object for as long as the object exists. Equal input produces equal rows, so a table can
find what changed by comparing them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence

from msgspec import Struct, field

from hbcore.api.schema import (
    ClusterEvent,
    ClusterStatus,
    GroupStatus,
    LinkStatus,
    LocationOverride,
    Message,
    NodeStatus,
    PingNodeStatus,
    ResourceStatus,
)
from hbcore.messages import format_exclusivity, format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_iso_datetime, format_time
from hbtui.data.filter import RowFilter
from hbtui.data.latency_history import SampleSeries, link_key
from hbtui.views import formatting
from hbtui.views.glyphs import (
    CONTACT_STYLES,
    EVENT_GLYPHS,
    GROUP_STYLES,
    LINK_STYLES,
    NODE_STYLES,
    PING_STYLES,
    SEVERITY_TONES,
    Glyphs,
    get_state_style,
)
from hbtui.views.sparkline import TextRun, render_sparkline
from hbtui.views.wrap import wrap_runs

Cell = tuple[TextRun, ...]
EMPTY_CELL: Cell = ()
Thresholds = tuple[float, float]  # the cluster's warntime and deadtime, in milliseconds


class Row(Struct, frozen=True):
    """A table row.

    Attributes:
        key: The row's identity, as "kind:name".
        cells: One cell per column, or a single cell for a note.
        is_note: Whether it is a line of text that spans the table and cannot be selected.
    """

    key: str
    cells: tuple[Cell, ...]
    is_note: bool = False

    @property
    def text(self) -> str:
        return " ".join("".join(text for text, __ in cell) for cell in self.cells)


class Column(Struct, frozen=True):
    """A table column. `width` is in cells; 0 takes the remaining space."""

    title: str
    width: int
    align_right: bool = False


class ViewContext(Struct, frozen=True):
    """Everything besides the status that rendering depends on.

    Attributes:
        glyphs: The glyph set.
        now: The current time, in monotonic seconds.
        lag: The age of the status, in seconds.
        width: The available width, in cells.
        latencies: Recent round-trip times, by row key.
        is_folded: Returns whether the named group's resources are hidden.
        row_filter: The active row filter, if any.
        row_cache: Previously built rows by group name; `group_rows` updates it.
    """

    glyphs: Glyphs
    now: float = 0.0
    lag: float = 0.0
    width: int = 76
    latencies: Mapping[str, SampleSeries] = field(default_factory=dict)
    is_folded: Callable[[str], bool] = lambda group: False
    row_filter: RowFilter | None = None
    row_cache: dict[str, CachedGroupRows] = field(default_factory=dict)


class CachedGroupRows(Struct, frozen=True):
    """A group's rows and the inputs they were built from, to avoid rebuilding thousands of rows every second."""

    group: GroupStatus
    context: object
    changed_at: float  # the latest state change of the group or its resources, in Unix seconds
    time_bucket: int
    rows: list[Row]


def cell(text: str, tone: str = "text") -> Cell:
    return ((text, tone),)


def join_messages(messages: Sequence[Message]) -> str:
    return "; ".join(message.text for message in messages)


def get_timing_ms(status: ClusterStatus, option: str, default: float) -> float:
    """Return a timing option from the status in milliseconds, or `default` if it is missing or invalid."""
    for setting in status.settings:
        if setting.option == option:
            return formatting.parse_duration_ms(setting.value) or default
    return default


def get_thresholds(status: ClusterStatus) -> Thresholds:
    return get_timing_ms(status, "warntime", 250.0), get_timing_ms(status, "deadtime", 500.0)


def best_link(links: Iterable[LinkStatus]) -> LinkStatus | None:
    """Return the fastest link that is not down, or None. Its latency is shown as the node's latency."""
    usable = [link for link in links if link.state != "down"]
    return min(usable, key=lambda link: link.rtt_ms if link.rtt_ms is not None else 1e9, default=None)


def seconds_since(status: ClusterStatus, view: ViewContext, since: float | None) -> float | None:
    """Return the seconds elapsed since a Unix time on the reporting node's clock, or None if `since` is None."""
    return None if since is None else max(0.0, status.at + view.lag - since)


# -- Nodes, links and ping nodes ---------------------------------------------------------------------------------------

SPARKLINE_WIDTH = 12
WIDE_MIN_WIDTH = 74  # tables at least this many cells wide have an extra column


def node_columns(width: int) -> tuple[Column, ...]:
    columns = (
        Column("NODE / LINK", 0),
        Column("STATE", 8),
        Column("CONTACT", 8),
        Column("LATENCY 60 s", SPARKLINE_WIDTH),
        Column("LAST", 8, align_right=True),
    )
    return (*columns, Column("RUNS", 18)) if width >= WIDE_MIN_WIDTH else columns


def node_rows(status: ClusterStatus, view: ViewContext) -> list[Row]:
    """Return the rows of the nodes pane: each node followed by its links, then the ping nodes."""
    short_names = formatting.build_short_names([node.name for node in status.nodes])
    rows: list[Row] = []
    thresholds = get_thresholds(status)
    links_by_peer: dict[str, list[LinkStatus]] = {}
    for link in status.links:
        links_by_peer.setdefault(link.peer, []).append(link)
    for node in status.nodes:
        links = links_by_peer.get(node.name, [])
        if view.row_filter is None or view.row_filter(node_fields(node)):
            rows.append(_node_row(status, view, node, links, short_names, thresholds))
            rows += note_rows(
                f"why:node:{node.name}",
                formatting.shorten_node_names(join_messages(node.reasons), short_names),
                node.state not in ("online", "standby"),
                view,
            )
            for link in links:
                rows.append(_link_row(view, link, thresholds))
                rows += note_rows(f"why:{link_key(link)}", link.reason or "", True, view)
    for ping in status.pings:
        if view.row_filter is None or view.row_filter({"name": ping.name, "state": ping.state, "kind": "ping"}):
            rows.append(_ping_row(view, ping, thresholds))
    return rows


def node_fields(node: NodeStatus) -> dict[str, str]:
    """Return the fields of a node that the row filter matches against."""
    return {"name": node.name, "node": node.name, "state": f"{node.state} {node.contact}", "kind": "node"}


def _node_row(
    status: ClusterStatus,
    view: ViewContext,
    node: NodeStatus,
    links: Sequence[LinkStatus],
    short_names: Mapping[str, str],
    thresholds: Thresholds,
) -> Row:
    style = get_state_style(NODE_STYLES, node.state)
    tone, contact = CONTACT_STYLES.get(node.contact, ("muted", node.contact))
    star = " *" if node.name == status.coordinator else ""
    name: Cell = ((view.glyphs[style.glyph] + " ", style.tone), (short_names[node.name], "strong"), (star, "muted"))
    best = best_link(links)
    sparkline = EMPTY_CELL if best is None or len(links) < 2 else _latency_sparkline(view, thresholds, link_key(best))
    rtt = cell(
        formatting.format_latency(best.rtt_ms) if best and len(links) > 1 else "", _latency_tone(best, thresholds)
    )
    cells: tuple[Cell, ...] = (name, cell(style.label, style.tone), cell(_(contact), tone), sparkline, rtt)
    if view.width >= WIDE_MIN_WIDTH:
        groups = [group.display_name for group in status.groups if node.name in group.nodes]
        cells = (*cells, cell(" ".join(groups) or "-", "text" if groups else "muted"))
    return Row(f"node:{node.name}", cells)


def _link_row(view: ViewContext, link: LinkStatus, thresholds: Thresholds) -> Row:
    style = get_state_style(LINK_STYLES, link.state)
    name: Cell = (("  " + view.glyphs[style.glyph] + " ", style.tone), (link.name, "text"), (" " + link.media, "muted"))
    late = cell(format_message("tui-late", count=link.late), "warn") if link.late else EMPTY_CELL
    sparkline = _latency_sparkline(view, thresholds, link_key(link))
    rtt = cell(formatting.format_latency(link.rtt_ms), _latency_tone(link, thresholds))
    cells = (name, cell(style.label, style.tone), late, sparkline, rtt)
    return Row(link_key(link), (*cells, EMPTY_CELL) if view.width >= WIDE_MIN_WIDTH else cells)


def _ping_row(view: ViewContext, ping: PingNodeStatus, thresholds: Thresholds) -> Row:
    style = get_state_style(PING_STYLES, ping.state)
    name: Cell = ((view.glyphs[style.glyph] + " ", style.tone), (ping.name, "text"))
    sparkline = _latency_sparkline(view, thresholds, f"ping:{ping.name}")
    rtt = cell(formatting.format_latency(ping.rtt_ms), "text" if ping.state == "up" else "bad")
    cells = (name, cell(style.label, style.tone), cell("ping", "muted"), sparkline, rtt)
    return Row(f"ping:{ping.name}", (*cells, EMPTY_CELL) if view.width >= WIDE_MIN_WIDTH else cells)


def _latency_sparkline(view: ViewContext, thresholds: Thresholds, key: str) -> Cell:
    series = view.latencies.get(key)
    if series is None:
        return EMPTY_CELL
    return render_sparkline(series.recent(view.now, SPARKLINE_WIDTH), view.glyphs, *thresholds)


def _latency_tone(link: LinkStatus | None, thresholds: Thresholds) -> str:
    if link is None or link.rtt_ms is None:
        return "muted"
    return "warn" if link.rtt_ms >= thresholds[0] else "text"


def note_rows(key: str, text: str, is_problem: bool, view: ViewContext) -> list[Row]:
    """Return unselectable table rows that show a message, cut to two lines, or to three for a problem.

    The detail pane shows the full text.
    """
    if not text:
        return []
    runs: Cell = (("    ", "text"), (text, "warn" if is_problem else "muted"))
    lines = wrap_runs(runs, max(20, view.width))[: 3 if is_problem else 2]
    return [Row(f"{key}/{index}", (line,), is_note=True) for index, line in enumerate(lines)]


def paragraph_rows(key: str, text: str, view: ViewContext, tone: str = "muted") -> list[Row]:
    """Return unselectable table rows that show a whole message, wrapped to the width of the view."""
    lines = wrap_runs(((text, tone),), max(20, view.width))
    return [Row(f"{key}/{index}", (line,), is_note=True) for index, line in enumerate(lines)]


# -- Groups and resources ----------------------------------------------------------------------------------------------


def group_columns(width: int, names: Iterable[str]) -> tuple[Column, ...]:
    """Return the columns of the groups pane. Those that show a node are sized for the node `names`, up to a limit."""
    node_width = min(max([5, *(len(name) for name in names)]), 16 if width >= WIDE_MIN_WIDTH else 8)
    columns = (
        Column("GROUP / RESOURCE", 20 if width >= WIDE_MIN_WIDTH else 0),
        Column("STATE", 9),
        Column("ON", node_width),
        Column("PREFERS", node_width + 2),
        Column("FAIL", 4, align_right=True),
        Column("SINCE", 6, align_right=True),
    )
    return (*columns, Column("DETAIL", 0)) if width >= WIDE_MIN_WIDTH else columns


def group_rows(status: ClusterStatus, view: ViewContext) -> list[Row]:
    """Return the rows of the groups pane. Unless a filter is active, unchanged groups come from the row cache."""
    short_names = formatting.build_short_names([node.name for node in status.nodes])
    overrides = {override.group: override for override in status.location_overrides}
    rows: list[Row] = []
    now = status.at + view.lag
    for group in status.groups:
        if view.row_filter is not None:
            rows += _build_group_rows(status, view, group, overrides.get(group.name), short_names)
            continue
        context = (view.width, view.glyphs, view.is_folded(group.name), overrides.get(group.name), len(short_names))
        cached = view.row_cache.get(group.name)
        unchanged = (
            cached is not None and (cached.group is group or cached.group == group) and cached.context == context
        )
        if cached is None or not unchanged or cached.time_bucket != _time_bucket(now, cached.changed_at):
            changed_at = max(group.since or 0.0, *(r.since or 0.0 for r in group.resources), 0.0)
            new_rows = _build_group_rows(status, view, group, overrides.get(group.name), short_names)
            cached = view.row_cache[group.name] = CachedGroupRows(
                group, context, changed_at, _time_bucket(now, changed_at), new_rows
            )
        rows += cached.rows
    return rows


def _time_bucket(now: float, changed_at: float) -> int:
    """Return a cache key that changes whenever the age shown in the SINCE column must be redrawn.

    That is every second during the first hour after `changed_at`, and every minute after that.
    """
    return int(now) if now - changed_at < 3600 else -int(now // 60)


def _build_group_rows(
    status: ClusterStatus,
    view: ViewContext,
    group: GroupStatus,
    override: LocationOverride | None,
    short_names: Mapping[str, str],
) -> list[Row]:
    resources = [r for r in group.resources if view.row_filter is None or view.row_filter(resource_fields(group, r))]
    if view.row_filter is not None and not resources and not view.row_filter(group_fields(group)):
        return []
    rows, reason_rows = [_group_row(status, view, group, short_names)], _reason_rows(group, override, short_names, view)
    resource_rows = (
        [] if view.is_folded(group.name) else [_resource_row(status, view, group, r, short_names) for r in resources]
    )
    return [*rows, *reason_rows, *resource_rows] if needs_attention(group) else [*rows, *resource_rows, *reason_rows]


def needs_attention(group: GroupStatus) -> bool:
    """True if the group is failed, blocked or in an unknown state, or is running on a non-preferred node."""
    return group.state in ("failed", "blocked", "unknown") or is_displaced(group)


def is_displaced(group: GroupStatus) -> bool:
    """True if the group is running on a node other than its preferred node."""
    return bool(group.node and group.prefer and group.node != group.prefer[0])


def group_fields(group: GroupStatus) -> dict[str, str]:
    """Return the fields of a group that the row filter matches against."""
    preferred = group.prefer[0] if group.prefer else ""
    displaced = "yes" if is_displaced(group) else "no"
    fields = {
        "name": f"{group.title} {group.name}".strip(),
        "state": group.state,
        "node": " ".join(group.nodes),
        "prefer": preferred,
    }
    return {**fields, "moved": displaced, "kind": "group"}


def resource_fields(group: GroupStatus, resource: ResourceStatus) -> dict[str, str]:
    """Return the fields of a resource that the row filter matches against."""
    fields = {"name": f"{resource.name} {resource.agent}", "state": resource.state, "node": resource.node or ""}
    return {**group_fields(group), **fields, "kind": "resource"}


def _group_row(status: ClusterStatus, view: ViewContext, group: GroupStatus, short_names: Mapping[str, str]) -> Row:
    style = get_state_style(GROUP_STYLES, group.state)
    fold = view.glyphs.collapsed if view.is_folded(group.name) else view.glyphs.expanded
    displaced = is_displaced(group)
    name: Cell = (
        (fold + " ", "muted"),
        (view.glyphs[style.glyph] + " ", style.tone),
        (group.display_name, "strong"),
    )
    preferred = short_names.get(group.prefer[0], group.prefer[0]) if group.prefer else "-"
    failcount = sum(resource.failcount for resource in group.resources)
    cells = (
        name,
        cell(style.label, style.tone),
        cell(_format_location(group, short_names), "warn" if displaced else "text"),
        ((view.glyphs.moved + " " if displaced else "", "warn"), (preferred, "text" if displaced else "muted")),
        cell(str(failcount), "warn" if failcount else "muted"),
        cell(formatting.format_duration(seconds_since(status, view, group.since)), "muted"),
    )
    return Row(
        f"group:{group.name}", _append_description(cells, group.kind or format_exclusivity(group.exclusive), view)
    )


def _format_location(group: GroupStatus, short_names: Mapping[str, str]) -> str:
    nodes = [group.node] if group.node else group.nodes
    return (
        short_names.get(nodes[0], nodes[0])
        if len(nodes) == 1
        else format_message("tui-nodes", count=len(nodes))
        if nodes
        else "-"
    )


def _resource_row(
    status: ClusterStatus,
    view: ViewContext,
    group: GroupStatus,
    resource: ResourceStatus,
    short_names: Mapping[str, str],
) -> Row:
    style = get_state_style(GROUP_STYLES, resource.state)
    name: Cell = (("  " + view.glyphs[style.glyph] + " ", style.tone), (resource.name, "text"))
    cells = (
        name,
        cell(style.label, style.tone),
        cell(short_names.get(resource.node, resource.node) if resource.node else "-", "muted"),
        EMPTY_CELL,
        cell(str(resource.failcount), "warn" if resource.failcount else "muted"),
        cell(formatting.format_duration(seconds_since(status, view, resource.since)), "muted"),
    )
    return Row(
        f"resource:{group.name}/{resource.name}", _append_description(cells, resource.detail or resource.agent, view)
    )


def _append_description(cells: tuple[Cell, ...], description: str, view: ViewContext) -> tuple[Cell, ...]:
    return (*cells, cell(description, "muted")) if view.width >= WIDE_MIN_WIDTH else cells


def _reason_rows(
    group: GroupStatus, override: LocationOverride | None, short_names: Mapping[str, str], view: ViewContext
) -> list[Row]:
    reasons = [describe_override(override, short_names)] if override is not None else []
    reasons += [message.text for message in group.reasons if override is None or "pin" not in message.code]
    reasons += [message.text for resource in group.resources for message in resource.reasons]
    if view.is_folded(group.name) and not needs_attention(group):
        return []
    return note_rows(
        f"why:group:{group.name}",
        formatting.shorten_node_names("; ".join(reasons), short_names),
        needs_attention(group),
        view,
    )


def describe_override(override: LocationOverride, short_names: Mapping[str, str]) -> str:
    node = short_names.get(override.node, override.node)
    code = f"tui-{override.kind}{'' if override.by else '-by-somebody'}-until-{'time' if override.expires else 'clear'}"
    return format_message(code, node=node, by=override.by, until=format_iso_datetime(override.expires or "")[:16])


# -- Events ------------------------------------------------------------------------------------------------------------


def event_columns(width: int) -> tuple[Column, ...]:
    wide = (Column("TIME", 8), Column("NODE", 8), Column("EVENT", 0), Column("BY", 22))
    return wide if width >= 100 else (Column("TIME", 8), Column("EVENT", 0))


def actor_name(event: ClusterEvent) -> str:
    """Return the user and tool that caused an event, or "" if the cluster acted on its own."""
    actor = event.actor
    if actor is None:
        return ""
    name = actor.name or (f"uid {actor.uid}" if actor.uid is not None else "?")
    return f"{name}, {actor.tool}" if actor.tool else name


def event_row(event: ClusterEvent, view: ViewContext, short_names: Mapping[str, str]) -> Row:
    glyph = view.glyphs[EVENT_GLYPHS.get(event.kind, "dot")]
    tone = SEVERITY_TONES.get(event.severity, "text")
    reason = f' "{event.actor.reason}"' if event.actor and event.actor.reason else ""
    time_cell = cell(format_time(event.at), "muted")
    text: Cell = (
        (glyph + " ", tone),
        (formatting.shorten_node_names(event.text, short_names), tone),
        (reason, "muted"),
    )
    actor = actor_name(event)
    if view.width >= 100:
        node = cell(short_names.get(event.node, event.node), "muted")
        return Row(event_key(event), (time_cell, node, text, cell(actor, "calm")))
    return Row(event_key(event), (time_cell, (*text, (f" ({actor})" if actor else "", "calm"))))


def event_key(event: ClusterEvent) -> str:
    return f"event:{event.node}/{event.id}/{event.at:.6f}"


def event_fields(event: ClusterEvent) -> dict[str, str]:
    """Return the fields of an event that the row filter matches against."""
    return {
        "name": f"{event.text} {event.subject} {event.code}",
        "state": event.severity,
        "node": event.node,
        "kind": event.kind,
    }


def event_rows(
    events: Iterable[ClusterEvent], view: ViewContext, names: Sequence[str], subject: str | None = None
) -> list[Row]:
    """Return a row for each event that matches the row filter, in the order given.

    Args:
        events: The events to show; the pane lists them newest first.
        view: The rendering context.
        names: The names of all nodes, from which short names are derived.
        subject: If given, include only events about this node, group, link or resource.
    """
    short_names = formatting.build_short_names(names)
    matching = (event for event in events if view.row_filter is None or view.row_filter(event_fields(event)))
    return [
        event_row(event, view, short_names) for event in matching if subject is None or is_event_about(event, subject)
    ]


def is_event_about(event: ClusterEvent, subject: str) -> bool:
    """True if `subject` is the node that reported the event, is the event's subject, or appears in its text."""
    return subject in (event.node, event.subject) or subject in event.text
