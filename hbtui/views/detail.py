"""The text of the detail pane, the detail page and the protection pane: all that is known of one object.

Owns the lines for a node, link, ping node, group, resource, event, alarm and for the cluster's protection.
Invariant: pure; everything the status knows of the object is here, nothing is shortened (the widget wraps).
Must not know widgets.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence

from hbcore.api.schema import (
    ClusterEvent,
    ClusterStatus,
    GroupStatus,
    LinkStatus,
    LocationOverride,
    Message,
    NodeStatus,
    OperationOutput,
    PingNodeStatus,
    Protection,
    ResourceStatus,
)
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import pad
from hbcore.messages.time_format import format_datetime, format_iso_datetime
from hbtui.views import formatting
from hbtui.views.glyphs import CONTROL, EVENT, GROUP, HEARD, LEVEL, LINK, NODE, PING, SEVERITY, look
from hbtui.views.header import level_name
from hbtui.views.rows import Cell, View, actor_name, concerns, event_key, link_key, moved, since_age, status_ms
from hbtui.views.sparkline import CELLS, LOST, spark

Lines = list[Cell]
LABEL = 11


def entry(label: str, *runs: tuple[str, str]) -> Cell:
    return ((pad(_(label), LABEL), "muted"), *runs)


def said_lines(label: str, said: Sequence[Message], tone: str = "text") -> Lines:
    return [entry(label if number == 0 else "", (s.text, tone)) for number, s in enumerate(said)]


def heading(glyph: str, tone: str, name: str, *runs: tuple[str, str]) -> Cell:
    return ((glyph + " ", tone), (name, "title"), ("   ", "text"), *runs)


def detail(status: ClusterStatus, events: Sequence[ClusterEvent], key: str, view: View) -> Lines:
    """Lines for the row key `key`; of the cluster as a whole where nothing is selected."""
    kind, __, name = key.partition(":")
    find: dict[str, Callable[[], Lines | None]] = {
        "node": lambda: next((_node(status, n, view) for n in status.nodes if n.name == name), None),
        "link": lambda: next((_link(status, k, view) for k in status.links if link_key(k) == key), None),
        "ping": lambda: next((_ping(status, p, view) for p in status.pings if p.name == name), None),
        "group": lambda: next((_group(status, g, view) for g in status.groups if g.name == name), None),
        "resource": lambda: _resource(status, name, view),
        "event": lambda: next((_event(e, view) for e in events if event_key(e) == key), None),
        "protection": lambda: protection(status, view),
    }
    lines = find[kind]() if kind in find else protection(status, view)
    return [((format_message("tui-gone", name=name), "muted"),)] if lines is None else lines


def page(status: ClusterStatus, events: Sequence[ClusterEvent], key: str, view: View) -> Lines:
    """The detail with the object's own events below it."""
    lines = detail(status, events, key, view)
    name = key.partition(":")[2]
    own = [e for e in events if concerns(e, name.rpartition("/")[2] or name)] if name else []
    if key.startswith("event:") or not own:
        return lines
    lines = [*lines, (("", "text"),), ((_("Events"), "title"),)]
    for event in own[::-1][:200]:
        by = actor_name(event)
        tone = SEVERITY.get(event.severity, "text")
        mark = (view.glyphs[EVENT.get(event.kind, "dot")] + " ", tone)
        lines.append(((format_datetime(event.at) + " ", "muted"), mark, (event.text, tone), (f"  {by}", "calm")))
    return lines


def output(found: Sequence[OperationOutput], shorten: Callable[[str], str]) -> Lines:
    """What scripts printed, the newest run first."""
    lines: Lines = []
    for one in sorted(found, key=lambda run: -run.at):
        ended = format_message("tui-printed-exit", exit=one.exit) if one.exit is not None else ""
        tone = "bad" if one.outcome in ("failed", "unknown") else "strong"
        what, came = f"{one.operation} {one.resource}", _(one.outcome)
        about = format_message("tui-printed", what=what, node=shorten(one.node), outcome=came) + ended
        took = formatting.latency(one.took_ms)
        lines.append(((f"{format_datetime(one.at)} ", "muted"), (about, tone), (f", {took}", "muted")))
        lines += [((f"  {line}", "text"),) for line in one.lines or [one.said]]
        lines.append((("", "text"),))
    return lines or [((format_message("tui-output-none"), "muted"),)]


def _since(status: ClusterStatus, view: View, since: float | None) -> tuple[str, str]:
    old = since_age(status, view, since)
    return ("" if old is None else f"  {format_message('tui-for', age=formatting.duration(old))}", "muted")


