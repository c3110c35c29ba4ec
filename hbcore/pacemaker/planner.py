"""What an order would do, asked of Pacemaker's own scheduler on a copy of the configuration.

Owns which command stands for an order, and the patch that carries it out. Invariant: a plan touches nothing but its own
files; the patch holds the plan's difference and nothing else, and Pacemaker refuses it where the configuration has
changed since (exit code 103). Must not know who asks.
"""

from __future__ import annotations

import asyncio
import subprocess
import zlib
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.errors import make_message
from hbcore.api.schema import Action, ActionPlan, ClusterStatus, Message, PlannedEffect
from hbcore.pacemaker import tools
from hbcore.pacemaker.history import Operation
from hbcore.pacemaker.stop_reasons import bare

PINNED_FOR = "PT8H"  # ISO 8601: as long as hbcored keeps a group where an operator moved it
TRIES = 8  # each takes about 0.3 s, in which another program may change the configuration
LOOK_S = 0.4  # between two looks at something that is under way
STEP_MS = 50.0  # what the cluster itself needs between two operations
VERBS = (
    "standby", "online", "maintenance-on", "maintenance-off", "group-move", "group-promote", "group-ban", "group-clear",
    "group-stop", "group-start", "group-unmanage", "group-manage", "group-restart", "cleanup", "fence", "if-off",
)  # fmt: skip
IF_OFF = "if-off"  # only planned: what would follow if a machine died
NEED_NODE = ("group-move", "group-promote", "group-ban")  # without one, crm_resource bans the node where it runs


class Order(Struct, frozen=True):
    """`argv`: the cluster's command. `line`: the hbctl line that does the same, `undo` the one that takes it back.
    `direct`: it is no change of the configuration, so the command itself is run. `long`: that waits until all is done.
    """

    argv: list[str]
    line: str
    undo: str = ""
    direct: bool = False
    long: bool = False


class OrderPlan(Struct, frozen=True):
    """`patch`: XML for `cibadmin --patch`, "" where the configuration stays as it is."""

    plan: ActionPlan
    order: Order
    patch: str = ""


def order_of(action: Action) -> Order | None:
    """None for what Pacemaker has no such order for. The commands are those of crm_resource(8), crm_attribute(8) and
    stonith_admin(8).
    """
    node, group, pinned = action.node or "", action.group or "", ("--lifetime", PINNED_FOR)
    resource = ["crm_resource", "--resource", group]
    target = ["--meta", "--parameter-value", "Stopped", "--set-parameter", "target-role"]
    watched = ["--meta", "--parameter-value", "false", "--set-parameter", "is-managed"]
    standby, online, clear = f"hbctl standby {node}", f"hbctl online {node}", f"hbctl group clear {group}"
    start, stop, manage, unmanage = (f"hbctl group {verb} {group}" for verb in ("start", "stop", "manage", "unmanage"))
    everywhere = ["crm_attribute", "--type", "crm_config", "--name", "maintenance-mode"]
    of_node = ["crm_attribute", "--type", "nodes", "--node", node, "--name"]  # crm_standby is a shell script
    there = [*of_node, "maintenance"]
    on, off = (f"hbctl maintenance {way} {node}".rstrip() for way in ("on", "off"))
    failed = (action.resource or group).partition("@")[0]  # of a clone
    orders = {
        "standby": Order([*of_node, "standby", "--update", "on"], standby, online),
        "online": Order([*of_node, "standby", "--delete"], online, standby),
        "maintenance-on": Order([*(there if node else everywhere), "--update", "true"], on, off),
        "maintenance-off": Order([*(there if node else everywhere), "--delete"], off, on),
        "group-move": Order([*resource, "--move", "--node", node, *pinned], f"hbctl group move {group} {node}", clear),
        "group-promote": Order(
            [*resource, "--move", "--promoted", "--node", node, *pinned], f"hbctl group promote {group} {node}", clear
        ),
        "group-ban": Order([*resource, "--ban", "--node", node, *pinned], f"hbctl group ban {group} {node}", clear),
        "group-clear": Order([*resource, "--clear"], clear),
        "group-stop": Order([*resource, *target], stop, start),
        "group-start": Order([*resource, "--meta", "--delete-parameter", "target-role"], start, stop),
        "group-unmanage": Order([*resource, *watched], unmanage, manage),
        "group-manage": Order([*resource, "--meta", "--delete-parameter", "is-managed"], manage, unmanage),
        "group-restart": Order([*resource, "--restart"], f"hbctl group restart {group}", direct=True, long=True),
        "cleanup": Order(["crm_resource", "--cleanup", "--resource", failed], f"hbctl cleanup {failed}", direct=True),
        "fence": Order(["stonith_admin", "--reboot", node], f"hbctl fence {node}", direct=True, long=True),
    }
    if action.confirm_off:
        orders["fence"] = Order(["stonith_admin", "--confirm", node], f"hbctl fence {node} --confirm-off", direct=True)
    return orders.get(action.verb)


