"""Turn the contradictions from `split_brain` into alarms, partitions and recovery options.

Each option states its effect on services and data, so that the operator can read it before choosing. The functions are
pure and execute nothing.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.alarms import make_alarm
from hbcore.api.analysis.cluster_view import split_nodes
from hbcore.api.analysis.split_brain import Contradiction, NodeView
from hbcore.api.schema.actions import Action
from hbcore.api.schema.status import Acknowledgment, Alarm, ClusterStatus, GroupStatus
from hbcore.messages import format_message
from hbcore.messages.time_format import format_time

CLOCK_SKEW_S = 2.0  # the tolerated difference between the nodes' clocks
MAX_ACK_AHEAD_S = 60.0  # an acknowledgment dated further ahead is ignored, or it would cover future alarms too
SPLIT_KINDS = ("owners", "cut")  # kinds that divide the cluster


class ClusterPartition(Struct, frozen=True):
    """A set of nodes that are in contact with each other.

    Attributes:
        votes: The highest vote count that any of them reports; 0 in two-node mode.
        expected_votes: The total number of votes in the cluster; 0 in two-node mode.
        has_majority: The partition has quorum by vote. Forced quorum does not count.
    """

    nodes: tuple[str, ...]
    votes: int
    expected_votes: int
    has_majority: bool


class RecoveryOption(Struct, frozen=True):
    """One way in which an operator can resolve a split brain or another disagreement between nodes.

    Attributes:
        title: What to do.
        consequence: Its effect on services and data.
        command: The shell command that does it, or "".
        action: The equivalent API action, or None if there is none.
        via_node: The node to which `action` must be sent.
    """

    title: str
    consequence: str
    command: str = ""
    action: Action | None = None
    via_node: str = ""


def find_partitions(views: Sequence[NodeView], contradictions: Sequence[Contradiction]) -> list[ClusterPartition]:
    """Split the nodes whose status is known into network partitions, the majority first and then the largest."""
    involved = {node for item in contradictions if item.kind in SPLIT_KINDS for node in item.nodes}
    views = [view for view in views if view.node in involved or not _is_outdated(view, views)]
    cut_pairs = {frozenset(item.nodes) for item in contradictions if item.confirmed and item.kind == "cut"}
    by_name = {view.node: view for view in views}
    partitions = []
    for partition in split_nodes(sorted(by_name), lambda member, node: frozenset((member, node)) not in cut_pairs):
        quorums = [quorum for node in partition if (quorum := by_name[node].status.quorum).mode != "two-node"]
        votes = max((quorum.votes for quorum in quorums), default=0)
        partitions.append(
            ClusterPartition(
                tuple(sorted(partition)),
                votes,
                max((quorum.expected for quorum in quorums), default=0),
                any(_has_majority(by_name[node]) for node in partition),
            )
        )
    return sorted(
        partitions, key=lambda partition: (not partition.has_majority, -len(partition.nodes), partition.nodes)
    )


def _is_outdated(view: NodeView, views: Sequence[NodeView]) -> bool:
    """True for the last status of a node that all others have lost since. It would seem to connect their partitions."""
    others = [other for other in views if other.node != view.node]
    claims_contact = any(view.contact.get(other.node) == "two-way" for other in others)
    return claims_contact and all(other.contact.get(view.node) in ("lost", "left") for other in others)


def _has_majority(view: NodeView) -> bool:
    """True if the node has quorum by vote. After a partial network failure, others in its partition may lack it."""
    quorum = view.status.quorum
    return quorum.mode != "two-node" and quorum.quorate and not quorum.forced


def build_split_brain_alarms(
    views: Sequence[NodeView], contradictions: Sequence[Contradiction], reference: NodeView
) -> list[Alarm]:
    """Return an alarm for each distinct problem among the confirmed contradictions.

    A contradiction is a disagreement between two nodes' statuses. Each alarm's `since` is converted to the clock of the
    node whose status is in `reference`, to match that node's own alarms.
    """
    confirmed = [contradiction for contradiction in contradictions if contradiction.confirmed]
    # The cuts around an isolated node are confirmed one by one, and the rest never are if it is fenced meanwhile. Count
    # them all, or the alarm for the first would claim that the other nodes still reach it.
    partitions = find_partitions(views, [replace(contradiction, confirmed=True) for contradiction in contradictions])
    alarms: dict[tuple[str, str], Alarm] = {}
    for contradiction in confirmed:
        code, subject, args = _describe_contradiction(contradiction, partitions, views)
        since = (
            reference.status.at - max(0.0, reference.received_at - contradiction.since)
            if contradiction.since > float("-inf")
            else reference.status.at
        )
        existing = alarms.get((code, subject))
        since = min(since, existing.since) if existing is not None else since
        alarms[code, subject] = make_alarm(code, format_message(code, **args), since, subject)
    return list(alarms.values())


def _describe_contradiction(
    contradiction: Contradiction, partitions: Sequence[ClusterPartition], views: Sequence[NodeView]
) -> tuple[str, str, dict[str, str]]:
    """Return the code, subject and message arguments of a contradiction's alarm."""
    first, second = contradiction.nodes
    names = {"node": first, "other": second, "group": group_display_name(contradiction.group, views)}
    if contradiction.kind == "owners":
        code = "split-brain-exclusive" if _is_exclusive(contradiction.group, views) else "split-brain-non-exclusive"
        return code, contradiction.group, names
    if contradiction.kind == "cut" and len(partitions) > 1:
        partition_list = format_message("split-separator").join(", ".join(partition.nodes) for partition in partitions)
        return "split-partition", " | ".join(partition.nodes[0] for partition in partitions), {"sides": partition_list}
    code = {"cut": "split-partial-partition", "one-way": "split-one-way", "placement": "split-location-mismatch"}[
        contradiction.kind
    ]
    return code, contradiction.group or " - ".join(contradiction.nodes), names


