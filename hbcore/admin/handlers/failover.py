"""Test the failover of a group, with hbcored or Pacemaker.

The test runs as a job on one node, so it restores the placement even if its client is gone. It reaches the other nodes
through hbcored's tunnels. Pacemaker has none, so only the job's own node can list ports and connect there.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import math
import socket
import time
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from msgspec import Struct, to_builtins

from hbcore.admin import local_daemon
from hbcore.admin.dispatch import (
    AdminContext,
    ChangePlan,
    ProgressCallback,
    answer_query,
    plan_change,
    plan_pacemaker_change,
    run_query,
)
from hbcore.admin.name_matching import resolve_cluster_group
from hbcore.api.analysis.patroni import view_patroni
from hbcore.api.client.connection import ApiClient, query_node
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.base import QueryRequest
from hbcore.api.requests.failover import MAX_ENDPOINTS, ListEndpoints, ProbeEndpoints, RunFailoverTest, TcpEndpoint
from hbcore.api.schema.actions import Action, ActionPlan
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.api.schema.replication import ConfigFinding
from hbcore.api.schema.status import ClusterStatus, GroupStatus, LocationOverride
from hbcore.host.net import procfs_net
from hbcore.messages.coded_text import join_sentences
from hbcore.model.override import Procedure
from hbcore.pacemaker import snapshot
from hbcore.pacemaker.cib import meta, primitives
from hbcore.pacemaker.cib.rules import parse_date
from hbcore.paths import get_runtime_dir
from hbcore.tunnel.protocol import node_socket_path

MOVE_TIMEOUT_S = 1200  # longer than the stop and start timeouts of a database
PIN_DURATION_S = 1200  # outlasts a move and its probes, and ends the test's pin if the job is killed
PIN_REASON = "hbctl group test"
ANSWER_TIMEOUT_S = 10.0  # a service may open its port some time after its start has returned
CONNECT_TIMEOUT_S = 1.0  # TCP would repeat its SYN after this time (RFC 6298)
RECOVERY_PAUSE_S = 10.0  # a group that is down and idle for this long is not being recovered
RETRY_INTERVAL_S = 0.2
SSH_PORT = 22
EPHEMERAL_PORTS = range(32768, 61000)  # Linux's default; RPC services get different ones on each node

T = TypeVar("T")


class VerifiedMove(Struct, frozen=True):
    """A successful move. `client` is the node that then connected to `endpoints`, or None if none did."""

    node: str
    downtime_ms: int
    client: str | None = None
    endpoints: Sequence[TcpEndpoint] = ()

    def describe(self, group: str) -> Message:
        seconds = f"{self.downtime_ms / 1000:.2f}"
        if self.client is None:
            return make_message("group-test-moved", group=group, node=self.node, seconds=seconds)
        endpoints = _join(self.endpoints)
        return make_message(
            "group-test-served", group=group, node=self.node, seconds=seconds, client=self.client, endpoints=endpoints
        )


@plan_change.register
@plan_pacemaker_change.register
def plan_test(request: RunFailoverTest, context: AdminContext) -> ChangePlan:
    test = FailoverTest(request, context)
    return ChangePlan(test.preview(), test.run, "group-test-outdated")


class FailoverTest:
    """One test of a group. Creating it changes nothing, and raises ControlError if the test is not possible.

    Attributes:
        before: The status whose placement and pins are restored.
        origin: The node that runs the group before and after the test.
        route: The target of each move. The last is `origin`.
        affected: The IDs of the group and of those that its constraints move.
        endpoints: What must answer after each move.
        untested: What the test leaves out, and why.
    """

    def __init__(self, request: RunFailoverTest, context: AdminContext) -> None:
        self.request = request
        self.context = context
        self.before = local_daemon.get_status()
        self.group = _get_group(self.before, request.group)
        self.title = self.group.display_name
        if self.group.state != "started" or self.group.node is None or self.group.instances:
            raise ControlError("group-test-not-running", group=self.title)
        if view_patroni(self.before, self.group) is not None:  # a switchover cannot expire, as the test's moves do
            raise ControlError("group-test-patroni", group=self.title)
        self.origin = self.group.node
        self.affected = [self.group.name]
        self.untested: list[Message] = []
        self.route = [*self._select_targets(), self.origin]
        for name in self.affected:
            _require_restorable(self.before, _get_group(self.before, name))
        self.endpoints = self._select_endpoints()

    def _select_targets(self) -> list[str]:
        nodes = [node.name for node in self.before.nodes] if self.before.is_pacemaker else self.group.prefer
        targets = []
        for node in nodes:
            if node == self.origin:
                continue
            plan = _plan_move(self.group.name, node)
            if plan.refusal is not None:
                self.untested.append(make_message("group-test-skipped-node", node=node, reason=plan.refusal.coded))
                continue
            targets.append(node)
            moved = {effect.subject for effect in plan.effects if effect.kind in ("move", "stop")}
            self.affected += sorted(moved.intersection(self.before.display_names).difference(self.affected))
        if not targets:
            raise ControlError("group-test-no-target", group=self.title, reasons=_join_messages(self.untested))
        return targets

    def _select_endpoints(self) -> list[TcpEndpoint]:
        ips = _list_virtual_ips(self.group.name, self.context)
        if not ips:
            self.untested.append(make_message("group-test-no-address", group=self.title))
            return []
        endpoints = [TcpEndpoint(ip=ip, port=port) for ip in ips for port in sorted(set(self.request.port))]
        try:
            endpoints = endpoints or self._list_endpoints(self.origin)
        except ControlError:
            self.untested.append(make_message("group-test-ports-unknown", node=self.origin))
            return []
        if not endpoints:
            self.untested.append(make_message("group-test-no-port", group=self.title))
            return []
        if len(endpoints) > MAX_ENDPOINTS:
            self.untested.append(make_message("group-test-too-many", max=MAX_ENDPOINTS))
            endpoints = endpoints[:MAX_ENDPOINTS]
        client, silent = self._probe(self.origin, endpoints)
        if silent and self.request.port:
            raise ControlError("group-test-no-answer", node=self.origin, client=client, endpoints=_join(silent))
        if silent:
            self.untested.append(make_message("group-test-closed", client=client, endpoints=_join(silent)))
        return [endpoint for endpoint in endpoints if endpoint not in silent]

    def preview(self) -> DraftResult:
        steps = [make_message("group-test-step-move", group=self.title, nodes=_join(self.route[:-1]), node=self.origin)]
        if self.endpoints:
            steps.append(make_message("group-test-step-connect", endpoints=_join(self.endpoints)))
        groups = _join(self.before.display_names[name] for name in self.affected)
        warnings = [
            ConfigFinding(severity="warning", code=message.code, text=message.coded, location=self.title)
            for message in (make_message("group-test-interrupts", groups=groups), *self.untested)
        ]
        return DraftResult(
            command=self.context.command,
            steps=steps,
            findings={self.before.node: warnings},
            base=hashlib.sha256(repr((self.route, self.affected)).encode()).hexdigest(),
            details=to_builtins({"route": self.route, "untested": self.untested}),
        )

    def run(self, on_progress: ProgressCallback) -> ApplyResult:
        """Make the moves until one fails, and restore the placement."""
        moves = []
        failures = []
        try:
            for node in self.route:
                on_progress(make_message("group-test-moving", group=self.title, node=node))
                moves.append(self._test_node(node))
        except ControlError as error:
            failures.append(error.message)
        finally:
            on_progress(make_message("group-test-restoring"))
            unrestored = self._restore()
        if remaining := self.route[len(moves) + 1 : -1]:
            self.untested.append(make_message("group-test-remaining", nodes=_join(remaining)))
        messages = [*(move.describe(self.title) for move in moves), *self.untested]
        if not unrestored:
            messages.append(make_message("group-test-restored", group=self.title, node=self.origin))
        failures += unrestored
        if not failures and not any(move.endpoints for move in moves if move.node != self.origin):
            failures.append(make_message("group-test-inconclusive", group=self.title))
        return ApplyResult(
            changed=True,
            refusal=Message(code=failures[0].code, text=_join_messages(failures)) if failures else None,
            messages=messages,
            details=to_builtins({"moves": moves, "untested": self.untested, "restored": not unrestored}),
        )

    def _test_node(self, node: str) -> VerifiedMove:
        try:
            move_ms = _run_action(self._build_move(self.group.name, node))
        except ControlError as error:
            raise ControlError("group-test-move-failed", group=self.title, node=node, reason=error) from None
        moved_at = time.monotonic()
        client, silent = self._probe(node, self.endpoints)
        if silent and not self.request.port:
            silent = self._drop_unrelated(node, silent)
        waited_s = 0.0
        while silent:
            if waited_s > ANSWER_TIMEOUT_S:
                raise ControlError("group-test-no-answer", node=node, client=client, endpoints=_join(silent))
            time.sleep(RETRY_INTERVAL_S)
            retried_by, still_silent = self._probe(node, silent)
            if retried_by is not None:
                silent = still_silent
            waited_s = time.monotonic() - moved_at
        group = _get_group(local_daemon.get_status(), self.group.name)
        if (group.state, group.node) != ("started", node):  # the answers may have come from another node
            raise ControlError("group-test-left", group=self.title, node=node)
        downtime_ms = round(move_ms + 1000 * waited_s)
        if self.endpoints and client is not None:
            return VerifiedMove(node, downtime_ms, client, self.endpoints)
        if self.endpoints:
            self.untested.append(make_message("group-test-no-client", node=node))
        return VerifiedMove(node, downtime_ms)

    def _drop_unrelated(self, node: str, silent: list[TcpEndpoint]) -> list[TcpEndpoint]:
        """Stop testing the silent ports whose service has stayed on `origin` and is not on `node`. Return the rest."""
        try:
            unrelated = find_unrelated(
                self.endpoints, silent, self._list_endpoints(self.origin), self._list_endpoints(node)
            )
        except ControlError:  # a node that cannot be asked may well listen, behind a firewall
            return silent
        if unrelated:
            self.endpoints = [endpoint for endpoint in self.endpoints if endpoint not in unrelated]
            self.untested.append(
                make_message("group-test-unrelated", endpoints=_join(unrelated), origin=self.origin, node=node)
            )
        return [endpoint for endpoint in silent if endpoint not in unrelated]

    def _build_move(self, group: str, node: str | None) -> Action:
        reason = f"{PIN_REASON}: {self.context.reason}" if self.context.reason else PIN_REASON
        return Action(
            verb="group-move",
            group=group,
            node=node,
            duration_s=PIN_DURATION_S,
            reason=reason,
            procedure=Procedure.GROUP_TEST.value,
        )

    def _restore(self) -> list[Message]:
        """Return each affected group to its node and its pin. Return a message for each one where that fails."""
        failures = []
        for name in self.affected:
            group = _get_group(self.before, name)
            try:
                self._restore_group(group)
            except ControlError as error:
                failures.append(
                    make_message("group-test-not-restored", group=group.display_name, node=group.node, reason=error)
                )
        return failures

    def _restore_group(self, group: GroupStatus) -> None:
        status = _await_rest(group.name)
        current = _get_group(status, group.name)
        pins = _list_overrides(self.before, group.name)
        is_back = (current.state, current.node) == (group.state, group.node)
        if is_back and _list_overrides(status, group.name) == pins:
            return
        if pins and (repin := _build_repin(pins[0])):
            if group.home and not is_back:  # unlike the test's own move, the repin would replace a home that is lost
                _run_action(self._build_move(group.name, group.node))
            _run_action(repin)
            return
        try:
            if not is_back:
                _run_action(self._build_move(group.name, group.node))
        finally:
            _run_action(Action(verb="group-unpin", group=group.name, reason=PIN_REASON))
        if _get_group(local_daemon.get_status(), group.name).node != group.node:  # a failback was due
            raise ControlError("group-test-left", group=group.display_name, node=group.node)

    def _list_endpoints(self, node: str) -> list[TcpEndpoint]:
        """Return the endpoints on which a node listens. Raises ControlError if it cannot be asked."""
        return self._query(node, ListEndpoints(group=self.group.name))

    def _probe(self, owner: str, endpoints: list[TcpEndpoint]) -> tuple[str | None, list[TcpEndpoint]]:
        """Connect from a node other than `owner`. Return that node, or None if none can, and what did not answer."""
        if not endpoints:
            return None, []
        clients = [node.name for node in self.before.nodes if node.name != owner]
        # A witness comes last, because it need not be on the clients' network. The local node responds soonest.
        clients.sort(key=lambda node: (node not in self.route, node != self.before.node))
        for client in clients:
            with contextlib.suppress(ControlError):
                return client, self._query(client, ProbeEndpoints(group=self.group.name, endpoints=endpoints))
        return None, []

    def _query(self, node: str, request: QueryRequest[T]) -> T:
        if node == self.before.node:
            return run_query(request, self.context)

        async def query(client: ApiClient) -> T:
            client.allow_witness = True  # it may probe the group's addresses
            return await client.query(request)

        path = node_socket_path(get_runtime_dir(), node)
        return asyncio.run(query_node(query, str(path), tool="hbctl"))


def find_unrelated(
    tested: list[TcpEndpoint], silent: list[TcpEndpoint], on_origin: list[TcpEndpoint], on_target: list[TcpEndpoint]
) -> list[TcpEndpoint]:
    """Return the silent endpoints that did not move with the group, or none if that would leave nothing to test.

    In that case clients get no answer at all, probably because their service is missing from the group.
    """
    unrelated = [endpoint for endpoint in silent if endpoint in on_origin and endpoint not in on_target]
    return unrelated if len(unrelated) < len(tested) else []


def _join(items: Iterable[object]) -> str:
    return ", ".join(map(str, items))


def _join_messages(messages: Iterable[Message]) -> str:
    return join_sentences(message.coded for message in messages)


# -- Placement ---------------------------------------------------------------------------------------------------------


def _get_group(status: ClusterStatus, name: str) -> GroupStatus:
    name = resolve_cluster_group(name, status, allow_prefix=False)
    return next(group for group in status.groups if group.name == name)


def _list_overrides(status: ClusterStatus, group: str) -> list[LocationOverride]:
    return [override for override in status.location_overrides if override.group == group]


def _require_restorable(status: ClusterStatus, group: GroupStatus) -> None:
    """Raise ControlError unless a move to the group's current node would restore its overrides."""
    for override in _list_overrides(status, group.name):
        if override.procedure == Procedure.GROUP_TEST:
            raise ControlError("group-test-running", group=group.display_name)
        if (override.kind, override.node) != ("pin", group.node):
            raise ControlError("group-test-override", group=group.display_name, node=override.node)


