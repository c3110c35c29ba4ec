"""The API calls and waits that a configuration change needs on the nodes of a running cluster.

`hbcore.admin.change.changeset` decides their order. Peers are reached through the daemon's tunnel. A node that is down
fetches the change when it returns (`hbcore.daemon.config_follower`).
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Container, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from functools import partial
from itertools import dropwhile
from pathlib import Path
from typing import TypeVar

import msgspec

from hbcore.admin import local_daemon, service
from hbcore.admin.change.transition import Transition
from hbcore.api.client.changes import apply_and_follow, build_apply_params
from hbcore.api.client.connection import RELOAD_TIMEOUT_S, ApiClient, connect
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.errors import RETRYABLE_ERRORS, ControlError
from hbcore.api.methods import require_role
from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema.actions import UNDO_VERB, Action, PlannedEffect
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.lvs import LvsDirector
from hbcore.api.schema.replication import (
    ConfigVersionInfo,
    ForecastParams,
    HaCfChange,
    NodeChange,
    ValidateConfigResult,
)
from hbcore.api.schema.status import ClusterStatus, GroupStatus, NodeStatus, VersionRef
from hbcore.api.undo_id import UndoRecord, encode_record
from hbcore.config.edit.node_edit import NodeEdit
from hbcore.engine.operator.config_forecast import ProposedGroups
from hbcore.engine.policy import admission
from hbcore.host.storage.config_versions import VersionStore
from hbcore.messages.coded_text import add_remedy, coded, get_argument, join_reasons, join_sentences
from hbcore.model.config import SECOND, ConfigVersion
from hbcore.model.config_sync import is_ancestor
from hbcore.model.override import Procedure
from hbcore.model.undo import Setting, SettingKind, Settings, StateChange
from hbcore.paths import get_config_dir, get_runtime_dir
from hbcore.tunnel.protocol import node_socket_path

TRANSITION_TIMEOUT_S = 300.0  # a database may take minutes to stop
START_TIMEOUT_S = 1200.0  # for a stop, and then a service's default start timeout
REQUEST_TIMEOUT_S = 10.0  # long enough for a tunnel to reconnect
POLL_INTERVAL_S = 0.05  # for what the local status does not show: a tunnel, a load balancer or the links of a peer
EDIT_NOTICE_S = 3.0  # for a peer to notice files that were just copied to it
FETCH_TIMEOUT_S = 5.0  # for the peers to fetch a version that was committed only here
EFFECT_TIMEOUT_S = 60.0  # limit for a change to take effect, unless a resource is starting
PROGRESS_DELAY_S, PROGRESS_INTERVAL_S = 2.0, 10.0  # when a wait is first reported, and how often after that
LINK_TIMEOUT_S = 10.0  # for the first heartbeat on a link; allows for ARP and multicast snooping
# By refusal: long enough for a heartbeat, or for a node to fetch a version and stop an ordinary service.
ADMISSION_WAITS_S = {
    admission.NODE_UNREACHABLE: 2.0,
    admission.DEPARTURE_IN_DOUBT: 2.0,
    admission.NO_MAJORITY: 2.0,
    admission.PENDING: 10.0,
    admission.UNPROBED: 10.0,
    admission.NOT_STOPPED: 10.0,
    admission.STOPPING: START_TIMEOUT_S,  # giving up leaves the groups stopped, and a failed stop ends the wait anyway
}
RECENT_EVENTS = 200
EFFECT_ORDER = ("stop", "move", "start", "blocked")

T = TypeVar("T")
FileContents = Mapping[str, bytes | None]


class NodeWentDownError(ControlError):
    """A peer went down during the rollout."""

    def __init__(self, node: str) -> None:
        super().__init__("change-node-down", node=node)


class Rollout:
    """Access to the local daemon and its peers for the duration of one configuration change.

    The attributes come from the status at creation. A peer that goes down later moves from `peers` to `down_nodes`.

    Attributes:
        local_node: This node's name.
        config_digest: The digest of the configuration that the local daemon uses.
        status: The local daemon's status.
        nodes: All nodes of that configuration.
        peers: The other nodes that are up.
        down_nodes: The nodes that will receive the change when they return.
        confirmed_down: The nodes that have left cleanly, or are fenced or confirmed off.
        quorum_forced: Whether an operator has forced quorum.
        groups: The status of each group that the daemon knows, by name.
        detached: The nodes that are up but cannot be reached, and commit the change from their own identical files.
        witnesses: The nodes that are sent only a witness's part of the change, and so need no server's credential.
    """

    def __init__(self, runtime_dir: Path, status: ClusterStatus) -> None:
        self.status = status
        self.local_node = status.node
        self.config_digest = next(node.config_digest for node in status.nodes if node.name == status.node)
        self.down_nodes = [node.name for node in status.nodes if node.state == "offline" or node.contact == "never"]
        self.peers = [node.name for node in status.nodes if node.name not in (self.local_node, *self.down_nodes)]
        self.nodes = [node.name for node in status.nodes]
        self.confirmed_down = _list_confirmed_down(status)
        self.quorum_forced = status.quorum.forced
        self.groups = {group.name: group for group in status.groups}
        self.detached: list[str] = []
        self.witnesses: Sequence[str] = ()
        self._runtime_dir = runtime_dir
        self._earlier_events: list[ClusterEvent] = []  # those from before the commit
        self._peer_timeout_s = REQUEST_TIMEOUT_S

    @classmethod
    def from_config_dir(cls, config_dir: Path) -> Rollout | None:
        """Return a rollout for the local daemon, or None if it is not running or uses another directory."""
        runtime_dir = get_runtime_dir()
        if config_dir.resolve() != get_config_dir().resolve():
            return None
        try:
            return cls(runtime_dir, local_daemon.get_status())
        except ControlError as error:
            if error.code == "no-daemon":
                return None
            raise

    def display_name(self, group: str) -> str:
        """Return the display name of the group with the ID `group`, or the ID if the daemon does not know it."""
        return self.groups[group].display_name if group in self.groups else group

    def require_quorum(self) -> None:
        """Raise ControlError unless enough nodes are up to rule out a conflicting change on the others.

        With three or more nodes, a majority must be up. With two, the peer must be up, have shut down cleanly, or be
        fenced or confirmed off. A node that has gone offline since this object was created counts as down. The check
        always passes if an operator has forced quorum.
        """
        present, confirmed_down, forced = (
            {self.local_node, *self.peers, *self.detached},
            self.confirmed_down,
            self.quorum_forced,
        )
        with contextlib.suppress(ControlError):  # the daemon is reloading
            status = local_daemon.get_status()
            present -= {node.name for node in status.nodes if node.state == "offline"}
            confirmed_down = _list_confirmed_down(status)
            forced = status.quorum.forced
        if forced or 2 * len(present) > len(self.nodes):
            return
        absent = [node for node in self.nodes if node not in present]
        if len(self.nodes) > 2:
            raise ControlError("change-no-quorum", nodes=", ".join(absent))
        if absent[0] not in confirmed_down:
            raise ControlError("change-peer-unknown", node=absent[0])

    def read_settings(self) -> Settings:
        """Return the location, pin and stop of each group, as `hbcore.engine.operator.undo` describes them."""
        settings = {}
        for group in self.groups.values():
            if group.node and group.state == "started" and group.target_state == "started":
                settings[SettingKind.LOCATION, group.name] = Setting(group.node, held=group.failback == "manual")
        for pin in self.status.location_overrides:
            expires_s = int(datetime.fromisoformat(pin.expires).timestamp()) if pin.expires else 0
            settings[SettingKind.PIN, pin.group] = Setting(
                pin.node, expires_s, pin.reason or "", procedure=Procedure(pin.procedure)
            )
        for override in self.status.state_overrides:
            if override.kind == "stopped":
                settings[SettingKind.STOPPED, override.subject] = Setting(
                    override.kind, reason=override.reason, procedure=Procedure(override.procedure)
                )
        return settings

    def restore_locations(self, changes: Sequence[StateChange], reason: str) -> None:
        """Once an undo is loaded, have the groups that the earlier change has moved go back. This does not wait.

        Raises:
            ControlError: The daemon refused, or a group still could not move after EFFECT_TIMEOUT_S.
        """
        moved = {change.subject for change in changes if change.kind is SettingKind.LOCATION} & self.groups.keys()
        existing = tuple(change for change in changes if change.subject in moved)
        action = Action(verb=UNDO_VERB, undo_id=encode_record(UndoRecord(existing)), reason=reason)
        deadline = time.monotonic() + EFFECT_TIMEOUT_S
        for _ in local_daemon.watch_changes() if existing else ():
            if (refusal := local_daemon.call(lambda client: client.execute_action(action)).plan.refusal) is None:
                return
            if refusal.code != "cannot-move" or time.monotonic() > deadline:  # the target may still be probing
                raise ControlError.from_message(refusal)

    def forecast(self, proposed: ProposedGroups, *, wait: bool, admit_only: bool = False) -> list[PlannedEffect]:
        """Return the stops, moves and starts that loading these groups would cause, as the local daemon predicts.

        Args:
            proposed: The new groups.
            wait: Ask again for a limited time after a refusal that may end by itself (ADMISSION_WAITS_S).
            admit_only: See `ForecastParams`.

        Raises:
            ControlError: The daemon refused the change, or gave no forecast.
        """
        params = ForecastParams(groups=msgspec.msgpack.encode(proposed), admit_only=admit_only)
        began_s = time.monotonic()
        for _ in local_daemon.watch_changes():
            try:
                effects = local_daemon.query(lambda client: client.forecast_config(params))
                break
            except ControlError as error:
                if not wait or time.monotonic() - began_s >= ADMISSION_WAITS_S.get(error.code, 0.0):
                    raise
        return sorted(effects, key=lambda effect: EFFECT_ORDER.index(effect.kind))

    def await_started(
        self, name: str, report_progress: Callable[[str], object], move: PlannedEffect | None, dropped: Container[str]
    ) -> None:
        """Wait until a newly loaded group has started, passing a text to `report_progress` periodically.

        If the change moves the group, it also waits for that `move`. `dropped` names the resources that the change
        has removed or disabled.

        The wait ends at the first failed start. The group's state would not show that reliably: the nodes retry in
        turn, so a group whose start fails slowly is always "starting" somewhere.

        Raises:
            ControlError: A start failed, or the group has not started in time.
        """
        began_s = time.monotonic()
        progress_due_s = PROGRESS_DELAY_S
        for _ in local_daemon.watch_changes():
            if (group := (status := local_daemon.get_status()).find_group(name)) is None:
                break
            events = local_daemon.query(lambda client: client.get_events(limit=RECENT_EVENTS))
            events = [event for event in events if event.node not in self.down_nodes]  # they never loaded the group
            if (failure := find_start_failure(events, name, self._earlier_events, dropped)) is not None:
                raise ControlError(
                    "group-not-started",
                    state="failed",
                    group=group.display_name,
                    reason=coded("group-start-failed", node=failure.node, failure=failure.coded),
                )
            has_started = group.state == "started" and (move is None or has_moved(group, move))
            has_started = has_started and self._is_reconciled(status, group)
            if group.target_state != "started" or group.state == "maintenance" or has_started:
                return
            waited_s = time.monotonic() - began_s
            if move is not None and group.state == "started" and waited_s > EFFECT_TIMEOUT_S:
                raise ControlError(
                    "group-not-moved", group=group.display_name, node=group.node, reason=_format_reasons(group)
                )
            if group.state == "failed" or waited_s > (
                START_TIMEOUT_S if group.state in ("starting", "stopping") else EFFECT_TIMEOUT_S
            ):
                raise ControlError(
                    "group-not-started", group=group.display_name, state=group.state, reason=_format_reasons(group)
                )
            if waited_s >= progress_due_s:
                progress_due_s += PROGRESS_INTERVAL_S
                report_progress(describe_start_progress(status, group, waited_s))
        raise ControlError("group-not-started", group=name, state="unknown", reason="")

    def _is_reconciled(self, status: ClusterStatus, group: GroupStatus) -> bool:
        """True if all nodes have applied and probed the definition. Only the owner knows whether a start is due."""
        if group.name in status.reconciling or (status.applying and group.name in status.applying.groups):
            return False
        if group.node is None or group.node not in self.peers:
            return True
        try:
            owner_status = self._call_peer(group.node, ApiClient.get_status_for_merging)
        except NodeWentDownError:
            return False
        own = owner_status.find_group(group.name)
        return own is not None and own.state == "started" and group.name not in owner_status.reconciling

    def await_removed(self, name: str) -> None:
        """Wait until a removed group has stopped on all nodes that are up. Raises ControlError if it does not."""
        deadline = time.monotonic() + TRANSITION_TIMEOUT_S
        for _ in local_daemon.watch_changes():
            if (group := self._fetch_group(name)) is None:
                return
            if group.state in ("blocked", "maintenance") or time.monotonic() > deadline:
                raise ControlError(
                    "group-not-stopped", group=group.display_name, state=group.state, reason=_format_reasons(group)
                )

    def await_directors(self, file: str) -> None:
        """Wait until the load balancers that use `file` have applied it on every node. Raise ControlError otherwise.

        A reload does not cover this, because load balancers poll their file.
        """
        deadline = time.monotonic() + EFFECT_TIMEOUT_S
        for node in (self.local_node, *self.peers):
            with contextlib.suppress(NodeWentDownError):
                while pending := [
                    director
                    for director in self._fetch_directors(node)
                    if Path(director.file).name == file and not director.current
                ]:
                    if time.monotonic() > deadline:
                        reason = join_sentences(problem.coded for problem in pending[0].errors)
                        raise ControlError("director-not-loaded", node=node, reason=reason)
                    time.sleep(POLL_INTERVAL_S)

    def _fetch_directors(self, node: str) -> list[LvsDirector]:
        if node == self.local_node:
            directors = local_daemon.query(ApiClient.get_directors, timeout_s=REQUEST_TIMEOUT_S)
        else:
            directors = self._call_peer(node, ApiClient.get_directors)
        return [director for director in directors if director.node == node]

    def _fetch_group(self, name: str) -> GroupStatus | None:
        """Return a group's current status, or None if the daemon has not loaded a configuration that contains it."""
        return local_daemon.get_status().find_group(name)

    def require_tunnel(self, node: str) -> None:
        """Raise ControlError unless a peer accepts changes through the tunnel."""
        if reason := next(peer.unreachable for peer in self.status.nodes if peer.name == node):
            raise ControlError.from_message(reason)

        async def check(client: ApiClient) -> None:
            client.require_credential()
            require_role(client.hello.role, "install-config")  # a witness would be refused

        self._call_peer(node, check)

    def detach_unreachable(self, digest: int) -> None:
        """Move to `detached` the unreachable peers whose shared files have this digest, according to heartbeats."""
        for node in list(self.peers):
            try:
                self.require_tunnel(node)
            except NodeWentDownError:
                continue
            except ControlError:
                if _await_files(node, digest):
                    self.peers.remove(node)
                    self.detached.append(node)

    def validate_on_peers(
        self, files: Mapping[str, FileContents], node_change: NodeEdit | None = None, ha_cf: HaCfChange | None = None
    ) -> dict[str, ValidateConfigResult]:
        """Validate each peer's new `files` there, and return the results by node. Peers that go down are skipped.

        Raises:
            ControlError: A peer that is up is unreachable, lacks its credential or cannot write the draft.
        """
        validate = partial(ApiClient.validate_config, nodes=node_change_to_api(node_change), ha_cf=ha_cf)
        with ThreadPoolExecutor(len(self.nodes)) as pool:
            calls = {
                node: pool.submit(self._call_peer, node, partial(validate, files=files[node]))
                for node in list(self.peers)
            }
        results = {}
        for node, call in calls.items():
            try:
                results[node] = call.result()
            except NodeWentDownError:
                continue
            except ControlError as error:
                if error.code != "receive-failed":  # that names only a path, which every node has
                    raise
                raise ControlError("review-rejected-by-peer", node=node, reason=error) from None
        return results

    def fetch_latest_version(self, node: str) -> ConfigVersionInfo:
        """Return a peer's committed version, with its ancestors. Raises ControlError on failure."""

        async def fetch(client: ApiClient) -> ConfigVersionInfo:
            return await client.get_config_version((await client.list_config_versions())[0].id)

        return self._call_peer(node, fetch)

    def fetch_files(self, node: str) -> FileContents:
        """Return a peer's current configuration files. Raises ControlError on failure."""
        return self._call_peer(node, lambda client: client.get_config_version("")).files

    def fetch_status(self, node: str) -> ClusterStatus:
        """Return the status as this node or a peer sees it. Raises ControlError on failure."""
        return local_daemon.get_status() if node == self.local_node else self._call_peer(node, ApiClient.get_status)

    def apply_on_peer(
        self, node: str, request: ChangeRequest, base: str, on_progress: Callable[[Message], object], *, wait: bool
    ) -> ApplyResult:
        """Have a peer apply its own part of a change (`local_only`) as a job, and wait for the result.

        Raises:
            ControlError: The job was not started, or its outcome is unknown.
        """
        params = msgspec.structs.replace(build_apply_params(request, base, wait=wait), local_only=True)
        target = ConnectionTarget(socket=node_socket_path(self._runtime_dir, node))

        async def follow() -> ApplyResult:
            async with contextlib.AsyncExitStack() as connection:

                async def reconnect() -> ApiClient:
                    await connection.aclose()
                    return await connection.enter_async_context(connect(target, tool="hbctl"))

                return await apply_and_follow(reconnect, params, on_progress)

        return asyncio.run(follow())

    def await_links(self, transition: Transition) -> None:
        """After a reload, wait until heartbeats arrive on all new links and on those that worked before.

        Raises:
            ControlError: A link stays silent.
        """
        keepalive_s = transition.nodes[self.local_node].new.timers["keepalive_ns"] / SECOND
        deadline = time.monotonic() + LINK_TIMEOUT_S + 2 * keepalive_s
        for node in transition.nodes:
            with contextlib.suppress(NodeWentDownError):
                while silent := next(transition.find_silent_links(self.fetch_status(node)), None):
                    link, state = silent
                    if time.monotonic() > deadline:
                        raise ControlError("link-silent", node=node, link=link.directive, peer=state.peer)
                    time.sleep(POLL_INTERVAL_S)

    def begin_commit(self) -> None:
        """Prepare for the waits that follow a commit. Call this just before it."""
        with contextlib.suppress(ControlError):  # the local daemon is reloading
            self._earlier_events = local_daemon.query(lambda client: client.get_events(limit=RECENT_EVENTS))
        # A node may re-execute, which restarts its tunnel. That is slow to return on a busy host.
        self._peer_timeout_s = RELOAD_TIMEOUT_S

    def prepare_version(self, node: str, version: ConfigVersionInfo) -> None:
        """Have a peer store a copy of a version. Raises the same errors as `push_version`."""
        self._call_peer(node, lambda client: client.prepare_config(version))

    def push_version(self, node: str, version: ConfigVersionInfo, ha_cf_base: str = "") -> None:
        """Commit a version on a peer. `ha_cf_base`, if given, is the digest that its ha.cf must still have.

        Raises:
            NodeWentDownError: The peer went down.
            ControlError: The peer refused the version or is unreachable.
        """
        refusal = self._call_peer(node, lambda client: client.install_config(version, ha_cf_base)).refusal
        if refusal is not None:
            raise ControlError.from_message(refusal)

    def request_load(self, node: str) -> None:
        """Have a node load its ha.cf, although no version is new. Raises ControlError on failure."""
        if node == self.local_node:
            local_daemon.query(ApiClient.load_config)
        else:
            self._call_peer(node, ApiClient.load_config)

    def await_loaded(self, version: ConfigVersion, expected: Mapping[str, ValidateConfigResult]) -> None:
        """Wait until every node that is up runs `version` or a descendant. The daemons load it by themselves.

        The nodes in `expected` must also have the settings of that result, which depend on their ha.cf.

        Raises:
            ControlError: A node did not load the configuration.
        """
        deadline = time.monotonic() + RELOAD_TIMEOUT_S
        check_at = time.monotonic() + PROGRESS_DELAY_S
        waiting = [self.local_node, *self.peers, *self.detached]
        for _ in local_daemon.watch_changes():
            if not (waiting := self._list_not_loaded(waiting, version, expected)):
                return
            if time.monotonic() > deadline:
                raise ControlError("config-load-timeout", node=waiting[0], seconds=f"{RELOAD_TIMEOUT_S:g}")
            if time.monotonic() > check_at:
                check_at = time.monotonic() + PROGRESS_DELAY_S
                self._raise_if_refused(waiting[0])

    def await_fetched(self, version: ConfigVersion, nodes: Sequence[str]) -> bool:
        """True if the `nodes`, which were not sent the version, run it within FETCH_TIMEOUT_S."""
        deadline = time.monotonic() + FETCH_TIMEOUT_S
        for _ in local_daemon.watch_changes():
            if not (nodes := self._list_not_loaded(nodes, version, {})) or time.monotonic() > deadline:
                break
        return not nodes

    def _list_not_loaded(
        self, names: Sequence[str], version: ConfigVersion, expected: Mapping[str, ValidateConfigResult]
    ) -> list[str]:
        """Return `names` from the first node that is up and does not run the version yet."""
        try:
            # This is repeated at every change, while the daemon is busiest. A full status would describe all groups.
            nodes = {node.name: node for node in local_daemon.query(ApiClient.get_status_for_merging).nodes}
        except ControlError:  # the daemon is reloading
            return list(names)
        return list(dropwhile(lambda name: self._has_loaded(nodes[name], version, expected.get(name)), names))

    def _has_loaded(self, node: NodeStatus, version: ConfigVersion, expected: ValidateConfigResult | None) -> bool:
        """True if the node runs the version, or has gone down."""
        try:
            if node.state == "offline":
                self._raise_if_down(node.name)
            running = version_from_ref(node.config_version)
            if running != version:
                return running.number > version.number and _is_in_local_history(running)
            if expected is None:
                return True
            is_equal = node.config_digest == expected.config_digest
            return is_equal and self.fetch_status(node.name).local_settings == expected.settings
        except NodeWentDownError:
            return True
        except ControlError:  # a daemon is reloading
            return False

    def _raise_if_refused(self, node: str) -> None:
        """Raise ControlError if the node has logged, since the commit, why it cannot load the version."""
        try:
            events = local_daemon.query(lambda client: client.get_events(limit=RECENT_EVENTS))
        except ControlError:
            return
        for event in events:
            is_refused = event.code.startswith(service.EVENT_PREFIX) and event.severity == "error"
            is_failure = is_refused or event.code in ("config-sync-failed", "config-diverged")
            if is_failure and event.node == node and event not in self._earlier_events:
                raise ControlError("config-not-loaded", node=node, reason=event.coded)

    def _raise_if_down(self, node: str) -> None:
        """Raise NodeWentDownError if the peer is offline, after moving it from `peers` to `down_nodes`."""
        members = self.detached if node in self.detached else self.peers
        if node in members:
            with contextlib.suppress(ControlError):  # the local daemon is reloading
                if any(peer.name == node and peer.state == "offline" for peer in local_daemon.get_status().nodes):
                    members.remove(node)
                    self.down_nodes.append(node)
        if node in self.down_nodes:
            raise NodeWentDownError(node)

    def _call_peer(self, node: str, request: Callable[[ApiClient], Awaitable[T]]) -> T:
        """Make an API call on a peer, retrying for a limited time after connection errors.

        A daemon is briefly unreachable while it reloads. Because of the retries, `request` must be idempotent.

        Raises:
            NodeWentDownError: The peer went down.
            ControlError: The call failed, or either node lacks the credential for it.
        """

        async def connect_and_call() -> T:
            async with connect(
                ConnectionTarget(socket=node_socket_path(self._runtime_dir, node)), tool="hbctl"
            ) as client:
                client.allow_witness = node in self.witnesses
                return await request(client)

        deadline = time.monotonic() + self._peer_timeout_s
        while True:
            try:
                return asyncio.run(connect_and_call())
            except ControlError as error:
                if error.code == "role-too-low":
                    raise ControlError("change-on-witness", node=self.local_node) from None
                if error.code not in RETRYABLE_ERRORS:
                    raise
                self._raise_if_down(node)
                if time.monotonic() > deadline:
                    if error.code == "no-daemon":  # its text would blame the local daemon
                        raise ControlError("tunnel-not-ready", node=node) from None
                    raise
            time.sleep(POLL_INTERVAL_S)


