"""Check what the status tells an operator.

    R1  A wanted group that is down shows an obstacle, and that obstacle exists in the simulated world.
    R2  A command that the status advises is not refused, provided that its stated precondition holds.

A status lags behind the world, so only a flaw that lasts for `LIMIT_NS` is a violation. R1 consults no engine.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator, Mapping

from hbcore.api.analysis.cluster_view import PeerStatus, merge_statuses
from hbcore.api.schema.status import ClusterStatus
from hbcore.engine.groups.blockers import Blocker, Obstacle
from hbcore.engine.operator import planner, repetition
from hbcore.engine.policy import admission, maintenance
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import SECOND, GroupDef
from hbcore.model.effects import RecordStage
from hbcore.model.override import MaintenanceOverride
from tests.support.daemon.advice import Advice, is_unexplained, iter_advice
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.invariants.history import has_working_disk, is_noisy, is_responsive
from tests.support.sim.invariants.liveness import is_known_to_serve, is_serving

LIMIT_NS = 5 * SECOND
FOLLOW_UP_NS = SECOND
GROUP_VERBS = {
    "start": CommandVerb.START,
    "stop": CommandVerb.STOP,
    "restart": CommandVerb.RESTART,
    "cleanup": CommandVerb.CLEANUP,
    "unpin": CommandVerb.UNPIN,
}


class ExplanationChecker:
    """A check of R1 and R2 on each node's merged status. It takes samples of its own only while it sees a flaw."""

    def __init__(
        self, world: SimWorld, read_status: Callable[[SimMachine], ClusterStatus | None], report: Callable[[str], None]
    ) -> None:
        self._world = world
        self._read_status = read_status
        self._report = report
        self._since_ns: dict[str, int] = {}  # by description of the flaw
        self._reported: set[str] = set()

    def sample(self, statuses: Mapping[SimMachine, ClusterStatus]) -> None:
        """Judge the nodes' own statuses, unless a follow-up is due anyway."""
        if not self._since_ns:
            self._judge(statuses)

    def _follow_up(self) -> None:
        for machine in filter(is_responsive, self._world.machines):
            # Unlike a real daemon, one with batched events would answer before it has read a probe's result.
            if machine.daemon is not None and machine.daemon.event_queue:
                machine.daemon.on_timer()
        self._judge({machine: status for machine in self._world.machines if (status := self._read_status(machine))})

    def _judge(self, statuses: Mapping[SimMachine, ClusterStatus]) -> None:
        world = self._world
        flaws = [flaw for machine in filter(is_responsive, statuses) for flaw in _iter_flaws(machine, statuses)]
        self._since_ns = {flaw: self._since_ns.get(flaw, world.now) for flaw in flaws if flaw not in self._reported}
        for flaw, since_ns in self._since_ns.items():
            if world.now - since_ns >= LIMIT_NS:
                self._reported.add(flaw)
                self._report(f"{flaw} (since {(since_ns - world.started_ns) / SECOND:.1f} s)")
        if self._since_ns:
            world.schedule(FOLLOW_UP_NS, self._follow_up)


def _iter_flaws(machine: SimMachine, statuses: Mapping[SimMachine, ClusterStatus]) -> Iterator[str]:
    status = statuses[machine]
    if not status.all_alarms and all(group.state == "started" and not group.reasons for group in status.groups):
        return
    peers = (statuses[peer] for peer in machine.peers if peer in statuses and _has_path(machine, peer))
    status = merge_statuses(status, [PeerStatus(peer, peer.at) for peer in peers])
    for definition in machine.config.groups:
        group = status.find_group(definition.name)
        if group is None or group.target_state != "started" or group.state in ("started", "starting"):
            continue
        if any(is_serving(one, definition) for one in machine.world.machines):
            continue
        if is_unexplained(group):
            yield f"R1: {machine.name} shows no obstacle for {group.name}"
        elif group.reasons and not _is_real(group.reasons[0].code, machine, definition):
            yield f"R1: {machine.name} wrongly shows {group.reasons[0].code} for {group.name}"
    for advice in dict.fromkeys(iter_advice(status)):
        receiver = next((one for one in statuses if one.name == advice.node), machine)
        if receiver.engine is None:  # its daemon has ended since it gave its status
            continue
        if refusal := find_refusal(receiver, advice):
            yield f"R2: {machine.name} advises `{advice.command}` in {advice.source}, but refuses it with {refusal}"


def _has_path(first: SimMachine, second: SimMachine) -> bool:
    has_path = first.world.network.has_heartbeat_path
    return has_path(first.index, second.index) and has_path(second.index, first.index)


# -- R1 ----------------------------------------------------------------------------------------------------------------


