"""The API calls and waits that a configuration change needs on the nodes of a running cluster.

`hbcore.admin.change.changeset` decides their order. Peers are reached through the daemon's tunnel. A node that is down
fetches the change when it returns (`hbcore.admin.worker.catch_up`).
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import TypeVar

import msgspec

from hbcore.admin import local_daemon, service
from hbcore.admin.change.transition import Transition
from hbcore.api.client.changes import apply_and_follow, build_apply_params
from hbcore.api.client.public import RELOAD_TIMEOUT_S, ApiClient, ConnectionTarget, ControlError, connect
from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema import (
    Action,
    AppliedConfigParams,
    ApplyResult,
    ClusterEvent,
    ClusterStatus,
    ConfigVersionInfo,
    ForecastParams,
    GroupStatus,
    HaCfChange,
    LvsDirector,
    Message,
    NodeChange,
    NodeInventory,
    PlannedEffect,
    ValidateConfigResult,
)
from hbcore.config.edit.node_edit import NodeEdit
from hbcore.engine.operator.config_forecast import ProposedGroups
from hbcore.messages.coded_text import coded, join_reasons, join_sentences
from hbcore.model.config import SECOND
from hbcore.paths import get_config_dir, get_runtime_dir
from hbcore.tunnel.protocol import node_socket_path

TRANSITION_TIMEOUT_S = 300.0  # a database may take minutes to stop
REQUEST_TIMEOUT_S = 10.0  # long enough for a tunnel to reconnect
POLL_INTERVAL_S = 0.1
EFFECT_TIMEOUT_S = 60.0  # limit for a change to take effect, unless a resource is starting
PROGRESS_DELAY_S, PROGRESS_INTERVAL_S = 2.0, 10.0  # when a wait is first reported, and how often after that
LINK_TIMEOUT_S = 10.0  # for the first heartbeat on a link; allows for ARP and multicast snooping
RECENT_EVENTS = 200
EFFECT_ORDER = ("stop", "move", "start", "blocked")
INACTIVE_STATES = ("stopped", "failed")  # a group is stopped after a failed start
RETRYABLE_ERRORS = (
    "no-daemon",
    "no-remote-daemon",
    "no-response",
    "tunnel-no-heartbeat",
    "tunnel-unreachable",
    "lost",
    "timeout",
    "bad-response",
)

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
        groups_by_resource: For each resource name, the groups in which such a resource is not stopped.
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
        self.groups_by_resource: dict[str, set[str]] = {}
        for group in status.groups:
            for resource in group.resources:
                if resource.state != "stopped":
                    self.groups_by_resource.setdefault(resource.name, set()).add(group.name)
        self._runtime_dir = runtime_dir
        self._earlier_events: list[ClusterEvent] = []  # those from before the reload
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
        present, confirmed_down, forced = {self.local_node, *self.peers}, self.confirmed_down, self.quorum_forced
        with contextlib.suppress(ControlError):  # the daemon is reloading
            status = local_daemon.get_status()
            present -= {node.name for node in status.nodes if node.state == "offline"}
            confirmed_down, forced = _list_confirmed_down(status), status.quorum.forced
        if forced or 2 * len(present) > len(self.nodes):
            return
        absent = [node for node in self.nodes if node not in present]
        if len(self.nodes) > 2:
            raise ControlError("change-no-quorum", nodes=", ".join(absent))
        if absent[0] not in confirmed_down:
            raise ControlError("change-peer-unknown", node=absent[0])

    def inherit_overrides(self, group: str, old_name: str, reason: str) -> None:
        """Carry a group's operator overrides (stopped, or pinned to a node) over from `old_name` to its new name.

        Overrides left from an earlier group called `group` are cleared. `old_name` is "" for a new group. Call this
        before the configuration contains `group`.
        """
        action = Action(verb="group-inherit", group=group, resource=old_name, reason=reason)
        outcome = local_daemon.call(lambda client: client.execute_action(action))
        if (refusal := outcome.plan.refusal) is not None:
            if refusal.code not in ("nothing-to-inherit", "group-still-exists", "unknown-verb"):
                raise ControlError.from_message(refusal)
            return
        result = local_daemon.call(
            lambda client: client.wait_settled(outcome.command_id, REQUEST_TIMEOUT_S), timeout_s=2 * REQUEST_TIMEOUT_S
        )
        if not result.ok:
            raise ControlError.from_message(result.messages[0])

    def forecast(self, proposed: ProposedGroups) -> list[PlannedEffect]:
        """Return the stops, moves and starts that loading these groups would cause, as the daemons predict them.

        Raises:
            ControlError: The local daemon, or a peer that runs a group, gave no forecast.
        """
        params = ForecastParams(groups=msgspec.msgpack.encode(proposed))
        effects = local_daemon.query(lambda client: client.forecast_config(params))
        holders = {group.node for group in self.groups.values()}
        for node in [node for node in self.peers if node in holders]:
            effects += self._call_peer(node, lambda client: client.forecast_config(params))
        remaining = msgspec.structs.replace(params, moves={effect.subject: effect.to or "" for effect in effects})
        effects += local_daemon.query(lambda client: client.forecast_config(remaining))
        return sorted(effects, key=lambda effect: EFFECT_ORDER.index(effect.kind))

    def await_started(
        self, name: str, report_progress: Callable[[str], object], move: PlannedEffect | None = None
    ) -> None:
        """Wait until a newly loaded group has started, passing a text to `report_progress` now and then.

        If the change moves the group, it also waits for that `move`.

        The wait ends at the first failed start. The group's state would not show that reliably: the nodes retry in
        turn, so a group whose start fails slowly is always "starting" somewhere.

        Raises:
            ControlError: A start failed, or the group has not started in time.
        """
        began_s = time.monotonic()
        progress_due_s = PROGRESS_DELAY_S
        while (group := self._fetch_group(name)) is not None:
            events = local_daemon.query(lambda client: client.get_events(limit=RECENT_EVENTS))
            events = [event for event in events if event.node not in self.down_nodes]  # they never loaded the group
            if (failure := find_start_failure(events, name, self._earlier_events)) is not None:
                raise ControlError(
                    "group-not-started",
                    state="failed",
                    group=group.display_name,
                    reason=coded("group-start-failed", node=failure.node, failure=failure.coded),
                )
            has_started = group.state == "started" and (move is None or has_moved(group, move))
            if group.target_state != "started" or group.state == "maintenance" or has_started:
                return
            waited_s = time.monotonic() - began_s
            if group.state == "started" and waited_s > EFFECT_TIMEOUT_S:
                raise ControlError(
                    "group-not-moved", group=group.display_name, node=group.node, reason=_format_reasons(group)
                )
            if group.state == "failed" or waited_s > (
                TRANSITION_TIMEOUT_S if group.state in ("starting", "stopping") else EFFECT_TIMEOUT_S
            ):
                raise ControlError(
                    "group-not-started", group=group.display_name, state=group.state, reason=_format_reasons(group)
                )
            if waited_s >= progress_due_s:
                progress_due_s += PROGRESS_INTERVAL_S
                args = {"group": group.display_name, "seconds": f"{waited_s:.0f}"}
                report_progress(
                    coded("group-starting-on", node=group.node, **args)
                    if group.state == "starting"
                    else coded("group-awaiting-start", reason=_format_reasons(group), **args)
                )
            time.sleep(POLL_INTERVAL_S)
        raise ControlError("group-not-started", group=name, state="unknown", reason="")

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

    def require_managed(self, groups: Iterable[str]) -> None:
        """Raise ControlError if one of these groups is in maintenance."""
        for name in groups:
            if (group := self._fetch_group(name)) is not None and group.maintenance != "off":
                raise ControlError("group-in-maintenance", group=group.display_name)

    def stop_groups(self, groups: Iterable[str], reason: str) -> list[str]:
        """Stop the groups and wait until they are down. Return those whose target state was "started".

        Raises:
            ControlError: A group did not stop. The change is then abandoned, and the groups stopped so far are started
                again.
        """
        stopped: list[str] = []
        try:
            for name in groups:
                group = self._fetch_group(name)
                if group is not None and group.target_state == "started":
                    self._run_group_command("group-stop", name, reason)
                    stopped.append(name)
                self._await_stopped(name)
        except (ControlError, KeyboardInterrupt):
            self.start_groups(stopped, reason)
            raise
        return stopped

    def is_partly_running_locally(self, name: str) -> bool:
        """True if the group is not started, but some of its resources run on this node. Waits briefly for its probe."""
        deadline = time.monotonic() + REQUEST_TIMEOUT_S
        while (group := self._fetch_group(name)) is not None and group.state != "started":
            states = {resource.state for resource in group.resources if resource.node == self.local_node}
            if "unknown" not in states or time.monotonic() > deadline:
                return "started" in states
            time.sleep(POLL_INTERVAL_S)
        return False

    def _await_stopped(self, name: str) -> None:
        deadline = time.monotonic() + TRANSITION_TIMEOUT_S
        while (group := self._fetch_group(name)) is not None and group.state not in INACTIVE_STATES:
            if group.state in ("blocked", "unknown") or time.monotonic() > deadline:
                raise ControlError(
                    "group-not-stopped", group=group.display_name, state=group.state, reason=_format_reasons(group)
                )
            time.sleep(POLL_INTERVAL_S)

    def start_groups(self, groups: Iterable[str], reason: str) -> None:
        """Request the start of the groups that `stop_groups` stopped.

        This does not wait for them to start.

        Raises:
            ControlError: The request failed for at least one group.
        """
        still_stopped = []
        for name in groups:
            try:
                self._run_group_command("group-start", name, reason)
            except ControlError:  # for example, quorum was lost meanwhile
                still_stopped.append(self.display_name(name))
        if still_stopped:
            raise ControlError("groups-left-stopped", groups=", ".join(still_stopped))

    def _fetch_group(self, name: str) -> GroupStatus | None:
        """Return a group's current status, or None if the daemon has not loaded a configuration that contains it."""
        return next((group for group in local_daemon.get_status().groups if group.name == name), None)

    def _run_group_command(self, verb: str, group: str, reason: str) -> None:
        action = Action(verb=verb, group=group, reason=reason)
        refusal = local_daemon.call(lambda client: client.execute_action(action)).plan.refusal
        if refusal is not None:
            raise ControlError.from_message(refusal)

    def validate_on_peers(
        self, files: Mapping[str, FileContents], node_change: NodeEdit | None = None, ha_cf: HaCfChange | None = None
    ) -> dict[str, ValidateConfigResult]:
        """Validate each peer's new `files` there, and return the results by node. Peers that go down are skipped.

        Raises:
            ControlError: A peer that is up is unreachable or grants only read access.
        """
        validate = partial(ApiClient.validate_config, nodes=node_change_to_api(node_change), ha_cf=ha_cf)
        with ThreadPoolExecutor(len(self.nodes)) as pool:
            calls = {
                node: pool.submit(self._call_peer, node, partial(validate, files=files[node]))
                for node in list(self.peers)
            }
        results = {}
        for node, call in calls.items():
            with contextlib.suppress(NodeWentDownError):
                results[node] = call.result()
        return results

    def survey_peers(self) -> list[NodeInventory]:
        """Return the services and disks available on each peer. A peer that does not answer is skipped."""

        async def survey_peer(node: str) -> list[NodeInventory]:
            with contextlib.suppress(ControlError):
                async with connect(
                    ConnectionTarget(socket=node_socket_path(self._runtime_dir, node)), tool="hbctl"
                ) as client:
                    return await client.get_inventory(local_only=True)
            return []

        async def survey_all() -> list[list[NodeInventory]]:
            return await asyncio.gather(*map(survey_peer, self.peers))

        return [inventory for reply in asyncio.run(survey_all()) for inventory in reply]

    def fetch_latest_version(self, node: str) -> ConfigVersionInfo:
        """Return a peer's current configuration version, without file contents. Raises ControlError on failure."""
        return self._call_peer(node, lambda client: client.list_config_versions())[0]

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

    def push_version(self, node: str, version: ConfigVersionInfo, base_digest: str, ha_cf_base: str = "") -> None:
        """Write a configuration version on a peer, unless the peer's configuration has changed in the meantime.

        `base_digest` is the digest that the peer's replicated files (haresources, hbcore.yaml and ldirectord.cf) must
        still have. `ha_cf_base`, if given, is that of its ha.cf.

        Raises:
            NodeWentDownError: The peer went down.
            ControlError: The peer refused the version or is unreachable.
        """
        refusal = self._call_peer(node, lambda client: client.install_config(version, base_digest, ha_cf_base)).refusal
        if refusal is not None:
            raise ControlError.from_message(refusal)

    def reload(
        self, digests: Mapping[str, str], *, simultaneous: bool = False, local_digests: Mapping[str, str] | None = None
    ) -> None:
        """Make every node that is up load its new configuration, this node last.

        Args:
            digests: The expected configuration digest of each node, from `ValidateConfigResult.config_digest`.
            simultaneous: Start all reloads before waiting for any, for changes in which the nodes wait for each other.
            local_digests: The expected `LocalSettings.digest` of each node, if the change affects those settings.

        Raises:
            ControlError: A node did not load the configuration.
        """

        def is_loaded(node: str) -> bool:
            if self._fetch_config_digest(node) != digests[node]:
                return False
            return local_digests is None or self._fetch_local_digest(node) == local_digests[node]

        with contextlib.suppress(ControlError):  # the local daemon is reloading already
            self._earlier_events = local_daemon.query(lambda client: client.get_events(limit=RECENT_EVENTS))
        # A reload restarts the tunnel processes. They have a low priority, and are slow to return on a busy host.
        self._peer_timeout_s = RELOAD_TIMEOUT_S
        if simultaneous:
            self._reload_simultaneously(is_loaded)
            return
        for node in (*self.peers, self.local_node):
            if is_loaded(node):
                continue
            with contextlib.suppress(NodeWentDownError):
                if node == self.local_node:
                    service.hot_restart(self._runtime_dir)
                else:
                    self._call_peer(node, lambda client: client.reload_config())
                self._await_reloaded(node, is_loaded)

    def log_applied(self, version: int, user: str) -> None:
        """Log the one event for a change that has been loaded. If that fails, the daemons log their own later."""
        params = AppliedConfigParams(version=version, by=user, down=self.down_nodes)
        with contextlib.suppress(ControlError):
            local_daemon.call(lambda client: client.log_applied_config(params))

    def _reload_simultaneously(self, is_loaded: Callable[[str], bool]) -> None:
        for node in self.peers:
            self._call_peer(node, lambda client: client.reload_config())
        service.hot_restart(self._runtime_dir)
        for node in self.peers:
            self._await_reloaded(node, is_loaded)

    def _await_reloaded(self, node: str, is_loaded: Callable[[str], bool]) -> None:
        deadline = time.monotonic() + RELOAD_TIMEOUT_S
        while not is_loaded(node):
            self._raise_if_down(node)
            if time.monotonic() > deadline:
                raise ControlError("config-load-timeout", node=node, seconds=f"{RELOAD_TIMEOUT_S:g}")
            time.sleep(POLL_INTERVAL_S)

    def _raise_if_down(self, node: str) -> None:
        """Raise NodeWentDownError if the peer is offline, after moving it from `peers` to `down_nodes`."""
        if node in self.peers:
            with contextlib.suppress(ControlError):  # the local daemon is reloading
                if any(peer.name == node and peer.state == "offline" for peer in local_daemon.get_status().nodes):
                    self.peers.remove(node)
                    self.down_nodes.append(node)
        if node in self.down_nodes:
            raise NodeWentDownError(node)

    def _fetch_config_digest(self, name: str) -> str:
        """Return the digest of the configuration that a node uses, or "" if the status is unavailable."""
        try:
            return next(node.config_digest for node in local_daemon.get_status().nodes if node.name == name)
        except ControlError:
            return ""

    def _fetch_local_digest(self, node: str) -> str:
        """Return the digest of the local settings that a node uses, or "" if its status is unavailable."""
        try:
            settings = self.fetch_status(node).local_settings
        except ControlError:
            return ""
        return settings.digest if settings else ""

    def _call_peer(self, node: str, request: Callable[[ApiClient], Awaitable[T]]) -> T:
        """Make an API call on a peer, retrying for a limited time after connection errors.

        A daemon is briefly unreachable while it reloads. Because of the retries, `request` must be idempotent.

        Raises:
            NodeWentDownError: The peer went down.
            ControlError: The call failed, or the peer grants only read access.
        """

        async def connect_and_call() -> T:
            async with connect(
                ConnectionTarget(socket=node_socket_path(self._runtime_dir, node)), tool="hbctl"
            ) as client:
                if client.hello.role != "admin":
                    raise ControlError("change-weak-key", node=node)
                return await request(client)

        deadline = time.monotonic() + self._peer_timeout_s
        while True:
            try:
                return asyncio.run(connect_and_call())
            except ControlError as error:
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


