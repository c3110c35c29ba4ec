"""Decide from the status whether a step of a roll may begin. The functions are pure, and return the obstacle."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from hbcore.admin.roll import patroni
from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.replicas import format_progress
from hbcore.api.errors import make_message
from hbcore.api.requests.roll import TurnState
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.checker.protocol import REPORT_INTERVAL_S
from hbcore.model.config import SECOND, ClusterConfig

RESYNCING = "roll-replica-resyncing"
# These obstacles usually end by themselves, so a roll waits for them instead of refusing.
TEMPORARY_CODES = (RESYNCING, "roll-replica-not-in-sync", "roll-cluster-busy", patroni.NOT_IN_SYNC)
_DRBD_AGENT = ":linbit:drbd"  # Pacemaker 2.0 writes two colons after "ocf"
_NO_STANDBY_CODES = ("failover-no-standby", "pcmk-failover-blocked")


def list_services(status: ClusterStatus) -> list[GroupStatus]:
    """Return the groups that should run, without Pacemaker's fence devices, which work from any node."""
    return [group for group in status.groups if group.kind != "fencing" and group.target_state == "started"]


def is_manual(group: GroupStatus, status: ClusterStatus) -> bool:
    """True if a group must not leave its node: it has a home, or Pacemaker's constraints confine it to one node."""
    return group.takeover == "manual" if status.is_pacemaker else group.home is not None


def find_cluster_obstacle(status: ClusterStatus, nodes: Collection[str], down: Collection[str] = ()) -> Message | None:
    """Return why the cluster cannot spare a node now. A lasting obstacle takes precedence over a temporary one.

    Args:
        status: The merged view.
        nodes: The nodes of the roll, all of which must be up.
        down: The groups that the roll itself has made unavailable.
    """
    obstacles = _list_cluster_obstacles(status, nodes, down)
    return min(obstacles, key=lambda obstacle: obstacle.code in TEMPORARY_CODES, default=None)


def _list_cluster_obstacles(status: ClusterStatus, nodes: Collection[str], down: Collection[str]) -> Iterator[Message]:
    for node in status.nodes:
        if node.state == "maintenance":
            yield make_message("roll-maintenance", name=node.name)
    for group in status.groups:
        if group.state == "maintenance" or group.maintenance != "off":
            yield make_message("roll-maintenance", name=group.display_name)
    if any(alarm.code == "pcmk-why-maintenance" for alarm in status.alarms):
        yield make_message("roll-maintenance", name=status.display_name)
    if not status.quorum.quorate or status.quorum.forced:
        yield make_message("roll-no-quorum", node=status.node)
    for name in nodes:
        member = status.find_node(name)
        if member is None or member.state not in ("online", "standby") or name not in status.reachable_nodes:
            yield make_message("roll-node-absent", node=name)
    for group in list_services(status):
        if group.state in ("starting", "stopping") or (group.interruption == "planned" and group.name not in down):
            yield make_message("roll-cluster-busy")
        elif group.state != "started" and group.name not in down:
            yield make_message("roll-group-down", group=group.display_name)
    if status.pending or status.applying is not None:
        yield make_message("roll-cluster-busy")
    yield from _list_replica_obstacles(status, down)
    yield from patroni.list_obstacles(status, down)


def _list_replica_obstacles(status: ClusterStatus, down: Collection[str]) -> Iterator[Message]:
    services = {group.name for group in list_services(status)}.difference(down)
    for replica in status.replicas:
        if replica.group in services and replica.state == "resyncing":
            yield make_message(RESYNCING, resource=replica.resource, progress=format_progress(replica))
        elif replica.group in services and replica.state != "in-sync":
            yield make_message("roll-replica-not-in-sync", resource=replica.resource, node=replica.node)
    for group in status.groups:
        if group.name in services and any(resource.agent.endswith(_DRBD_AGENT) for resource in group.resources):
            for node in _list_lagging_instances(group):
                yield make_message("roll-replica-not-in-sync", resource=group.display_name, node=node)