def _build_repin(pin: LocationOverride) -> Action | None:
    """Return the action that sets a pin again for the time that it has left, or None if it has expired."""
    duration_s = 0
    if pin.expires is not None:
        duration_s = int(parse_date(pin.expires)) - int(time.time())
        if duration_s <= 0:
            return None
    return Action(verb="group-move", group=pin.group, node=pin.node, duration_s=duration_s, reason=pin.reason or "")


def _await_rest(name: str) -> ClusterStatus:
    """Return the status once a group runs, or the cluster has given up recovering it from a failed move."""
    began = active_at = time.monotonic()
    for _ in local_daemon.watch_changes():
        status = local_daemon.get_status()
        state = _get_group(status, name).state
        now = time.monotonic()
        if state in ("starting", "stopping"):
            active_at = now
        if state == "started" or now - active_at > RECOVERY_PAUSE_S or now - began > MOVE_TIMEOUT_S:
            break
    return status


def _plan_move(group: str, node: str) -> ActionPlan:
    action = Action(verb="group-move", group=group, node=node)
    return local_daemon.query(lambda client: client.plan_action(action))


def _run_action(action: Action) -> float:
    """Execute an action and wait for its effect. Raises ControlError if it is refused or fails.

    Returns:
        For a move, the milliseconds until the group ran on its target. The action may take longer, because it also
        waits for the groups that constraints move.
    """

    async def run(client: ApiClient) -> float:  # on one connection, because a Pacemaker backend may end with it
        began = time.monotonic()
        response = await client.execute_action(action)
        if response.plan.refusal is not None:
            raise ControlError.from_message(response.plan.refusal)
        arrived_ms = math.inf
        settled = asyncio.create_task(client.wait_settled(response.command_id, MOVE_TIMEOUT_S))
        while not settled.done():
            group = _get_group(await client.get_status(), action.group or "")
            if (group.state, group.node) == ("started", action.node):
                arrived_ms = 1000 * (time.monotonic() - began)
                break
            await client.await_change()
        result = await settled
        if not result.ok:
            raise ControlError("group-test-no-effect", _join_messages(result.messages))
        return min(arrived_ms, result.elapsed_ms)

    return local_daemon.call(run, timeout_s=PIN_DURATION_S)


