"""Render the detail pane, the detail page and the protection pane.

The details of a node, link, ping node, group, resource or event include everything that the status has about it.
Nothing is truncated; the widget wraps long lines.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence

from hbcore.api.schema import (
    CheckStatus,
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
from hbcore.messages import format_exclusivity, format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import pad
from hbcore.messages.time_format import format_datetime, format_iso_datetime
from hbtui.data.latency_history import LOST_SAMPLE, MAX_BUCKETS, link_key
from hbtui.views import formatting
from hbtui.views.glyphs import (
    CHECK_STYLES,
    CONNECTIVITY_STYLES,
    CONTACT_STYLES,
    EVENT_GLYPHS,
    GROUP_STYLES,
    LINK_STYLES,
    NODE_STYLES,
    PING_STYLES,
    PROTECTION_TONES,
    SEVERITY_TONES,
    get_state_style,
)
from hbtui.views.header import format_level
from hbtui.views.rows import (
    Cell,
    ViewContext,
    actor_name,
    event_key,
    get_timing_ms,
    is_displaced,
    is_event_about,
    seconds_since,
)
from hbtui.views.sparkline import render_sparkline

Lines = list[Cell]
LABEL_WIDTH = 11


def labeled_line(label: str, *runs: tuple[str, str]) -> Cell:
    """Return a line that starts with the translated `label`, padded to `LABEL_WIDTH`."""
    return ((pad(_(label), LABEL_WIDTH), "muted"), *runs)


def message_lines(label: str, messages: Sequence[Message], tone: str = "text") -> Lines:
    """Return a line for each message, with the label on the first only."""
    return [labeled_line(label if index == 0 else "", (message.text, tone)) for index, message in enumerate(messages)]


def heading_line(glyph: str, tone: str, name: str, *runs: tuple[str, str]) -> Cell:
    return ((glyph + " ", tone), (name, "title"), ("   ", "text"), *runs)


def render_detail(status: ClusterStatus, events: Sequence[ClusterEvent], key: str, view: ViewContext) -> Lines:
    """Return the details of the object with row key `key`, or the cluster's protection if nothing is selected."""
    kind, __, name = key.partition(":")
    renderers: dict[str, Callable[[], Lines | None]] = {
        "node": lambda: next((_render_node(status, node, view) for node in status.nodes if node.name == name), None),
        "link": lambda: next(
            (_render_link(status, link, view) for link in status.links if link_key(link) == key), None
        ),
        "ping": lambda: next((_render_ping(status, ping, view) for ping in status.pings if ping.name == name), None),
        "group": lambda: next(
            (_render_group(status, group, view) for group in status.groups if group.name == name), None
        ),
        "resource": lambda: _render_resource_by_name(status, name, view),
        "event": lambda: next((_render_event(event, view) for event in events if event_key(event) == key), None),
        "protection": lambda: render_protection(status, view),
    }
    lines = renderers[kind]() if kind in renderers else render_protection(status, view)
    return [((format_message("tui-gone", name=name), "muted"),)] if lines is None else lines


def render_page(status: ClusterStatus, events: Sequence[ClusterEvent], key: str, view: ViewContext) -> Lines:
    """Return an object's details followed by its most recent events, newest first."""
    lines = render_detail(status, events, key, view)
    name = key.partition(":")[2]
    related = [e for e in events if is_event_about(e, name.rpartition("/")[2] or name)] if name else []
    if key.startswith("event:") or not related:
        return lines
    lines = [*lines, (("", "text"),), ((_("Events"), "title"),)]
    for event in related[::-1][:200]:
        actor = actor_name(event)
        tone = SEVERITY_TONES.get(event.severity, "text")
        glyph = (view.glyphs[EVENT_GLYPHS.get(event.kind, "dot")] + " ", tone)
        lines.append(((format_datetime(event.at) + " ", "muted"), glyph, (event.text, tone), (f"  {actor}", "calm")))
    return lines


def render_output(outputs: Sequence[OperationOutput], shorten: Callable[[str], str]) -> Lines:
    """Return the output of resource operations, newest first. `shorten` abbreviates a node name."""
    lines: Lines = []
    for output in sorted(outputs, key=lambda run: -run.at):
        exit_text = format_message("tui-output-exit", exit=output.exit_code) if output.exit_code is not None else ""
        tone = "bad" if output.outcome in ("failed", "unknown") else "strong"
        operation, outcome = f"{output.event or output.operation} {output.resource}", _(output.outcome)
        summary = (
            format_message("tui-output-header", operation=operation, node=shorten(output.node), outcome=outcome)
            + exit_text
        )
        duration = formatting.format_latency(output.duration_ms)
        lines.append(((f"{format_datetime(output.at)} ", "muted"), (summary, tone), (f", {duration}", "muted")))
        lines += [((f"  {line}", "text"),) for line in output.lines or [output.detail]]
        lines.append((("", "text"),))
    return lines or [((format_message("tui-output-none"), "muted"),)]


