"""The daemon's side of a hot restart (decision 10): decide when it may exit in favor of a new hbcored.

No running resource is left unmanaged: the new configuration defines it, or the definition in use is kept. A resource
that is not known to be stopped counts as running. Pulse's side is `hbcore.pulse.hot_restart`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

from msgspec.structs import replace

from hbcore.daemon.state_writer import StateWriter
from hbcore.engine.engine import Engine
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.engine.policy.reconfiguration import check_membership_change, find_lost_exclusion, find_orphaned_resources
from hbcore.ipc.protocol import HandoverRequest
from hbcore.model.config import SECOND
from hbcore.model.effects import LogEvent

PEER_READY_TIMEOUT_NS = 60 * SECOND  # so long one that has another list of nodes waits for the other nodes


class HandoverCoordinator:
    """`wanted`: what a new one that waits for an answer has in its files. None: nobody waits. `ready_digest`: of files
    with another list of nodes, by which this node is ready to go on, 0 = there are none.
    """

    def __init__(self, engine: Engine, disk: StateWriter, log: Callable[[LogEvent], object]) -> None:
        self.request: HandoverRequest | None = None
        self.ready_digest = 0
        self._deadline_ns = 0  # so long the other nodes are waited for
        self._engine, self._disk, self._log = engine, disk, log

    def take_due(self, now_ns: int) -> tuple[HandoverRequest, LogEvent | None] | None:
        """What the one that waits has, where it is to be answered now, and why it is refused, if it is. It is answered
        once. Nodes with different lists do not hear each other, so one with another list waits until all are ready.
        """
        request, refusal = self.request, None
        if request is None:
            return None
        self._engine.state.extend_steady_state(now_ns)  # otherwise peers look late, as pulse forwards no heartbeats
        if group := find_lost_exclusion(self._engine.state, request.groups, request.digest, now_ns):
            refusal = _make_refusal("successor-exclusive", group)
        elif request.voters != self._engine.state.config.voters:
            refusal = self._check_membership(request, now_ns)
            if refusal is None and (unready := self._find_unready_peers(request, now_ns)):
                if now_ns <= self._deadline_ns:
                    return None
                refusal = _make_refusal("successor-late", ", ".join(unready))
        self.request = None
        return request, refusal

    def _check_membership(self, request: HandoverRequest, now_ns: int) -> LogEvent | None:
        """Why this node may not go on with that list. It is judged once: afterwards others may have the new one
        already, and are not heard.
        """
        if self.ready_digest == request.digest:
            return None
        code, subject = check_membership_change(self._engine.state, request.voters, request.digest, now_ns)
        if code:
            return _make_refusal(code, subject)
        if not self._find_removed_groups(request):  # else it is refused as any other
            self.ready_digest, self._deadline_ns = request.digest, now_ns + PEER_READY_TIMEOUT_NS
        return None

    def _find_unready_peers(self, request: HandoverRequest, now_ns: int) -> list[str]:
        """The nodes that are heard, and not ready yet."""
        if self.ready_digest != request.digest:
            return []
        peers = self._engine.state.peers
        return [
            name for name, peer in peers.items()
            if name in request.voters.nodes and peer.report.config_digest != request.digest and not peer.is_late(now_ns)
        ]  # fmt: skip

    def _find_removed_groups(self, request: HandoverRequest) -> set[str]:
        """Groups that run here, and are not in the new files."""
        return set(dict(find_orphaned_resources(self._engine.state.groups.values(), request.groups))) - {
            g.name for g in request.groups
        }

    async def decide(
        self, request: HandoverRequest, active_operations: Callable[[], int], refusal: LogEvent | None = None
    ) -> bool | None:
        """Whether this daemon ends now. None: something was begun meanwhile, so ask again when that is done."""
        if refusal is not None:
            self._log(refusal)
        accepted = False if refusal is not None else await self._resolve_orphans(request, active_operations)
        if accepted is False:
            self.ready_digest = 0
        return accepted

    async def _resolve_orphans(self, request: HandoverRequest, active_operations: Callable[[], int]) -> bool | None:
        """Where only some of a group is not in the new files, the new one goes on by the former ones until the group's
        next start; a group that is gone from them has to be stopped first.
        """
        new_names = {group.name for group in request.groups}
        orphans = dict(find_orphaned_resources(self._engine.state.groups.values(), request.groups))
        if orphans and new_names.issuperset(orphans) and await self._persist_definitions(orphans):
            for name in orphans:
                self._log(LogEvent("successor-later", (("group", name),), "info", "config", name))
            orphans = {}
        if active_operations():
            self.request = request if self.request is None else self.request  # else another one came meanwhile
            return None
        for name, resources in orphans.items():
            args = (("group", name), ("resources", abbreviate_names(resources)))
            self._log(LogEvent("successor-orphans", args, "error", "failure", name))
        return not orphans

    async def _persist_definitions(self, names: Collection[str]) -> bool:
        """The next daemon is to run these groups by the definition in use, whatever its files have. False: the disk
        refuses it.
        """
        groups = self._engine.state.groups
        while True:
            stored = self._engine.state.to_stored()
            updated = tuple(
                replace(g, active_definition=groups[g.name].definition) if g.name in names else g for g in stored.groups
            )
            stored = replace(stored, groups=updated)
            if await self._disk.save(stored):
                return False
            if self._disk.latest is stored:  # else the engine had something to remember meanwhile
                return True


def _make_refusal(code: str, subject: str) -> LogEvent:
    return LogEvent(code, (("name", subject),), "error", "failure")
