"""List, add, remove and test the fence devices in hbcore.yaml.

A node's value under `fencing` is a list of entries. An entry is one device, or several under `together`.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from msgspec.structs import replace

from hbcore.admin import fence_metadata, fencing_offer, name_matching, pair_watchdog
from hbcore.admin.change.rollout import Rollout, query_peers
from hbcore.admin.change.staging import problem_to_api
from hbcore.admin.dispatch import (
    AdminContext,
    ChangePlan,
    ProgressCallback,
    answer_query,
    plan_change,
)
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.groups.settings import make_absence_note, make_finding
from hbcore.api.client.connection import query_node
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.fence import (
    AddFenceDevice,
    CheckFenceDevices,
    CheckNewFenceDevice,
    ChooseWatchdog,
    DescribeFenceAgent,
    FenceAgentInfo,
    FenceCheck,
    FenceDeviceInfo,
    FencingInfo,
    InspectReservations,
    ListFenceAgents,
    ListFenceDevices,
    RemoveFenceDevice,
    ReservationSupport,
    WatchdogOffer,
)
from hbcore.api.schema.agents import AgentDetails
from hbcore.api.schema.changes import ApplyResult
from hbcore.api.schema.replication import ConfigFinding
from hbcore.config.edit import yaml_edit
from hbcore.config.parsers import ha_cf_directives
from hbcore.config.parsers.fence_devices import AGENT_NAME, CUTS_POWER, TOGETHER, needs_power_declaration
from hbcore.config.parsers.params import FILE_SUFFIX
from hbcore.config.storage_fencing import complete_devices
from hbcore.daemon.drivers.fencing import (
    EXIT_OFF,
    batch_devices,
    check_sbd_timeouts,
    find_fabric_error,
    resolve_secret_paths,
    run_fence_agent,
)
from hbcore.file_text import decode_text
from hbcore.messages.coded_text import coded, join_sentences
from hbcore.model.config import SECOND, ClusterConfig, FenceDevice, FenceMethod
from hbcore.model.watchdog import derive_watchdog_policy
from hbcore.paths import get_local_node_name
from hbcore.redact import KNOWN_SECRETS, MASK, is_secret_name

CHECK_TIMEOUT_S = 120.0  # for all checks on one node; below the API's timeout for a request
REGISTRATION_WAIT_S = 10.0  # for a node to register its key with a new storage fence device, which until then says off
UNSAVED_SECRET_PATH = "secrets/unsaved"  # only validated, never read
DEFAULT_TIMEOUT_NS = FenceDevice("", "").timeout_ns

Entry = dict[str, Any]


# -- Listing -----------------------------------------------------------------------------------------------------------


@answer_query.register
def list_devices(request: ListFenceDevices, context: AdminContext) -> FencingInfo:
    config, problems = context.load_draft()
    findings = [problem_to_api(p) for p in problems if p.code.startswith(("unsupported-stonith", "fencing-"))]
    return FencingInfo(
        devices=[info for _, info in _describe_devices(config)],
        methods={node: config.fence_method(node) for node in config.nodes},
        findings=[*findings, *_describe_protection(config)],
    )


@answer_query.register
def list_agents(request: ListFenceAgents, context: AdminContext) -> list[FenceAgentInfo]:
    return fence_metadata.list_agents()


@answer_query.register
def describe_agent(request: DescribeFenceAgent, context: AdminContext) -> AgentDetails:
    _require_agent_name(request.agent)
    return fence_metadata.describe_agent(request.agent)


@answer_query.register
def offer_watchdog(request: ChooseWatchdog, context: AdminContext) -> WatchdogOffer:
    return pair_watchdog.make_local_offer(request)


def _describe_devices(config: ClusterConfig) -> Iterator[tuple[FenceDevice, FenceDeviceInfo]]:
    for node in config.fenceable_nodes:
        for level, batch in enumerate(batch_devices([device for device in config.fencing if device.node == node]), 1):
            for device in batch:
                params = dict(device.options) | {name + FILE_SUFFIX: path for name, path in device.secrets}
                if device.follows_groups:  # a form that is filled from these must not turn them into a fixed list
                    del params["devices"]
                if needs_power_declaration(device.agent):
                    params[CUTS_POWER] = "true"
                if not device.reboot:
                    params["action"] = "off"
                if device.timeout_ns != DEFAULT_TIMEOUT_NS:
                    params["timeout"] = f"{device.timeout_ns / SECOND:g}"
                yield device, FenceDeviceInfo(node=node, level=level, agent=device.agent, params=params)


def _describe_protection(config: ClusterConfig) -> Iterator[ConfigFinding]:
    """Yield a finding for each way in which nodes are protected. It is a warning if a fence device is missing."""
    nodes_by_method: dict[FenceMethod, list[str]] = defaultdict(list)
    for node in config.nodes_to_fence:
        nodes_by_method[config.fence_method(node)].append(node)
    for method, nodes in sorted(nodes_by_method.items()):
        is_protected = method in ("device", "watchdog")
        code = f"fence-method-{method}"
        yield make_finding("note" if is_protected else "warning", code, nodes=", ".join(nodes), node=nodes[0])
    overruled = zip(config.fencing, config.effective_fencing, strict=True)
    if kept_off := dict.fromkeys(device.node for device, effective in overruled if device != effective):
        yield make_finding("note", "fence-stays-off", nodes=", ".join(kept_off))
    registered = config.storage_fenced_nodes
    if registered and (locked_out := [node for node in config.nodes_to_fence if node not in registered]):
        yield make_finding("warning", "fence-storage-no-key", nodes=", ".join(locked_out))
    if config.fencing and not config.fences_all_groups and not any(group.exclusive for group in config.groups):
        yield make_finding("note", "fence-no-exclusive-group")


# -- Changes -----------------------------------------------------------------------------------------------------------


@plan_change.register
def plan_add(request: AddFenceDevice, context: AdminContext) -> ChangePlan:
    if request.replace + request.fallback + request.together > 1:
        raise ControlError("options-conflict", options="--replace, --fallback, --together")
    _require_agent_name(request.agent)
    editor = GroupFileEditor(context)
    node = name_matching.resolve_name("node", request.node, editor.config.nodes, allow_prefix=False)
    path = yaml_edit.find_fencing_path(editor.yaml, node)
    entries: list[Entry] = yaml_edit.list_items(editor.yaml, path)
    existing = [device for entry in entries for device in _list_members(entry)]
    device = _build_device(request, editor, existing)
    # One of two outlets would report success with the node still on.
    if request.replace and any(TOGETHER in entry for entry in entries):
        raise ControlError("fence-replace-together", node=node)
    if request.together and len(existing) > 1 and device in entries:
        raise ControlError("fence-device-used-alone", node=node)
    if entries == [device] or (device in existing and not request.replace):
        pair_watchdog.add_to_plan(editor, context)
        return _plan_with_protection(editor)
    fence_metadata.require_valid_device(node, device)
    if not entries or request.replace:
        editor.yaml = yaml_edit.set_data(editor.yaml, path, device)
    elif request.fallback:
        editor.yaml = yaml_edit.add_item(editor.yaml, path, device)
    elif request.together:
        if not _belongs_to_last_level(device, entries):
            raise ControlError("fence-together-ambiguous", node=node)
        editor.yaml = yaml_edit.add_item(editor.yaml, path, {TOGETHER: [*_list_members(entries[-1]), device]})
        editor.yaml = yaml_edit.remove_item(editor.yaml, path, len(entries) - 1)
    else:
        raise ControlError("fence-device-exists", node=node, agent=existing[0]["agent"])
    pair_watchdog.add_to_plan(editor, context)
    plan = _plan_with_protection(editor)

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        result = plan.apply(on_progress)
        if result.refusal is not None or not result.config_digest or not context.wait:
            return result
        on_progress(make_message("fence-checking", node=node))
        return _add_check_results(result, node, context)

    return ChangePlan(plan.preview, apply)


def _belongs_to_last_level(outlet: Entry, entries: Sequence[Entry]) -> bool:
    """True if only the last entry can have the node's other outlet, judging by the agents."""
    *earlier, last = entries
    if not earlier:
        return True
    if any(entry.get("agent") == outlet["agent"] for entry in earlier):
        return False
    return any(member["agent"] == outlet["agent"] for member in _list_members(last))


