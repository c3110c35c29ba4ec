"""Render the detail pane and the detail page.

The details of a node, group, resource or event include everything that the status has about it.
Nothing is truncated; the widget wraps long lines.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from itertools import islice

from hbcore.api.client.public import (
    Outage,
    describe_idle_node,
    describe_last_served,
    format_instances,
    format_progress,
    get_fencing_state,
    list_replica_notes,
    list_resource_replicas,
    view_patroni,
)
from hbcore.api.schema.agents import OperationOutput
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import (
    CheckStatus,
    ClusterStatus,
    GroupStatus,
    LocationOverride,
    NodeStatus,
    ReplicaStatus,
    ResourceStatus,
)
from hbcore.messages import format_exclusivity, format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import display_width, pad
from hbcore.messages.time_format import format_datetime, format_iso_datetime, format_time
from hbtui.views import failover, formatting
from hbtui.views.events import RECENT_S, describe, event_key, format_event_time, select_related
from hbtui.views.glyphs import (
    CHECK_STYLES,
    CONNECTIVITY_STYLES,
    CONTACT_STYLES,
    EVENT_GLYPHS,
    FENCING_STYLES,
    GROUP_STYLES,
    LINK_STYLES,
    REPLICA_STYLES,
    SEVERITY_STYLES,
    SEVERITY_TONES,
    StateStyle,
    get_node_style,
    get_state_style,
)
from hbtui.views.patroni import render_patroni
from hbtui.views.rows import (
    Cell,
    ViewContext,
    seconds_since,
    shorten_names,
)

Lines = list[Cell]
LABEL_WIDTH = 11
MAX_OUTPUT_LINES = 6  # of each operation; the logs page has all


def labeled_line(label: str, *runs: tuple[str, str]) -> Cell:
    """Return a line that starts with the translated `label` in lower case, padded to `LABEL_WIDTH`."""
    return ((pad(_(label).lower(), LABEL_WIDTH), "muted"), *runs)


def message_lines(label: str, messages: Sequence[Message], tone: str = "text") -> Lines:
    """Return a line for each message, with the label on the first only."""
    return [labeled_line(label if index == 0 else "", (message.text, tone)) for index, message in enumerate(messages)]


def heading_line(glyph: str, tone: str, name: str, *runs: tuple[str, str]) -> Cell:
    return ((glyph + " ", tone), (name, "title"), *((("   ", "text"), *runs) if runs else ()))


def _render_section(title: str, lines: Lines) -> Lines:
    """Return `lines` under a heading with the translated `title`, or nothing if there are none."""
    return [(), ((_(title), "muted"),), *lines] if lines else []


def render_detail(status: ClusterStatus, events: Sequence[ClusterEvent], key: str, view: ViewContext) -> Lines:
    """Return the details of the node, group, resource or event with the row key `key`."""
    kind, __, name = key.partition(":")
    lines: Lines | None = None
    if kind == "node":
        lines = next((_render_node(status, node, view) for node in status.nodes if node.name == name), None)
    elif kind == "group":
        lines = next((_render_group(status, group, view) for group in status.groups if group.name == name), None)
    elif kind == "resource":
        lines = _render_resource_by_name(status, name, view)
    elif kind == "event":
        lines = next((render_event(event, view) for event in reversed(events) if event_key(event) == key), None)
    if lines is None:
        return [((format_message("tui-gone", name=name), "muted"),)]
    return shorten_names(lines, status)


def render_page(
    status: ClusterStatus,
    events: Sequence[ClusterEvent],
    key: str,
    view: ViewContext,
    max_events: int,
    failovers: Sequence[Outage] = (),
) -> Lines:
    """Return an object's details followed by its last failover and its most recent events, newest first."""
    lines = render_detail(status, events, key, view)
    kind, __, name = key.partition(":")
    if kind == "event":
        event = next((event for event in reversed(events) if event_key(event) == key), None)
        summarized = failover.find_by_event(failovers, event) if event is not None else None
        return failover.render_steps(summarized, status, view) if summarized is not None else lines
    if last := next((item for item in reversed(failovers) if kind == "group" and item.group == name), None):
        lines += _render_section(
            "LAST MOVE" if last.is_planned else "LAST FAILOVER", failover.render_steps(last, status, view)
        )
    short_names = status.short_names
    related: Lines = [
        (
            (
                format_event_time(event.at, is_old=status.at - event.at >= RECENT_S) + " ",
                get_state_style(SEVERITY_STYLES, event.severity).tone,
            ),
            *describe(event, short_names),
        )
        for event in islice(select_related(reversed(events), status, key), max_events)
    ]
    return lines + _render_section("EVENTS", related)