async def draft(action: Action, status: ClusterStatus, operations: Sequence[Operation]) -> OrderPlan:
    """What `action` would do, by the configuration of this moment. Raises ControlError.

    The plan's generation stands for what it does, and where all is: what others change besides makes no plan stale.
    """
    made = await _drafted(action, status, operations)
    does = repr([(one.kind, one.subject, one.node, one.to) for one in made.plan.effects])
    return replace(made, plan=replace(made.plan, generation=zlib.crc32(does.encode(), status.generation)))


async def _drafted(action: Action, status: ClusterStatus, operations: Sequence[Operation]) -> OrderPlan:
    if action.verb == IF_OFF:
        return OrderPlan(await _if_off([action.node or "", *action.also], status, operations), Order([], ""))
    order = order_of(action)
    if order is not None and any((one.option, one.value) == ("stonith-action", "off") for one in status.values):
        order = replace(order, argv=["--fence" if word == "--reboot" else word for word in order.argv])
    level = {"group-stop": 3, "fence": 4 if not action.confirm_off else 3}.get(action.verb, 2)
    plan = ActionPlan(
        action=action.verb, command="", generation=status.generation, effects=[], warnings=[], refused=None, level=level
    )
    if order is None:
        return OrderPlan(replace(plan, refused=make_message("pcmk-no-order")), Order([], ""))
    if (unknown := _unknown(action, status)) is not None:
        return OrderPlan(replace(plan, refused=unknown), order)
    plan = replace(plan, command=order.line, undo=order.undo)
    if action.verb in NEED_NODE and not action.node:
        return OrderPlan(replace(plan, refused=make_message("pcmk-needs-node", command=order.line)), order)
    refused, warnings = _in_vain(action, status)
    if refused is not None:
        return OrderPlan(replace(plan, refused=refused), order)
    plan = replace(plan, warnings=warnings)
    if action.verb == "fence":
        told = _confirmed_off if action.confirm_off else _switched_off
        plan = replace(plan, effects=[_own(action, order)])
        return OrderPlan(await told(action, plan, status, operations), order)
    if order.direct:
        away = _restarted(action, status, operations) if action.verb == "group-restart" else []
        return OrderPlan(replace(plan, effects=[_own(action, order), *away]), order)
    with tools.folder() as folder:
        cib = await tools.run("cibadmin", "--query")
        if cib.code:
            return OrderPlan(replace(plan, refused=refusal(cib)), order)
        before, after = Path(folder, "before.xml"), Path(folder, "after.xml")
        for path in (before, after):
            path.write_text(cib.out)
        done = await tools.run(*order.argv, cib=after)
        if done.code:
            return OrderPlan(replace(plan, refused=refusal(done)), order)
        actions, patch = await difference(before, after, status)
    effects = effects_of(actions, group_of_resource(status), operations)
    return OrderPlan(replace(plan, effects=[_own(action, order), *effects]), order, patch)


