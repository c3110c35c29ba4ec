"""Format a cluster's status as text: the summary of `hbctl status`, its tables, and the detail of --wide.

The summary omits only what is normal. Every incident, failure and override appears in it, as a line below the
verdict or below the row that it concerns. Ages are computed from the reporting node's clock, so they are correct even
if the local clock is wrong.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Sequence

from hbcore.api.analysis.health import MAX_STATUS_AGE_S, evaluate_health
from hbcore.api.analysis.incident_findings import FAILURE_EVENTS
from hbcore.api.analysis.incidents import Incident, list_incidents
from hbcore.api.analysis.patroni import format_lag, format_role, list_patroni_views
from hbcore.api.analysis.replicas import format_progress, list_replica_notes
from hbcore.api.analysis.risks import (
    UNFENCED_NODE,
    Risk,
    describe_acceptance,
    describe_risk,
    list_open_risks,
    list_risks,
)
from hbcore.api.analysis.split_brain_advice import find_acknowledgment, find_joint_acknowledgment, format_acknowledgment
from hbcore.api.analysis.standbys import can_test_failover, describe_last_served, list_standbys
from hbcore.api.analysis.summary import (
    count_links,
    describe_idle_node,
    format_applying,
    format_instances,
    format_quorum,
    get_check_state,
    get_fencing_state,
    get_node_state,
    list_addresses,
    list_fence_devices,
    list_links,
)
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import (
    Alarm,
    CheckStatus,
    ClusterStatus,
    FenceDeviceStatus,
    GroupStatus,
    LinkStatus,
    LocationOverride,
    NodeStatus,
    PartitionStatus,
    ReplicaStatus,
    ResourceStatus,
)
from hbcore.cli.render import (
    MIN_COLLAPSED_ADDRESSES,
    Colorizer,
    Row,
    StateLabel,
    add_notes,
    format_address_count,
    format_ms,
    format_range,
    format_table,
    format_titled_table,
)
from hbcore.messages import format_exclusivity, format_message
from hbcore.messages.coded_text import ref_of
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_date, format_duration, format_iso_datetime, format_time

MAX_LISTED_STANDBYS = 4  # in a line of the summary

# -- Summary -----------------------------------------------------------------------------------------------------------


def format_status(
    status: ClusterStatus,
    colorize: Colorizer,
    age_s: float | None,
    *,
    incidents: Sequence[Incident] | None = None,
    wide: bool = False,
) -> list[str]:
    """Return the lines of `hbctl status`.

    Args:
        status: The status to show.
        colorize: Colors the state names.
        age_s: The age of the status, or None if it comes from a host with another clock.
        incidents: Its incidents; by default, those that the status shows without any events.
        wide: Show every resource, link, check, protection gap and default instead of the summary tables.
    """
    lines = _format_verdict(status, colorize, age_s)
    if incidents is None:
        incidents = list_incidents(status)
    for incident in incidents:
        lines += ["", *_format_incident(status, incident, colorize, wide=wide)]
    lines += _format_partitions(status, colorize)
    if wide:
        return [*lines, "", *_format_details(status, colorize, age_s)]
    groups = format_groups(status, status.groups, colorize)
    nodes = format_nodes(status, status.nodes, colorize)
    replicas = ["", *format_replicas(status, status.replicas, colorize)] if status.replicas else []
    lines += ["", *groups, "", *nodes, *replicas, *format_patroni(status, status.groups, colorize)]
    if any(incident.state != "ok" for incident in incidents):  # this is no time for a failover test
        return [*lines, *_summarize_open_risks(status)]
    return [*lines, *_summarize_standbys(status), *(_summarize_open_risks(status) or _count_accepted_risks(status))]


def _format_verdict(status: ClusterStatus, colorize: Colorizer, age_s: float | None) -> list[str]:
    """Return the line with the cluster's health, followed by what is in progress."""
    is_stale = age_s is not None and age_s > MAX_STATUS_AGE_S
    health = evaluate_health(status, stale=is_stale)
    verdict = format_message(
        "show-verdict",
        cluster=status.display_name,
        state=colorize(health.state, format_message(f"tui-health-{health.state}")),
        online=sum(node.state == "online" for node in status.nodes),
        nodes=len(status.nodes),
        quorum=format_quorum(status),
        fencing=_format_fencing(status),
    )
    notes = [format_message("health-stale")] if is_stale else []
    if applying := format_applying(status):
        notes.append(applying)
    if status.pending:
        notes.append(format_message("show-pending", count=status.pending))
    return [verdict, *(f"  {note}" for note in notes)]


