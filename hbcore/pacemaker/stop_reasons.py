"""Explain why a resource is not running, in more cases than `crm_resource --why` does.

Causes are checked in this order: cluster-wide conditions, the resource's own settings (such as a stop by an operator),
obstacles on every node, dependencies, and past failures. If none applies, the reason is reported as unknown.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from math import inf
from xml.etree.ElementTree import Element

from msgspec import Struct

from hbcore.api.errors import make_message
from hbcore.api.schema import Message
from hbcore.messages.coded_text import coded, join_reasons
from hbcore.messages.time_format import format_iso_datetime
from hbcore.pacemaker.cib import constraints
from hbcore.pacemaker.cib.constraints import LocationConstraint, ResourceDependency
from hbcore.pacemaker.history import OperationRecord
from hbcore.pacemaker.snapshot import PacemakerSnapshot

FALSE_VALUES = ("false", "off", "no", "n", "0")  # Pacemaker's spellings of false; see crm_is_true()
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
        stopped: The IDs with `target-role=Stopped`.
        unmanaged: The IDs with `is-managed=false`.
        dependencies: The mandatory colocation and order constraints.
        missing_tickets: By resource, the required tickets that are not granted.
        active: The IDs of the running resources, groups and clones.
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
    active: frozenset[str]


def explain_stopped(causes: StopCauses, names: Sequence[str], predecessor: str = "") -> Message:
    """Return the reason why a resource is not running.

    Args:
        causes: The result of `collect_stop_causes`.
        names: The resource, followed by its enclosing group, clone or bundle, outermost last.
        predecessor: An earlier member of its group that is not running, or "".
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
    blockers = {node: _find_node_blocker(causes, names, node) for node in causes.node_blockers}
    if blockers and all(blockers.values()):
        text = join_reasons(reason for reason in blockers.values() if reason)
        failed = next(
            (name for name in names for node in causes.node_blockers if causes.threshold_reached.get((name, node))), ""
        )
        return make_message("pcmk-why-nowhere-failed" if failed else "pcmk-why-nowhere", reasons=text, name=failed)
    for dependency in causes.dependencies:
        if dependency.resource in names and dependency.requires not in causes.active:
            return make_message("pcmk-why-needs", other=dependency.requires)
    failures = [(node, reason) for (name, node), reason in causes.last_failures.items() if name in names]
    if failures:
        return make_message("pcmk-why-failed", node=failures[-1][0], reason=failures[-1][1], name=names[0])
    return make_message("pcmk-why-unknown")


def _find_node_blocker(causes: StopCauses, names: Sequence[str], node: str) -> str:
    """Return a message that explains why a resource cannot run on `node`, or "" if nothing prevents it.

    `names` is the resource followed by its enclosing group, clone or bundle.
    """
    if causes.node_blockers[node]:
        return coded(causes.node_blockers[node], node=node)
    for name in names:
        if causes.threshold_reached.get((name, node)):
            return coded(
                "pcmk-ineligible-failed",
                node=node,
                reason=causes.last_failures.get((name, node), coded("pcmk-failed-unknown")),
            )
    locations = [location for name in names for location in causes.locations.get(name, ()) if location.node == node]
    for location in locations:
        if location.score == -inf and not location.role:
            until = format_iso_datetime(location.until)[:16] if location.until else ""
            return coded(
                "pcmk-ineligible-banned-until" if until else "pcmk-ineligible-banned",
                node=node,
                id=location.id,
                until=until,
            )
    if not causes.symmetric and not any(location.score > 0 for location in locations):
        return coded("pcmk-ineligible-no-location", node=node)
    return ""


def collect_stop_causes(snapshot: PacemakerSnapshot, operations: Sequence[OperationRecord]) -> StopCauses:
    mon, cib = snapshot.mon, snapshot.cib
    locations: dict[str, list[LocationConstraint]] = {}
    for location in constraints.parse_locations(cib):
        locations.setdefault(location.resource, []).append(location)
    last_failures = {(op.resource, op.node): op.reason for op in operations if op.outcome == "failed"}
    options = mon.find("summary/cluster_options")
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
        stopped=frozenset(_find_ids_with_meta(cib, "target-role", "stopped")),
        unmanaged=frozenset(_find_ids_with_meta(cib, "is-managed", *FALSE_VALUES)),
        dependencies=list(constraints.parse_dependencies(cib)),
        missing_tickets=constraints.find_missing_tickets(cib),
        active=frozenset(_list_active_ids(mon)),
    )


def find_cluster_blocker(snapshot: PacemakerSnapshot) -> Message | None:
    """Return the condition that prevents the cluster from starting any resource, or None."""
    mon, cib = snapshot.mon, snapshot.cib
    dc, options = mon.find("summary/current_dc"), mon.find("summary/cluster_options")
    if dc is None or dc.get("present") != "true":
        return make_message("pcmk-why-no-dc")
    if options is None:
        return None
    if dc.get("with_quorum") != "true" and options.get("no-quorum-policy") != "ignore":
        return make_message("pcmk-why-no-quorum")
    fence_device = cib.find("configuration/resources//primitive[@class='stonith']")
    if options.get("stonith-enabled") == "true" and fence_device is None and cib.get("have-watchdog") != "1":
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
            count = constraints.parse_score(entry.get("fail-count", "0"))
            threshold = constraints.parse_score(entry.get("migration-threshold", "INFINITY"))
            yield (strip_clone_suffix(entry.get("id", "")), node.get("name", "")), count >= threshold > 0


def _find_ids_with_meta(cib: Element, name: str, *values: str) -> Iterator[str]:
    """Yield the resources, groups and clones that set meta attribute `name` to one of `values`, ignoring case."""
    for item in cib.iterfind("configuration/resources//*[meta_attributes]"):
        for pair in item.iterfind(f"meta_attributes/nvpair[@name='{name}']"):
            if pair.get("value", "").lower() in values:
                yield item.get("id", "")


def _list_active_ids(mon: Element) -> Iterator[str]:
    for item in mon.iterfind("resources/*"):
        members = [
            strip_clone_suffix(member.get("id", ""))
            for member in item.iter("resource")
            if member.get("active") == "true"
        ]
        yield from members
        if members:
            yield item.get("id", "")


def strip_clone_suffix(name: str) -> str:
    """Return the resource name of a clone instance: `db` for `db:1`."""
    return name.partition(":")[0]
