"""Translate fence devices, and refuse a cluster that Pacemaker would protect less than hbcored does.

Pacemaker has only two modes. Without fencing, it assumes at once that a lost node has stopped its resources. With
fencing, it starts nothing until every lost node has been fenced, so each node needs a device.
"""

from __future__ import annotations

from collections.abc import Sequence
from xml.etree.ElementTree import Element, SubElement

from hbcore.admin.export.conversion import Conversion, add_attributes, format_duration
from hbcore.daemon.drivers.fencing import CHECK_INTERVAL_S, batch_devices
from hbcore.model.config import SECOND, ClusterConfig, FenceDevice, GuardMode
from hbcore.pacemaker.cib import policies
from hbcore.pacemaker.cib.primitives import PrimitiveSpec

MAX_LEVELS = 9  # Pacemaker's schema allows no more


def find_arbiter(config: ClusterConfig) -> str:
    """Return the witness that must vote through corosync-qnetd because it cannot be fenced, or ""."""
    is_tiebreaker = len(config.witnesses) == 1 and len(config.resource_nodes) % 2 == 0
    return config.witnesses[0] if config.fencing and is_tiebreaker and _list_unfenced(config, config.witnesses) else ""


def check_protection(conversion: Conversion, nodes: Sequence[str]) -> None:
    """Report the protection that a Pacemaker cluster of these nodes would lack."""
    config = conversion.config
    source = conversion.source
    if config.watchdog:
        conversion.warning(source.locate_directive("watchdog"), "export-watchdog")
    if config.fencing:
        if unfenced := _list_unfenced(config, nodes):
            conversion.error(source.locate_key("fencing"), "export-unfenced-nodes", nodes=", ".join(unfenced))
        for group in config.groups:  # Pacemaker takes a lockout as proof for every group
            if not all(config.is_lockout_proof(node, group) for node in config.storage_fenced_nodes & {*group.prefer}):
                conversion.error(group.location, "export-lockout-uncovered", group=group.display_name)
        return
    for group in config.groups:
        if group.exclusive:
            conversion.error(group.location, "export-exclusive-unfenced", group=group.display_name)
        elif group.guard is GuardMode.REQUIRED:
            conversion.error(source.locate_option(group, "guard"), "export-guard-required", group=group.display_name)
        else:
            conversion.warning(group.location, "export-unfenced", group=group.display_name)


def find_longest_delay_ns(config: ClusterConfig) -> int:
    """Return the longest time for which Pacemaker will wait before it uses a fence device."""
    if _choose_protected_node(config) in config.fenceable_nodes:
        return _get_head_start_ns(config)
    return max((device.delay_ns for device in config.fencing), default=0)


