"""A two-node simulation without random faults, for tests that script each step and inspect the engines.

These helpers add no behavior to the simulator and the engine. The guard is disabled, so that tests see what the
decision table achieves on its own. Nodes are numbered 0 and 1.
"""

from __future__ import annotations

from collections.abc import Callable

from hbcore.engine.engine import Engine
from hbcore.engine.groups.group import Group
from hbcore.engine.pulse.core import PulseCore
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import (
    MS,
    SECOND,
    Address,
    ClusterConfig,
    GroupDef,
    LinkConfig,
    Media,
    Resource,
    Timing,
)
from hbcore.model.effects import LogEvent, StoredState
from hbcore.model.events import Actor, CommandReceived, Event
from tests.support.engine.log_events import assert_valid_event
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.invariants.checker import InvariantChecker

NAMES = ("node1", "node2")
VIP = "192.168.100.100"
PING = "192.168.100.254"


def two_node_config(
    exclusive: bool = False, *, pings: tuple[str, ...] = (PING,), failback: bool = True, no_address: bool = False
) -> ClusterConfig:
    """Return the tutorial's cluster: one group, `web`, with an address (unless `no_address`) and httpd."""
    vip = Resource(VIP, "address", VIP, (), Address(VIP, 24, "eth0"))
    web = Resource("httpd", "script", "httpd")
    group = GroupDef("web", NAMES, (web,) if no_address else (vip, web), exclusive)
    link = LinkConfig("eth0", Media.MCAST, "eth0", "225.100.0.1", 694)
    return ClusterConfig("test", NAMES, (link,), pings, (group,), Timing(), failback)


class LoggingChecker(InvariantChecker):
    """An invariant checker that also validates and collects each node's log events."""

    def on_log_event(self, machine: SimMachine, event: LogEvent) -> None:
        super().on_log_event(machine, event)
        assert_valid_event(event, machine.name, machine.config)
        self.log_events.setdefault(machine.index, []).append(event)

    def __init__(self) -> None:
        super().__init__(check_accuracy=False)
        self.log_events: dict[int, list[LogEvent]] = {}


class RunningResources:
    """A live view of the addresses and scripts that are active on a machine, by name."""

    def __init__(self, machine: SimMachine) -> None:
        self._machine = machine

    def names(self) -> set[str]:
        kernel = self._machine.kernel
        return kernel.addresses | {service for _, service in kernel.services}

    def __contains__(self, name: str) -> bool:
        return name in self.names()

    def __bool__(self) -> bool:
        return bool(self.names())

    def discard(self, name: str) -> None:
        kernel = self._machine.kernel
        kernel.addresses.discard(name)
        kernel.services = {(g, s) for g, s in kernel.services if s != name}


class NodeHandle:
    """A test's view of one simulated node.

    Attributes:
        fails: The operations that fail, such as "start httpd" or "status httpd".
        hangs: The operations that run into their timeout, in the same form.
        start_ns: How long a script takes to start.
        stop_ns: How long a script takes to stop.
    """

    def __init__(self, sim: TwoNodeSim, number: int) -> None:
        self.machine = sim.world.machines[number]
        self.number, self.name = number, NAMES[number]
        self.running = RunningResources(self.machine)
        self.fails: set[str] = set()
        self.hangs: set[str] = set()
        self.start_ns = self.stop_ns = 20 * MS
        self.status_ns = MS
        self._sim = sim

    @property
    def pulse(self) -> PulseCore | None:
        return self.machine.pulse_core

    @property
    def engine(self) -> Engine | None:
        return self.machine.engine

    @property
    def log_events(self) -> list[LogEvent]:
        return self._sim.checker.log_events.setdefault(self.number, [])

    @property
    def left(self) -> bool | None:
        return self.machine.clean_exit

    @property
    def disk(self) -> StoredState:
        return self.machine.kernel.stored

    @disk.setter
    def disk(self, stored: StoredState) -> None:
        self.machine.kernel.stored = stored

    @property
    def disk_ns(self) -> int:
        return self.machine.disk_latency_ns

    @disk_ns.setter
    def disk_ns(self, value: int) -> None:
        self.machine.disk_latency_ns = value

    def codes(self) -> list[str]:
        return [n.code for n in self.log_events]

    def apply_settings(self) -> None:
        """Copy the current script behavior to the simulated machine."""
        for group in self.machine.config.groups:
            for resource in group.resources:
                fails, hangs = (
                    frozenset(text.split()[0] for text in texts if text.split()[1] == resource.name)
                    for texts in (self.fails, self.hangs)
                )
                self.machine.agents[group.name, resource.name] = AgentBehavior(
                    self.start_ns, self.stop_ns, fails, hangs, status_ns=self.status_ns
                )