def _node(status: ClusterStatus, node: NodeStatus, view: View) -> Lines:
    shown = look(NODE, node.state)
    tone, heard = HEARD.get(node.heard, ("muted", node.heard))
    control_tone, control = CONTROL.get(node.control, ("muted", node.control))
    runs = [g.name for g in status.groups if node.name in g.nodes]
    lines = [heading(view.glyphs[shown.glyph], shown.tone, node.name, (shown.word, shown.tone))]
    lines += said_lines("why", node.why)
    lines.append(entry("heard", (_(heard), tone), (f"   {_('control')} ", "muted"), (_(control), control_tone)))
    lines.append(entry("runs", (", ".join(runs) or _("nothing"), "text" if runs else "muted")))
    if _may_go(status, node) and not runs:
        lines.append(entry("", (format_message("tui-node-may-go"), "ok")))
    links = [link for link in status.links if link.peer == node.name]
    for number, link in enumerate(links):
        mark = look(LINK, link.state)
        lines.append(
            entry(
                "links" if number == 0 else "",
                (f"{link.name} ", "text"),
                (mark.word, mark.tone),
                (f"  {formatting.latency(link.rtt_ms)}", "text"),
                (f"  {link.reason or ''}", "warn"),
            )
        )
    if node.failures:
        lines.append(entry("failures", (str(node.failures), "warn")))
    lines.append(entry("version", (node.version or "-", "text")))
    return lines


def _may_go(status: ClusterStatus, node: NodeStatus) -> bool:
    """Nothing follows from its end: it takes no group, and its vote is not needed."""
    quorum = status.quorum
    return node.state == "standby" and (quorum.mode != "majority" or 2 * (quorum.votes - 1) > quorum.expected)


