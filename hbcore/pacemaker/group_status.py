"""Build the status and the alarms of each top-level primitive, group, clone or bundle in crm_mon's output.

A clone or bundle consists of instances, each with one or more resources. Their names are NAME@NODE. An instance that is
missing is listed too: under the node that lacks it or, if it could run on one of several, as NAME@NUMBER.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from xml.etree.ElementTree import Element

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.alarms import make_alarm
from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import (
    Alarm,
    CloneInstance,
    GroupState,
    GroupStatus,
    MonitorGap,
    Protection,
    ResourceStatus,
)
from hbcore.config.parsers.haresources import ADDRESS_KINDS, is_secret
from hbcore.messages.coded_text import coded
from hbcore.pacemaker.cib import meta, node_limits
from hbcore.pacemaker.cib.attributes import parse_score
from hbcore.pacemaker.cib.constraints import MOVE_ID_PREFIX, LocationConstraint, is_promoted_role, is_true
from hbcore.pacemaker.cib.parameters import ParameterIndex
from hbcore.pacemaker.history import OperationRecord, parse_int
from hbcore.pacemaker.snapshot import PacemakerSnapshot
from hbcore.pacemaker.stop_reasons import (
    StopCauses,
    collect_stop_causes,
    explain_stopped,
    explain_unpromoted,
    list_withheld_nodes,
    strip_clone_suffix,
)
from hbcore.redact import mask_secrets

STONITH_PREFIX = "stonith:"
MAX_DETAIL_CHARS = 200
INFINITY = 1_000_000  # Pacemaker's INFINITY; a single fatal failure sets the fail count to it
UNPROMOTED_ROLES = ("unpromoted", "slave")  # Pacemaker 2.1 renamed the roles
ADDRESS_PARAMETERS = ("ip", "ipv6addr")
# The stock agents' parameters that tell one resource from another of its kind, the most telling first.
DETAIL_PARAMETERS = (
    *("pcmk_host_list", "pcmk_host_map", *ADDRESS_PARAMETERS, "device", "directory", "drbd_resource", "vgname"),
    *("volgrpname", "pool", "iqn", "target_iqn", "SID", "InstanceName", "pgdata", "datadir", "configfile", "config"),
    *("host_list", "interface", "name", "image"),
)
STATE_PRECEDENCE: tuple[GroupState, ...] = ("blocked", "failed", "stopping", "starting")
PENDING_STATES: Mapping[str, GroupState] = {  # by the role that crm_mon shows during an operation
    "starting": "starting",
    "promoting": "starting",
    "migrating": "starting",
    "stopping": "stopping",
    "demoting": "stopping",
}


class ResourceContext(Struct, frozen=True):
    """Lookup tables for building the status of resources. Unless noted, the mappings are keyed by resource name."""

    at: float
    operations: Mapping[str, list[OperationRecord]]
    causes: StopCauses
    definitions: Mapping[str, Element]  # from the CIB
    parameters: ParameterIndex
    configured_operations: Mapping[str, list[Element]]
    fail_counts: Mapping[str, dict[str, int]]  # resource -> node -> count
    node_flags: Mapping[str, frozenset[str]]  # by node
    node_attributes: Mapping[str, Mapping[str, str]]  # by node
    clone_hosts: Sequence[str]  # all nodes except those that are the containers of bundles
    silent_nodes: frozenset[str]
    failed: frozenset[str]  # the resources that have not been recovered yet
    limits: Mapping[str, Sequence[str]]  # the only nodes that may run a group


def collect_context(snapshot: PacemakerSnapshot, operations: Sequence[OperationRecord], at: float) -> ResourceContext:
    by_resource: dict[str, list[OperationRecord]] = {}
    for record in operations:
        by_resource.setdefault(strip_clone_suffix(record.resource), []).append(record)
    flags = snapshot.list_node_flags()
    bundled = snapshot.mon.iterfind("resources/bundle/replica/resource")
    containers = {resource.get("id") for resource in bundled}
    definitions = meta.index_resources(snapshot.cib)
    return ResourceContext(
        at,
        by_resource,
        collect_stop_causes(snapshot, operations, at),
        definitions,
        ParameterIndex(snapshot.cib),
        meta.index_operations(definitions),
        _parse_fail_counts(snapshot.mon),
        flags,
        snapshot.list_node_attributes(),
        [node for node in flags if node not in containers],
        snapshot.list_silent_nodes(),
        frozenset(item.get("id", "") for item in snapshot.mon.iterfind("resources//resource[@failed='true']")),
        node_limits.map_limits(snapshot.cib),
    )


def build_group(item: Element, context: ResourceContext) -> tuple[GroupStatus, list[Alarm]]:
    """Return the status and the alarms of one child of crm_mon's `resources` element."""
    name = item.get("id", "")
    elements = list(item.iter("resource"))
    group = GroupStatus(
        name=name,
        state="stopped",
        node=None,
        kind=_classify_group(item),
        prefer=[],
        excluded_nodes=[node for node in context.clone_hosts if node not in context.limits.get(name, [node])],
        protection=Protection(level="full", gaps=[]),
        reasons=[],
        resources=[],
        target_state="stopped" if elements and all(map(_is_disabled, elements)) else "started",
        failback="",
    )
    alarms: list[Alarm] = []
    if item.tag in ("clone", "bundle"):
        is_enabled = group.target_state == "started"
        group = _add_instances(group, item, context)
        group, alarms = _assess_instances(group, item, context, is_enabled=is_enabled)
    else:
        group = _add_members(group, item, context)
    if item.get("orphaned") == "true" and group.state == "started":
        orphaned = make_message("pcmk-why-orphan", name=name)
        group = replace(group, reasons=[orphaned], failover_blocker=orphaned)
    elif _is_unmanaged(item, context) and not any(resource.state == "blocked" for resource in group.resources):
        repair = _advise_on_unmanaged(name, context)
        blocker = make_message("failover-unmanaged", group=name, repair=repair) if group.state == "started" else None
        reason = make_message("pcmk-group-unmanaged", repair=repair)
        group = replace(group, reasons=[reason, *group.reasons], failover_blocker=blocker)
    if group.is_down and group.state != "blocked":
        names = [*dict.fromkeys(map(get_resource_id, group.resources)), name]
        standbys = [
            node for node, flags in context.node_flags.items() if "standby" in flags and "standby_onfail" not in flags
        ]
        group = replace(group, withheld_nodes=list_withheld_nodes(context.causes, names, standbys))
    alarms += _check_monitors(group, context)
    return replace(group, since=max((entry.since or 0.0 for entry in group.resources), default=0.0) or None), alarms