def _get_head_start_ns(config: ClusterConfig) -> int:
    return -(-config.timing.fence_delay_ns // SECOND) * SECOND  # Pacemaker's fencer waits whole seconds


def add_devices(conversion: Conversion) -> dict[str, str]:
    """Add the fence devices and their levels, and return the cluster properties that they need."""
    config = conversion.config
    powers_on = any(device.reboot for device in config.effective_fencing)
    protected = _choose_protected_node(config)
    head_start_ns = _get_head_start_ns(config)
    location = conversion.source.locate_key("timing", "fence_delay")
    if location.line and protected not in config.fenceable_nodes:
        conversion.note(location, "export-omitted", setting="fence_delay")
    topology = Element("fencing-topology")
    for node in config.fenceable_nodes:
        devices = [device for device in config.effective_fencing if device.node == node]
        first_delay_ns = head_start_ns if node == protected else devices[0].delay_ns
        _add_levels(conversion, topology, devices, first_delay_ns, powers_on=powers_on)
    if len(topology):
        conversion.configuration.append(topology)
    properties = {"stonith-action": "off"} if config.fencing and not powers_on else {}
    if any(device.is_storage_fence for device in config.fencing):
        properties["fence-reaction"] = "panic"  # like hbcored, reboot a node that is locked out, to free its addresses
    return properties


def _add_levels(
    conversion: Conversion, topology: Element, devices: list[FenceDevice], first_delay_ns: int, *, powers_on: bool
) -> None:
    """Add one node's devices and, if it has several, their levels. The first device waits for `first_delay_ns`."""
    node = devices[0].node
    for index, batch in enumerate(batch_devices(devices), 1):
        ids = []
        for device in batch:
            delay_ns = first_delay_ns if device is devices[0] else device.delay_ns
            ids.append(_add_device(conversion, device, delay_ns))
        if index > MAX_LEVELS:
            conversion.error(batch[0].location, "export-fence-levels", node=node, limit=MAX_LEVELS)
        if len(batch) > 1 and powers_on and not all(device.reboot for device in batch):
            conversion.error(batch[0].location, "export-fence-batch-off", node=node)
        if len(devices) > 1:
            level = {"target": node, "index": str(index), "devices": ",".join(ids)}
            SubElement(topology, "fencing-level", {"id": f"level-{node}-{index}", **level})


def _add_device(conversion: Conversion, device: FenceDevice, delay_ns: int) -> str:
    """Add the primitive of a fence device, and return its ID."""
    if device.lacks_disks:  # Pacemaker does not derive them
        conversion.error(device.location, "fencing-disks", agent=device.agent)
    secrets = conversion.read_secrets(device.secrets, device.location)
    timeout = format_duration(device.timeout_ns)
    stays_off = device.is_storage_fence or not (device.reboot or device.is_reset_only)
    parameters = {
        **{name: value for name, value in device.options if name != "delay" or not device.delay_ns},
        **secrets,
        "pcmk_host_check": "static-list",
        "pcmk_host_list": device.node,
        "pcmk_host_argument": "none",  # the options name the plug; Pacemaker would pass the node's name as one
        "pcmk_delay_base": format_duration(delay_ns) if delay_ns else "",
        "pcmk_reboot_action": "off" if stays_off else "",
        "pcmk_off_action": "reboot" if device.is_reset_only else "",
        "pcmk_reboot_timeout": format_duration(2 * device.timeout_ns),  # hbcored calls the agent twice for that
        **{f"pcmk_{action}_timeout": timeout for action in ("off", "on", "monitor")},
    }
    device_id = conversion.claim_id(f"fence-{device.node}")
    spec = PrimitiveSpec(("stonith", "", device.agent), parameters)
    primitive = conversion.build_primitive(device_id, spec, device.location, list(secrets))
    policies.set_policy(
        primitive,
        {"monitor_interval": f"{CHECK_INTERVAL_S:.0f}s", "start_timeout": timeout, "monitor_timeout": timeout},
    )
    if device.is_storage_fence:
        add_attributes(primitive, "meta_attributes", {"provides": "unfencing"})
        if conversion.handover is not None:
            conversion.error(device.location, "export-unfencing", agent=device.agent)
    conversion.resources.append(primitive)
    _prefer_other_nodes(conversion, device_id, device.node)
    return device_id


def _prefer_other_nodes(conversion: Conversion, device_id: str, target: str) -> None:
    """Keep a device running on a node that survives the loss of its target.

    Pacemaker 2.1.5 unregisters a device with a cibsecret(8) parameter from a node after its second stop on that node.
    If the device then runs on its target, fencing fails with "No fence device".
    """
    base = f"{device_id}-location"
    location = SubElement(conversion.constraints, "rsc_location", id=base, rsc=device_id)
    rule = SubElement(location, "rule", id=f"{base}-rule", score="INFINITY")
    SubElement(rule, "expression", id=f"{base}-node", attribute="#uname", operation="ne", value=target)


def _choose_protected_node(config: ClusterConfig) -> str:
    """Return the node that wins if two nodes try to fence each other, or "" if no delay has to be added."""
    if config.uses_majority or any(device.delay_ns for device in config.fencing):
        return ""
    return max(config.nodes, key=lambda node: sum(g.exclusive and g.prefer[0] == node for g in config.groups))


def _list_unfenced(config: ClusterConfig, nodes: Sequence[str]) -> list[str]:
    return [node for node in nodes if node not in config.fenceable_nodes]