def _format_incident(status: ClusterStatus, incident: Incident, colorize: Colorizer, *, wide: bool) -> Iterator[str]:
    """Yield an incident's title, followed by its impact, its next action with the command, and its details.

    The title and the tables tell the course of a failover, so only `wide` lists its events.
    """
    state = colorize(incident.state, format_message(f"show-incident-{incident.state}"))
    title = incident.title.text
    if incident.since is not None:
        age = format_duration(max(0.0, status.at - incident.since))
        if incident.state == "ok":  # a bare duration would read as the downtime
            age = format_message("tui-ago", age=age)
        title += f" ({age})"
    yield f"{state}: {title}"
    if (ack := find_joint_acknowledgment(incident.alarms, [status])) is not None:
        yield f"  {format_acknowledgment(ack)}"
    if incident.further_impact is not None:
        yield f"  {format_message('incident-label-impact')} {incident.further_impact.text}"
    yield f"  {format_message('incident-label-next')} {incident.action.text.text}"
    if incident.action.command not in incident.action.text.text:
        yield f"  $ {incident.action.command}"
    yield from (f"  {format_message('incident-label-also')} {step.text}" for step in incident.further_steps)
    for detail in incident.key_details:
        if wide or detail.state != "ok" or detail.code in FAILURE_EVENTS or not incident.is_contact_loss:
            yield f"  - {detail.text}"


def _format_partitions(status: ClusterStatus, colorize: Colorizer) -> list[str]:
    """Return a table of both sides of a partition, or nothing if no other side has answered."""
    if not status.other_partitions:
        return []
    nodes = status.reachable_nodes
    groups = [group.name for group in status.groups if any(map(group.is_active_on, nodes))]
    names = status.display_names
    rows = [
        (
            ",".join(side.nodes),
            f"{side.quorum.votes}/{side.quorum.expected}",
            _("yes") if side.quorum.quorate else _("no"),
            ",".join(names.get(group, group) for group in side.groups) or "-",
        )
        for side in (PartitionStatus(nodes=nodes, quorum=status.quorum, groups=groups), *status.other_partitions)
    ]
    return ["", *format_titled_table((_("PARTITION"), _("VOTES"), _("QUORUM"), _("GROUPS")), rows, colorize)]


def _format_fencing(status: ClusterStatus) -> str:
    """Return how many servers have a fence device that is not failing. A witness needs none."""
    if status.fence_devices:
        servers = [node for node in status.nodes if not node.witness]
        working = sum(get_fencing_state(status, node) in ("ok", "unknown") for node in servers)
        return f"{working}/{len(servers)}"
    return format_message("show-fencing-off")


def _format_alarms(status: ClusterStatus, alarms: Iterable[Alarm], colorize: Colorizer) -> list[str]:
    names = status.display_names
    rows = [
        (
            StateLabel(alarm.severity),
            format_duration(status.at - alarm.since),
            names.get(alarm.subject, alarm.subject),
            alarm.text,
            format_acknowledgment(ack) if (ack := find_acknowledgment(alarm, [status])) is not None else "",
        )
        for alarm in alarms
    ]
    return format_table(rows, colorize)


def _summarize_standbys(status: ClusterStatus) -> list[str]:
    """Return when the standbys last ran their groups, the oldest date first, and which ones are untested."""
    standbys = sorted(list_standbys(status), key=lambda standby: standby[1].at or 0)
    ran = []
    untested = []
    for group, record in standbys:
        args = {"group": group.display_name, "node": record.node}
        if record.at is None:
            untested.append(format_message("show-standby-untested", **args))
        else:
            ran.append(format_message("show-standby-ran", date=format_date(record.at), **args))
    lines = []
    if ran:
        lines.append(format_message("show-standbys-ran", standbys=_join_standbys(ran)))
    if untested:
        lines.append(format_message("show-standbys-untested", standbys=_join_standbys(untested)))
    if testable := [group for group, record in standbys if record.at is None and can_test_failover(group)]:
        lines.append(format_message("show-offer-test", group=testable[0].display_name))
    return ["", *lines] if lines else []