def _curve(status: ClusterStatus, view: View, key: str) -> Lines:
    history = view.history.get(key)
    if history is None:
        return []
    cells = history.cells(view.now, CELLS)
    known = sorted(c for c in cells if c is not None and c != LOST)
    warn, dead = status_ms(status, "warntime", 250.0), status_ms(status, "deadtime", 500.0)
    lines = [entry("3 minutes", *spark(cells, view.glyphs, warn, dead))]
    if known:
        median = known[len(known) // 2]
        worst = sum(1 for c in cells if c is not None and math.isinf(c))
        best, middle, last = map(formatting.latency, (known[0], median, known[-1]))
        down = f"  {format_message('tui-curve-down', count=worst, all=CELLS)}" if worst else ""
        lines.append(
            entry("", (format_message("tui-curve", best=best, median=middle, worst=last), "text"), (down, "bad"))
        )
    lines.append(entry("scale", (format_message("tui-curve-scale", dead=formatting.latency(dead)), "muted")))
    return lines


def _link(status: ClusterStatus, link: LinkStatus, view: View) -> Lines:
    shown = look(LINK, link.state)
    title = heading(
        view.glyphs[shown.glyph],
        shown.tone,
        format_message("tui-link-to", link=link.name, peer=link.peer),
        (shown.word, shown.tone),
    )
    lines = [title]
    if link.reason:
        lines.append(entry("why", (link.reason, "warn")))
    lines.append(entry("media", (link.media or "-", "text"), (f"   {_('seen by')} ", "muted"), (status.node, "text")))
    late = (str(link.late), "warn" if link.late else "text")
    last = formatting.latency(link.rtt_ms)
    lines.append(
        entry(
            "round trip",
            (last, "text"),
            (f"   {_('last beat')} ", "muted"),
            (_ago(link.age_ms), "text"),
        )
    )
    lines.append(entry("late, lost", late, (f" {_('in 5 minutes')}", "muted")))
    return lines + _curve(status, view, link_key(link))


def _ping(status: ClusterStatus, ping: PingNodeStatus, view: View) -> Lines:
    shown = look(PING, ping.state)
    lines = [heading(view.glyphs[shown.glyph], shown.tone, ping.name, (shown.word, shown.tone))]
    lines.append(entry("use", (format_message("tui-ping-use"), "text")))
    last = (f"   {_('last answer')} ", "muted")
    lines.append(entry("round trip", (formatting.latency(ping.rtt_ms), "text"), last, (_ago(ping.age_ms), "text")))
    return lines + _curve(status, view, f"ping:{ping.name}")


def _ago(ms: float | None) -> str:
    return _("never") if ms is None else format_message("tui-ago", age=formatting.latency(ms))


def pin_line(rule: LocationOverride) -> Cell:
    until = (
        format_message("tui-until", time=format_iso_datetime(rule.expires))
        if rule.expires
        else format_message("tui-until-cleared")
    )
    reason = f' "{rule.reason}"' if rule.reason else ""
    asked = format_message("tui-asked", who=rule.by, time=format_iso_datetime(rule.at)) if rule.by else ""
    return entry(rule.kind, (format_message("tui-pinned", node=rule.node, asked=asked, until=until) + reason, "warn"))


def _group(status: ClusterStatus, group: GroupStatus, view: View) -> Lines:
    shown = look(GROUP, group.state)
    place = f" {format_message('show-on', node=', '.join(group.nodes))}" if group.nodes else ""
    lines = [
        heading(
            view.glyphs[shown.glyph],
            shown.tone,
            f"{group.title}  {group.name}" if group.title else group.name,
            (shown.word + place, shown.tone),
            _since(status, view, group.since),
        )
    ]
    lines += said_lines("why", group.why, "warn" if moved(group) or group.state != "started" else "text")
    lines += [pin_line(rule) for rule in status.rules if rule.group == group.name]
    lines.append(entry("home", (" > ".join(group.prefer) or "-", "text")))
    wishes = [(label, text) for label, text in ((_("wanted"), group.wanted), (_("failback"), group.failback)) if text]
    lines.append(
        entry(
            "rules",
            *(run for label, text in wishes for run in ((label + " ", "muted"), (_(text) + "   ", "text"))),
        )
    )
    for number, resource in enumerate(group.resources):
        mark = look(GROUP, resource.state)
        lines.append(
            entry(
                "resources" if number == 0 else "",
                (view.glyphs[mark.glyph] + " ", mark.tone),
                (resource.name, "text"),
                (f"  {mark.word}", mark.tone),
                (f"  {resource.detail}", "muted"),
            )
        )
    why = f"  {group.weight_why.text}" if group.weight_why else ""
    lines.append(entry("kind" if group.kind else "weight", (group.kind or group.weight, "text"), (why, "muted")))
    return lines + _holes(group.protection, view)


def _resource(status: ClusterStatus, name: str, view: View) -> Lines | None:
    group_name, __, resource_name = name.partition("/")
    for group in status.groups:
        if group.name == group_name:
            for resource in group.resources:
                if resource.name == resource_name:
                    return _resource_lines(status, group, resource, view)
    return None


def _resource_lines(status: ClusterStatus, group: GroupStatus, resource: ResourceStatus, view: View) -> Lines:
    shown = look(GROUP, resource.state)
    place = f" {format_message('show-on', node=resource.node)}" if resource.node else ""
    lines = [
        heading(
            view.glyphs[shown.glyph],
            shown.tone,
            resource.name,
            (shown.word + place, shown.tone),
            _since(status, view, resource.since),
        )
    ]
    lines += said_lines("why", resource.why, "warn")
    lines.append(entry("agent", (resource.agent, "text"), (f"   {_('group')} ", "muted"), (group.name, "text")))
    lines.append(entry("detail", (resource.detail or "-", "text")))
    lines.append(entry("failures", (str(resource.failcount), "warn" if resource.failcount else "text")))
    return lines


def _event(event: ClusterEvent, view: View) -> Lines:
    tone = SEVERITY.get(event.severity, "text")
    glyph = view.glyphs[EVENT.get(event.kind, "dot")]
    lines = [heading(glyph, tone, event.text), entry("when", (format_datetime(event.at), "text"))]
    lines.append(
        entry(
            "said by",
            (event.node, "text"),
            (f"   {format_message('tui-event-number', code=event.code, id=event.id)}", "muted"),
        )
    )
    if event.about:
        lines.append(entry("about", (event.about, "text")))
    actor = event.actor
    if actor is not None:
        parts = [
            f"{label} {value}" for label, value in (("uid", actor.uid), ("login uid", actor.login)) if value is not None
        ]
        parts += [f"{label} {value}" for label, value in (("ssh", actor.ssh), ("with", actor.tool)) if value]
        lines.append(entry("by", (actor.name or "?", "calm"), (f"   {', '.join(parts)}", "text")))
        if actor.reason:
            lines.append(entry("reason", (actor.reason, "text")))
    else:
        lines.append(entry("by", (format_message("tui-by-cluster"), "muted")))
    return lines


def _holes(protection: Protection, view: View) -> Lines:
    tone = LEVEL.get(protection.level, "warn")
    return [entry("protection", (level_name(protection.level), tone)), *said_lines("", protection.holes, "warn")]


def protection(status: ClusterStatus, view: View) -> Lines:
    """Level, every hole in words, then the values that are ours because the files do not say."""
    level = status.protection.level
    lines: Lines = [((level_name(level), LEVEL.get(level, "warn")), (": " + format_message(f"level-{level}"), "muted"))]
    holes = status.protection.holes
    lines += [((f" {view.glyphs.warn} ", "warn"), (hole.text, "warn")) for hole in holes]
    if not holes:
        lines.append(((f" {view.glyphs.ok} ", "ok"), (format_message("tui-no-holes"), "ok")))
    ours = [value for value in status.values if value.source == "ours"]
    written = [value for value in status.values if value.source == "file"]
    if ours:
        profile = ours[0].profile
        whose = format_message("tui-values-profile", name=profile) if profile else format_message("tui-values-ours")
        runs: list[tuple[str, str]] = [(f"{_('ours')}  ", "muted"), (whose + " ", "muted")]
        for number, value in enumerate(ours):
            theirs = f" {format_message('tui-heartbeats', value=value.heartbeats)}" if value.heartbeats else ""
            comma = "" if number == len(ours) - 1 else ", "
            runs += [(f"{value.option} ", "text"), (value.value, "strong"), (theirs + comma, "muted")]
        lines.append(tuple(runs))
    if written:
        shown = "  ".join(f"{value.option} {value.value}" for value in written)
        lines.append(((f"{_('files')} ", "muted"), (shown, "text")))
    return lines
