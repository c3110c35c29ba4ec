"""Preview and apply a change of the configuration of a Pacemaker cluster.

An edit is turned into one CIB patch, which is applied only if it still matches the preview. Concurrent changes by
others are preserved. Resources are stopped before they are removed, because Pacemaker forgets their stop order along
with their definition. So is a clone that ceases to be one or to be promotable, because Pacemaker would take its running
instances for failures.
"""

from __future__ import annotations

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

from hbcore.admin.check import preflight, units
from hbcore.admin.check.addresses import find_used_addresses
from hbcore.admin.check.clones import check_clone_member
from hbcore.admin.diff import format_diff
from hbcore.admin.dispatch import AdminContext, ChangePlan, ProgressCallback
from hbcore.agents import metadata
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import AgentPaths, MissingAgent, ResolvedAgent, find_stock_agent, find_unit_name
from hbcore.api.analysis.outages import add_measured_downtime
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.changes import ApplyResult, DraftResult, Hazard
from hbcore.api.schema.replication import ConfigFinding
from hbcore.api.schema.status import ClusterStatus
from hbcore.api.undo_id import CONFIG_PREFIX, UndoRecord, encode_record
from hbcore.config.parsers.haresources import UNIT_SUFFIXES
from hbcore.config.syntax.lines import ProblemReport
from hbcore.host.services import is_enabled_at_boot
from hbcore.messages import format_message
from hbcore.messages.coded_text import add_remedy, coded
from hbcore.model.config import Address, Problem, Resource
from hbcore.model.undo import list_changes
from hbcore.pacemaker import fence_agents, hazards, patches, planner, snapshot, tools, undo
from hbcore.pacemaker.backend import PacemakerBackend
from hbcore.pacemaker.cib import attributes, groups, meta, node_limits, primitives, roles
from hbcore.pacemaker.cib.primitives import VIP_AGENT, PrimitiveSpec
from hbcore.pacemaker.events import extract_events
from hbcore.pacemaker.group_status import get_resource_id
from hbcore.pacemaker.history import OperationRecord
from hbcore.pacemaker.planner import MAX_PATCH_ATTEMPTS, POLL_INTERVAL_S
from hbcore.pacemaker.quorum import is_isolated
from hbcore.pacemaker.snapshot import PacemakerSnapshot
from hbcore.pacemaker.status import Observation
from hbcore.pacemaker.stop_reasons import find_cluster_blocker, strip_clone_suffix
from hbcore.redact import is_secret_name, mask_parameter, mask_secrets, redact_secrets

STOP_TIMEOUT_S = 300.0
SETTLE_TIMEOUT_S = 300.0  # longer than the start timeout that most agents recommend
AGENT_PATHS = AgentPaths(Path("/nonexistent"))  # Pacemaker does not use resource.d
_VERIFY_MESSAGE_PATTERN = re.compile(r"\b(?:error|warning) ?: (.+)")
# Pacemaker 3.0.2 has reworded the messages about STONITH.
_REPORTED_ELSEWHERE_PATTERN = re.compile("STONITH|no fencing resources have been defined|schema validation")


class CibDraft(Struct, frozen=True):
    """A copy of the CIB to edit in place, with the names of the nodes and any remarks for the preview."""

    cib: Element
    nodes: Sequence[str]
    notes: list[ConfigFinding]


CibEdit = Callable[[CibDraft], str]  # returns the name that the affected group then has, or "" if there is none


class CibChange(Struct, frozen=True):
    """A planned change of the CIB.

    Attributes:
        group: The group's name after the change; "" if it is deleted, or if the change concerns no single group.
        patch: The CIB patch to apply.
        diffs: The diff of each changed part of `describe_cib`, with passwords masked.
        digest: The digest of the diffs before masking. It ties the change to its preview.
        effects: The actions that Pacemaker's scheduler would take.
        findings: The errors and warnings for the new configuration.
        to_stop: The groups and resources to stop first, each with the running resources that it covers.
        node: The node on which the change was validated.
        new_addresses: The virtual IPs that the change introduces.
        undo_id: The ID that undoes it; "" if there is none.
        deletes: The groups of which no resource remains.
        hazard: See `DraftResult.hazard`.
        operations: The operations that were on record when it was planned.
        cluster: The name of the cluster.
    """

    group: str
    patch: str
    diffs: Mapping[str, list[str]]
    digest: str
    effects: Sequence[PlannedEffect]
    findings: Sequence[ConfigFinding]
    to_stop: Mapping[str, Sequence[str]]
    node: str
    new_addresses: Sequence[Address] = ()
    undo_id: str = ""
    deletes: Sequence[str] = ()
    hazard: Hazard | None = None
    operations: Sequence[OperationRecord] = ()
    cluster: str = ""