def _list_lagging_instances(group: GroupStatus) -> list[str]:
    """Return the nodes on which Pacemaker's DRBD replica is not known to be current.

    Its agent gives even an inconsistent disk a positive score, because that can be promoted while its peer is up. A
    current replica has the primary's score, and a diskless client has one point less.
    """
    scores = {item.node: item.promotion_score or 0 for item in group.placements}
    return [node for node, score in scores.items() if score < max(1, max(scores.values()) - 1)]


def find_evacuation_obstacle(status: ClusterStatus, node: str) -> Message | None:
    """Return why work on the node could disturb a service: it has left its standby, or a group may still run there."""
    member = status.find_node(node)
    if member is None or member.state != "standby":
        return make_message("roll-not-standby", node=node)
    for group in status.groups:
        if node in group.nodes and group.state != "stopped":
            return make_message("roll-group-remains", group=group.display_name, node=node)
    return None


def observe_node(status: ClusterStatus, node: str) -> TurnState:
    """Return the state in which a node begins its turn, and which it must reach again."""
    member = status.find_node(node)
    instances = [(group.name, item) for group in status.groups for item in group.placements if item.node == node]
    return TurnState(
        was_standby=member is not None and member.state == "standby",
        problems=list_problems(status),
        passing=[group.name for group in status.groups if group.health.get(node) == "passing"],
        clones=[name for name, instance in instances if instance.state == "started"],
        promotable=[name for name, instance in instances if (instance.promotion_score or 0) > 0],
    )


def list_problems(status: ClusterStatus) -> list[str]:
    """Return the cluster's health problems, as `TurnState.problems` has them."""
    return [f"{problem.code} {problem.subject}" for problem in evaluate_health(status).problems]


def list_standby_effects(status: ClusterStatus) -> list[str]:
    """Return the problems that may last for as long as a node is in standby, so that it must not wait for their end.

    They can arise at any time in its turn, as when a group is added or limited to some nodes.
    """
    return [problem for problem in list_problems(status) if problem.partition(" ")[0] in _NO_STANDBY_CODES]


def find_new_problem(status: ClusterStatus, known: Collection[str]) -> Message | None:
    """Return the worst health problem that is not `known`. A roll is not held up by what it has not caused."""
    for problem in evaluate_health(status).problems:
        if f"{problem.code} {problem.subject}" not in known:
            return Message(code=problem.code, text=problem.coded)
    return None


def compute_detection_s(config: ClusterConfig, node: str) -> float:
    """Return how long the checks of a node's groups can go on passing after a service has broken; 0 without checks."""
    checks = [check for group in config.list_groups_of(node) for check in group.checks]
    runs_ns = (check.fall * max(check.interval_ns, check.timeout_ns) + check.timeout_ns for check in checks)
    return max((run_ns / SECOND + REPORT_INTERVAL_S for run_ns in runs_ns), default=0.0)


def find_check_obstacle(status: ClusterStatus, node: str, state: TurnState) -> Message | None:
    """Return why a node that has been worked on is not fit to run groups."""
    for group in list_services(status):
        if group.name in state.passing and group.health.get(node, "passing") not in ("passing", "follower"):
            return make_message("roll-check-fails", group=group.display_name, node=node)
    return None


def find_instance_obstacle(status: ClusterStatus, node: str, state: TurnState) -> Message | None:
    """Return which of Pacemaker's clones has not recovered on a node that is online again.

    Only the agent knows whether a replica has caught up, and it says so with a promotion score.
    """
    for group in list_services(status):
        instance = next((item for item in group.placements if item.node == node), None)
        if group.name in state.clones and instance is None and group.started_instances >= group.instances:
            continue  # another node has taken the instance over
        if group.name in state.clones and (instance is None or instance.state != "started"):
            return make_message("roll-instance-missing", group=group.display_name, node=node)
        if group.name in state.promotable and instance is not None and (instance.promotion_score or 0) <= 0:
            return make_message("roll-replica-not-in-sync", resource=group.display_name, node=node)
    return None
