"""Random runs of clusters with three to seven nodes, which decide ownership by majority.

A run injects faults, repairs everything, and then requires one owner for each group. A seed reproduces it to the
nanosecond. The invariants are in `hbcore.sim.invariants.majority`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container
from functools import partial

from msgspec import Struct

from hbcore.model.config import (
    MS,
    SECOND,
    ClusterConfig,
    Timing,
)
from hbcore.sim.cluster.daemon import GATEWAY_MAC, AgentBehavior
from hbcore.sim.cluster.drbd import recovery_limit_ns
from hbcore.sim.cluster.machine import SimMachine
from hbcore.sim.cluster.world import NetworkNoise, SimLogEntry, SimWorld
from hbcore.sim.invariants.checker import OwnerOverlap, Violation
from hbcore.sim.invariants.majority import MajorityChecker
from hbcore.sim.invariants.outages import SimOutage
from hbcore.sim.rng import RandomStream

FAULT_PHASE_NS, SETTLE_NS = 15 * SECOND, 8 * SECOND
MEASURE_INTERVAL_S = 0.01


class MajorityRunResult(Struct):
    """The result of one majority, membership or lifecycle run.

    Attributes:
        counts: Coverage counters.
        log: The event log; empty unless an invariant was violated.
        repair_ns: The time of the final repair, relative to the start of the run.
        settle_ns: The time after the repair within which every group had to run again.
    """

    seed: int
    nodes: int
    violations: list[Violation]
    counts: Counter[str]
    outages: list[SimOutage]
    log: list[SimLogEntry]
    duration_ns: int
    repair_ns: int
    settle_ns: int = SETTLE_NS
    overlaps: tuple[OwnerOverlap, ...] = ()


def run_cluster(
    config: ClusterConfig, seed: int, on_start: Callable[[SimWorld], None] | None = None, *, drbd_protected: bool = True
) -> MajorityRunResult:
    """Run a cluster with random boot times, clock drift and up to nine faults, then repair and verify it.

    `on_start` is called with the world before the run begins. `drbd_protected` is as in `scenario.RunPlan`.
    """
    time_scale = max(1.0, config.timing.deadtime_ns / Timing().deadtime_ns)
    rng = RandomStream(seed, "trial", time_scale)
    checker = MajorityChecker()
    ppm = tuple(rng.uniform(-500, 500) for _ in config.nodes)
    world = SimWorld(
        config, checker, seed=seed, ppm=ppm, offset_ns=tuple(rng.duration_ns(0, 3_600_000) for _ in config.nodes)
    )
    world.configure_drbd(protected=drbd_protected)
    if rng.chance(0.4):
        world.noises[0] = NetworkNoise(rng.uniform(0, 0.05), rng.uniform(0, 0.05), rng.uniform(0, 5))
    if not config.trusts_arp:
        _answer_arp_from_table(world, RandomStream(seed, "arp table"))
    if on_start is not None:
        on_start(world)
    for machine in world.machines:
        world.schedule(rng.duration_ns(0, 300 if rng.chance(0.8) else 5_000), machine.boot)
    for number in range(int(rng.uniform(0, 9))):
        fault_rng = RandomStream(seed, f"fault {number}", time_scale)
        world.schedule(
            int(2 * SECOND * time_scale) + fault_rng.duration_ns(0, 12_000),
            partial(inject_random_fault, world, fault_rng),
        )
    switch_rng = RandomStream(seed, "switch", time_scale)
    if switch_rng.chance(0.4):
        world.schedule(switch_rng.duration_ns(2_000, 14_000), partial(_fail_switch, world, switch_rng))
    run_measured(world, int(FAULT_PHASE_NS * time_scale))
    return repair_and_verify(world, checker, seed, int(SETTLE_NS * time_scale) + recovery_limit_ns(config))


def _answer_arp_from_table(world: SimWorld, rng: RandomStream) -> None:
    """Let the network answer for all addresses, with the MAC address of its router or of the assigned machine."""
    table = {machine.base_ip: machine.mac for machine in world.machines}
    table |= {ip: rng.choice(world.machines).mac for ip in world.group_of}
    world.network.arp_table = dict.fromkeys(table, GATEWAY_MAC) if rng.chance(0.3) else table


def repair_and_verify(
    world: SimWorld, checker: MajorityChecker, seed: int, settle_ns: int, nodes: Container[str] | None = None
) -> MajorityRunResult:
    """Repair everything, check that each group has one owner `settle_ns` later, and return the run's result.

    `nodes` limits the repair to these machines, as in `repair_all`.
    """
    repair_ns = world.now - world.started_ns
    checker.outages.close_unresolved(world)
    repair_all(world, nodes)
    run_measured(world, settle_ns)
    for group in world.config.groups:
        if len(world.active_nodes(group.name)) != 1 and not world.has_split_brain(group.name):
            checker._record_violation(
                "L1",
                group.name,
                f"expected one owner after repair, found {world.active_nodes(group.name)}: {checker.describe_state()}",
            )
    log = world.log if checker.violations else []
    return MajorityRunResult(
        seed,
        len(world.machines),
        checker.violations,
        checker.counts,
        checker.outages.recorded,
        log,
        world.now - world.started_ns,
        repair_ns,
        settle_ns,
    )


def run_measured(world: SimWorld, duration_ns: int) -> None:
    """Advance the world by `duration_ns`, sampling owners and outages every `MEASURE_INTERVAL_S`."""
    end_ns = world.now + duration_ns
    while world.now < end_ns:
        world.run(MEASURE_INTERVAL_S)
        world.checker.measure_outages()


def inject_random_fault(world: SimWorld, rng: RandomStream) -> None:
    machine = rng.choice(world.machines)
    inject = rng.weighted_choice(list((FAULTS | DRBD_FAULTS if world.volumes else FAULTS).items()))
    world.checker.count(f"fault {fault_kind(inject)}")
    inject(world, machine, rng)


def fault_kind(inject: Callable[..., None]) -> str:
    """Return the name under which a fault is counted, which is its function's name: "slow-stop" for `_slow_stop`."""
    return inject.__name__[1:].replace("_", "-")