def plan_cib_change(context: AdminContext, edit: CibEdit) -> ChangePlan:
    """Validate and simulate an edit of the CIB, and return its plan.

    `edit` is called again on a new copy of the CIB when the plan is applied.

    Raises:
        ControlError: The CIB cannot be read, or `edit` refused the change.
    """
    change = asyncio.run(_build_change(edit))
    preview = DraftResult(
        command=context.command,
        files=dict(change.diffs),
        findings={change.node: [*change.findings, *find_used_addresses(change.new_addresses, change.group)]},
        stops=list(change.to_stop),
        deletes=list(change.deletes),
        base=change.digest,
        effects=list(change.effects),
        cluster=change.cluster,
    )
    plan = ChangePlan(preview, lambda on_progress: asyncio.run(_apply_change(edit, change, context, on_progress)))
    return plan.add_hazard(change.hazard)


def plan_cib_undo(context: AdminContext, record: UndoRecord) -> ChangePlan:
    """Plan to restore the configuration, overrides and placement from before the change that `record` describes.

    Raises:
        ControlError: One of them has changed since, or the earlier configuration is no longer archived.
    """
    now = Observation.from_snapshot(asyncio.run(snapshot.capture()))

    def restore(draft: CibDraft) -> str:
        if undo.compute_config_digest(draft.cib) != record.config_after:
            raise ControlError("pcmk-undo-changed")
        undo.require_restorable(record.changes, replace(now, snapshot=replace(now.snapshot, cib=draft.cib)))
        if record.config_before != record.config_after:
            undo.restore_configuration(draft.cib, record.config_before)
        undo.restore_settings(draft.cib, record.changes, now)
        return ""

    if refusal := planner.check_returns(record.changes, now):
        raise ControlError.from_message(refusal)
    plan = plan_cib_change(context, restore)

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        result = plan.apply(on_progress)
        if context.wait:
            asyncio.run(planner.patch_cib(lambda cib: undo.end_returns(cib, record.changes)))
        return result

    return replace(plan, apply=apply)


async def _apply_change(
    edit: CibEdit, change: CibChange, context: AdminContext, on_progress: ProgressCallback
) -> ApplyResult:
    def release_and_edit(draft: CibDraft) -> str:
        groups.release_holds(draft.cib, change.to_stop)
        return edit(draft)

    try:
        if change.to_stop:
            on_progress(make_message("pcmk-stopping", names=", ".join(change.to_stop)))
        await _stop_resources(change.to_stop)
        group = await _commit_change(release_and_edit, change.digest)
    except BaseException:
        if change.to_stop:
            with contextlib.suppress(ControlError):  # if this fails, the holds expire by themselves
                await planner.patch_cib(partial(groups.release_holds, names=list(change.to_stop)))
        raise
    result = ApplyResult(changed=True, group=group, undo_id=change.undo_id, messages=[make_message("pcmk-cib-updated")])
    if not context.wait:
        return result
    on_progress(make_message("pcmk-awaiting-transition"))
    try:
        settled = await (await PacemakerBackend.create()).wait_for_config_change(
            group, change.effects, SETTLE_TIMEOUT_S, change.operations
        )
    except ControlError as error:
        return replace(result, refusal=error.message)
    if not settled.ok:
        return replace(result, refusal=settled.messages[0], messages=[*result.messages, *settled.messages[1:]])
    return replace(result, messages=[*result.messages, *settled.messages])