def render_latest_output(outputs: Sequence[OperationOutput], shorten: Callable[[str], str]) -> Lines:
    """Return the end of the output of each resource's latest start or stop, and of its failed operations."""
    lines: Lines = []
    seen: set[str] = set()
    for output in sorted(outputs, key=lambda run: -run.at):
        failed = output.outcome in ("failed", "unknown")
        if failed or (output.operation != "monitor" and output.resource not in seen):
            seen.add(output.resource)
            lines.append(((format_time(output.at) + " ", "muted"), summarize_output(output, shorten)))
            tail = output.lines[-MAX_OUTPUT_LINES:] or ([output.detail] if failed else [])
            lines += [(("  ", "text"), (line, "muted")) for line in tail]
    return _render_section("OUTPUT", lines)


def summarize_output(output: OperationOutput, shorten: Callable[[str], str]) -> tuple[str, str]:
    exit_text = format_message("tui-output-exit", exit=output.exit_code) if output.exit_code is not None else ""
    operation = f"{output.event or output.operation} {output.resource}"
    outcome = _(output.outcome)
    summary = format_message("tui-output-header", operation=operation, node=shorten(output.node), outcome=outcome)
    return summary + exit_text, "bad" if output.outcome in ("failed", "unknown") else "strong"


def _render_state(style: StateStyle, nodes: Sequence[str], age_s: float | None) -> Cell:
    location = f" {format_message('show-on', node=', '.join(nodes))}" if nodes else ""
    age = "" if age_s is None else f" {format_message('tui-for', age=formatting.format_uptime(age_s))}"
    return labeled_line("state", (style.label, style.tone), (location, "text"), (age, "muted"))


def _render_node(status: ClusterStatus, node: NodeStatus, view: ViewContext) -> Lines:
    style = get_node_style(status, node)
    tone, contact = CONTACT_STYLES.get(node.contact, ("muted", node.contact))
    groups = [group.display_name for group in status.groups if node.name in group.nodes]
    lines = [heading_line(view.glyphs[style.glyph], style.tone, node.name), _render_state(style, (), None)]
    if note := describe_idle_node(status, node):
        lines.append(labeled_line("", (note, "calm")))
    lines += message_lines("why", node.reasons)
    lines.append(labeled_line("runs", (", ".join(groups) or _("nothing"), "text" if groups else "muted")))
    if _can_shut_down(status, node) and not groups:
        lines.append(((format_message("tui-node-safe-to-stop"), "ok"),))
    served = {group.display_name: describe_last_served(group) for group in status.groups}
    lines += _render_last_served({name: texts[node.name] for name, texts in served.items() if node.name in texts})
    lines.append(labeled_line("heartbeat", (_(contact), tone)))
    if node.connectivity != "none":
        connectivity_tone, connectivity = CONNECTIVITY_STYLES.get(node.connectivity, ("muted", node.connectivity))
        lines.append(labeled_line("ping", (_(connectivity), connectivity_tone)))
    if fencing := get_fencing_state(status, node):
        fencing_style = get_state_style(FENCING_STYLES, fencing)
        errors = [device.error for device in status.fence_devices if device.node == node.name and device.error]
        lines.append(labeled_line("Fencing", (" ".join([fencing_style.label, *errors]), fencing_style.tone)))
    if node.failures:
        lines.append(labeled_line("failures", (str(node.failures), "warn")))
    if node.name == status.coordinator:
        lines.append(labeled_line("role", (_("coordinator"), "text")))
    lines.append(labeled_line("version", (node.version or "-", "text")))
    links: Lines = []
    for link in (link for link in status.links if link.peer == node.name):
        link_style = get_state_style(LINK_STYLES, link.state)
        reason = (f"  {link.reason}" if link.reason else "", "warn")
        glyph = (view.glyphs[link_style.glyph] + " ", link_style.tone)
        links.append((glyph, (f"{link.name}  ", "text"), (link_style.label, link_style.tone), reason))
    replicas = [replica for replica in status.replicas if replica.node == node.name]
    attributes: Lines = [((f"{name}  ", "muted"), (value, "text")) for name, value in node.attributes.items()]
    lines += _render_section("ATTRIBUTES", attributes)
    return lines + _render_replicas(replicas, view) + _render_section("LINKS", links)