def _join_standbys(standbys: Sequence[str]) -> str:
    listed = list(standbys[:MAX_LISTED_STANDBYS])
    if omitted := len(standbys) - len(listed):
        listed.append(format_message("show-standbys-more", count=omitted))
    return ", ".join(listed)


def _summarize_open_risks(status: ClusterStatus) -> list[str]:
    """Return one line that names the open risks and what they endanger; nothing if there are none."""
    risks = list_open_risks(status)
    titles_by_stake: dict[str, list[str]] = {}
    for risk in risks:
        titles_by_stake.setdefault(risk.endangers, []).append(risk.title)
    items = [
        format_message("risk-summary-item", titles=", ".join(titles), stake=stake) if stake else ", ".join(titles)
        for stake, titles in titles_by_stake.items()
    ]
    return ["", format_message("risk-summary", count=len(risks), risks="; ".join(items))] if risks else []


def _count_accepted_risks(status: ClusterStatus) -> list[str]:
    accepted = sum(risk.state == "accepted" for risk in list_risks(status))
    return ["", format_message("risk-summary-accepted", count=accepted)] if accepted else []


def format_risks(risks: Sequence[Risk], colorize: Colorizer) -> list[str]:
    """Return the lines of `hbctl risk list`."""
    if not risks:
        return [format_message("risk-none")]
    rows = [(risk.name, format_message(f"risk-state-{risk.state}"), risk.endangers) for risk in risks]
    notes = ([*describe_risk(risk), *describe_acceptance(risk)] for risk in risks)
    return _format_noted_table((_("RISK"), _("STATE"), _("ENDANGERS")), rows, notes, colorize)


# -- Tables ------------------------------------------------------------------------------------------------------------


def format_groups(status: ClusterStatus, groups: Sequence[GroupStatus], colorize: Colorizer) -> list[str]:
    """Return a table with a row for each group, and below it whatever is unusual about that group.

    What applies to several groups is stated once, below the table.
    """
    if not groups:
        return [format_message("show-no-groups")]
    rows = [
        (
            group.display_name,
            StateLabel(group.state),
            ",".join(_label_nodes(group)),
            _format_addresses(group),
            StateLabel(get_check_state(status, group)),
            _format_age(group.since, status) if group.state == "started" else "",
        )
        for group in groups
    ]
    titles = _("GROUP"), _("STATE"), _("NODE"), _("VIP"), _("CHECK"), _("UPTIME")
    notes = [list(dict.fromkeys(_list_group_notes(status, group))) for group in groups]
    shared = _find_shared_notes(groups, notes)
    own_notes = ([note for note in group_notes if note not in shared] for group_notes in notes)
    table = _format_noted_table(titles, rows, own_notes, colorize)
    for note, names in shared.items():
        table.append(f"  {format_message('show-shared-note', groups=', '.join(names), note=note)}")
    return table


def _find_shared_notes(groups: Sequence[GroupStatus], notes: Sequence[Sequence[str]]) -> dict[str, list[str]]:
    """Return each note that several groups have, with their names. `notes` has an item for each group."""
    names_by_note: dict[str, list[str]] = {}
    for group, group_notes in zip(groups, notes, strict=True):
        for note in group_notes:
            names_by_note.setdefault(note, []).append(group.display_name)
    return {note: names for note, names in names_by_note.items() if len(names) > 1}


def _label_nodes(group: GroupStatus) -> list[str]:
    """Return the group's nodes. A clone is started if any instance is, so those in another state are marked."""
    states = {instance.node: instance.state for instance in group.placements if instance.state != "started"}
    return [f"{node}({_(states[node])})" if node in states else node for node in group.nodes]


def _format_addresses(group: GroupStatus) -> str:
    addresses = list_addresses(group)
    return f"{addresses[0]},+{len(addresses) - 1}" if len(addresses) > 2 else ",".join(addresses)


def _list_group_notes(status: ClusterStatus, group: GroupStatus) -> Iterator[str]:
    yield from _list_group_reasons(status, group)
    for resource in group.resources:
        if resource.failcount or resource.state in ("failed", "blocked"):
            parts = _(resource.state), _format_failures(resource.failcount), resource.detail
            yield f"{resource.name}: {', '.join(filter(None, parts))}"
    for check in status.list_group_checks(group):
        if check.state == "failing":
            name = check.name or check.resource or format_message("show-check-all")
            text = format_message("show-check-failing", check=name, node=check.node)
            yield f"{text}: {check.output}" if check.output else text
    for override in status.location_overrides:
        if override.group == group.name:
            yield "  ".join(filter(None, (_(override.kind), *_build_override_row(override, status)[2:])))