async def _commit_change(edit: CibEdit, digest: str) -> str:
    """Apply the patch, rebuilding it if the CIB changes concurrently, and return the group's new name.

    Raises:
        ControlError: The change no longer matches its preview, or Pacemaker refused it.
    """
    for _ in range(MAX_PATCH_ATTEMPTS):
        change = await _build_change(edit)
        if change.digest != digest:
            break
        refusal = await patches.apply_patch(change.patch)
        if refusal is None:
            return change.group
        if refusal.code != "state-changed":
            raise ControlError.from_message(refusal)
    raise ControlError("state-changed")


async def _build_change(edit: CibEdit) -> CibChange:
    """Apply an edit to a copy of the CIB, then validate and simulate the result. Raises ControlError."""
    now = Observation.from_snapshot(await snapshot.capture())
    state = now.snapshot
    status = now.status
    before = state.cib
    after = copy.deepcopy(before)
    draft = CibDraft(after, [node.name for node in status.nodes], [])
    group = edit(draft)
    diffs = dict(_diff_cibs(before, after))
    if not diffs:
        return CibChange(group, "", {}, "", (), draft.notes, {}, status.node)
    if is_isolated(state):
        draft.notes.append(_check_isolated_change(diffs.keys(), status.node))

    _require_stopped_on_dropped_nodes(before, after, status)
    running = {get_resource_id(item) for entry in status.groups for item in entry.resources if item.node}
    to_stop = _find_resources_to_stop(before, after, running)
    with tools.private_temp_dir() as temp_dir:
        old_path = temp_dir / "before.xml"
        new_path = temp_dir / "after.xml"
        old_path.write_text(ElementTree.tostring(before, encoding="unicode"))
        new_path.write_text(ElementTree.tostring(after, encoding="unicode"))
        (actions, patch), old_problems, new_problems = await asyncio.gather(
            planner.simulate_change(old_path, new_path, status), _run_crm_verify(old_path), _run_crm_verify(new_path)
        )
        interrupted: list[Element] = []
        if to_stop.keys() & _list_downgraded_clones(before, after):
            actions, new_problems = await _simulate_restart(before, after, to_stop, temp_dir)
        else:
            interrupted = await _simulate_interruptions(before, to_stop, temp_dir)
        new_state = replace(state, cib=after, mon=await _predict_options(state, after, new_path))
        is_rejected = await patches.apply_patch(patch, old_path) is not None

    findings = [*draft.notes, *_check_changed_resources(before, after, group)]
    added_problems = [item for item in new_problems if item not in old_problems]
    findings += _report_verification(added_problems, group, is_rejected=is_rejected)
    blocker = find_cluster_blocker(new_state)
    is_relevant = blocker is not None and (bool(group) or blocker != find_cluster_blocker(state))
    if blocker is not None and is_relevant and not any(item.severity == "error" for item in findings):
        location = group or attributes.SettingScope().title
        findings.append(ConfigFinding(severity="warning", code=blocker.code, text=blocker.coded, location=location))

    group_by_resource = {**planner.map_resources_to_groups(status), **groups.map_resources_to_groups(after)}
    effects = [*planner.actions_to_effects(actions, group_by_resource)]
    effects += [item for item in planner.actions_to_effects(interrupted, group_by_resource) if item not in effects]
    events = extract_events(state, now.operations, status.groups)
    effects = add_measured_downtime(effects, events, status, is_node_loss=False)

    digest = hashlib.sha256(msgspec.json.encode(diffs)).hexdigest()
    redacted = mask_cib_secrets(diffs, before, after)
    old_addresses = _collect_addresses(before)
    new_addresses = [address for ip, address in _collect_addresses(after).items() if ip not in old_addresses]
    changes = list_changes(undo.read_settings(now), undo.predict_settings(now, after, effects))
    record = UndoRecord(changes, undo.compute_config_digest(before), undo.compute_config_digest(after))
    undo_id = encode_record(record, CONFIG_PREFIX)
    deletes = _list_removed_groups(before, after)
    hazard = hazards.find_change_hazard(now, new_state, effects)
    return CibChange(
        group,
        patch,
        redacted,
        digest,
        effects,
        findings,
        to_stop,
        status.node,
        new_addresses,
        undo_id,
        deletes,
        hazard,
        now.operations,
        status.display_name,
    )