# -- Queries -----------------------------------------------------------------------------------------------------------


@answer_query.register
def list_endpoints(request: ListEndpoints, context: AdminContext) -> list[TcpEndpoint]:
    ignored = {SSH_PORT, *EPHEMERAL_PORTS}
    if not context.is_pacemaker:
        ignored.update(link.port for link in context.load_draft()[0].links)  # the tunnel uses the same number
    listeners = procfs_net.list_tcp_listeners()
    endpoints = []
    for ip in _list_virtual_ips(request.group, context):
        accepting = (ip, "::") if ":" in ip else (ip, "::", "0.0.0.0")
        ports = {port for address, port in listeners if address in accepting}
        endpoints += [TcpEndpoint(ip=ip, port=port) for port in sorted(ports - ignored)]
    return endpoints


@answer_query.register
def probe_endpoints(request: ProbeEndpoints, context: AdminContext) -> list[TcpEndpoint]:
    allowed = set(_list_virtual_ips(request.group, context)) - procfs_net.list_local_addresses()
    for endpoint in request.endpoints:
        if endpoint.ip not in allowed:
            raise ControlError("group-test-bad-address", ip=endpoint.ip, group=request.group)
    with ThreadPoolExecutor(MAX_ENDPOINTS) as pool:
        answers = pool.map(_can_connect, request.endpoints)
    return [endpoint for endpoint, answered in zip(request.endpoints, answers, strict=True) if not answered]


def _can_connect(endpoint: TcpEndpoint) -> bool:
    try:
        socket.create_connection((endpoint.ip, endpoint.port), CONNECT_TIMEOUT_S).close()
    except OSError:
        return False
    return True


def _list_virtual_ips(group: str, context: AdminContext) -> list[str]:
    if not context.is_pacemaker:
        groups = context.load_draft()[0].groups
        return [address.ip for item in groups if item.name == group for address in item.addresses]
    element = meta.index_resources(asyncio.run(snapshot.capture()).cib).get(group)
    members = element.iter("primitive") if element is not None else ()
    return [ip for member in members if (ip := primitives.get_ip(primitives.from_element(member)))]
