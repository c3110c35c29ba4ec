"""Translate what decides where a group runs: preferences, failback, constraints, ping nodes and health checks.

hbcored applies these in a fixed order, while Pacemaker adds up scores. Each kind of score therefore exceeds the sum of
all weaker ones. A node attribute that is not set yet counts as good. Otherwise groups would move to the node that
reports first, in particular when Pacemaker takes over a running cluster.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from ipaddress import ip_address, ip_network
from xml.etree.ElementTree import Element, SubElement

from hbcore.admin.export.conversion import Conversion, add_attributes, format_duration
from hbcore.agents import ocf
from hbcore.engine.policy.constraints import NodeOptions, assign_nodes, symmetric_apart
from hbcore.model.config import SECOND, AllFail, CheckDef, CheckKind, ClusterConfig, GroupDef, SourceLocation
from hbcore.pacemaker.cib import constraint_edit, node_limits, policies
from hbcore.pacemaker.cib.constraints import MOVE_ID_PREFIX
from hbcore.pacemaker.cib.primitives import PrimitiveSpec

PREFERENCE_STEP = 100  # the difference between two nodes that follow each other in a group's preference
# As multiples of the highest preference.
STICKINESS_FACTOR, APART_FACTOR, HEALTH_FACTOR, CONNECTIVITY_FACTOR = 1, 3, 30, 60
PING_AGENT, LINK_AGENT = ("ocf", "pacemaker", "ping"), ("ocf", ocf.DEFAULT_PROVIDER, "ethmonitor")
MONITOR_TIMEOUT_S = 60  # recommended by both agents
PING_ATTEMPTS, PING_TIMEOUT_S = 3, 1  # at worst, 16 silent ping nodes are tried within MONITOR_TIMEOUT_S


def add_constraints(conversion: Conversion, witnesses: Sequence[str]) -> None:
    """Add the constraints of all groups. `witnesses` are the nodes of the Pacemaker cluster that must run none."""
    for node in witnesses:
        conversion.warning(conversion.source.locate_key("witness"), "export-witness-trusted", node=node)
    translator = _PlacementTranslator(conversion, witnesses)
    for group in conversion.config.groups:
        translator.add_group(group)
    if conversion.config.groups and not conversion.config.pings:
        conversion.warning(conversion.source.locate_directive("ping"), "export-no-ping")


class _PlacementTranslator:
    """Adds the constraints of one group at a time, and the clones whose node attributes they test."""

    def __init__(self, conversion: Conversion, witnesses: Sequence[str]) -> None:
        self._conversion = conversion
        self._config = conversion.config
        self._witnesses = witnesses
        self._unit = PREFERENCE_STEP * len(self._config.resource_nodes)
        self._groups = {group.name: group for group in self._config.groups}
        self._rankings = _rank_nodes(self._config.groups)
        self._clones: dict[object, tuple[str, str]] = {}  # the clone's ID and node attribute, by what it tests

    def add_group(self, group: GroupDef) -> None:
        conversion = self._conversion
        group_id = self._conversion.group_ids[group.name]
        self._ban_from_witnesses(group_id)
        if group.excluded:
            conversion.constraints.append(node_limits.build_limit(group_id, sorted(group.prefer)))
        for other in dict.fromkeys((*group.runs_with, *group.starts_after)):
            is_ordered = other == group.ordered_primary
            stays_stopped = is_ordered and self._groups[other].has_disabled_service
            first = self._get_last_member(other) if stays_stopped else self._get_anchor(other)
            self._add_order(group_id, first, symmetrical=is_ordered)
        if group.runs_with:
            # Pacemaker would let this group's scores move the other one, so it gets no scores of its own.
            for other in group.runs_with:
                self._add_colocation(group_id, "runs-with", self._get_anchor(other), "INFINITY")
        else:
            self._add_preferences(group, group_id)
            for other in group.prefers_apart:
                self._add_colocation(group_id, "avoids", self._get_anchor(other), str(-APART_FACTOR * self._unit))
            if hosts := _choose_ping_hosts(self._config, group):
                self._add_rule(group_id, "connected", CONNECTIVITY_FACTOR, [self._add_ping_clone(hosts)[1]])
        self._add_checks(group, group_id)
        if group.takeover_delay_ns:
            location = conversion.source.locate_option(group, "failover")
            conversion.error(location, "export-takeover", group=group.display_name)

    def _add_preferences(self, group: GroupDef, group_id: str) -> None:
        conversion = self._conversion
        for rank, node in enumerate(self._rankings[group.name]):
            suffix = f"prefers-{node}" if rank else constraint_edit.PREFERRED_NODE
            self._add_location(f"{group_id}-{suffix}", group_id, node, str(self._unit - rank * PREFERENCE_STEP))
        pinned = conversion.handover.pins.get(group.name, "") if conversion.handover is not None else ""
        if pinned in self._rankings[group.name]:  # its node may have been removed since
            # As with hbcored, a pin outranks only the preferences. With INFINITY, the group would stay on a node that
            # has lost its ping nodes or a link.
            score = self._rankings[group.name].index(pinned) * PREFERENCE_STEP + PREFERENCE_STEP // 2
            self._add_location(MOVE_ID_PREFIX + group_id, group_id, pinned, str(score)).set("role", "Started")
        if not self._config.has_auto_failback(group):
            for member in self._list_members(group)[:1]:  # on the group, it would count once for each member
                add_attributes(member, "meta_attributes", {"resource-stickiness": str(STICKINESS_FACTOR * self._unit)})
        elif group.failback_delay_ns:
            location = conversion.source.locate_option(group, "failback")
            conversion.warning(location, "export-failback-delay", group=group.display_name)

    def _add_checks(self, group: GroupDef, group_id: str) -> None:
        conversion = self._conversion
        must_stop = group.all_fail is AllFail.STOP
        attributes = []
        for check in group.checks:
            if check.kind is CheckKind.LINK:
                clone_id, attribute = self._add_link_clone(check)
                attributes.append(attribute)
                if must_stop:  # wait for the first result
                    self._add_order(group_id, clone_id)
            elif must_stop:
                conversion.error(check.location, "export-check-required", name=check.name, group=group.display_name)
            elif check.location != group.location:  # Pacemaker's monitor replaces the implicit check of a file server
                conversion.warning(check.location, "export-group-check", name=check.name, group=group.display_name)
        if attributes and must_stop:
            self._add_rule(group_id, "unhealthy", None, attributes)
        elif attributes and not group.runs_with:
            self._add_rule(group_id, "healthy", HEALTH_FACTOR, attributes)

    def _list_members(self, group: GroupDef) -> list[Element]:
        """Return the primitives of the group's enabled resources."""
        members = self._conversion.members
        return [members[key] for resource in group.resources if (key := (group.name, resource.name)) in members]

    def _get_last_member(self, name: str) -> str:
        """Return the ID of the last resource of a group that has disabled ones."""
        member = self._conversion.members.get((name, self._groups[name].disabled[-1].name))
        return self._conversion.group_ids[name] if member is None else member.get("id", "")

    def _get_anchor(self, name: str) -> str:
        """Return the ID by which others depend on a group. One with a disabled member never counts as started."""
        group = self._groups[name]
        members = self._list_members(group)
        return members[-1].get("id", "") if group.disabled and members else self._conversion.group_ids[name]

    # -- Constraints ---------------------------------------------------------------------------------------------------

    def _add_location(self, constraint_id: str, resource_id: str, node: str, score: str) -> Element:
        attributes = {"id": constraint_id, "rsc": resource_id, "node": node, "score": score}
        return SubElement(self._conversion.constraints, "rsc_location", attributes)

    def _ban_from_witnesses(self, resource_id: str) -> None:
        for node in self._witnesses:  # a witness need not have the agents, so it is not even probed
            ban = self._add_location(f"{resource_id}-witness-{node}", resource_id, node, "-INFINITY")
            ban.set("resource-discovery", "never")

    def _add_order(self, then: str, first: str, *, symmetrical: bool = False) -> None:
        """Let `then` wait for `first`. With `symmetrical` it stops before `first`, and otherwise keeps running."""
        attributes = {"id": f"{then}-after-{first}", "first": first, "then": then, "kind": "Mandatory"}
        SubElement(self._conversion.constraints, "rsc_order", attributes, symmetrical=str(symmetrical).lower())

    def _add_colocation(self, resource_id: str, relation: str, other: str, score: str) -> None:
        attributes = {"id": f"{resource_id}-{relation}-{other}", "rsc": resource_id, "with-rsc": other, "score": score}
        SubElement(self._conversion.constraints, "rsc_colocation", attributes)

    def _add_rule(self, group_id: str, name: str, factor: int | None, attributes: Sequence[str]) -> None:
        """Prefer the nodes on which no attribute is 0 by `factor`. With None, ban the other nodes instead."""
        base = f"{group_id}-{name}"
        location = SubElement(self._conversion.constraints, "rsc_location", {"id": base, "rsc": group_id})
        score, operator, test = ("-INFINITY", "or", "eq") if factor is None else (str(factor * self._unit), "and", "ne")
        rule = SubElement(location, "rule", {"id": f"{base}-rule", "score": score, "boolean-op": operator})
        for attribute in attributes:  # "ne" is also true for an attribute that is not set
            SubElement(rule, "expression", id=f"{base}-{attribute}", attribute=attribute, operation=test, value="0")

    # -- Clones that maintain a node attribute -------------------------------------------------------------------------

    def _add_ping_clone(self, hosts: tuple[str, ...]) -> tuple[str, str]:
        parameters = {"host_list": " ".join(hosts), "attempts": str(PING_ATTEMPTS), "timeout": str(PING_TIMEOUT_S)}
        location = self._conversion.source.locate_directive("ping")
        return self._add_clone(
            hosts, "ping", PrimitiveSpec(PING_AGENT, parameters), policies.DEFAULT_INTERVAL, location
        )

    def _add_link_clone(self, check: CheckDef) -> tuple[str, str]:
        interval_s = max(1, check.interval_ns // SECOND)
        parameters = {
            "interface": check.target,
            "link_status_only": "true",
            # The agent retries within one monitor operation.
            "repeat_count": str(max(1, min(check.fall, MONITOR_TIMEOUT_S // 2 // interval_s))),
            "repeat_interval": str(interval_s),
        }
        if check not in self._clones:
            self._conversion.note(check.location, "export-link-check", name=check.name)
        spec = PrimitiveSpec(LINK_AGENT, parameters)
        interval = format_duration(interval_s * SECOND)
        return self._add_clone(check, f"check-{check.name}", spec, interval, check.location)

    def _add_clone(
        self, key: object, name: str, spec: PrimitiveSpec, interval: str, location: SourceLocation
    ) -> tuple[str, str]:
        """Return the ID and the node attribute of the clone for `key`, which is added at its first use."""
        if key not in self._clones:
            conversion = self._conversion
            timeout = f"{MONITOR_TIMEOUT_S}s"
            attribute = conversion.claim_id(name)
            clone_id = conversion.claim_id(f"{attribute}-clone")
            primitive = conversion.build_primitive(attribute, spec.with_parameters({"name": attribute}), location)
            policies.set_policy(
                primitive, {"monitor_interval": interval, "start_timeout": timeout, "monitor_timeout": timeout}
            )
            clone = SubElement(conversion.resources, "clone", {"id": clone_id})
            clone.append(primitive)
            if self._witnesses:  # otherwise their instances would be reported as missing
                add_attributes(clone, "meta_attributes", {"clone-max": str(len(self._config.resource_nodes))})
            self._ban_from_witnesses(clone_id)
            self._clones[key] = clone_id, attribute
        return self._clones[key]


def _rank_nodes(groups: Sequence[GroupDef]) -> Mapping[str, list[str]]:
    """Return the nodes of each group, best first.

    In a failover, hbcored avoids the node of a group that must stay apart, whichever of the two has to yield. A
    colocation works in one direction only, so the nodes on which such groups normally run are ranked last.
    """
    usual = assign_nodes(groups, {group.name: NodeOptions("", group.prefer, group.prefer[:1]) for group in groups})
    apart = symmetric_apart(groups)
    rankings = {}
    for group in groups:
        occupied = {usual[other] for other in apart[group.name]}
        rankings[group.name] = [group.prefer[0], *sorted(group.prefer[1:], key=occupied.__contains__)]
    return rankings


def _choose_ping_hosts(config: ClusterConfig, group: GroupDef) -> tuple[str, ...]:
    """Return the ping addresses in the subnet of the group's first address or, if there are none, all of them."""
    hosts = tuple(dict.fromkeys(host for ping in config.pings for host in config.ping_addresses(ping)))
    subnets = [ip_network((first.ip, first.prefix), strict=False) for first in group.addresses[:1] if first.prefix]
    return tuple(host for host in hosts if any(ip_address(host) in subnet for subnet in subnets)) or hosts
