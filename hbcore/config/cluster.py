"""Combine the parsed files into a `ClusterConfig`.

This module runs the checks that span lines or files, such as the node count, the nodes that groups refer to, and
address conflicts. A configuration with errors is only available as a draft, which must never be run.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from msgspec import UNSET, Struct, field
from msgspec.structs import replace

from hbcore.config import exclusivity, members, timing
from hbcore.config.check_hosts import add_share_checks, complete_checks
from hbcore.config.data_location import check_data_locations, mounts_drbd_device
from hbcore.config.mounts import (
    CLUSTER_FILE_SYSTEMS,
    is_opaque_storage,
    is_writable_local_mount,
    mounts_block_device,
    to_device_path,
)
from hbcore.config.parsers.constraints import apply_constraints
from hbcore.config.parsers.ha_cf import HaCf
from hbcore.config.parsers.haresources import GroupLine, format_resource
from hbcore.config.parsers.hbcore_yaml import GroupOptions, HbcoreYaml
from hbcore.config.parsers.params import apply_params
from hbcore.config.source_address import check_source_addresses
from hbcore.config.storage_fencing import complete_devices
from hbcore.config.storage_order import check_mount_order
from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.values import format_config_time
from hbcore.model import serial_timing
from hbcore.model.config import (
    MANUAL_TAKEOVER,
    AllFail,
    AppliedDefault,
    ClusterConfig,
    GroupDef,
    GuardMode,
    LinkConfig,
    Media,
    Problem,
    Resource,
    SourceLocation,
    StaleData,
    Timing,
    has_errors,
)
from hbcore.model.heartbeat import compute_group_id
from hbcore.model.timing import STANDARD
from hbcore.redact import mask_secrets
from hbcore.suggestions import find_closest

FILE_NAMES = ("ha.cf", "haresources", "hbcore.yaml")


class ParsedFiles(Struct, frozen=True):
    """The results of the parsers.

    The `*_failed` flags mark a file with errors. An entry that is missing from such a file may be on an invalid line,
    so its absence is not reported.
    """

    ha_cf: HaCf
    groups: tuple[GroupLine, ...]
    yaml: HbcoreYaml = field(default_factory=HbcoreYaml)
    ha_cf_failed: bool = False
    haresources_failed: bool = False


def is_valid(draft: ClusterConfig, problems: Iterable[Problem]) -> bool:
    """True if a configuration from `build_draft` may be run: there are no errors, and it has enough nodes.

    The node count is checked separately, because a missing node is not reported if an unparsable line may contain it.
    """
    return not has_errors(problems) and len(draft.nodes) >= members.MIN_NODES


def build_draft(parsed: ParsedFiles, node: str | None = None) -> tuple[ClusterConfig, tuple[Problem, ...]]:
    """Build a configuration even if checks fail, so that it can be inspected for further problems.

    Args:
        parsed: The results of the parsers.
        node: The local node's name, if known. It must be listed in ha.cf.

    Returns:
        The draft, which must not be run unless `is_valid` accepts it, and the problems found. These do not include the
        parsers' problems.
    """
    ha_report, resources_report, yaml_report = (ProblemReport(file) for file in FILE_NAMES)
    parsed = merge_params(parsed, yaml_report)
    nodes = tuple(n.word for n in parsed.ha_cf.nodes)
    _check_local_node(parsed, node, ha_report)
    nodes_valid = members.check_node_count(parsed.ha_cf.nodes, ha_report, has_errors=parsed.ha_cf_failed)
    witnesses = _check_members(parsed, nodes, ha_report, yaml_report) if nodes_valid else ()
    if len(nodes) == members.MIN_NODES and parsed.yaml.majority_line:
        yaml_report.warning(parsed.yaml.majority_line, "majority-of-two", nodes=" and ".join(nodes))
    _check_ping_nodes(parsed.ha_cf, ha_report)
    timers, defaults = _resolve_defaults(parsed, ha_report, yaml_report)

    _check_group_lines(parsed, nodes, witnesses, resources_report)
    options = _index_group_options(parsed, yaml_report)
    servers = [name for name in nodes if name not in witnesses]
    preferences = []
    for line in parsed.groups:
        own = options[line.name] if nodes_valid and line.name in options else GroupOptions(line.name)
        preferences.append(members.build_preference_order(line.node, own, nodes, witnesses, yaml_report))
    if not parsed.ha_cf.has_invalid_node_line:
        _check_drbd_nodes(parsed.groups, preferences, servers, resources_report)
    groups = _build_groups(parsed, preferences, servers, options, resources_report, yaml_report)

    has_failed = ha_report.has_errors or yaml_report.has_errors or parsed.ha_cf_failed or parsed.haresources_failed
    if not has_failed:  # otherwise the timers or the group count may be wrong
        _check_serial_speed(parsed.ha_cf.links, len(groups), timers, ha_report)
    config = ClusterConfig(
        cluster=parsed.ha_cf.cluster,
        nodes=nodes,
        links=parsed.ha_cf.links,
        pings=tuple(p.word for p in parsed.ha_cf.pings),
        ping_groups=parsed.ha_cf.ping_groups,
        witnesses=witnesses,
        majority=parsed.yaml.majority_line > 0,
        fencing=complete_devices(parsed.yaml.fencing, groups),
        alerts=parsed.yaml.alerts,
        accepted_risks=parsed.yaml.accepted_risks,
        watchdog=parsed.ha_cf.watchdog or "",
        groups=groups,
        timing=timers,
        auto_failback=parsed.ha_cf.auto_failback is not False,
        logfile=parsed.ha_cf.logfile,
        debugfile=parsed.ha_cf.debugfile,
        logfacility=parsed.ha_cf.logfacility,
        applied_defaults=defaults,
        respawn=parsed.ha_cf.respawn,
        trusts_arp=not parsed.yaml.untrusted_arp_line,
        is_never_paused=parsed.yaml.is_never_paused,
        pair_watchdog=parsed.yaml.pair_watchdog,
        label=parsed.yaml.name,
    )
    # Storage fencing leaves the machine running, so it does not prove that its addresses are free.
    unfenced = [name for name in nodes if not config.has_power_fencing(name)]
    if nodes_valid and config.fences_all_groups and unfenced:
        yaml_report.error(parsed.yaml.untrusted_arp_line, "arp-untrusted-unfenced", nodes=", ".join(unfenced))
    problems = (*ha_report.finish(), *resources_report.finish(), *yaml_report.finish())
    return config, problems


def _check_members(
    parsed: ParsedFiles, nodes: tuple[str, ...], ha_report: ProblemReport, yaml_report: ProblemReport
) -> tuple[str, ...]:
    """Check the witnesses, the voting and the fenced nodes against a valid node list. Return the witnesses."""
    witnesses = members.resolve_witnesses(parsed.yaml.witnesses, nodes, yaml_report)
    members.check_voting(parsed.ha_cf.nodes, witnesses, parsed.ha_cf.links, len(parsed.groups), ha_report)
    members.check_name_room(parsed.ha_cf.nodes, len(parsed.groups), ha_report)
    for device in parsed.yaml.fencing:
        if device.node not in nodes:
            members.report_unknown_node(device.node, nodes, device.location.line, yaml_report)
    return witnesses


def _resolve_defaults(
    parsed: ParsedFiles, ha_report: ProblemReport, yaml_report: ProblemReport
) -> tuple[Timing, tuple[AppliedDefault, ...]]:
    """Return the timers, and the settings for which a default was used."""
    timers, defaults = timing.resolve(
        timing.TimingSource(parsed.ha_cf.times, ha_report),
        timing.TimingSource(parsed.yaml.times, yaml_report),
        parsed.yaml.profile,
        parsed.yaml.profile_line,
        *_choose_default_timing(parsed.ha_cf.links, len(parsed.groups)),
    )
    if parsed.ha_cf.auto_failback is None:
        defaults = (*defaults, AppliedDefault("auto_failback", "on", "legacy", parsed.yaml.profile or "standard"))
    return timers, defaults


def _check_group_lines(
    parsed: ParsedFiles, nodes: tuple[str, ...], witnesses: tuple[str, ...], report: ProblemReport
) -> None:
    """Check the nodes, addresses and names in haresources."""
    # An incomplete node list would cause a follow-up error for every group.
    if len(nodes) >= members.MIN_NODES and not parsed.ha_cf.has_invalid_node_line:
        _check_group_nodes(parsed.groups, nodes, witnesses, report)
    _check_addresses(parsed, report)
    check_source_addresses(parsed.groups, report)
    _check_name_collisions(parsed.groups, report)
    if not parsed.groups and not parsed.haresources_failed:
        report.warning(0, "no-group")


def _build_groups(
    parsed: ParsedFiles,
    preferences: Sequence[tuple[str, ...]],
    servers: Sequence[str],
    options: dict[str, GroupOptions],
    resources_report: ProblemReport,
    yaml_report: ProblemReport,
) -> tuple[GroupDef, ...]:
    """Combine each line of haresources with its node order and options, and check the groups against each other."""
    groups = tuple(
        _build_group(g, prefer, servers, options.get(g.name), yaml_report)
        for g, prefer in zip(parsed.groups, preferences, strict=True)
    )
    groups = tuple(_apply_drbd_rules(g, options.get(g.name), parsed.ha_cf, yaml_report) for g in groups)
    groups = tuple(add_share_checks(complete_checks(group)) for group in groups)
    _check_block_devices(parsed.groups, {group.name: group.display_name for group in groups}, resources_report)
    _check_shared_services(parsed.groups, groups, resources_report)
    groups = _apply_guard_modes(groups, parsed, options, yaml_report)
    constraints = {name: group_options.constraint_entries for name, group_options in options.items()}
    groups = apply_constraints(groups, constraints, yaml_report)
    check_mount_order(groups, resources_report)
    check_data_locations(groups, resources_report)
    return groups


def merge_params(parsed: ParsedFiles, report: ProblemReport) -> ParsedFiles:
    """Add the `params` in hbcore.yaml to the resources from haresources, before anything reads their arguments.

    In hbcore.yaml, a resource may be given by its text in haresources. In the result, it is always given by its name.
    """
    groups = list(parsed.groups)
    all_options = []
    indexes = {group.name: index for index, group in enumerate(groups)}
    for options in parsed.yaml.groups:
        if (index := indexes.get(options.group)) is None:
            all_options.append(options)
            continue
        group = groups[index]
        resources = {r.name: r for r in group.resources}
        names = {format_resource(r): r.name for r in group.resources}
        entries = tuple(replace(e, resource=names.get(e.resource, e.resource)) for e in options.policies)
        for entry in entries:
            if entry.params and entry.resource in resources:
                resources[entry.resource] = apply_params(resources[entry.resource], entry.params, report)
        # A duplicate address has no unique name. It must stay, so that `_check_addresses` reports it.
        groups[index] = replace(group, resources=tuple(r if r.address else resources[r.name] for r in group.resources))
        all_options.append(replace(options, policies=entries))
    return replace(parsed, groups=tuple(groups), yaml=replace(parsed.yaml, groups=tuple(all_options)))


def _build_group(
    group: GroupLine,
    prefer: tuple[str, ...],
    servers: Sequence[str],
    options: GroupOptions | None,
    report: ProblemReport,
) -> GroupDef:
    options = options or GroupOptions(group.name)
    exclusive, reason, source = exclusivity.classify_group(group.resources)
    if declared := options.values.get("exclusive"):
        exclusive = declared.word == "true"
        reason = "weight-tagged"
        source = f"{report.file}:{declared.line}"
        if not exclusive:
            _check_non_exclusive(group, options, report)
    resources = _apply_policies(group, options, exclusive, report)
    enabled_count = _count_enabled(resources, options, report)
    failover = options.get_value("failover")
    failback = options.get_value("failback")
    return GroupDef(
        group.name,
        prefer,
        resources[:enabled_count],
        exclusive,
        reason,
        source,
        SourceLocation("haresources", group.line),
        title=options.title,
        id=options.id,
        excluded=tuple(sorted(set(servers).difference(prefer))) or UNSET,
        hooks=options.hooks,
        takeover_delay_ns=MANUAL_TAKEOVER if failover.word == "manual" else failover.delay_ns,
        failback=failback.word != "manual" if failback.word else None,
        failback_delay_ns=failback.delay_ns,
        checks=options.checks,
        all_fail=AllFail(options.get_value("all_fail").word),
        disabled=resources[enabled_count:],
        stale_data=StaleData(options.get_value("stale_data").word),
        accepts_hidden_files=options.get_value("hidden_files").word == "accept",
        accepts_late_mount=options.get_value("late_mount").word == "accept",
        claims_disks=options.get_value("disk_claim").word != "off",
        accepts_unfenced_disk=options.get_value("unfenced_disk").word == "accept",
        accepts_local_data=options.get_value("local_data").word == "accept",
    )


def _check_non_exclusive(group: GroupLine, options: GroupOptions, report: ProblemReport) -> None:
    """Reject `exclusive: false` for a writable local file system, and warn about storage that may contain one."""
    name = options.title or group.name
    line = options.values["exclusive"].line
    if any(resource.drbd_resource for resource in group.resources):  # `_apply_drbd_rules` rejects it
        return
    if mount := next(filter(is_writable_local_mount, group.resources), None):
        report.error(line, "filesystem-not-exclusive", group=name, resource=mount.name)
    elif storage := next(filter(is_opaque_storage, group.resources), None):
        report.warning(line, "storage-unprotected", resource=storage.name, setting="exclusive: false")


def _apply_drbd_rules(group: GroupDef, options: GroupOptions | None, ha_cf: HaCf, report: ProblemReport) -> GroupDef:
    """Check the settings that depend on whether a group has DRBD, and give a DRBD group manual failback by default."""
    values = options.values if options else {}
    if not any(resource.drbd_resource for resource in (*group.resources, *group.disabled)):
        if "stale_data" in values and not any(map(mounts_drbd_device, group.resources)):
            report.error(values["stale_data"].line, "stale-data-no-drbd", group=group.display_name)
        return group
    if "exclusive" in values and not group.exclusive:
        report.error(values["exclusive"].line, "drbddisk-not-exclusive", group=group.display_name)
    return replace(group, failback=False) if group.failback is None and ha_cf.auto_failback is None else group


def _count_enabled(resources: Sequence[Resource], options: GroupOptions, report: ProblemReport) -> int:
    """Return how many resources precede the first disabled one. Each resource depends on those before it."""
    lines = {entry.resource: entry.line for entry in options.policies if entry.disabled}
    count = next((index for index, resource in enumerate(resources) if resource.name in lines), len(resources))
    if count == 0:
        name = resources[0].name
        report.error(lines[name], "disabled-first", resource=name, group=options.title or options.group)
    return count or len(resources)


def _apply_policies(
    group: GroupLine, options: GroupOptions, is_exclusive: bool, report: ProblemReport
) -> tuple[Resource, ...]:
    """Return the group's resources with their monitoring, timeout and failure settings from hbcore.yaml."""
    resources = {r.name: replace(r, policy=r.get_default_policy(is_exclusive)) for r in group.resources}
    for entry in options.policies:
        resource = resources.get(entry.resource)
        if resource is None:
            suggestion = find_closest(entry.resource, resources) or ""
            report.error(
                entry.line,
                "policy-unknown-resource-near" if suggestion else "policy-unknown-resource",
                resource=entry.resource,
                group=group.name,
                closest=suggestion,
                known=", ".join(resources),
            )
        elif resource.address is not None:
            report.error(entry.line, "policy-on-vip", resource=entry.resource)
        else:
            check = entry.check and replace(entry.check, name=entry.check.name or resource.name)
            policy = entry.policy
            if not entry.has_start_timeout:
                policy = replace(policy, start_ns=resource.policy.start_ns)
            resources[resource.name] = replace(resource, policy=policy, check=check)
            _check_declarations(resources[resource.name], entry.line, report)
            if entry.policy.per_node and (disk := _find_disk_before(group, resource.name)):
                report.warning(entry.line, "per-node-after-disk", resource=resource.name, disk=disk.name)
    return tuple(resources.values())


