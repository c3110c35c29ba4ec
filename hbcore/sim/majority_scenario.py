"""Random plays of a cluster where a majority decides: three nodes to seven, and what breaks there.

Owns the faults of such a run, and its course: faults, then all is mended, then one owner is asked for. Invariant: a
seed gives one run, to the nanosecond. Must not know what is right (hbcore/sim/invariants/majority.py).
"""

from __future__ import annotations

import itertools
import sys
from collections import Counter
from collections.abc import Callable, Container
from functools import partial

from msgspec import Struct
from msgspec.structs import replace

from hbcore.model.config import (
    MANUAL_TAKEOVER,
    MS,
    RELATIONS,
    SECOND,
    Address,
    ClusterConfig,
    FenceDevice,
    GroupDef,
    LinkConfig,
    Media,
    Resource,
    Timing,
    Weight,
)
from hbcore.sim.cluster.daemon import Agent
from hbcore.sim.cluster.machine import Machine
from hbcore.sim.cluster.world import Happened, Noise, World
from hbcore.sim.invariants.checker import Broken, Overlap
from hbcore.sim.invariants.majority import Majority
from hbcore.sim.invariants.outages import Outage
from hbcore.sim.rng import Stream
from hbcore.sim.scenario import PING

FAULTS_NS, SETTLE_NS = 15 * SECOND, 8 * SECOND
LOOK_S = 0.01
DEVICE = "eth0"


class Played(Struct):
    """`happened` where it broke something: else nobody will read it. `rest_ns`: so long after all was mended each
    group had to run again.
    """

    seed: int
    nodes: int
    broken: list[Broken]
    counts: Counter[str]
    outages: list[Outage]
    happened: list[Happened]
    length_ns: int
    heal_ns: int
    rest_ns: int = SETTLE_NS
    overlaps: tuple[Overlap, ...] = ()


def cluster(nodes: int, groups: int = 1, witnesses: int = 0, heavy: int = 0) -> ClusterConfig:
    """The last `witnesses` nodes only vote; the last `heavy` groups must never run twice."""
    names = tuple(f"node{number}" for number in range(1, nodes + 1))
    runners, witness = names[: nodes - witnesses], names[nodes - witnesses :]
    made = []
    for number in range(groups):
        ip = f"192.168.100.{100 + number}"
        vip = Resource(ip, "address", ip, (), Address(ip, 24, DEVICE))
        prefer = runners[number % len(runners) :] + runners[: number % len(runners)]
        light = number < groups - heavy
        script, weight = ("httpd", Weight.LIGHT) if light else ("mysqld", Weight.HEAVY)
        made.append(GroupDef(f"{script}{number}", prefer, (vip, Resource(script, "script", script)), weight))
    link = LinkConfig(DEVICE, Media.MCAST, DEVICE, "225.100.0.1", 694)
    return ClusterConfig("sim", names, (link,), (), tuple(made), Timing(), True, witnesses=witness)


def controlled(config: ClusterConfig) -> ClusterConfig:
    """The same, and there is a ping node."""
    return replace(config, pings=(PING,))


def waiting(config: ClusterConfig, takeover_ns: int = MANUAL_TAKEOVER) -> ClusterConfig:
    """The same, and each group waits for its lost owner."""
    return replace(config, groups=tuple(replace(group, takeover_delay_ns=takeover_ns) for group in config.groups))


def watched(config: ClusterConfig) -> ClusterConfig:
    """The same, and each machine has a watchdog."""
    return replace(config, watchdog="/dev/watchdog")


def fenceable(config: ClusterConfig) -> ClusterConfig:
    """The same, and each node can be switched off."""
    return replace(config, fencing=tuple(FenceDevice(node, "fence_lab") for node in config.nodes))


def related(config: ClusterConfig, kind: str) -> ClusterConfig:
    """The same, and each group says this of the one before."""
    groups = [
        replace(group, **{kind: (before.name,)}) for before, group in itertools.pairwise(config.groups)
    ]  # fmt: skip
    return replace(config, groups=(config.groups[0], *groups))


