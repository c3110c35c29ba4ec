"""Decide how services that are already installed, enabled or running come under cluster control.

Setup, `node add` and every configuration change use these rules (docs/design/resources.md#adoption). The caller
sends `build_inspection` to each node, passes the replies to `plan_adoption`, and applies the resulting requests before
any daemon loads the resources. A daemon then finds at most one copy, on the node that the preview has named, unless
the preview has warned about the others.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import filterfalse

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.errors import make_message
from hbcore.api.requests.adoption import AdoptServices, InspectServices, ResourceRef, ServiceCopy
from hbcore.api.schema.base import Message
from hbcore.api.schema.replication import ConfigFinding
from hbcore.api.schema.status import ClusterStatus
from hbcore.config.cluster import FILE_NAMES
from hbcore.config.load import parse_draft
from hbcore.config.mounts import find_mount_point, is_opaque_storage
from hbcore.host.storage.config_versions import FileContents
from hbcore.messages.coded_text import coded
from hbcore.model.config import GroupDef, Resource, is_network_share
from hbcore.model.group_change import list_dropped_nodes


class ClusterPlacement(Struct, frozen=True, kw_only=True):
    """Where groups run before and after a change.

    Attributes:
        owners: The node on which each group will run, by `GroupDef.name`. Without one, nothing is stopped.
        running: The groups that the cluster runs now, with their old definitions, by node.
        frozen_nodes: The nodes on which nothing may be stopped.
        is_joining: The resources are new only to the inspected nodes, which join a running cluster.
        old_devices: The device that the cluster has mounted so far, by mount point.
        homeless: The groups that will wait for a home. hbcored would stop whatever it finds of them.
    """

    owners: Mapping[str, str]
    running: Mapping[str, Sequence[GroupDef]] = {}
    frozen_nodes: Collection[str] = ()
    is_joining: bool = False
    old_devices: Mapping[str, str] = {}
    homeless: Collection[str] = ()

    @classmethod
    def from_status(cls, status: ClusterStatus, groups: Sequence[GroupDef]) -> ClusterPlacement:
        """Return the current placement of a running cluster, whose definitions are `groups`."""
        owners = {group.name: group.node for group in status.groups if group.node}
        running = {node: [group for group in groups if owners.get(group.name) == node] for node in set(owners.values())}
        frozen = [override.subject for override in status.state_overrides if override.kind == "maintenance"]
        mounts = (item for group in groups for item in group.resources if find_mount_point(item))
        devices = {find_mount_point(item): _get_source(item) for item in mounts}
        return cls(owners=owners, running=running, frozen_nodes=frozen, old_devices=devices)

    def is_managed(self, group: str, resource: Resource, node: str) -> bool:
        """True if the cluster already runs this service on the node: in any group, or here with other parameters."""
        running = self.running.get(node, ())
        previous = {(r.name, r.kind, r.filesystem) for old in running if old.name == group for r in old.resources}
        is_edited = (resource.name, resource.kind, resource.filesystem) in previous
        return is_edited or any(resource.service_id in old.services for old in running)


class AdoptionPlan(Struct, frozen=True):
    """What a change does with the existing copies of its new resources.

    Attributes:
        owners: `ClusterPlacement.owners`, except that a group starts where its DRBD resource is already Primary.
        summary: Where each resource runs now, which copy is kept, and what the cluster restarts.
        requests: The request for each node that has something to stop or disable.
        findings: The warnings and errors for each node.
        running_on: The nodes that have copies, those with the most first. Per-node services do not count.
        adopted: The node of each resource that already runs where its group will, and is not restarted.
    """

    owners: Mapping[str, str]
    summary: list[Message]
    requests: dict[str, AdoptServices]
    findings: dict[str, list[ConfigFinding]]
    running_on: list[str]
    adopted: dict[ResourceRef, str]


def build_inspection(files: FileContents, old_groups: Sequence[GroupDef] = ()) -> InspectServices:
    """Return the query for the resources that `files` add to `old_groups`, except addresses and notifiers.

    All resources of a group are new if it admits a node that it has excluded so far.
    """
    before = {group.name: group for group in old_groups}
    known = {(group.name, r.identity) for group in old_groups for r in group.resources}
    # A disk is not new when its group gets another address: the advice to copy files to it would overwrite its data.
    known_disks = {r.identity for group in old_groups for r in group.resources if r.filesystem}
    refs = []
    names = list(FILE_NAMES)
    for group in parse_draft(files).groups:
        gains_node = bool(list_dropped_nodes(group, before.get(group.name, group)))
        for resource in _list_services(group):
            if gains_node or ((group.name, resource.identity) not in known and resource.identity not in known_disks):
                refs.append(ResourceRef(group=group.name, name=resource.name))
                names += [path for _, path in resource.secrets if path in files]
    return InspectServices(files={name: files.get(name) for name in names}, resources=refs)


def plan_adoption(
    inspection: InspectServices, copies: Mapping[str, Sequence[ServiceCopy]], placement: ClusterPlacement
) -> AdoptionPlan:
    """Plan the adoption, given each node's reply to `inspection` in `copies`, whose order breaks ties."""
    return _AdoptionPlanner(inspection, copies, placement).build_plan()


