"""Explain why a resource is not running or not promoted, in more cases than `crm_resource --why` does.

Causes are checked in this order: cluster-wide conditions, the resource's own settings (such as a stop by an operator),
obstacles on every node, dependencies, and past failures. If none applies, the reason is reported as unknown.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from math import inf
from xml.etree.ElementTree import Element

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.messages.coded_text import coded, join_reasons
from hbcore.messages.time_format import format_iso_datetime
from hbcore.pacemaker.cib import constraints, meta
from hbcore.pacemaker.cib.attributes import parse_score
from hbcore.pacemaker.cib.constraints import LocationConstraint, ResourceDependency, is_promoted_role, is_true
from hbcore.pacemaker.history import OperationRecord
from hbcore.pacemaker.snapshot import PacemakerSnapshot

OCF_ERR_CONFIGURED = "6"  # OCF exit code: the parameters are invalid on every node


class StopCauses(Struct, frozen=True):
    """The facts from one snapshot that can explain why resources are stopped.

    Attributes:
        cluster_blocker: The condition that prevents all resources from starting, if any.
        node_blockers: By node, the message code of the reason why it cannot run resources, or "".
        locations: The location constraints, by resource.
        symmetric: Resources may run on any node by default (`symmetric-cluster`).
        threshold_reached: By (resource, node), whether the fail count has reached the migration threshold.
        last_failures: By (resource, node), the reason for the latest failure.
        config_errors: By resource, the configuration error that prevents it from starting on any node.
        stopped: The IDs that set `target-role=Stopped` themselves.
        unmanaged: The IDs that set `is-managed=false` or `maintenance=true` themselves.
        dependencies: The mandatory colocation and order constraints.
        missing_tickets: By resource, the required tickets that are not granted.
        missing_promotion_tickets: The same for the tickets that only its promotion requires.
        active: By (ID, promoted), the nodes on which a resource, group or clone runs, or is promoted.
    """

    cluster_blocker: Message | None
    node_blockers: Mapping[str, str]
    locations: Mapping[str, list[LocationConstraint]]
    symmetric: bool
    threshold_reached: Mapping[tuple[str, str], bool]
    last_failures: Mapping[tuple[str, str], str]
    config_errors: Mapping[str, str]
    stopped: frozenset[str]
    unmanaged: frozenset[str]
    dependencies: Sequence[ResourceDependency]
    missing_tickets: Mapping[str, list[str]]
    missing_promotion_tickets: Mapping[str, list[str]]
    active: Mapping[tuple[str, bool], set[str]]


def explain_stopped(causes: StopCauses, names: Sequence[str], predecessor: str = "", node: str = "") -> Message:
    """Return the reason why a resource is not running.

    Args:
        causes: The result of `collect_stop_causes`.
        names: The resource, followed by its enclosing group, clone or bundle, outermost last.
        predecessor: An earlier member of its group that is not running, or "".
        node: For a clone instance, the node on which it is missing; otherwise "".
    """
    if causes.cluster_blocker is not None:
        return causes.cluster_blocker
    for name in names:
        if name in causes.stopped:
            is_member = name == names[0] and len(names) > 1
            return make_message("pcmk-why-stopped-member" if is_member else "pcmk-why-stopped", name=name)
        if name in causes.unmanaged:
            return make_message("pcmk-why-unmanaged", name=name)
        if missing := causes.missing_tickets.get(name):
            return make_message("pcmk-why-ticket", tickets=", ".join(missing))
        if name in causes.config_errors:
            return make_message("pcmk-why-invalid", name=name, reason=causes.config_errors[name])
    if predecessor:
        return make_message("pcmk-why-after", other=predecessor)
    nodes = [node] if node else list(causes.node_blockers)
    blockers = [_find_node_blocker(causes, names, candidate) for candidate in nodes]
    if blockers and all(blockers):
        failed = next((name for name in names for item in nodes if causes.threshold_reached.get((name, item))), "")
        code = "pcmk-why-not-here" if node else "pcmk-why-nowhere"
        return make_message(f"{code}-failed" if failed else code, reasons=join_reasons(blockers), name=failed)
    if (dependency := _find_unmet_dependency(causes, names, nodes, promoted=False)) is not None:
        return dependency
    failures = [
        (item, reason) for (name, item), reason in causes.last_failures.items() if name in names and item in nodes
    ]
    if failures:
        return make_message("pcmk-why-failed", node=failures[-1][0], reason=failures[-1][1], name=names[0])
    return make_message("pcmk-why-unknown")


def list_withheld_nodes(causes: StopCauses, names: Sequence[str], standbys: Collection[str]) -> list[str]:
    """Return the value for `GroupStatus.withheld_nodes`. A pin withholds no node, because it is only a preference.

    Args:
        causes: The result of `collect_stop_causes`.
        names: The members of a group that is down, followed by the group.
        standbys: The nodes that an operator has put in standby.
    """
    if not explain_stopped(causes, names).code.startswith("pcmk-why-nowhere"):
        return []
    lifted = replace(
        causes,
        node_blockers={
            node: code
            for node, code in causes.node_blockers.items()
            if node not in standbys or code != "pcmk-ineligible-standby"
        },
        locations={
            name: [item for item in causes.locations.get(name, ()) if not item.id.startswith(constraints.BAN_ID_PREFIX)]
            for name in names
        },
    )
    return [node for node in causes.node_blockers if not _find_node_blocker(lifted, names, node)]


def explain_unpromoted(causes: StopCauses, names: Sequence[str], scores: Mapping[str, float | None]) -> Message:
    """Return the reason why no further instance of a promotable clone is promoted.

    Args:
        causes: The result of `collect_stop_causes`.
        names: The clone or bundle and everything in it.
        scores: The promotion score of each unpromoted instance, by node; None if the agent has set none.
    """
    if causes.cluster_blocker is not None:
        return causes.cluster_blocker
    for name in names:
        if name in causes.unmanaged:
            return make_message("pcmk-why-unmanaged", name=name)
        if missing := causes.missing_promotion_tickets.get(name):
            return make_message("pcmk-why-ticket", tickets=", ".join(missing))
    if (dependency := _find_unmet_dependency(causes, names, scores, promoted=True)) is not None:
        return dependency
    blockers = [
        find_placement_blocker(causes, names, node, promoted=True) or find_score_blocker(node, score)
        for node, score in scores.items()
    ]
    if blockers and all(blockers):
        return make_message("pcmk-why-unpromotable", reasons=join_reasons(blockers))
    return make_message("pcmk-why-unknown")


def find_placement_blocker(causes: StopCauses, names: Sequence[str], node: str, *, promoted: bool) -> str:
    """Return a message that explains why a resource cannot run, or with `promoted` be promoted, on `node`, or ""."""
    bans = (
        item for name in names for item in causes.locations.get(name, ()) if (item.node, item.score) == (node, -inf)
    )
    ban = next(bans, None) if promoted else None
    return _find_node_blocker(causes, names, node) or (
        coded("pcmk-ineligible-promotion-banned", node=node, id=ban.id) if ban is not None else ""
    )


def find_score_blocker(node: str, score: float | None) -> str:
    """Return a message if the agent has not declared the instance on `node` promotable, and otherwise ""."""
    if score is None:
        return coded("pcmk-ineligible-no-score", node=node)
    return coded("pcmk-ineligible-negative-score", node=node) if score < 0 else ""


def _find_unmet_dependency(
    causes: StopCauses, names: Sequence[str], nodes: Collection[str], *, promoted: bool
) -> Message | None:
    """Return the dependency that prevents the start, or with `promoted` the promotion, on all of these nodes."""
    for item in causes.dependencies:
        if item.resource in names and item.promoted == promoted:
            hosts = causes.active.get((item.requires, item.requires_promoted))
            if not hosts:
                code = "pcmk-why-needs-primary" if item.requires_promoted else "pcmk-why-needs"
                return make_message(code, other=item.requires, id=item.id)
            usable = [node for node in nodes if node in hosts and not _find_node_blocker(causes, names, node)]
            if item.same_node and not usable:
                return make_message(
                    "pcmk-why-colocated", other=item.requires, nodes=", ".join(sorted(hosts)), id=item.id
                )
    return None


def _find_node_blocker(causes: StopCauses, names: Sequence[str], node: str) -> str:
    """Return a message that explains why a resource cannot run on `node`, or "" if nothing prevents it.

    `names` is the resource followed by its enclosing group, clone or bundle.
    """
    if causes.node_blockers.get(node):
        return coded(causes.node_blockers[node], node=node)
    for name in names:
        if causes.threshold_reached.get((name, node)):
            return coded(
                "pcmk-ineligible-failed",
                node=node,
                reason=causes.last_failures.get((name, node), coded("pcmk-failed-unknown")),
            )
    locations = [
        item for name in names for item in causes.locations.get(name, ()) if item.node == node and not item.promoted
    ]
    for location in locations:
        if location.score == -inf:
            until = format_iso_datetime(location.until)[:16] if location.until else ""
            return coded(
                "pcmk-ineligible-banned-until" if until else "pcmk-ineligible-banned",
                node=node,
                id=location.id,
                until=until,
            )
    if not causes.symmetric and not any(location.score >= 0 for location in locations):
        return coded("pcmk-ineligible-no-location", node=node)
    return ""


def collect_stop_causes(snapshot: PacemakerSnapshot, operations: Sequence[OperationRecord], at: float) -> StopCauses:
    mon = snapshot.mon
    cib = snapshot.cib
    locations: dict[str, list[LocationConstraint]] = {}
    for location in constraints.parse_locations(cib, snapshot.list_node_attributes(), at):
        locations.setdefault(location.resource, []).append(location)
    last_failures = {(op.resource, op.node): op.reason for op in operations if op.outcome == "failed"}
    options = mon.find("summary/cluster_options")
    resources = meta.index_resources(cib)
    return StopCauses(
        cluster_blocker=find_cluster_blocker(snapshot),
        node_blockers={node.get("name", ""): _get_node_blocker_code(node) for node in mon.iterfind("nodes/node")},
        locations=locations,
        symmetric=options is None or options.get("symmetric-cluster", "true") == "true",
        threshold_reached=dict(_parse_failure_thresholds(mon)),
        last_failures=last_failures,
        config_errors={
            op.resource: op.reason for op in operations if op.outcome == "failed" and op.exit_code == OCF_ERR_CONFIGURED
        },
        stopped=frozenset(
            name
            for name, item in resources.items()
            if (meta.read_attribute(item, "target-role") or "").lower() == "stopped"
        ),
        unmanaged=frozenset(name for name, item in resources.items() if _is_unmanaged(item)),
        dependencies=list(constraints.parse_dependencies(cib)),
        missing_tickets=constraints.find_missing_tickets(cib),
        missing_promotion_tickets=constraints.find_missing_tickets(cib, promoted=True),
        active=_locate_active(mon),
    )


def find_cluster_blocker(snapshot: PacemakerSnapshot) -> Message | None:
    """Return the condition that prevents the cluster from starting any resource, or None."""
    mon = snapshot.mon
    cib = snapshot.cib
    dc = mon.find("summary/current_dc")
    options = mon.find("summary/cluster_options")
    if dc is None or dc.get("present") != "true":
        return make_message("pcmk-why-no-dc")
    if options is None:
        return None
    if dc.get("with_quorum") != "true" and options.get("no-quorum-policy") != "ignore":
        return make_message("pcmk-why-no-quorum")
    has_device = cib.find("configuration/resources//*[@class='stonith']") is not None
    if (
        snapshot.get_fencing_enabled() == "true"
        and not has_device
        and not is_true(snapshot.get_property("have-watchdog"))
    ):
        return make_message("pcmk-why-no-device")
    if options.get("stop-all-resources") == "true":
        return make_message("pcmk-why-stop-all")
    return make_message("pcmk-why-maintenance") if options.get("maintenance-mode") == "true" else None


def _get_node_blocker_code(node: Element) -> str:
    """Return the message code of the reason why the node cannot run resources, or ""."""
    flags = {key for key, value in node.items() if value == "true"}
    for code, applies in (
        ("pcmk-ineligible-unclean", "unclean" in flags),
        ("pcmk-ineligible-offline", "online" not in flags),
        ("pcmk-ineligible-joining", "pending" in flags),
        ("pcmk-ineligible-shutdown", "shutdown" in flags),
        ("pcmk-ineligible-maintenance", "maintenance" in flags),
        ("pcmk-ineligible-standby", bool(flags & {"standby", "standby_onfail"})),
        ("pcmk-ineligible-unhealthy", node.get("health") == "red"),
    ):
        if applies:
            return code
    return ""


def _parse_failure_thresholds(mon: Element) -> Iterator[tuple[tuple[str, str], bool]]:
    for node in mon.iterfind("node_history/node"):
        for entry in node.iterfind("resource_history"):
            count = parse_score(entry.get("fail-count", "0"))
            threshold = parse_score(entry.get("migration-threshold", "INFINITY"))
            yield (strip_clone_suffix(entry.get("id", "")), node.get("name", "")), count >= threshold > 0


def _is_unmanaged(resource: Element) -> bool:
    managed, maintenance = (meta.read_attribute(resource, name) for name in ("is-managed", "maintenance"))
    return not is_true(managed or "true") or is_true(maintenance or "")


def _locate_active(mon: Element) -> dict[tuple[str, bool], set[str]]:
    """Return `StopCauses.active`. A resource in a bundle counts for its container's host too."""
    active: dict[tuple[str, bool], set[str]] = {}
    for item in mon.iterfind("resources/*"):
        for instance in item if item.tag in ("clone", "bundle") else [item]:
            members = list(instance.iter("resource"))
            hosts = {node.get("name", "") for node in instance.iter("node")}
            running = [member for member in members if member.get("active") == "true"]
            complete = [item, instance] if members and len(running) == len(members) else []
            is_promoted = any(is_promoted_role(member.get("role", "")) for member in running)
            for element in (*running, *complete):
                for promoted in {False, is_promoted}:
                    active.setdefault((strip_clone_suffix(element.get("id", "")), promoted), set()).update(hosts)
    return active


def strip_clone_suffix(name: str) -> str:
    """Return the resource name of a clone instance: `db` for `db:1`."""
    return name.partition(":")[0]
