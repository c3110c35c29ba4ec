"""A lab cluster with nine nodes, 50 groups of 10 addresses each, and 30 days of history."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from hbcore.api.schema.events import HistoryRecord
from hbcore.history import records, segments
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HBCORED, until, write_file
from tests.tools.bench.config_change import is_healthy

NODES = tuple(f"node{number}" for number in range(1, 10))
GROUPS, ADDRESSES_PER_GROUP, DAYS = 50, 10, 30
DAY_S = 86400
START_TIMEOUT_S = 300.0
# The lab's own subnet is too small. Without CAP_SYS_NICE, nine daemons cannot take all cores from the commands.
BOOT_SCRIPT = """ip address add "10.0.255.$(uname -n | tr -cd 0-9)/16" dev eth0
exec setpriv --bounding-set=-sys_nice --inh-caps=-sys_nice prlimit --rtprio=0 "$@"
"""


def get_address(group: int, index: int = 0) -> str:
    return f"10.0.{group}.{index + 1}"


@contextlib.contextmanager
def run_large_cluster() -> Iterator[Cluster]:
    lines = []
    for group in range(GROUPS):
        addresses = (f"{get_address(group, index)}/16/eth0" for index in range(ADDRESSES_PER_GROUP))
        lines.append(f"{NODES[group % len(NODES)]} {' '.join(addresses)}\n")
    files = {
        "ha.cf": f"node {' '.join(NODES)}\nmcast eth0 225.100.0.1 694 1 0\nping 192.168.100.254\n",
        "haresources": "".join(lines),
        "hbcore.yaml": "schema: 1\nprofile: vm\n",  # the nodes share the cores, as virtual machines do
    }
    with Cluster(nodes=NODES, command=("sh", "-c", BOOT_SCRIPT, "boot", *HBCORED)) as cluster:
        for node in NODES:
            for name, text in files.items():
                write_file(cluster.directory(node, "config") / name, text)
        cluster.start()
        until(lambda: is_healthy(cluster, GROUPS), START_TIMEOUT_S, 1.0)
        for node in NODES:
            _repeat_history(cluster.directory(node, "state") / "history", node)
        yield cluster


def _repeat_history(directory: Path, node: str) -> None:
    """Store what the node has recorded so far, the start of all groups, again for each earlier day."""
    for file in segments.list_segments(directory):
        recorded = segments.read_file(file, node, is_open=True).records
        for shift_s in range(DAY_S, DAYS * DAY_S, DAY_S):
            lines = (records.encode_line(_move_back(record, shift_s)) for record in recorded)
            (directory / segments.format_name(file.since - shift_s)).write_bytes(b"".join(lines))


def _move_back(record: HistoryRecord, shift_s: int) -> HistoryRecord:
    event = record.event and replace(record.event, at=record.event.at - shift_s)
    snapshot = record.snapshot and replace(record.snapshot, at=record.snapshot.at - shift_s)
    return replace(record, at=record.at - shift_s, event=event, snapshot=snapshot)