def _list_removed_groups(before: Element, after: Element) -> list[str]:
    """Return the groups of which neither the ID nor a resource remains. A renamed group is not among them."""
    remaining = meta.index_resources(after)
    old_groups = groups.map_resources_to_groups(before)
    kept = {name for resource, name in old_groups.items() if resource in remaining or name in remaining}
    return sorted(set(old_groups.values()) - kept)


def _check_isolated_change(changed_sections: Set[str], node: str) -> ConfigFinding:
    """Return the warning for a change on an isolated node, or raise ControlError if it is not permitted there.

    Only cluster properties may change, because one such as no-quorum-policy may be needed to recover.
    """
    title = attributes.SettingScope().title
    if changed_sections != {title}:
        raise ControlError("pcmk-refused-isolated", node=node)
    text = coded("pcmk-change-isolated", node=node)
    return ConfigFinding(severity="warning", code="pcmk-change-isolated", text=text, location=title)


def _report_verification(problems: Sequence[str], group: str, *, is_rejected: bool) -> list[ConfigFinding]:
    """Return the problems from crm_verify as warnings or, if Pacemaker rejects the change, as at least one error."""
    if not is_rejected:
        return [ConfigFinding(severity="warning", code="pcmk-verify", text=text, location=group) for text in problems]
    texts = [coded("pcmk-schema-violation", reason=problem) for problem in problems or ["-"]]
    return [ConfigFinding(severity="error", code="pcmk-verify", text=text, location=group) for text in texts]


async def _predict_options(state: PacemakerSnapshot, after: Element, path: Path) -> Element:
    """Return crm_mon's output with the cluster options of the CIB `after`, which is stored at `path`."""
    if attributes.SettingScope().read(state.cib) == attributes.SettingScope().read(after):
        return state.mon
    mon = tools.parse_xml((await tools.run(*snapshot.CRM_MON_ARGV, cib=path)).stdout)
    return state.mon if mon is None or mon.find("summary") is None else mon


def _collect_addresses(cib: Element) -> dict[str, Address]:
    """Return the virtual IPs of all resources, by IP address."""
    specs = map(primitives.from_element, cib.iterfind("configuration/resources//primitive"))
    return {ip: Address(ip, device=spec.parameters.get("nic")) for spec in specs if (ip := primitives.get_ip(spec))}


# -- Agents ------------------------------------------------------------------------------------------------------------


def read_advised_timeouts(spec: PrimitiveSpec) -> Mapping[str, int]:
    """Return the timeouts that a resource's agent recommends, in seconds by action."""
    agent = _find_agent(spec)
    return (
        metadata.read_advised_timeouts(agent.path)
        if isinstance(agent, ResolvedAgent) and agent.kind is AgentClass.OCF
        else {}
    )


def _find_agent(spec: PrimitiveSpec) -> ResolvedAgent | MissingAgent | None:
    """Look up a primitive's agent on this host. Return None for classes that only Pacemaker can resolve."""
    resource = _spec_to_resource(spec)
    return find_stock_agent(resource, AGENT_PATHS) if resource is not None else None


def _spec_to_resource(spec: PrimitiveSpec) -> Resource | None:
    cls, provider, kind = spec.agent
    args = tuple(f"{name}={value}" for name, value in spec.parameters.items())
    match cls:
        case "ocf":
            return Resource(kind, cls, f"{provider}:{kind}", args)
        case "systemd":
            return Resource(kind, cls, kind if kind.endswith(UNIT_SUFFIXES) else f"{kind}.service")
        case "lsb":
            return Resource(kind, "script", kind)
    return None


# -- Diffs and validation ----------------------------------------------------------------------------------------------


def describe_cib(cib: Element) -> dict[str, list[str]]:
    """Return readable lines for each group and each kind of settings, by name. Passwords are not masked."""
    return attributes.describe_settings(cib) | groups.describe_all(cib)


def _describe_lasting(cib: Element) -> dict[str, list[str]]:
    """Like `describe_cib`, without the temporary constraints of an undo, whose expiry differs in every plan."""
    cib = copy.deepcopy(cib)
    undo.remove_returns(cib)
    return describe_cib(cib)