def format_nodes(
    status: ClusterStatus, nodes: Sequence[NodeStatus], colorize: Colorizer, *, with_groups: bool = False
) -> list[str]:
    """Return a table with a row for each node, and below it whatever is unusual about that node."""
    unfenced = {name: risk for risk in list_risks(status) if risk.name == UNFENCED_NODE for name in risk.nodes}
    rows = [
        (
            node.name,
            StateLabel(get_node_state(status, node)),
            _format_link_count(status, node),
            _format_fencing_state(get_fencing_state(status, node), unfenced.get(node.name)),
            node.version if with_groups else "",
            ",".join(group.display_name for group in status.groups if with_groups and node.name in group.nodes),
        )
        for node in nodes
    ]
    titles = _("NODE"), _("STATE"), _("LINKS"), _("FENCING"), _("VERSION"), _("GROUPS")
    return _format_noted_table(titles, rows, (_list_node_notes(status, node) for node in nodes), colorize)


def _format_link_count(status: ClusterStatus, node: NodeStatus) -> str:
    up, total = count_links(status, node)
    return f"{up}/{total}" if total else ""


def _format_fencing_state(state: str, risk: Risk | None) -> str:
    """Return the table cell for a fencing state. A missing device is highlighted only while it is an open risk."""
    if state != "none" or (risk is not None and risk.state == "open"):
        return StateLabel(state)
    return "" if risk is None else format_message("risk-fencing-accepted")  # a witness needs no device


def _list_node_notes(status: ClusterStatus, node: NodeStatus) -> Iterator[str]:
    if note := describe_idle_node(status, node):
        yield note
    yield from (reason.text for reason in node.reasons)
    if node.failures:
        yield _format_failures(node.failures)
    if node.connectivity not in ("ok", "none"):
        yield _format_connectivity(node.connectivity)
    for link in status.links:
        ref = ref_of(link.coded)
        is_implied = node.contact == "lost" and ref is not None and ref["code"] == "link-is-down"
        if link.peer == node.name and link.reason and not is_implied:
            yield f"{link.name}: {link.reason}"
    yield from (f"{device.agent}: {device.error}" for device in list_fence_devices(status, node) if device.error)


def format_resources(status: ClusterStatus, groups: Sequence[GroupStatus], colorize: Colorizer) -> list[str]:
    """Return a table with a row for each resource of these groups, in start order."""
    members = [(group, resource) for group in groups for resource in group.resources]
    rows = [
        (
            item.name,
            group.display_name,
            StateLabel(item.state),
            item.node or "",
            item.agent,
            str(item.failcount or ""),
            _format_age(item.since, status),
            item.detail,
        )
        for group, item in members
    ]
    titles = _("RESOURCE"), _("GROUP"), _("STATE"), _("NODE"), _("AGENT"), _("FAILURES"), _("SINCE"), _("DETAIL")
    notes = ([reason.text for reason in item.reasons] for __, item in members)
    return _format_noted_table(titles, rows, notes, colorize)


def format_replicas(
    status: ClusterStatus, replicas: Sequence[ReplicaStatus], colorize: Colorizer, *, with_config: bool = False
) -> list[str]:
    """Return a table with a row for each DRBD replica. `with_config` adds the problems of DRBD's configuration."""
    names = status.display_names
    rows = [
        (
            item.resource,
            names.get(item.group, item.group) if with_config else "",
            item.node,
            StateLabel(item.state),
            item.role,
            item.disk,
            item.connection,
            format_progress(item),
        )
        for item in replicas
    ]
    titles = "DRBD", _("GROUP"), _("NODE"), _("STATE"), _("ROLE"), _("DISK"), _("CONNECTION"), _("RESYNC")
    notes = (list_replica_notes(item, with_config=with_config) for item in replicas)
    return _format_noted_table(titles, rows, notes, colorize)


def format_replica_section(status: ClusterStatus, replicas: Sequence[ReplicaStatus], colorize: Colorizer) -> list[str]:
    """Format DRBD replicas under a heading, or return nothing if there are none."""
    table = format_replicas(status, replicas, colorize, with_config=True) if replicas else []
    return _format_section("show-replicas", [f"  {line}" for line in table])


