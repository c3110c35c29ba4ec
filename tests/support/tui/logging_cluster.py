"""A log file and a failure for a `FakeCluster`."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

from hbcore.api.schema.events import ClusterEvent
from hbcore.messages.coded_text import coded
from tests.support.tui.memory_cluster import FakeCluster

CAUSE = '[436] PANIC:  could not write to file "pg_wal/xlogtemp.436": No space left on device'
_ROUTINE = "[911] app@shop LOG:  duration: 12.345 ms  execute S_1: SELECT * FROM orders WHERE customer = $1"
_SECONDS = 250  # on each side of the failure


def write_log(path: Path, failed_at: float, size: int) -> Path:
    """Write about `size` bytes in PostgreSQL's format, with `CAUSE` in the middle."""

    def format_line(offset_s: int, text: str) -> str:
        return f"{datetime.fromtimestamp(failed_at + offset_s, UTC):%Y-%m-%d %H:%M:%S.%f} UTC {text}\n"

    repeats = max(1, size // (2 * _SECONDS * len(format_line(0, _ROUTINE))))
    with path.open("w") as file:
        for offset_s in range(-_SECONDS, _SECONDS):
            # The service is silent from its crash until its restart.
            if offset_s == -2:
                file.write(format_line(offset_s, CAUSE))
            elif not -2 < offset_s < 3:
                file.write(format_line(offset_s, _ROUTINE) * repeats)
    return path


def fail_resource(cluster: FakeCluster, node: str, resource: str, at: float) -> None:
    """Record that a resource of the first group has failed."""
    group = cluster.current_status.groups[0]
    text = coded("resource-failed", group=group.display_name, resource=resource, node=node, count=1, detail="-")
    cluster.log.insert(0, ClusterEvent(id=1, at=at, node=node, code="resource-failed", subject=group.name, text=text))