class TwoNodeSim:
    """A simulated two-node cluster whose nodes are powered off until they are booted.

    Attributes:
        configs: The configuration that each node loads at its next boot.
        ping_reachable: Whether each node can reach the ping node.
        lan_up: ARP packets pass between the nodes.
        foreign_host: A host outside the cluster has the service address.
        neighbors: Other hosts on the LAN reply to probes.
        owner_history: (time in nanoseconds, nodes with the service address) for each change.
    """

    def __init__(self, configuration: ClusterConfig | None = None) -> None:
        self.config = configuration or two_node_config()
        self.configs = [self.config, self.config]
        self.checker = LoggingChecker()
        self.world = SimWorld(self.config, self.checker)
        for machine in self.world.machines:
            machine.kernel.supports_guard = False
        self.nodes = [NodeHandle(self, number) for number in (0, 1)]
        self.ping_reachable = {0: True, 1: True}
        self.lan_up, self.foreign_host, self.neighbors = True, False, False
        self.owner_history: list[tuple[int, tuple[int, ...]]] = []

    @property
    def now(self) -> int:
        return self.world.now

    # -- Nodes and network ---------------------------------------------------------------------------------------------

    def boot(self, number: int, *, running: set[str] | None = None) -> None:
        """Boot a node on which the first group's scripts named in `running` are already active."""
        machine = self.world.machines[number]
        machine.config = self.configs[number]
        group = self.config.groups[0].name
        machine.kernel.services = {(group, name) for name in running or ()}
        machine.boot()

    def lose_daemon(self, number: int) -> None:
        """Kill the node's daemon without restarting it."""
        self.world.machines[number].drop_daemon()

    def restart_daemon(self, number: int) -> None:
        self.world.machines[number].start_daemon(resumed=True)

    def power_off(self, number: int) -> None:
        self.world.machines[number].power_off()

    def freeze(self, number: int) -> None:
        """Suspend the node's hbcore processes. Its kernel keeps running."""
        self.world.machines[number].freeze()

    def thaw(self, number: int) -> None:
        self.world.machines[number].thaw()

    def cut(self, *directions: tuple[int, int]) -> None:
        """Drop heartbeats in these (source, target) directions; by default, in both."""
        for source, target in directions or ((0, 1), (1, 0)):
            self.world.network.heartbeats_cut.add(("eth0", source, target))

    def heal(self) -> None:
        self.world.network.heal()
        self.ping_reachable = {0: True, 1: True}
        self.lan_up = True

    # -- Commands and events -------------------------------------------------------------------------------------------

    def command(self, number: int, verb: str, node: str = "", group: str = "", scope: str = "all") -> CommandPlan:
        """Plan an operator command on a node, submit it unless it is refused, and return the plan."""
        self._apply_settings()
        machine = self.world.machines[number]
        assert machine.engine is not None
        plan = machine.engine.plan(machine.now, Command(CommandVerb(verb), node, group, scope))
        if not plan.refused:
            machine.send_event(CommandReceived(self.now, plan, Actor(0, name="root")))
        return plan

    def shut_down(self, number: int) -> None:
        self.world.machines[number].request_shutdown()

    def step(self, number: int, event: Event) -> None:
        self.world.machines[number].send_event(event)

    # -- Time ----------------------------------------------------------------------------------------------------------

    def _apply_settings(self) -> None:
        """Copy the attributes that tests set to the simulator."""
        network = self.world.network
        network.pings_cut = {number for number, reachable in self.ping_reachable.items() if not reachable}
        network.lan_cut = not self.lan_up
        network.foreign_ip = VIP if self.foreign_host else ""
        network.has_neighbors = self.neighbors
        for node in self.nodes:
            node.apply_settings()

    def run(self, seconds: float) -> None:
        self._apply_settings()
        end = self.now + int(seconds * SECOND)
        while self.world.advance(end):
            self._record_owners()

    def until(self, condition: Callable[[], bool], seconds: float = 30) -> float:
        """Run until `condition()` is true and return the elapsed seconds. Fail after `seconds`."""
        self._apply_settings()
        started_ns, end = self.now, self.now + int(seconds * SECOND)
        while not condition():
            assert self.world.advance(end), f"not within {seconds} s: {self.vip_owners()}"
            self._record_owners()
        return (self.now - started_ns) / SECOND

    def _record_owners(self) -> None:
        """Append the owners of the service address to `owner_history` if they have changed."""
        owners = self.vip_owners()
        if owners != (self.owner_history[-1][1] if self.owner_history else ()):
            self.owner_history.append((self.now, owners))

    def vip_owners(self) -> tuple[int, ...]:
        """Return the nodes that have the service address now."""
        return tuple(m.index for m in self.world.machines if m.powered and VIP in m.kernel.addresses)

    def had_two_owners(self) -> bool:
        """True if both nodes ever had the service address at the same time."""
        return any(len(owners) > 1 for _, owners in self.owner_history)

    def longest_outage_s(self, since_ns: int) -> float:
        """Return the longest time since `since_ns` in which no node had the service address."""
        longest_ns, down_since_ns = 0, None
        for at_ns, owners in [*self.owner_history, (self.now, ())]:
            if down_since_ns is not None:
                longest_ns = max(longest_ns, at_ns - max(down_since_ns, since_ns))
            down_since_ns = at_ns if not owners else None
        return longest_ns / SECOND


def boot_both(sim: TwoNodeSim | None = None) -> TwoNodeSim:
    """Boot both nodes, and return the simulation once the service has settled on node1."""
    if sim is None:
        return _boot_default_pair()
    sim.boot(0)
    sim.boot(1)
    sim.until(lambda: sim.vip_owners() == (0,), 5)
    sim.run(2)
    return sim


@cached_state
def _boot_default_pair() -> TwoNodeSim:
    return boot_both(TwoNodeSim())


def web_group(sim: TwoNodeSim, number: int) -> Group:
    engine = sim.nodes[number].engine
    assert engine is not None
    return engine.state.groups["web"]
