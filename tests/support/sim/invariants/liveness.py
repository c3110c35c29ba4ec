"""Decide which groups must be served, for checking invariant L1 during a run.

The decision rests on the machines, the network, the agents and the operator's commands, not on an engine's verdict.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import combinations, combinations_with_replacement
from typing import TYPE_CHECKING

from msgspec import Struct

from hbcore.model.commands import CommandVerb
from hbcore.model.config import SECOND, ClusterConfig, GroupDef
from hbcore.model.config_sync import are_siblings
from hbcore.model.replication import DiskState
from hbcore.model.timing import STANDARD, compute_lease_timing, unfenced_takeover_ns
from tests.support.sim.cluster.fence_driver import POWER_OFF_DELAY_NS, can_reach_device
from tests.support.sim.invariants.commands import CommandLedger
from tests.support.sim.invariants.history import SAMPLE_INTERVAL_NS, WorldHistory, has_working_disk, is_responsive

if TYPE_CHECKING:
    from tests.support.sim.cluster.daemon import AgentBehavior
    from tests.support.sim.cluster.machine import SimMachine
    from tests.support.sim.cluster.world import SimWorld

MAX_FENCE_DELAYS = 4  # the latest turn in a fence race (docs/design/fencing.md#turns)


class _Wait(Struct):
    elapsed_ns: int = 0
    limit_ns: int = 0


class LivenessChecker:
    """The conditions under which a group must be served, and a check of them for clusters of any size."""

    def __init__(
        self, history: WorldHistory, commands: CommandLedger, record_violation: Callable[[str, str, str], None]
    ) -> None:
        self._world = history.world
        self._history = history
        self._commands = commands
        self._record_violation = record_violation
        self._waits: dict[tuple[SimMachine, str], _Wait] = {}  # by candidate and group
        self._conditions: object = None

    @property
    def is_waiting(self) -> bool:
        """True if a group was down at the latest sample, although a node could serve it."""
        return bool(self._waits)

    def can_run(self, machine: SimMachine, group: GroupDef) -> bool:
        """True if neither the machine's own condition, nor a command or constraint, keeps the group from it."""
        return self._is_fit(machine, group) and _meets_constraints(machine, group)

    def _is_fit(self, machine: SimMachine, group: GroupDef) -> bool:
        if machine.name not in group.prefer or not is_responsive(machine) or not _is_connected(machine):
            return False
        may_apply = self._commands.may_apply
        return not (
            may_apply(machine, CommandVerb.STOP, group.name)
            or group.name in machine.omitted_groups
            or may_apply(machine, CommandVerb.STANDBY, machine.name)
            or may_apply(machine, CommandVerb.MAINTENANCE_ON)
            or self._history.has_unresolved_fence(machine)
            or self._history.nodes[machine].has_failed_stop(group.name)
            or not _is_equipped(machine, group)
        )

    def should_take_over(self, machine: SimMachine, group: GroupDef) -> bool:
        """True if this machine of a pair may run the group, and its peer certainly cannot serve clients."""
        network = self._world.network
        peer = machine.peer
        if group.takeover_delay_ns or not self.can_run(machine, group) or self._must_await_peer(machine, group):
            return False
        if waits_for_proof(machine.config, group.name):
            return not peer.powered and (_can_be_fenced(peer, machine.config) or _is_confirmed_off(peer, machine))
        if not peer.powered:
            return True
        gated = group.is_gated and peer.kernel.supports_guard and peer.kernel.guard_installed
        if peer.paused:
            return gated or not network.has_ping_node  # it does not respond, so a timed takeover happens too (H1)
        if peer.frozen or peer.pulse_suspended or (peer.pulse_core is None and not peer.restart_pending):
            return gated
        record = self._history.nodes[peer]
        can_release = is_responsive(peer) and not record.is_busy(group.name) and not record.has_failed_stop(group.name)
        return group.is_gated and network.has_ping_node and not network.is_on_lan(peer.index) and can_release

    def _must_await_peer(self, machine: SimMachine, group: GroupDef) -> bool:
        """True if this machine of a pair needs a confirmation that its peer is off (docs/design/two-nodes.md#proof)."""
        if self._history.nodes[machine].met.issuperset(machine.config.peers_of(machine.name)):
            return False
        if self._world.network.arp_table or not machine.config.trusts_arp:
            # Only a confirmation overrules or replaces the replies (docs/design/two-nodes.md#untrusted-arp).
            return True
        return not group.is_gated and (group.exclusive or not machine.kernel.stored.peer_base_ips)

    def list_candidates(self, config: ClusterConfig, group: GroupDef) -> list[SimMachine]:
        """Return the machines that could serve a group of the newest version, `config`.

        The list is empty unless every member is powered off, has left, or is in contact with all the others.
        """
        members = [machine for machine in self._world.machines if machine.name in config.nodes]
        live = [machine for machine in members if machine.powered and not _has_left(machine)]
        if not all(self._history.has_synchronized(*pair) for pair in combinations_with_replacement(live, 2)):
            return []
        if any(self._may_obstruct(machine, config, group) for machine in live):
            return []
        if any(are_siblings(first.config.version, second.config.version) for first, second in combinations(live, 2)):
            return []  # diverged histories need an operator (docs/design/configuration.md#versions)
        voters = [one for one in live if any(known.name == group.name for known in one.config.groups)]
        if config.uses_majority and 2 * len(voters) <= len(members):
            return []  # known-defects.md: a node cannot vote for a group that its version lacks
        candidates = [one for one in live if one.config.version == config.version and self.can_run(one, group)]
        if group.takeover_delay_ns and len(candidates) < len(group.prefer):
            return []
        if len(live) == len(members):
            return candidates
        needs_fencing = group.exclusive or not config.trusts_arp
        if needs_fencing and not all(_can_be_fenced(one, config) for one in members if one not in live):
            return []
        if not config.uses_majority and not group.addresses and all(machine.powered for machine in members):
            return []  # known-defects.md: the peer is up without hbcored
        if config.uses_majority:
            return candidates
        return [machine for machine in candidates if not self._must_await_peer(machine, group)]

    def _list_fencers(self, config: ClusterConfig, group: GroupDef) -> list[SimMachine]:
        """Return the machines that could serve an exclusive group by fencing a node on which its stop has failed.

        The list is empty unless the rest of the cluster is healthy, and could take over all groups.
        """
        history = self._history
        stuck = next((machine for machine, node in history.nodes.items() if node.has_failed_stop(group.name)), None)
        if stuck is None or not group.exclusive or not _can_be_fenced(stuck, config):
            return []
        if any(one.takeover_delay_ns or one.prefers_apart for one in config.groups):
            return []
        if not all(history.has_synchronized(*pair) for pair in combinations_with_replacement(history.nodes, 2)):
            return []
        if any(one.config.version != config.version or not has_working_disk(one) for one in history.nodes):
            return []
        servers = [peer for peer in stuck.peers if peer.name in config.resource_nodes]
        is_healthy = all(self._is_fit(server, one) for server in servers for one in config.groups)
        return servers if is_healthy and history.ever_failed.isdisjoint(servers) else []

    def _may_obstruct(self, machine: SimMachine, config: ClusterConfig, group: GroupDef) -> bool:
        """True if the machine may be unable to vote, or to show that it does not run the group."""
        if not has_working_disk(machine) or self._history.nodes[machine].failed_stops:
            return True
        version = machine.config.version
        if version != config.version and (version.number == config.version.number or machine.kernel.records):
            return True
        agents = _list_agents(machine, group)
        cannot_restart = self._history.has_unresolved_fence(machine) or machine.lacks_agent(group)
        if cannot_restart and group.name in machine.kernel.records:
            return True
        return any("status" in agent.failing | agent.hanging or agent.fixed_status for agent in agents)

    def sample(self) -> None:
        """Check that no group stays down while it has a candidate. The time that agents take does not count."""
        machines = self._world.machines
        nodes = self._history.nodes
        conditions = [(machine.engine, machine.config.version) for machine in machines]
        previous = self._waits if conditions == self._conditions else {}
        self._conditions = conditions
        self._waits = {}
        newest = max(machines, key=lambda machine: (machine.config.version.number, is_responsive(machine))).config
        for group in newest.groups:
            if group.drbd_resources or any(is_serving(machine, group) for machine in machines):
                continue  # D5 judges the groups with DRBD
            is_busy = any(node.operations for node in nodes.values())
            for machine in self.list_candidates(newest, group) or self._list_fencers(newest, group):
                wait = self._waits[machine, group.name] = previous.get((machine, group.name)) or _Wait()
                wait.limit_ns = max(wait.limit_ns, self._limit_ns(machine, group))
                if not is_busy:
                    wait.elapsed_ns += SAMPLE_INTERVAL_NS
                if wait.elapsed_ns > wait.limit_ns:
                    self._record_violation("L1", group.name, f"{machine.name} could serve it, but no node does")

    def _limit_ns(self, machine: SimMachine, group: GroupDef) -> int:
        config = machine.config
        nodes = self._history.nodes
        limit_ns = decision_limit_ns(config) + _slow_device_ns(machine.world)
        awaited = nodes if group.takeover_delay_ns else [machine]
        limit_ns += max(nodes[one].backoff_ns(group.name) for one in awaited)
        if any(not node.met.issuperset(config.nodes) for one, node in nodes.items() if one.powered):
            limit_ns += config.timing.initdead_ns
        if any(group.name in one.kernel.records for one in nodes):  # only a monitor detects a crash
            limit_ns += max(resource.policy.monitor_ns + resource.policy.settle_ns for resource in group.resources)
        return limit_ns