def _find_disk_before(group: GroupLine, name: str) -> Resource | None:
    """Return the first resource before the named one that is storage for one node at a time."""
    for resource in group.resources:
        if resource.name == name:
            break
        if is_writable_local_mount(resource) or is_opaque_storage(resource):
            return resource
    return None


def _check_declarations(resource: Resource, line: int, report: ProblemReport) -> None:
    """Reject `has_status: false`, `kill_after` and `per_node: true` for the kinds of resource that they do not fit."""
    if not resource.policy.has_status and not resource.may_be_script:
        report.error(line, "has-status-not-script", resource=resource.name)
    if resource.policy.kill_after_ns and (resource.agent != "systemd" or not resource.kind.endswith(".service")):
        report.error(line, "kill-after-not-unit", resource=resource.name)
    if resource.policy.per_node and (resource.drbd_resource or mounts_block_device(resource)):
        report.error(line, "per-node-storage", resource=resource.name)
    elif resource.policy.per_node and is_opaque_storage(resource):
        report.warning(line, "storage-unprotected", resource=resource.name, setting="per_node: true")


def _check_local_node(parsed: ParsedFiles, local_node: str | None, report: ProblemReport) -> None:
    nodes = parsed.ha_cf.nodes
    names = [n.word for n in nodes]
    if local_node is not None and nodes and not parsed.ha_cf_failed and local_node.lower() not in names:
        is_localhost = local_node.lower().partition(".")[0] == "localhost"
        report.error(
            nodes[0].line,
            "hostname-not-set" if is_localhost else "hostname-not-listed",
            node=local_node,
            nodes=", ".join(names),
        )