def _diff_cibs(before: Element, after: Element) -> Iterator[tuple[str, list[str]]]:
    """Yield the name and unified diff of each changed part of `describe_cib`, without file and hunk headers."""
    old, new = _describe_lasting(before), _describe_lasting(after)
    for name in dict.fromkeys([*new, *old]):
        old_text, new_text = ("\n".join(descriptions.get(name, ())).encode() for descriptions in (old, new))
        if old_text != new_text:
            yield (
                name,
                [
                    diff_line
                    for diff_line in format_diff(old_text, new_text, name, name)[2:]
                    if not diff_line.startswith("@@")
                ],
            )


def mask_cib_secrets(parts: Mapping[str, list[str]], *cibs: Element) -> dict[str, list[str]]:
    """Mask the passwords of these CIBs in their descriptions or diffs, including those that contain `::`."""
    pairs = {(pair.get("name", ""), pair.get("value", "")) for cib in cibs for pair in cib.iter("nvpair")}
    secrets = sorted((pair for pair in pairs if is_secret_name(pair[0])), key=lambda pair: -len(pair[1]))

    def mask(line: str) -> str:
        for name, value in secrets:
            line = line.replace(f"{name}={value}", mask_parameter(name, value))
        return mask_secrets(line)

    return {name: [mask(line) for line in lines] for name, lines in parts.items()}


def _check_changed_resources(before: Element, after: Element, group: str) -> Iterator[ConfigFinding]:
    """Yield the problems that this node finds with the group's new and changed resources."""
    old_members = {
        member: item for name in groups.list_names(before) for member, item in groups.get_members(before, name).items()
    }
    new_members = {
        member: item for name in groups.list_names(after) for member, item in groups.get_members(after, name).items()
    }
    group_by_resource = groups.map_resources_to_groups(after)
    old_modes, new_modes = _map_clone_modes(before), _map_clone_modes(after)
    for member, spec in (groups.get_members(after, group) if group else {}).items():
        is_changed = old_members.get(member) != spec
        mode = new_modes.get(member, "no")
        if not is_changed and old_modes.get(member, "no") == mode:
            continue
        subjects = [value for name, value in spec.parameters.items() if not is_secret_name(name)]
        if len(subjects) == len(spec.parameters):  # --json prints the subjects
            subjects.insert(0, primitives.format_spec(spec))
        ip = primitives.get_ip(spec)
        duplicate = next(
            (item for item in new_members if item != member and ip and primitives.get_ip(new_members[item]) == ip), None
        )
        if duplicate is not None:
            text = coded("pcmk-address-used", ip=ip, group=group_by_resource[duplicate])
            yield ConfigFinding(severity="error", code="pcmk-address-used", text=text, location=group, values=subjects)
        problems = [*_check_resource(spec)] if is_changed else []
        was_single = member in old_members and old_members[member].agent == spec.agent and member not in old_modes
        if mode == "no" and not was_single:
            problems += _check_boot_start(spec)
        for item in (*problems, *check_clone_member(member, spec, _find_agent(spec), mode)):
            text = coded(item.code, **dict(item.args))
            yield ConfigFinding(
                severity=item.severity.value, code=item.code, text=text, location=group, values=subjects
            )


def _map_clone_modes(cib: Element) -> dict[str, roles.CloneMode]:
    return {name: roles.get_clone_mode(clone) for name, clone in roles.map_clones(cib).items()}


def _check_resource(spec: PrimitiveSpec) -> Sequence[Problem]:
    findings = ProblemReport("")
    resource = _spec_to_resource(spec)
    agent = _find_agent(spec)
    if isinstance(agent, ResolvedAgent) and resource is not None:
        preflight.check_agent(agent, resource, 0, findings)
        units.check_units([units.ConfiguredAgent(agent, resource, 0)], findings)
    elif isinstance(agent, MissingAgent) and agent.code == "script-missing":
        suggestion = (
            f"systemd:{agent.suggested_unit.removesuffix('.service')}" if agent.suggested_unit else agent.suggestion
        )
        findings.error(
            0, "pcmk-no-script-near" if suggestion else "pcmk-no-script", kind=agent.kind, closest=suggestion
        )
    elif spec.agent[0] == "stonith":
        for name in spec.parameters:
            if name.startswith("pcmk_") and not fence_agents.PCMK_PARAM_PATTERN.fullmatch(name):
                findings.error(0, "pcmk-parameter", name=name)
    elif isinstance(agent, MissingAgent):
        preflight.report_missing_agent(agent, 0, AGENT_PATHS.config_dir, findings)
    return findings.finish()


