"""Random runs of clusters with three to seven nodes, which decide ownership by majority.

`draw_majority_plan` draws a `RunPlan` from a seed, with faults from the catalog in `faults`. `run_majority_plan`
injects them, repairs everything, and then requires one owner for each group. The plan reproduces a run to the
nanosecond. The invariants are in `tests.support.sim.invariants.majority`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Iterator
from functools import partial

from msgspec import Struct
from msgspec.structs import replace

from hbcore.model.config import (
    MS,
    SECOND,
    ClusterConfig,
)
from tests.support.sim import faults
from tests.support.sim.cluster.daemon import GATEWAY_MAC
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.network import find_service_interface
from tests.support.sim.cluster.world import NetworkNoise, SimWorld
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.invariants.checker import Violation
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.rng import RandomStream
from tests.support.sim.scenario import RunPlan
from tests.support.sim.swarm import FULL_MIX, Swarm

FAULT_PHASE_NS, SETTLE_NS = 15 * SECOND, 8 * SECOND
MEASURE_INTERVAL_S = 0.01
# The relative frequency of each kind of fault. A switch failure is drawn separately.
FAULT_WEIGHTS = {
    "power": 3.0,
    "cut-heartbeats": 3.0,
    "partition": 1.5,
    "freeze": 2.0,
    "hang": 1.0,
    "pause": 0.5,
    "kill-daemon": 1.0,
    "kill-pulse": 1.0,
    "shutdown": 1.0,
    "ping": 1.5,
    "interface": 2.0,
    "firewall": 1.5,
    "disk": 1.0,
    "slow-stop": 1.0,
}
_DRBD_FAULT_WEIGHTS = {"replication": 3.0}
# The shortest and longest duration by kind. The other kinds are instantaneous, or last until the final repair.
_DURATIONS_MS = {
    "power": (50, 6_000),
    "cut-heartbeats": (50, 6_000),
    "partition": (50, 6_000),
    "freeze": (10, 4_000),
    "hang": (500, 8_000),  # after 5 s, pulse releases the non-exclusive groups
    "pause": (10, 3_000),
    "shutdown": (500, 5_000),
    "ping": (50, 6_000),
    "interface": (500, 12_000),  # possibly longer than the grace period
    "firewall": (500, 12_000),
    "replication": (500, 12_000),
}


class MajorityRunResult(Struct):
    """The result of a run with a `MajorityChecker`. `counts` has the coverage counters."""

    seed: int
    nodes: int
    violations: list[Violation]
    counts: Counter[str]

    @classmethod
    def from_world(cls, world: SimWorld, seed: int) -> MajorityRunResult:
        return cls(seed, len(world.machines), world.checker.violations, world.checker.counts)


def draw_majority_plan(seed: int, config: ClusterConfig, swarm: Swarm = FULL_MIX) -> RunPlan:
    """Draw boot times, clock errors, noise and up to nine faults for a cluster."""
    rng = RandomStream(seed, "trial")
    ppm = tuple(rng.uniform(-500, 500) for _ in config.nodes)
    offset_ns = tuple(rng.duration_ns(0, 3_600_000) for _ in config.nodes)
    noise = NetworkNoise()
    if rng.chance(0.4):
        noise = NetworkNoise(rng.uniform(0, 0.05), rng.uniform(0, 0.05), rng.uniform(0, 5))
    boot_times_ns = tuple(rng.duration_ns(0, 300 if rng.chance(0.8) else 5_000) for _ in config.nodes)
    specs: list[FaultSpec] = []
    for number in range(int(rng.uniform(0, 9))):
        fault_rng = RandomStream(seed, f"fault {number}")
        specs += draw_fault(fault_rng, config, swarm, 2 * SECOND + fault_rng.duration_ns(0, 12_000))
    switch_rng = RandomStream(seed, "switch")
    if switch_rng.chance(0.4):
        specs += _draw_switch_failure(switch_rng, config)
    return RunPlan(
        seed,
        config,
        ppm=ppm,
        offset_ns=offset_ns,
        noise=noise,
        boot_times_ns=boot_times_ns,
        faults=tuple(sorted(specs, key=lambda fault: fault.at_ns)),
    )


def draw_fault(rng: RandomStream, config: ClusterConfig, swarm: Swarm, at_ns: int = 0) -> list[FaultSpec]:
    """Draw one fault of a machine, a process or the network. A disk that is both slow and full takes two entries."""
    names = sorted(config.nodes)  # the simulator numbers the nodes in this order
    node = rng.choice(range(len(names)))
    has_drbd = any(group.drbd_resources for group in config.groups)
    weights = FAULT_WEIGHTS | _DRBD_FAULT_WEIGHTS if has_drbd else FAULT_WEIGHTS
    kind = rng.weighted_choice(list(swarm.select("common faults", weights).items()))
    fault = FaultSpec(at_ns, kind, node)
    match kind:
        case "cut-heartbeats":
            fault = replace(fault, detail=" ".join(_draw_paths(rng, names[node], names)))
        case "partition":
            fault = replace(fault, detail=" ".join(name for name in names if rng.chance(0.5)))
        case "ping":
            fault = replace(fault, detail="" if rng.chance(0.3) else "one")
        case "interface":
            fault = replace(fault, device=find_service_interface(config), detail="silent")
        case "disk":
            slow = replace(fault, detail="slow", amount=rng.duration_ns(20, 400) // MS)
            return [slow, replace(fault, detail="full")] if rng.chance(0.3) else [slow]
        case "slow-stop":
            stops_ms = (rng.duration_ns(500, 3_000) // MS for group in config.groups for _ in group.resources)
            fault = replace(fault, detail=" ".join(map(str, stops_ms)))
    if kind in _DURATIONS_MS:
        fault = replace(fault, duration_ns=rng.duration_ns(*_DURATIONS_MS[kind]))
    return [fault]


def _draw_paths(rng: RandomStream, node: str, names: list[str]) -> Iterator[str]:
    """Yield SOURCE>TARGET for the paths between a node and some of its peers, in one or both directions."""
    for peer in names:
        if peer != node and rng.chance(0.6):
            if rng.chance(0.7):
                yield f"{node}>{peer}"
            if rng.chance(0.7):
                yield f"{peer}>{node}"


def _draw_switch_failure(rng: RandomStream, config: ClusterConfig) -> Iterator[FaultSpec]:
    """Yield a failure of the switch, possibly for longer than the grace period. Its ports return one by one."""
    at_ns = rng.duration_ns(2_000, 14_000)
    outage_ns = rng.duration_ns(300, 7_000)
    device = find_service_interface(config)
    yield FaultSpec(at_ns, "switch", 0, device, outage_ns)
    for node in range(len(config.nodes)):
        yield FaultSpec(at_ns, "interface", node, device, outage_ns + rng.duration_ns(0, 1_000), detail="silent")


def run_majority_plan(plan: RunPlan, *, on_start: Callable[[SimWorld], None] | None = None) -> MajorityRunResult:
    """Execute a plan, then repair and verify the cluster. `on_start` is called with the world before the run begins."""
    checker = MajorityChecker()
    world = SimWorld(plan.config, checker, seed=plan.seed, ppm=plan.ppm, offset_ns=plan.offset_ns)
    world.noises[0] = replace(plan.noise)
    if not plan.config.trusts_arp:
        _answer_arp_from_table(world, RandomStream(plan.seed, "arp table"))
    checker.enable_strict_checks()
    if on_start is not None:
        on_start(world)
    for machine, boot_ns in zip(world.machines, plan.boot_times_ns, strict=True):
        world.schedule(boot_ns, machine.boot)
    for fault in plan.faults:
        world.schedule(fault.at_ns, partial(inject_if_applicable, world, fault))
    run_measured(world, FAULT_PHASE_NS)
    return repair_and_verify(world, checker, plan.seed, SETTLE_NS)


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
    repair_all(world, nodes)
    run_measured(world, settle_ns)
    for group in world.config.groups:
        if len(world.active_nodes(group.name)) != 1 and not world.has_split_brain(group.name):
            checker._record_violation(
                "L1",
                group.name,
                f"expected one owner after repair, found {world.active_nodes(group.name)}: {checker.describe_state()}",
            )
    return MajorityRunResult.from_world(world, seed)


def run_measured(world: SimWorld, duration_ns: int) -> None:
    """Advance the world by `duration_ns`, sampling the owners every `MEASURE_INTERVAL_S`."""
    end_ns = world.now + duration_ns
    while world.now < end_ns:
        world.run(MEASURE_INTERVAL_S)
        world.checker.observe()


def inject_random_fault(world: SimWorld, rng: RandomStream) -> None:
    for fault in draw_fault(rng, world.config, world.swarm):
        inject_if_applicable(world, fault)


def inject_if_applicable(world: SimWorld, fault: FaultSpec) -> None:
    if _is_applicable(fault.kind, world.machines[fault.node]):
        faults.inject(world, fault)


def _is_applicable(kind: str, machine: SimMachine) -> bool:
    """False if the fault's target is not running, since the fault's end would revive what something else stopped."""
    match kind:
        case "power":
            return machine.powered
        case "pause":  # it would stop the watchdog too
            return machine.powered and not machine.paused and not machine.world.config.watchdog
        case "freeze" | "kill-daemon":
            return machine.awake
        case "hang":
            return machine.awake and not machine.daemon_hung
        case "kill-pulse" | "shutdown":
            return machine.awake and machine.pulse is not None
    return True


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
