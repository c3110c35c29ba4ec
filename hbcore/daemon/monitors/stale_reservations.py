"""Detect a SCSI reservation that has outlived storage fencing.

No node registers its key any more, so one that gets a new session or a new key cannot write. The result only raises an
alarm. Releasing the reservation would also readmit a node that it has locked out, and that may still be frozen.
"""

from __future__ import annotations

import asyncio
import errno
from collections.abc import AsyncIterator, Sequence

from hbcore.agents.search_path import SEARCH_PATH
from hbcore.config.storage_fencing import list_default_disks
from hbcore.host.process.run import run_process
from hbcore.model.config import ClusterConfig

RECHECK_INTERVAL_S = 10.0  # only while a disk is reserved or has not answered
QUERY_TIMEOUT_S = 20.0
MAX_OUTPUT_BYTES = 4096
# A process, because a disk can hang. Read-only, because udev examines a device again whenever a writer closes it.
READ_RESERVATION = ("sg_persist", "--in", "--read-reservation", "--no-inquiry", "--readonly")
# Exit statuses for a disk that has no reservations at all: two kinds of "illegal request", and 50 plus the errno of a
# device that is not SCSI. See sg3_utils(8).
UNSUPPORTED = (5, 9, 50 + errno.EINVAL, 50 + errno.ENOTTY)


def list_unfenced_disks(config: ClusterConfig, node: str) -> list[str]:
    """Return the disks of the node's groups that storage fencing would reserve, if no node uses that."""
    if config.storage_fenced_nodes:
        return []
    groups = (group for group in config.groups if node in group.prefer)
    return list(dict.fromkeys(disk for group in groups for disk in list_default_disks(group, config.groups)))


async def watch_reservations(disks: Sequence[str]) -> AsyncIterator[list[str]]:
    """Yield those of `disks` that are reserved, until all are known to be free.

    Without a fence device, nothing reserves a free disk again. A disk that does not answer, such as one whose iSCSI
    session is not up yet, keeps its last result and is asked again.
    """
    reserved: list[str] = []
    while True:
        answers = {disk: await _is_reserved(disk) for disk in disks}
        disks = [disk for disk in disks if answers[disk] is not False]
        if not disks:
            return
        reserved = [disk for disk in disks if answers[disk] or disk in reserved]
        yield reserved
        await asyncio.sleep(RECHECK_INTERVAL_S)


async def _is_reserved(disk: str) -> bool | None:
    """Return whether the disk is reserved, or None if the query failed."""
    try:
        result = await run_process(
            [*READ_RESERVATION, disk], QUERY_TIMEOUT_S, env={"PATH": SEARCH_PATH}, max_stdout=MAX_OUTPUT_BYTES
        )
    except FileNotFoundError:  # fence_scsi cannot have run without this program either
        return False
    except OSError:
        return None
    if result.returncode == 0:
        return b"Key=0x" in result.stdout
    return False if result.returncode in UNSUPPORTED else None