def query_peers(rollout: Rollout | None, nodes: Sequence[str], request: QueryRequest[T]) -> dict[str, T | ControlError]:
    """Have other nodes answer a query about themselves, in parallel. Return each node's result or error.

    `rollout` is None if the local daemon is not running, in which case no node can be reached.
    """

    def query(node: str) -> T | ControlError:
        if rollout is None:
            return ControlError("query-no-daemon", node=node)
        try:
            if node in rollout.peers:
                return rollout._call_peer(node, lambda client: client.query(request, local_only=True))
        except NodeWentDownError:
            pass
        except ControlError as error:
            return error
        return ControlError("query-node-down", node=node)

    with ThreadPoolExecutor(len(nodes) or 1) as pool:
        return dict(zip(nodes, pool.map(query, nodes), strict=True))


def version_from_ref(ref: VersionRef | None) -> ConfigVersion:
    return ConfigVersion() if ref is None else ConfigVersion(ref.number, ref.digest)


def _is_in_local_history(version: ConfigVersion) -> bool:
    """True if this node has accepted the version, which it never does with a diverged one."""
    return is_ancestor(version, VersionStore(get_config_dir()).read_committed().lineage)


def _await_files(name: str, digest: int) -> bool:
    """True if the node's heartbeats show, within EDIT_NOTICE_S, that its shared files have this digest."""
    deadline = time.monotonic() + EDIT_NOTICE_S
    for _ in local_daemon.watch_changes():
        node = next(node for node in local_daemon.get_status().nodes if node.name == name)
        if digest == (node.edited_files or version_from_ref(node.config_version).digest):
            return True
        if time.monotonic() > deadline:
            break
    return False