def _check_ping_nodes(ha: HaCf, report: ProblemReport) -> None:
    peers = {link.target: link.location.line for link in ha.links if link.is_unicast}
    for ping in ha.ping_targets:
        if ping.word in peers:
            report.error(ping.line, "ping-is-peer", value=ping.word, other=peers[ping.word])


def _choose_default_timing(links: Sequence[LinkConfig], group_count: int) -> tuple[Timing, str]:
    """Return the standard timers, lengthened if a serial link is too slow for them, and their display name."""
    times = STANDARD
    name = "standard"
    for link in links:
        if link.media is Media.SERIAL and not serial_timing.can_sustain_lease(times, group_count, link.baud):
            nearest = serial_timing.find_nearest_timing(times, group_count, link.baud)
            times = replace(times, keepalive_ns=nearest.keepalive_ns, deadtime_ns=nearest.deadtime_ns)
            name = f"standard, adjusted for {link.device} at {link.baud} baud"
    return times, name


def _check_serial_speed(links: Sequence[LinkConfig], group_count: int, times: Timing, report: ProblemReport) -> None:
    """Report an error for a serial link that is too slow to carry the heartbeats at the configured timers.

    The link must be fast enough to renew a group owner's lease even if all other links fail. A slower link is worse
    than none, because the peer's heartbeats would arrive intermittently and in one direction only.
    """
    for link in links:
        if link.media is not Media.SERIAL or serial_timing.can_sustain_lease(times, group_count, link.baud):
            continue
        nearest = serial_timing.find_nearest_timing(times, group_count, link.baud)
        min_baud = serial_timing.min_baud(times, group_count)
        report.error(
            link.location.line,
            "serial-slow" if min_baud else "serial-slow-max-baud",
            device=link.device,
            baud=link.baud,
            groups=group_count,
            keepalive=format_config_time(times.keepalive_ns),
            deadtime=format_config_time(times.deadtime_ns),
            min_keepalive=format_config_time(nearest.keepalive_ns),
            min_deadtime=format_config_time(nearest.deadtime_ns),
            min_baud=min_baud,
        )


