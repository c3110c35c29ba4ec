"""The daemon's side of a hot restart (decision 10): decide when it may exit in favor of a new hbcored.

No running resource is left unmanaged: the new configuration defines it, or the definition in use is kept. A resource
that is not known to be stopped counts as running. Pulse's side is `hbcore.pulse.hot_restart`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

from msgspec.structs import replace

from hbcore.daemon.state_writer import Disk
from hbcore.engine.engine import Engine
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.engine.policy.reconfiguration import check_membership_change, find_lost_exclusion, find_orphaned_resources
from hbcore.ipc.protocol import HandoverRequest
from hbcore.model.config import SECOND
from hbcore.model.effects import LogEvent

TOGETHER_NS = 60 * SECOND  # so long one that has another list of nodes waits for the other nodes


class HandOver:
    """`wanted`: what a new one that waits for an answer has in its files. None: nobody waits. `ready_digest`: of files
    with another list of nodes, by which this node is ready to go on, 0 = there are none.
    """

    def __init__(self, engine: Engine, disk: Disk, note: Callable[[LogEvent], object]) -> None:
        self.wanted: HandoverRequest | None = None
        self.ready_digest = 0
        self._until_ns = 0  # so long the other nodes are waited for
        self._engine, self._disk, self._note = engine, disk, note

    def due(self, now_ns: int) -> tuple[HandoverRequest, LogEvent | None] | None:
        """What the one that waits has, where it is to be answered now, and why it is refused, if it is. It is answered
        once. Nodes with different lists do not hear each other, so one with another list waits until all are ready.
        """
        wanted, refused = self.wanted, None
        if wanted is None:
            return None
        self._engine.state.extend_steady_state(now_ns)  # otherwise peers look late, as pulse forwards no heartbeats
        if group := find_lost_exclusion(self._engine.state, wanted.groups, wanted.digest, now_ns):
            refused = _refused("successor-exclusive", group)
        elif wanted.voters != self._engine.state.config.voters:
            refused = self._unsafe(wanted, now_ns)
            if refused is None and (awaited := self._awaited(wanted, now_ns)):
                if now_ns <= self._until_ns:
                    return None
                refused = _refused("successor-late", ", ".join(awaited))
        self.wanted = None
        return wanted, refused

    def _unsafe(self, wanted: HandoverRequest, now_ns: int) -> LogEvent | None:
        """Why this node may not go on with that list. It is judged once: afterwards others may have the new one
        already, and are not heard.
        """
        if self.ready_digest == wanted.digest:
            return None
        code, what = check_membership_change(self._engine.state, wanted.voters, wanted.digest, now_ns)
        if code:
            return _refused(code, what)
        if not self._gone(wanted):  # else it is refused as any other
            self.ready_digest, self._until_ns = wanted.digest, now_ns + TOGETHER_NS
        return None

    def _awaited(self, wanted: HandoverRequest, now_ns: int) -> list[str]:
        """The nodes that are heard, and not ready yet."""
        if self.ready_digest != wanted.digest:
            return []
        peers = self._engine.state.peers
        return [
            name for name, peer in peers.items()
            if name in wanted.voters.nodes and peer.report.config_digest != wanted.digest and not peer.is_late(now_ns)
        ]  # fmt: skip

    def _gone(self, wanted: HandoverRequest) -> set[str]:
        """Groups that run here, and are not in the new files."""
        return set(dict(find_orphaned_resources(self._engine.state.groups.values(), wanted.groups))) - {
            g.name for g in wanted.groups
        }

    async def agreed(
        self, wanted: HandoverRequest, acting: Callable[[], int], refused: LogEvent | None = None
    ) -> bool | None:
        """Whether this daemon ends now. None: something was begun meanwhile, so ask again when that is done."""
        if refused is not None:
            self._note(refused)
        agreed = False if refused is not None else await self._judged(wanted, acting)
        if agreed is False:
            self.ready_digest = 0
        return agreed

    async def _judged(self, wanted: HandoverRequest, acting: Callable[[], int]) -> bool | None:
        """Where only some of a group is not in the new files, the new one goes on by the former ones until the group's
        next start; a group that is gone from them has to be stopped first.
        """
        named = {group.name for group in wanted.groups}
        lost = dict(find_orphaned_resources(self._engine.state.groups.values(), wanted.groups))
        if lost and named.issuperset(lost) and await self._keep_definitions(lost):
            for name in lost:
                self._note(LogEvent("successor-later", (("group", name),), "info", "config", name))
            lost = {}
        if acting():
            self.wanted = wanted if self.wanted is None else self.wanted  # else another one came meanwhile
            return None
        for name, resources in lost.items():
            args = (("group", name), ("resources", abbreviate_names(resources)))
            self._note(LogEvent("successor-orphans", args, "error", "failure", name))
        return not lost

    async def _keep_definitions(self, names: Collection[str]) -> bool:
        """The next daemon is to run these groups by the definition in use, whatever its files have. False: the disk
        refuses it.
        """
        groups = self._engine.state.groups
        while True:
            stored = self._engine.state.to_stored()
            kept = tuple(
                replace(g, active_definition=groups[g.name].definition) if g.name in names else g for g in stored.groups
            )
            stored = replace(stored, groups=kept)
            if await self._disk.save(stored):
                return False
            if self._disk.newest is stored:  # else the engine had something to remember meanwhile
                return True


def _refused(code: str, what: str) -> LogEvent:
    return LogEvent(code, (("name", what),), "error", "failure")