def _unknown(action: Action, status: ClusterStatus) -> Message | None:
    """What it names and is not there. No tool ever gets another word of the caller."""
    group = next((one for one in status.groups if one.name == action.group), None)
    if action.node and action.node not in [one.name for one in status.nodes]:
        return make_message("pcmk-not-there", node=action.node)
    if action.group and group is None:
        return make_message("pcmk-no-group", group=action.group)
    if action.resource and (group is None or action.resource not in [one.name for one in group.resources]):
        return make_message("pcmk-no-group", group=action.resource)
    return None


def _in_vain(action: Action, status: ClusterStatus) -> tuple[Message | None, list[Message]]:
    """Why the cluster would not do it, and what a person should know before."""
    group = next((one for one in status.groups if one.name == action.group), None)
    if group is None:
        return None, []
    if any(why.code == "pcmk-group-unmanaged" for why in group.why):
        text = make_message("pcmk-only-watched", group=group.name)
        if action.verb in ("group-move", "group-promote", "group-restart"):
            return text, []
        return None, [text] if action.verb in ("group-start", "group-stop") else []
    if action.verb == "group-move" and group.nodes == [action.node]:
        return make_message("pcmk-there-already", group=group.name, node=action.node), []
    devices = [one.name for one in status.groups if one.kind == "fencing" and one.state == "started"]
    last = action.verb == "group-stop" and devices == [group.name]
    return None, [make_message("pcmk-hole-stopped")] if last else []


async def difference(before: Path, after: Path, status: ClusterStatus) -> tuple[list[Element], str]:
    """What the scheduler would do with the configuration `after` and not with `before`, where something may be under
    way by `status`; and the guarded patch that makes one of the other.
    """
    calm = not status.pending and all(group.state in ("started", "stopped") for group in status.groups)
    (_, actions), (_, anyway), patch = await asyncio.gather(
        scheduled("--xml-file", str(after)), _nothing() if calm else scheduled("--xml-file", str(before)),
        patch_between(before, after),
    )  # fmt: skip
    known = [dict(one.items()) for one in anyway or ()]
    return [one for one in actions or () if dict(one.items()) not in known], patch


async def _nothing() -> tuple[None, None]:
    """In the place of an answer that nobody needs."""
    return None, None


async def patch_between(before: Path, after: Path) -> str:
    """Guarded."""
    return guarded((await tools.run("crm_diff", "--original", str(before), "--new", str(after))).out)


async def scheduled(*options: str) -> tuple[tools.Answer, list[Element] | None]:
    """What crm_simulate(8) says, and the actions that Pacemaker's scheduler would take; None where it names none.

    --run asks the scheduler once. --simulate plays each operation, and takes a minute for 500 resources.
    """
    answer = await tools.run("crm_simulate", *options, "--run", "--output-as=xml")
    told = tools.parsed(answer.out)
    return answer, None if told is None else told.findall("actions/*")


async def fits(patch: str, copy: Path) -> bool:
    """Whether Pacemaker would take the patch. `copy`: of the configuration that it was made from; it is changed."""
    return not patch or not (await tools.run("cibadmin", "--patch", "--xml-pipe", cib=copy, said=patch)).code


async def carry_out(made: OrderPlan) -> Message | None:
    """None where it was done, else why not. Raises ControlError."""
    if not made.order.direct:
        return await send(made.patch)
    done = await tools.run(*made.order.argv)
    return refusal(done) if done.code else None


async def send(patch: str) -> Message | None:
    """Change the configuration; None where that was done. "state-changed" where it is no longer the one that the patch
    was made for.
    """
    done = await tools.run("cibadmin", "--patch", "--xml-pipe", said=patch) if patch else None
    if done is None or not done.code:
        return None
    return make_message("state-changed") if done.code == tools.CHANGED else refusal(done)


def begin(order: Order) -> subprocess.Popen[bytes]:
    """One that is `long`. It comes to its end without us: ended halfway, it would leave the group stopped."""
    quiet = subprocess.DEVNULL
    return subprocess.Popen(order.argv, stdin=quiet, stdout=quiet, stderr=quiet, start_new_session=True)