def _check_group_nodes(
    groups: Sequence[GroupLine], nodes: Sequence[str], witnesses: Sequence[str], report: ProblemReport
) -> None:
    """Check that each group starts with a node that may run it, and has no node name among its resources."""
    for group in groups:
        if group.node not in nodes:
            if group.continued_line and members.suggest_node(group.node, nodes) is None:
                report.error(
                    group.line, "group-missing-backslash", value=group.node, previous_line=group.continued_line
                )
            else:
                members.report_unknown_node(group.node, nodes, group.line, report)
            continue
        if group.node in witnesses:
            resource_nodes = ", ".join(node for node in nodes if node not in witnesses)
            report.error(group.line, "group-witness", node=group.node, nodes=resource_nodes)
        # A node name among the resources suggests two joined lines. The last word cannot be the start of a group.
        for resource, line in zip(group.resources[:-1], group.resource_lines, strict=False):
            if resource.kind.lower() in nodes:
                report.error(line, "resource-is-node", value=resource.kind)
                break


def _check_drbd_nodes(
    groups: Sequence[GroupLine], preferences: Sequence[tuple[str, ...]], servers: Sequence[str], report: ProblemReport
) -> None:
    """Reject a DRBD resource if more than two nodes may run its group: the replication rules know only one peer."""
    for group, prefer in zip(groups, preferences, strict=True):
        nodes = [node for node in servers if node in prefer]
        for resource, line in zip(group.resources, group.resource_lines, strict=True):
            if resource.drbd_resource and len(nodes) > members.MIN_RESOURCE_NODES:
                report.error(line, "drbddisk-node-count", name=resource.drbd_resource, nodes=", ".join(nodes))