def _is_real(code: str, machine: SimMachine, group: GroupDef) -> bool:
    """False if the world lacks what a reason asserts. In a merged status, the reason may be any node's."""
    world = machine.world
    network = world.network
    strict = world.checker.strict
    if strict is None:  # a scripted run has no history
        return True
    members = [one for one in world.machines if one.name in machine.config.nodes]
    records = [strict.history.nodes[one] for one in members]
    is_split = is_noisy(world) or not all(strict.history.has_synchronized(a, b) for a in members for b in members)
    has_versions = len({one.config.version for one in members}) > 1
    has_remains = any(one.kernel.records for one in members)
    has_trouble = any(node.failures[group.name] or node.is_busy(group.name) or node.failed_stops for node in records)
    has_trouble = has_trouble or any(one.lacks_agent(group) for one in members)
    is_disturbed = is_split or has_versions or has_trouble or not all(map(has_working_disk, members))
    match code.removeprefix("why-"):
        case Blocker.AFTER:
            awaited = [other for other in machine.config.groups if other.name in group.starts_after]
            is_down = any(not any(_has_started(one, other) for one in members) for other in awaited)
            # A group that is stopping keeps serving while its own stop, or that of a dependent, is held up.
            related = {other.name for other in machine.config.groups if other in awaited or other.ordered_primary}
            stops = {run.group for node in records for run in node.operations.values() if run.operation == "stop"}
            stops |= {name for node in records for name, _ in node.failed_stops}
            return is_down or has_versions or (bool(awaited) and (is_split or bool(stops & related)))
        case Blocker.TOGETHER:
            return bool(group.runs_with) or has_versions
        case Blocker.STANDBY_HERE | Obstacle.SUCCESSORS_IN_STANDBY:
            return any(strict.commands.may_apply(machine, CommandVerb.STANDBY, one.name) for one in members)
        case Blocker.NO_HOME:
            return group.has_manual_failover or has_versions
        case Blocker.HOME_ABSENT | Blocker.HOME_UNCONFIRMED | Blocker.TAKEOVER_SCHEDULED:
            return is_split and (bool(group.takeover_delay_ns) or has_versions)
        case Blocker.NOT_HOME | Obstacle.HOME_UNSETTLED:
            return is_disturbed
        case Blocker.OMITTED:
            return any(group.name in one.omitted_groups for one in members)
        case Blocker.CHECK_FAILED | Blocker.LESS_HEALTHY:
            return any(one.failing_checks or one.checker_down for one in members)
        case Blocker.FAILED_HERE | Blocker.PEER_FAILED:
            return bool(strict.history.ever_failed) or any(one.failing_checks for one in members)
        case Obstacle.PING_TARGET_UNSTABLE:  # it asserts a gap within the last deadtime
            running = (node for one, node in zip(members, records, strict=True) if is_responsive(one))
            gap_ns = max((max(node.ping_gap_ns, node.started_ns) for node in running), default=0)
            return world.now - gap_ns <= machine.config.timing.deadtime_ns
        case Obstacle.PING_TARGET_LOST | Blocker.CUT_OFF:
            return is_noisy(world) or not all(network.can_ping(one.index) for one in members)
        case Obstacle.ADDRESS_ANSWERS if network.foreign_ip and is_split:
            return True  # it names only a MAC address, which may be that of a peer that has never been heard
        case Obstacle.ADDRESS_ANSWERS | Obstacle.HOST_ANSWERS | Obstacle.ONE_WAY:
            return is_split and (bool(network.arp_table) or any(peer.powered for peer in machine.peers))
        case Obstacle.FENCING_WITHHELD:
            return is_split and (bool(network.arp_table) or machine.peer.powered) and bool(machine.config.fencing)
        case Obstacle.FENCING | Obstacle.GRACE_PERIOD:
            return is_split and bool(machine.config.fenceable_nodes)
        case Obstacle.NO_MAJORITY | Obstacle.NEEDS_PROOF | Obstacle.INITDEAD | Blocker.STARTED_ALONE:
            return is_split
        case Blocker.ACTIVE_ELSEWHERE:
            return is_split or has_remains
        case Blocker.CHANGE_PENDING if _is_removed_group_stopping(machine):
            return True
        case maintenance.DUPLICATE:
            return is_split or sum(_may_have_resource(one, group) for one in members) > 1
        case Obstacle.CLAIMING | Obstacle.CATCHING_UP | Obstacle.OWNERSHIP_UNVERIFIED | Obstacle.PROBING_ADDRESS:
            return is_noisy(world) or not all(map(has_working_disk, members))  # these take a few heartbeats
        case Obstacle.TOO_FEW_VOTES | Obstacle.ABSTAINING:  # a node that has started does not vote for a deadtime
            started_ns = max(node.started_ns for node in records)
            return is_disturbed or world.now - started_ns <= machine.config.timing.deadtime_ns
        case Blocker.UNPROBED if any(_is_removed_group_frozen(one) for one in members):
            return True  # it keeps its resources from being probed for the new group
        case Obstacle.LEFT_TO_PEER | Blocker.WITNESS | Blocker.EXCLUDED | Blocker.UNPROBED:
            return is_disturbed
        case "owner-silent" | "owner-waits":
            return is_disturbed
    # Any other reason needs some fault or command that keeps the group from one of its nodes.
    servers = [one for one in members if one.name in group.prefer]
    return is_disturbed or not all(strict.liveness.can_run(one, group) for one in servers)