def get_resource_id(resource: ResourceStatus) -> str:
    """Return the ID of a resource in the CIB: `db` for the clone instance `db@node1`."""
    return resource.name.partition("@")[0]


def get_worst_state(group: GroupStatus) -> GroupState:
    """Return the group's state or, for a clone that is started, that of an instance that has failed or is changing."""
    if group.state != "started" or not group.placements:
        return group.state
    return _combine_states([member for member in group.resources if member.node], "started")


def _check_monitors(group: GroupStatus, context: ResourceContext) -> Iterator[Alarm]:
    """Yield an alarm for the running resources whose monitor is disabled, and one for those that lack it."""
    for gap in ("disabled", "missing"):
        names = dict.fromkeys(get_resource_id(item) for item in group.resources if item.monitor == gap)
        if unmonitored := [name for name in names if not meta.is_probe_only(context.configured_operations[name])]:
            text = coded(f"pcmk-alarm-monitor-{gap}", resources=", ".join(unmonitored), group=group.name)
            yield make_alarm(f"pcmk-monitor-{gap}", text, context.at, group.name)


def _classify_group(item: Element) -> str:
    if item.get("resource_agent", "").startswith(STONITH_PREFIX):
        return "fencing"
    return "promotable" if item.get("multi_state") == "true" else item.tag


def _is_disabled(resource: Element) -> bool:
    return resource.get("target_role", "").lower() == "stopped"


def _is_unmanaged(item: Element, context: ResourceContext) -> bool:
    """True if the item is unmanaged, or one of its members is for another reason than its node's maintenance."""
    return item.get("managed") == "false" or any(
        member.get("managed") == "false"
        and member.get("orphaned") != "true"
        and "maintenance" not in context.node_flags.get(_get_node(member) or "", ())
        for member in item.iter("resource")
    )


