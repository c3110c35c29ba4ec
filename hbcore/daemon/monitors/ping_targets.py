"""Remember the ping targets of the groups that the peer takes over after a timeout (docs/design/two-nodes.md#proof).

Such a group has one writer only if an isolated owner stops it, and an isolated standby does not start it. Both depend
on the ping target. That is found through the node's own address and default route, so the fault that isolates a node
can also remove its target, and a node without one assumes that its network works.

The record is in the runtime directory, because a daemon that starts during the fault cannot find the target either.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from hbcore.host.storage import atomic_file
from hbcore.model.config import ClusterConfig, GroupDef
from hbcore.model.events import GroupEnvironment

_FILE = "ping-targets.json"


class _Record(msgspec.Struct, frozen=True):
    """The last ping target of each group by name, and the ping nodes that were configured at the time."""

    ping_nodes: tuple[str, ...] = ()
    targets: dict[str, str] = {}


class PingTargetMemory:
    """The last ping targets. One is kept until there is another, the ping nodes are changed, or the host reboots."""

    def __init__(self, runtime_dir: Path) -> None:
        self._path = runtime_dir / _FILE
        self._record = _Record()
        with contextlib.suppress(OSError, *atomic_file.DECODE_ERRORS):
            self._record = msgspec.json.decode(self._path.read_bytes(), type=_Record)
        self._saved = self._record

    def complete(
        self, config: ClusterConfig, definitions: Sequence[GroupDef], environments: Sequence[GroupEnvironment]
    ) -> tuple[GroupEnvironment, ...]:
        """Record the ping targets of an inspection, and return its results with those that have vanished filled in."""
        timed = {group.name for group in definitions if group.accepts_unfenced_disk and config.presumes_stop(group)}
        known = self._record.targets if self._record.ping_nodes == config.pings else {}
        known = known | {one.group: one.ping_target for one in environments if one.ping_target}
        targets = {name: target for name, target in known.items() if name in timed}
        self._record = _Record(config.pings, targets) if targets else _Record()
        if self._record != self._saved:
            with contextlib.suppress(OSError):  # the next inspection tries again
                atomic_file.write_bytes(self._path, msgspec.json.encode(self._record))
                self._saved = self._record
        return tuple(replace(one, ping_target=targets.get(one.group, one.ping_target)) for one in environments)
