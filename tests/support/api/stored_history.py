"""Histories on disk, which real `HistoryStore`s serve through the API as those of a cluster's nodes."""

from __future__ import annotations

import contextlib
import itertools
import tempfile
import time
from collections.abc import AsyncIterator, Iterable
from pathlib import Path

import msgspec
from msgspec.structs import replace

from hbcore.api.client.connection import ApiClient, connect
from hbcore.api.errors import ControlError
from hbcore.api.schema.events import (
    ArchivePage,
    ArchiveParams,
    ClusterEvent,
    HistoryParams,
    HistoryRecord,
    HistorySegment,
    StatusDelta,
)
from hbcore.api.schema.status import ClusterStatus, GroupState, NodeStatus
from hbcore.api.server.server import ApiServer
from hbcore.history import quota, records, segments
from hbcore.history.store import HistoryStore
from hbcore.messages.coded_text import coded
from tests.support.api.memory_backend import FakeBackend, sample_status

HOUR, DAY = 3600.0, 86400.0
NODES = NODE1, NODE2, NODE3 = "node1", "node2", "node3"
GROUP = sample_status().groups[0].name

_event_ids = itertools.count(1)


def make_event(at: float, node: str, code: str, **args: str) -> ClusterEvent:
    """Return an event about GROUP."""
    text = coded(code, group=GROUP, node=node, **args)
    return ClusterEvent(id=next(_event_ids), at=at, node=node, code=code, text=text, subject=GROUP)


def make_move(at: float, duration_s: float = 2.0, source: str = NODE2, to: str = NODE3) -> list[ClusterEvent]:
    """Return the events of an outage that begins on one node and ends on another."""
    stopping = make_event(at, source, "group-stopping", why=coded("cause-pinned"))
    return [stopping, make_event(at + duration_s, to, "group-started")]


def make_noise(since: float, count: int) -> list[ClusterEvent]:
    """Return the events of a flapping check, one a second."""
    return [make_event(since + index, NODE2, "check-passed", check="up") for index in range(count)]


class StoredCluster(FakeBackend):
    """Three nodes with a state directory each. NODE1 answers, and forwards the requests for the others.

    Attributes:
        now: When the cluster was created, in whole Unix seconds.
        down: The nodes that do not respond.
        old: The nodes that have only the methods of 1.0.0.
        offsets_s: How far the nodes' clocks are ahead.
        pages: The pages that were served, with their nodes.
    """

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self.now = time.time() // 1
        nodes = [NodeStatus(name=node, state="online") for node in NODES]
        self.current_status = replace(sample_status(NODE3), node=NODE1, nodes=nodes, at=self.now)
        self.directory = directory
        self.stores = {node: HistoryStore(node, directory / node, directory) for node in NODES}
        self.down: set[str] = set()
        self.old: set[str] = set()
        self.offsets_s: dict[str, float] = {}
        self.pages: list[tuple[str, ArchivePage]] = []

    def record(
        self,
        since: float,
        until: float,
        events: Iterable[ClusterEvent] = (),
        *,
        nodes: Iterable[str] = NODES,
        state: GroupState = "started",
        as_1_0_0: bool = False,
    ) -> None:
        """Write a closed segment on each of `nodes`, in which GROUP has one state."""
        logged = [HistoryRecord(at=event.at, event=event) for event in events]
        for node in nodes:
            groups = [replace(self.current_status.groups[0], state=state)]
            first = HistoryRecord(at=since, snapshot=replace(self.current_status, node=node, groups=groups, at=since))
            content = [first, *logged, HistoryRecord(at=until, changes=StatusDelta())]
            lines = (msgspec.json.encode(item) + b"\n" if as_1_0_0 else records.encode_line(item) for item in content)
            path = self.directory / node / quota.HISTORY_DIR / segments.format_name(since)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(b"".join(lines))

    def list_files(self, node: str, subdirectory: str) -> list[Path]:
        return sorted((self.directory / node / subdirectory).iterdir())

    def archive(self) -> None:
        """Let each node archive and prune, as it does after it has begun a segment."""
        for node, store in self.stores.items():
            if (self.directory / node).exists():
                store._start_archiving()
                while store._reader.submit(store._reader._work_queue.qsize).result(60):  # a batch queues the next
                    pass

    def delete_segments(self) -> None:
        """Leave only the archives, as when the segments have expired."""
        for path in self.directory.glob(f"*/{quota.HISTORY_DIR}/*"):
            path.unlink()

    def get_events(self, since: float | None, limit: int, *, local_only: bool) -> list[ClusterEvent]:
        return []

    def _get_store(self, node: str) -> HistoryStore:
        if node in self.down:
            raise ControlError("history-node-unreachable", node=node)
        return self.stores[node]

    async def get_history(self, params: HistoryParams) -> HistorySegment:
        return msgspec.json.decode(await self._get_store(params.node).read(params.at), type=HistorySegment)

    async def get_archive(self, params: ArchiveParams) -> ArchivePage:
        if not self.old.isdisjoint((NODE1, params.node)):
            raise ControlError("no-such-method", method="archive")
        page = msgspec.json.decode(await self._get_store(params.node).read_archive(params), type=ArchivePage)
        self.pages.append((params.node, page))
        return replace(page, now=page.now + self.offsets_s.get(params.node, 0.0))

    @contextlib.asynccontextmanager
    async def connect(self) -> AsyncIterator[tuple[ApiClient, ClusterStatus]]:
        """Serve the API, and yield a viewer's connection with the status."""
        with tempfile.TemporaryDirectory() as directory:  # the path of a socket must be short
            server = ApiServer(self, Path(directory, "s"))
            await server.start()
            try:
                async with connect(str(server.path), role="viewer") as client:
                    yield client, self.current_status
            finally:
                await server.close()