def _advise_on_unmanaged(group: str, context: ResourceContext) -> str:
    """Return the step that puts an unmanaged group under Pacemaker's control again."""
    members = list(context.definitions.get(group, Element("none")).iter())
    # A maintenance comes first, because the TUI offers to end one unless the step is to manage the group.
    if any(is_true(meta.read_attribute(item, "maintenance") or "") for item in members):
        return coded("pcmk-repair-group-maintenance", group=group)
    if any(item.get("id") in context.causes.unmanaged for item in members):
        return coded("pcmk-repair-manage", group=group)
    blocker = context.causes.cluster_blocker
    is_cluster_wide = blocker is not None and blocker.code == "pcmk-why-maintenance"
    return coded("remedy-pcmk-why-maintenance" if is_cluster_wide else "pcmk-repair-inherited")


def _is_lost(node: str, context: ResourceContext) -> bool:
    """True if the node is unreachable and not fenced yet. crm_mon still lists its resources as started."""
    flags = context.node_flags.get(node, frozenset())
    return node in context.silent_nodes or ("unclean" in flags and "online" not in flags)


def _explain_loss(node: str, context: ResourceContext) -> Message:
    return make_message("pcmk-node-silent" if node in context.silent_nodes else "pcmk-why-unclean", node=node)


def _combine_states(members: Sequence[ResourceStatus], default: GroupState) -> GroupState:
    states = {member.state for member in members}
    return next((state for state in STATE_PRECEDENCE if state in states), default)


# -- Groups and primitives ---------------------------------------------------------------------------------------------


def _add_members(group: GroupStatus, item: Element, context: ResourceContext) -> GroupStatus:
    """Complete the status of a group or a standalone primitive. It is started if all enabled members are."""
    members = _build_members(item, [], context)
    if group.target_state == "stopped":
        members = [replace(member, disabled=False) for member in members]
    is_started = {member.state for member in members if not member.disabled} == {"started"}
    nodes = list(dict.fromkeys(member.node for member in members if member.node))
    first_stopped = next((member for member in members if not member.node and member.reasons), None)
    state = _combine_states([m for m in members if m.node or not m.disabled], "started" if is_started else "stopped")
    reasons = first_stopped.reasons[:1] if first_stopped is not None else []
    if state == "started" and (lost := [node for node in nodes if _is_lost(node, context)]):
        state = "unknown"
        reasons = [_explain_loss(lost[0], context)]
        members = [replace(member, state="unknown") if member.node in lost else member for member in members]
    return replace(
        group,
        state=state,
        node=nodes[0] if len(nodes) == 1 else None,
        prefer=_list_preferred_nodes(context.causes.locations.get(group.name, ())),
        reasons=reasons,
        resources=[replace(member, reasons=[]) if member is first_stopped else member for member in members],
    )


def _build_members(item: Element, parents: list[str], context: ResourceContext, host: str = "") -> list[ResourceStatus]:
    """Build the status of the resources in a group, in one instance, or of a single one.

    The members of a group start in order, so those after a stopped one wait for it, and those after a disabled one are
    disabled too. `host` is the node of the instance, if any.
    """
    is_group = item.tag == "group"
    parents = [strip_clone_suffix(item.get("id", "")), *parents] if is_group else parents
    members: list[ResourceStatus] = []
    predecessor = ""
    is_disabled = False
    for element in item.iter("resource"):
        if item.tag == "replica":
            predecessor = _find_bundle_predecessor(item, element, context)
        member = _build_resource(element, parents, context, host, predecessor)
        is_disabled = _is_disabled(element) or (is_group and is_disabled)
        members.append(replace(member, disabled=is_disabled and not member.node))
        if is_group and not member.node:
            predecessor = predecessor or member.name
    return members


def _find_bundle_predecessor(replica: Element, member: Element, context: ResourceContext) -> str:
    """Return the first stopped resource of a bundle's replica that must start before `member`, or "".

    The order is the address, the container, the connection to it, and last the resource inside, which alone is in the
    CIB. crm_mon lists that one second.
    """
    ordered = sorted(replica, key=lambda item: strip_clone_suffix(item.get("id", "")) in context.definitions)
    return next((item.get("id", "") for item in ordered[: ordered.index(member)] if not _get_node(item)), "")


