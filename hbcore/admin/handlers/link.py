"""Add and remove heartbeat links in the ha.cf of all nodes."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from hbcore.admin.change.file_change import plan_file_change
from hbcore.admin.change.ha_cf_change import apply_change, decode_file
from hbcore.admin.dispatch import AdminContext, ChangePlan, plan_change
from hbcore.admin.name_matching import resolve_name
from hbcore.api.errors import ControlError
from hbcore.api.requests.link import AddLink, RemoveLink
from hbcore.api.schema.replication import ConfigFinding, DirectiveEdit, HaCfChange
from hbcore.config.load import parse_draft
from hbcore.config.parsers.ha_cf_links import DEFAULT_PORT, MCAST_EXAMPLE
from hbcore.file_text import encode_text
from hbcore.host.net.procfs_net import PROC, list_local_addresses
from hbcore.host.storage.config_versions import FileContents
from hbcore.messages.coded_text import coded
from hbcore.model.config import ClusterConfig
from hbcore.paths import get_local_node_name

DEFAULT_GROUP = MCAST_EXAMPLE[1]


@plan_change.register
def plan_add(request: AddLink, context: AdminContext) -> ChangePlan:
    before, config = _read_config(context)
    if request.media != "mcast" and (request.port or request.ttl):
        raise ControlError("link-mcast-option")
    if len(request.addresses) > {"ucast": len(request.addresses), "mcast": 1}.get(request.media, 0):
        raise ControlError("link-unexpected-address", media=request.media, address=request.addresses[-1])
    devices = _map_devices(request, config)
    edits = [DirectiveEdit(node=node, add=_build_directives(request, config, node, devices[node])) for node in devices]
    for directive in (directive for edit in edits if edit.node == get_local_node_name() for directive in edit.add):
        for link in config.links:
            if link.directive != directive and link.directive.split()[:4] == directive.split()[:4]:
                raise ControlError("link-exists", link=link.directive, device=link.device, group=link.target)
    plan = _plan_edits(context, before, config, edits)
    for node, findings in plan.preview.findings.items():
        # This is only a warning elsewhere, because an interface may appear after hbcored has started.
        if node and any(item.code.startswith("device-missing") and devices[node] in item.values for item in findings):
            raise ControlError("link-device-absent", node=node, device=devices[node])
    return plan


@plan_change.register
def plan_remove(request: RemoveLink, context: AdminContext) -> ChangePlan:
    before, config = _read_config(context)
    keywords = {"bcast": ("bcast", "udp"), "serial": ("serial",)}.get(
        request.media, (request.media, f"{request.media}6")
    )
    targets = [address.rpartition("=")[2] for address in request.addresses] or [""]
    edits = [
        DirectiveEdit(node=node, remove=[f"{word} {device} {to}".rstrip() for word in keywords for to in targets])
        for node, device in _map_devices(request, config).items()
    ]
    plan = _plan_edits(context, before, config, edits)
    if plan.preview.changed:
        return plan
    text = coded("link-absent", links=", ".join(link.directive for link in config.links))
    note = ConfigFinding(severity="note", code="link-absent", text=text, location="ha.cf")
    findings = {node: [*existing, note] for node, existing in plan.preview.findings.items()}
    return replace(plan, preview=replace(plan.preview, findings=findings))


def _read_config(context: AdminContext) -> tuple[FileContents, ClusterConfig]:
    files = context.read_files()
    if files["ha.cf"] is None:
        raise ControlError("config-no-files", path=context.config_dir)
    return files, parse_draft(files)


def _plan_edits(
    context: AdminContext, before: FileContents, config: ClusterConfig, edits: list[DirectiveEdit]
) -> ChangePlan:
    if (node := get_local_node_name()) not in config.nodes:
        raise ControlError("link-not-a-node", node=node, nodes=", ".join(config.nodes))
    change = HaCfChange(edits=edits)
    text = apply_change((), node, decode_file(before), change)
    return plan_file_change(context, before, {**before, "ha.cf": encode_text(text, before["ha.cf"])}, ha_cf=change)


def _map_devices(request: AddLink | RemoveLink, config: ClusterConfig) -> dict[str, str]:
    """Return the name of the link's device on each node."""
    return dict.fromkeys(config.nodes, request.device) | _parse_pairs(request.node_device, config, "NODE=DEVICE")


def _parse_pairs(words: Sequence[str], config: ClusterConfig, form: str) -> dict[str, str]:
    pairs = {}
    for word in words:
        node, _, value = word.partition("=")
        if not node or not value:
            raise ControlError("link-bad-pair", value=word, form=form, nodes=", ".join(config.nodes))
        pairs[resolve_name("node", node, config.nodes)] = value
    return pairs


def _build_directives(request: AddLink, config: ClusterConfig, node: str, device: str) -> list[str]:
    if request.media == "mcast":
        group = request.addresses[0] if request.addresses else DEFAULT_GROUP
        keyword = "mcast6" if ":" in group else "mcast"
        return [f"{keyword} {device} {group} {request.port or DEFAULT_PORT} {request.ttl or 1} 0"]
    if request.media != "ucast":
        return [f"{request.media} {device}"]
    addresses = _parse_pairs(request.addresses, config, "NODE=ADDRESS")
    if missing := [name for name in config.nodes if name not in addresses]:
        raise ControlError("link-address-missing", node=missing[0])
    # Either every unicast link lists the node's own address or none does; see hbcore.admin.check.unicast.
    targets = {link.target for link in config.links if link.is_unicast}
    lists_self = not targets or not targets.isdisjoint(list_local_addresses(PROC))
    return [
        f"{'ucast6' if ':' in addresses[name] else 'ucast'} {device} {addresses[name]}"
        for name in config.nodes
        if lists_self or name != node
    ]