def _plan_with_protection(editor: GroupFileEditor) -> ChangePlan:
    """Return the plan with the remaining gaps in fencing, which replace the validation's briefer warning."""
    plan = editor.plan()
    findings = {
        node: [finding for finding in found if finding.code != "node-not-fenced"]
        for node, found in plan.preview.findings.items()
    }
    plan = ChangePlan(replace(plan.preview, findings=findings), plan.apply)
    # Whether a device protects its node is known only after the test that follows the change.
    return plan.add_findings([f for f in _describe_protection(editor.config) if f.code != "fence-method-device"])


def _require_agent_name(agent: str) -> None:
    """Refuse anything but a fence agent, and say what replaces a watchdog or one of heartbeat's device types."""
    if agent == "watchdog":
        raise ControlError("fence-agent-watchdog")
    if AGENT_NAME.fullmatch(agent) is None:
        code, args = ha_cf_directives.suggest_stonith_replacement(["stonith", agent])
        if code == "unsupported-stonith-manual":
            raise ControlError("fence-agent-manual")
        raise ControlError("fence-agent-invalid", example=args.get("agent", "fence_ipmilan"))


def _build_device(request: AddFenceDevice, editor: GroupFileEditor, existing: Sequence[Entry]) -> Entry:
    """Return the device as hbcore.yaml holds it. Its secrets are added to the draft, unless they are already stored."""
    device = {"agent": request.agent}
    # Prefer the file of the device that is being repeated, in case several files hold the same secret.
    similar = sorted(existing, key=lambda other: -len(other.items() & _decode_params(request).items()))
    for name, value in _decode_params(request).items():
        if is_secret_name(name):
            key = name + FILE_SUFFIX
            device[key] = editor.store_secret(f"fence-{name}", value, [other[key] for other in similar if key in other])
        else:
            device[name] = value.strip()
    return device


