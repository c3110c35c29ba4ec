"""The rows of the tables: pure functions from a `Status` to cells.

Owns columns, order and wording of the rows of the nodes, groups and events panes.
Invariant: a row's key names one object for as long as it lives; equal input gives equal rows, so that a table can tell
what changed by comparing. Must not know widgets, colours (only tones) or where a status came from.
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
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_iso_datetime, format_time
from hbtui.state.filter import Filter
from hbtui.views import formatting
from hbtui.views.glyphs import EVENT, GROUP, HEARD, LINK, NODE, PING, SEVERITY, Glyphs, look
from hbtui.views.sparkline import History, Run, spark
from hbtui.views.wrap import wrap

Cell = tuple[Run, ...]
EMPTY: Cell = ()
Times = tuple[float, float]  # of this cluster: warntime and deadtime in ms


class Row(Struct, frozen=True):
    """`key` is "kind:name". `note` rows carry one sentence over the whole width and cannot be selected."""

    key: str
    cells: tuple[Cell, ...]
    note: bool = False

    @property
    def text(self) -> str:
        return " ".join("".join(text for text, __ in cell) for cell in self.cells)


class Column(Struct, frozen=True):
    """`width` in cells; 0 takes what the others leave."""

    title: str
    width: int
    right: bool = False


class View(Struct, frozen=True):
    """What rows depend on besides the status. `now` is monotonic, `lag` the age of the status, both in seconds."""

    glyphs: Glyphs
    now: float = 0.0
    lag: float = 0.0
    width: int = 76
    history: Mapping[str, History] = field(default_factory=dict)
    folded: Callable[[str], bool] = lambda group: False
    keep: Filter | None = None
    cache: dict[str, Kept] = field(default_factory=dict)


class Kept(Struct, frozen=True):
    """Rows of one group, and what they were made of: 2,000 resources are not made anew each second."""

    group: GroupStatus
    context: object
    youngest: float  # unix seconds of the latest change in it
    moment: int
    rows: list[Row]


def cell(text: str, tone: str = "text") -> Cell:
    return ((text, tone),)


def sayings(said: Sequence[Message]) -> str:
    return "; ".join(s.text for s in said)


def status_ms(status: ClusterStatus, option: str, otherwise: float) -> float:
    """A timing of this cluster in ms, as its status tells it."""
    for value in status.values:
        if value.option == option:
            return formatting.milliseconds(value.value) or otherwise
    return otherwise


def times_of(status: ClusterStatus) -> Times:
    return status_ms(status, "warntime", 250.0), status_ms(status, "deadtime", 500.0)


def best_link(links: Iterable[LinkStatus]) -> LinkStatus | None:
    """The fastest link that is not down: its latency stands for the node's."""
    known = [link for link in links if link.state != "down"]
    return min(known, key=lambda link: link.rtt_ms if link.rtt_ms is not None else 1e9, default=None)


def link_key(link: LinkStatus) -> str:
    return f"link:{link.peer}/{link.name}"


def since_age(status: ClusterStatus, view: View, since: float | None) -> float | None:
    """Seconds since `since`, both by the answering node's clock."""
    return None if since is None else max(0.0, status.at + view.lag - since)


# --- nodes, links, ping nodes ---------------------------------------------------------------------------------------

SPARK_CELLS = 12
WIDE_ROW = 74  # cells: from here rows have one column more


def node_columns(width: int) -> tuple[Column, ...]:
    columns = (
        Column("NODE / LINK", 0),
        Column("STATE", 8),
        Column("HEARD", 8),
        Column("LATENCY 60 s", SPARK_CELLS),
        Column("LAST", 8, right=True),
    )
    return (*columns, Column("RUNS", 18)) if width >= WIDE_ROW else columns


def node_rows(status: ClusterStatus, view: View) -> list[Row]:
    """Each node followed by the links to it, then the ping nodes."""
    short = formatting.build_short_names([node.name for node in status.nodes])
    rows: list[Row] = []
    times = times_of(status)
    links_to: dict[str, list[LinkStatus]] = {}
    for link in status.links:
        links_to.setdefault(link.peer, []).append(link)
    for node in status.nodes:
        links = links_to.get(node.name, [])
        if view.keep is None or view.keep(node_fields(node)):
            rows.append(_node_row(status, view, node, links, short, times))
            rows += note_rows(
                f"why:node:{node.name}",
                formatting.shorten_node_names(sayings(node.why), short),
                node.state not in ("online", "standby"),
                view,
            )
            for link in links:
                rows.append(_link_row(view, link, times))
                rows += note_rows(f"why:{link_key(link)}", link.reason or "", True, view)
    for ping in status.pings:
        if view.keep is None or view.keep({"name": ping.name, "state": ping.state, "kind": "ping"}):
            rows.append(_ping_row(view, ping, times))
    return rows