def play(seed: int, watch: Callable[[World], None] | None = None) -> Played:
    """A run of a cluster that is drawn, too."""
    s = Stream(seed, "many")
    nodes = int(s.between(3, 8))
    groups = int(s.between(1, 4))
    config = cluster(nodes, groups, 1 if s.chance(0.3) else 0, 1 if s.chance(0.4) else 0)
    if Stream(seed, "takeover").chance(0.1):
        config = waiting(config)
    proof = Stream(seed, "proof")  # that a silent machine runs no heavy group any more
    if proof.chance(0.7):
        config = proof.pick([fenceable, watched])(config)
    if Stream(seed, "ping").chance(0.6):
        config = controlled(config)
    relations = Stream(seed, "relations")
    if relations.chance(0.3):
        config = related(config, relations.pick(list(RELATIONS)))
    return trial(config, seed, watch)


def trial(config: ClusterConfig, seed: int, watch: Callable[[World], None] | None = None) -> Played:
    """One run of this cluster: who boots when, clocks that drift, up to eight faults, then all mended."""
    pace = max(1.0, config.timing.deadtime_ns / Timing().deadtime_ns)
    s = Stream(seed, "trial", pace)
    judge = Majority()
    ppm = tuple(s.between(-500, 500) for _ in config.nodes)
    world = World(config, judge, seed=seed, ppm=ppm, offset_ns=tuple(s.ns(0, 3_600_000) for _ in config.nodes))
    if s.chance(0.4):
        world.noises[0] = Noise(s.between(0, 0.05), s.between(0, 0.05), s.between(0, 5))
    if watch is not None:
        watch(world)
    for machine in world.machines:
        world.later(s.ns(0, 300 if s.chance(0.8) else 5_000), machine.boot)
    for number in range(int(s.between(0, 9))):
        own = Stream(seed, f"fault {number}", pace)
        world.later(int(2 * SECOND * pace) + own.ns(0, 12_000), partial(strike, world, own))
    on(world, int(FAULTS_NS * pace))
    return mended(world, judge, seed, int(SETTLE_NS * pace))


def mended(world: World, judge: Majority, seed: int, rest_ns: int, nodes: Container[str] | None = None) -> Played:
    """All is mended, and `rest_ns` later each group has one owner again. `nodes`: those that are to run, None: all."""
    heal_ns = world.now - world.begun
    judge.outages.before_healing(world)
    heal(world, nodes)
    on(world, rest_ns)
    for group in world.config.groups:
        if len(world.owners(group.name)) != 1:
            judge._break("L1", group.name, f"owners {world.owners(group.name)} after all was mended: {judge.why()}")
    happened = world.happened if judge.broken else []
    return Played(
        seed, len(world.machines), judge.broken, judge.counts, judge.outages.found, happened, world.now - world.begun,
        heal_ns, rest_ns,
    )  # fmt: skip


def on(world: World, for_ns: int) -> None:
    end = world.now + for_ns
    while world.now < end:
        world.run(LOOK_S)
        world.judge.measure()


def strike(world: World, s: Stream) -> None:
    machine = s.pick(world.machines)
    kind = s.weighted(list(FAULTS.items()))
    world.judge.count(f"fault {kind.__name__[1:]}")
    kind(world, machine, s)


def _power(world: World, machine: Machine, s: Stream) -> None:
    if machine.powered:
        machine.power_off()
        world.later(s.ns(50, 6_000), lambda: None if machine.powered else machine.boot())


def _cut(world: World, machine: Machine, s: Stream) -> None:
    """Some ways between it and others, in one direction or both."""
    cut = world.network.beats_cut
    ways = set[tuple[str, int, int]]()
    for other in machine.others:
        if s.chance(0.6):
            ways |= _ways(world, machine, other) if s.chance(0.7) else set()
            ways |= _ways(world, other, machine) if s.chance(0.7) else set()
    cut |= ways
    world.later(s.ns(50, 6_000), lambda: cut.difference_update(ways))


def _ways(world: World, source: Machine, target: Machine) -> set[tuple[str, int, int]]:
    return {(device, source.number, target.number) for device in world.network.links}


def _part(world: World, machine: Machine, s: Stream) -> None:
    """The cluster falls into two parts."""
    cut = world.network.beats_cut
    side = {m.number for m in world.machines if s.chance(0.5)}
    ways = {
        way for a in world.machines for b in a.others if (a.number in side) != (b.number in side)
        for way in _ways(world, a, b)
    }  # fmt: skip
    cut |= ways
    world.later(s.ns(50, 6_000), lambda: cut.difference_update(ways))


def _ping(world: World, machine: Machine, s: Stream) -> None:
    """The ping node answers this machine no more, or nobody."""
    cut = set(range(len(world.machines))) if s.chance(0.3) else {machine.number}
    world.network.pings_cut |= cut
    world.later(s.ns(50, 6_000), lambda: world.network.pings_cut.difference_update(cut))


