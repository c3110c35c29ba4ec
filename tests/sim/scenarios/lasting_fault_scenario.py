"""Random runs in which one server has a fault that nobody repairs, and the others must serve in its place.

The other scenarios require a recovery only after every fault has been repaired, so they miss a failover that never
happens. Here, one server lacks an agent, sends only ARP, or cannot stop the database. Up to three short faults hit the
nodes at about the same time. The clusters have fence devices or, with three nodes, only watchdogs.

`python -m tests.sim.scenarios.lasting_fault_scenario SEED` prints one run.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from msgspec.structs import replace

from hbcore.model.config import SECOND, ClusterConfig, GroupDef, Resource, ResourcePolicy
from hbcore.model.timing import PROFILES
from tests.sim.scenarios.printing import fault_kind, print_run
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster, with_fence_devices, with_ping_node, with_watchdog
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.majority_scenario import MajorityRunResult, inject_if_applicable, repair_and_verify
from tests.support.sim.rng import RandomStream

TOPOLOGIES = ((2, 0), (3, 1), (3, 0))  # (nodes, witnesses)
SERVICES = ("disk", "mysqld")
POLICY = ResourcePolicy(monitor_ns=3 * SECOND, stop_ns=2 * SECOND, status_ns=3 * SECOND, settle_ns=2 * SECOND)
SHORT_FAULTS = ("power", "kill-daemon", "kill-pulse", "shutdown", "freeze", "hang", "firewall", "service")
BOOT_S = 6
FAULT_PHASE_S = 20
# It covers the wait for an agent's update, and that for a fence whose result was lost (safety.md 12, rule 6).
FAILOVER_LIMIT_S = 360
STABLE_S = 10
SETTLE_NS = 15 * SECOND


def _draw_config(rng: RandomStream) -> ClusterConfig:
    """Draw a cluster with a web server, a database, or both. The database's address is its first or last resource."""
    nodes, witnesses = rng.choice(TOPOLOGIES)
    config = with_ping_node(build_cluster(nodes, groups=2, witnesses=witnesses, exclusive_groups=1))
    web, database = config.groups
    resources = [Resource(name, "script", name, policy=POLICY) for name in SERVICES]
    resources.insert(rng.choice((0, len(resources))), database.resources[0])
    database = replace(database, resources=tuple(resources), prefer=rng.choice((web.prefer, database.prefer)))
    groups = rng.choice([(database,), (web, database), (web, database), (web,)])
    config = replace(config, groups=groups, timing=PROFILES["vm"], auto_failback=rng.chance(0.5))
    return with_watchdog(config) if nodes > 2 and rng.chance(0.5) else with_fence_devices(config)


# -- Lasting faults. Each returns the groups that the machine can no longer be relied on to run. -----------------------


def _missing_agent(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    database = machine.config.groups[-1]
    for name in rng.choice([SERVICES[:1], SERVICES[1:], SERVICES]):
        machine.agents[database.name, name] = AgentBehavior(is_missing=True)
    if machine.daemon is not None:
        machine.daemon.inspect_host()
    return [database]


def _dropped_output(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    machine.world.network.output_dropped.add(machine.index)
    return machine.config.groups


def _unstoppable_database(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    """Make a stop fail or hang, and keep the node in standby."""
    database = machine.config.groups[-1]
    stop = frozenset({"stop"})
    agent = rng.choice([AgentBehavior(failing=stop), AgentBehavior(hanging=stop)])
    machine.agents[database.name, rng.choice(SERVICES)] = replace(agent, closes_first=rng.chance(0.5))

    def request_standby() -> None:
        for console in machine.world.machines:
            console.run_command("standby", machine.name)
        machine.world.schedule(5 * SECOND, request_standby)

    request_standby()
    return machine.config.groups


def run_seed(seed: int, on_start: Callable[[SimWorld], None] | None = None) -> MajorityRunResult:
    """Inject the faults, require a failover without any repair, and then check that the repair does no harm."""
    rng = RandomStream(seed, "lasting fault")
    config = _draw_config(rng)
    checker = MajorityChecker()
    world = SimWorld(config, checker, seed=seed)
    if on_start is not None:
        on_start(world)
    for machine in world.machines:
        machine.boot()
    world.run(rng.choice((rng.uniform(0, 1), BOOT_S, BOOT_S)))
    victim = rng.choice(world.machines[:2])
    inject: Callable[[SimMachine, RandomStream], Sequence[GroupDef]] = _dropped_output
    if config.groups[-1].exclusive:
        inject = rng.choice([_missing_agent, _missing_agent, _dropped_output, _unstoppable_database])
    checker.count(f"fault {fault_kind(inject)}")
    world.log_event(victim.name, fault_kind(inject))
    displaced = inject(victim, rng)
    for _ in range(rng.choice(range(4))):
        node = rng.choice([victim, *world.machines]).index
        fault = FaultSpec(0, rng.choice(SHORT_FAULTS), node, duration_ns=rng.duration_ns(200, 7_000))
        world.schedule(rng.duration_ns(0, 12_000), partial(inject_if_applicable, world, fault))
    world.run(FAULT_PHASE_S)
    if _needs_confirmation(victim):
        victim.power_off()
        world.run(config.timing.initdead_ns / SECOND)
        victim.peers[0].run_command("fence", victim.name)
    if not _await_failover(victim, displaced):
        checker.fail_convergence()
    victim.agents.clear()
    if victim.daemon is not None:
        victim.daemon.inspect_host()
    return repair_and_verify(world, checker, seed, SETTLE_NS)


def _needs_confirmation(victim: SimMachine) -> bool:
    """True if the node is silent, and a peer has not heard it since its own start.

    That peer cannot know whether the node's watchdog is armed, and in a pair it may not fence it (safety.md 11).
    """
    config = victim.config
    if victim.index not in victim.world.network.output_dropped or not config.groups[-1].exclusive:
        return False
    engines = (peer.engine for peer in victim.peers)
    was_heard = all(engine is not None and engine.state.peers[victim.name].heard_ns for engine in engines)
    return not was_heard and (len(config.nodes) == 2 or not config.fencing)


def _await_failover(victim: SimMachine, displaced: Sequence[GroupDef]) -> bool:
    """True if all groups come to be served for `STABLE_S`, the `displaced` ones by another node than `victim`."""
    world = victim.world
    stable_s = 0
    for _ in range(FAILOVER_LIMIT_S):
        world.run(1)
        is_served = all(
            any(_is_serving(machine, group) for machine in (victim.peers if group in displaced else world.machines))
            for group in world.config.groups
        )
        stable_s = stable_s + 1 if is_served else 0
        if stable_s == STABLE_S:
            return True
    return False


def _is_serving(machine: SimMachine, group: GroupDef) -> bool:
    kernel = machine.kernel
    services = {(group.name, resource.name) for resource in group.resources if resource.address is None}
    return services <= kernel.services and kernel.is_answering(group.name, group.addresses[0].ip, machine.now)


if __name__ == "__main__":
    print_run(run_seed)