def _render_last_served(texts: Mapping[str, str]) -> Lines:
    """Return a line for each text from `describe_last_served`, with the groups or nodes that have it."""
    names_by_text: dict[str, list[str]] = {}
    for name, text in texts.items():
        names_by_text.setdefault(text, []).append(name)
    return [
        labeled_line("last ran" if index == 0 else "", (f"{text}: ", "muted"), (", ".join(names), "text"))
        for index, (text, names) in enumerate(sorted(names_by_text.items()))
    ]


def _can_shut_down(status: ClusterStatus, node: NodeStatus) -> bool:
    """True if the node is in standby and quorum does not depend on its vote."""
    quorum = status.quorum
    needed = quorum.needed or quorum.expected // 2 + 1
    return node.state == "standby" and (quorum.mode == "two-node" or quorum.votes > needed)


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
        (format_message("tui-pinned", node=override.node, requested_by=requested_by, until=until) + reason, "calm"),
    )


def _render_group(status: ClusterStatus, group: GroupStatus, view: ViewContext) -> Lines:
    style = get_state_style(GROUP_STYLES, group.state)
    lines = [
        heading_line(view.glyphs[style.glyph], style.tone, group.display_name),
        _render_state(style, group.nodes, seconds_since(status, view, group.since)),
    ]
    if instances := format_instances(group):
        lines.append(labeled_line("runs", (instances, "text")))
    in_order = group.state in ("started", "maintenance") or group.target_state == "stopped"
    lines += message_lines("why", group.reasons, "text" if in_order else "warn")
    lines += [override_line(override) for override in status.location_overrides if override.group == group.name]
    if group.home:
        lines.append(labeled_line("home", (group.home, "text")))
    else:
        lines.append(labeled_line("preferred", (" > ".join(group.prefer) or "-", "text")))
    if group.excluded_nodes:
        lines.append(labeled_line("never on", (", ".join(group.excluded_nodes), "text")))
    lines += _render_last_served(describe_last_served(group))
    if group.failover_blocker is not None:
        lines.append(labeled_line("failover", (group.failover_blocker.text, "warn")))
    elif group.takeover == "manual":
        lines.append(labeled_line("failover", (_("manual"), "text")))
    if group.failback:
        lines.append(labeled_line("failback", (_(group.failback), "text")))
    reason = f": {group.exclusive_reason.text}" if group.exclusive_reason else ""
    lines.append(labeled_line("kind", (group.kind or format_exclusivity(group.exclusive), "text"), (reason, "muted")))
    lines.append(labeled_line("protection", (format_message(f"tui-protection-{group.protection.level}"), "text")))
    resources: Lines = []
    name_width = max((display_width(resource.name) for resource in group.resources), default=0)
    for resource in group.resources:
        resource_style = get_state_style(GROUP_STYLES, resource.state)
        glyph = (view.glyphs[resource_style.glyph] + " ", resource_style.tone)
        resources.append(
            (glyph, (pad(resource.name, name_width), "text"), (f"  {resource_style.label}", resource_style.tone))
        )
        if group.promoted_max and resource.node:
            resources.append((("  ", "text"), (resource.detail, "muted")))
        resources += [(("  ", "text"), (reason.text, "warn")) for reason in resource.reasons]
    lines += _render_replicas(status.list_group_replicas(group), view)
    if patroni := view_patroni(status, group):
        lines += _render_section("PATRONI", render_patroni(patroni))
    return (
        lines + _render_section("RESOURCES", resources) + _render_checks(status, status.list_group_checks(group), view)
    )