def node_fields(node: NodeStatus) -> dict[str, str]:
    return {"name": node.name, "node": node.name, "state": f"{node.state} {node.heard}", "kind": "node"}


def _node_row(
    status: ClusterStatus,
    view: View,
    node: NodeStatus,
    links: Sequence[LinkStatus],
    short: Mapping[str, str],
    times: Times,
) -> Row:
    shown = look(NODE, node.state)
    tone, heard = HEARD.get(node.heard, ("muted", node.heard))
    star = " *" if node.name == status.coordinator else ""
    name: Cell = ((view.glyphs[shown.glyph] + " ", shown.tone), (short[node.name], "strong"), (star, "muted"))
    best = best_link(links)
    latency = EMPTY if best is None or len(links) < 2 else _spark(view, times, link_key(best))
    last = cell(formatting.latency(best.rtt_ms) if best and len(links) > 1 else "", _latency_tone(best, times))
    cells: tuple[Cell, ...] = (name, cell(shown.word, shown.tone), cell(_(heard), tone), latency, last)
    if view.width >= WIDE_ROW:
        runs = [group.name for group in status.groups if node.name in group.nodes]
        cells = (*cells, cell(" ".join(runs) or "-", "text" if runs else "muted"))
    return Row(f"node:{node.name}", cells)


def _link_row(view: View, link: LinkStatus, times: Times) -> Row:
    shown = look(LINK, link.state)
    name: Cell = (("  " + view.glyphs[shown.glyph] + " ", shown.tone), (link.name, "text"), (" " + link.media, "muted"))
    late = cell(format_message("tui-late", count=link.late), "warn") if link.late else EMPTY
    latency = _spark(view, times, link_key(link))
    last = cell(formatting.latency(link.rtt_ms), _latency_tone(link, times))
    cells = (name, cell(shown.word, shown.tone), late, latency, last)
    return Row(link_key(link), (*cells, EMPTY) if view.width >= WIDE_ROW else cells)


def _ping_row(view: View, ping: PingNodeStatus, times: Times) -> Row:
    shown = look(PING, ping.state)
    name: Cell = ((view.glyphs[shown.glyph] + " ", shown.tone), (ping.name, "text"))
    latency = _spark(view, times, f"ping:{ping.name}")
    last = cell(formatting.latency(ping.rtt_ms), "text" if ping.state == "up" else "bad")
    cells = (name, cell(shown.word, shown.tone), cell("ping", "muted"), latency, last)
    return Row(f"ping:{ping.name}", (*cells, EMPTY) if view.width >= WIDE_ROW else cells)


def _spark(view: View, times: Times, key: str) -> Cell:
    history = view.history.get(key)
    if history is None:
        return EMPTY
    return spark(history.cells(view.now, SPARK_CELLS), view.glyphs, *times)


def _latency_tone(link: LinkStatus | None, times: Times) -> str:
    if link is None or link.rtt_ms is None:
        return "muted"
    return "warn" if link.rtt_ms >= times[0] else "text"


def note_rows(key: str, text: str, wrong: bool, view: View) -> list[Row]:
    """A sentence under a row: at most two lines, three where something is wrong; the detail has it whole."""
    if not text:
        return []
    runs: Cell = (("    ", "text"), (text, "warn" if wrong else "muted"))
    lines = wrap(runs, max(20, view.width))[: 3 if wrong else 2]
    return [Row(f"{key}/{number}", (line,), note=True) for number, line in enumerate(lines)]


def paragraph(key: str, text: str, view: View, tone: str = "muted") -> list[Row]:
    """A sentence between rows, whole."""
    lines = wrap(((text, tone),), max(20, view.width))
    return [Row(f"{key}/{number}", (line,), note=True) for number, line in enumerate(lines)]


# --- groups and resources -------------------------------------------------------------------------------------------