def _decode_params(request: AddFenceDevice | RemoveFenceDevice | CheckNewFenceDevice) -> dict[str, str]:
    params = {name: decode_text(value) for name, value in request.params.items()}
    for name, value in params.items():
        # A line break would start another option for the agent.
        if name == "agent" or not value.strip() or not (name + value).isprintable():
            raise ControlError("fence-param-unusable", name=name)
    return params


def _list_members(entry: Entry) -> list[Entry]:
    return list(entry.get(TOGETHER) or [entry])


@plan_change.register
def plan_remove(request: RemoveFenceDevice, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    config = editor.config
    wanted = _decode_params(request) | ({"agent": request.agent} if request.agent else {})
    try:
        known = list(dict.fromkeys((*config.nodes, *config.fenceable_nodes)))
        node = name_matching.resolve_name("node", request.node, known, allow_prefix=False)
    except ControlError as error:
        return editor.plan().add_findings([make_absence_note(error, "hbcore.yaml")])
    path = yaml_edit.find_fencing_path(editor.yaml, node)
    entries: list[Entry] = yaml_edit.list_items(editor.yaml, path)
    matches = [n for n, entry in enumerate(entries) if any(wanted.items() <= m.items() for m in _list_members(entry))]
    for index in reversed(matches):
        editor.yaml = yaml_edit.remove_item(editor.yaml, path, index)
    if not matches:
        editor.notes.append(make_absence_note(ControlError("fence-no-match", node=node), "hbcore.yaml"))
    elif len(matches) < len(entries):
        editor.notes.append(make_finding("warning", "fence-fallback-lost", node=node))
    if config.storage_fenced_nodes and not editor.config.storage_fenced_nodes:
        editor.notes.append(make_finding("warning", "fence-reservation-remains"))
    if derive_watchdog_policy(config).is_pair_watchdog and not derive_watchdog_policy(editor.config).device:
        editor.notes.append(make_finding("note", "pair-watchdog-unused", device=config.pair_watchdog))
    return _plan_with_protection(editor)


# -- Testing -----------------------------------------------------------------------------------------------------------


@answer_query.register
def inspect_reservations(request: InspectReservations, context: AdminContext) -> ReservationSupport:
    return fencing_offer.inspect_disks(request)


@answer_query.register
def check_devices(request: CheckFenceDevices, context: AdminContext) -> list[FenceCheck]:
    config, _ = context.load_draft()
    node = request.node and name_matching.resolve_name("node", request.node, config.nodes)
    devices = [(device, info) for device, info in _describe_devices(config) if node in ("", device.node)]
    if not devices:
        raise ControlError("fence-none-for-node", node=node) if node else ControlError("fence-none")
    return _check_from_all_nodes(devices, CheckFenceDevices(node=node), config, context)


@answer_query.register
def check_new_device(request: CheckNewFenceDevice, context: AdminContext) -> list[FenceCheck]:
    _require_agent_name(request.agent)
    config, _ = context.load_draft()
    node = name_matching.resolve_name("node", request.node, config.nodes, allow_prefix=False)
    params = _decode_params(request)
    secrets = {name: value for name, value in params.items() if is_secret_name(name)}
    KNOWN_SECRETS.add(*secrets.values())  # the agent may repeat them in its error message
    options = {name: value.strip() for name, value in params.items() if name not in secrets}
    placeholders = {name + FILE_SUFFIX: UNSAVED_SECRET_PATH for name in secrets}
    device = fence_metadata.require_valid_device(node, {"agent": request.agent, **options, **placeholders})
    (device,) = complete_devices([device], config.groups)
    # As in `plan_add`, MASK stands for a secret that the node's current device has.
    stored = dict(secret for other in reversed(config.fencing) if other.node == node for secret in other.secrets)
    if any(value == MASK and name not in stored for name, value in secrets.items()):
        raise ControlError("group-masked", mask=MASK)
    device = replace(
        device,
        options=(*device.options, *((name, value) for name, value in secrets.items() if value != MASK)),
        secrets=(
            *((name, path) for name, path in device.secrets if name not in secrets),  # given as NAME_file=PATH
            *((name, stored[name]) for name, value in secrets.items() if value == MASK),
        ),
    )
    info = FenceDeviceInfo(node=node, level=1, agent=request.agent, params=options)
    checks = _check_from_all_nodes([(device, info)], request, config, context)
    if device.is_storage_fence:  # it reports "off" until the node has registered its key, after the device is saved
        return [replace(check, power="unknown", error=None) if check.power == "off" else check for check in checks]
    return checks


def _check_from_all_nodes(
    devices: Sequence[tuple[FenceDevice, FenceDeviceInfo]],
    peer_request: CheckFenceDevices | CheckNewFenceDevice,
    config: ClusterConfig,
    context: AdminContext,
) -> list[FenceCheck]:
    """Check each device from every server except the one that it fences. `peer_request` has a peer do its part."""
    rollout = None if context.local_only else Rollout.from_config_dir(context.config_dir)
    local_node = rollout.local_node if rollout else get_local_node_name()
    if local_node in config.witnesses:
        raise ControlError("witness-cannot-fence", node=local_node)
    usable = [(device, info) for device, info in devices if device.node != local_node]
    if context.local_only:
        return asyncio.run(_check_locally(usable, local_node, context))
    running = {local_node, *(rollout.peers if rollout else ())}
    peers = [peer for peer in config.resource_nodes if peer != local_node and any(d.node != peer for d, _ in devices)]

    async def check_here() -> list[FenceCheck]:
        if rollout is not None and usable:  # through the daemon, so that its health reflects the result
            with contextlib.suppress(ControlError):
                return await query_node(lambda client: client.query(peer_request, local_only=True), tool="hbctl")
        return await _check_locally(usable, local_node, context)

    async def check_everywhere() -> tuple[list[FenceCheck], dict[str, list[FenceCheck] | ControlError]]:
        remote = asyncio.to_thread(query_peers, rollout, peers, peer_request)
        return await asyncio.gather(check_here(), remote)

    checks, replies = asyncio.run(check_everywhere())
    for peer, reply in replies.items():
        answered = [] if isinstance(reply, ControlError) else reply
        error = reply.message if isinstance(reply, ControlError) else make_message("fence-not-on-peer", node=peer)
        for info in (info for _, info in devices if info.node != peer):
            missing = FenceCheck(device=info, checked_from=peer, error=error)
            checks.append(next((check for check in answered if check.device == info), missing))
    for index, check in enumerate(checks):
        if check.power == "off" and check.device.node in running:  # fencing would "succeed" without any effect
            checks[index] = replace(check, error=make_message("fence-wrong-machine", node=check.device.node))
    return sorted(checks, key=lambda check: (check.device.node, check.device.level, check.checked_from))


async def _check_locally(
    devices: Sequence[tuple[FenceDevice, FenceDeviceInfo]], local_node: str, context: AdminContext
) -> list[FenceCheck]:
    """Run the action "status" of each device. Those at one address take turns, as many PDUs allow only one session."""
    locks: dict[str | None, asyncio.Lock] = defaultdict(asyncio.Lock)
    deadline = time.monotonic() + CHECK_TIMEOUT_S

    async def check(device: FenceDevice, info: FenceDeviceInfo) -> FenceCheck:
        if device.lacks_disks:  # it has nothing to ask yet
            return FenceCheck(device=info, checked_from=local_node)
        async with locks[info.params.get("ip") or info.params.get("ipaddr")]:
            timeout_ns = min(device.timeout_ns, max(int(deadline - time.monotonic()), 1) * SECOND)
            (resolved,) = resolve_secret_paths((replace(device, timeout_ns=timeout_ns),), context.config_dir)
            code, output = await run_fence_agent(resolved, "status")
        error = await check_sbd_timeouts(device) if code in (0, EXIT_OFF) else output
        error = error or await find_fabric_error(resolved)
        if not error:
            return FenceCheck(device=info, checked_from=local_node, power="off" if code else "on")
        return FenceCheck(device=info, checked_from=local_node, error=make_message("fence-agent-failed", error=error))

    return await asyncio.gather(*(check(device, info) for device, info in devices))


def _add_check_results(result: ApplyResult, node: str, context: AdminContext) -> ApplyResult:
    """Test a node's devices after a change. A failure becomes the result's refusal; a node that is down does not."""
    deadline = time.monotonic() + REGISTRATION_WAIT_S
    try:
        while True:
            checks = check_devices(CheckFenceDevices(node=node), context)
            failed = [(check, check.error) for check in checks if check.error and check.error.code != "query-node-down"]
            if time.monotonic() > deadline or not any(c.power == "off" and "key" in c.device.params for c, _ in failed):
                break
            time.sleep(1)
    except ControlError as error:
        return replace(result, refusal=make_message("fence-added-unusable", node=node, reason=error.coded))
    if failed:
        reason = join_sentences(
            coded("fence-check-failed", agent=check.device.agent, node=check.checked_from, error=error.coded)
            for check, error in failed[:3]
        )
        return replace(result, refusal=make_message("fence-added-unusable", node=node, reason=reason))
    nodes = ", ".join(dict.fromkeys(check.checked_from for check in checks if check.error is None))
    outcome = make_message("fence-checked", node=node, nodes=nodes) if nodes else make_message("fence-unchecked")
    return replace(result, messages=[*result.messages, outcome])
