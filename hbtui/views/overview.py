"""Build the tables of the overview: one row per node and per group, with a group's resources as a tree below it.

Cells hold values; explanations are left to the alarm line and the detail pane. The width of a column depends only on
the names in the cluster, so that columns do not move when a state changes or a group is expanded.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Mapping, Sequence

from rich.cells import cell_len

from hbcore.api.client.public import (
    Outage,
    count_links,
    describe_idle_node,
    find_worst_replica,
    format_progress,
    get_address,
    get_check_state,
    get_fencing_state,
    list_addresses,
    list_links,
    list_patroni_views,
)
from hbcore.api.schema.status import ClusterStatus, GroupStatus, NodeStatus, ResourceStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.data.filter import RowFilter
from hbtui.views import formatting
from hbtui.views.glyphs import (
    CHECK_STYLES,
    FENCING_STYLES,
    GROUP_STYLES,
    REPLICA_STYLES,
    StateStyle,
    get_node_style,
    get_state_style,
)
from hbtui.views.patroni import render_patroni
from hbtui.views.rows import (
    EMPTY_CELL,
    Cell,
    Column,
    Row,
    ViewContext,
    best_link,
    cell,
    get_thresholds,
    is_displaced,
    seconds_since,
)
from hbtui.views.timeline import RecentPast, render_strip

NO_VALUE = cell("-", "muted")
STATE_WIDTH = 11  # "maintenance", "unreachable"
MIN_NAME_WIDTH, MAX_NAME_WIDTH = 12, 32
NOTE_WIDTH = 8
STRIP_WIDTHS = (24, 12)  # one or two hours per cell
ALL_COLUMNS_MIN_WIDTH = 70  # narrower tables omit the less important columns
MIN_EVENTS_HEIGHT = 2  # the rule and one line
SHORT_HEIGHT = 12  # with fewer lines, none are reserved for events
_STRIP_CELL, _NOTE_CELL = 6, 7  # the last of the cells that are built for each row of the groups pane


def split_height(height: int, node_count: int, group_count: int, failover_lines: int) -> tuple[int, int]:
    """Return the height of the nodes pane and the most that the groups pane may take. The events pane gets the rest.

    Showing every node and group has priority over showing events. If they cannot all be shown anyway, the nodes get
    about a third of the space.

    Args:
        height: The number of lines for all three panes.
        node_count: The number of rows of nodes.
        group_count: The number of rows of groups, without their resources.
        failover_lines: The number of lines that describe a failover, at the top of the events pane.
    """
    nodes, groups = 1 + node_count, 2 + max(1, group_count)  # with their headers and the rule
    events = min(1 + max(2, failover_lines), height // 3)
    if nodes + groups <= height:
        return nodes, max(groups, height - nodes - events)
    # The height of the nodes does not depend on a failover, which would otherwise move the groups.
    tables = height - (MIN_EVENTS_HEIGHT + 1 if height >= SHORT_HEIGHT else 0)
    nodes = min(nodes, max(tables - groups, tables // 3, 2))
    if failover_lines:
        tables = height - events
    return nodes, max(0, tables - nodes)


def _state_cell(styles: Mapping[str, StateStyle], state: str) -> Cell:
    if not state:
        return NO_VALUE
    style = get_state_style(styles, state)
    return cell(style.label, style.tone)


# -- Nodes -------------------------------------------------------------------------------------------------------------


def build_node_table(status: ClusterStatus, view: ViewContext) -> tuple[tuple[Column, ...], list[Row]]:
    """Return the columns of the nodes pane, and a row for each node that matches the row filter."""
    short_names = status.short_names
    name_width = max([MIN_NAME_WIDTH, *(2 + cell_len(name) for name in short_names.values())])
    columns = (
        Column("NODE", min(name_width, MAX_NAME_WIDTH, view.width // 3)),
        Column("STATE", STATE_WIDTH),
        Column("LINKS", 5),
        Column("RTT", 7),
        Column("FENCING", 8),
        Column("GROUPS", 0),
    )
    groups_by_node: dict[str, list[str]] = {}
    for group in status.groups:
        for name in group.nodes:
            groups_by_node.setdefault(name, []).append(group.display_name)
    warntime_ms = get_thresholds(status)[0]
    kept = range(len(columns)) if view.width >= ALL_COLUMNS_MIN_WIDTH else (0, 1, 5)
    rows = []
    for node in status.nodes:
        if view.row_filter is not None and not view.row_filter(_build_node_fields(status, node)):
            continue
        style, (links_up, links) = get_node_style(status, node), count_links(status, node)
        link = best_link(list_links(status, node)) if node.name != status.node else None
        rtt_ms = link.rtt_ms if link is not None else None
        link_tone = "text" if links_up == links else "warn"
        fencing = get_fencing_state(status, node)
        idle = cell(note, "calm") if (note := describe_idle_node(status, node)) else NO_VALUE
        cells = (
            ((view.glyphs[style.glyph] + " ", style.tone), (short_names[node.name], "strong")),
            cell(style.label, style.tone),
            cell(f"{links_up}/{links}", link_tone) if links else NO_VALUE,
            cell(formatting.format_latency(rtt_ms), "warn" if (rtt_ms or 0) >= warntime_ms else "muted"),
            NO_VALUE if node.witness and fencing == "none" else _state_cell(FENCING_STYLES, fencing),
            cell(" ".join(groups_by_node[node.name])) if node.name in groups_by_node else idle,
        )
        rows.append(Row(f"node:{node.name}", tuple(cells[index] for index in kept)))
    return tuple(columns[index] for index in kept), rows


def _build_node_fields(status: ClusterStatus, node: NodeStatus) -> dict[str, str]:
    state = f"{node.state} {get_node_style(status, node).label} {node.contact} {describe_idle_node(status, node)}"
    return {"name": node.name, "node": node.name, "state": state, "kind": "node"}


# -- Groups and resources ----------------------------------------------------------------------------------------------


def is_failed_or_blocked(group: GroupStatus) -> bool:
    """True if the group or one of its resources is failed or blocked."""
    return not {"failed", "blocked"}.isdisjoint([group.state, *(item.state for item in group.resources)])


def _has_problem(group: GroupStatus) -> bool:
    return group.state in ("stopped", "unknown") or is_failed_or_blocked(group)


def count_group_lines(status: ClusterStatus, names: Collection[str]) -> int:
    """Return the number of rows that the groups take without their resources."""
    views = list_patroni_views(status)
    return len(names) + sum(len(render_patroni(view)) for name, view in views.items() if name in names)


def select_expanded(
    groups: Sequence[GroupStatus], choices: Mapping[str, bool], spare_lines: int, *, expand_all: bool
) -> set[str]:
    """Return the names of the groups whose resources are shown.

    Args:
        groups: The listed groups.
        choices: Whether a group is expanded, for the groups that the user has expanded or collapsed.
        spare_lines: The lines that are left with one row per group; negative if the table scrolls anyway. A failed
            group is expanded unless that would push another group out of view or, in a table that scrolls, another
            one with a problem.
        expand_all: Expand every group that the user has not collapsed.
    """
    expanded = {group.name for group in groups if choices.get(group.name, expand_all)}
    remaining = spare_lines - sum(len(group.resources) for group in groups if group.name in expanded)
    if spare_lines < 0:  # see `list_problems_first`
        remaining = spare_lines + sum(not _has_problem(group) for group in groups)
    for group in groups:
        fits = len(group.resources) <= remaining
        if fits and group.name not in choices and group.name not in expanded and is_failed_or_blocked(group):
            expanded.add(group.name)
            remaining -= len(group.resources)
    return expanded


def list_problems_first(rows: list[Row], status: ClusterStatus) -> list[Row]:
    """Move the rows of failing nodes or groups, with their resources, to the top of a table that has to scroll."""
    keys = {f"group:{group.name}" for group in status.groups if _has_problem(group)}
    keys |= {f"node:{node.name}" for node in status.nodes if get_node_style(status, node).tone == "bad"}
    first: list[Row] = []
    rest: list[Row] = []
    section = rest
    for row in rows:
        if not row.key.startswith(("resource:", "patroni:")):
            section = first if row.key in keys else rest
        section.append(row)
    return first + rest


def filter_groups(groups: Sequence[GroupStatus], row_filter: RowFilter | None) -> dict[str, list[ResourceStatus]]:
    """Return the matching groups by name. One that matches only through its resources has a list of those."""
    matches: dict[str, list[ResourceStatus]] = {}
    for group in groups:
        if row_filter is None or row_filter(fields := _build_group_fields(group)):
            matches[group.name] = []
        elif resources := [
            item for item in group.resources if row_filter(fields | _build_resource_fields(group, item))
        ]:
            matches[group.name] = resources
    return matches


def _build_group_fields(group: GroupStatus) -> dict[str, str]:
    return {
        "name": " ".join([group.title, group.name, *list_addresses(group)]).strip(),
        "state": f"{group.state} {_(group.state)}",
        "node": " ".join(group.nodes),
        "prefer": group.prefer[0] if group.prefer else "",
        "moved": "yes" if is_displaced(group) else "no",
        "kind": "group",
    }


def _build_resource_fields(group: GroupStatus, resource: ResourceStatus) -> dict[str, str]:
    # The group's name is included, so that "!web" also excludes the resources of that group.
    name = f"{resource.name} {resource.agent} {group.title} {group.name}"
    return {"name": name, "state": resource.state, "node": resource.node or "", "kind": "resource"}


def get_resource_label(resource: ResourceStatus) -> str:
    return "vip" if resource.agent == "address" else resource.name


def _format_addresses(group: GroupStatus) -> str:
    addresses = list_addresses(group)
    return f"{addresses[0]} +{len(addresses) - 1}" if len(addresses) > 1 else "".join(addresses)


class GroupTable:
    """Builds the groups pane. It reuses the rows of unchanged groups, since a cluster may have thousands."""

    def __init__(self) -> None:
        self._strip_width = 0  # 0 if there is no column for the last 24 hours
        self._layout_key: object = None
        self._columns: tuple[Column, ...] = ()
        self._kept: Sequence[int] = ()  # the indexes of the columns that fit
        self._short_names: dict[str, str] = {}
        self._cache: dict[str, tuple[object, list[Row]]] = {}

    def build(
        self,
        status: ClusterStatus,
        view: ViewContext,
        matches: Mapping[str, Sequence[ResourceStatus]],
        expanded: Container[str],
        get_past: Callable[[], RecentPast | None] | None = None,
        outages: Sequence[Outage] = (),
    ) -> tuple[tuple[Column, ...], list[Row]]:
        """Return the columns and rows.

        Args:
            status: The status to show.
            view: The context of the rendering.
            matches: The result of `filter_groups`.
            expanded: The result of `select_expanded`.
            get_past: Returns the groups' last 24 hours, or None to leave that column empty. It is called only if the
                column fits. Without it, there is no such column.
            outages: The latest outages, which the result of `get_past` may lack.
        """
        self._update_layout(status, view, has_history=get_past is not None)
        past = get_past() if get_past is not None and self._strip_width else None
        outages_by_group: dict[str, list[Outage]] = {}
        for outage in outages if past is not None else ():
            outages_by_group.setdefault(outage.group, []).append(outage)
        overrides = {override.group: override.kind for override in status.location_overrides}
        checked = {check.group for check in status.checks}
        replicated = {replica.group for replica in status.replicas}
        patroni = list_patroni_views(status)
        rows: list[Row] = []
        for group in status.groups:
            if group.name not in matches:
                continue
            resources = matches[group.name] or (group.resources if group.name in expanded else ())
            has_checks = group.has_checks or group.name in checked or bool(group.health)
            check = get_check_state(status, group) if has_checks else ""
            uptime = _format_uptime(status, view, group)
            override = overrides.get(group.name, "")
            members = [
                (item, get_check_state(status, group, item.name) if check else "", _format_uptime(status, view, item))
                for item in resources
            ]
            sync = _build_sync_cell(status, group) if group.name in replicated else EMPTY_CELL
            states = past.divide(group, self._strip_width, outages_by_group.get(group.name, ())) if past else ()
            inputs = (group, check, uptime, override, sync, states, members)
            cached = self._cache.get(group.name)
            if cached is None or cached[0] != inputs:
                strip = render_strip(states, view.glyphs)
                row = self._build_group_row(view, group, check, uptime, strip, override, sync, expanded=bool(members))
                built = [row]
                built += [self._build_resource_row(view, group, *item, last=item is members[-1]) for item in members]
                cached = self._cache[group.name] = inputs, built
            rows += cached[1]
            for index, line in enumerate(render_patroni(patroni[group.name]) if group.name in patroni else ()):
                rows.append(Row(f"patroni:{group.name}/{index}", ((("    ", "text"), *line),), is_note=True))
        return self._columns, rows

    def _update_layout(self, status: ClusterStatus, view: ViewContext, *, has_history: bool) -> None:
        nodes = [node.name for node in status.nodes]
        names = [(group.display_name, [item.name for item in group.resources]) for group in status.groups]
        has_clones = any(group.instances for group in status.groups)  # shown as "3 nodes"
        if (key := (view.width, view.glyphs, nodes, names, has_clones, has_history)) == self._layout_key:
            return
        self._layout_key = key
        self._cache.clear()
        self._strip_width = 0
        self._short_names = formatting.build_short_names(nodes)
        node_width = min(16, max([7 if has_clones else 5, *map(cell_len, self._short_names.values())]))
        vip_width = min(max(18, view.width // 4), max([8, *(cell_len(_format_addresses(g)) for g in status.groups)]))
        columns = [
            Column("STATE", STATE_WIDTH),
            Column("NODE", node_width),
            Column("VIP", vip_width),
            Column("CHECK", 7),
            Column("UPTIME", 8 if cell_len(_("UPTIME")) > 6 else 6),
        ]
        if view.width < ALL_COLUMNS_MIN_WIDTH:
            self._columns, self._kept = (Column("GROUP", 0), *columns[:2]), range(3)
            return
        # The names of groups get the space that they need, then the note, the names of resources and the strip.
        group_width = max([MIN_NAME_WIDTH, *(2 + cell_len(name) for name, __ in names)])
        resource_width = max(
            (4 + cell_len(get_resource_label(item)) for group in status.groups for item in group.resources), default=0
        )
        kept = list(range(_STRIP_CELL))
        min_note_width = NOTE_WIDTH + node_width if has_clones else NOTE_WIDTH  # "primary node1"
        reserved = min(MAX_NAME_WIDTH, max(group_width, resource_width)) + 1 + min_note_width
        spare = view.width - sum(column.width + 1 for column in columns) - reserved
        uptime_width = columns[-1].width + 1
        if has_history:
            self._strip_width = next((width for width in STRIP_WIDTHS if width < spare + uptime_width), 0)
        if self._strip_width:
            # The strip says more than the uptime, which the details have too. Without wide gaps, columns run together.
            if self._strip_width + len(columns) + 2 >= spare:
                columns.pop()
                kept.pop()
            columns.append(Column("LAST 24 H", self._strip_width))
            kept.append(_STRIP_CELL)
        available = view.width - sum(column.width + 1 for column in columns)
        gaps = len(columns) + 1  # the table widens each of them by a cell if there is room
        name_width = min(MAX_NAME_WIDTH, max(group_width, min(resource_width, available - NOTE_WIDTH - 1)))
        if available - name_width < 7:  # no room for a note
            self._columns = (Column("GROUP", 0), *columns)
        else:
            spare = available - name_width - 1
            note_width = spare - gaps if spare - gaps >= NOTE_WIDTH else spare
            self._columns = (Column("GROUP", name_width), *columns, Column("", note_width))
            kept.append(_NOTE_CELL)
        self._kept = kept

    def _build_group_row(
        self,
        view: ViewContext,
        group: GroupStatus,
        check: str,
        uptime: str,
        strip: Cell,
        override: str,
        sync: Cell,
        *,
        expanded: bool,
    ) -> Row:
        nodes = group.nodes
        addresses = _format_addresses(group)
        if 0 < group.started_instances < group.instances:
            text = format_message("pcmk-instances-short", running=group.started_instances, wanted=group.instances)
            location = cell(text, "warn")
        elif len(nodes) > 1:
            location = cell(format_message("tui-nodes", count=len(nodes)))
        else:
            location = cell(self._short_names.get(nodes[0], nodes[0])) if nodes else NO_VALUE
        note = sync or _build_failures_cell(sum(resource.failcount for resource in group.resources))
        mark = ""
        if override:
            mark = _("pinned") if override == "pin" else _("banned")
        if not note and group.primaries:
            primaries = ",".join(self._short_names.get(name, name) for name in group.primaries)
            note = cell(format_message("pcmk-primary-short", nodes=primaries), "muted")
            note = (*note, *(cell(f", {mark}", "calm") if mark else ()))
        elif not note and mark:
            note = cell(mark, "calm")
        elif not note and is_displaced(group):
            note = cell(_("moved"), "calm")
        arrow = view.glyphs.expanded if expanded else view.glyphs.collapsed
        cells = (
            ((f"{arrow} ", "muted"), (group.display_name, "strong")),
            cell(_("stopped"), "bad")
            if group.is_down and group.state == "stopped"
            else _state_cell(GROUP_STYLES, group.state),
            location,
            cell(addresses) if addresses else NO_VALUE,
            _state_cell(CHECK_STYLES, check),
            cell(uptime, "muted"),
            strip,
            note,
        )
        return Row(f"group:{group.name}", tuple(cells[index] for index in self._kept))

    def _build_resource_row(
        self, view: ViewContext, group: GroupStatus, resource: ResourceStatus, check: str, uptime: str, *, last: bool
    ) -> Row:
        branch = view.glyphs.last_branch if last else view.glyphs.branch
        node = resource.node if resource.node and (group.instances or resource.node != group.node) else ""
        role = cell(_("primary"), "muted") if resource.node in group.primaries else EMPTY_CELL
        cells = (
            ((f"  {branch} ", "muted"), (get_resource_label(resource), "text")),
            _state_cell(GROUP_STYLES, resource.state),
            cell(self._short_names.get(node, node), "muted"),
            cell(get_address(resource), "muted"),
            _state_cell(CHECK_STYLES, check) if check else EMPTY_CELL,
            cell(uptime, "muted"),
            EMPTY_CELL,
            _build_failures_cell(resource.failcount) or role,
        )
        return Row(f"resource:{group.name}/{resource.name}", tuple(cells[index] for index in self._kept))


def _build_sync_cell(status: ClusterStatus, group: GroupStatus) -> Cell:
    """Return a short note if the group's DRBD replicas are not known to be in sync."""
    worst = find_worst_replica(status.list_group_replicas(group))
    if worst is None or worst.state == "in-sync":
        return EMPTY_CELL
    tone = REPLICA_STYLES[worst.state].tone
    if worst.state in ("resyncing", "unknown"):
        return cell(format_message("tui-sync-progress", progress=format_progress(worst) or "?"), tone)
    return cell(format_message("tui-no-sync"), tone)


def _build_failures_cell(count: int) -> Cell:
    return cell(format_message("tui-failures", count=count), "warn") if count else EMPTY_CELL


def _format_uptime(status: ClusterStatus, view: ViewContext, item: GroupStatus | ResourceStatus) -> str:
    return formatting.format_uptime(seconds_since(status, view, item.since) if item.state == "started" else None)
