"""Groups in Pacemaker's configuration: what `hbctl group add | edit | delete` would do there, and the doing.

Owns the way from typed words to one guarded patch. Invariant: what was shown is what is written, or nothing; what
others change meanwhile stays. What is taken away is stopped before, since Pacemaker forgets its order with it. Must not
know who asks.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import copy
import hashlib
import re
import time
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin import name_matching
from hbcore.admin.check import preflight
from hbcore.agents import metadata
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import AgentPaths, MissingAgent, ResolvedAgent, find_agent
from hbcore.api.errors import ControlError
from hbcore.api.schema import ApplyParams, ApplyResult, ConfigFinding, DraftResult, GroupConfigInfo, PlannedEffect
from hbcore.cli.configure.group import line, parsed
from hbcore.cli.render import difference
from hbcore.config.parsers.haresources import UNIT_SUFFIXES, mask_secrets
from hbcore.config.syntax.lines import ProblemReport
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded
from hbcore.model.config import Problem, Resource
from hbcore.pacemaker import fence_agents, history, planner, snapshot, tools
from hbcore.pacemaker.cib import constraint_edit, groups, primitives
from hbcore.pacemaker.cib.groups import CibGroupSettings, CibMemberEdits
from hbcore.pacemaker.cib.primitives import VIP_AGENT, PrimitiveSpec
from hbcore.pacemaker.planner import MAX_PATCH_ATTEMPTS, POLL_INTERVAL_S
from hbcore.pacemaker.status import build_status
from hbcore.pacemaker.stop_reasons import find_cluster_blocker, strip_clone_suffix

STOP_S = 300.0
PLACES = AgentPaths(Path("/nonexistent"))  # Pacemaker runs no scripts of resource.d
_COMPLAINT = re.compile(r"\b(?:error|warning) ?: (.+)")
OURS_ONLY = {"weight": "--weight", "care": "--care"}  # of the options: Pacemaker has nothing like it


class GroupChange(Struct, frozen=True):
    """`group`: its name afterwards, "" where it is deleted. `stops`: what has to be stopped before, with the resources
    that run in it. `digest`: of what is written, with its passwords.
    """

    group: str
    patch: str
    files: Mapping[str, list[str]]
    digest: str
    effects: Sequence[PlannedEffect]
    found: Sequence[ConfigFinding]
    stops: Mapping[str, Sequence[str]]
    node: str


async def written(name: str) -> GroupConfigInfo:
    """A group as the configuration has it. Raises ControlError."""
    cib = (await snapshot.capture()).cib
    group = name_matching.resolve("group", name, groups.list_names(cib))
    ties = constraint_edit.read_relations(cib, group)
    words = [primitives.format_spec(one) for one in groups.get_members(cib, group).values()]
    return GroupConfigInfo(
        home=" ".join(ties.pop(constraint_edit.PREFERRED_NODE)),
        resources=words,
        note=groups.find_element(cib, group).get("description", ""),
        title=group,
        relations={kind: " ".join(others) for kind, others in ties.items()},
    )


async def drafted(words: Sequence[str]) -> DraftResult:
    """What a change would do, for a person to read before it is made."""
    command = line(words)
    try:
        made = await _change(words)
    except ControlError as error:
        return DraftResult(command=command, refused=error.message)
    return DraftResult(
        command=command, files=dict(made.files), found={made.node: list(made.found)}, stops=list(made.stops),
        base=made.digest, effects=list(made.effects),
    )  # fmt: skip


async def applied(asked: ApplyParams) -> ApplyResult:
    """Returns when the configuration is changed; what follows from it takes its time."""
    try:
        made = await _change(asked.words)
        if made.digest != asked.base:
            raise ControlError("state-changed")
        if any(one.severity == "error" for one in made.found):
            raise ControlError("pcmk-wrong")
        try:
            await _stop(made.stops)
            return ApplyResult(group=await _write(asked))
        except BaseException:
            if made.stops:
                with contextlib.suppress(ControlError):  # then it starts again by itself
                    await _patched(partial(groups.release_holds, names=list(made.stops)))
            raise
    except ControlError as error:
        return ApplyResult(refused=error.message)


async def _write(asked: ApplyParams) -> str:
    """The group's name afterwards. Made anew where somebody changes the configuration at that moment. ControlError."""
    for _ in range(MAX_PATCH_ATTEMPTS):
        made = await _change(asked.words)
        if made.digest != asked.base:
            break
        refused = await planner.apply_patch(made.patch)
        if refused is None:
            return made.group
        if refused.code != "state-changed":
            raise ControlError(refused.code, refused.coded)
    raise ControlError("state-changed")