def _check_addresses(parsed: ParsedFiles, report: ProblemReport) -> None:
    """Reject a virtual IP address that is used twice, or that is also a ping target or a unicast peer."""
    pings = {p.word: p.line for p in parsed.ha_cf.ping_targets}
    peers = {link.target: link.location.line for link in parsed.ha_cf.links if link.is_unicast}
    line_by_ip: dict[str, int] = {}
    for group in parsed.groups:
        for resource, line in zip(group.resources, group.resource_lines, strict=True):
            if resource.address is None:
                continue
            ip = resource.address.ip
            if ip in line_by_ip:
                report.error(line, "vip-duplicate", ip=ip, other=line_by_ip[ip])
            elif ip in pings:
                report.error(line, "vip-is-ping", ip=ip, other=pings[ip])
            elif ip in peers:
                report.error(line, "vip-is-link", ip=ip, other=peers[ip])
            line_by_ip.setdefault(ip, line)


def _check_block_devices(groups: Sequence[GroupLine], names: Mapping[str, str], report: ProblemReport) -> None:
    """Reject a block device that two groups mount or promote: running them on different nodes would corrupt it."""
    first_use: dict[str, tuple[GroupLine, int]] = {}
    for group in groups:
        for resource, line in zip(group.resources, group.resource_lines, strict=True):
            if resource.drbd_resource:
                other, other_line = first_use.setdefault(format_resource(resource), (group, line))
                if other is not group:
                    owner = names.get(other.name, other.name)
                    report.error(line, "drbddisk-duplicate", name=resource.drbd_resource, owner=owner, other=other_line)
            device, _, fstype = resource.filesystem or ("", "", "")
            path = to_device_path(device)
            if not path.startswith("/dev/") or fstype in CLUSTER_FILE_SYSTEMS:
                continue
            other, other_line = first_use.setdefault(path, (group, line))
            if other is not group:
                report.error(
                    line, "disk-duplicate", device=device, owner=names.get(other.name, other.name), other=other_line
                )