def guarded(patch: str) -> str:
    """`patch` bound to the configuration that it was made from, but not to the status, which changes all the time."""
    difference = tools.parsed(patch) if patch.strip() else None
    if difference is None:
        return ""
    for version in difference.iterfind("version/*"):
        version.attrib.pop("num_updates", None)
    for change in difference.findall("change[@path='/cib']"):
        difference.remove(change)
    return ElementTree.tostring(difference, encoding="unicode")


def refusal(answer: tools.Answer) -> Message:
    return make_message("pcmk-refused", why=answer.complaint)


def _own(action: Action, order: Order) -> PlannedEffect:
    """The order itself, with Pacemaker's own command for it."""
    command = make_message("pcmk-runs", command=" ".join(order.argv))
    if action.group:
        return PlannedEffect(kind="rule", subject=action.group, to=action.node, said=command)
    return PlannedEffect(kind="mode", subject=action.node or "", to=action.verb, said=command)


async def _if_off(lost: Sequence[str], status: ClusterStatus, operations: Sequence[Operation]) -> ActionPlan:
    """Who would go where, and whether a majority remains, without these nodes: they died, or no link leads to them."""
    left, needed = status.quorum.votes - len(lost), status.quorum.expected // 2 + 1
    plan = ActionPlan(
        action=IF_OFF, command=f"hbctl whatif {' '.join(lost)}", generation=status.generation, effects=[],
        refused=None, level=0,
        warnings=[make_message("pcmk-majority" if left >= needed else "pcmk-no-majority", left=left, needed=needed)],
    )  # fmt: skip
    there = [one.name for one in status.nodes if one.heard in ("self", "two-way")]
    if gone := [node for node in lost if node not in there]:
        return replace(plan, refused=make_message("pcmk-not-there", node=", ".join(gone)), warnings=[])
    answer, actions = await _without(*lost, majority=left >= needed)
    if actions is None or answer.code:
        return replace(plan, refused=refusal(answer), warnings=[])
    for node in lost if status.protection.level != "none" and left >= needed else ():
        if not await devices_for(node):
            return replace(plan, warnings=[*plan.warnings, make_message("pcmk-no-device", node=node)])
    return replace(plan, effects=list(effects_of(actions, group_of_resource(status), operations)))


async def devices_for(node: str) -> list[str]:
    """The fencing devices that say that they can switch this node off."""
    listed = await tools.run("stonith_admin", "--list", node)
    return [line for line in listed.out.splitlines() if line and " " not in line]  # then how many there are


async def _without(*nodes: str, majority: bool = True) -> tuple[tools.Answer, list[Element] | None]:
    """As `scheduled`, where these nodes have failed. In two steps, since version 3 makes no plan in the first one."""
    with tools.folder() as folder:
        cib, lost = folder / "failed.xml", [word for node in nodes for word in ("--node-fail", node)]
        quorum = () if majority else ("--quorum", "false")
        made = await tools.run("crm_simulate", "--live-check", *lost, *quorum, "--save-output", str(cib))
        return (made, None) if made.code else await scheduled("--xml-file", str(cib))


async def _switched_off(
    action: Action, plan: ActionPlan, status: ClusterStatus, operations: Sequence[Operation]
) -> ActionPlan:
    """A fencing device switches the node off, and on again where it can."""
    node = next((one for one in status.nodes if one.name == action.node), None)
    if node is None or node.name == status.node:
        return replace(
            plan, refused=make_message("pcmk-not-there" if node is None else "fence-self", node=action.node or "")
        )
    devices = await devices_for(node.name)
    if not devices:
        return replace(plan, refused=make_message("pcmk-no-device", node=node.name))
    _, actions = await _without(node.name)
    after = effects_of(actions or (), group_of_resource(status), operations)
    text = make_message("pcmk-switched-off", node=node.name, devices=", ".join(devices))
    moves = [one for one in after if one.subject != node.name]
    return replace(plan, effects=[*plan.effects, *moves], warnings=[text])


