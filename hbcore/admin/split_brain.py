"""Decide from the two copies of a group's data whether they have diverged, and whether one may be discarded.

The functions are pure. They rely on DRBD's generation identifiers rather than on its report of a split brain, which
often only one node makes, and which does not survive a reboot.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator

from hbcore.api.errors import ControlError
from hbcore.api.requests.drbd import NodeCopy, ResourceCopy, VolumeCopy
from hbcore.model.replication import DiskState

# DRBD makes any of these UpToDate when it becomes the source of a resync.
USABLE_DISKS = (DiskState.UP_TO_DATE, DiskState.CONSISTENT, DiskState.OUTDATED)
NEW_METADATA_UUID = 4  # the current UUID after `drbdadm create-md`


def list_generations(volume: VolumeCopy) -> list[int]:
    """Return the volume's UUIDs, current one first, without the lowest bit, which only records the role."""
    return [int(identifier, 16) & ~1 for identifier in volume.generation]


def has_own_changes(volume: VolumeCopy, other: VolumeCopy) -> bool:
    """True if `other` neither has the current generation of `volume` nor descends from it."""
    current = list_generations(volume)[0]
    return current != NEW_METADATA_UUID and current not in list_generations(other)


def _pair_resources(one: NodeCopy, other: NodeCopy) -> Iterator[tuple[ResourceCopy, ResourceCopy]]:
    """Yield both copies of each resource that is not connected on both nodes."""
    others = {item.resource: item for item in other.resources}
    for item in one.resources:
        if item.resource in others and not (item.connected and others[item.resource].connected):
            yield item, others[item.resource]


def list_diverged(one: NodeCopy, other: NodeCopy) -> list[str]:
    """Return the resources with a volume that both nodes have modified independently."""
    return [
        left.resource
        for left, right in _pair_resources(one, other)
        if any(
            has_own_changes(a, b) and has_own_changes(b, a) for a, b in zip(left.volumes, right.volumes, strict=False)
        )
    ]


def require_disks(copy: NodeCopy) -> None:
    """Raise ControlError unless every resource of the node is up and has its disks."""
    for item in copy.resources:
        if not item.volumes:
            raise ControlError("recover-no-disk", node=copy.node, resource=item.resource)


def require_discardable(group: str, victim: NodeCopy) -> None:
    """Raise ControlError if the node's copy is in use."""
    require_disks(victim)
    if victim.runs_group:
        raise ControlError("recover-runs-group", node=victim.node, group=group)
    for item in victim.resources:
        if item.role != "Secondary":
            raise ControlError("recover-primary", node=victim.node, resource=item.resource)


def require_usable(survivor: NodeCopy) -> None:
    """Raise ControlError unless the node's copy can be the source of a resync."""
    require_disks(survivor)
    for item in survivor.resources:
        if item.disk not in USABLE_DISKS:
            raise ControlError("recover-unusable", node=survivor.node, resource=item.resource, disk=item.disk)


def require_recoverable(group: str, victim: NodeCopy, survivor: NodeCopy) -> None:
    """Raise ControlError unless there is a split brain, and discarding `victim` leaves exactly the other copy."""
    require_disks(victim)
    require_usable(survivor)
    if not list_diverged(victim, survivor):
        raise ControlError("recover-no-split-brain", group=group)
    require_discardable(group, victim)
    for lost, kept in _pair_resources(victim, survivor):
        if len(lost.volumes) != len(kept.volumes):
            raise ControlError("recover-volumes-differ", resource=lost.resource)
        if policies := lost.policies | kept.policies:  # DRBD applies them before --discard-my-data
            options = ", ".join(f"{option} {policy}" for option, policy in policies.items())
            raise ControlError("recover-policy", resource=lost.resource, options=options)
        for volume, other in zip(lost.volumes, kept.volumes, strict=True):
            # --discard-my-data applies only to the volumes that have diverged. Any other follows the newer copy.
            if volume.consistent and has_own_changes(volume, other) and not has_own_changes(other, volume):
                raise ControlError("recover-mixed", node=victim.node, device=volume.device)


def compute_digest(copy: NodeCopy, *, is_discarded: bool) -> str:
    """Return a value that changes if the copy is no longer the one that the operator has decided about.

    The copy that is kept may be in use, so only its current generation counts.
    """
    facts = [
        (item.resource, [list_generations(volume)[0] for volume in item.volumes], is_discarded and item.changed_bytes)
        for item in copy.resources
    ]
    return hashlib.sha256(repr((copy.node, is_discarded, facts)).encode()).hexdigest()[:32]
