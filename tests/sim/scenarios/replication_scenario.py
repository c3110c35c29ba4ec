"""Random runs of databases on DRBD volumes, with two nodes or two and a witness.

The clusters differ in their fence devices and in DRBD's configuration, which is protected on both nodes, on one or on
neither. The invariants D1 to D4 of `tests.support.sim.invariants.replication` hold throughout. A run has three phases:

1. Faults and operator commands, in half of the runs around the same moment.
2. Everything is repaired, except for one lasting fault: the replication link is cut, or one server is off. A
   daemon may crash once more.
3. That fault is repaired too.

The operator only ends standby and maintenance. Two more invariants apply to the last two phases:

    D5  Every volume is written to again. In phase 2, that requires protection, fencing and an UpToDate replica
        that is known to be current.
    D6  The cluster comes to rest: starts, state writes, log events and fencing all end.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from hbcore.engine.engine import Engine
from hbcore.model.config import MS, SECOND, ClusterConfig, GroupDef, StaleData, Timing
from hbcore.model.effects import Effect, FenceNode, LogEvent, OutdateReplica, PersistState, RunOperation
from hbcore.model.replication import DiskState
from tests.sim.scenarios import actions, shapes
from tests.support.sim import faults, majority_scenario
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.drbd import SimVolume
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import (
    DEVICE,
    build_cluster,
    longest_fence_attempt_ns,
    with_fence_devices,
    with_ping_node,
    with_watchdog,
)
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.majority_scenario import MajorityRunResult
from tests.support.sim.rng import RandomStream
from tests.support.sim.scenario import with_drbd
from tests.support.sim.swarm import FULL_MIX, Swarm, feature_name

TIMING = Timing(250 * MS, 600 * MS, SECOND, 6 * SECOND, SECOND)  # fewer heartbeats make a run cheaper
PROTECTION = {(True, True): 6.0, (False, False): 2.0, (True, False): 1.0, (False, True): 1.0}  # by server: weight
FIRST_FAULT_MS, LAST_FAULT_MS, FAULT_PHASE_S = 4_000, 24_000, 32
# Long enough for the timeout of a fence device whose result was lost, or of a stop, and then for another fence.
SETTLE_TIMEOUT_S = 120
REST_NS, TIMEOUT_NS = 8 * SECOND, 4 * SECOND


class ActivityChecker(MajorityChecker):
    """A `MajorityChecker` that also records the latest effect that a cluster at rest would not have."""

    active_ns = 0
    activity = ""
    met_peer: frozenset[tuple[str, int]] = frozenset()  # the (node, incarnation) pairs that have heard another server

    def check_single_owner(self, machine: SimMachine, group: str) -> None:
        """Check S1, except for two nodes without fencing. Their protection gaps permit two owners, but not D1 to D3."""
        if self.world.config.fencing or self.world.config.uses_majority:
            super().check_single_owner(machine, group)

    def on_step(self, machine: SimMachine, engine: Engine, effects: list[Effect]) -> None:
        super().on_step(machine, engine, effects)
        run, peers = (machine.name, machine.kernel.incarnation), engine.state.peers
        if run not in self.met_peer and any(peers[other.name].heard_ns for other in machine.peers if other.replicas):
            self.met_peer |= {run}
        for effect in effects:
            if (
                isinstance(effect, PersistState | LogEvent | OutdateReplica)
                or (type(effect) is FenceNode and not effect.status_only)
                or (type(effect) is RunOperation and effect.operation != "status")
            ):
                self.active_ns = self.world.now
                self.activity = f"{machine.name} {effect.code if type(effect) is LogEvent else type(effect).__name__}"


def _draw_config(rng: RandomStream, swarm: Swarm) -> ClusterConfig:
    witnesses, groups = int(rng.chance(0.4) or swarm.limits_groups), 1 + rng.chance(0.3)
    config = build_cluster(2 + witnesses, groups, witnesses, groups)
    stale_data = StaleData.ALLOW if rng.chance(0.1) else StaleData.CONFIRM
    definitions = [replace(with_drbd(group, f"r{n}"), stale_data=stale_data) for n, group in enumerate(config.groups)]
    if rng.chance(0.3):
        definitions = list(map(_with_short_timeouts, definitions))
    config = replace(config, groups=tuple(definitions), timing=TIMING, auto_failback=rng.chance(0.3))
    if swarm.limits_groups:  # the third node is a server without replicas
        config = shapes.with_group_nodes(replace(config, witnesses=()))
    if rng.chance(0.7):
        config = with_fence_devices(config)
    elif witnesses and rng.chance(0.5):
        config = with_watchdog(config)
    return with_ping_node(config) if rng.chance(0.8) else config


def _with_short_timeouts(group: GroupDef) -> GroupDef:
    """Return the group with timeouts that expire while DRBD waits for its handler."""
    resources = (
        replace(one, policy=replace(one.policy, start_ns=TIMEOUT_NS, stop_ns=TIMEOUT_NS, status_ns=TIMEOUT_NS))
        for one in group.resources
    )
    return replace(group, resources=tuple(resources))


def _list_servers(world: SimWorld) -> list[SimMachine]:
    return [machine for machine in world.machines if machine.replicas]


# -- Faults ------------------------------------------------------------------------------------------------------------


def _common(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Inject a fault of a host, a process or the network."""
    majority_scenario.inject_random_fault(world, rng)