def _check_boot_start(spec: PrimitiveSpec) -> Sequence[Problem]:
    """Reject a unit that this node starts at boot. Pacemaker stops the surplus copies, but disables none."""
    findings = ProblemReport("")
    agent = _find_agent(spec)
    with contextlib.suppress(OSError):  # `_check_resource` reports that
        if isinstance(agent, ResolvedAgent) and is_enabled_at_boot(unit := find_unit_name(agent)):
            findings.error(0, "pcmk-unit-enabled", unit=unit)
    return findings.finish()


async def _run_crm_verify(cib_path: Path) -> list[str]:
    """Return the errors and warnings of crm_verify(8) for a CIB file.

    Messages about fencing are omitted, because `hbcore.pacemaker.stop_reasons` reports those problems. So are messages
    about schema validation.
    """
    result = await tools.run("crm_verify", "--xml-file", str(cib_path), "--verbose")
    messages = [match[1] for line in result.stderr.splitlines() if (match := _VERIFY_MESSAGE_PATTERN.search(line))]
    return [redact_secrets(text) for text in messages if not _REPORTED_ELSEWHERE_PATTERN.search(text)]


# -- Stopping removed resources ----------------------------------------------------------------------------------------


def _require_stopped_on_dropped_nodes(before: Element, after: Element, status: ClusterStatus) -> None:
    """Refuse to exclude a node on which a resource is active, has failed or may be running: it is not probed again."""
    for node in status.nodes:
        dropped = node_limits.list_excluded_resources(after, node.name)
        dropped -= node_limits.list_excluded_resources(before, node.name)
        for group in status.groups:
            for item in (item for item in group.resources if get_resource_id(item) in dropped):
                if item.node == node.name or node.state in ("unclean", "fencing"):
                    raise ControlError("pcmk-drops-unstopped", group=group.name, node=node.name)


def _find_resources_to_stop(before: Element, after: Element, running: Set[str]) -> dict[str, list[str]]:
    """Return the running resources that the change removes or takes out of a clone or role, keyed by what to stop.

    They must be stopped before the change, while Pacemaker still knows their stop order. An IP address that is removed
    from a group that remains is not included: it depends on nothing, and stopping it first would interrupt every
    resource that starts after it.
    """
    remaining = groups.map_resources_to_groups(after)
    to_stop = dict[str, list[str]]()
    downgraded = _list_downgraded_clones(before, after)
    for name in groups.list_names(before):
        members = groups.get_members(before, name)
        removed = [member for member in members if member not in remaining and member in running]
        if name in downgraded and running & members.keys():
            to_stop[name] = [member for member in members if member in running]
        elif removed and not any(member in remaining for member in members):
            to_stop[name] = removed
        else:
            to_stop |= {member: [member] for member in removed if members[member].agent != VIP_AGENT}
    return to_stop


def _list_downgraded_clones(before: Element, after: Element) -> set[str]:
    """Return the clones of `before` whose resources remain, but are no longer cloned or no longer promotable."""
    remaining = groups.map_resources_to_groups(after)
    new_modes = _map_clone_modes(after)
    return {
        clone.get("id", "")
        for name, clone in roles.map_clones(before).items()
        if name in remaining and new_modes.get(name) not in ("promotable", roles.get_clone_mode(clone))
    }


def _write_held_cib(cib: Element, to_stop: Mapping[str, Sequence[str]], path: Path) -> None:
    held_cib = copy.deepcopy(cib)
    for name in to_stop:
        groups.hold_stopped(held_cib, name, _compute_hold_expiry())
    path.write_text(ElementTree.tostring(held_cib, encoding="unicode"))


