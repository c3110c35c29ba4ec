"""Check that storage fencing reserves the disks of the groups, and say which groups it does not protect."""

from __future__ import annotations

import os
import shutil

from hbcore.config.syntax.lines import ProblemReport
from hbcore.daemon.drivers import scsi_fencing
from hbcore.daemon.monitors.unlisted_disks import Inventory, find_unlisted_disks, read_mount_units
from hbcore.host.fence_agent_paths import SEARCH_PATH
from hbcore.host.storage import block_devices, scsi_reservations
from hbcore.model.config import ClusterConfig, FenceDevice, Problem
from hbcore.paths import get_runtime_dir

SG_PERSIST = "sg_persist"  # fence_scsi runs it, and its package does not always depend on it


def find_problems(config: ClusterConfig, node: str, *, asks_disks: bool) -> tuple[Problem, ...]:
    """Reject a list that omits a shared disk, and warn about each exclusive group for which a lockout is no proof.

    With `asks_disks`, also reject a disk of a group on which `node`, this host, could not register its key. It would
    then start no exclusive group at all. Likewise reject one that is mounted here, if another node could be the first
    to reserve it. A disk that does not answer delays the result by up to 15 s.
    """
    findings = ProblemReport("hbcore.yaml")
    for unlisted in find_unlisted_disks(config, Inventory(read_mount_units(config))):
        device = unlisted.device
        line, group_name = device.location.line, unlisted.group.display_name
        if unlisted.disk.startswith("/dev/"):
            findings.error(line, "fencing-disk-unlisted", node=device.node, disk=unlisted.disk, group=group_name)
        else:  # a mount unit for a share, which no list can name
            findings.warning(line, "fencing-no-proof", nodes=device.node, agent=device.agent, group=group_name)
    devices = [device for device in config.fencing if device.is_storage_fence]
    for group in (group for group in config.groups if group.exclusive):
        if useless := [
            device for device in devices if device.node in group.prefer and not config.can_fence(device.node, group)
        ]:
            nodes = ", ".join(device.node for device in useless)
            first = useless[0]
            findings.warning(
                first.location.line, "fencing-no-proof", agent=first.agent, group=group.display_name, nodes=nodes
            )
    if asks_disks and node in config.resource_nodes:
        _check_host(devices, node, findings)
    return findings.finish()


def _check_host(devices: list[FenceDevice], node: str, findings: ProblemReport) -> None:
    """Report what would keep this host, `node`, from using the disks that the storage fence `devices` reserve."""
    uses_fence_scsi = any(device.node == node and device.agent == "fence_scsi" for device in devices)
    if uses_fence_scsi and shutil.which(SG_PERSIST, path=SEARCH_PATH) is None:
        findings.warning(devices[0].location.line, "fencing-needs-sg-persist", node=node)
    # A disk that has had this node's key may only be unreachable, which must not prevent other changes.
    known = scsi_fencing.list_registered_disks(get_runtime_dir() / scsi_fencing.STATE_FILE)
    following = [device for device in devices if device.follows_groups]
    # All of these derive the same disks from the groups, so the first stands for the rest.
    for disk in (disk for device in following[:1] for disk in device.reserved_disks if disk not in known):
        line = following[0].location.line
        try:
            keys = scsi_reservations.read_keys(disk).keys
        except OSError as error:
            can_tell = os.geteuid() == 0 or not isinstance(error, PermissionError)
            if can_tell and any(device.node == node for device in following):
                findings.error(line, "fencing-disk-unusable", disk=disk, node=node, reason=str(error.strerror))
            continue
        block_device = block_devices.find_block_device(disk)
        others = [device.node for device in following if device.node != node]
        if others and not keys and block_device is not None and block_devices.is_mounted(block_device):
            findings.error(line, "fencing-disk-mounted", disk=disk, node=node, other=others[0])
