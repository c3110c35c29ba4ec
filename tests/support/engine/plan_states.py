"""Two-node states, and the plans that operator commands produce in them."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import GroupDef, Resource, Weight
from tests.support.engine.two_nodes import NAMES, Duo, config

A, B = NAMES


def two_groups(home: str = B) -> Duo:
    """web (an address and a script) at home on node1, job (a script that may not run twice) on `home`. Both up."""
    other = A if home == B else B
    job = GroupDef("job", (home, other), (Resource("cron", "script", "cron"),), Weight.HEAVY)
    web = config()
    duo = Duo(replace(web, groups=(*web.groups, job)))
    duo.boot(0)
    duo.boot(1)
    duo.until(lambda: at(duo) == (({"web"}, {"job"}) if home == B else ({"web", "job"}, set())), 5)
    duo.run(2)
    return duo


def at(duo: Duo) -> tuple[set[str], set[str]]:
    """The groups with something running, of each node."""
    one, two = ({g for g, _ in m.kernel.services} if m.powered else set() for m in duo.world.machines)
    return one, two


def nothing(duo: Duo) -> None:
    pass


def ordered(*orders: tuple[str, ...]) -> Callable[[Duo], None]:
    def do(duo: Duo) -> None:
        for verb, *rest in orders:
            assert not duo.order(0, verb, *rest).refused
            duo.run(3)

    return do


def off(duo: Duo) -> None:
    duo.power_off(0)
    duo.run(5)


def cut(duo: Duo) -> None:
    duo.cut()
    duo.run(3)


def stopped_unheard(duo: Duo) -> None:
    """node1 runs web and does not hear of it."""
    duo.order(1, "group-stop", "", "web")
    duo.run(1)


def failed(duo: Duo) -> None:
    """node1 cannot start web any more: it is on node2."""
    duo.boxes[0].fails = {"start httpd"}
    duo.order(0, "group-stop", "", "web")
    duo.run(3)
    duo.order(0, "group-start", "", "web")
    duo.run(10)


def failed_everywhere(duo: Duo) -> None:
    """And what was in its way is put right since."""
    duo.boxes[1].fails = {"start httpd"}
    failed(duo)
    duo.boxes[0].fails = duo.boxes[1].fails = set()


def then(*steps: Callable[[Duo], None]) -> Callable[[Duo], None]:
    def do(duo: Duo) -> None:
        for step in steps:
            step(duo)

    return do


STATES: dict[str, Callable[[Duo], None]] = {
    "at home": nothing,
    "node1 in standby": ordered(("standby", A)),
    "node2 in standby": ordered(("standby", B)),
    "web moved to node2": ordered(("group-move", "", "web")),
    "web moved to node2, node1 in standby": ordered(("group-move", "", "web"), ("standby", A)),
    "job moved to node1": ordered(("group-move", "", "job")),
    "web stopped": ordered(("group-stop", "", "web")),
    "node1 off": off,
    "beats cut": cut,
    "web fails on node1": failed,
    "web failed on both": failed_everywhere,
    "web stopped on node2": ordered(("group-move", "", "web"), ("group-stop", "", "web")),
    "beats cut, web stopped by node2": then(cut, stopped_unheard),
    "web stopped, node1 off": then(ordered(("group-stop", "", "web")), off),
    "web stopped, beats cut": then(ordered(("group-stop", "", "web")), cut),
    "node1 in standby and off": then(ordered(("standby", A)), off),
}
ASKED = (
    "standby node1", "standby node2", "standby", "standby node1 local", "standby node1 foreign",
    "standby node2 failback", "online node1", "online node2", "online", "takeover node1", "takeover node2",
    "takeover", "takeover node1 local", "takeover node1 foreign", "takeover node2 failback", "move web",
    "move web node1", "move web node2", "move job", "move job node1", "move lost", "start web", "stop web",
    "stop job", "stop lost", "clear web", "clear job", "cleanup web", "fence node1", "fence node2", "fence node3",
)  # fmt: skip


def order_of(text: str) -> Command:
    verb, *rest = text.split()
    if verb == "cleanup":
        return Command(CommandVerb(verb), "", "".join(rest))
    if verb in ("move", "start", "stop", "clear"):
        group, node = [*rest, ""][:2]
        return Command(CommandVerb(f"group-{verb}"), node, group)
    node, scope = [*rest, *["", "all"][len(rest) :]]
    return Command(CommandVerb(verb), node, scope=scope)


def in_state(state: str) -> Duo:
    duo = two_groups()
    STATES[state](duo)
    return duo


def plans(duo: Duo, number: int) -> dict[str, CommandPlan]:
    """What node `number` answers to each of ASKED."""
    machine = duo.world.machines[number]
    assert machine.engine is not None
    answers = {text: machine.engine.plan(machine.now, order_of(text)) for text in ASKED}
    assert all(plan.command == order_of(text) for text, plan in answers.items())
    return answers
