"""Combine the keepalived settings of all nodes into the plan of one cluster.

hbcored has no priorities. They are evaluated here, once: they give each group's order of nodes, and decide whether a
weighted check can move the group at all. A check that cannot is not enabled, because that would change the behavior.
"""

from __future__ import annotations

import math
import re
import shlex
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import permutations

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin.keepalived.routes import Route
from hbcore.admin.keepalived.syntax import ImportReport
from hbcore.admin.keepalived.virtual_servers import VirtualService
from hbcore.admin.keepalived.vrrp import OWNER_PRIORITY, FailoverUnit, Instance, Tracker, make_link_check
from hbcore.model.config import MS, SECOND, Address, AllFail, CheckDef, CheckKind, Hook, HookEvent, SourceLocation
from hbcore.model.timing import STANDARD

# The keyword that runs on each event, and the state that the generic `notify` script is given.
NOTIFY_STATES = {
    HookEvent.ACTIVE: ("notify_master", "MASTER"),
    HookEvent.STANDBY: ("notify_backup", "BACKUP"),
    HookEvent.FAULT: ("notify_fault", "FAULT"),
    HookEvent.STOP: ("notify_stop", "STOP"),
}
MAX_SKEW_FACTOR = 4 / 3  # priorities alone vary the detection time between three and four advertisement intervals
MAX_NAME_CHARS = 28  # leaves room for a number that makes the name unique


class NodeSetup(Struct, frozen=True):
    """What keepalived does on one node. `location` is its file."""

    node: str
    location: SourceLocation
    units: tuple[FailoverUnit, ...]
    services: tuple[VirtualService, ...]
    alert_urls: tuple[str, ...]


class PlannedCheck(Struct, frozen=True):
    """A check of a group.

    Attributes:
        enabled: Its result can move the group. Otherwise it is written as a comment.
        runs: keepalived runs it, even if the result has no effect.
    """

    check: CheckDef
    enabled: bool
    runs: bool
    location: SourceLocation


class PlannedGroup(Struct, frozen=True):
    """A resource group. `prefer` lists all nodes, best first, and `failback_delay_s` is None for manual failback."""

    title: str
    location: SourceLocation
    prefer: tuple[str, ...]
    addresses: tuple[Address, ...]
    routes: tuple[Route, ...]
    checks: tuple[PlannedCheck, ...]
    all_fail: AllFail
    failback_delay_s: float | None
    hooks: tuple[tuple[Hook, SourceLocation], ...]
    services: tuple[VirtualService, ...] = ()


class PlannedLink(Struct, frozen=True):
    """A heartbeat link. `addresses` holds those of all nodes for unicast, and is empty for multicast."""

    device: str
    addresses: tuple[str, ...]
    is_ipv6: bool


class ClusterPlan(Struct, frozen=True):
    """The settings of the new cluster."""

    nodes: tuple[str, ...]
    links: tuple[PlannedLink, ...]
    groups: tuple[PlannedGroup, ...]
    deadtime_ns: int
    alert_urls: tuple[str, ...]


UnitByNode = Mapping[str, FailoverUnit]