def group_columns(width: int, names: Iterable[str]) -> tuple[Column, ...]:
    """`names`: the nodes' short names; ON and HOME take what they need, within reason."""
    on = min(max([5, *(len(name) for name in names)]), 16 if width >= WIDE_ROW else 8)
    columns = (
        Column("GROUP / RESOURCE", 20 if width >= WIDE_ROW else 0),
        Column("STATE", 9),
        Column("ON", on),
        Column("HOME", on + 2),
        Column("FAIL", 4, right=True),
        Column("SINCE", 6, right=True),
    )
    return (*columns, Column("WHAT", 0)) if width >= WIDE_ROW else columns


def group_rows(status: ClusterStatus, view: View) -> list[Row]:
    short = formatting.build_short_names([node.name for node in status.nodes])
    rules = {rule.group: rule for rule in status.rules}
    rows: list[Row] = []
    now = status.at + view.lag
    for group in status.groups:
        if view.keep is not None:
            rows += _rows_of(status, view, group, rules.get(group.name), short)
            continue
        context = (view.width, view.glyphs, view.folded(group.name), rules.get(group.name), len(short))
        kept = view.cache.get(group.name)
        same = kept is not None and (kept.group is group or kept.group == group) and kept.context == context
        if kept is None or not same or kept.moment != _moment(now, kept.youngest):
            youngest = max(group.since or 0.0, *(r.since or 0.0 for r in group.resources), 0.0)
            made = _rows_of(status, view, group, rules.get(group.name), short)
            kept = view.cache[group.name] = Kept(group, context, youngest, _moment(now, youngest), made)
        rows += kept.rows
    return rows