def _check_shared_services(lines: Sequence[GroupLine], groups: Sequence[GroupDef], report: ProblemReport) -> None:
    """Reject a service that two exclusive groups could run on different nodes, and warn about other shared resources.

    If two groups share a node, stopping one of them stops such a resource for both.
    """
    uses: dict[tuple[str, ...], list[tuple[GroupDef, Resource]]] = {}
    by_unit = {f"{one.base_kind}.service": one for group in groups for one in group.resources if one.agent != "ocf"}
    for parsed, group in zip(lines, groups, strict=True):
        line_by_name = {r.name: line for r, line in zip(parsed.resources, parsed.resource_lines, strict=True)}
        for resource in (*group.resources, *group.disabled):
            if resource.address is not None or resource.drbd_resource:
                continue
            earlier = uses.setdefault(resource.service_id, [])
            others = [(other, copy) for other, copy in earlier if other is not group]
            earlier.append((group, resource))
            conflicts = [other for other, copy in others if other.exclusive and not _may_both_run(resource, copy)]
            line = line_by_name[resource.name]
            if group.exclusive and conflicts:
                report.error(line, "service-shared", resource=resource.name, group=group.name, other=conflicts[0].name)
            elif group.exclusive and not others and (units := sorted(resource.package_units & by_unit.keys())):
                report.refuse(line, "service-two-agents", resource=resource.name, other=by_unit[units[0]].name)
            elif others:
                spec = mask_secrets(format_resource(resource))
                report.warning(line, "script-shared", value=spec, group=group.name, other=others[0][0].name)


