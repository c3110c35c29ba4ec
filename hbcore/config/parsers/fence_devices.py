"""Parse the `fencing` section of hbcore.yaml, which lists the fence devices of each node.

    fencing:
      node1: {agent: fence_ipmilan, ip: 10.0.0.11, username: admin, password_file: /etc/ha.d/ipmi.secret}
      node2:                                   # devices are tried in order until one succeeds
        - {agent: fence_ipmilan, ip: 10.0.0.12, username: admin, password_file: /etc/ha.d/ipmi.secret}
        - together:                            # redundant power supplies: both must be off
          - {agent: fence_apc, ip: 10.0.0.20, plug: 4, username: apc, password_file: /etc/ha.d/apc.secret}
          - {agent: fence_apc, ip: 10.0.0.21, plug: 4, username: apc, password_file: /etc/ha.d/apc.secret}
      node3: {agent: fence_scsi}               # only revokes its access to the disks of the groups

Secrets must be in separate files, because hbcore.yaml is displayed, versioned and sent to a witness. Agent-specific
options are not interpreted, except those for shared disks and fabric fencing.
"""

from __future__ import annotations

import hashlib
import itertools
import re

import yaml

from hbcore.config.parsers.params import names_secret_file, parse_secret_file
from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.values import parse_bool
from hbcore.config.syntax.yaml_tree import get_line, get_text, parse_choice, parse_duration_entry, parse_mapping
from hbcore.model.config import RESET_ONLY_FENCE_AGENTS, SECOND, FenceDevice, SourceLocation
from hbcore.redact import BMC_KEY, is_secret_name
from hbcore.service_profiles import STORAGE_FENCE_AGENTS

AGENT_NAME = re.compile(r"fence_[a-z0-9_]+")
RESERVATION_KEY = re.compile(r"[1-9a-f][0-9a-f]{0,15}")  # no leading zeros: agents compare keys as text
# The agents of ClusterLabs' fence-agents whose "off" powers a machine off, and that of `hbcore.lab`.
POWER_AGENTS = frozenset({
    "fence_aliyun", "fence_alom", "fence_amt", "fence_amt_ws", "fence_apc", "fence_apc_snmp", "fence_aws",
    "fence_azure_arm", "fence_bladecenter", "fence_cdu", "fence_cisco_ucs", "fence_cyberpower_ssh", "fence_docker",
    "fence_drac", "fence_drac5", "fence_eaton_snmp", "fence_eaton_ssh", "fence_ecloud", "fence_emerson", "fence_eps",
    "fence_gce", "fence_hds_cb", "fence_hpblade", "fence_ibm_powervs", "fence_ibm_vpc", "fence_ibmblade", "fence_ibmz",
    "fence_idrac", "fence_ilo", "fence_ilo2", "fence_ilo3", "fence_ilo3_ssh", "fence_ilo4", "fence_ilo4_ssh",
    "fence_ilo5", "fence_ilo5_ssh", "fence_ilo_moonshot", "fence_ilo_mp", "fence_ilo_ssh", "fence_imm",
    "fence_intelmodular", "fence_ipdu", "fence_ipmilan", "fence_ipmilanplus", "fence_ironic", "fence_kubevirt",
    "fence_lab", "fence_ldom", "fence_lindypdu", "fence_lpar", "fence_netio", "fence_openstack", "fence_powerman",
    "fence_pve", "fence_raritan", "fence_raritan_px3", "fence_redfish", "fence_rhevm", "fence_rsa", "fence_rsb",
    "fence_skalar", "fence_tripplite_snmp", "fence_vbox", "fence_virsh", "fence_virt", "fence_vmware",
    "fence_vmware_rest", "fence_vmware_soap", "fence_vmware_vcloud", "fence_wti", "fence_xenapi", "fence_xvm",
    "fence_zvmip",
})  # fmt: skip
DISK_AGENTS = (*STORAGE_FENCE_AGENTS, *RESET_ONLY_FENCE_AGENTS)
# These only disconnect a node, so the "on" that follows would reconnect it while it is still writing.
FABRIC_AGENTS = ("fence_brocade", "fence_cisco_mds", "fence_compute", "fence_ifmib", "fence_sanbox2")
FABRIC_OPTIONS = ("network_fencing", "network-fencing")  # of fence_azure_arm(8)
# The "off" of these succeeds without acting on the node.
PASSIVE_AGENTS = ("fence_dummy", "fence_heuristics_ping", "fence_kdump")
CUTS_POWER = "cuts_power"
DEVICE_KEYS = ("agent", "action", "timeout", CUTS_POWER)  # all other keys are options of the agent
ACTIONS = ("reboot", "off")
TOGETHER = "together"
MAX_DEVICES = 64


def parse(nodes: dict[str, yaml.Node], report: ProblemReport) -> tuple[FenceDevice, ...]:
    """Return the fence devices, given the entries of the `fencing` section by node, and report invalid ones."""
    devices = []
    seen: set[str] = set()
    for written, value in nodes.items():
        node = written.lower()
        if node in seen:
            report.error(get_line(value), "yaml-key-duplicate", key=written, section="fencing")
        seen.add(node)
        batch_numbers = itertools.count(1)
        for entry in value.value if isinstance(value, yaml.SequenceNode) else [value]:
            members = _parse_batch_members(entry, report)
            batch = next(batch_numbers) if members else 0
            devices += [
                device
                for member in members or [entry]
                if (device := _parse_device(node, member, batch, report)) is not None
            ]
    _check_reservation_keys(devices, report)
    if len(devices) > MAX_DEVICES:
        report.error(devices[MAX_DEVICES].location.line, "too-many-fence-devices", max=MAX_DEVICES)
    return tuple(devices[:MAX_DEVICES])