def _list_preferred_nodes(locations: Sequence[LocationConstraint]) -> list[str]:
    preferences = [
        location
        for location in locations
        if location.score > 0
        and not location.id.startswith(MOVE_ID_PREFIX)
        and not (location.promoted or location.conditional)
    ]
    return list(dict.fromkeys(item.node for item in sorted(preferences, key=lambda item: -item.score)))


# -- Clones and bundles ------------------------------------------------------------------------------------------------


def _add_instances(group: GroupStatus, item: Element, context: ResourceContext) -> GroupStatus:
    """Add the instances to the status of a clone or bundle. It is started if at least one of them serves clients."""
    promoted_max = _read_promoted_max(group, context)
    placements: list[CloneInstance] = []
    resources: list[ResourceStatus] = []
    instances = [child for child in item if child.tag in ("resource", "group", "replica")]
    for instance in sorted(instances, key=_get_host):
        if host := _get_host(instance):
            members = _build_members(instance, [group.name], context, host)
            placement = _build_placement(instance, host, members, context, is_promotable=promoted_max is not None)
            placements.append(placement)
            resources += [_add_role(member, placement) for member in _add_suffix(members, host)]
    active = [member for member in resources if member.node]
    hosts = [placement.node for placement in placements]
    wanted, missing = _list_missing(item, instances, hosts, _list_clone_hosts(group, context))
    for instance, host, suffix in missing:
        resources += _add_suffix(_build_members(instance, [group.name], context, host), suffix)
    resources = list(_number_duplicates(resources))
    if group.target_state == "stopped":
        resources = [replace(member, disabled=False) for member in resources]
    started = [placement for placement in placements if placement.state == "started"]
    is_serving = any(placement.role == "promoted" or not promoted_max for placement in started)
    if is_serving and group.target_state == "started":
        state: GroupState = "started"
    else:
        state = _combine_states(active or resources, "started" if started else "stopped")
    nodes = {placement.node for placement in _list_serving(placements)}
    return replace(
        group,
        state=state,
        node=nodes.pop() if len(nodes) == 1 else None,
        placements=placements,
        instances=wanted,
        promoted_max=promoted_max or 0,
        resources=resources,
        target_state=group.target_state if wanted else "stopped",
    )


def _list_serving(placements: Sequence[CloneInstance]) -> Sequence[CloneInstance]:
    """Return the promoted instances or, if there are none, all of them."""
    return [placement for placement in placements if placement.role == "promoted"] or placements


def _assess_instances(
    group: GroupStatus, item: Element, context: ResourceContext, *, is_enabled: bool
) -> tuple[GroupStatus, list[Alarm]]:
    """Add the reasons to the status of a clone or bundle, and return it with its alarms.

    It is blocked if it should have a primary and has none.
    """
    serving = _list_serving(group.placements)
    if serving and all(placement.state == "unknown" and _is_lost(placement.node, context) for placement in serving):
        return replace(group, state="unknown", reasons=[_explain_loss(serving[0].node, context)]), []
    running = sum(placement.state == "started" for placement in group.placements)
    reasons = [member.reasons[0] for member in group.resources if not member.node and member.reasons]
    if not running:
        return replace(group, reasons=[_explain_no_instance(group, context, reasons)] if reasons else []), []
    if not is_enabled or group.state != "started":
        return group, []
    alarms = []
    failed = [member for member in group.resources if member.node and member.state in ("failed", "blocked")]
    orphans = {_get_host(instance) for instance in item if _is_orphaned(instance)}  # they are about to be stopped
    lasting = sum(placement.state == "started" and placement.node not in orphans for placement in group.placements)
    if failed or lasting < _count_expected_instances(group, item, context):
        reasons = [member.reasons[0] for member in failed if member.reasons] + reasons
        reason = reasons[0].coded if reasons else ""
        text = coded("pcmk-alarm-instances", group=group.name, running=lasting, wanted=group.instances, reason=reason)
        alarms.append(make_alarm("pcmk-instances", text, context.at, group.name))
    if (alarm := _check_primaries(group, item, context)) is not None:
        alarms.append(alarm)
        state: GroupState = "blocked" if alarm.severity == "critical" else "started"
        group = replace(group, state=state, reasons=[Message(code=alarm.code, text=alarm.coded)])
    return group, alarms