def _replication(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    faults.inject(world, FaultSpec(0, "replication", duration_ns=rng.duration_ns(300, 25_000)))


def _outage(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Cut a server's power for long enough for a failover, or reboot it in an orderly way."""
    kind = rng.choice(("power", "power", "reboot"))
    faults.inject(world, FaultSpec(0, kind, machine.index, duration_ns=rng.duration_ns(1_000, 25_000)))


def _cluster_outage(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    rng.choice((actions.blackout, actions.restart_cluster))(machine, rng)


def _shutdown(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Shut hbcored down, but leave DRBD up."""
    faults.inject(world, FaultSpec(0, "shutdown", machine.index, duration_ns=rng.duration_ns(1_000, 20_000)))


def _restart(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Reload hbcored, or kill its daemon or all of it."""
    if rng.chance(0.4):
        machine.hot_restart(machine.config)
    else:
        kind = rng.choice(("kill-daemon", "kill-daemon", "kill-hbcored"))
        faults.inject(world, FaultSpec(0, kind, machine.index, duration_ns=rng.duration_ns(300, 8_000)))


def _run_command(machine: SimMachine, verb: str, node: str = "", group: str = "", *, device: bool = False) -> None:
    if not machine.run_command(verb, node, group, device=device):
        machine.world.checker.count(f"command {verb}")


def _standby(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    _run_command(machine, "standby", machine.name)
    world.schedule(rng.duration_ns(500, 15_000), partial(_run_command, machine, "online", machine.name))


def _move(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    _run_command(rng.choice(world.machines), "group-move", machine.name, rng.choice(world.config.groups).name)


def _maintenance(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    _run_command(machine, "maintenance-on")
    world.schedule(rng.duration_ns(500, 12_000), partial(_run_command, machine, "maintenance-off"))


def _intervention(world: SimWorld, machine: SimMachine, rng: RandomStream, *, promote: bool = False) -> None:
    """For some seconds, have an operator force quorum and confirm that nodes are off, but only if they really are."""

    def intervene() -> None:
        if world.config.uses_majority:
            _run_command(machine, "force-quorum")
        for other in machine.peers:
            if not other.powered:
                _run_command(machine, "fence", other.name)
        for group in world.config.groups if promote else ():
            _run_command(machine, "drbd-promote", "", group.name)

    for _ in range(4):
        world.schedule(rng.duration_ns(0, 8_000), intervene)


def _promotion(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Like `_intervention`, but the operator also promotes data that may be stale."""
    _intervention(world, machine, rng, promote=True)


def _lone_survivor(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Cut the power of all other nodes, and let the operator intervene."""
    for other in machine.peers:
        faults.inject(world, FaultSpec(0, "power", other.index, duration_ns=rng.duration_ns(3_000, 25_000)))
    _intervention(world, machine, rng, promote=rng.chance(0.2))


def _cut_before_move(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Cut the replication, and make a primary give up its group while one of the replicas may not have noticed."""
    primary = next((one for one in _list_servers(world) if one.replicas["r0"].primary), machine)
    follow_up = rng.choice((_standby, _outage, _shutdown))
    _replication(world, machine, rng)
    world.schedule(rng.duration_ns(0, 6_000), partial(follow_up, world, primary, rng))


def _ambush(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Inject a fault, and another one as soon as a fence-peer handler runs."""
    end_ns = world.started_ns + (FAULT_PHASE_S - 1) * SECOND

    def watch() -> None:
        callers = [server for server in _list_servers(world) if server.replicas["r0"].handlers]
        if callers:
            target = callers[0] if rng.chance(0.6) else machine
            fault = rng.choice((_restart, _restart, _outage, _standby, _shutdown, _maintenance, _common))
            fault(world, target, rng)
        elif world.now < end_ns:
            world.schedule(rng.duration_ns(50, 400), watch)

    rng.choice((_replication, _outage, _cut_before_move))(world, machine, rng)
    watch()


FAULTS: dict[Callable[[SimWorld, SimMachine, RandomStream], None], float] = {
    _common: 5.0,
    _replication: 2.0,
    _cut_before_move: 3.0,
    _ambush: 4.0,
    _outage: 3.0,
    _shutdown: 0.5,
    _restart: 2.5,
    _standby: 1.5,
    _move: 1.5,
    _maintenance: 0.7,
    _intervention: 1.5,
    _promotion: 0.5,
    _lone_survivor: 1.0,
}


# -- Runs --------------------------------------------------------------------------------------------------------------


def run_seed(
    seed: int, on_start: Callable[[SimWorld], None] | None = None, *, swarm: Swarm = FULL_MIX
) -> MajorityRunResult:
    """Draw a cluster and up to seven faults from the seed, and run the three phases."""
    rng, checker = RandomStream(seed, "replication"), ActivityChecker()
    world = SimWorld(_draw_config(rng, swarm), checker, seed=seed, swarm=swarm)
    servers, protection = _list_servers(world), rng.weighted_choice(list(PROTECTION.items()))
    interface = DEVICE if rng.chance(0.3) else ""
    for volume in world.volumes.values():
        volume.interface = interface
        for replica, protected in zip(volume.replicas, protection, strict=True):
            replica.protected = protected
            behavior = AgentBehavior(rng.duration_ns(20, 1_500), rng.duration_ns(20, 2_000))
            replica.machine.agents |= dict.fromkeys(volume.users, behavior)
    checker.enable_strict_checks()
    if on_start is not None:
        on_start(world)
    for machine in world.machines:
        machine.boot()
    first_ms = rng.uniform(FIRST_FAULT_MS, 2 * FIRST_FAULT_MS)
    last_ms = first_ms + 5_000 if rng.chance(0.5) else LAST_FAULT_MS
    enabled = swarm.select("faults", FAULTS)
    if swarm.enables("cluster-outage", 0.15):
        enabled[_cluster_outage] = 0.5
    for number in range(int(rng.uniform(1, 8))):
        fault_rng = RandomStream(seed, f"fault {number}")
        fault = fault_rng.weighted_choice(list(enabled.items()))
        checker.count(f"fault {feature_name(fault)}")
        inject = partial(fault, world, fault_rng.choice(servers), fault_rng)
        world.schedule(fault_rng.duration_ns(first_ms, last_ms), inject)
    world.run(FAULT_PHASE_S)
    dead_server = rng.choice(servers) if rng.chance(0.6) else None
    _repair(world, dead_server, cut_replication=dead_server is None)
    if rng.chance(0.4):
        world.schedule(rng.duration_ns(0, 8_000), rng.choice(servers).kill_daemon)
    _settle(world, checker, partial(_can_recover_alone, checker))
    _repair(world, None, cut_replication=False)
    _settle(world, checker, lambda volume: not world.has_split_brain(volume.group))
    return MajorityRunResult.from_world(world, seed)


def _repair(world: SimWorld, dead_server: SimMachine | None, *, cut_replication: bool) -> None:
    """Repair everything but the lasting fault, which begins now if necessary."""
    world.log_event("", "sim-healed")
    for machine in world.machines:
        machine.can_boot = machine is not dead_server
    if dead_server is not None:
        faults.inject(world, FaultSpec(0, "power", dead_server.index))
    majority_scenario.repair_all(world)
    if cut_replication:
        faults.inject(world, FaultSpec(0, "replication"))


def _can_recover_alone(checker: ActivityChecker, volume: SimVolume) -> bool:
    """True if the volume must be served despite the lasting fault, because a replica is known to be current.

    An hbcored that has not heard its peer since it started cannot know that the peer is protected. It promotes a
    replica only if the metadata excludes the peer (docs/design/storage.md#gap-h8).
    """
    current = (replica for replica in volume.replicas if replica.state.disk is DiskState.UP_TO_DATE)
    return (
        bool(volume.world.config.fencing)
        and not volume.stale_data_accepted
        and all(replica.protected for replica in volume.replicas)
        and any(
            replica.primary
            or replica.state.is_peer_excluded
            or (replica.machine.name, replica.machine.kernel.incarnation) in checker.met_peer
            for replica in current
        )
    )


def _settle(world: SimWorld, checker: ActivityChecker, must_write: Callable[[SimVolume], bool]) -> None:
    """Run until the volumes that `must_write` selects are written to (D5) and the cluster is at rest (D6).

    The time limit is suspended while a node waits for the result of a fence whose fencer is off, but no longer than
    the announcement of that fence lasts (docs/design/fencing.md#attempts).
    """
    checker.active_ns, waited_s = world.now, 0
    expiry_ns = longest_fence_attempt_ns(world.config)
    for _ in range(0 if checker.violations else SETTLE_TIMEOUT_S + expiry_ns // SECOND):
        if waited_s >= SETTLE_TIMEOUT_S:
            break
        waited_s += not checker.history.has_unresolved_fence()
        in_maintenance = _end_overrides(world)
        _confirm_unseen_peer_off(world)
        world.run(1)
        idle = [v for v in world.volumes.values() if must_write(v) and world.now - v.written_ns > SECOND]
        if checker.violations or (not idle and world.now - checker.active_ns >= REST_NS):
            return
    if checker.violations:
        return
    if world.now - checker.active_ns < REST_NS:
        checker._record_violation("D6", "", f"the cluster does not come to rest: {checker.activity}")
    elif not in_maintenance or all(machine.powered for machine in world.machines):  # its end needs every server
        checker._record_violation("D5", idle[0].group, f"{idle[0].name} is not written to: {checker.describe_state()}")


def _confirm_unseen_peer_off(world: SimWorld) -> None:
    """Give the confirmation that a node of a pair needs if it has booted without its peer.

    See docs/design/two-nodes.md#proof.
    """
    for machine in world.machines:
        if machine.engine is not None and machine.engine.state.has_started_alone:
            (peer,) = machine.peers
            if not peer.can_boot and peer.name not in world.checker.history.nodes[machine].met:
                machine.run_command("fence", peer.name)


def _end_overrides(world: SimWorld) -> bool:
    """Start hbcored, and end standby and maintenance. Return True if a group is still in maintenance."""
    in_maintenance = False
    for machine in world.machines:
        if machine.awake and machine.pulse is None and not machine.restart_pending:
            machine.start_hbcored()
        if machine.engine is None:
            continue
        state = machine.engine.state
        for node in filter(state.is_standby, world.config.nodes):
            machine.run_command("online", node)
        overrides = [override for name in state.groups if (override := state.maintenance_of(name))]
        if any(not override.ending for override in overrides):
            machine.run_command("maintenance-off")
        in_maintenance |= bool(overrides)
    return in_maintenance
