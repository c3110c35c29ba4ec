"""Derive the gates of systemd units from the configuration; see `hbcore.host.unit_gates`."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Mapping, Sequence

from hbcore.config.mounts import find_mount_point, mounts_block_device, parse_fstab
from hbcore.host.unit_gates import UnitGate
from hbcore.model.config import GroupDef, Resource
from hbcore.trusted_paths import resolve_trusted_links

_NO_GATE = UnitGate(needs_permit=False)


def plan_gates(groups: Sequence[GroupDef], units: Mapping[Resource, str]) -> dict[str, UnitGate]:
    """Return the gate of each unit that has one.

    A service in several groups, or in two definitions of one group, gets only what all of them require.

    Args:
        groups: The definitions under which resources may run on this node.
        units: The result of `hbcore.agents.lookup.map_units` for them.
    """
    by_service: dict[tuple[str, ...], UnitGate] = {}
    for group in groups:
        mount_points = _list_primary_mounts(group, groups)
        for resource in (*group.resources, *group.disabled):
            gate = _NO_GATE
            if group.exclusive and not resource.policy.per_node:
                gate = UnitGate(needs_permit=True, mount_points=frozenset(mount_points))
            other = by_service.get(resource.service_id, gate)
            needs_permit = gate.needs_permit and other.needs_permit
            by_service[resource.service_id] = UnitGate(needs_permit, gate.mount_points & other.mount_points)
            if directory := find_mount_point(resource):
                mount_points.add(directory)
    # The arguments of an init script may select one instance, whereas its unit stands for all of them.
    gates = {unit: by_service[resource.service_id] for resource, unit in units.items() if not resource.args}
    for resource in (resource for group in groups for resource in (*group.resources, *group.disabled)):
        if resource.package_units.isdisjoint(units.values()):  # a gate on an alias would hold back that resource
            gates |= dict.fromkeys(resource.package_units, by_service[resource.service_id])
    return {unit: gate for unit, gate in gates.items() if gate != _NO_GATE}


def plan_mount_gates(groups: Iterable[GroupDef], fstab: str) -> dict[str, UnitGate]:
    """Return the gates that keep systemd from checking and mounting the file systems of exclusive groups.

    RequiresMountsFor= pulls in a disabled mount unit or a `noauto` entry of fstab, even for a unit that is refused.
    An automount would make the directory of a disk a mount point on every node, and so open all its gates.
    Like systemd-fstab-generator(8), this resolves symbolic links, but not for a share, whose server may hang. Nor does
    it follow a link that another user can replace, who could otherwise have any mount unit gated, and later disabled.
    """
    directories = set()
    disk_directories = set()
    managed_units = set()
    for group in groups:
        for resource in (*group.resources, *group.disabled):
            if resource.agent == "systemd":
                managed_units.add(resource.kind)
            if group.exclusive and not resource.policy.per_node and (directory := find_mount_point(resource)):
                if mounts_block_device(resource):
                    disk_directories.add(resolve_trusted_links(directory))
                else:
                    directories.add(directory)
    checked = [entry for entry in parse_fstab(fstab) if entry.path and entry.is_checked]
    gates = {}
    for directory in sorted(filter(str.isprintable, (directories | disk_directories) - {"/"})):
        gate = UnitGate(needs_permit=False, mount_points=frozenset({directory}), skips_unit=True)
        gates[f"{_escape_path(directory)}.mount"] = gate
        if directory in disk_directories:
            gates[f"{_escape_path(directory)}.automount"] = gate
        for entry in checked:
            if resolve_trusted_links(entry.directory) == directory:
                gates[f"systemd-fsck@{_escape_path(entry.path)}.service"] = gate
    return {unit: gate for unit, gate in gates.items() if unit not in managed_units}


def _list_primary_mounts(group: GroupDef, groups: Sequence[GroupDef]) -> set[str]:
    """Return the mount points of the group's ordered primaries, direct or not, that all their definitions have."""
    if not group.ordered_primary:
        return set()
    others = [other for other in groups if other.name != group.name]  # an edit may reverse the order
    by_definition = [
        {*map(find_mount_point, (*primary.resources, *primary.disabled)), *_list_primary_mounts(primary, others)}
        for primary in {other for other in others if other.name == group.ordered_primary}
    ]
    return set.intersection(*by_definition) - {""} if by_definition else set()


def _escape_path(path: str) -> str:
    """Return an absolute path as it appears in a unit name (systemd.unit(5), "String Escaping")."""
    escaped = re.sub(rb"^\.|[^\w:./]", lambda match: b"\\x%02x" % ord(match[0]), os.fsencode(path.strip("/")))
    return escaped.decode().replace("/", "-")