def needs_power_declaration(agent: str) -> bool:
    """True if the effect of the agent is not known, so that its devices need `cuts_power: true`."""
    return agent not in (*POWER_AGENTS, *DISK_AGENTS, *FABRIC_AGENTS, *PASSIVE_AGENTS)


def _parse_batch_members(entry: yaml.Node, report: ProblemReport) -> list[yaml.Node]:
    """Return the fence devices in a `together` entry, which must all succeed, or [] for a single device."""
    for key, value in entry.value if isinstance(entry, yaml.MappingNode) else ():
        if key.value == TOGETHER and isinstance(value, yaml.SequenceNode):
            if len(entry.value) > 1 or len(value.value) < 2:  # an outlet is probably outside the list
                report.error(get_line(key), "fencing-together")
            return list(value.value)
    return []


def _parse_device(node: str, mapping: yaml.Node, batch: int, report: ProblemReport) -> FenceDevice | None:
    entries = parse_mapping(mapping, report, f"the fence device of {node}", None, ())
    line = get_line(mapping)
    settings = {key: entries.pop(key) for key in DEVICE_KEYS if key in entries}
    agent = get_text(settings.get("agent"))
    if AGENT_NAME.fullmatch(agent) is None:
        report.error(line, "fencing-agent", node=node, agent=agent or "none")
        return None
    if agent in FABRIC_AGENTS or entries.keys() & FABRIC_OPTIONS:
        report.error(line, "fencing-fabric", agent=agent)
    elif agent in PASSIVE_AGENTS:
        report.error(line, "fencing-passive", agent=agent)
    elif error := _find_declaration_error(agent, settings.get(CUTS_POWER)):
        report.error(line, error, agent=agent)
        return None
    action, _ = parse_choice(settings, "action", ACTIONS, report)
    timeout_ns = parse_duration_entry(settings, "timeout", report) or 60 * SECOND
    secrets = [parse_secret_file(key, value, report) for key, value in entries.items() if names_secret_file(key)]
    options = {name: get_text(value) for name, value in entries.items() if not names_secret_file(name)}
    for name, value in options.items():
        if name == BMC_KEY:
            report.refuse(get_line(entries[name]), "fencing-secret", option=name)
        elif is_secret_name(name):
            report.error(get_line(entries[name]), "fencing-secret", option=name)
        elif not value or "\n" in value:
            report.error(get_line(entries[name]), "fencing-value", option=name)
    if agent in DISK_AGENTS:
        _complete_disk_options(node, agent, options, line, report)
    return FenceDevice(
        node,
        agent,
        tuple(options.items()),
        tuple((secret.name, secret.value) for secret in secrets),
        timeout_ns,
        action != "off",
        batch,
        SourceLocation(report.file, line),
        follows_groups=agent in STORAGE_FENCE_AGENTS and "devices" not in options,
    )


def _find_declaration_error(agent: str, declaration: yaml.Node | None) -> str:
    """Return a message code if `cuts_power` is missing for an unknown agent or contradicts a known one, or else ""."""
    is_declared = parse_bool(get_text(declaration)) is True
    if needs_power_declaration(agent):
        return "" if is_declared else "fencing-undeclared"
    if declaration is not None and (agent in DISK_AGENTS or not is_declared):
        return "fencing-effect-known"
    return ""


def _complete_disk_options(node: str, agent: str, options: dict[str, str], line: int, report: ProblemReport) -> None:
    """Validate `devices` and `key` for a disk-based agent, and add defaults for `port` and `key` to `options`.

    A reservation key only has to be unique among the nodes, so its default is derived from the node name.
    """
    if agent not in STORAGE_FENCE_AGENTS and not options.get("devices"):
        report.error(line, "fencing-disks", agent=agent)
        options["devices"] = ""
    if agent == "fence_sbd":
        options.setdefault("port", node)
    elif agent == "fence_scsi":
        options.setdefault("key", "b" + hashlib.sha256(node.encode()).hexdigest()[:7])
    if agent in STORAGE_FENCE_AGENTS and RESERVATION_KEY.fullmatch(options.get("key", "")) is None:
        report.error(line, "fencing-key", node=node, key=options.pop("key", "none"))


def _check_reservation_keys(devices: list[FenceDevice], report: ProblemReport) -> None:
    """Reject a second storage fence device for a node, and a reservation key that two nodes share.

    With a shared key, fencing one node would also lock out the other.
    """
    node_by_key: dict[str, str] = {}
    for device in devices:
        key = dict(device.options).get("key", "")
        if not device.is_storage_fence or not key:
            continue
        if device.node in node_by_key.values():
            report.error(device.location.line, "fencing-storage-duplicate", node=device.node)
        elif key in node_by_key:
            report.error(
                device.location.line, "fencing-key-duplicate", node=device.node, other=node_by_key[key], key=key
            )
        node_by_key.setdefault(key, device.node)
