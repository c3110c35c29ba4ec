"""Keep this node on the newest committed configuration (docs/design/configuration.md#versions).

The follower watches the version store and the peers' heartbeats, and needs no client. A helper process parses and
writes versions (`hbcore.admin.change.version_sync`), and runs only when something has changed.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import time
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.errors import RETRYABLE_ERRORS, ControlError
from hbcore.api.schema.base import Message
from hbcore.config.parsers.ha_cf import list_nodes
from hbcore.config.syntax.values import HOSTS_FILE
from hbcore.daemon.api.config_worker import DIVERGED_CODE, EditedFiles, SyncRequest, SyncResult
from hbcore.daemon.config_progress import ConfigState
from hbcore.engine.policy import moves
from hbcore.engine.policy.reconfiguration import find_proposal_refusal, list_node_versions, list_still_held
from hbcore.engine.state import EngineState
from hbcore.host import clock
from hbcore.host.storage import loaded_files
from hbcore.host.storage.config_versions import StoredVersion, VersionStore, read_file_signature
from hbcore.host.timer_alignment import seconds_until_tick
from hbcore.model.config import ClusterConfig
from hbcore.model.config_sync import (
    SyncAction,
    SyncStep,
    is_compatible,
    list_edited_groups,
    list_recovery_steps,
    list_steps,
    restrict_omissions,
)
from hbcore.model.effects import LogEvent
from hbcore.model.events import EngineStep, ProposalChanged, VersionDamaged, VersionDeferred
from hbcore.model.heartbeat import Proposal

# Not aligned with the other periodic jobs: the polling thread would wait for the GIL after each system call.
POLL_INTERVAL_S = 1.0
STEP_DELAY_S = 0.5  # the client that has made a change normally delivers it sooner
FIRST_RETRY_S = 1.0
MAX_RETRY_S = 30.0
RESTART_RETRY_S = 15.0  # a hot restart may be refused, for example until the peers have confirmed a new deadtime


class _Attempt(Struct):
    """When a call of the helper is due, in monotonic seconds, and why the last one failed."""

    due_s: float
    delay_s: float = FIRST_RETRY_S
    failure: Message | None = None

    def record(self, failure: Message | None) -> None:
        self.failure = failure
        self.due_s = math.inf if failure is None else time.monotonic() + self.delay_s
        self.delay_s = min(2 * self.delay_s, MAX_RETRY_S)


class ConfigFollower:
    """The daemon's side of the version protocol.

    Attributes:
        held_groups: The exclusive groups that must not start here, because hbcored started with edits of them.
        logged_version: The number of the last version that the event log has accounted for.
    """

    def __init__(
        self,
        state: EngineState,
        status: ConfigState,
        config_dir: Path,
        runtime_dir: Path,
        *,
        logged_version: int,
        synchronize: Callable[[SyncRequest], Awaitable[SyncResult]],
        activate: Callable[[ClusterConfig, bool], Awaitable[bool]],
        can_fetch: Callable[[str], bool],
        on_released: Callable[[], Awaitable[None]],
        step: EngineStep,
        log: Callable[[LogEvent], object],
    ) -> None:
        """Set up the follower. Nothing happens until `run`.

        Args:
            state: The engine's state, which is only read.
            status: Receives what the cluster status shows.
            config_dir: The configuration directory.
            runtime_dir: The runtime directory.
            logged_version: That of the previous daemon; 0 if there was none.
            synchronize: Calls the helper process.
            activate: `ConfigLoader.activate_config`.
            can_fetch: Returns True if a peer is connected, and has proved a server's credential.
            on_released: Called after `held_groups` has changed.
            step: Passes events to the engine.
            log: Writes to the event log.
        """
        loaded = loaded_files.read(runtime_dir)
        self._loaded_digest = loaded.digest
        self.held_groups = loaded.held_groups
        self.logged_version = logged_version or state.config.version.number
        self._recorded_holds = self.held_groups
        self._state = state
        self._status = status
        status.refusals = loaded_files.read_refusals(runtime_dir)
        self._store = VersionStore(config_dir)
        self._runtime_dir = runtime_dir
        self._synchronize = synchronize
        self._activate = activate
        self._can_fetch = can_fetch
        self._on_released = on_released
        self._step = step
        self._log = log
        self._wakeup = asyncio.Event()
        self._signature: object = None
        self._hosts_signature = read_file_signature(HOSTS_FILE)
        self._has_hosts_changed = False  # since ha.cf was last found valid
        self._head: StoredVersion | None = None
        self._has_members = False  # the store has an accepted ha.cf
        self._edited: EditedFiles | None = None
        self._inspection = _Attempt(math.inf)
        self._attempts: dict[SyncStep, _Attempt] = {}
        self._must_load = False
        self._restart_config: ClusterConfig | None = None  # what the last requested hot restart is to load
        self._heard: object = None

    def report_damage(self, number: int) -> list[VersionDamaged]:
        """Log it if the damaged version is newer than the loaded one. Return the events for the engine's first step.

        Pulse supplies `number`, so that a new daemon need not wait for a stalled disk before it adopts the groups.
        """
        if number <= self._state.config.version.number:
            return []
        args = (("node", self._state.node_name), ("path", str(self._store.get_path(number))))
        self._log(LogEvent("config-version-damaged", args, "error", "config"))
        return [VersionDamaged(number)]

    def request_load(self) -> None:
        """Load the committed version with the current ha.cf, without waiting for the next poll."""
        self._must_load = True
        self._wakeup.set()

    def observe(self, now_ns: int) -> None:
        """Notice what the peers report. Call this after every step of the engine."""
        if self.held_groups:
            self.held_groups = list_still_held(self._state, self.held_groups, now_ns)
            if self.held_groups != self._recorded_holds:
                self._wakeup.set()
        heard = [(peer.report.config_version, peer.report.proposal) for peer in self._state.peers.values()]
        if heard != self._heard:
            self._heard = heard
            self._status.progress.update(self._state, now_ns)
            self._log_if_applied()
            self._wakeup.set()

    async def run(self) -> None:
        """Follow the store and the peers until canceled."""
        while not self._state.membership.leaving:
            self._wakeup.clear()
            await self._release_groups()
            await self._poll_store()
            self._poll_hosts()
            # A refusal can be corrected without a new version, as by changing the owner of a hook.
            if self._status.refusals and self._inspection.due_s == math.inf:
                self._inspection = _Attempt(time.monotonic() + MAX_RETRY_S)
            if self._must_load or self._inspection.due_s <= time.monotonic():
                await self._call_helper(None, self._inspection)
            self._state.extend_steady_state(clock.now_ns())
            self._status.progress.update(self._state, clock.now_ns())
            self._report_proposal()
            self._log_if_applied()
            await self._commit_members()
            await self._take_due_step()
            self._report_failures()
            delays_s = (attempt.due_s - time.monotonic() for attempt in self._attempts.values())
            # The tick shares a wakeup with the other periodic work. It is at most an interval away, so an edit is
            # noticed as soon as with a timer of its own.
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min([seconds_until_tick(POLL_INTERVAL_S), *delays_s])):
                    await self._wakeup.wait()

    async def _poll_store(self) -> None:
        """Schedule an inspection if the store or the files are not what this node runs."""
        signature = await asyncio.to_thread(self._store.read_signature)
        if signature == self._signature:
            return
        self._signature = signature
        try:
            snapshot = await asyncio.to_thread(self._store.read_snapshot)
        except OSError as error:
            self._inspection.record(ControlError.from_os_error(error).message)
            return
        self._head = snapshot.committed if snapshot.committed.is_stored else None
        if self._head is None:  # the history was deleted, so only a reload loads the files
            return
        self._has_members = snapshot.accepted_ha_cf is not None
        if not snapshot.has_ha_cf_edits:
            self._status.ha_cf_error = None
            self._status.members_error = None
        is_edited = snapshot.has_edits or snapshot.has_ha_cf_edits or self._has_hosts_changed
        if snapshot.is_interrupted or is_edited or self._head.ref != self._state.config.version:
            self._inspection = _Attempt(0.0)
            for attempt in self._attempts.values():
                if attempt.failure is not None:
                    attempt.due_s = 0.0
        else:
            await self._set_edited(None)

    def _poll_hosts(self) -> None:
        """Schedule an inspection if /etc/hosts has changed, because the next start resolves ha.cf's names there."""
        if (signature := read_file_signature(HOSTS_FILE)) != self._hosts_signature:
            self._hosts_signature = signature
            self._has_hosts_changed = True
            self._inspection = _Attempt(0.0)

    async def _commit_members(self) -> None:
        """Commit the running node list once a peer has the same shared files, and thus agrees on the roles."""
        head = self._head
        if self._has_members or head is None or head.ref != self._state.config.version:
            return
        local, *peers = list_node_versions(self._state, clock.now_ns())
        if any(peer.version.digest == local.version.digest for peer in peers):
            with contextlib.suppress(OSError):  # the next poll tries again
                await asyncio.to_thread(self._accept_ha_cf, head, self._state.config.nodes)

    def _accept_ha_cf(self, head: StoredVersion, nodes: Sequence[str]) -> None:
        for ha_cf in (self._store.read_ha_cf(), head.files["ha.cf"]):  # the file may have been edited since the start
            if list_nodes(ha_cf) == sorted(nodes):
                self._store.accept_ha_cf(ha_cf, head)
                return

    async def _call_helper(self, step: SyncStep | None, attempt: _Attempt) -> None:
        request = SyncRequest(
            self._state.config.version,
            step,
            load=self._must_load,
            loaded_digest=self._loaded_digest,
            has_refusals=bool(self._status.refusals),
            has_hosts_changed=self._has_hosts_changed,
        )
        self._must_load = False
        result = await self._synchronize(request)
        if result.failure is not None and result.failure != attempt.failure:
            self._log_failure(result.failure, step)
        attempt.record(result.failure)
        if result.failure is not None:
            return
        self._status.ha_cf_error = result.ha_cf_error
        self._has_hosts_changed &= result.ha_cf_error is not None
        self._status.members_error = result.members_error
        if result.refusals != self._status.refusals:
            self._status.refusals = result.refusals
            with contextlib.suppress(OSError):  # the next start of hbcored writes it again
                loaded_files.write_refusals(self._runtime_dir, result.refusals)
        self._wakeup.set()
        if result.config is not None and not await self._load(result.config):
            self._inspection = _Attempt(time.monotonic() + RESTART_RETRY_S)
            return
        await self._set_edited(result.edited)

    async def _load(self, config: ClusterConfig) -> bool:
        """Run `config`. Return False if that has to wait for a hot restart."""
        self._status.progress.begin(self._state, config, clock.now_ns())
        is_active = await self._activate(config, config == self._restart_config)
        self._restart_config = None if is_active else config
        if not is_active:
            self._step(VersionDeferred(config.version, is_compatible(self._state.config, config)))
        return is_active

    async def _set_edited(self, edited: EditedFiles | None) -> None:
        """Record the state of the files. The committed version must be running, as this may release groups."""
        if edited is None and (self._edited is not None or self.held_groups):
            loaded_files.write(self._runtime_dir, loaded_files.LoadedFiles())
            self._loaded_digest = ""
        self._edited = edited
        self._status.edit_draft = None if edited is None else edited.draft
        self._status.edit_error = None if edited is None else edited.error
        if self._status.edit_error is not None:  # the remedy may be elsewhere, such as a missing script
            self._inspection = _Attempt(time.monotonic() + MAX_RETRY_S)
        still_edited = [] if edited is None else list_edited_groups(self._state.config.groups, edited.draft.groups)
        self.held_groups = tuple(name for name in self.held_groups if name in still_edited)
        await self._release_groups()

    async def _release_groups(self) -> None:
        """Tell the engine, and any later daemon, about the holds that have ended."""
        if self.held_groups == self._recorded_holds:
            return
        self._recorded_holds = self.held_groups
        loaded = loaded_files.read(self._runtime_dir)
        with contextlib.suppress(OSError):  # a later daemon would hold them until it sees them running too
            loaded_files.write(self._runtime_dir, replace(loaded, held_groups=self.held_groups))
        await self._on_released()

    def _report_proposal(self) -> None:
        proposal = Proposal()
        if (edited := self._edited) is not None:
            is_ready = edited.is_loaded and edited.error is None
            proposal = Proposal(
                edited.digest, is_ready and not find_proposal_refusal(self._state, edited.draft, clock.now_ns())
            )
        if proposal != self._state.config_sync.proposal:
            self._step(ProposalChanged(proposal))

    def _list_steps(self) -> list[SyncStep]:
        local, *peers = list_node_versions(self._state, clock.now_ns())
        steps = list_steps(local, peers, len(self._state.config.nodes))
        if self._edited is not None:
            ordered = moves.order_steps(self._state, steps, self._edited.draft.groups, clock.now_ns())
            steps = list(restrict_omissions(ordered, peers))
        steps += list_recovery_steps(local, peers, self._state.config_sync.newest)
        if (head := self._head) is not None:
            steps = [step for step in steps if step.version.number > head.number]  # it may not be loaded yet
            for peer in peers:
                # A peer that waits for the others to load a new node list announces only that list's digest.
                may_be_waiting = self._state.peers[peer.node].report.config_digest != self._state.config_sync.digest
                if (
                    peer.version == local.version == head.ref
                    and not peer.is_witness
                    and (head.replay_after or may_be_waiting)
                ):
                    steps.append(SyncStep(SyncAction.FETCH, head.ref, peer.node))
        return [step for step in steps if step.action is not SyncAction.FETCH or self._can_fetch(step.node)]

    async def _take_due_step(self) -> None:
        now_s = time.monotonic()
        due_s = now_s if self._status.progress.is_late else now_s + STEP_DELAY_S
        self._attempts = {step: self._attempts.get(step) or _Attempt(due_s) for step in self._list_steps()}
        for step, attempt in self._attempts.items():
            if attempt.due_s <= now_s and not self._must_load:
                await self._call_helper(step, attempt)
                return

    def _report_failures(self) -> None:
        self._status.committed = 0 if self._head is None else self._head.number
        self._status.diverged = self._list_diverged_older_peers()
        self._status.failure = self._inspection.failure
        self._status.lacks_source = (
            not self._attempts and self._status.committed < self._state.config_sync.newest.number
        )
        for step, attempt in self._attempts.items():
            if attempt.failure is not None and attempt.failure.code == DIVERGED_CODE:
                self._status.diverged.append(step.node)
            elif self._status.failure is None:
                self._status.failure = attempt.failure

    def _list_diverged_older_peers(self) -> list[str]:
        """Compare the heartbeats with this node's history. Without a tunnel, those peers cannot find out themselves."""
        if self._head is None:
            return []
        peers = list_node_versions(self._state, clock.now_ns())[1:]
        return [peer.node for peer in peers if self._head.has_diverged_from(peer.version)]

    def _log_failure(self, failure: Message, step: SyncStep | None) -> None:
        if step is not None and failure.code == DIVERGED_CODE:
            self._log(LogEvent(DIVERGED_CODE, (("node", step.node),), "error", "config"))
        elif failure.code not in RETRYABLE_ERRORS:
            args = (("node", self._state.node_name), ("error", failure.coded))
            self._log(LogEvent("config-sync-failed", args, "warning", "config"))

    def _log_if_applied(self) -> None:
        """Once all live nodes run a new version, log the one event for it if this node's name sorts first."""
        state = self._state
        head = self._head
        if head is None or head.number == self.logged_version:
            return
        nodes = list_node_versions(state, clock.now_ns())
        version = head.ref
        if any(node.version != version for node in nodes):
            return
        self.logged_version = head.number
        live = {node.node for node in nodes}
        down = [name for name in state.config.nodes if name not in live]
        if self._status.progress.missed_version >= head.number:
            code = "config-synced"
        elif state.node_name != min(live):
            return
        elif not head.by:
            code = "config-files-applied"
        else:
            code = "config-partly-applied" if down else "config-applied"
        args = (("version", str(head.number)), ("user", head.by), ("nodes", ", ".join(down)))
        self._log(LogEvent(code, args, kind="config"))