async def _change(words: Sequence[str]) -> GroupChange:
    """Raises ControlError."""
    args = parsed(words)
    look = await snapshot.capture()
    operations = history.parse_operations(look.cib)
    status = build_status(look, operations, time.time())
    before, after = look.cib, copy.deepcopy(look.cib)
    group = _changed(args, after, [node.name for node in status.nodes])
    stops = _stops(
        before, after, {one.name.partition("@")[0] for g in status.groups for one in g.resources if one.node}
    )
    with tools.private_temp_dir() as folder:
        old, new = folder / "before.xml", folder / "after.xml"
        for path, cib in ((old, before), (new, after)):
            path.write_text(ElementTree.tostring(cib, encoding="unicode"))
        (actions, patch), known, complaints = await asyncio.gather(
            planner.simulate_change(old, new, status), _complaints(old), _complaints(new)
        )
        interrupted = await _interrupted(before, stops, folder)
        forbidden = not await planner.try_patch(patch, old)
    found = list(_of_resources(before, after, group))
    for text in [one for one in complaints if one not in known] or ["-"] * forbidden:
        text = coded("pcmk-forbidden", why=text) if forbidden else text
        found.append(
            ConfigFinding(severity="error" if forbidden else "warning", code="pcmk-verify", text=text, place=group)
        )
    waits = find_cluster_blocker(replace(look, cib=after))
    news = waits is not None and (bool(group) or waits != find_cluster_blocker(look))
    if waits is not None and news and not any(one.severity == "error" for one in found):
        found.append(ConfigFinding(severity="warning", code=waits.code, text=waits.coded, place=group))
    home = {**planner.map_resources_to_groups(status), **groups.map_resources_to_groups(after)}
    effects = [*planner.actions_to_effects(actions, home, operations)]
    effects += [one for one in planner.actions_to_effects(interrupted, home, operations) if one not in effects]
    files = dict(_differences(before, after))
    digest = hashlib.sha256(msgspec.json.encode(files)).hexdigest()
    shown = {name: [mask_secrets(text) for text in texts] for name, texts in files.items()}
    return GroupChange(group, patch, shown, digest, effects, found, stops, status.node)


# -- what the words mean -----------------------------------------------------------------------------------------------


def _changed(args: argparse.Namespace, cib: Element, nodes: Sequence[str]) -> str:
    """Change `cib`. The group's name afterwards, "" where there is none."""
    if args.act == "undo":
        raise ControlError("pcmk-no-undo")
    known = groups.list_names(cib)
    name = "" if args.act == "add" else name_matching.resolve("group", args.group, known, prefix=args.act != "delete")
    if args.act == "delete":
        groups.delete(cib, name)
        return ""
    for option, written_as in OURS_ONLY.items():
        if getattr(args, option):
            raise ControlError("pcmk-option", option=written_as)
    given = {kind: getattr(args, kind.replace("-", "_")) for kind in constraint_edit.RELATION_FORMS}
    others = [one for one in (*known, *groups.map_resources_to_groups(cib)) if one != name]
    ties = {
        kind: [name_matching.resolve("group", one, others) for one in text.replace(",", " ").split()]
        for kind, text in given.items() if text is not None
    }  # fmt: skip
    if args.home is not None:
        ties[constraint_edit.PREFERRED_NODE] = [name_matching.resolve("node", args.home, nodes)] if args.home else []
    about = CibGroupSettings(name=args.name, note=args.note, relations=ties)
    if args.act == "add":
        return groups.add(cib, args.resources, about, _advice)
    members = groups.get_members(cib, name)
    wanted = CibMemberEdits(
        changed={_member(old, members): new for old, new in args.changed},
        dropped=[_member(one, members) for one in args.drop],
        added=[
            (groups.choose_predecessor(cib, name, word) if after is None else _member(after, members), word)
            for word, after in args.add
        ],
    )  # fmt: skip
    return groups.edit(cib, name, wanted, about, _advice)