def _has_started(machine: SimMachine, group: GroupDef) -> bool:
    """True if the machine serves the group, and each start has ended, with the first pass of a resource's check."""
    record = machine.kernel.records.get(group.name)
    checked = {resource.name for resource in group.resources if resource.check}
    is_unfinished = record is not None and any(
        one.stage is RecordStage.STARTING or (one.name in checked and one.long_start_since_ns)
        for one in record.resources
    )
    is_hanging = machine.world.checker.history.nodes[machine].is_hanging(group.name)  # even after a repair
    return is_known_to_serve(machine, group) and not is_unfinished and not is_hanging


def _is_removed_group_stopping(machine: SimMachine) -> bool:
    """True if some node is running a stop for a group that the machine's configuration no longer has."""
    configured = {group.name for group in machine.config.groups}
    runs = (run for node in machine.world.checker.history.nodes.values() for run in node.operations.values())
    return any(run.operation == "stop" and run.group not in configured for run in runs)


def _is_removed_group_frozen(machine: SimMachine) -> bool:
    """True if the machine has stored a maintenance for a group that its configuration no longer has."""
    frozen = {one.subject for one in machine.kernel.stored.overrides if isinstance(one, MaintenanceOverride)}
    return bool(frozen - {group.name for group in machine.config.groups} - set(machine.config.nodes))


def _may_have_resource(machine: SimMachine, group: GroupDef) -> bool:
    """True if a resource of the group runs on the machine, or has died there without its status saying "stopped"."""
    if group.name in machine.kernel.records and any(
        machine.find_agent(group.name, resource).has_stale_pid_file for resource in group.resources
    ):
        return True
    shared = machine.world.shared_services
    keys = {shared.get(resource.name) for resource in group.resources}
    has_service = any(key[0] == group.name or key in keys for key in machine.kernel.services)
    return has_service or any(address.ip in machine.kernel.addresses for address in group.addresses)


# -- R2 ----------------------------------------------------------------------------------------------------------------


def find_refusal(machine: SimMachine, advice: Advice) -> str:
    """Return the code with which the machine would refuse the advised command, or "". Nothing is executed."""
    assert machine.engine is not None
    state = machine.engine.state
    if advice.command == "config apply":
        has_precondition = advice.source in ("remedy-alarm-config-edited", "remedy-why-edited-here")
        if has_precondition and not _are_peers_current(machine):
            return ""
        refusal = admission.check_peers(state, {state.config.version}, machine.now)
        return refusal.code if refusal else ""
    command = _parse_command(machine, advice.command)
    if command is None or not _meets_precondition(machine, command):
        return ""
    plan = planner.plan_command(state, command, machine.now)
    return "" if repetition.find_repetition(state, plan, machine.now) else plan.refused


def _parse_command(machine: SimMachine, line: str) -> Command | None:
    """Return the engine's command for a command line, or None if it has a placeholder or is not for the engine."""
    assert machine.engine is not None
    active = (group.definition for group in machine.engine.state.groups.values())
    ids = {group.display_name: group.name for group in (*active, *machine.config.groups)}
    match shlex.split(line):
        case [*_, "NODE"]:
            return None
        case ["group", "move", group, node]:
            return Command(CommandVerb.MOVE, node, ids.get(group, group))
        case ["group", verb, group] if verb in GROUP_VERBS:
            return Command(GROUP_VERBS[verb], group=ids.get(group, group))
        case ["drbd", "promote", group]:
            return Command(CommandVerb.DRBD_PROMOTE, group=ids.get(group, group))
        case ["online", node]:
            return Command(CommandVerb.ONLINE, node)
        case ["node", "fence", node]:
            return Command(CommandVerb.FENCE, node, device=True)
        case ["fence", "confirm", node, *options]:
            return Command(CommandVerb.FENCE, node, ignore_arp="--ignore-arp" in options)
        case ["cluster", "force-quorum"]:
            return Command(CommandVerb.FORCE_QUORUM)
        case ["maintenance", "off"]:
            return Command(CommandVerb.MAINTENANCE_OFF)
    return None


def _are_peers_current(machine: SimMachine) -> bool:
    return not is_noisy(machine.world) and all(
        is_responsive(peer) and _has_path(machine, peer) and peer.config.version == machine.config.version
        for peer in machine.peers
    )


def _meets_precondition(machine: SimMachine, command: Command) -> bool:
    """False if the advice for the command requires nodes to be off, and they are not."""
    if command.verb is CommandVerb.FENCE and not command.device:
        return not any(peer.powered for peer in machine.peers if peer.name == command.node)
    if command.verb is CommandVerb.FORCE_QUORUM:
        return all(not peer.powered or (is_responsive(peer) and _has_path(machine, peer)) for peer in machine.peers)
    return True
