"""Remember when each group last served on this node with its present resources.

The times are stored by a digest of the resources, so they follow a renamed group, and do not apply to an edited one.
The digest includes the node's name, because a node may be rebuilt from a copy of another one's disk.
The engine does not depend on them. A file that is missing or damaged leaves every group untested.
See docs/design/administration.md#standbys.
"""

from __future__ import annotations

import hashlib
import heapq
import os
import time
from pathlib import Path

import msgspec

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.resource_state import MonitorFinding
from hbcore.engine.state import EngineState
from hbcore.host.process.async_writer import AsyncWriter
from hbcore.host.storage import atomic_file
from hbcore.host.storage.node_state import LAST_SERVED_FILE
from hbcore.host.storage.record_file import RecordFile
from hbcore.model import stored_format
from hbcore.model.config import SECOND, GroupDef
from hbcore.model.heartbeat import MAX_GROUPS, CheckHealth

REFRESH_NS = 3600 * SECOND  # how far the time of a serving group may lag, and so what a power loss forgets
PROBATION_NS = 60 * SECOND  # a service that fails this soon after its start has proved nothing
MAX_RECORDS = 4 * MAX_GROUPS  # those of earlier resources are kept, because an undo makes them apply again
STORE = RecordFile(LAST_SERVED_FILE, 1, dict[str, float], {0: stored_format.keep})


class _Run(msgspec.Struct, frozen=True):
    """A period in which a group serves.

    Attributes:
        digest: That of the group's resources.
        began_ns: When the period began.
        failures: The group's fail count at that time.
        earlier_at: The Unix time that was on record then, which a failure during the probation restores.
    """

    digest: str
    began_ns: int
    failures: int
    earlier_at: float | None


class LastServedMonitor:
    """The times at which the groups last served on this node. Only a background thread waits for the disk."""

    def __init__(self, state: EngineState, state_dir: Path) -> None:
        self._state = state
        self._path = state_dir / LAST_SERVED_FILE
        # Each write replaces the file, so the present contents make up for any that a stalled disk has dropped.
        self._writer = AsyncWriter(self._write, lambda dropped: STORE.encode(self._times))
        times, self.damaged_files = STORE.load(state_dir)
        self._times = times or {}  # Unix times, by the digest of the resources
        self._runs: dict[str, _Run] = {}  # by group
        self._digests: dict[str, tuple[GroupDef, str]] = {}  # by group; a cache for the definition that was seen last
        self._saved_ns = 0
        self._has_write_failed = False

    def list_times(self) -> dict[str, float]:
        """Return the Unix time for each group that has served here with its configured resources, by name."""
        digests = {name: self._get_digest(group) for name, group in self._state.groups.items()}
        return {name: self._times[digest] for name, digest in digests.items() if digest in self._times}

    def observe(self, now_ns: int) -> None:
        """Record which groups serve. Call this when the state of a group has changed, and periodically."""
        groups = self._state.groups
        serving = {name: self._get_digest(group) for name, group in groups.items() if _is_serving(group)}
        ended = [name for name, run in self._runs.items() if serving.get(name) != run.digest]
        for name in ended:
            self._end_run(self._runs.pop(name), groups.get(name), now_ns)
        begun = serving.keys() - self._runs.keys()
        for name in begun:
            digest = serving[name]
            self._runs[name] = _Run(digest, now_ns, _count_failures(groups[name]), self._times.get(digest))
        is_outdated = bool(serving or self._has_write_failed) and now_ns - self._saved_ns >= REFRESH_NS
        if ended or begun or is_outdated:
            self._times |= dict.fromkeys(serving.values(), time.time())
            self._save(now_ns)

    def _end_run(self, run: _Run, group: Group | None, now_ns: int) -> None:
        has_failed = group is not None and (_count_failures(group) > run.failures or _is_failing(group))
        if not has_failed or now_ns - run.began_ns >= PROBATION_NS:
            self._times[run.digest] = time.time()
        elif run.earlier_at is not None:
            self._times[run.digest] = run.earlier_at
        else:
            self._times.pop(run.digest, None)

    def _get_digest(self, group: Group) -> str:
        definition, digest = self._digests.get(group.name, (None, ""))
        if definition is not group.configured:
            identities = [resource.identity for resource in group.configured.resources]
            digest = hashlib.sha256(ascii((self._state.node_name, identities)).encode()).hexdigest()[:32]
            self._digests[group.name] = (group.configured, digest)
        return digest

    def _save(self, now_ns: int) -> None:
        self._digests = {name: entry for name, entry in self._digests.items() if name in self._state.groups}
        present = {self._get_digest(group) for group in self._state.groups.values()}
        kept = heapq.nlargest(MAX_RECORDS, self._times, key=lambda digest: (digest in present, self._times[digest]))
        self._times = {digest: self._times[digest] for digest in kept}
        self._saved_ns = now_ns
        self._writer.put(STORE.encode(self._times))

    def _write(self, data: bytes) -> None:
        """Replace the file. `atomic_file.write_bytes` would take the lock for which a failover's state write waits."""
        staged = self._path.with_name(f".{self._path.name}.new")
        try:
            with staged.open("wb") as file:
                file.write(data)
                file.flush()
                os.fsync(file.fileno())
            staged.replace(self._path)
            atomic_file.sync_directory(self._path.parent)
        except OSError:  # a full or failed disk has its own alarm
            self._has_write_failed = True
        else:
            self._has_write_failed = False


def _is_serving(group: Group) -> bool:
    """True if all configured resources have started on this node, and none is failing."""
    lifecycle = group.lifecycle
    return lifecycle.is_serving and lifecycle.fully_running and group.is_applied and not _is_failing(group)


def _is_failing(group: Group) -> bool:
    """True if a health check or a status fails. With `on_fail: ignore`, the group then still counts as started."""
    if group.checks.health is CheckHealth.FAILING:
        return True
    resources = group.lifecycle.resources
    return any(entry.check_passing is False or entry.finding is MonitorFinding.FAILED for entry in resources)


def _count_failures(group: Group) -> int:
    return sum(entry.failures for entry in group.lifecycle.resources)