def has_moved(group: GroupStatus, move: PlannedEffect) -> bool:
    """True if the group has completed a predicted move.

    Another node than the predicted one may win the election. A failback then continues, whereas other moves end there.
    """
    if move.message is not None and move.message.code == "plan-moves-to-preferred":
        return group.node in (move.to, group.prefer[0])
    is_restart = move.to == move.node
    return is_restart or group.node != move.node


def find_start_failure(
    events: Iterable[ClusterEvent], group: str, earlier: Sequence[ClusterEvent], dropped: Container[str]
) -> ClusterEvent | None:
    """Return the first failed start of the group that is not among the `earlier` events, or None.

    Those may belong to a deleted group of the same name. The nodes' clocks are not compared. The start of a
    `dropped` resource began before the change, so its failure does not count either.
    """
    failures = (event for event in events if (event.code, event.subject) == ("start-failed", group))
    failures = (event for event in failures if (get_argument(event.coded, "resource") or "") not in dropped)
    return next((event for event in failures if event not in earlier), None)


def describe_start_progress(status: ClusterStatus, group: GroupStatus, waited_s: float) -> str:
    """Return a coded text that says what a group that has not started yet is waiting for."""
    args = {"group": group.display_name, "seconds": f"{waited_s:.0f}"}
    if group.state != "starting":
        return coded("group-awaiting-start", reason=_format_reasons(group), **args)
    # A start lasts until the resource's check passes, so a mistyped check looks like a slow service.
    starting = {resource.name for resource in group.resources if resource.state == "starting"}
    for check in status.list_group_checks(group):
        if check.resource in starting and check.state == "failing":
            return coded("group-awaiting-check", node=group.node, check=check.name, output=check.coded, **args)
    return coded("group-starting-on", node=group.node, **args)


def _format_reasons(group: GroupStatus) -> str:
    return join_reasons(add_remedy(message.coded) for message in group.all_reasons)


def _list_confirmed_down(status: ClusterStatus) -> list[str]:
    """Return the nodes that have left cleanly, or are fenced or confirmed off."""
    return [node.name for node in status.nodes if node.contact == "left" or node.is_declared_off]


def node_change_to_api(change: NodeEdit | None) -> NodeChange | None:
    if change is None:
        return None
    return NodeChange(
        add=change.add, remove=change.remove, ucast=list(change.ucast), removed_addresses=list(change.old_addresses)
    )
