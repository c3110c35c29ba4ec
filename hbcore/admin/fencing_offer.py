"""Offer storage fencing for a new group, and set it up (docs/design/fencing.md#lockout).

A plan assumes "no". A client that gets the question with it may ask its user, and plan again with the answer as
`AddGroup.storage_fencing`.

The first node that registers its key also reserves the disk, and the others cannot write until they have followed. If
no node uses the disks yet, one change adds the group and all devices. Otherwise it adds only that node's device, and
`fence add` follows for each of the others.
"""

from __future__ import annotations

import shutil
from collections.abc import Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin import pair_watchdog
from hbcore.admin.change.changeset import find_daemon
from hbcore.admin.change.rollout import query_peers
from hbcore.admin.check.storage_fencing import SG_PERSIST
from hbcore.admin.dispatch import AdminContext, ChangePlan, ProgressCallback, apply_change, preview_change
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.groups.settings import make_finding
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.fence import AddFenceDevice, InspectReservations, ReservationSupport
from hbcore.api.schema.changes import ApplyResult, FencingQuestion
from hbcore.config.edit import yaml_edit
from hbcore.config.storage_fencing import complete_devices
from hbcore.host.fence_agent_paths import SEARCH_PATH
from hbcore.host.storage import block_devices, disk_identity, scsi_reservations
from hbcore.messages.coded_text import coded
from hbcore.model.config import ClusterConfig, FenceDevice, GroupDef

AGENT = "fence_scsi"


class FencingOffer(Struct, frozen=True):
    """Whether storage fencing can be set up together with a new group.

    Attributes:
        disks: The disks that it would reserve.
        user: The node that uses some of them already, or "".
        obstacle: The coded reason why it cannot be set up, or "".
        deserves_note: The disks support reservations, so the plan mentions the obstacle even if nobody has asked.
    """

    disks: tuple[str, ...] = ()
    user: str = ""
    obstacle: str = ""
    deserves_note: bool = False


def inspect_disks(request: InspectReservations) -> ReservationSupport:
    """Answer the request for this host. A disk that does not answer delays that by up to 15 s."""
    identities, errors, mounted = {}, {}, []
    for disk in request.disks:
        device = block_devices.find_block_device(disk)
        if device is None or disk_identity.is_stacked(disk):  # a path that multipath restores would lack the key
            errors[disk] = make_message("fencing-offer-missing" if device is None else "fencing-offer-stacked")
            continue
        try:
            if scsi_reservations.read_keys(disk).keys:  # another cluster may hold the reservation
                errors[disk] = make_message("fencing-offer-reserved")
        except OSError as error:
            errors[disk] = make_message("fencing-offer-rejected", error=str(error.strerror))
        identities[disk] = sorted(disk_identity.identify_disks(disk))
        mounted += [disk] if block_devices.is_mounted(device) else []
    missing = [name for name in (AGENT, SG_PERSIST) if shutil.which(name, path=SEARCH_PATH) is None]
    return ReservationSupport(identities=identities, errors=errors, mounted=mounted, missing_programs=missing)


def make_offer(old: ClusterConfig, new: ClusterConfig, group: GroupDef, context: AdminContext) -> FencingOffer:
    """Ask the disks on all servers whether storage fencing can protect `group`, which `new` adds to `old`."""
    if new.fencing:
        return FencingOffer(obstacle=coded("fencing-offer-configured"))
    servers = new.nodes_to_fence
    devices = [FenceDevice(node, AGENT, follows_groups=True) for node in servers]
    fenced = replace(new, fencing=complete_devices(devices, new.groups))
    if not group.exclusive or not all(fenced.can_fence(node, group) for node in servers):
        return FencingOffer(obstacle=coded("fencing-offer-not-covered", group=group.display_name))
    rollout = None if context.local_only else find_daemon(context.config_dir)
    if rollout is None or rollout.local_node in new.witnesses:
        return FencingOffer(obstacle=coded("fencing-offer-no-daemon"))
    disks = fenced.fencing[0].reserved_disks
    request = InspectReservations(disks=list(disks))
    peers = [node for node in servers if node != rollout.local_node]
    replies = query_peers(rollout, peers, request)
    if rollout.local_node in servers:
        replies[rollout.local_node] = inspect_disks(request)
    owners = {name: status.node for name, status in rollout.groups.items() if status.node}
    users = {owners[one.name] for one in old.groups if one.name in owners and old.list_reserving_nodes(fenced, one)}
    return judge_replies(disks, replies, users)