def _format_since(status: ClusterStatus, view: ViewContext, since: float | None) -> tuple[str, str]:
    age = seconds_since(status, view, since)
    return ("" if age is None else f"  {format_message('tui-for', age=formatting.format_duration(age))}", "muted")


def _render_node(status: ClusterStatus, node: NodeStatus, view: ViewContext) -> Lines:
    style = get_state_style(NODE_STYLES, node.state)
    tone, contact = CONTACT_STYLES.get(node.contact, ("muted", node.contact))
    connectivity_tone, connectivity = CONNECTIVITY_STYLES.get(node.connectivity, ("muted", node.connectivity))
    groups = [g.name for g in status.groups if node.name in g.nodes]
    lines = [heading_line(view.glyphs[style.glyph], style.tone, node.name, (style.label, style.tone))]
    lines += message_lines("cause", node.reasons)
    lines.append(
        labeled_line(
            "heartbeat", (_(contact), tone), (f"   {_('connectivity')} ", "muted"), (_(connectivity), connectivity_tone)
        )
    )
    lines.append(labeled_line("runs", (", ".join(groups) or _("nothing"), "text" if groups else "muted")))
    if _can_shut_down(status, node) and not groups:
        lines.append(labeled_line("", (format_message("tui-node-safe-to-stop"), "ok")))
    links = [link for link in status.links if link.peer == node.name]
    for index, link in enumerate(links):
        link_style = get_state_style(LINK_STYLES, link.state)
        lines.append(
            labeled_line(
                "links" if index == 0 else "",
                (f"{link.name} ", "text"),
                (link_style.label, link_style.tone),
                (f"  {formatting.format_latency(link.rtt_ms)}", "text"),
                (f"  {link.reason or ''}", "warn"),
            )
        )
    if node.failures:
        lines.append(labeled_line("failures", (str(node.failures), "warn")))
    lines.append(labeled_line("version", (node.version or "-", "text")))
    return lines


def _can_shut_down(status: ClusterStatus, node: NodeStatus) -> bool:
    """True if the node is in standby and quorum does not depend on its vote."""
    quorum = status.quorum
    return node.state == "standby" and (quorum.mode != "majority" or 2 * (quorum.votes - 1) > quorum.expected)


