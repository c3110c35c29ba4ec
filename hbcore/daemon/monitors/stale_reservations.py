"""Detect a SCSI reservation that has outlived storage fencing.

No node registers its key any more, so one that gets a new session or a new key cannot write. The result only raises an
alarm. Releasing the reservation would also readmit a node that it has locked out, and that may still be frozen.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence

from hbcore.agents.search_path import SEARCH_PATH
from hbcore.config.storage_fencing import list_default_disks
from hbcore.host.process.run import run_process
from hbcore.model.config import ClusterConfig

RECHECK_INTERVAL_S = 10.0  # only while a disk is reserved
QUERY_TIMEOUT_S = 20.0
MAX_OUTPUT_BYTES = 4096
# A process, because a disk can hang. Read-only, because udev examines a device again whenever a writer closes it.
READ_RESERVATION = ("sg_persist", "--in", "--read-reservation", "--no-inquiry", "--readonly")


def list_unfenced_disks(config: ClusterConfig, node: str) -> list[str]:
    """Return the disks of the node's groups that storage fencing would reserve, if no node uses that."""
    if config.storage_fenced_nodes:
        return []
    groups = (group for group in config.groups if node in group.prefer)
    return list(dict.fromkeys(disk for group in groups for disk in list_default_disks(group, config.groups)))


async def watch_reservations(disks: Sequence[str]) -> AsyncIterator[list[str]]:
    """Yield those of `disks` that are reserved, until none is. Without a fence device, nothing reserves one again."""
    while disks := [disk for disk in disks if await _is_reserved(disk)]:
        yield disks
        await asyncio.sleep(RECHECK_INTERVAL_S)


async def _is_reserved(disk: str) -> bool:
    try:
        result = await run_process(
            [*READ_RESERVATION, disk], QUERY_TIMEOUT_S, env={"PATH": SEARCH_PATH}, max_stdout=MAX_OUTPUT_BYTES
        )
    except OSError:  # fence_scsi cannot have run without this program either
        return False
    return b"Key=0x" in result.stdout