def judge_replies(
    disks: tuple[str, ...], replies: Mapping[str, ReservationSupport | ControlError], users: set[str]
) -> FencingOffer:
    """Return the offer, given each server's reply and the nodes that run a group that may use one of the disks."""
    supports = {node: reply for node, reply in replies.items() if isinstance(reply, ReservationSupport)}
    for node, support in supports.items():
        for disk, error in support.errors.items():
            return FencingOffer(obstacle=coded("fencing-offer-disk", disk=disk, node=node, reason=error.coded))
    for disk in disks:
        if len({tuple(support.identities.get(disk, ())) for support in supports.values()}) > 1:
            return FencingOffer(obstacle=coded("fencing-offer-differs", disk=disk))
    if silent := [node for node in replies if node not in supports]:
        return FencingOffer(obstacle=coded("fencing-offer-silent", nodes=", ".join(silent)), deserves_note=True)
    for program, code in ((AGENT, "fencing-offer-no-agent"), (SG_PERSIST, "fencing-offer-no-sg-persist")):
        if lacking := [node for node, support in supports.items() if program in support.missing_programs]:
            return FencingOffer(obstacle=coded(code, nodes=", ".join(lacking)), deserves_note=True)
    users = users | {node for node, support in supports.items() if support.mounted}
    if len(users) > 1:
        return FencingOffer(obstacle=coded("fencing-offer-in-use", nodes=", ".join(sorted(users))), deserves_note=True)
    return FencingOffer(disks, min(users, default=""))


def add_question(plan: ChangePlan, offer: FencingOffer, group: GroupDef) -> ChangePlan:
    """Return the plan without storage fencing, with the question or with a note on what is missing for it."""
    if offer.obstacle:
        note = make_finding("note", "fencing-offer-blocked", group=group.display_name, reason=offer.obstacle)
        return plan.add_findings([note]) if offer.deserves_note else plan
    if plan.preview.has_errors or plan.preview.refusal is not None:
        return plan
    args = {"group": group.display_name, "disks": ", ".join(offer.disks)}
    question = FencingQuestion(
        question=make_message("fencing-offer-question", **args),
        advice=make_message("fencing-offer-advice"),
        if_yes=make_message("fencing-offer-if-yes", **args),
        if_no=make_message("fencing-offer-if-no", **args),
    )
    plan = plan.add_findings([make_finding("note", "fencing-offer-available", **args)])
    return replace(plan, preview=replace(plan.preview, storage_fencing=question))


def add_devices(editor: GroupFileEditor, offer: FencingOffer, context: AdminContext) -> list[str]:
    """Add the devices that are safe to add now to the draft, and return the nodes whose devices must follow."""
    if offer.obstacle:
        raise ControlError("fencing-offer-refused", reason=offer.obstacle)
    servers = editor.config.nodes_to_fence
    for node in servers:
        editor.yaml = yaml_edit.set_data(editor.yaml, yaml_edit.find_fencing_path(editor.yaml, node), {"agent": AGENT})
    pair_watchdog.add_to_plan(editor, context)
    editor.notes.append(make_finding("note", "fencing-offer-added", disks=", ".join(offer.disks)))
    later = [node for node in servers if offer.user not in ("", node)]
    for node in later:
        editor.yaml = yaml_edit.remove_key(editor.yaml, yaml_edit.find_fencing_path(editor.yaml, node))
    return later


def add_later_devices(plan: ChangePlan, nodes: Sequence[str], context: AdminContext) -> ChangePlan:
    """Return the plan, followed by `fence add` for each of the nodes."""
    requests = [AddFenceDevice(node=node, agent=AGENT) for node in nodes]

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        result = plan.apply(on_progress)
        for request in requests:
            # Without the wait, nothing shows that the first node has registered its key.
            if result.refusal is not None or not context.wait:
                remains = make_message("fencing-offer-remains", command=request.format_command())
                result = replace(result, messages=[*result.messages, remains])
                continue
            added = _add_device(request, context, on_progress)
            result = replace(
                result,
                refusal=added.refusal,
                messages=[*result.messages, *added.messages],
                version=added.version or result.version,
                config_digest=added.config_digest or result.config_digest,
                undo_id=added.undo_id or result.undo_id,
            )
        return result

    steps = [make_message("fencing-offer-then", command=request.format_command()) for request in requests]
    preview = plan.add_findings([], replaces=["node-not-fenced"]).preview
    return replace(plan, preview=replace(preview, steps=[*preview.steps, *steps]), apply=apply) if nodes else plan


def _add_device(request: AddFenceDevice, context: AdminContext, on_progress: ProgressCallback) -> ApplyResult:
    """Apply one `fence add`. Its refusal says that the group has been added nevertheless."""
    result = apply_change(request, context, preview_change(request, context).base, on_progress)
    if result.refusal is None:
        return result
    failure = make_message("fencing-offer-failed", command=request.format_command(), reason=result.refusal.coded)
    return replace(result, refusal=failure)
