"""Two-node states, and the plans that operator commands produce in them."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import GroupDef, Resource
from tests.support.engine.state_cache import cached_state
from tests.support.engine.two_nodes import NAMES, TwoNodeSim, two_node_config

A, B = NAMES


@cached_state
def two_groups(preferred: str = B, *, exclusive: bool = True) -> TwoNodeSim:
    """Return a running pair with two groups.

    `web` has an address and a script, and prefers node1. `job` has one script, is exclusive by default, and
    prefers `preferred`.
    """
    other = A if preferred == B else B
    job = GroupDef("job", (preferred, other), (Resource("cron", "script", "cron"),), exclusive=exclusive)
    web = two_node_config()
    sim = TwoNodeSim(replace(web, groups=(*web.groups, job)))
    sim.boot(0)
    sim.boot(1)
    sim.until(lambda: running_groups(sim) == (({"web"}, {"job"}) if preferred == B else ({"web", "job"}, set())), 5)
    sim.run(2)
    return sim


def running_groups(sim: TwoNodeSim) -> tuple[set[str], set[str]]:
    """Return, for each node, the groups that have a script running on it."""
    on_node1, on_node2 = ({g for g, _ in m.kernel.services} if m.powered else set() for m in sim.world.machines)
    return on_node1, on_node2


def do_nothing(sim: TwoNodeSim) -> None:
    pass


def run_commands(*commands: tuple[str, ...]) -> Callable[[TwoNodeSim], None]:
    """Return a step that runs these commands on node1. Each is a tuple of (verb, node, group) or a prefix of it."""

    def apply(sim: TwoNodeSim) -> None:
        for verb, *args in commands:
            assert not sim.command(0, verb, *args).refused
            sim.run(3)

    return apply


def power_off_node1(sim: TwoNodeSim) -> None:
    sim.power_off(0)
    sim.run(5)


def cut_heartbeats(sim: TwoNodeSim) -> None:
    sim.cut()
    sim.run(3)


def stop_web_from_node2(sim: TwoNodeSim) -> None:
    """Stop `web` from node2. With the heartbeats cut, node1 misses the command and keeps running the group."""
    sim.command(1, "group-stop", "", "web")
    sim.run(1)


def fail_web_on_node1(sim: TwoNodeSim) -> None:
    """Make `web` fail to start on node1, so that it moves to node2."""
    sim.nodes[0].fails = {"start httpd"}
    sim.command(0, "group-stop", "", "web")
    sim.run(3)
    sim.command(0, "group-start", "", "web")
    sim.run(10)


def fail_web_on_both(sim: TwoNodeSim) -> None:
    """Make `web` fail to start on both nodes, then remove the cause of the failures."""
    sim.nodes[1].fails = {"start httpd"}
    fail_web_on_node1(sim)
    sim.nodes[0].fails = sim.nodes[1].fails = set()


def in_sequence(*steps: Callable[[TwoNodeSim], None]) -> Callable[[TwoNodeSim], None]:
    def apply(sim: TwoNodeSim) -> None:
        for step in steps:
            step(sim)

    return apply


STATES: dict[str, Callable[[TwoNodeSim], None]] = {
    "at home": do_nothing,
    "node1 in standby": run_commands(("standby", A)),
    "node2 in standby": run_commands(("standby", B)),
    "web moved to node2": run_commands(("group-move", "", "web")),
    "web moved to node2, node1 in standby": run_commands(("group-move", "", "web"), ("standby", A)),
    "job moved to node1": run_commands(("group-move", "", "job")),
    "web stopped": run_commands(("group-stop", "", "web")),
    "node1 off": power_off_node1,
    "heartbeats cut": cut_heartbeats,
    "web fails on node1": fail_web_on_node1,
    "web failed on both": fail_web_on_both,
    "web stopped on node2": run_commands(("group-move", "", "web"), ("group-stop", "", "web")),
    "heartbeats cut, web stopped by node2": in_sequence(cut_heartbeats, stop_web_from_node2),
    "web stopped, node1 off": in_sequence(run_commands(("group-stop", "", "web")), power_off_node1),
    "web stopped, heartbeats cut": in_sequence(run_commands(("group-stop", "", "web")), cut_heartbeats),
    "node1 in standby and off": in_sequence(run_commands(("standby", A)), power_off_node1),
}
COMMANDS = (
    "standby node1",
    "standby node2",
    "standby",
    "standby node1 local",
    "standby node1 foreign",
    "standby node2 failback",
    "online node1",
    "online node2",
    "online",
    "takeover node1",
    "takeover node2",
    "takeover",
    "takeover node1 local",
    "takeover node1 foreign",
    "takeover node2 failback",
    "move web",
    "move web node1",
    "move web node2",
    "move job",
    "move job node1",
    "move lost",
    "start web",
    "stop web",
    "stop job",
    "stop lost",
    "unpin web",
    "unpin job",
    "cleanup web",
    "cleanup job",
    "fence node1",
    "fence node2",
    "fence node3",
)


def parse_command(text: str) -> Command:
    verb, *args = text.split()
    if verb == "cleanup":
        return Command(CommandVerb(verb), "", "".join(args))
    if verb in ("move", "start", "stop", "unpin"):
        group, node = [*args, ""][:2]
        return Command(CommandVerb(f"group-{verb}"), node, group)
    node, scope = [*args, *["", "all"][len(args) :]]
    return Command(CommandVerb(verb), node, scope=scope)


@cached_state
def sim_in_state(state: str) -> TwoNodeSim:
    sim = two_groups()
    STATES[state](sim)
    return sim


def plan_all_commands(sim: TwoNodeSim, number: int) -> dict[str, CommandPlan]:
    """Return the plan for each of `COMMANDS` on the node with the index `number`."""
    machine = sim.world.machines[number]
    assert machine.engine is not None
    by_command = {text: machine.engine.plan(machine.now, parse_command(text)) for text in COMMANDS}
    assert all(plan.command == parse_command(text) for text, plan in by_command.items())
    return by_command