def check_disabled_mounts(old_groups: Sequence[GroupDef], groups: Sequence[GroupDef]) -> Iterator[ConfigFinding]:
    """Refuse another source for a mount that is or becomes disabled. Nothing would ever compare it with the old one."""
    old_mounts = {find_mount_point(item): (item, is_disabled) for _, item, is_disabled in _iter_mounts(old_groups)}
    accepting = {group.name for group in (*old_groups, *groups) if group.accepts_hidden_files}  # as before a rollback
    for group, mount, is_disabled in _iter_mounts(groups):
        directory, device = find_mount_point(mount), _get_source(mount)
        old, was_disabled = old_mounts.get(directory, (mount, False))
        if (is_disabled or was_disabled) and _get_source(old) != device and group.name not in accepting:
            yield ConfigFinding(
                severity="error",
                code="adopt-replaces-disabled",
                text=coded("adopt-replaces-disabled", device=device, directory=directory),
                location=f"haresources:{group.location.line}",
            )


def _iter_mounts(groups: Sequence[GroupDef]) -> Iterator[tuple[GroupDef, Resource, bool]]:
    """Yield each mount with its group, and whether it is disabled."""
    for group in groups:
        for resource in filter(find_mount_point, (*group.resources, *group.disabled)):
            yield group, resource, resource in group.disabled


def describe_steps(request: AdoptServices) -> list[Message]:
    """Return the steps of a request, in the order of their execution."""
    return [
        *(make_message("adopt-disable", unit=unit) for unit in request.disable),
        *(make_message("adopt-stop", name=ref.name) for ref in request.stop),
    ]


def describe_undo(request: AdoptServices, node: str) -> Iterator[Message]:
    """Yield the instructions for reverting a request by hand."""
    if request.disable:
        yield make_message("adopt-undo-disable", node=node, units=" ".join(request.disable))
    if stopped := [ref.name for ref in reversed(request.stop)]:
        yield make_message("adopt-undo-stop", node=node, names=", ".join(stopped))


