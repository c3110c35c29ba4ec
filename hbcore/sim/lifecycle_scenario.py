"""Random runs in which a database is edited, moved and found running while nodes, disks and links fail.

The clusters have two nodes, two and a witness, three or five, and every node has a fence device, so no protection gap
excuses an overlap. Exclusion is judged per resource, whichever group the database belongs to. After all faults have
been repaired, the running services must match the final configuration.

`python -m hbcore.sim.lifecycle_scenario SEED` prints one run.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.model.config import SECOND, Address, ClusterConfig, GroupDef, Resource
from hbcore.model.heartbeat import GroupRunState
from hbcore.sim import majority_scenario
from hbcore.sim.cluster.daemon import Agent
from hbcore.sim.cluster.machine import Machine
from hbcore.sim.cluster.world import World
from hbcore.sim.invariants.majority import Majority
from hbcore.sim.majority_scenario import DEVICE, Played, cluster, controlled, fenceable, heal, tell
from hbcore.sim.rng import Stream
from hbcore.sim.run import boot

TOPOLOGIES = {(2, 0): 5.0, (3, 1): 3.5, (3, 0): 3.5, (5, 0): 1.0}  # (nodes, witnesses): weight
DATABASE, PROXY = ("first", "mysqld"), ("first", "proxy")  # keys in `Kernel.services`
# Each layout maps group names to services. An edit switches between them, which splits, merges or renames groups.
LAYOUTS: tuple[dict[str, tuple[str, ...]], ...] = (
    {"first": ("mysqld", "proxy")},
    {"first": ("proxy",), "second": ("mysqld",)},
    {"renamed": ("mysqld", "proxy")},
    {"first": ("proxy",)},
)
GROUPS = ("first", "second", "renamed")
FAULTS_MS, SETTLE_S, RELOAD_INTERVAL_NS = 25_000, 40, SECOND // 2


class ResourceJudge(Majority):
    """Checks that the database never runs on two machines. The proxy may start at boot, so it is not judged."""

    def answers(self, machine: Machine, group: str) -> None:
        hosts = [other.name for other in self.world.machines if DATABASE in other.kernel.services]
        if len(hosts) > 1:
            self._break("S1", "mysqld", f"{', '.join(hosts)} run the database")


class Scenario:
    """One cluster, and the configuration that its administrator is rolling out."""

    def __init__(self, seed: int) -> None:
        s = Stream(seed, "lifecycle")
        nodes, witnesses = s.weighted(list(TOPOLOGIES.items()))
        self._base = replace(fenceable(controlled(cluster(nodes, witnesses=witnesses))), auto_failback=s.chance(0.5))
        self.wanted = self.configure(LAYOUTS[0])
        all_groups = self.configure(dict.fromkeys(GROUPS, ()))
        self.world = World(all_groups, ResourceJudge(), seed=seed, configs=(self.wanted,) * nodes)
        self.world.shared_services = {"mysqld": DATABASE, "proxy": PROXY}
        self.servers = [machine for machine in self.world.machines if machine.name not in self._base.witnesses]

    def configure(self, layout: dict[str, tuple[str, ...]]) -> ClusterConfig:
        servers, groups = self._base.resource_nodes, []
        for name, services in layout.items():
            index = GROUPS.index(name)
            ip, first = f"192.168.100.{100 + index}", min(index, 1)
            address = Resource(ip, "address", ip, (), Address(ip, 24, DEVICE))
            scripts = (Resource(service, "script", service) for service in services)
            groups.append(GroupDef(name, servers[first:] + servers[:first], (address, *scripts)))
        return replace(self._base, groups=tuple(groups))

    def roll_out(self, machine: Machine) -> None:
        """Reload the machine until it has the wanted configuration. As in hbcored, a running group cannot vanish."""
        self.world.later(RELOAD_INTERVAL_NS + machine.number, partial(self.roll_out, machine))
        if machine.config is self.wanted or machine.engine is None:
            return
        names = {group.name for group in self.wanted.groups}
        if all(group.lifecycle.stopped for name, group in machine.engine.state.groups.items() if name not in names):
            machine.succeed(self.wanted)

    def order(self, machine: Machine, verb: str, node: str = "") -> None:
        for group in machine.config.groups:
            machine.order(verb, node, group.name)

    def is_serving(self) -> bool:
        """True if every node has the wanted configuration, and exactly its services run, once each."""
        wanted = sorted(r.name for group in self.wanted.groups for r in group.resources if r.address is None)
        running = sorted(name for machine in self.world.machines for _, name in machine.kernel.services)
        return running == wanted and all(machine.config is self.wanted for machine in self.world.machines)


# -- Faults ------------------------------------------------------------------------------------------------------------


def _common(scenario: Scenario, s: Stream) -> None:
    """A fault of a host, a process or the network."""
    majority_scenario.strike(scenario.world, s)


def _edit(scenario: Scenario, s: Stream) -> None:
    scenario.wanted = scenario.configure(s.pick(list(LAYOUTS)))


def _command(scenario: Scenario, s: Stream) -> None:
    machine, target = s.pick(scenario.world.machines), s.pick(scenario.servers).name
    if s.chance(0.5):
        scenario.order(machine, "group-move", target)
    else:
        scenario.order(machine, "group-stop")
        scenario.world.later(s.ns(200, 4_000), partial(scenario.order, machine, "group-start"))


def _autostart(scenario: Scenario, s: Stream) -> None:
    """The owner crashes, and its init system starts the proxy at boot, possibly behind a partition."""
    world = scenario.world
    machine = next((m for m in scenario.servers if DATABASE in m.kernel.services), s.pick(scenario.servers))
    machine.power_off()
    if s.chance(0.5):
        world.network.firewalled.add(machine.number)

    def boot() -> None:
        if not machine.powered:
            machine.boot()
            machine.kernel.services.add(PROXY)

    world.later(s.ns(1_000, 9_000), boot)


def _rollback(scenario: Scenario, s: Stream) -> None:
    """A machine is later restored from a disk snapshot that is taken now."""
    machine = s.pick(scenario.world.machines)
    snapshot = machine.kernel.stored

    def restore() -> None:
        machine.power_off()
        machine.kernel.stored = snapshot
        machine.boot()

    scenario.world.later(s.ns(1_000, 8_000), restore)


def _restore_memory(scenario: Scenario, s: Stream) -> None:
    """A virtual machine is later reverted to a snapshot with memory that is taken now.

    Two cases are left out, because no protocol survives them (docs/guide/quorum.md): reviving a database that has been
    stopped since, and erasing the machine's vote for a new owner that it cannot hear.
    """
    machine = s.pick(scenario.world.machines)
    snapshot = machine.take_snapshot()
    if snapshot is None:
        return
    world = scenario.world
    owned = {other: _owned_groups(other) for other in world.machines}

    def is_heard(other: Machine) -> bool:
        return other.awake and other.pulse is not None and world.network.heard(other.number, machine.number)

    def restore() -> None:
        changed = [other for other in world.machines if _owned_groups(other) != owned[other]]
        if owned[machine] and machine in changed:
            return
        if all(is_heard(other) for other in changed if other is not machine and _may_own(other)):
            world.judge.count("restored with memory")
            machine.restore_snapshot(snapshot)

    world.later(s.ns(200, 10_000), restore)


def _may_own(machine: Machine) -> bool:
    return bool(_owned_groups(machine)) or DATABASE in machine.kernel.services


def _owned_groups(machine: Machine) -> list[tuple[str, int, GroupPhase]]:
    groups = machine.engine.state.groups.values() if machine.engine is not None else ()
    return [(g.name, g.ownership.epoch, g.phase) for g in groups if g.is_owner or g.phase is not GroupPhase.IDLE]


def _force_quorum(scenario: Scenario, s: Stream) -> None:
    """One server loses all others, which are off or still running. Its operator forces quorum and fences them."""
    world, survivor = scenario.world, s.pick(scenario.servers)
    if s.chance(0.5):
        world.network.cards[survivor.number, DEVICE] = "silent"
    else:
        for other in survivor.others:
            other.power_off()
            world.later(s.ns(2_000, 20_000), partial(boot, world, other.number))

    def fence(node: str) -> None:
        survivor.order("fence", node, device=True)

    def force() -> None:
        if survivor.order("force-quorum"):
            return
        world.judge.count("quorum forced")
        for other in survivor.others:
            world.later(s.ns(100, 2_000), partial(fence, other.name))

    world.later(s.ns(600, 4_000), force)


def _failing_stop(scenario: Scenario, s: Stream) -> None:
    machine = s.pick(scenario.servers)
    machine.agents |= {(group, "mysqld"): Agent(fails=frozenset({"stop"})) for group in GROUPS}


FAULTS: dict[Callable[[Scenario, Stream], None], float] = {
    _common: 6.0, _edit: 3.0, _command: 3.0, _autostart: 1.5, _rollback: 1.0, _failing_stop: 1.0,
    _restore_memory: 1.5, _force_quorum: 1.0,
}  # fmt: skip


def play(seed: int, watch: Callable[[World], None] | None = None) -> Played:
    """Boot a cluster, inject up to eight faults, repair everything, and wait for the services."""
    scenario, s = Scenario(seed), Stream(seed, "course")
    world = scenario.world
    if watch is not None:
        watch(world)
    for machine in world.machines:
        stop_ns = s.ns(20, 2_000)
        machine.agents |= {(group, "mysqld"): Agent(stop_ns=stop_ns) for group in GROUPS}
        machine.boot()
        scenario.roll_out(machine)
    if s.chance(0.3):  # the database was started by hand, before the cluster
        s.pick(scenario.servers).kernel.services.add(DATABASE)
    for number in range(int(s.between(1, 9))):
        own = Stream(seed, f"fault {number}")
        fault = own.weighted(list(FAULTS.items()))
        world.judge.count(f"fault {fault.__name__[1:]}")
        world.later(2 * SECOND + own.ns(0, FAULTS_MS - 11_000), partial(fault, scenario, own))
    world.run(FAULTS_MS / 1000)
    heal_ns = world.now - world.begun
    if not _settle(scenario):
        world.judge.late()
    happened = world.happened if world.judge.broken else []
    length_ns = world.now - world.begun
    return Played(
        seed, len(world.machines), world.judge.broken, world.judge.counts, [], happened, length_ns, heal_ns,
        SETTLE_S * SECOND,
    )  # fmt: skip


def _settle(scenario: Scenario) -> bool:
    """Repair everything, and do what the status asks of an operator. Return whether the cluster then serves.

    An edit takes effect when its group has stopped, and a failed stop must be cleared. Nothing else may need a command.
    The time limit does not run while the result of a fence is open: if the fencer has restarted, its target starts
    nothing for the device's timeout (safety.md 12, rule 6).
    """
    world, waited_s = scenario.world, 0
    fence_timeout_s = max(device.timeout_ns for device in scenario.wanted.fencing) // SECOND
    for second in range(SETTLE_S + fence_timeout_s):
        if waited_s >= SETTLE_S:
            break
        waited_s += not any(m.engine and m.engine.state.is_being_fenced(m.name) for m in world.machines)
        heal(world)
        world.run(1)
        if scenario.is_serving():
            world.run(3)
            if scenario.is_serving():
                return True
        for machine in world.machines:
            groups = machine.engine.state.groups.values() if machine.engine is not None else ()
            outdated = machine.config is not scenario.wanted
            for group in groups:
                if group.lifecycle.run_state is GroupRunState.BLOCKED:
                    machine.order("group-clear", "", group.name)
                elif second % 5 == 4 and (outdated or not group.is_current) and not group.lifecycle.stopped:
                    machine.order("group-stop", "", group.name)
                elif second % 5 == 3:
                    machine.order("group-start", "", group.name)
    return False


if __name__ == "__main__":
    tell(play)
