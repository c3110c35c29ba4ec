"""Parse and run scripted scenarios, in which two nodes run the groups.

The same text always produces the same log, which consists of message codes and arguments. The syntax is:

    cluster exclusive      one word per group: non-exclusive | exclusive | plain | bare | drbd (`scenario.build_group`)
    links eth0             the heartbeat interfaces; addresses, ping node and clients are on eth0
    without ping guard     features to disable: ping, guard, failback, drbd-protection
    with neighbors         other hosts on eth0 respond too
    with fencing           both nodes have a power fence device
    with timed-takeover    the exclusive groups have `unfenced_disk: accept`
    with excluded-server   node3 is a third server, and the `nodes` of all groups omit it
    scripts 900            the duration of a start or stop, in ms
    disk 50                the duration of a write, in ms
    2.0 boot node2         boot a node at this time, in seconds, instead of at 0
    10.0 freeze node1 for 5
    12.0 heartbeats node1 eth0 to
    20.0 command node2 takeover
    ends 30                the length of the run, in seconds

A fault line has a time and a kind from `faults.INJECTORS`, optionally followed by a node, an interface, `for SECONDS`,
`ms AMOUNT` and the words of `FaultSpec.detail`. `#` starts a comment.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from hbcore.model.config import MS, SECOND, ClusterConfig, LinkConfig, Media, Timing
from tests.sim.scenarios.shapes import with_group_nodes
from tests.support.sim import faults, scenario
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.world import SimLogEntry, SimWorld
from tests.support.sim.configs import with_fence_devices, with_timed_takeover
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.invariants.checker import InvariantChecker
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.run import boot_machine, build_world
from tests.support.sim.scenario import NODE_NAMES, SERVICE_INTERFACE, RunPlan

ALL_NODES = (*NODE_NAMES, "node3")


class ScenarioSyntaxError(ValueError):
    """An invalid line in a scenario. The arguments are the line number and the line."""


def parse_scenario(text: str) -> tuple[RunPlan, float]:
    """Parse a scenario and return its plan and its length in seconds.

    Raises:
        ScenarioSyntaxError: A line is invalid.
    """
    kinds, devices, disabled, duration_s = ["non-exclusive"], [SERVICE_INTERFACE], set[str](), 30.0
    has_neighbors, has_fencing, agent, disk_latency_ns = False, False, AgentBehavior(), MS
    is_timed = False
    nodes: tuple[str, ...] = NODE_NAMES
    fault_specs: list[FaultSpec] = []
    boot_times_ns = [0, 0, 0]
    for line_number, line in enumerate(text.splitlines(), 1):
        words = line.split("#")[0].split()
        try:
            match words:
                case []:
                    pass
                case ["cluster", *kinds]:
                    pass
                case ["links", *devices]:
                    pass
                case ["without", *features] if set(features) <= {"ping", "guard", "failback", "drbd-protection"}:
                    disabled.update(features)
                case ["with", "neighbors"]:
                    has_neighbors = True
                case ["with", "fencing"]:
                    has_fencing = True
                case ["with", "timed-takeover"]:
                    is_timed = True
                case ["with", "excluded-server"]:
                    nodes = ALL_NODES
                case ["scripts", ms]:
                    agent = AgentBehavior(int(ms) * MS, int(ms) * MS)
                case ["disk", ms]:
                    disk_latency_ns = int(ms) * MS
                case ["ends", seconds]:
                    duration_s = float(seconds)
                case [at_s, "boot", node]:
                    boot_times_ns[nodes.index(node)] = int(float(at_s) * SECOND)
                case [at_s, kind, *rest]:
                    fault_specs.append(_parse_fault(int(float(at_s) * SECOND), kind, rest, nodes))
                case _:
                    raise ValueError(line)
        except (ValueError, KeyError, IndexError) as error:
            raise ScenarioSyntaxError(line_number, line) from error
    groups = tuple(scenario.build_group(index, kind, NODE_NAMES) for index, kind in enumerate(kinds))
    links = tuple(LinkConfig(device, Media.MCAST, device, "225.100.0.1", 694) for device in devices)
    pings = () if "ping" in disabled else (scenario.PING_NODE_IP,)
    config = with_group_nodes(ClusterConfig("story", nodes, links, pings, groups, Timing(), "failback" not in disabled))
    config = with_timed_takeover(config) if is_timed else config
    supports_guard = ("guard" not in disabled,) * len(nodes)
    plan = RunPlan(
        0,
        with_fence_devices(config) if has_fencing else config,
        ppm=(0.0,) * len(nodes),
        offset_ns=(0,) * len(nodes),
        has_neighbors=has_neighbors,
        supports_guard=supports_guard,
        boot_times_ns=tuple(boot_times_ns[: len(nodes)]),
        disk_latency_ns=(disk_latency_ns,) * len(nodes),
        agent=agent,
        faults=tuple(fault_specs),
        drbd_protected="drbd-protection" not in disabled,
    )
    return plan, duration_s


def _parse_fault(at_ns: int, kind: str, words: list[str], nodes: tuple[str, ...]) -> FaultSpec:
    fault = FaultSpec(at_ns, kind, device=SERVICE_INTERFACE)
    if kind not in faults.INJECTORS:
        raise KeyError(kind)
    detail: list[str] = []
    rest = iter(words)
    for word in rest:
        if word in nodes:
            fault = replace(fault, node=nodes.index(word))
        elif word in (scenario.SERVICE_INTERFACE, scenario.HEARTBEAT_INTERFACE):
            fault = replace(fault, device=word)
        elif word == "for":
            fault = replace(fault, duration_ns=int(float(next(rest)) * SECOND))
        elif word == "ms":
            fault = replace(fault, amount=int(next(rest)))
        else:
            detail.append(word)
    return replace(fault, detail=" ".join(detail))


def run_scenario(
    plan: RunPlan, seconds: float, *, on_start: Callable[[SimWorld], None] = lambda _: None
) -> tuple[SimWorld, InvariantChecker]:
    """Run a plan for `seconds`, without a final repair, and return the world and its checker.

    The world's log has the nodes' events, the faults, and each change of where a group is active.
    """
    checker = MajorityChecker() if plan.config.uses_majority else InvariantChecker(check_accuracy=False)
    world = build_world(plan, checker)
    on_start(world)
    for index, boot_ns in enumerate(plan.boot_times_ns):
        world.schedule(boot_ns, partial(boot_machine, world, index))
    for fault in plan.faults:
        world.schedule(fault.at_ns, partial(faults.inject, world, fault))
    end_ns = world.now + int(seconds * SECOND)
    owners: dict[str, list[int]] = {definition.name: [] for definition in plan.config.groups}
    while world.advance(end_ns):
        checker.end_overlaps()
        for group, previous in owners.items():
            current = world.active_nodes(group)
            if current == previous:
                continue
            for index in range(len(world.machines)):
                if (index in current) is not (index in previous):
                    code = "sim-serving" if index in current else "sim-not-serving"
                    world.log_event("", code, "info", ("node", world.machines[index].name), ("group", group))
            owners[group] = current
    checker.observe()
    return world, checker


def notable_events(world: SimWorld) -> list[SimLogEntry]:
    """Return the world's log without routine entries."""
    return [entry for entry in world.log if entry.code not in ROUTINE_LOG_CODES]


ROUTINE_LOG_CODES = frozenset({"rules-changed", "daemon-started"})
