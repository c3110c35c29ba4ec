"""One machine's shared files and version store, and the part of its daemon that follows them.

This replaces the I/O of `hbcore.daemon.config_follower`. The rules are those of `hbcore.model.config_sync`.
See docs/design/configuration.md#versions.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.engine import Engine
from hbcore.engine.policy import moves
from hbcore.engine.policy.reconfiguration import find_proposal_refusal, list_node_versions, list_still_held
from hbcore.model import config_sync
from hbcore.model.config import ClusterConfig, ConfigVersion
from hbcore.model.config_sync import SyncAction, SyncStep
from hbcore.model.events import ProposalChanged, VersionDeferred
from hbcore.model.heartbeat import Proposal
from hbcore.model.omission import derive_omissions
from hbcore.model.override import Override
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.rng import RandomStream

if TYPE_CHECKING:
    from tests.sim.scenarios.edit_invariants import EditChecker


class SimFiles(Struct, frozen=True):
    """The contents of the shared files. `changes` numbers the edits that have produced them, and so identifies them."""

    config: ClusterConfig
    changes: frozenset[int] = frozenset()

    @property
    def digest(self) -> int:
        return zlib.crc32(repr(sorted(self.changes)).encode())


class SimVersion(Struct, frozen=True):
    """A committed version. `ancestors` are newest first."""

    files: SimFiles
    number: int = 1
    ancestors: tuple[ConfigVersion, ...] = ()
    overrides: tuple[Override, ...] = ()

    @property
    def ref(self) -> ConfigVersion:
        return ConfigVersion(self.number, self.files.digest)

    @property
    def lineage(self) -> tuple[ConfigVersion, ...]:
        return self.ref, *self.ancestors

    @property
    def config(self) -> ClusterConfig:
        return replace(self.files.config, version=self.ref, overrides=self.overrides)

    def derive(self, files: SimFiles, number: int = 0, merged: Iterable[ConfigVersion] = ()) -> SimVersion:
        """Return a child, numbered at least `number`, that also replaces the `merged` versions."""
        child, *ancestors = config_sync.derive_lineage(self.lineage, files.digest, number, merged)
        return SimVersion(files, child.number, tuple(ancestors), self.overrides)


class SimConfigFollower:
    """The configuration of one machine. Committing and loading are separate steps, so a fault can come between them.

    Attributes:
        history: The stored versions, oldest first.
        files: What the configuration directory contains.
        prepared: The copy of a version that another server was about to commit.
        peers: The other nodes' followers, by name.
        has_tunnel: False if this node exchanges only heartbeats with its peers.
        reports_divergence: Whether the last poll has found a peer with another history.
    """

    def __init__(self, machine: SimMachine, files: SimFiles, checker: EditChecker, rng: RandomStream) -> None:
        self.machine = machine
        self.history = [SimVersion(files)]
        self.files = files
        self.peers: dict[str, SimConfigFollower] = {}
        self.prepared: SimVersion | None = None
        self.has_tunnel = True
        self.reports_divergence = False
        self._loaded_files = files
        self._checker = checker
        self._rng = rng
        self._restart_due_ns = 0
        machine.before_start = self._read_at_start
        self._poll()

    @property
    def head(self) -> SimVersion:
        return self.history[-1]

    @property
    def has_edits(self) -> bool:
        return self.files != self.head.files

    @property
    def _is_responsive(self) -> bool:
        return self.machine.engine is not None and self.machine.awake and not self.machine.daemon_hung

    def is_valid(self, files: SimFiles) -> bool:
        """False if validation on this node would refuse the files, because they need an agent that it lacks."""
        return not self.machine.lacks_agent(*files.config.list_groups_of(self.machine.name))

    def can_reach(self, other: SimConfigFollower) -> bool:
        """True if a request from this machine gets a reply from the daemon of `other`."""
        if not self._is_responsive or not other._is_responsive:
            return False
        has_path = self.machine.world.network.has_heartbeat_path
        ends = (self.machine.index, other.machine.index)
        return other is self or (self.has_tunnel and other.has_tunnel and has_path(*ends) and has_path(*ends[::-1]))

    def derive_edit(self, files: SimFiles, number: int = 0, merged: Iterable[ConfigVersion] = ()) -> SimVersion:
        """Like `SimVersion.derive` for the head, but without its overrides. No group here has a home to remove."""
        return replace(self.head.derive(files, number, merged), overrides=())

    def derive_intermediate(
        self, omitted: Iterable[str], number: int = 0, merged: Iterable[ConfigVersion] = ()
    ) -> SimVersion:
        """Return a child of the head that has the same files, and omits these groups."""
        version = self.head.derive(self.head.files, number, merged)
        omissions = derive_omissions(version.ref, omitted, self.machine.kernel.stored.overrides)
        return replace(version, overrides=(*version.overrides, *omissions))

    def commit(self, version: SimVersion, missed: Iterable[SimVersion] = ()) -> bool:
        """Store a version after the `missed` ones, and keep edited files. Return False unless it is a descendant."""
        head = self.head
        if version.number <= head.number or not config_sync.is_ancestor(head.ref, version.ancestors):
            return False
        if version.files == self.files:  # an operator has put them here
            self._checker.give_up(head.files, self.files)
        # Edited files that replace diverged histories can follow an intermediate version with either one's contents.
        is_intermediate = ConfigVersion(version.number - 1, version.files.digest) in version.ancestors
        pending = self.files.changes if self.has_edits and is_intermediate else frozenset()
        self._checker.on_commit(self.machine, head, version, pending)
        if not self.has_edits:
            self.files = version.files
        self.history += [entry for entry in missed if entry.number > head.number]
        stored = head.derive(version.files, version.number, version.ancestors)
        self.history.append(replace(stored, overrides=version.overrides))
        return True

    def reload(self) -> None:
        """Request a hot restart, which loads the committed version, and edited files as a proposal."""
        if not self.machine.hot_restart(self.head.config):
            self._loaded_files = self.files

    def _read_at_start(self) -> None:
        self.machine.config = self.head.config
        self.machine.held_groups = tuple(self._list_edited_groups())
        self._loaded_files = self.files
        self._checker.on_files_read(self)

    def _list_edited_groups(self) -> list[str]:
        return config_sync.list_edited_groups(self.head.config.groups, self.files.config.groups)

    def _poll(self) -> None:
        machine = self.machine
        machine.world.schedule(self._rng.duration_ns(5, 700), self._poll)
        self.reports_divergence = False
        for step in (self._load_head, self._inspect_files, self._follow_peers):
            # Each step may reach a crash point.
            if machine.engine is not None and self._is_responsive and not machine.leaving:
                step(machine.engine)

    def _load_head(self, engine: Engine) -> None:
        machine = self.machine
        running = machine.config
        config = self.head.config
        if running.version == config.version:
            self._restart_due_ns = 0
        elif running.needs_restart(config):
            machine.send_event(VersionDeferred(config.version, config_sync.is_compatible(running, config)))
            self._checker.on_restart_requested(engine, config)
            self._restart_due_ns = self._restart_due_ns or machine.now + self._rng.duration_ns(0, 8_000)
            if machine.now >= self._restart_due_ns:
                self.reload()
        else:
            machine.load_config(config)

    def _inspect_files(self, engine: Engine) -> None:
        machine = self.machine
        if machine.config.version != self.head.ref:
            return
        held = tuple(name for name in machine.held_groups if name in self._list_edited_groups())
        held = list_still_held(engine.state, held, machine.now)
        if held != machine.held_groups and machine.daemon is not None:
            machine.held_groups = held
            machine.daemon.inspect_host()
        proposal = Proposal()
        if self.has_edits:
            is_harmless = not find_proposal_refusal(engine.state, self.files.config, machine.now)
            proposal = Proposal(self.files.digest, is_harmless and self.files == self._loaded_files)
        if proposal != engine.state.config_sync.proposal:
            machine.send_event(ProposalChanged(proposal))

    def _follow_peers(self, engine: Engine) -> None:
        engine.state.extend_steady_state(self.machine.now)
        local, *peers = list_node_versions(engine.state, self.machine.now)
        self.reports_divergence = any(config_sync.are_siblings(local.version, peer.version) for peer in peers)
        steps = config_sync.list_steps(local, peers, len(self.machine.config.nodes))
        ordered = moves.order_steps(engine.state, steps, self.files.config.groups, self.machine.now)
        steps = list(config_sync.restrict_omissions(ordered, peers))
        for step in steps + config_sync.list_recovery_steps(local, peers, engine.state.config_sync.newest):
            if step.version.number > self.head.number and self._take_step(step):
                self._checker.count(f"version by {step.action}")
                return

    def _take_step(self, step: SyncStep) -> bool:
        may_use_copy = step.is_announced and step.version.digest != self.head.ref.digest
        if may_use_copy and self.prepared and self.prepared.ref == step.version and self.commit(self.prepared):
            return True
        if step.action is SyncAction.RECOVER and not step.parents and step.version.digest != self.head.ref.digest:
            return False
        if step.action is SyncAction.FETCH:
            peer = self.peers[step.node]
            if not self.can_reach(peer):
                return False
            is_committed = self.commit(peer.head, peer.history[:-1])
            self.reports_divergence |= not is_committed
            return is_committed
        if step.action is SyncAction.OMIT:
            return self.commit(self.derive_intermediate(step.omitted, step.version.number, step.parents))
        for files in (self.head.files, self.files):
            if files.digest == step.version.digest:
                derive = self.derive_edit if step.is_new_edit else self.head.derive
                return self.commit(derive(files, step.version.number, step.parents))
        return False