class _AdoptionPlanner:
    def __init__(
        self, inspection: InspectServices, copies: Mapping[str, Sequence[ServiceCopy]], placement: ClusterPlacement
    ) -> None:
        self._inspection = inspection
        self._copies = copies
        self._groups = {group.name: group for group in parse_draft(inspection.files).groups}
        self._resources = {
            ResourceRef(group=group.name, name=resource.name): resource
            for group in self._groups.values()
            for resource in group.resources
        }
        # The nodes on which each new resource runs outside the cluster's control.
        self._found_on: dict[ResourceRef, list[str]] = {ref: [] for ref in inspection.resources}
        self._unknown: set[tuple[ResourceRef, str]] = set()  # likewise, the resources and nodes where it may run
        for node, found in self._copies.items():
            for copy in found:
                ref = copy.resource
                if copy.state == "stopped" or placement.is_managed(ref.group, self._resources[ref], node):
                    continue
                if copy.state == "running":
                    self._found_on[ref].append(node)
                else:
                    self._unknown.add((ref, node))
        self._placement = replace(placement, owners={**placement.owners, **self._find_primaries(placement)})

    def _find_primaries(self, placement: ClusterPlacement) -> dict[str, str]:
        """Return the node on which a DRBD resource is already Primary, for each group that the cluster does not run."""
        active = {group.name for groups in placement.running.values() for group in groups}
        return {
            ref.group: nodes[0]
            for ref, nodes in self._found_on.items()
            if nodes and self._resources[ref].drbd_resource and ref.group not in active
        }

    def build_plan(self) -> AdoptionPlan:
        summary = [self._summarize(ref) for ref, nodes in self._found_on.items() if nodes]
        for name in dict.fromkeys(ref.group for ref in self._inspection.resources):
            summary += self._announce_restart(self._groups[name])
        requests = {node: self._build_request(node) for node in self._copies}
        exclusive_copies = [nodes for ref, nodes in self._found_on.items() if not self._resources[ref].policy.per_node]
        counts = Counter(node for node in self._copies for nodes in exclusive_copies if node in nodes)
        return AdoptionPlan(
            self._placement.owners,
            summary,
            {node: request for node, request in requests.items() if describe_steps(request)},
            {node: [f for copy in found for f in self._check(copy, node)] for node, found in self._copies.items()},
            [node for node, _ in counts.most_common()],
            {ref: node for group in self._groups.values() for ref, node in self._list_adopted(group)},
        )

    def _list_adopted(self, group: GroupDef) -> Iterator[tuple[ResourceRef, str]]:
        """Yield the new resources that run on the group's node, as do all services before them."""
        node = self._placement.owners.get(group.name, "")
        for resource in _list_services(group):
            ref = ResourceRef(group=group.name, name=resource.name)
            if node in self._found_on.get(ref, ()):
                yield ref, node
            elif not self._placement.is_managed(group.name, resource, node):
                return

    def _must_stop(self, ref: ResourceRef, node: str) -> bool:
        has_owner = ref.group in self._placement.owners
        return has_owner and self._is_surplus(ref, node) and not self._list_unknown_successors(ref, node)

    def _list_unknown_successors(self, ref: ResourceRef, node: str) -> list[str]:
        """Return the later resources of the group that may be running on the node, and using this one."""
        names = [resource.name for resource in self._groups[ref.group].resources]
        later = names[names.index(ref.name) + 1 :]
        return [name for name in later if (ResourceRef(group=ref.group, name=name), node) in self._unknown]

    def _is_surplus(self, ref: ResourceRef, node: str) -> bool:
        resource = self._resources[ref]
        if node not in self._found_on[ref] or node in self._placement.frozen_nodes:
            return False
        if resource.policy.per_node or resource.drbd_resource:  # only the daemon can demote DRBD safely
            return False
        local_groups = (group for name, group in self._groups.items() if self._placement.owners.get(name) == node)
        return not any(resource.service_id in group.services for group in local_groups)

    def _list_kept(self, ref: ResourceRef) -> list[str]:
        return [node for node in self._found_on[ref] if not self._must_stop(ref, node)]

    def _summarize(self, ref: ResourceRef) -> Message:
        nodes = ", ".join(self._found_on[ref])
        if kept := self._list_kept(ref):
            return make_message("adopt-keeps", resource=ref.name, nodes=nodes, kept=", ".join(kept))
        return make_message("adopt-keeps-none", resource=ref.name, nodes=nodes)

    def _announce_restart(self, group: GroupDef) -> Iterator[Message]:
        """Announce the engine's rule that a resource which runs before its predecessors is stopped first."""
        node = self._placement.owners.get(group.name, "")
        if node in self._placement.frozen_nodes:
            return
        predecessor = ""
        for resource in _list_services(group):
            found_on = self._found_on.get(ResourceRef(group=group.name, name=resource.name), [])
            if node not in found_on and not self._placement.is_managed(group.name, resource, node):
                predecessor = predecessor or resource.name
            elif predecessor:
                yield make_message("adopt-restarts", resource=resource.name, node=node, predecessor=predecessor)

    def _build_request(self, node: str) -> AdoptServices:
        copies = [copy for copy in self._copies[node] if not self._resources[copy.resource].policy.per_node]
        stop = [copy.resource for copy in reversed(copies) if self._must_stop(copy.resource, node)]
        disable = dict.fromkeys(copy.enabled_unit for copy in copies if copy.enabled_unit)
        return AdoptServices(files=self._inspection.files, disable=list(disable), stop=stop)

    def _is_mounted_by_hand(self, copy: ServiceCopy, node: str) -> bool:
        """True if the disk is mounted on a directory that no resource would unmount."""
        if not copy.other_directory:
            return False
        groups = (*self._groups.values(), *self._placement.running.get(node, ()))
        mount_points = {find_mount_point(resource) for group in groups for resource in group.resources}
        return copy.other_directory not in mount_points

    def _check_hidden_files(self, copy: ServiceCopy, node: str) -> tuple[str, bool] | None:
        """Return a message code, and whether it is an error, if a new disk may lack the files that it replaces."""
        resource = self._resources[copy.resource]
        device = _get_source(resource)
        old_device = self._placement.old_devices.get(find_mount_point(resource))
        # Copying the files of a joining node to the disk would overwrite the cluster's data.
        if self._placement.is_joining or old_device == device or self._groups[copy.resource.group].accepts_hidden_files:
            return None
        copies = [other for found in self._copies.values() for other in found if other.resource == copy.resource]
        # If the disk is mounted on any node, the service already uses it. This does not apply to a share that replaces
        # another, because the mount of the old share can be mistaken for the new one.
        is_in_use = any(other.state == "running" and not other.other_device for other in copies)
        if is_in_use and not (old_device and is_network_share(device)):
            return None
        if old_device:  # only the node that has the old disk mounted can compare the two
            is_copied = any(other.other_device and other.disk_contents == "same" for other in copies)
            is_first = node == next(filterfalse(self._groups[copy.resource.group].excludes, self._copies))
            return ("adopt-replaces-data", True) if copy.disk_contents and is_first and not is_copied else None
        if copy.mount_point_unreadable:
            return "adopt-may-hide-data", bool(copy.disk_contents)
        if not copy.hides_data or copy.disk_contents == "same":
            return None
        if copy.disk_contents == "unread":
            is_copied = any(other.disk_contents == "same" for other in copies)
            return None if is_copied else ("adopt-disk-unreadable", True)
        return "adopt-hides-data", bool(copy.disk_contents)

    def _check(self, copy: ServiceCopy, node: str) -> Iterator[ConfigFinding]:
        ref = copy.resource
        resource = self._resources[ref]
        group = self._groups[ref.group]
        owner = self._placement.owners.get(group.name)

        def make_warning(code: str, **args: str) -> ConfigFinding:
            text = coded(code, resource=ref.name, **args)
            location = f"haresources:{group.location.line}"
            return ConfigFinding(severity="warning", code=code, text=text, location=location, values=[ref.name])

        if group.excludes(node):
            is_leaving = self._placement.is_managed(group.name, resource, node)
            if resource.filesystem and group.claims_disks and copy.other_directory and not is_leaving:
                args = {"device": resource.filesystem[0], "other": copy.other_directory, "node": node}
                yield replace(make_warning("adopt-mounted-on-excluded", **args), severity="error")
            return
        if resource.filesystem and not self._placement.is_managed(group.name, resource, node):
            device, directory, _ = resource.filesystem
            if copy.other_device:
                finding = make_warning(
                    "adopt-other-device", device=device, directory=directory, other=copy.other_device
                )
                yield replace(finding, severity="error")
            if group.claims_disks and not resource.policy.per_node and self._is_mounted_by_hand(copy, node):
                finding = make_warning("adopt-other-directory", device=device, other=copy.other_directory)
                yield replace(finding, severity="error")
        if find_mount_point(resource) and (problem := self._check_hidden_files(copy, node)):
            code, is_error = problem
            device, directory = _get_source(resource), find_mount_point(resource)
            finding = make_warning(code, device=device, directory=directory)
            yield replace(finding, severity="error") if is_error else finding
        if resource.policy.per_node:
            return
        if (ref, node) in self._unknown:
            yield make_warning("adopt-state-unknown")
        if copy.is_unit_unknown:
            yield replace(make_warning("adopt-unit-unknown"), severity="note")
        if group.name in self._placement.homeless and node in self._found_on[ref]:
            yield replace(make_warning("adopt-no-home", node=node, group=group.display_name), severity="error")
            return
        if not self._is_surplus(ref, node):
            return
        if owner is None:
            yield make_warning("adopt-owner-unknown", node=node)
        elif successors := self._list_unknown_successors(ref, node):
            yield make_warning("adopt-maybe-in-use", node=node, successors=", ".join(successors))
        elif owner not in self._found_on[ref] and not self._placement.is_managed(group.name, resource, owner):
            yield make_warning("adopt-starts-elsewhere", node=node, owner=owner)
        elif group.exclusive and not _follows_shared_storage(resource, group):
            yield make_warning("adopt-separate-data", node=node, owner=owner)


def _get_source(mount: Resource) -> str:
    """Return the device of a Filesystem resource, or the name of a mount unit."""
    return mount.filesystem[0] if mount.filesystem else mount.name


def _list_services(group: GroupDef) -> list[Resource]:
    return [resource for resource in group.resources if resource.is_service]


def _follows_shared_storage(resource: Resource, group: GroupDef) -> bool:
    """True if the resource is storage, or starts after some."""
    candidates = group.resources[: group.resources.index(resource) + 1]
    return any(other.filesystem or is_opaque_storage(other) for other in candidates)