def _render_replicas(replicas: Sequence[ReplicaStatus], view: ViewContext) -> Lines:
    lines: Lines = []
    for replica in replicas:
        style = get_state_style(REPLICA_STYLES, replica.state)
        progress = format_progress(replica)
        glyph = view.glyphs[style.glyph] + " "
        name = f"{replica.resource}  {replica.node}  "
        lines.append(((glyph, style.tone), (name, "text"), (f"{style.label} {progress}".rstrip(), style.tone)))
        if replica.reported_by:
            lines.append(((f"  {replica.role}  {replica.disk}  {replica.connection}".rstrip(), "text"),))
        tone = "warn" if replica.is_own_report else "muted"
        lines += [(("  ", "text"), (note, tone)) for note in list_replica_notes(replica, with_config=True)]
    return _render_section("DRBD REPLICAS", lines)


def _render_checks(status: ClusterStatus, checks: Sequence[CheckStatus], view: ViewContext) -> Lines:
    lines: Lines = []
    for check in checks:
        style = get_state_style(CHECK_STYLES, check.state)
        age = seconds_since(status, view, check.checked_at)
        name = check.name or format_message("show-check-all")
        lines.append(
            (
                (view.glyphs[style.glyph] + " ", style.tone),
                (name if check.resource in ("", name) else f"{check.resource}: {name}", "text"),
                (f"  {check.node}", "text"),
                (f"  {style.label}", style.tone),
                ("" if age is None else f"  {format_message('tui-ago', age=formatting.format_duration(age))}", "muted"),
                (f"  {check.output}" if check.output else "", "muted"),
            )
        )
    return _render_section("CHECKS", lines)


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
    lines = [
        heading_line(view.glyphs[style.glyph], style.tone, resource.name),
        _render_state(style, [resource.node] if resource.node else [], seconds_since(status, view, resource.since)),
    ]
    lines += message_lines("why", resource.reasons, "warn")
    lines.append(labeled_line("group", (group.display_name, "text")))
    lines.append(labeled_line("agent", (resource.agent, "text")))
    lines.append(labeled_line("detail", (resource.detail or "-", "text")))
    lines.append(labeled_line("failures", (str(resource.failcount), "warn" if resource.failcount else "text")))
    checks = [check for check in status.list_group_checks(group) if check.resource == resource.name]
    lines += _render_replicas(list_resource_replicas(status, group, resource.name), view)
    return lines + _render_checks(status, checks, view)


def render_event(event: ClusterEvent, view: ViewContext) -> Lines:
    """Return the full text of an event, its time and origin, and who caused it."""
    tone = SEVERITY_TONES.get(event.severity, "text")
    glyph = view.glyphs[EVENT_GLYPHS.get(event.kind, "dot")]
    lines = [((glyph + " ", tone), (event.text, "strong")), labeled_line("time", (format_datetime(event.at), "text"))]
    lines.append(
        labeled_line(
            "source",
            (event.node, "text"),
            (f"   {format_message('tui-event-number', code=event.code, id=event.id)}", "muted"),
        )
    )
    actor = event.actor
    if actor is not None:
        parts = [
            f"{label} {value}" for label, value in (("uid", actor.uid), ("login uid", actor.login)) if value is not None
        ]
        parts += [f"{label} {value}" for label, value in (("ssh", actor.ssh), ("via", actor.tool)) if value]
        lines.append(labeled_line("by", (actor.name or "?", "calm"), (f"   {', '.join(parts)}", "text")))
        if actor.reason:
            lines.append(labeled_line("reason", (actor.reason, "text")))
    elif event.kind not in ("config", "fence"):  # an operator may be their author, whom the event need not name
        lines.append(labeled_line("by", (format_message("tui-by-cluster"), "muted")))
    return lines