def _count_expected_instances(group: GroupStatus, item: Element, context: ResourceContext) -> int:
    """Return the number of instances below which an alarm is raised."""
    if item.get("unique") == "true":
        return group.instances
    # A node that is offline, in standby or in maintenance is reported itself, so its instance needs no alarm.
    node_flags = [context.node_flags[node] for node in _list_clone_hosts(group, context)]
    usable = sum("online" in flags and flags.isdisjoint(("standby", "maintenance")) for flags in node_flags)
    return min(group.instances, usable)


def _list_clone_hosts(group: GroupStatus, context: ResourceContext) -> list[str]:
    return [node for node in context.clone_hosts if node not in group.excluded_nodes]


def _explain_no_instance(group: GroupStatus, context: ResourceContext, reasons: Sequence[Message]) -> Message:
    """Return why a clone runs nowhere. `reasons` are those of its stopped resources, which are each for one node."""
    if group.placements or group.kind == "bundle" or group.target_state == "stopped":
        return reasons[0]
    names = [*dict.fromkeys(map(get_resource_id, group.resources)), group.name]
    return explain_stopped(context.causes, names)


def _get_node(resource: Element) -> str | None:
    return next((node.get("name", "") for node in resource.iterfind("node")), None)


def _get_host(instance: Element) -> str:
    """Return the node of an instance, or "" if none of its resources is active.

    In a bundle, that is the container's node. The resource inside it runs on a guest node, which has the name of the
    replica's connection resource.
    """
    guests = {member.get("id") for member in instance} if instance.tag == "replica" else set()
    return next((name for node in instance.iter("node") if (name := node.get("name", "")) not in guests), "")


def _is_orphaned(instance: Element) -> bool:
    return any(member.get("orphaned") == "true" for member in instance.iter("resource"))


def _list_missing(
    item: Element, instances: Sequence[Element], hosts: Sequence[str], allowed: Sequence[str]
) -> tuple[int, list[tuple[Element, str, str]]]:
    """Return the number of instances that should run, and each missing one with its node, if known, and name suffix.

    crm_mon lists clone-max instances, but a node runs only one instance of an anonymous clone.
    """
    configured = [child for child in instances if not _is_orphaned(child)]
    stopped = [instance for instance in configured if not _get_host(instance)]
    if item.tag == "bundle" or item.get("unique") == "true":
        return len(configured), [(instance, "", str(instances.index(instance))) for instance in stopped]
    wanted = min(len(configured), len(allowed))
    free = [node for node in allowed if node not in hosts]
    stopped = stopped[: max(0, wanted - len(hosts))]
    if len(stopped) >= len(free):
        return wanted, [(instance, node, node) for instance, node in zip(stopped, free, strict=False)]
    return wanted, [(instance, "", str(number)) for number, instance in enumerate(stopped, len(hosts))]


def _add_suffix(members: Sequence[ResourceStatus], suffix: str) -> list[ResourceStatus]:
    return [replace(member, name=f"{member.name}@{suffix}") for member in members]


def _number_duplicates(resources: Sequence[ResourceStatus]) -> Iterator[ResourceStatus]:
    """Make the names unique. A node may run several instances of a globally unique clone."""
    seen: Counter[str] = Counter()
    for resource in resources:
        seen[resource.name] += 1
        yield resource if seen[resource.name] == 1 else replace(resource, name=f"{resource.name}@{seen[resource.name]}")


def _build_placement(
    instance: Element, host: str, members: Sequence[ResourceStatus], context: ResourceContext, *, is_promotable: bool
) -> CloneInstance:
    elements = list(instance.iter("resource"))
    is_complete = all(member.state == "started" or member.disabled for member in members)
    state = _combine_states([member for member in members if member.node], "started" if is_complete else "stopped")
    if state == "started" and _is_lost(host, context):
        state = "unknown"
    if not is_promotable:
        return CloneInstance(node=host, state=state)
    # In a cloned group, all members must be promoted. In a bundle, only the resource in the container can be.
    promoted = [is_promoted_role(element.get("role", "")) for element in elements if _get_node(element)]
    is_promoted = any(promoted) if instance.tag == "replica" else all(promoted)
    scores = [score for element in elements if (score := _read_promotion_score(element, host, context)) is not None]
    return CloneInstance(
        node=host,
        role="promoted" if is_promoted else "unpromoted",
        state=state,
        promotion_score=sum(scores) if scores else None,
    )