def build_plan(setups: Sequence[NodeSetup], report: ImportReport) -> ClusterPlan:
    """Return the plan for these nodes. It is usable only if no error has been reported."""
    first = setups[0]
    nodes = tuple(setup.node for setup in setups)
    for setup in setups:
        if not setup.units:
            report.error(setup.location, "import-no-instance")
    if len(nodes) > 2:
        report.warning(first.location, "import-majority", count=len(nodes), majority=len(nodes) // 2 + 1)
    matched = list(_match_units(setups, report))
    titles: dict[object, str] = {}
    check_names: dict[object, str] = {}
    groups = [_plan_group(units, titles, check_names, report) for units in matched]
    _report_stopped_scripts(groups, report)
    return ClusterPlan(
        nodes,
        _plan_links(matched, report),
        _assign_services(groups, setups, report),
        _plan_deadtime(matched, groups, report),
        tuple(dict.fromkeys(url for setup in setups for url in setup.alert_urls)),
    )


def _identify(instance: Instance) -> object:
    """Return what identifies an instance across nodes, whose files may name it differently."""
    return frozenset(address.ip for address in instance.addresses) or instance.router_id or instance.name


def _match_units(setups: Sequence[NodeSetup], report: ImportReport) -> Iterator[UnitByNode]:
    """Yield each failover unit as every node defines it, with its instances in the same order on all nodes."""
    units_by_key: dict[object, dict[str, FailoverUnit]] = {}
    for setup in setups:
        for unit in setup.units:
            units = units_by_key.setdefault(frozenset(map(_identify, unit.instances)), {})
            if other := units.get(setup.node):
                report.error(unit.location, "import-same-addresses", name=unit.name, other=other.name)
                continue
            order = list(map(_identify, next(iter(units.values()), unit).instances))
            instances = sorted(unit.instances, key=lambda instance: order.index(_identify(instance)))
            units[setup.node] = replace(unit, instances=tuple(instances))
    for units in units_by_key.values():
        unit = next(iter(units.values()))
        if missing := [setup.node for setup in setups if setup.node not in units]:
            report.error(unit.location, "import-unit-missing", name=unit.name, nodes=", ".join(missing))
        else:
            yield units


def _allocate_name(wanted: str, key: object, names: dict[object, str]) -> str:
    """Return the name of `key` in `names`. A new one is derived from `wanted`, unique, and valid in hbcore.yaml."""
    if key not in names:
        base = re.sub(r"[^A-Za-z0-9_.-]", "_", wanted)
        base = (base if base[:1].isalpha() else f"vrrp{base}")[:MAX_NAME_CHARS]
        candidates = (base, *(f"{base}-{number}" for number in range(2, len(names) + 3)))
        names[key] = next(name for name in candidates if name not in names.values())
    return names[key]


# -- Priorities --------------------------------------------------------------------------------------------------------


def compute_priority(instance: Instance, failing: Sequence[Tracker] = ()) -> int:
    """Return an instance's effective priority while the weighted checks in `failing` fail and the others pass."""
    if instance.priority == OWNER_PRIORITY:
        return OWNER_PRIORITY
    passing = sum(max(tracker.weight, 0) for tracker in instance.trackers if not tracker.dropped)
    priority = instance.priority + passing - sum(abs(tracker.weight) for tracker in failing)
    return max(1, min(OWNER_PRIORITY - 1, priority))


def _rank_nodes(units: UnitByNode, report: ImportReport) -> tuple[str, ...]:
    """Return the nodes by their priority while all checks pass, best first."""

    def rank(index: int) -> tuple[str, ...]:
        instances = {node: unit.instances[index] for node, unit in units.items()}
        keys = {node: (compute_priority(one), one.priority, one.starts_as_master) for node, one in instances.items()}
        return tuple(sorted(keys, key=keys.__getitem__, reverse=True))

    ranking = rank(0)
    best, second = (units[node] for node in ranking[:2])
    if compute_priority(best.instances[0]) == compute_priority(second.instances[0]):
        report.warning(best.location, "import-tie", name=best.name, node=ranking[0], other=ranking[1])
    if any(rank(index)[0] != ranking[0] for index in range(1, len(best.instances))):
        report.error(best.location, "import-sync-priorities", name=best.name)
    return ranking


def _find_obstacle(master: Instance, backups: Sequence[Instance], failing: Sequence[Tracker]) -> str:
    """Return the message code of the reason why no backup takes over while these checks fail on the master, or ""."""
    if not any(backup.preempt for backup in backups):
        return "import-weight-nopreempt"
    priority = compute_priority(master, failing)
    takes_over = any(backup.preempt and compute_priority(backup) > priority for backup in backups)
    return "" if takes_over else "import-weight-too-small"


def _report_weight_differences(
    nodes: Sequence[str], instances: Sequence[Instance], check: CheckDef, report: ImportReport, *, enabled: bool
) -> None:
    """Report each pair of nodes between which keepalived treats a failure of `check` differently from hbcored.

    The arguments are ordered by rank. An enabled check moves the group from any node to any other, and at once.
    """
    for source, target in permutations(range(len(nodes)), 2):
        owner = instances[source]
        backup = instances[target]
        for tracker in owner.trackers:
            if tracker.dropped or tracker.check is None or tracker.check.target != check.target:
                continue
            if tracker.weight and target < source and backup.preempt:  # a failback, whatever the check's result
                continue
            moves = not tracker.weight or not _find_obstacle(owner, [backup], [tracker])
            args = {"name": tracker.name, "node": nodes[source], "other": nodes[target]}
            if enabled and not moves:
                report.warning(tracker.location, "import-failover-added", **args)
            elif moves and not enabled:
                report.warning(tracker.location, "import-failover-lost", **args)
            elif moves and tracker.weight and backup.preempt_delay_s:
                report.warning(tracker.location, "import-failover-earlier", **args)


# -- Groups ------------------------------------------------------------------------------------------------------------


def _plan_group(
    units: UnitByNode, titles: dict[object, str], check_names: dict[object, str], report: ImportReport
) -> PlannedGroup:
    ranking = _rank_nodes(units, report)
    ranked = [units[node] for node in ranking]
    best = ranked[0]
    for node, unit in zip(ranking[1:], ranked[1:], strict=True):
        for keyword, value in _list_shared_settings(unit).items():
            if value != _list_shared_settings(best)[keyword]:
                report.error(unit.location, "import-differs", keyword=keyword, node=node, other=ranking[0])
    addresses = _merge_addresses(ranked, report)
    if not addresses:
        report.warning(best.location, "import-no-address", name=best.name)
    checks, all_fail = _plan_checks(ranking, ranked, report)
    hooks = tuple(_plan_hooks(best, report))
    if hooks:
        report.warning(hooks[0][1], "import-hooks")
    # No group fails back to the last node, so its settings do not matter.
    if len({(one.preempt, one.preempt_delay_s) for unit in ranked[:-1] for one in unit.instances}) > 1:
        report.warning(best.location, "import-preemption-differs", name=best.name, node=ranking[0])
    for instance in best.instances:
        if not instance.tracks_interface and any(address.device == instance.interface for address in best.addresses):
            report.warning(instance.location, "import-no-equivalent", keyword="dont_track_primary")
    preempts = all(instance.preempt for instance in best.instances)
    return PlannedGroup(
        title=_allocate_name(best.name, len(titles), titles),
        location=best.location,
        prefer=ranking,
        addresses=addresses,
        routes=_merge_routes(best, report),
        checks=tuple(
            replace(one, check=replace(one.check, name=_allocate_name(one.check.name, one.check, check_names)))
            for one in checks
        ),
        all_fail=all_fail,
        failback_delay_s=max(instance.preempt_delay_s for instance in best.instances) if preempts else None,
        hooks=hooks,
    )


def _list_shared_settings(unit: FailoverUnit) -> dict[str, object]:
    """Return the settings that must be equal on all nodes, by keyword."""
    scripts = [unit.notify_scripts, *(instance.notify_scripts for instance in unit.instances)]
    return {
        "virtual_router_id": [instance.router_id for instance in unit.instances],
        "virtual_ipaddress": {(address.ip, address.prefix, address.broadcast) for address in unit.addresses},
        "virtual_routes": {route for instance in unit.instances for route in instance.routes},
        "notify": [[(script.keyword, script.argv, script.user) for script in owned] for owned in scripts],
    }


def _merge_addresses(units: Sequence[FailoverUnit], report: ImportReport) -> tuple[Address, ...]:
    """Return the addresses. If the nodes name an interface differently, hbcored selects it by the subnet."""
    counts = Counter(ip for ip, _ in {(address.ip, address.device) for unit in units for address in unit.addresses})
    merged = tuple(
        address if counts[address.ip] == 1 else replace(address, device=None, label=None)
        for address in dict.fromkeys(units[0].addresses)
    )
    for unit in units:
        for address in unit.addresses:
            if address.label and address not in merged:
                report.warning(unit.location, "import-label", label=address.labeled_device)
    return merged


def _merge_routes(unit: FailoverUnit, report: ImportReport) -> tuple[Route, ...]:
    """Return the routes of all instances, and report those that keepalived can add together but the agent cannot."""
    routes = tuple(dict.fromkeys(route for instance in unit.instances for route in instance.routes))
    for key, count in Counter(route.key for route in routes).items():
        if count > 1:
            report.error(unit.location, "import-route-duplicate", destination=key.destination)
    return routes


def _list_trackers(unit: FailoverUnit, instance: Instance) -> Iterator[tuple[Tracker, CheckDef]]:
    """Yield the defined trackers of an instance, except for interfaces that hbcored tracks without a check."""
    primary = Tracker(instance.interface, make_link_check(instance.interface), 0, instance.location)
    automatic = {address.device for address in unit.addresses}
    for tracker in (*instance.trackers, *([primary] if instance.tracks_interface and unit.addresses else [])):
        if tracker.check and not (tracker.check.kind is CheckKind.LINK and tracker.check.target in automatic):
            yield tracker, tracker.check


def _plan_checks(
    nodes: Sequence[str], units: Sequence[FailoverUnit], report: ImportReport
) -> tuple[list[PlannedCheck], AllFail]:
    """Decide which checks to enable, and what happens if they fail everywhere. The arguments are ordered by rank."""
    best = units[0]
    checks: dict[CheckDef, PlannedCheck] = {}
    weights: dict[CheckDef, int] = {}  # of the enabled checks
    for index, master in enumerate(best.instances):
        backups = [unit.instances[index] for unit in units[1:]]
        trackers = list(_list_trackers(best, master))
        weighted = [tracker for tracker, _ in trackers if tracker.weight and not tracker.dropped]
        ineffective = _report_ineffective_trackers(nodes[0], master, backups, weighted, report)
        for tracker, check in trackers:
            if not tracker.dropped and tracker not in ineffective:
                weights.setdefault(check, tracker.weight)
            if check not in checks or not checks[check].enabled:
                checks[check] = PlannedCheck(check, check in weights, not tracker.dropped, tracker.location)
        for _, check in trackers:
            _report_weight_differences(nodes, [master, *backups], check, report, enabled=check in weights)
        if len(weighted) > 1 and any(backup.preempt for backup in backups):
            names = ", ".join(tracker.name for tracker in weighted)
            report.warning(weighted[0].location, "import-weights-several", names=names)
    for node, unit in zip(nodes[1:], units[1:], strict=True):
        _compare_checks(list(checks.values()), weights, nodes[0], node, unit, report)
    return list(checks.values()), _choose_all_fail(best, weights, report)


def _report_ineffective_trackers(
    node: str, master: Instance, backups: Sequence[Instance], weighted: Sequence[Tracker], report: ImportReport
) -> list[Tracker]:
    """Report and return the weighted trackers whose failure alone does not make a backup take over from `node`."""
    ineffective = []
    for tracker in weighted:
        if obstacle := _find_obstacle(master, backups, [tracker]):
            ineffective.append(tracker)
            priority = compute_priority(master, [tracker])
            other = max(map(compute_priority, backups))
            report.warning(tracker.location, obstacle, name=tracker.name, node=node, priority=priority, other=other)
    if ineffective and not _find_obstacle(master, backups, ineffective):
        names = ", ".join(tracker.name for tracker in ineffective)
        report.error(ineffective[0].location, "import-weights-combined", names=names)
    return ineffective


def _choose_all_fail(unit: FailoverUnit, weights: Mapping[CheckDef, int], report: ImportReport) -> AllFail:
    """Decide what happens if the checks fail on all nodes. In keepalived, only one without a weight stops the group."""
    # Scripts decide if there are any: an interface is rarely down on all nodes while they can still communicate.
    deciding = [weight for check, weight in weights.items() if check.kind is not CheckKind.LINK] or [*weights.values()]
    if any(deciding) and not all(deciding):
        report.warning(unit.location, "import-mixed-weights", name=unit.name)
    all_fail = AllFail.STOP if deciding and not any(deciding) else AllFail.KEEP
    if unit.notify_scripts or any(instance.notify_scripts for instance in unit.instances):
        used = "FAULT" if all_fail is AllFail.STOP else "BACKUP"
        for check, weight in weights.items():
            state = "BACKUP" if weight else "FAULT"
            if state != used:
                report.warning(unit.location, "import-check-state", name=check.name, state=state, other=used)
    return all_fail


def _report_stopped_scripts(groups: Sequence[PlannedGroup], report: ImportReport) -> None:
    """Report the scripts that keepalived runs and hbcored will not. They may have side effects, such as a restart."""
    scripts = [one for group in groups for one in group.checks if one.runs and one.check.kind is CheckKind.RUN]
    enabled = {one.check for one in scripts if one.enabled}
    for one in scripts:
        if one.check not in enabled:
            report.warning(one.location, "import-check-not-run", name=one.check.name)


def _compare_checks(
    planned: Sequence[PlannedCheck],
    weights: Mapping[CheckDef, int],
    best_node: str,
    node: str,
    unit: FailoverUnit,
    report: ImportReport,
) -> None:
    """Report how the checks of a backup differ from those of the preferred node, which all nodes will run."""
    trackers = [pair for instance in unit.instances for pair in _list_trackers(unit, instance)]
    for one in planned:
        if one.enabled and all(tracker.dropped or check.target != one.check.target for tracker, check in trackers):
            report.warning(one.location, "import-check-spreads", name=one.check.name, node=node)
    for tracker, check in trackers:
        same = [one.check for one in planned if one.check.target == check.target]
        if not same and not tracker.dropped:
            report.error(tracker.location, "import-differs", keyword=tracker.name, node=node, other=best_node)
        elif same and all(check.user != other.user for other in same):
            report.error(tracker.location, "import-script-user-differs", name=tracker.name, node=node, other=best_node)
        elif same and all(replace(check, name=other.name) != other for other in same):
            report.warning(tracker.location, "import-check-timers", name=tracker.name, node=node, other=best_node)
        elif any(bool(weights[other]) != bool(tracker.weight) for other in same if other in weights):
            report.warning(tracker.location, "import-check-weight", name=tracker.name, node=node, other=best_node)


def _plan_hooks(unit: FailoverUnit, report: ImportReport) -> Iterator[tuple[Hook, SourceLocation]]:
    """Yield a hook for each notify script and event. The generic `notify` gets keepalived's arguments appended."""
    owners = [("INSTANCE", one.name, compute_priority(one), one.notify_scripts) for one in unit.instances]
    owners.append(("GROUP", unit.name, 0, unit.notify_scripts))
    for event, (keyword, state) in NOTIFY_STATES.items():
        for kind, name, priority, scripts in owners:
            for script in scripts:
                if script.keyword == keyword:
                    yield Hook(event, shlex.join(script.argv), user=script.user), script.location
                elif script.keyword == "notify":
                    if priority:
                        report.note(script.location, "import-notify-priority", priority=priority)
                    command = shlex.join((*script.argv, kind, name, state, str(priority)))
                    yield Hook(event, command, user=script.user), script.location


def _assign_services(
    groups: Sequence[PlannedGroup], setups: Sequence[NodeSetup], report: ImportReport
) -> tuple[PlannedGroup, ...]:
    """Return the groups, each with the virtual services on its addresses."""
    first = setups[0]
    for setup in setups[1:]:
        for one, other in ((first, setup), (setup, first)):
            shared = [sorted(service.options) for service in other.services]
            for service in (service for service in one.services if sorted(service.options) not in shared):
                report.error(
                    service.location, "import-differs", keyword="virtual_server", node=one.node, other=other.node
                )
    index_by_ip = {address.ip: index for index, group in enumerate(groups) for address in group.addresses}
    for service in first.services:
        if service.ip not in index_by_ip and len(groups) > 1:
            report.error(service.location, "import-service-no-group")
        elif service.ip and service.ip not in index_by_ip and groups:
            report.warning(service.location, "lvs-no-address", ip=service.ip, group=groups[0].title)
    return tuple(
        replace(group, services=tuple(one for one in first.services if index_by_ip.get(one.ip, 0) == index))
        for index, group in enumerate(groups)
    )


# -- Heartbeats --------------------------------------------------------------------------------------------------------


def _plan_links(matched: Sequence[UnitByNode], report: ImportReport) -> tuple[PlannedLink, ...]:
    """Return a heartbeat link for each interface on which VRRP runs, under the first node's name for it."""
    links: dict[str, PlannedLink] = {}
    for units in matched:
        for instances in zip(*(unit.instances for unit in units.values()), strict=True):
            link = _plan_link(list(units), instances, report)
            if not link.addresses and not links:
                report.note(instances[0].location, "import-multicast", nodes=", ".join(units))
            # One link per interface is enough. Unicast works wherever multicast does.
            links[link.device] = min(links.get(link.device, link), link, key=lambda x: (not x.addresses, x.is_ipv6))
    return tuple(links.values())


def _plan_link(nodes: Sequence[str], instances: Sequence[Instance], report: ImportReport) -> PlannedLink:
    """Return the link for one VRRP instance, given as each of the nodes defines it."""
    first = instances[0]
    for node, instance in zip(nodes, instances, strict=True):
        if instance.interface != first.interface:
            report.warning(
                instance.location,
                "import-interface-differs",
                node=node,
                device=instance.interface,
                other=first.interface,
            )
    known = (ip for instance in instances for ip in (instance.source_ip, *instance.unicast_peers) if ip)
    ips = tuple(dict.fromkeys(known))
    if ips and len(ips) != len(nodes):
        code = "import-more-peers" if len(ips) > len(nodes) else "import-fewer-peers"
        report.error(first.location, code, addresses=", ".join(ips), count=len(nodes))
    family_ips = ips or [address.ip for address in first.addresses[:1]]
    return PlannedLink(first.interface, ips, any(":" in ip for ip in family_ips))


def _plan_deadtime(matched: Sequence[UnitByNode], groups: Sequence[PlannedGroup], report: ImportReport) -> int:
    """Return the longest time for which a backup waits for the master, rounded up to 100 ms."""
    backups = [
        instance
        for units, group in zip(matched, groups, strict=True)
        for node in group.prefer[1:]
        for instance in units[node].instances
    ]
    longest_s = max((instance.master_down_s for instance in backups), default=0)
    deadtime_ns = max(STANDARD.deadtime_ns, math.ceil(longest_s * 10) * 100 * MS)
    for instance in backups:
        if deadtime_ns > instance.master_down_s * SECOND * MAX_SKEW_FACTOR:
            report.warning(
                instance.location,
                "import-deadtime",
                seconds=f"{deadtime_ns / SECOND:g}",
                other=f"{instance.master_down_s:.2f}",
                min=f"{STANDARD.deadtime_ns / SECOND:g}",
            )
    return deadtime_ns