def collect_groups(views: Iterable[NodeView]) -> dict[str, GroupStatus]:
    """Return every group in the nodes' statuses, by name. If several nodes report a group, the last one wins."""
    return {group.name: group for view in views for group in view.status.groups}


def group_display_name(name: str, views: Iterable[NodeView]) -> str:
    group = collect_groups(views).get(name)
    return group.display_name if group is not None else name


def _is_exclusive(name: str, views: Iterable[NodeView]) -> bool:
    """True unless every node that knows the group calls it non-exclusive. Their configurations may differ."""
    flags = [group.exclusive for view in views for group in view.status.groups if group.name == name]
    return not flags or any(flags)


def _runs_exclusive_group(view: NodeView, views: Sequence[NodeView]) -> bool:
    return any(_is_exclusive(name, views) for name in view.active_since)


def find_acknowledgment(alarm: Alarm, statuses: Iterable[ClusterStatus]) -> Acknowledgment | None:
    """Return the latest acknowledgment of `alarm`, or None. One that predates the alarm does not count."""
    matches = [
        ack
        for status in statuses
        for ack in status.acknowledged
        if (ack.code, ack.subject) == (alarm.code, alarm.subject)
        and alarm.since - CLOCK_SKEW_S <= ack.at <= status.at + MAX_ACK_AHEAD_S
    ]
    return max(matches, key=lambda ack: ack.at, default=None)


def find_joint_acknowledgment(alarms: Sequence[Alarm], statuses: Sequence[ClusterStatus]) -> Acknowledgment | None:
    """Return the latest acknowledgment of the alarms, or None unless each of them has one."""
    found = [ack for alarm in alarms if (ack := find_acknowledgment(alarm, statuses)) is not None]
    if len(found) < len(alarms):
        return None
    return max(found, key=lambda ack: ack.at, default=None)


def format_acknowledgment(ack: Acknowledgment) -> str:
    reason = f": {ack.reason}" if ack.reason else ""
    return format_message("alarm-acknowledged-by", by=ack.by, at=format_time(ack.at), reason=reason)


# -- Recovery ----------------------------------------------------------------------------------------------------------


def recommend_survivor(views: Sequence[NodeView], contradictions: Sequence[Contradiction]) -> tuple[str, str]:
    """Return the node that should keep running after a split brain, and a message that explains the choice.

    The first of these rules that applies decides:

    1. With majority voting, a node that has quorum, or else a node in the largest partition. Quorum does not decide
       between two nodes that both have it, because both reach a third one.
    2. A node that passes its connectivity check, if another node fails it.
    3. The only node that runs exclusive groups, because the other may lack their latest data.
    4. The only node whose service is the leader for a group that follows one. It has the latest data.
    5. If a group runs on two nodes, the node that started it first.
    6. The node that runs the most groups.
    """
    splits = [item for item in contradictions if item.confirmed and item.kind in SPLIT_KINDS]
    nodes = {node for item in splits for node in item.nodes}
    involved = [view for view in views if view.node in nodes]
    return (
        _choose_by_quorum(views, contradictions, is_split=bool(splits))
        or _choose_by_connectivity(involved)
        or _choose_by_exclusive_groups(involved, views)
        or _choose_leader(involved)
        or _choose_first_owner(views, splits)
        or _choose_busiest(involved)
    )