def format_patroni(status: ClusterStatus, groups: Iterable[GroupStatus], colorize: Colorizer) -> list[str]:
    """Return an empty line, the members and the outlook of a failover for each of the groups that follows Patroni."""
    views = list_patroni_views(status)
    titles = "PATRONI", _("NODE"), _("ROLE"), _("STATE"), _("LAG")
    lines = []
    for group in groups:
        if (view := views.get(group.name)) is not None:
            name = group.display_name
            rows = [
                (name, node, format_role(item), item.state, format_lag(item)) for node, item in view.members.items()
            ]
            lines += ["", *format_titled_table(titles, rows, colorize), f"  {view.format_failover()}"]
    return lines


def _format_noted_table(
    titles: Row, rows: Sequence[Row], notes: Iterable[Iterable[str]], colorize: Colorizer
) -> list[str]:
    header, *table = format_titled_table(titles, rows, colorize)
    lines = [header]
    for line, row_notes in zip(table, notes, strict=True):
        lines += [line, *(f"  {note}" for note in row_notes)]
    return lines


# -- Details -----------------------------------------------------------------------------------------------------------


def format_node_details(status: ClusterStatus, node: NodeStatus, colorize: Colorizer) -> list[str]:
    """Return the lines of `hbctl node show`."""
    own_alarms = status.alarms if node.name == status.node else node.alarms
    alarms = [alarm for alarm in status.all_alarms if alarm.subject == node.name or alarm in own_alarms]
    return [
        *format_nodes(status, [node], colorize, with_groups=True),
        *_format_section("show-alarms", _format_alarms(status, alarms, colorize)),
        *format_replica_section(status, [item for item in status.replicas if item.node == node.name], colorize),
        *_format_last_served(status.groups, [node], colorize),
        *_format_node_attributes([node], colorize),
        *_format_links(list_links(status, node), colorize),
        *_format_fence_devices(status, list_fence_devices(status, node), colorize),
    ]


def format_group_details(status: ClusterStatus, group: GroupStatus, colorize: Colorizer) -> list[str]:
    """Return the lines of `hbctl group show`."""
    alarms = [alarm for alarm in status.all_alarms if alarm.subject == group.name]
    notes = filter(None, (_format_preference(group), _format_excluded(group), _format_exclusivity(group)))
    return [
        *format_groups(status, [group], colorize),
        *(f"  {note}" for note in notes),
        "",
        *format_resources(status, [group], colorize),
        *_format_section("show-alarms", _format_alarms(status, alarms, colorize)),
        *format_checks(status, [(group, check) for check in status.list_group_checks(group)], colorize),
        *format_replica_section(status, status.list_group_replicas(group), colorize),
        *_format_last_served([group], status.nodes, colorize),
        *_format_gaps(group.protection.gaps, colorize),
        *format_patroni(status, [group], colorize),
    ]


def format_replica_details(status: ClusterStatus, replicas: Sequence[ReplicaStatus], colorize: Colorizer) -> list[str]:
    """Return the lines of `hbctl drbd status`."""
    groups = {replica.group for replica in replicas}
    alarms = [alarm for alarm in status.alarms if alarm.subject in groups]
    return [
        *format_replicas(status, replicas, colorize, with_config=True),
        *_format_section("show-alarms", _format_alarms(status, alarms, colorize)),
    ]