def _power(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Power the machine off, and boot it later."""
    if machine.powered:
        machine.power_off()
        world.schedule(rng.duration_ns(50, 6_000), lambda: None if machine.powered else machine.boot())


def _cut_heartbeats(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Cut the heartbeats between the machine and some of its peers, in one or both directions."""
    cut = world.network.heartbeats_cut
    paths = set[tuple[str, int, int]]()
    for other in machine.peers:
        if rng.chance(0.6):
            paths |= _heartbeat_paths(world, machine, other) if rng.chance(0.7) else set()
            paths |= _heartbeat_paths(world, other, machine) if rng.chance(0.7) else set()
    cut |= paths
    world.schedule(rng.duration_ns(50, 6_000), lambda: cut.difference_update(paths))


def _heartbeat_paths(world: SimWorld, source: SimMachine, target: SimMachine) -> set[tuple[str, int, int]]:
    return {(device, source.index, target.index) for device in world.network.link_interfaces}


def _partition(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Split the cluster into two partitions that do not receive each other's heartbeats."""
    cut = world.network.heartbeats_cut
    side = {node.index for node in world.machines if rng.chance(0.5)}
    paths = {
        path
        for source in world.machines
        for target in source.peers
        if (source.index in side) != (target.index in side)
        for path in _heartbeat_paths(world, source, target)
    }
    cut |= paths
    world.schedule(rng.duration_ns(50, 6_000), lambda: cut.difference_update(paths))


def _ping(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Make the ping node unreachable for this machine, or for all machines."""
    cut = set(range(len(world.machines))) if rng.chance(0.3) else {machine.index}
    world.network.pings_cut |= cut
    world.schedule(rng.duration_ns(50, 6_000), lambda: world.network.pings_cut.difference_update(cut))


def _freeze(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    if machine.awake:
        machine.freeze()
        world.schedule(rng.duration_ns(10, 4_000), lambda: machine.thaw() if machine.frozen else None)


def _pause(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    if machine.powered and not machine.paused and not world.config.watchdog:  # a pause stops the watchdog too
        machine.pause()
        world.schedule(rng.duration_ns(10, 3_000), lambda: machine.resume() if machine.paused else None)


def _hang(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Stop only the daemon. After 5 s, pulse releases its non-exclusive groups."""
    if machine.awake and not machine.daemon_hung:
        machine.hang_daemon()
        world.schedule(rng.duration_ns(500, 8_000), lambda: machine.resume_daemon() if machine.daemon_hung else None)


def _kill_daemon(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    if machine.awake:
        machine.kill_daemon()


def _kill_pulse(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    if machine.awake and machine.pulse is not None:
        machine.kill_pulse()


def _shutdown(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Shut hbcored down cleanly, and start it again later."""
    if machine.awake and machine.pulse is not None:
        machine.request_shutdown()
        world.schedule(rng.duration_ns(500, 5_000), lambda: start_if_stopped(machine))


def start_if_stopped(machine: SimMachine) -> None:
    if machine.awake and machine.pulse is None and not machine.restart_pending:
        machine.start_hbcored()


def _unplug(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Fail the machine's switch port, possibly for longer than the grace period."""
    port = machine.index, world.network.service_interface
    world.network.interface_faults[port] = "silent"
    world.schedule(rng.duration_ns(500, 12_000), partial(_restore_port, world, port))


def _restore_port(world: SimWorld, port: tuple[int, str]) -> None:
    world.network.interface_faults.pop(port, None)


def _fail_switch(world: SimWorld, rng: RandomStream) -> None:
    """Fail the ports of all machines, possibly for longer than the grace period. They return one by one."""
    world.checker.count("fault switch")
    outage_ns = rng.duration_ns(300, 7_000)
    for machine in world.machines:
        port = machine.index, world.network.service_interface
        world.network.interface_faults[port] = "silent"
        world.schedule(outage_ns + rng.duration_ns(0, 1_000), partial(_restore_port, world, port))


def _firewall(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Drop all IP input on the machine, which can still send."""
    world.network.firewalled.add(machine.index)
    world.schedule(rng.duration_ns(500, 12_000), lambda: world.network.firewalled.discard(machine.index))


def _disk(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Make the state disk slow, and possibly full."""
    machine.disk_latency_ns, machine.disk_full = rng.duration_ns(20, 400), rng.chance(0.3)


def _slow_stop(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    """Make services take up to several seconds to stop."""
    for group in world.config.groups:
        for resource in group.resources:
            machine.agents[group.name, resource.name] = AgentBehavior(stop_ns=rng.duration_ns(500, 3_000))


def _replication(world: SimWorld, machine: SimMachine, rng: RandomStream) -> None:
    world.schedule(rng.duration_ns(500, 12_000), world.network.cut_replication())


FAULTS: dict[Callable[[SimWorld, SimMachine, RandomStream], None], float] = {
    _power: 3.0,
    _cut_heartbeats: 3.0,
    _partition: 1.5,
    _freeze: 2.0,
    _hang: 1.0,
    _pause: 0.5,
    _kill_daemon: 1.0,
    _kill_pulse: 1.0,
    _shutdown: 1.0,
    _ping: 1.5,
    _unplug: 2.0,
    _firewall: 1.5,
    _disk: 1.0,
    _slow_stop: 1.0,
}
DRBD_FAULTS = {_replication: 3.0}


def repair_all(world: SimWorld, nodes: Container[str] | None = None) -> None:
    """Repair the network, and repair, boot or resume the machines named in `nodes` (all of them if None)."""
    world.network.heal()
    world.noises[0] = NetworkNoise()
    for machine in world.machines:
        if nodes is not None and machine.name not in nodes:
            continue
        machine.disk_latency_ns = MS
        machine.disk_full = False
        machine.agents.clear()
        if machine.paused:
            machine.resume()
        if machine.frozen:
            machine.thaw()
        if machine.daemon_hung:
            machine.resume_daemon()
        if not machine.powered:
            machine.boot()
        elif machine.pulse is None and not machine.restart_pending:
            machine.start_hbcored()