async def _confirmed_off(
    action: Action, plan: ActionPlan, status: ClusterStatus, operations: Sequence[Operation]
) -> ActionPlan:
    """An operator says that a lost node is off. What waited for that is then free to start elsewhere."""
    node = next((one for one in status.nodes if one.name == action.node), None)
    if node is None or node.state not in ("unclean", "fencing"):
        return replace(plan, refused=make_message("pcmk-not-waited-for", node=action.node or ""))
    if node.heard in ("self", "two-way") or any(one.peer == node.name and one.state == "up" for one in status.links):
        return replace(plan, refused=make_message("fence-heard", node=node.name, heard="corosync"))
    _, actions = await scheduled("--live-check")
    after = effects_of(actions or (), group_of_resource(status), operations)
    return replace(plan, effects=[*plan.effects, *after], warnings=[make_message("fence-word", node=node.name)])


def _restarted(action: Action, status: ClusterStatus, operations: Sequence[Operation]) -> list[PlannedEffect]:
    """It stops and starts where it is."""
    group = next((one for one in status.groups if one.name == action.group), None)
    if group is None:
        return []
    outage_ms = _outage_ms({bare(one.name.partition("@")[0]) for one in group.resources}, operations)
    return [
        PlannedEffect(kind="move", subject=group.name, node=node, to=node, outage_ms=outage_ms) for node in group.nodes
    ]


def group_of_resource(status: ClusterStatus) -> dict[str, str]:
    """Each resource with its group."""
    return {one.name.partition("@")[0]: group.name for group in status.groups for one in group.resources}


def effects_of(
    actions: Iterable[Element], home: Mapping[str, str], operations: Sequence[Operation]
) -> Iterator[PlannedEffect]:
    """The scheduler's actions; those of one group that go the same way are one line, under the group's name where it is
    all of it. `home`: each resource's group.
    """
    size = Counter(home.values())
    joined: dict[tuple[str, str, str, str], list[Element]] = {}
    for item in actions:
        name, verb = bare(item.get("resource", "")), item.get("action", item.get("task", ""))
        way = home.get(name, name), verb, item.get("source", item.get("node", "")), item.get("dest", "")
        joined.setdefault(way, []).append(item)
    for (subject, verb, start, end), items in joined.items():
        parts = list(dict.fromkeys(bare(item.get("resource", "")) for item in items))
        if len(parts) < size[subject]:
            subject = ", ".join(parts)
        if items[0].tag == "node_action":  # a fencing
            reason = make_message("pcmk-because", reasons=items[0].get("reason", ""))
            yield PlannedEffect(kind="mode", subject=start, to=verb.lower(), said=reason)
            continue
        reasons = "; ".join(dict.fromkeys(item.get("reason", "") for item in items if item.get("reason")))
        text = make_message("pcmk-because", reasons=f"{verb}: {reasons}") if reasons else None
        if any(item.get("blocked") == "true" for item in items):
            yield PlannedEffect(kind="blocked", subject=subject, node=start, said=text)
        elif verb in ("move", "migrate", "restart", "recover"):
            outage_ms = _outage_ms({bare(item.get("resource", "")) for item in items}, operations)
            yield PlannedEffect(
                kind="move", subject=subject, node=start, to=end or start, outage_ms=outage_ms, said=text
            )
        elif verb in ("start", "stop"):
            yield PlannedEffect(
                kind="start" if verb == "start" else "stop", subject=subject, node=start or end, said=text
            )
        else:  # promote, demote: the schema has no kinds for them yet
            yield PlannedEffect(kind="mode", subject=subject or start, node=start, to=verb, said=text)


def _outage_ms(names: Iterable[str], operations: Sequence[Operation]) -> float | None:
    """From the first stop to the last start, by what each took the last time; None where one never started."""
    took = {(bare(one.resource), one.task): one.took_ms + STEP_MS for one in operations if one.end == "good"}
    if not all((name, "start") in took for name in names):
        return None
    return sum(took[name, "start"] + took.get((name, "stop"), STEP_MS) for name in names)