def _choose_by_quorum(
    views: Sequence[NodeView], contradictions: Sequence[Contradiction], *, is_split: bool
) -> tuple[str, str] | None:
    partitions = find_partitions(views, contradictions)
    if not partitions:
        return None
    best = partitions[0]
    if not best.has_majority:
        return (best.nodes[0], format_message("split-keep-no-quorum")) if best.votes else None
    majority = {view.node for view in views if _has_majority(view)}
    reason = format_message("split-keep-majority", node=", ".join(sorted(majority)))
    # A lost node's last status still reports quorum, so require a confirmed conflict with a node that lacks quorum.
    candidates = [
        view for view in views if view.node in majority and _find_opponents(view.node, contradictions) - majority
    ]
    if candidates:
        return min(candidates, key=lambda view: (not _runs_exclusive_group(view, views), view.node)).node, reason
    return None if is_split else (min(majority), reason)


def _choose_by_connectivity(involved: Sequence[NodeView]) -> tuple[str, str] | None:
    results = {
        view.node: node.connectivity for view in involved for node in view.status.nodes if node.name == view.node
    }
    connected = sorted(node for node, result in results.items() if result == "ok")
    if connected and "failed" in results.values():
        return connected[0], format_message("split-keep-ping", node=connected[0])
    return None


def _choose_by_exclusive_groups(involved: Sequence[NodeView], views: Sequence[NodeView]) -> tuple[str, str] | None:
    hosts = [view.node for view in involved if _runs_exclusive_group(view, views)]
    if len(hosts) == 1:
        return hosts[0], format_message("split-keep-exclusive", node=hosts[0])
    return None


def _choose_leader(involved: Sequence[NodeView]) -> tuple[str, str] | None:
    leaders = {
        view.node: group.display_name
        for view in involved
        for group in view.status.groups
        if group.follows_leader and group.health.get(view.node) == "passing"
    }
    if len(leaders) != 1:
        return None
    ((node, group),) = leaders.items()
    return node, format_message("split-keep-leader", node=node, group=group)


def _choose_first_owner(views: Sequence[NodeView], splits: Sequence[Contradiction]) -> tuple[str, str] | None:
    conflicts = [item for item in splits if item.kind == "owners"]
    if not conflicts:
        return None
    group = conflicts[0].group
    owners = [view for view in views if view.node in conflicts[0].nodes]
    first = min(owners, key=lambda view: view.active_since.get(group, float("inf"))).node
    has_exclusive = any(_is_exclusive(item.group, views) for item in conflicts)
    code = "split-keep-oldest" if has_exclusive else "split-keep-non-exclusive"
    return first, format_message(code, node=first, group=group_display_name(group, views))


def _choose_busiest(involved: Sequence[NodeView]) -> tuple[str, str]:
    group_count, node = max(((len(view.active_since), view.node) for view in involved), default=(0, ""))
    return node, format_message("split-keep-active" if group_count else "split-keep-none", node=node)


def list_recovery_options(views: Sequence[NodeView], contradictions: Sequence[Contradiction]) -> list[RecoveryOption]:
    """Return the operator's ways to resolve the most serious confirmed conflict between nodes, least invasive first."""
    by_name = {view.node: view for view in views}
    confirmed = [item for item in contradictions if item.confirmed and by_name.keys() >= set(item.nodes)]
    if not confirmed:
        return []
    if confirmed[0].kind not in SPLIT_KINDS:
        return list(_list_minor_options(confirmed[0], views))
    survivor, _ = recommend_survivor(views, confirmed)
    partition = next(item for item in find_partitions(views, confirmed) if survivor in item.nodes)
    victim = _select_victim(survivor, views, confirmed)
    status = by_name[survivor].status
    conflicts = [item for item in confirmed if item.kind == "owners"]
    owners = _find_latest_owners(conflicts, views)
    broken_links = [link.name for link in status.links if link.peer == victim and link.state != "up"]
    names = {
        "victim": victim,
        "survivor": survivor,
        "groups": ", ".join(sorted(owners)),
        "links": ", ".join(broken_links) or "-",
        "owner": next(iter(owners.values()), ""),
        "owners": ", ".join(f"{group} ({owners[group]})" for group in sorted(owners)),
    }

    def make_option(title: str, consequence: str, command: str = "", action: Action | None = None) -> RecoveryOption:
        return RecoveryOption(
            format_message(title, **names), format_message(consequence, **names), command, action, survivor
        )

    if partition.votes and not partition.has_majority:
        return [
            make_option("split-repair", "split-repair-no-quorum"),
            make_option("split-wait", "split-wait-no-quorum"),
        ]
    suffix = "-quorum" if partition.votes else "-effect"  # with voting, a minority can start nothing
    stop_effect = "split-stop-effect" if by_name[victim].active_since else "split-stop-idle"
    has_fence_device = any(device.node == victim for device in status.fence_devices)
    fence_code, command = ("split-fence", "node fence") if has_fence_device else ("split-confirm-off", "fence confirm")
    fence = Action(verb="fence", node=victim, confirm_off=not has_fence_device)
    return [
        make_option("split-repair", _choose_repair_effect(conflicts, owners, views)),
        make_option("split-stop", stop_effect, f"ssh {victim} hbctl cluster stop --force"),
        make_option(fence_code, f"{fence_code}{suffix}", f"ssh {survivor} hbctl {command} {victim}", fence),
        make_option("split-wait", "split-wait-duplicate" if owners else f"split-wait{suffix}"),
    ]