def _slow_device_ns(world: SimWorld) -> int:
    """Return how much longer a takeover may take with slow fence devices. A late answer can cost a turn."""
    status_ns = max(world.fence_status_delays_ns.values(), default=0)
    turn_ns = (
        0 if world.config.uses_majority or not status_ns else MAX_FENCE_DELAYS * world.config.timing.fence_delay_ns
    )
    return status_ns + turn_ns + max(0, world.power_off_delay_ns - POWER_OFF_DELAY_NS)


def decision_limit_ns(config: ClusterConfig) -> int:
    """Return the time that a takeover may take, without that of the agents.

    It covers the deadtime and the claim. One more deadtime is allowed for the less preferred node, and one for an
    address that must stay silent. The waits of `_takeover_wait_ns` are added.
    """
    return 6 * config.timing.deadtime_ns + 4 * config.timing.keepalive_ns + 4 * SECOND + _takeover_wait_ns(config)


def _takeover_wait_ns(config: ClusterConfig) -> int:
    """Return the longest time for which the configuration makes a takeover wait (docs/design/fencing.md)."""
    timing = config.timing
    lease = compute_lease_timing(timing)
    # A suspended owner may hold on for the grace period. The limit's margins cover the default one.
    waits_ns = [0, timing.grace_ns - STANDARD.grace_ns]
    if any(map(config.presumes_stop, config.groups)):
        waits_ns.append(unfenced_takeover_ns(lease, lease.grace_ns, timing.stop_allowance_ns))
    if config.fencing and (config.fences_all_groups or any(group.exclusive for group in config.groups)):
        turn_ns = MAX_FENCE_DELAYS * timing.fence_delay_ns
        delay_ns = max(device.delay_ns for device in config.fencing)  # it can cost a turn
        waits_ns.append(lease.grace_ns + turn_ns + (delay_ns and delay_ns + turn_ns))
    return max(waits_ns)