def _may_both_run(resource: Resource, copy: Resource) -> bool:
    """True if two uses of one resource may be on different nodes. `_check_block_devices` covers file systems."""
    if resource.filesystem is not None or resource.is_notifier or resource.base_kind in exclusivity.NO_SERVICE_AGENTS:
        return True
    return resource.policy.per_node and copy.policy.per_node


def _check_name_collisions(groups: Sequence[GroupLine], report: ProblemReport) -> None:
    """Reject group names with the same CRC-32, which identifies a group in heartbeats (`hbcore.model.heartbeat`)."""
    name_by_digest: dict[int, str] = {}
    for group in groups:
        digest = compute_group_id(group.name)
        if name_by_digest.get(digest, group.name) != group.name:
            report.error(group.line, "group-hash-collision", group=group.name, other=name_by_digest[digest])
        name_by_digest.setdefault(digest, group.name)


def _index_group_options(parsed: ParsedFiles, report: ProblemReport) -> dict[str, GroupOptions]:
    """Return the hbcore.yaml options by group name, and report unknown groups, and duplicate titles and IDs."""
    names = [g.name for g in parsed.groups]
    for options in parsed.yaml.groups:
        if options.group not in names and not parsed.haresources_failed:
            suggestion = find_closest(options.group, names)
            report.error(
                options.line,
                "yaml-group-near" if suggestion else "yaml-group",
                group=options.group,
                closest=suggestion or "",
            )
    group_by_title: dict[str, str] = {name: name for name in names}
    for options in parsed.yaml.groups:
        other = group_by_title.setdefault(options.title, options.group) if options.title else options.group
        if other != options.group:
            report.error(
                options.title_line, "yaml-group-name-duplicate", other=other, group=options.group, title=options.title
            )
    with_id = {options.group: options for options in parsed.yaml.groups if options.id}
    group_by_id = {name: name for name in names if name not in with_id}
    for name, options in with_id.items():
        if (other := group_by_id.setdefault(options.id, name)) != name:
            report.error(options.line, "yaml-group-id-duplicate", other=other, group=name, id=options.id)
    return {options.group: options for options in parsed.yaml.groups}


def _apply_guard_modes(
    groups: tuple[GroupDef, ...], parsed: ParsedFiles, options_by_group: dict[str, GroupOptions], report: ProblemReport
) -> tuple[GroupDef, ...]:
    """Return the groups with their effective `guard` setting: their own in hbcore.yaml, or else the global one.

    The guard is a set of nftables rules that block a group's addresses once the owner's lease on the group expires. It
    applies only to non-exclusive groups with addresses. For any other group, `required` becomes `auto`. An error is
    reported if such a group itself sets `required`, or if `required` is set globally and the guard applies to no group.
    """
    default_mode = parsed.yaml.guard or GuardMode.AUTO
    already_reported = parsed.haresources_failed or not groups
    if default_mode is GuardMode.REQUIRED and not already_reported and not any(g.can_be_gated for g in groups):
        report.error(parsed.yaml.guard_line, "guard-no-vips")
    result = []
    for group in groups:
        own = options_by_group.get(group.name, GroupOptions(group.name)).get_value("guard")
        mode = GuardMode(own.word or default_mode)
        if mode is GuardMode.REQUIRED and not group.can_be_gated:
            if own.line:
                report.error(
                    own.line,
                    "guard-exclusive-group" if group.exclusive else "guard-no-address",
                    group=group.name,
                )
            mode = GuardMode.AUTO
        result.append(replace(group, guard=mode))
    return tuple(result)