def _find_latest_owners(conflicts: Sequence[Contradiction], views: Sequence[NodeView]) -> dict[str, str]:
    """Return the node that will keep each group that runs twice, by the group's display name."""
    owners = {}
    for conflict in conflicts:
        rivals = [view for view in views if view.node in conflict.nodes]
        owners[group_display_name(conflict.group, views)] = _find_latest_owner(conflict.group, rivals)
    return owners


def _choose_repair_effect(conflicts: Sequence[Contradiction], owners: dict[str, str], views: Sequence[NodeView]) -> str:
    """Return the message code that describes what restoring contact does to the groups that run twice."""
    frozen = {group.name for view in views for group in view.status.groups if group.state == "maintenance"}
    if any(conflict.group in frozen for conflict in conflicts):
        return "split-repair-maintenance"
    if len(set(owners.values())) > 1:  # each node has taken over the other's groups, so a repair stops a copy on both
        return "split-repair-crossed"
    return "split-repair-duplicate" if conflicts else "split-repair-effect"


def _find_opponents(node: str, contradictions: Iterable[Contradiction]) -> set[str]:
    """Return the nodes that are confirmed to be cut off from `node`, or to run one of its groups."""
    splits = (item for item in contradictions if item.confirmed and item.kind in SPLIT_KINDS and node in item.nodes)
    return {other for item in splits for other in item.nodes} - {node}


def _select_victim(survivor: str, views: Sequence[NodeView], confirmed: Sequence[Contradiction]) -> str:
    """Return the node to stop so that `survivor` can continue. `confirmed` has the most serious conflict first.

    If a group is active on two nodes, the candidates are those nodes. Otherwise they are the nodes that cannot reach
    the survivor. A node without quorum is preferred, then one without exclusive groups, then the one with the fewest
    active groups.
    """
    worst = confirmed[0]
    opponents = _find_opponents(survivor, confirmed) if worst.kind == "cut" else set()
    candidates = opponents or set(worst.nodes) - {survivor}
    return min(
        (view for view in views if view.node in candidates),
        key=lambda view: (_has_majority(view), _runs_exclusive_group(view, views), len(view.active_since), view.node),
    ).node


def _find_latest_owner(name: str, views: Sequence[NodeView]) -> str:
    """Return the node that took the group over last, and therefore keeps it once contact is restored.

    This mirrors row O2 of `hbcore.engine.policy.two_node_table`.
    """
    rank = {
        view.node: (group.epoch, -group.prefer.index(view.node) if view.node in group.prefer else -len(group.prefer))
        for view in views
        for group in view.status.groups
        if group.name == name
    }
    return max(rank, key=lambda node: rank[node], default="")


def _list_minor_options(contradiction: Contradiction, views: Sequence[NodeView]) -> Iterator[RecoveryOption]:
    first, second = contradiction.nodes
    names = {"node": first, "other": second, "group": group_display_name(contradiction.group, views)}
    if contradiction.kind == "one-way":
        yield RecoveryOption(
            format_message("split-firewall", **names),
            format_message("split-firewall-effect", **names),
            f"ssh {first} hbctl system firewall",
        )
    else:
        yield RecoveryOption(
            format_message("split-restart", **names),
            format_message("split-restart-effect", **names),
            f"ssh {first} hbctl system reload",
        )
    yield RecoveryOption(format_message("split-wait"), format_message("split-wait-no-change", **names))