def waits_for_proof(config: ClusterConfig, name: str) -> bool:
    """True if the named group is an exclusive group of a pair that no timeout may take over.

    This repeats `ClusterConfig.fence_method`, so that a mistake there cannot excuse itself.
    """
    group = next((one for one in config.groups if one.name == name), None)
    if group is None or not group.exclusive or config.uses_majority:
        return False
    return not group.accepts_unfenced_disk or group.has_manual_failover or not config.nodes_without_fencing


def _is_confirmed_off(peer: SimMachine, machine: SimMachine) -> bool:
    """True if `machine` has an operator's confirmation that the peer is off. Only its engine records that."""
    return machine.engine is not None and machine.engine.state.peers[peer.name].confirmation is not None


def is_serving(machine: SimMachine, group: GroupDef) -> bool:
    """True if all of the group's services run on the machine, and all of its addresses answer."""
    kernel = machine.kernel
    shared = machine.world.shared_services
    for resource in group.resources:
        if resource.address is not None:
            if not kernel.is_answering(group.name, resource.address.ip, machine.now):
                return False
        elif shared.get(resource.name, (group.name, resource.name)) not in kernel.services and resource.is_service:
            return False
    return True


def _has_left(machine: SimMachine) -> bool:
    """True if hbcored has shut down cleanly, and has left nothing running."""
    return bool(machine.clean_exit) and not machine.kernel.services and not machine.kernel.addresses