def _read_promotion_score(resource: Element, host: str, context: ResourceContext) -> int | None:
    """Return the score that the agent has set with `crm_attribute --promotion`, or None."""
    name = resource.get("id", "")
    for node in (_get_node(resource) or host, host):
        for key in (f"master-{name}", f"master-{strip_clone_suffix(name)}"):
            if (value := context.node_attributes.get(node, {}).get(key)) is not None:
                return int(max(-INFINITY, min(INFINITY, parse_score(value))))
    return None


def _add_role(member: ResourceStatus, placement: CloneInstance) -> ResourceStatus:
    if not placement.role or not member.node:
        return member
    score = placement.promotion_score
    return replace(member, detail=coded(f"pcmk-role-{placement.role}", score="-" if score is None else score))


def _read_promoted_max(group: GroupStatus, context: ResourceContext) -> int | None:
    """Return how many instances may be promoted, or None if the clone or bundle is not promotable."""
    definition = context.definitions.get(group.name, Element("none"))
    if group.kind == "promotable":
        return max(0, parse_int(meta.read_attribute(definition, "promoted-max", "master-max") or "1"))
    values = (item.get(key) for item in definition for key in ("promoted-max", "masters") if group.kind == "bundle")
    return max(map(parse_int, values), default=0) or None


def _check_primaries(group: GroupStatus, item: Element, context: ResourceContext) -> Alarm | None:
    """Return an alarm if fewer instances are promoted than could be. It is critical if there is no primary at all."""
    started = [placement for placement in group.placements if placement.state == "started"]
    count = sum(placement.role == "promoted" for placement in started)
    wanted = min(group.promoted_max, len(started))
    if count >= wanted:
        return None
    if any(element.get("target_role", "").lower() in UNPROMOTED_ROLES for element in item.iter("resource")):
        text = coded("pcmk-alarm-demoted", group=group.name)
        return make_alarm("pcmk-demoted", text, context.at, group.name)
    names = [
        group.name,
        *dict.fromkeys(
            strip_clone_suffix(part.get("id", ""))
            for part in item.iterfind(".//*[@id]")
            if part.tag in ("group", "resource")
        ),
    ]
    scores = {placement.node: placement.promotion_score for placement in started if placement.role != "promoted"}
    reason = explain_unpromoted(context.causes, names, scores).coded
    if count:
        text = coded("pcmk-alarm-few-primaries", group=group.name, count=count, wanted=wanted, reason=reason)
        return make_alarm("pcmk-few-primaries", text, context.at, group.name)
    text = coded("pcmk-alarm-no-primary", group=group.name, reason=reason)
    return make_alarm("pcmk-no-primary", text, context.at, group.name)


# -- Resources ---------------------------------------------------------------------------------------------------------