def has_moved(group: GroupStatus, move: PlannedEffect) -> bool:
    """True if the group has completed a predicted move.

    Another node than the predicted one may win the election. A failback then continues, whereas other moves end there.
    """
    if move.message is not None and move.message.code == "plan-moves-to-preferred":
        return group.node in (move.to, group.prefer[0])
    return group.node != move.node


def find_start_failure(
    events: Iterable[ClusterEvent], group: str, earlier: Sequence[ClusterEvent]
) -> ClusterEvent | None:
    """Return the first failed start of the group that is not among the `earlier` events, or None.

    Those may belong to a deleted group of the same name. The nodes' clocks are not compared.
    """
    failures = (event for event in events if (event.code, event.subject) == ("start-failed", group))
    return next((event for event in failures if event not in earlier), None)


def _format_reasons(group: GroupStatus) -> str:
    return join_reasons(
        message.coded
        for message in [*group.reasons, *(reason for resource in group.resources for reason in resource.reasons)]
    )


def _list_confirmed_down(status: ClusterStatus) -> list[str]:
    """Return the nodes that have left cleanly, or are fenced or confirmed off."""
    return [
        node.name
        for node in status.nodes
        if any(reason.code in ("node-stopped", "declared-off") for reason in node.reasons)
    ]


def node_change_to_api(change: NodeEdit | None) -> NodeChange | None:
    if change is None:
        return None
    return NodeChange(
        add=change.add, remove=change.remove, ucast=list(change.ucast), removed_addresses=list(change.old_addresses)
    )