def _member(given: str, members: Mapping[str, PrimitiveSpec]) -> str:
    """By its name in `hbctl status`, or as `written` has it."""
    for name, one in members.items():
        if given == primitives.format_spec(one):
            return name
    return name_matching.resolve("resource", given.partition("@")[0], list(members))


def _advice(wanted: PrimitiveSpec) -> Mapping[str, int]:
    agent = _agent(wanted)
    return (
        metadata.read_advised_timeouts(agent.path)
        if isinstance(agent, ResolvedAgent) and agent.kind is AgentClass.OCF
        else {}
    )


def _agent(wanted: PrimitiveSpec) -> ResolvedAgent | MissingAgent | None:
    """None where only Pacemaker knows where it is."""
    resource = _resource(wanted)
    return find_agent(resource, PLACES) if resource is not None else None


def _resource(wanted: PrimitiveSpec) -> Resource | None:
    cls, provider, kind = wanted.agent
    given = tuple(f"{name}={value}" for name, value in wanted.parameters.items())
    match cls:
        case "ocf":
            return Resource(kind, cls, f"{provider}:{kind}", given)
        case "systemd":
            return Resource(kind, cls, kind if kind.endswith(UNIT_SUFFIXES) else f"{kind}.service")
        case "lsb":
            return Resource(kind, "script", kind)
    return None


# -- what is to say about it -------------------------------------------------------------------------------------------


def _differences(before: Element, after: Element) -> Iterator[tuple[str, list[str]]]:
    """By group, as diff -u has them."""
    old, new = groups.describe_all(before), groups.describe_all(after)
    for name in dict.fromkeys([*new, *old]):
        was, now = ("\n".join(there.get(name, ())).encode() for there in (old, new))
        if was != now:
            yield name, [text for text in difference(was, now, name, name)[2:] if not text.startswith("@@")]


def _of_resources(before: Element, after: Element, group: str) -> Iterator[ConfigFinding]:
    """What this node finds wrong with the resources that are new or changed."""
    former = {
        member: one for name in groups.list_names(before) for member, one in groups.get_members(before, name).items()
    }
    present = {
        member: one for name in groups.list_names(after) for member, one in groups.get_members(after, name).items()
    }
    owners = groups.map_resources_to_groups(after)
    for member, wanted in (groups.get_members(after, group) if group else {}).items():
        if former.get(member) == wanted:
            continue
        about = [primitives.format_spec(wanted), *wanted.parameters.values()]
        ip = primitives.get_ip(wanted)
        rival = next((one for one in present if one != member and ip and primitives.get_ip(present[one]) == ip), None)
        if rival is not None:
            text = coded("pcmk-address-used", ip=ip, group=owners[rival])
            yield ConfigFinding(severity="error", code="pcmk-address-used", text=text, place=group, about=about)
        for one in _judged(wanted):
            text = coded(one.code, **dict(one.args))
            yield ConfigFinding(severity=one.severity.value, code=one.code, text=text, place=group, about=about)


def _judged(wanted: PrimitiveSpec) -> Sequence[Problem]:
    found, resource, agent = ProblemReport(""), _resource(wanted), _agent(wanted)
    if isinstance(agent, ResolvedAgent) and resource is not None:
        preflight.judge(agent, resource, 0, found)
    elif isinstance(agent, MissingAgent) and agent.code == "script-missing":
        near = f"systemd:{agent.suggested_unit.removesuffix('.service')}" if agent.suggested_unit else agent.suggestion
        found.error(0, "pcmk-no-script-near" if near else "pcmk-no-script", kind=agent.kind, near=near)
    elif wanted.agent[0] == "stonith":
        for name in wanted.parameters:
            if name.startswith("pcmk_") and not fence_agents.PCMK_PARAM_PATTERN.fullmatch(name):
                found.error(0, "pcmk-parameter", name=name)
    elif isinstance(agent, MissingAgent):
        preflight.lost_agent(agent, 0, PLACES.config_dir, found)
    return found.finish()


async def _complaints(cib: Path) -> list[str]:
    """What Pacemaker itself says of a configuration (crm_verify(8)); what is wrong with fencing says
    hbcore/pacemaker/stop_reasons.py.
    """
    answer = await tools.run("crm_verify", "--xml-file", str(cib), "--verbose")
    found = [complaint[1] for line in answer.stderr.splitlines() if (complaint := _COMPLAINT.search(line))]
    return [text for text in found if "STONITH" not in text and "schema validation" not in text]