def _format_details(status: ClusterStatus, colorize: Colorizer, age_s: float | None) -> Iterator[str]:
    """Yield what `hbctl status --wide` shows below the verdict."""
    age = format_message("show-age", age=format_duration(age_s)) if age_s is not None else format_time(status.at)
    yield format_message(
        "show-cluster", cluster=status.display_name, node=status.node, age=age, software=status.software
    )
    level = format_message(f"level-{status.protection.level}")
    yield format_message("show-quorum", votes=status.quorum.votes, expected=status.quorum.expected, level=level)
    if manual := evaluate_health(status).manual_failover:
        yield format_message("health-manual", groups=", ".join(manual))
    yield from _format_section("show-groups", _format_groups_with_resources(status, colorize))
    checks = [(group, check) for group in status.groups for check in status.list_group_checks(group)]
    yield from format_checks(status, checks, colorize)
    yield from format_replica_section(status, status.replicas, colorize)
    yield from format_patroni(status, status.groups, colorize)[1:]
    overrides = [_build_override_row(override, status) for override in status.location_overrides]
    yield from _format_section("show-overrides", format_table(overrides, colorize))
    nodes = [
        (
            node.name,
            StateLabel(get_node_state(status, node)),
            StateLabel(node.contact),
            _format_connectivity(node.connectivity),
            _format_failures(node.failures),
            describe_idle_node(status, node),
        )
        for node in status.nodes
    ]
    reasons = (_format_reasons(node.reasons) for node in status.nodes)
    yield from _format_section("show-nodes", add_notes(format_table(nodes, colorize), reasons))
    yield from _format_last_served(status.groups, status.nodes, colorize)
    yield from _format_node_attributes(status.nodes, colorize)
    yield from _format_links(status.links, colorize)
    pings = [(ping.name, StateLabel(ping.state), format_ms(ping.rtt_ms)) for ping in status.pings]
    yield from _format_section("show-pings", format_table(pings, colorize))
    yield from _format_fence_devices(status, status.fence_devices, colorize)
    yield from _format_gaps(status.protection.gaps, colorize)
    defaults = [
        (
            item.option,
            item.value,
            format_message("show-profile", name=item.profile) if item.profile else "",
            format_message("show-heartbeat-default", value=item.heartbeat_default) if item.heartbeat_default else "",
        )
        for item in status.settings
        if item.source == "default"
    ]
    yield from _format_section("show-defaults", format_table(defaults, colorize))


def _format_section(code: str, lines: list[str]) -> list[str]:
    """Return `lines` under the heading with the message code `code`, or nothing if there are no lines."""
    return [format_message(code), *lines] if lines else []


def _format_last_served(groups: Sequence[GroupStatus], nodes: Sequence[NodeStatus], colorize: Colorizer) -> list[str]:
    names = {node.name for node in nodes}
    rows = [
        (group.display_name, node, text)
        for group in groups
        for node, text in describe_last_served(group).items()
        if node in names
    ]
    return _format_section("show-last-served", format_table(rows, colorize))


def _format_node_attributes(nodes: Sequence[NodeStatus], colorize: Colorizer) -> list[str]:
    rows = [(node.name, name, value) for node in nodes for name, value in node.attributes.items()]
    return _format_section("pcmk-node-attributes", format_table(rows, colorize))


def _format_links(links: Sequence[LinkStatus], colorize: Colorizer) -> list[str]:
    rows = [
        (
            link.name,
            link.media,
            link.peer,
            StateLabel(link.state),
            format_ms(link.rtt_ms),
            "" if link.age_ms is None else format_message("show-last-heartbeat", age=format_ms(link.age_ms)),
        )
        for link in links
    ]
    return _format_section("show-links", add_notes(format_table(rows, colorize), (link.reason for link in links)))


def _format_fence_devices(
    status: ClusterStatus, devices: Sequence[FenceDeviceStatus], colorize: Colorizer
) -> list[str]:
    rows = [(device.node, device.agent, _format_last_check(device.checked_at, status)) for device in devices]
    errors = (device.error for device in devices)
    return _format_section("show-fence-devices", add_notes(format_table(rows, colorize), errors))


def _format_gaps(gaps: Iterable[Message], colorize: Colorizer) -> list[str]:
    return _format_section("show-gaps", format_table([(gap.code, gap.text) for gap in gaps], colorize))


def _format_groups_with_resources(status: ClusterStatus, colorize: Colorizer) -> list[str]:
    """Format each group followed by its resources, with the columns aligned across all groups."""
    headers = format_table([_build_group_row(group, status) for group in status.groups], colorize)
    rows = [_build_resource_rows(group.resources, status) for group in status.groups]
    resource_lines = iter(format_table(itertools.chain(*rows), colorize, "    "))
    lines = []
    for header, group, group_rows in zip(headers, status.groups, rows, strict=True):
        lines += [header, *itertools.islice(resource_lines, len(group_rows))]
        notes = [*_list_group_reasons(status, group), _format_exclusivity(group)]
        # Cluster-wide protection gaps have their own section.
        notes += [
            format_message("show-gap", code=gap.code, text=gap.text)
            for gap in group.protection.gaps
            if gap not in status.protection.gaps
        ]
        lines += [f"    {note}" for note in notes if note]
    return lines