def _freeze(world: World, machine: Machine, s: Stream) -> None:
    if machine.awake:
        machine.freeze()
        world.later(s.ns(10, 4_000), lambda: machine.thaw() if machine.frozen else None)


def _pause(world: World, machine: Machine, s: Stream) -> None:
    if machine.powered and not machine.paused and not world.config.watchdog:  # which stands still, too
        machine.pause()
        world.later(s.ns(10, 3_000), lambda: machine.resume() if machine.paused else None)


def _hang(world: World, machine: Machine, s: Stream) -> None:
    """The daemon alone; after 5 s pulse gives its light groups away."""
    if machine.awake and not machine.hung:
        machine.hang()
        world.later(s.ns(500, 8_000), lambda: machine.unhang() if machine.hung else None)


def _daemon(world: World, machine: Machine, s: Stream) -> None:
    if machine.awake:
        machine.kill_daemon()


def _pulse(world: World, machine: Machine, s: Stream) -> None:
    if machine.awake and machine.pulse is not None:
        machine.kill_pulse()


def _leave(world: World, machine: Machine, s: Stream) -> None:
    """hbcored is stopped, and started again later."""
    if machine.awake and machine.pulse is not None:
        machine.leave()
        world.later(s.ns(500, 5_000), lambda: _start(machine))


def _start(machine: Machine) -> None:
    if machine.awake and machine.pulse is None and not machine.returning:
        machine.start_ours()


def _unplug(world: World, machine: Machine, s: Stream) -> None:
    """The machine's switch port fails, possibly for longer than the grace period."""
    port = machine.number, world.network.service
    world.network.cards[port] = "silent"
    world.later(s.ns(500, 12_000), partial(_plug, world, port))


def _plug(world: World, port: tuple[int, str]) -> None:
    world.network.cards.pop(port, None)


def _firewall(world: World, machine: Machine, s: Stream) -> None:
    """The machine sends, but drops all IP input."""
    world.network.firewalled.add(machine.number)
    world.later(s.ns(500, 12_000), lambda: world.network.firewalled.discard(machine.number))


def _disk(world: World, machine: Machine, s: Stream) -> None:
    """The state disk becomes slow or refuses writes."""
    machine.disk_ns, machine.disk_full = s.ns(20, 400), s.chance(0.3)


def _slow_stop(world: World, machine: Machine, s: Stream) -> None:
    """Services take seconds to stop."""
    for group in world.config.groups:
        for resource in group.resources:
            machine.agents[group.name, resource.name] = Agent(stop_ns=s.ns(500, 3_000))


FAULTS: dict[Callable[[World, Machine, Stream], None], float] = {
    _power: 3.0, _cut: 3.0, _part: 1.5, _freeze: 2.0, _hang: 1.0, _pause: 0.5, _daemon: 1.0, _pulse: 1.0, _leave: 1.0,
    _ping: 1.5, _unplug: 2.0, _firewall: 1.5, _disk: 1.0, _slow_stop: 1.0,
}  # fmt: skip


def heal(world: World, nodes: Container[str] | None = None) -> None:
    """All is mended. `nodes`: those that are to run, None: all."""
    world.network.heal()
    world.noises[0] = Noise()
    for machine in world.machines:
        if nodes is not None and machine.name not in nodes:
            continue
        machine.disk_ns, machine.disk_full = MS, False
        machine.agents.clear()
        if machine.paused:
            machine.resume()
        if machine.frozen:
            machine.thaw()
        if machine.hung:
            machine.unhang()
        if not machine.powered:
            machine.boot()
        elif machine.pulse is None and not machine.returning:
            machine.start_ours()


def tell(play: Callable[[int, Callable[[World], None]], Played]) -> None:
    """The run that the command line names: what happened, and what broke."""
    worlds: list[World] = []
    played = play(int(sys.argv[1]), worlds.append)
    for one in worlds[0].happened:
        print(f"{(one.at_ns - worlds[0].begun) / SECOND:8.4f} {one.who:6} {one.code} {dict(one.args)}")
    broken = [f"{(b.at_ns - worlds[0].begun) / SECOND:.4f} {b.invariant} {b.group}: {b.text}" for b in played.broken]
    print(played.nodes, "nodes:", *(broken or ["nothing broke"]), sep="\n")


if __name__ == "__main__":
    tell(play)