def _render_latency(status: ClusterStatus, view: ViewContext, key: str) -> Lines:
    series = view.latencies.get(key)
    if series is None:
        return []
    cells = series.recent(view.now, MAX_BUCKETS)
    samples = sorted(sample for sample in cells if sample is not None and sample != LOST_SAMPLE)
    warn_ms, dead_ms = get_timing_ms(status, "warntime", 250.0), get_timing_ms(status, "deadtime", 500.0)
    lines = [labeled_line("3 minutes", *render_sparkline(cells, view.glyphs, warn_ms, dead_ms))]
    if samples:
        median = samples[len(samples) // 2]
        lost_count = sum(1 for sample in cells if sample is not None and math.isinf(sample))
        best_text, median_text, worst_text = map(formatting.format_latency, (samples[0], median, samples[-1]))
        lost_text = f"  {format_message('tui-graph-down', count=lost_count, all=MAX_BUCKETS)}" if lost_count else ""
        lines.append(
            labeled_line(
                "",
                (format_message("tui-graph", min=best_text, median=median_text, max=worst_text), "text"),
                (lost_text, "bad"),
            )
        )
    lines.append(
        labeled_line("scale", (format_message("tui-graph-scale", deadtime=formatting.format_latency(dead_ms)), "muted"))
    )
    return lines


def _render_link(status: ClusterStatus, link: LinkStatus, view: ViewContext) -> Lines:
    style = get_state_style(LINK_STYLES, link.state)
    title = heading_line(
        view.glyphs[style.glyph],
        style.tone,
        format_message("tui-link-to", link=link.name, peer=link.peer),
        (style.label, style.tone),
    )
    lines = [title]
    if link.reason:
        lines.append(labeled_line("cause", (link.reason, "warn")))
    lines.append(
        labeled_line("media", (link.media or "-", "text"), (f"   {_('seen by')} ", "muted"), (status.node, "text"))
    )
    late = (str(link.late), "warn" if link.late else "text")
    rtt = formatting.format_latency(link.rtt_ms)
    lines.append(
        labeled_line(
            "round trip",
            (rtt, "text"),
            (f"   {_('last heartbeat')} ", "muted"),
            (_format_ago(link.age_ms), "text"),
        )
    )
    lines.append(labeled_line("late, lost", late, (f" {_('in 5 minutes')}", "muted")))
    return lines + _render_latency(status, view, link_key(link))


def _render_ping(status: ClusterStatus, ping: PingNodeStatus, view: ViewContext) -> Lines:
    style = get_state_style(PING_STYLES, ping.state)
    lines = [heading_line(view.glyphs[style.glyph], style.tone, ping.name, (style.label, style.tone))]
    lines.append(labeled_line("purpose", (format_message("tui-ping-use"), "text")))
    last_reply_label = (f"   {_('last reply')} ", "muted")
    lines.append(
        labeled_line(
            "round trip",
            (formatting.format_latency(ping.rtt_ms), "text"),
            last_reply_label,
            (_format_ago(ping.age_ms), "text"),
        )
    )
    return lines + _render_latency(status, view, f"ping:{ping.name}")


def _format_ago(ms: float | None) -> str:
    return _("never") if ms is None else format_message("tui-ago", age=formatting.format_latency(ms))


def override_line(override: LocationOverride) -> Cell:
    until = (
        format_message("tui-until", time=format_iso_datetime(override.expires))
        if override.expires
        else format_message("tui-until-cleared")
    )
    reason = f' "{override.reason}"' if override.reason else ""
    requested_by = (
        format_message("tui-requested-by", user=override.by, time=format_iso_datetime(override.at))
        if override.by
        else ""
    )
    return labeled_line(
        override.kind,
        (format_message("tui-pinned", node=override.node, requested_by=requested_by, until=until) + reason, "warn"),
    )


def _render_group(status: ClusterStatus, group: GroupStatus, view: ViewContext) -> Lines:
    style = get_state_style(GROUP_STYLES, group.state)
    location = f" {format_message('show-on', node=', '.join(group.nodes))}" if group.nodes else ""
    lines = [
        heading_line(
            view.glyphs[style.glyph],
            style.tone,
            f"{group.title}  {group.name}" if group.title else group.name,
            (style.label + location, style.tone),
            _format_since(status, view, group.since),
        )
    ]
    lines += message_lines(
        "cause", group.reasons, "warn" if is_displaced(group) or group.state != "started" else "text"
    )
    lines += [override_line(override) for override in status.location_overrides if override.group == group.name]
    lines.append(labeled_line("preferred", (" > ".join(group.prefer) or "-", "text")))
    policies = [
        (label, text) for label, text in ((_("target"), group.target_state), (_("failback"), group.failback)) if text
    ]
    lines.append(
        labeled_line(
            "policy",
            *(run for label, text in policies for run in ((label + " ", "muted"), (_(text) + "   ", "text"))),
        )
    )
    for index, resource in enumerate(group.resources):
        resource_style = get_state_style(GROUP_STYLES, resource.state)
        lines.append(
            labeled_line(
                "resources" if index == 0 else "",
                (view.glyphs[resource_style.glyph] + " ", resource_style.tone),
                (resource.name, "text"),
                (f"  {resource_style.label}", resource_style.tone),
                (f"  {resource.detail}", "muted"),
            )
        )
    lines += _render_checks(status, status.list_group_checks(group), view)
    reason = f"  {group.exclusive_reason.text}" if group.exclusive_reason else ""
    lines.append(labeled_line("kind", (group.kind or format_exclusivity(group.exclusive), "text"), (reason, "muted")))
    return lines + _render_gaps(group.protection, view)


def _render_checks(status: ClusterStatus, checks: Sequence[CheckStatus], view: ViewContext) -> Lines:
    lines = []
    short_names = formatting.build_short_names([node.name for node in status.nodes])
    for index, check in enumerate(checks):
        style, age = get_state_style(CHECK_STYLES, check.state), seconds_since(status, view, check.checked_at)
        name = check.name or format_message("show-check-all")
        lines.append(
            labeled_line(
                "checks" if index == 0 else "",
                (view.glyphs[style.glyph] + " ", style.tone),
                (name if check.resource in ("", name) else f"{check.resource}: {name}", "text"),
                (f"  {short_names.get(check.node, check.node)}", "text"),
                (f"  {style.label}", style.tone),
                ("" if age is None else f"  {format_message('tui-ago', age=formatting.format_duration(age))}", "muted"),
                (f"  {check.output}", "muted"),
            )
        )
    return lines


def _render_resource_by_name(status: ClusterStatus, name: str, view: ViewContext) -> Lines | None:
    group_name, __, resource_name = name.partition("/")
    for group in status.groups:
        if group.name == group_name:
            for resource in group.resources:
                if resource.name == resource_name:
                    return _render_resource(status, group, resource, view)
    return None


def _render_resource(status: ClusterStatus, group: GroupStatus, resource: ResourceStatus, view: ViewContext) -> Lines:
    style = get_state_style(GROUP_STYLES, resource.state)
    location = f" {format_message('show-on', node=resource.node)}" if resource.node else ""
    lines = [
        heading_line(
            view.glyphs[style.glyph],
            style.tone,
            resource.name,
            (style.label + location, style.tone),
            _format_since(status, view, resource.since),
        )
    ]
    lines += message_lines("cause", resource.reasons, "warn")
    lines.append(labeled_line("agent", (resource.agent, "text"), (f"   {_('group')} ", "muted"), (group.name, "text")))
    lines.append(labeled_line("detail", (resource.detail or "-", "text")))
    lines.append(labeled_line("failures", (str(resource.failcount), "warn" if resource.failcount else "text")))
    checks = [check for check in status.list_group_checks(group) if check.resource == resource.name]
    return lines + _render_checks(status, checks, view)


def _render_event(event: ClusterEvent, view: ViewContext) -> Lines:
    tone = SEVERITY_TONES.get(event.severity, "text")
    glyph = view.glyphs[EVENT_GLYPHS.get(event.kind, "dot")]
    lines = [heading_line(glyph, tone, event.text), labeled_line("time", (format_datetime(event.at), "text"))]
    lines.append(
        labeled_line(
            "source",
            (event.node, "text"),
            (f"   {format_message('tui-event-number', code=event.code, id=event.id)}", "muted"),
        )
    )
    if event.subject:
        lines.append(labeled_line("subject", (event.subject, "text")))
    actor = event.actor
    if actor is not None:
        parts = [
            f"{label} {value}" for label, value in (("uid", actor.uid), ("login uid", actor.login)) if value is not None
        ]
        parts += [f"{label} {value}" for label, value in (("ssh", actor.ssh), ("via", actor.tool)) if value]
        lines.append(labeled_line("by", (actor.name or "?", "calm"), (f"   {', '.join(parts)}", "text")))
        if actor.reason:
            lines.append(labeled_line("reason", (actor.reason, "text")))
    else:
        lines.append(labeled_line("by", (format_message("tui-by-cluster"), "muted")))
    return lines


def _render_gaps(protection: Protection, view: ViewContext) -> Lines:
    tone = PROTECTION_TONES.get(protection.level, "warn")
    return [
        labeled_line("protection", (format_level(protection.level), tone)),
        *message_lines("", protection.gaps, "warn"),
    ]


def render_protection(status: ClusterStatus, view: ViewContext) -> Lines:
    """Return the lines of the protection pane.

    They show the level of split-brain protection, each gap in it, the defaults in effect and the configured values.
    """
    level = status.protection.level
    lines: Lines = [
        ((format_level(level), PROTECTION_TONES.get(level, "warn")), (": " + format_message(f"level-{level}"), "muted"))
    ]
    gaps = status.protection.gaps
    lines += [((f" {view.glyphs.warn} ", "warn"), (gap.text, "warn")) for gap in gaps]
    if not gaps:
        lines.append(((f" {view.glyphs.ok} ", "ok"), (format_message("tui-no-gaps"), "ok")))
    defaults = [setting for setting in status.settings if setting.source == "default"]
    configured = [setting for setting in status.settings if setting.source == "file"]
    if defaults:
        profile = defaults[0].profile
        origin = (
            format_message("tui-defaults-profile", name=profile) if profile else format_message("tui-defaults-built-in")
        )
        runs: list[tuple[str, str]] = [(f"{_('defaults')} ", "muted"), (origin + " ", "muted")]
        for index, setting in enumerate(defaults):
            heartbeat_default = (
                f" {format_message('tui-heartbeat-default', value=setting.heartbeat_default)}"
                if setting.heartbeat_default
                else ""
            )
            comma = "" if index == len(defaults) - 1 else ", "
            runs += [(f"{setting.option} ", "text"), (setting.value, "strong"), (heartbeat_default + comma, "muted")]
        lines.append(tuple(runs))
    if configured:
        text = "  ".join(f"{setting.option} {setting.value}" for setting in configured)
        lines.append(((f"{_('configured')} ", "muted"), (text, "text")))
    return lines