def _build_resource(
    item: Element, parents: list[str], context: ResourceContext, host: str, predecessor: str
) -> ResourceStatus:
    """Build the status of one resource.

    Args:
        item: crm_mon's element.
        parents: The enclosing group, clone or bundle, outermost last.
        context: The lookup tables.
        host: The node of the clone instance that it belongs to, or "".
        predecessor: An earlier member of its group that is not running, or "".
    """
    name = strip_clone_suffix(item.get("id", ""))
    nodes = [node.get("name", "") for node in item.iterfind("node")]
    node = nodes[0] if nodes else None
    scope = node or host or None  # None for the history of all nodes
    fail_count = sum(count for failed, count in context.fail_counts.get(name, {}).items() if scope in (None, failed))
    operations = [op for op in context.operations.get(name, ()) if scope in (None, op.node)]
    last_failure = next((op for op in reversed(operations) if op.outcome == "failed"), None)
    state = _derive_state(item, bool(nodes), fail_count)
    if len(nodes) > 1 and state == "started":
        state = "failed"

    reasons = []
    if len(nodes) > 1:
        reasons.append(make_message("pcmk-why-multiple-active", nodes=", ".join(nodes)))
    elif item.get("orphaned") == "true":
        reasons.append(make_message("pcmk-why-orphan", name=name))
    elif state == "blocked":
        reasons.append(make_message("pcmk-why-blocked", name=name, reason=last_failure.reason if last_failure else "-"))
    elif "unclean" in context.node_flags.get(node or "", ()):
        reasons.append(make_message("pcmk-why-unclean", node=node))
    elif node is None and state != "starting":
        waits_for = predecessor if state == "stopped" else ""
        reasons.append(_explain_inactive(item, [name, *parents], waits_for, host, context))
    elif last_failure is not None:
        code = "pcmk-failed-before" if state == "started" else "pcmk-op-failed"
        reasons.append(make_message(code, task=last_failure.task, node=last_failure.node, reason=last_failure.reason))

    primitive = context.definitions.get(name)
    monitor = _classify_monitor(item, primitive, context) if state == "started" else ""
    if monitor:
        reasons.append(make_message(f"pcmk-monitor-{monitor}"))
    agent = item.get("resource_agent", "")
    parameters = context.parameters.read(primitive, context.node_attributes.get(scope or "", {}), context.at)
    return ResourceStatus(
        name=name,
        agent=agent,
        state=state,
        node=node,
        failcount=fail_count,
        detail=_format_detail(parameters),
        address=_get_address(agent, parameters),
        since=max((op.at for op in operations), default=None),
        reasons=reasons,
        monitor=monitor,
    )


def _explain_inactive(
    item: Element, names: Sequence[str], predecessor: str, host: str, context: ResourceContext
) -> Message:
    """Return why a resource is active nowhere. `names` has the resource, followed by its parents."""
    if _is_disabled(item) and context.causes.stopped.isdisjoint(names):
        return make_message("pcmk-why-stopped-indirectly", name=names[0])
    return explain_stopped(context.causes, names, predecessor, host)


def _classify_monitor(item: Element, primitive: Element | None, context: ResourceContext) -> MonitorGap:
    """Return `ResourceStatus.monitor` for a running resource. Pacemaker monitors a bundle's own resources itself."""
    if primitive is None:
        return ""
    operations = context.configured_operations[primitive.attrib["id"]]
    monitors = meta.list_monitors(operations, item.get("role", ""))
    if not all(map(meta.is_enabled, monitors)):
        return "disabled"
    return "" if monitors or item.get("resource_agent", "").startswith(STONITH_PREFIX) else "missing"


def _derive_state(item: Element, running: bool, fail_count: int) -> GroupState:
    if item.get("blocked") == "true":
        return "blocked"
    if pending := PENDING_STATES.get(item.get("role", "").lower()):
        return pending
    if item.get("failed") == "true":
        return "failed"
    if running:
        return "started"
    return "failed" if fail_count else "stopped"


def _format_detail(parameters: Mapping[str, str]) -> str:
    """Return the value that best identifies a resource, with embedded passwords masked; "" if none is known to."""
    public = {name: value for name, value in parameters.items() if value and not is_secret(f"{name}=")}
    sole = "".join(f"{name}={value}" for name, value in public.items()) if len(public) == 1 else ""
    return mask_secrets(next((public[name] for name in DETAIL_PARAMETERS if name in public), sole))[:MAX_DETAIL_CHARS]


def _get_address(agent: str, parameters: Mapping[str, str]) -> str:
    """Return `ResourceStatus.address`. Other agents have an `ip` too, such as those of fence devices."""
    if agent.rpartition(":")[2] not in ADDRESS_KINDS:
        return ""
    return next(filter(None, map(parameters.get, ADDRESS_PARAMETERS)), "").partition("/")[0][:MAX_DETAIL_CHARS]


def _parse_fail_counts(mon: Element) -> dict[str, dict[str, int]]:
    """Return the fail counts by resource and node. INFINITY counts as one failure."""
    counts: dict[str, dict[str, int]] = {}
    for node in mon.iterfind("node_history/node"):
        for entry in node.iterfind("resource_history[@fail-count]"):
            count = parse_score(entry.get("fail-count", ""))
            counts.setdefault(strip_clone_suffix(entry.get("id", "")), {})[node.get("name", "")] = (
                int(count) if count < INFINITY else 1
            )
    return counts
