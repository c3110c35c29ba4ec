"""Decide when the daemon may exit so that a new hbcored can replace it (docs/design/processes.md#hot-restart).

The successor learns from the records what is running, and reconciles it with its own configuration. Pulse's side is
`hbcore.pulse.hot_restart`.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from hbcore.agents.lookup import MissingAgent, find_agent
from hbcore.daemon.agent_paths import build_agent_paths
from hbcore.engine.engine import Engine
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership import off
from hbcore.engine.membership.off import Purpose
from hbcore.engine.policy.admission import find_frozen_change
from hbcore.engine.policy.reconfiguration import (
    check_membership_change,
    find_impatient_peers,
    find_severed_peers,
)
from hbcore.host.storage.secret_files import SecretResolver
from hbcore.ipc.protocol import HandoverRequest
from hbcore.model.config import SECOND
from hbcore.model.effects import LogEvent
from hbcore.model.group_change import subtract

PEER_READY_TIMEOUT_NS = 60 * SECOND  # how long a change of the node list waits for the peers to be ready


class HandoverCoordinator:
    """The checks that accept, postpone or refuse a new hbcored's request to replace this one in a hot restart.

    Attributes:
        request: The request that is waiting for an answer, or None.
        ready_digest: The digest of a configuration with a new node list that this node is ready to switch to, or 0.
    """

    def __init__(self, engine: Engine, config_dir: Path, log: Callable[[LogEvent], object]) -> None:
        self.request: HandoverRequest | None = None
        self.ready_digest = 0
        self._deadline_ns = 0  # when to stop waiting for the peers
        self._engine = engine
        self._config_dir = config_dir
        self._log = log

    def take_due(self, now_ns: int, *, is_busy: bool = False) -> tuple[HandoverRequest, LogEvent | None] | None:
        """Remove and return the pending hot restart request if it must be answered now.

        Nodes with different node lists ignore each other's heartbeats, so a request with a new list is postponed until
        all peers are ready, for at most PEER_READY_TIMEOUT_NS.

        No answer is due while a start, stop or hook is running (`is_busy`). This node is then no longer ready either,
        or the peers would switch without it, and fence it.

        Returns:
            The request and the reason to refuse it (None if there is none), or None if no answer is due.
        """
        request = self.request
        refusal = None
        if is_busy:
            self.ready_digest = 0
        if request is None or is_busy:
            return None
        self._engine.state.extend_steady_state(now_ns)  # otherwise peers look late, as pulse forwards no heartbeats
        if group := find_frozen_change(self._engine.state, request.groups, request.voters, now_ns):
            refusal = _make_refusal("reload-group-in-maintenance", group)
        elif nodes := find_impatient_peers(self._engine.state, request.unaware_peers, now_ns):
            refusal = _make_refusal("reload-timing-unconfirmed", ", ".join(nodes))
        elif path := self._find_unusable_secret(request):
            refusal = _make_refusal("reload-secret-unusable", path)
        elif resource := self._find_missing_agent():
            refusal = _make_refusal("reload-agent-missing", resource)
        elif request.voters != self._engine.state.config.voters:
            refusal = self._check_membership(request, now_ns)
            if refusal is None and (unready := self._find_unready_peers(request, now_ns)):
                if now_ns <= self._deadline_ns:
                    return None
                refusal = _make_refusal("reload-timeout", ", ".join(unready))
        elif request.links:
            refusal = self._check_links(request, now_ns)
        self.request = None
        return request, refusal

    def discard_request(self) -> None:
        """Forget the request of a successor that pulse has discarded."""
        self.request = None
        self.ready_digest = 0

    def _check_links(self, request: HandoverRequest, now_ns: int) -> LogEvent | None:
        """Return the refusal if the new links could cut this node off from a peer, or else None.

        This does not suit a change of the node list: the unicast link of a removed node may be the one to which
        heartbeats from unlisted addresses are attributed.
        """
        state = self._engine.state
        peers = find_severed_peers(state, request.links, now_ns)
        if not peers:
            return None
        old = {link.channel for link in state.config.links}
        edited = (f"ha.cf:{link.location.line}" for link in request.links if link.channel not in old)
        return _make_refusal("reload-last-link", ", ".join(peers), location=next(edited, "ha.cf"))

    def _find_unusable_secret(self, request: HandoverRequest) -> str:
        """Return the path of a secret file that the new daemon needs for a running group but could not read, or "".

        It could not probe that group, so it would neither adopt nor stop it, and the addresses would expire.
        """
        groups = self._engine.state.groups
        for definition in request.groups:
            group = groups.get(definition.name)
            if group is None or not group.lifecycle.running or group.phase is GroupPhase.PROBING:
                continue
            for resource in (*subtract(group.definition.resources, definition.resources), *definition.resources):
                try:
                    SecretResolver(self._config_dir).resolve(resource.args, resource.secrets)
                except OSError as error:
                    return str(error.filename)
        return ""

    def _find_missing_agent(self) -> str:
        """Return a running resource that the new daemon could not probe, because its agent is missing; or ""."""
        paths = build_agent_paths(self._config_dir)
        for group in self._engine.state.groups.values():
            for entry in group.lifecycle.running:
                if entry.resource.address is None and isinstance(find_agent(entry.resource, paths), MissingAgent):
                    return entry.resource.name
        return ""

    def _check_membership(self, request: HandoverRequest, now_ns: int) -> LogEvent | None:
        """Return why this node may not switch to the new node list, or None if it may.

        Once the check has passed, it is not repeated: this node ignores the heartbeats of peers that have switched
        since. However, one of a pair never begins to vote without its peer, because it would have no quorum.
        """
        state = self._engine.state
        if request.voters.uses_majority and not state.uses_majority:
            peer = state.peer
            if peer.not_two_way_ns(now_ns) >= peer.grace_ns or off.permits(state, peer, Purpose.STOP_WAITING, now_ns):
                return _make_refusal("reload-node-unreachable", peer.name)
        if self.ready_digest == request.digest:
            return None
        code, subject = check_membership_change(state, request.voters, request.digest, now_ns)
        if code:
            return _make_refusal(code, subject)
        self.ready_digest = request.digest
        self._deadline_ns = now_ns + PEER_READY_TIMEOUT_NS
        return None

    def _find_unready_peers(self, request: HandoverRequest, now_ns: int) -> list[str]:
        """Return the peers in the new node list that have not yet announced the new configuration's digest.

        A silent peer is awaited for the grace period, because it may only have stalled.
        """
        if self.ready_digest != request.digest:
            return []
        state = self._engine.state
        unready = (peer for peer in state.peers.values() if peer.report.config_digest != request.digest)
        return [
            peer.name
            for peer in unready
            if peer.name in request.voters.nodes
            and peer.silent_ns(now_ns) < peer.grace_ns
            and not off.runs_nothing(state, peer, now_ns)
        ]

    def decide(
        self, request: HandoverRequest, active_operations: Callable[[], int], refusal: LogEvent | None = None
    ) -> bool | None:
        """Decide whether to accept a hot restart request from `take_due`, and log the reason for a refusal.

        Args:
            request: The request of the new hbcored.
            active_operations: Returns the number of operations in progress that the next daemon could not resume.
            refusal: The reason to refuse that `take_due` returned, if any.

        Returns:
            True if the daemon must exit now, False if the request is refused. None if a resource start or stop began in
            the meantime; the request is then pending again.
        """
        if refusal is not None:
            self._log(refusal)
            self.ready_digest = 0
            return False
        if active_operations():
            self.request = self.request or request  # a newer request takes precedence
            return None
        return True


def _make_refusal(code: str, subject: str, **args: str) -> LogEvent:
    return LogEvent(code, (("name", subject), *args.items()), "error", "failure")