async def _simulate_restart(
    before: Element, after: Element, to_stop: Mapping[str, Sequence[str]], temp_dir: Path
) -> tuple[list[Element], list[str]]:
    """Return the scheduler's actions for stopping `to_stop` and then making the change, and crm_verify's messages.

    Raises:
        ControlError: The simulation failed.
    """
    held_path = temp_dir / "held.xml"
    path = temp_dir / "stopped.xml"
    _write_held_cib(before, to_stop, held_path)
    _, stops = await planner.run_scheduler("--xml-file", str(held_path))
    result = await tools.run("crm_simulate", "--xml-file", str(held_path), "--simulate", "--save-output", str(path))
    stopped = None if result.exit_code else tools.parse_xml(path.read_text())
    if stopped is None:
        raise ControlError.from_message(tools.describe_refusal(result))
    changed = Element(after.tag, after.attrib)
    changed.extend([*after.findall("configuration"), *stopped.findall("status")])
    path.write_text(ElementTree.tostring(changed, encoding="unicode"))
    (_, starts), problems = await asyncio.gather(planner.run_scheduler("--xml-file", str(path)), _run_crm_verify(path))
    return [*(stops or ()), *(starts or ())], problems


async def _simulate_interruptions(cib: Element, to_stop: Mapping[str, Sequence[str]], temp_dir: Path) -> list[Element]:
    """Predict which other resources Pacemaker would also stop while those in `to_stop` are being stopped.

    Each is returned as a scheduler action of type "restart", for the preview.
    """
    if not to_stop:
        return []
    path = temp_dir / "held.xml"
    _write_held_cib(cib, to_stop, path)
    _, actions = await planner.run_scheduler("--xml-file", str(path))
    removed = {member for members in to_stop.values() for member in members}
    interruptions = [
        action
        for action in actions or ()
        if action.get("action") == "stop" and strip_clone_suffix(action.get("resource", "")) not in removed
    ]
    for action in interruptions:
        action.set("action", "restart")
        action.set("reason", format_message("pcmk-interrupted"))
    return interruptions


def _compute_hold_expiry() -> str:
    """Return the ISO 8601 time at which a temporary stop (`groups.hold_stopped`) set now should expire.

    The expiry lets the resources start again if this process dies before it lifts the stop.
    """
    return (datetime.now(UTC) + timedelta(seconds=STOP_TIMEOUT_S)).strftime("%Y-%m-%dT%H:%M:%SZ")


async def _stop_resources(to_stop: Mapping[str, Sequence[str]]) -> None:
    """Stop groups and resources through a self-expiring CIB setting, and wait until they are down.

    `to_stop` has the form of `CibChange.to_stop`.

    Raises:
        ControlError: A resource is still running and cannot be stopped, or did not stop in time.
    """
    if not to_stop:
        return

    def hold_all(cib: Element) -> None:
        for name in to_stop:
            groups.hold_stopped(cib, name, _compute_hold_expiry())

    await planner.patch_cib(hold_all)
    deadline = time.monotonic() + STOP_TIMEOUT_S
    removed = [member for members in to_stop.values() for member in members]
    while still_running := await _filter_running(removed):
        _, actions = await planner.run_scheduler("--live-check")
        stuck = all(action.get("blocked") == "true" for action in actions or ()) and bool(
            await _filter_running(removed)
        )
        if stuck or time.monotonic() > deadline:
            raise ControlError(
                "pcmk-not-stopped", names=", ".join(still_running), reason=await _find_stop_blocker(still_running)
            )
        await asyncio.sleep(POLL_INTERVAL_S)


async def _filter_running(names: Sequence[str]) -> list[str]:
    """Return those of the named resources that are active on any node."""
    mon = (await snapshot.capture()).mon if names else None
    active = (
        [resource for resource in mon.iter("resource") if resource.get("active") == "true"] if mon is not None else []
    )
    active_names = {strip_clone_suffix(resource.get("id", "")) for resource in active}
    return [name for name in names if name in active_names]


async def _find_stop_blocker(names: Sequence[str]) -> str:
    """Return a message from the cluster status that explains why these resources do not stop, or "" if none does."""
    status = Observation.from_snapshot(await snapshot.capture()).status
    affected_groups = [
        group for group in status.groups if any(get_resource_id(resource) in names for resource in group.resources)
    ]
    failed = [
        resource for group in affected_groups for resource in group.resources if resource.state in ("blocked", "failed")
    ]
    reasons = [reason.coded for resource in failed for reason in resource.reasons] or [
        add_remedy(reason.coded) for group in affected_groups for reason in group.reasons
    ]
    return reasons[0] if reasons else ""
