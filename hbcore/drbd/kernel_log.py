"""Find an unresolved split brain in the kernel log.

DRBD's state does not show one: the connection is merely StandAlone, or WFConnection if the peer disconnected first.
"""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import Collection, Iterable
from pathlib import Path

KMSG = Path("/dev/kmsg")
MAX_RECORD_BYTES = 8192  # each read returns one record (the kernel's Documentation/ABI/testing/dev-kmsg)
MAX_RECORDS = 200_000
RECORDS_PER_BATCH = 500  # other tasks run between batches

# A priority below 8 marks the kernel's own records. A split brain ends when replication begins, in the terms of DRBD
# 8.4 or 9. Attaching the disk again, as after a reboot, resolves nothing.
_RECORD = re.compile(
    rb"[0-7],[^;]*;(?:block|drbd \S+) (?P<device>drbd\d+)(?: \S+)?: "
    rb"(?:(?P<detected>Split-Brain detected but unresolved)"
    rb"|.*(?:conn\( WFReportParams|repl\( Off) -> (?:Connected|Established|WFBitMap|WFSyncUUID))"
)


async def read_split_brain(devices: Collection[str]) -> bool | None:
    """Like `find_split_brain`, for this host's kernel log. The result is also None if that cannot be read."""
    records = []
    try:
        fd = os.open(KMSG, os.O_RDONLY | os.O_NONBLOCK)
    except OSError:
        return None
    try:
        for count in range(1, MAX_RECORDS):
            try:
                record = os.read(fd, MAX_RECORD_BYTES)
            except BrokenPipeError:  # the next record has been overwritten
                continue
            except OSError:  # normally EAGAIN, at the end of the log
                break
            if not record:
                break
            if b"drbd" in record:
                records.append(record)
            if count % RECORDS_PER_BATCH == 0:
                await asyncio.sleep(0)
    finally:
        os.close(fd)
    return find_split_brain(b"".join(records).splitlines(), devices)


def find_split_brain(records: Iterable[bytes], devices: Collection[str]) -> bool | None:
    """Return whether one of the devices has an unresolved split brain, or None if the log no longer tells.

    Args:
        records: The records of /dev/kmsg, oldest first.
        devices: The volumes of one resource, such as "/dev/drbd0".
    """
    matches = filter(None, map(_RECORD.match, records))
    latest = {f"/dev/{match['device'].decode()}": bool(match["detected"]) for match in matches}
    verdicts = [latest.get(device) for device in devices]
    if any(verdicts):
        return True
    return None if None in verdicts else False