def _moment(now: float, youngest: float) -> int:
    """How finely SINCE is shown: seconds in the first hour, then minutes."""
    return int(now) if now - youngest < 3600 else -int(now // 60)


def _rows_of(
    status: ClusterStatus, view: View, group: GroupStatus, rule: LocationOverride | None, short: Mapping[str, str]
) -> list[Row]:
    kept = [r for r in group.resources if view.keep is None or view.keep(resource_fields(group, r))]
    if view.keep is not None and not kept and not view.keep(group_fields(group)):
        return []
    rows, why = [_group_row(status, view, group, short)], _why_rows(group, rule, short, view)
    parts = [] if view.folded(group.name) else [_resource_row(status, view, group, r, short) for r in kept]
    return [*rows, *why, *parts] if grave(group) else [*rows, *parts, *why]


def grave(group: GroupStatus) -> bool:
    """Whether its "why" must not be overlooked: then it stands above the resources, in colour."""
    return group.state in ("failed", "blocked", "unknown") or moved(group)


def moved(group: GroupStatus) -> bool:
    """Away from its home node while running."""
    return bool(group.node and group.prefer and group.node != group.prefer[0])


def group_fields(group: GroupStatus) -> dict[str, str]:
    home = group.prefer[0] if group.prefer else ""
    state = "yes" if moved(group) else "no"
    fields = {
        "name": f"{group.title} {group.name}".strip(),
        "state": group.state,
        "node": " ".join(group.nodes),
        "home": home,
    }
    return {**fields, "moved": state, "kind": "group"}


def resource_fields(group: GroupStatus, resource: ResourceStatus) -> dict[str, str]:
    fields = {"name": f"{resource.name} {resource.agent}", "state": resource.state, "node": resource.node or ""}
    return {**group_fields(group), **fields, "kind": "resource"}


def _group_row(status: ClusterStatus, view: View, group: GroupStatus, short: Mapping[str, str]) -> Row:
    shown = look(GROUP, group.state)
    fold = view.glyphs.shut if view.folded(group.name) else view.glyphs.open
    away = moved(group)
    name: Cell = (
        (fold + " ", "muted"),
        (view.glyphs[shown.glyph] + " ", shown.tone),
        (group.called, "strong"),
    )
    home = short.get(group.prefer[0], group.prefer[0]) if group.prefer else "-"
    fails = sum(resource.failcount for resource in group.resources)
    cells = (
        name,
        cell(shown.word, shown.tone),
        cell(_places(group, short), "warn" if away else "text"),
        ((view.glyphs.moved + " " if away else "", "warn"), (home, "text" if away else "muted")),
        cell(str(fails), "warn" if fails else "muted"),
        cell(formatting.duration(since_age(status, view, group.since)), "muted"),
    )
    return Row(f"group:{group.name}", _with_what(cells, group.kind or group.weight, view))


def _places(group: GroupStatus, short: Mapping[str, str]) -> str:
    nodes = [group.node] if group.node else group.nodes
    return (
        short.get(nodes[0], nodes[0])
        if len(nodes) == 1
        else format_message("tui-nodes", count=len(nodes))
        if nodes
        else "-"
    )


def _resource_row(
    status: ClusterStatus, view: View, group: GroupStatus, resource: ResourceStatus, short: Mapping[str, str]
) -> Row:
    shown = look(GROUP, resource.state)
    name: Cell = (("  " + view.glyphs[shown.glyph] + " ", shown.tone), (resource.name, "text"))
    cells = (
        name,
        cell(shown.word, shown.tone),
        cell(short.get(resource.node, resource.node) if resource.node else "-", "muted"),
        EMPTY,
        cell(str(resource.failcount), "warn" if resource.failcount else "muted"),
        cell(formatting.duration(since_age(status, view, resource.since)), "muted"),
    )
    return Row(f"resource:{group.name}/{resource.name}", _with_what(cells, resource.detail or resource.agent, view))


def _with_what(cells: tuple[Cell, ...], what: str, view: View) -> tuple[Cell, ...]:
    return (*cells, cell(what, "muted")) if view.width >= WIDE_ROW else cells


def _why_rows(group: GroupStatus, rule: LocationOverride | None, short: Mapping[str, str], view: View) -> list[Row]:
    parts = [pin_sentence(rule, short)] if rule is not None else []
    parts += [said.text for said in group.why if rule is None or "pin" not in said.code]
    parts += [said.text for resource in group.resources for said in resource.why]
    if view.folded(group.name) and not grave(group):
        return []
    return note_rows(
        f"why:group:{group.name}", formatting.shorten_node_names("; ".join(parts), short), grave(group), view
    )


def pin_sentence(rule: LocationOverride, short: Mapping[str, str]) -> str:
    node = short.get(rule.node, rule.node)
    code = f"tui-{rule.kind}{'' if rule.by else '-by-somebody'}-until-{'time' if rule.expires else 'clear'}"
    return format_message(code, node=node, by=rule.by, until=format_iso_datetime(rule.expires or "")[:16])


# --- events ---------------------------------------------------------------------------------------------------------


def event_columns(width: int) -> tuple[Column, ...]:
    wide = (Column("TIME", 8), Column("NODE", 8), Column("EVENT", 0), Column("BY", 22))
    return wide if width >= 100 else (Column("TIME", 8), Column("EVENT", 0))


def actor_name(event: ClusterEvent) -> str:
    """Who asked, in brief: name, tool and reason; "" for the cluster's own doing."""
    actor = event.actor
    if actor is None:
        return ""
    who = actor.name or (f"uid {actor.uid}" if actor.uid is not None else "?")
    return f"{who}, {actor.tool}" if actor.tool else who


def event_row(event: ClusterEvent, view: View, short: Mapping[str, str]) -> Row:
    glyph = view.glyphs[EVENT.get(event.kind, "dot")]
    tone = SEVERITY.get(event.severity, "text")
    reason = f' "{event.actor.reason}"' if event.actor and event.actor.reason else ""
    when = cell(format_time(event.at), "muted")
    text: Cell = ((glyph + " ", tone), (formatting.shorten_node_names(event.text, short), tone), (reason, "muted"))
    by = actor_name(event)
    if view.width >= 100:
        node = cell(short.get(event.node, event.node), "muted")
        return Row(event_key(event), (when, node, text, cell(by, "calm")))
    return Row(event_key(event), (when, (*text, (f" ({by})" if by else "", "calm"))))


def event_key(event: ClusterEvent) -> str:
    return f"event:{event.node}/{event.id}/{event.at:.6f}"


def event_fields(event: ClusterEvent) -> dict[str, str]:
    return {
        "name": f"{event.text} {event.about} {event.code}",
        "state": event.severity,
        "node": event.node,
        "kind": event.kind,
    }


def event_rows(events: Iterable[ClusterEvent], view: View, names: Sequence[str], about: str | None = None) -> list[Row]:
    """Newest first. `about`: only what names this node, group, link or resource."""
    short = formatting.build_short_names(names)
    kept = (e for e in events if view.keep is None or view.keep(event_fields(e)))
    return [event_row(e, view, short) for e in kept if about is None or concerns(e, about)]


def concerns(event: ClusterEvent, about: str) -> bool:
    """Whether an event is about the object of that name: said by its node, about it, or naming it."""
    return about in (event.node, event.about) or about in event.text
