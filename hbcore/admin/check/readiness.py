"""Check whether this node could start its groups, for `hbctl config check`, `hbctl doctor` and previews.

Disks and units are examined by the daemon's own monitors, so a warning here has the code and the text of its alarm.
These are not preflight checks, because they start processes, and pulse would keep their modules in memory.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from hbcore.agents.lookup import AgentPaths, map_units
from hbcore.config.mounts import iter_mounts
from hbcore.config.syntax.lines import ProblemReport
from hbcore.daemon.drivers.unit_gate_plan import plan_gates
from hbcore.daemon.monitors.shared_disks import RequiredDisk, iter_required_disks, watch_disks
from hbcore.daemon.monitors.units import check_units
from hbcore.host.procfs import list_mounts
from hbcore.model.config import ClusterConfig, GroupDef, Problem, Resource


def find_problems(config: ClusterConfig, config_dir: Path, node: str) -> tuple[Problem, ...]:
    """Check the units, mount points and disks of `node`, which is this host."""
    findings = ProblemReport("haresources")
    units = map_units(config.groups, AgentPaths(config_dir))
    for warning in check_units(config.groups, units, plan_gates(config.groups, units)).warnings:
        # hbcored installs the gates when it starts, and the preflight checks report a systemd that does not answer.
        if warning.code not in ("alarm-unit-ungated", "alarm-units-unchecked"):
            findings.warning(0, warning.code, node=node, **warning.args)
    mounted = {entry.directory for entry in list_mounts()}  # not accessed, because a share may hang
    for mount in iter_mounts(config.groups):
        path = os.path.normpath(mount.directory)
        if path.startswith("/") and path not in mounted and not os.path.isdir(path):
            findings.warning(mount.group.location.line, "mount-point-missing", path=path)
    return (*findings.finish(), *check_disks(config.groups, node))


def check_disks(groups: Sequence[GroupDef], node: str, skip: Collection[Resource] = ()) -> tuple[Problem, ...]:
    """Report the disks that `node`, which is this host, lacks, except for groups whose resources are all in `skip`."""
    findings = ProblemReport("haresources")
    skipped = set(skip)
    checked = [group for group in groups if node in group.prefer and not skipped.issuperset(group.resources)]
    required = [disk for disk in iter_required_disks(groups, node) if disk.group in checked]
    visible = [disk for disk in required if os.geteuid() == 0 or not disk.is_volume_group]

    async def find_missing() -> list[RequiredDisk]:
        return await anext(watch_disks(visible))

    missing = []
    if visible:
        with ThreadPoolExecutor(1) as executor:  # the calling thread may already run an event loop
            missing = executor.submit(asyncio.run, find_missing()).result()
    for disk in missing:
        group = disk.group
        findings.warning(
            group.location.line, "alarm-disk-missing", device=disk.name, node=node, group=group.display_name
        )
    for mount in iter_mounts(checked):
        if mount.path and RequiredDisk(mount.group, mount.device) not in required and not os.path.exists(mount.path):
            findings.note(mount.group.location.line, "disk-not-verified", device=mount.device)
    return findings.finish()