def _list_group_reasons(status: ClusterStatus, group: GroupStatus) -> Iterator[str]:
    """Yield the explanations of a group's state and of its resources' states, except those shown as alarms."""
    if instances := format_instances(group):
        yield instances
    if group.target_state == "stopped" and not any("stopped-by-operator" in reason.code for reason in group.reasons):
        yield format_message("show-stopped-by-operator")
    alarms = {alarm.text for alarm in status.alarms if alarm.subject == group.name}
    reasons = (reason.text for reason in group.reasons if not any(reason.text in alarm for alarm in alarms))
    yield from (format_message("show-why", text=text) for text in dict.fromkeys(reasons))
    yield from (f"{item.name}: {_format_reasons(item.reasons)}" for item in group.resources if item.reasons)


def format_checks(
    status: ClusterStatus, checks: Sequence[tuple[GroupStatus, CheckStatus]], colorize: Colorizer
) -> list[str]:
    """Format health checks under a heading, each followed by its last output."""
    rows = [
        (
            f"{group.display_name}/{check.resource}" if check.resource else group.display_name,
            check.name or format_message("show-check-all"),
            check.node,
            StateLabel(check.state),
            _format_age(check.since, status),
            _format_last_check(check.checked_at, status) if check.name else "",
        )
        for group, check in checks
    ]
    outputs = (check.output for __, check in checks)
    return _format_section("show-checks", add_notes(format_table(rows, colorize), outputs))


def _build_override_row(override: LocationOverride, status: ClusterStatus) -> Row:
    return (
        status.display_names.get(override.group, override.group),
        StateLabel(override.kind),
        override.node,
        format_message("show-by", user=override.by) if override.by else "",
        format_message("show-until", time=format_iso_datetime(override.expires)) if override.expires else "",
        override.reason or "",
    )


def _build_group_row(group: GroupStatus, status: ClusterStatus) -> Row:
    location = format_message("show-on", node=", ".join(_label_nodes(group))) if group.nodes else ""
    age = _format_age(group.since, status)
    return group.display_name, StateLabel(group.state), location, age, _format_preference(group)


def _build_resource_rows(items: Sequence[ResourceStatus], status: ClusterStatus) -> list[Row]:
    """Return one row per resource, but collapse long runs of addresses with the same state and no problems."""
    rows: list[Row] = []
    for state, members in itertools.groupby(
        items, lambda r: r.state if r.agent == "address" and not r.reasons else None
    ):
        batch = list(members)
        if state is None or len(batch) < MIN_COLLAPSED_ADDRESSES or any(item.failcount for item in batch):
            rows += [_build_resource_row(item, status) for item in batch]
            continue
        names = format_range(item.name for item in batch)
        since = _format_age(min(item.since or 0.0 for item in batch), status)
        rows.append((names, StateLabel(state), format_address_count(len(batch)), "", since))
    return rows


def _build_resource_row(item: ResourceStatus, status: ClusterStatus) -> Row:
    age = _format_age(item.since, status)
    failures = _format_failures(item.failcount)
    return item.name, StateLabel(item.state), item.agent, item.detail, age, failures


def _format_preference(group: GroupStatus) -> str:
    if group.home:
        return format_message("show-home", node=group.home)
    nodes = format_message("show-preferred-separator").join(group.prefer)
    return format_message("show-preferred", nodes=nodes) if nodes else ""


def _format_excluded(group: GroupStatus) -> str:
    return format_message("show-excluded", nodes=", ".join(group.excluded_nodes)) if group.excluded_nodes else ""


def _format_exclusivity(group: GroupStatus) -> str:
    if group.exclusive_reason is None:
        return ""
    exclusivity = format_exclusivity(group.exclusive)
    return format_message("show-exclusivity", exclusivity=exclusivity, text=group.exclusive_reason.text)


def _format_last_check(at: float | None, status: ClusterStatus) -> str:
    if at is None:
        return format_message("show-fence-unchecked")
    # Pacemaker records a recurring monitor only when its result changes.
    code = "show-fence-recorded" if status.is_pacemaker else "show-fence-checked"
    return format_message(code, age=format_duration(max(0.0, status.at - at)))


def _format_age(at: float | None, status: ClusterStatus) -> str:
    return format_duration(status.at - at) if at else ""


def _format_reasons(reasons: list[Message]) -> str:
    return "; ".join(reason.text for reason in reasons)


def _format_connectivity(state: str) -> str:
    return format_message(f"show-control-{state}") if state != "none" else ""


def _format_failures(count: int) -> str:
    return format_message("show-failures", count=count) if count else ""