def _is_connected(machine: SimMachine) -> bool:
    network = machine.world.network
    if network.ping_down and machine.config.uses_majority:
        # Quorum proves connectivity (docs/design/fencing.md#grace-period).
        return network.is_on_lan(machine.index)
    return network.can_ping(machine.index) if network.has_ping_node else network.is_on_lan(machine.index)


def _can_be_fenced(machine: SimMachine, config: ClusterConfig) -> bool:
    world = machine.world
    if machine.name not in config.fenceable_nodes or machine.lacks_sbd or world.fence_devices_fail:
        return False
    return all(can_reach_device(peer, machine) for peer in machine.peers)


def _list_agents(machine: SimMachine, group: GroupDef) -> list[AgentBehavior]:
    return [machine.find_agent(group.name, resource) for resource in group.resources]


def _is_equipped(machine: SimMachine, group: GroupDef) -> bool:
    """True if the machine has the software and the data for the group, and passes its checks."""
    if group.name in machine.held_groups or machine.host_problems.get(group.name):
        return False
    checks = (*group.checks, *(resource.check for resource in group.resources if resource.check))
    if any(machine.checker_down or check.name in machine.failing_checks for check in checks):
        return False
    replicas = (machine.replicas[name].state for name in group.drbd_resources)
    if not all(replica.disk is DiskState.UP_TO_DATE and replica.is_peer_excluded for replica in replicas):
        return False
    return not any(
        agent.is_missing or agent.lacks_software or agent.lifetime_ns or (agent.failing | agent.hanging) - {"stop"}
        for agent in _list_agents(machine, group)
    )


def is_known_to_serve(machine: SimMachine, group: GroupDef) -> bool:
    """True if the group is served, and its agents can show that. A group in an unknown state satisfies no dependent."""
    agents = _list_agents(machine, group)
    is_unknown = any(agent.is_missing or "status" in agent.failing | agent.hanging for agent in agents)
    return is_serving(machine, group) and not is_unknown


def _meets_constraints(machine: SimMachine, group: GroupDef) -> bool:
    machines = machine.world.machines
    for other in machine.config.groups:
        if other.name in group.runs_with and not is_known_to_serve(machine, other):
            return False
        if other.name in group.starts_after and not any(is_known_to_serve(one, other) for one in machines):
            return False
        is_rival = other.name in group.prefers_apart or group.name in other.prefers_apart
        if is_rival and other.name in machine.kernel.records:
            return False
    return True