# -- what has to stop first --------------------------------------------------------------------------------------------


def _stops(before: Element, after: Element, running: Set[str]) -> dict[str, list[str]]:
    """What is taken away and runs: Pacemaker would forget in which order it has to stop. An address depends on nothing,
    and stopping it first would interrupt all that starts after it.
    """
    left, found = groups.map_resources_to_groups(after), dict[str, list[str]]()
    for name in groups.list_names(before):
        members = groups.get_members(before, name)
        gone = [member for member in members if member not in left and member in running]
        if gone and not any(member in left for member in members):
            found[name] = gone
        else:
            found |= {member: [member] for member in gone if members[member].agent != VIP_AGENT}
    return found


async def _interrupted(cib: Element, stops: Mapping[str, Sequence[str]], folder: Path) -> list[Element]:
    """What stops meanwhile though it stays, as actions of the scheduler."""
    if not stops:
        return []
    held, path = copy.deepcopy(cib), folder / "held.xml"
    for name in stops:
        groups.hold_stopped(held, name, _until())
    path.write_text(ElementTree.tostring(held, encoding="unicode"))
    _, actions = await planner.run_scheduler("--xml-file", str(path))
    gone = {member for members in stops.values() for member in members}
    found = [
        one
        for one in actions or ()
        if one.get("action") == "stop" and strip_clone_suffix(one.get("resource", "")) not in gone
    ]
    for one in found:
        one.set("action", "restart")
        one.set("reason", format_message("pcmk-interrupted"))
    return found


def _until() -> str:
    """When what is held starts again by itself, should this process end before its time."""
    return (datetime.now(UTC) + timedelta(seconds=STOP_S)).strftime("%Y-%m-%dT%H:%M:%SZ")


async def _patched(change: Callable[[Element], None]) -> None:
    """Change the cluster's configuration, whatever others change at that moment. Raises ControlError."""
    for _ in range(MAX_PATCH_ATTEMPTS):
        before = (await snapshot.capture()).cib
        after = copy.deepcopy(before)
        change(after)
        with tools.private_temp_dir() as folder:
            old, new = folder / "before.xml", folder / "after.xml"
            for path, cib in ((old, before), (new, after)):
                path.write_text(ElementTree.tostring(cib, encoding="unicode"))
            refused = await planner.apply_patch(await planner.make_patch(old, new))
        if refused is None:
            return
        if refused.code != "state-changed":
            raise ControlError(refused.code, refused.coded)
    raise ControlError("state-changed")


async def _stop(stops: Mapping[str, Sequence[str]]) -> None:
    """Raises ControlError where something does not stop."""
    if not stops:
        return

    def held(cib: Element) -> None:
        for name in stops:
            groups.hold_stopped(cib, name, _until())

    await _patched(held)
    end, gone = time.monotonic() + STOP_S, [member for members in stops.values() for member in members]
    while left := await _running(gone):
        _, actions = await planner.run_scheduler("--live-check")
        stuck = all(item.get("blocked") == "true" for item in actions or ()) and bool(await _running(gone))
        if stuck or time.monotonic() > end:
            raise ControlError("pcmk-not-stopped", names=", ".join(left), why=await _obstacle(left))
        await asyncio.sleep(POLL_INTERVAL_S)


async def _running(wanted: Sequence[str]) -> list[str]:
    """Those of them that run somewhere."""
    mon = (await snapshot.capture()).mon if wanted else None
    active = [one for one in mon.iter("resource") if one.get("active") == "true"] if mon is not None else []
    names_of = {strip_clone_suffix(one.get("id", "")) for one in active}
    return [name for name in wanted if name in names_of]


async def _obstacle(left: Sequence[str]) -> str:
    """What keeps them from stopping, as the status has it."""
    look = await snapshot.capture()
    status = build_status(look, history.parse_operations(look.cib), time.time())
    around = [group for group in status.groups if any(one.name.partition("@")[0] in left for one in group.resources)]
    failed = [one for group in around for one in group.resources if one.state in ("blocked", "failed")]
    reasons = [why.coded for one in failed for why in one.why] or [why.coded for group in around for why in group.why]
    return reasons[0] if reasons else ""
