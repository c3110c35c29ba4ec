"""Convert a configuration into corosync.conf, a CIB and the files that they refer to."""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Collection, Mapping
from importlib.resources import files as package_files
from xml.etree import ElementTree
from xml.etree.ElementTree import SubElement

from msgspec import Struct

from hbcore.admin.export import corosync, fencing, placement, resources
from hbcore.admin.export.conversion import Conversion, Handover, add_attributes, format_duration
from hbcore.admin.export.corosync import NodeAddresses
from hbcore.admin.export.operators import check_operators
from hbcore.admin.export.source import ExportSource
from hbcore.agents.lookup import AgentPaths
from hbcore.config.refusals import enforce_refusals
from hbcore.model.config import SECOND, Problem, has_errors
from hbcore.pacemaker.cib.attributes import RENAMED_PROPERTIES, RENAMING_FEATURE_SET

COROSYNC_CONF, AUTHKEY, CIB_XML = "corosync.conf", "authkey", "cib.xml"
SCRIPT_AGENT_FILE, SECRETS_DIR = "script-agent", "secrets"
AUTHKEY_BYTES = 256  # as from corosync-keygen
MIN_DC_DEADTIME_NS = 20 * SECOND  # Pacemaker's default
_UNUSED_DIRECTIVES = ("logfile", "debugfile", "logfacility")
_UNUSED_TIMERS = ("keepalive", "warntime", "deadping", "stop_allowance")
# These refusals end with hbcored. Pacemaker would inherit any other, and raise no alarm about it.
_HBCORED_REFUSALS = (
    "agent-needs-attributes",
    "key-crc-network",
    "key-guessable",
    "log-on-share",
    "node-name-no-room",
    "unit-order-cycle",
)


class ExportedFile(Struct, frozen=True):
    """The text and the permissions of a file."""

    text: str
    mode: int = 0o600

    def __repr__(self) -> str:
        return f"ExportedFile(mode={self.mode:#o})"  # the text may be a secret


class PacemakerExport(Struct, frozen=True):
    """The result of an export. If it is refused, only `problems` is set.

    Attributes:
        problems: Sorted by file and line. An error is a reason for the refusal.
        files: The files, by relative path.
        group_ids: The ID of each group in the CIB, by name.
        resource_ids: The ID of each resource, by the names of its group and itself.
        uses_fencing: The value that `stonith-enabled` must have once Pacemaker is in control.
        arbiter: The witness that must run corosync-qnetd instead of Corosync and Pacemaker, or "".
    """

    problems: tuple[Problem, ...]
    files: Mapping[str, ExportedFile] = {}
    group_ids: Mapping[str, str] = {}
    resource_ids: Mapping[tuple[str, str], str] = {}
    uses_fencing: bool = False
    arbiter: str = ""

    @property
    def is_refused(self) -> bool:
        return not self.files


def export_pacemaker(
    source: ExportSource,
    addresses: NodeAddresses,
    handover: Handover | None = None,
    paths: AgentPaths | None = None,
    known_properties: Collection[str] = (),
    *,
    trusts_witnesses: bool = False,
) -> PacemakerExport:
    """Translate a configuration. Apart from Corosync's new key, the same input gives the same files.

    Args:
        source: The configuration.
        addresses: Each node's IP address on each Corosync link. If it is empty, the node names form one link.
        handover: Produce the form in which Pacemaker can observe a cluster that hbcored still runs: in maintenance
            mode, and with fencing off. Anything that its probes might miss is then an error.
        paths: Where to look for agents, if not in the default places.
        known_properties: The cluster properties that the installed Pacemaker lists. A renamed one that is not among
            them keeps its old name, which every release reads.
        trusts_witnesses: A witness may become a Pacemaker node. It then has the passwords, and can edit the CIB, which
            gives it root on the servers. hbcored allows it neither, so it may well be a less protected machine.

    Raises:
        ControlError: The addresses do not match the nodes.
    """
    conversion = Conversion(source, handover)
    config = source.config
    arbiter = fencing.find_arbiter(config)
    nodes = [node for node in config.nodes if node != arbiter]
    corosync_conf = corosync.render_conf(conversion, nodes, arbiter, addresses)
    for node in nodes:  # Pacemaker adds the others from corosync.conf; listed here, crm_verify would call them unclean
        if handover is not None and node in handover.standby:
            element = SubElement(conversion.nodes, "node", id=str(corosync.get_node_id(config, node)), uname=node)
            add_attributes(element, "instance_attributes", {"standby": "on"})
    resources.add_groups(conversion, paths or AgentPaths(source.directory))
    witnesses = [node for node in nodes if node in config.witnesses]
    if witnesses and not trusts_witnesses:
        conversion.error(source.locate_key("witness"), "export-witness-untrusted", nodes=", ".join(witnesses))
    placement.add_constraints(conversion, witnesses)
    fencing.check_protection(conversion, nodes)
    _add_properties(conversion, fencing.add_devices(conversion), known_properties)
    _report_node_settings(conversion)
    conversion.problems += check_operators()
    conversion.problems += enforce_refusals(item for item in source.refusals if item.code not in _HBCORED_REFUSALS)
    problems = tuple(sorted(conversion.problems, key=lambda p: (p.location.file, p.location.line)))
    if has_errors(problems):
        return PacemakerExport(problems)
    conversion.finish_ids()
    return PacemakerExport(
        problems,
        _render_files(conversion, corosync_conf),
        conversion.group_ids,
        {key: primitive.get("id", "") for key, primitive in conversion.members.items()},
        bool(config.fencing),
        arbiter,
    )


def _add_properties(conversion: Conversion, fencing_properties: Mapping[str, str], known: Collection[str]) -> None:
    config = conversion.config
    is_handover = conversion.handover is not None
    SubElement(conversion.crm_config, "cluster_property_set", id="cib-bootstrap-options")
    properties = {
        "stonith-enabled": "true" if config.fencing and not is_handover else "false",
        **fencing_properties,
        "no-quorum-policy": "stop",
        # A node that has not joined by then is fenced.
        "dc-deadtime": format_duration(max(config.timing.initdead_ns, MIN_DC_DEADTIME_NS)),
        **({"maintenance-mode": "true"} if is_handover else {}),
    }
    if new_names := {old: new for old, new in RENAMED_PROPERTIES.items() if new in known}:
        properties = {new_names.get(name, name): value for name, value in properties.items()}
        # An earlier release would ignore these names, and fence by its defaults. This makes it refuse the CIB instead.
        conversion.cib.set("crm_feature_set", RENAMING_FEATURE_SET)
    add_attributes(conversion.crm_config, "cluster_property_set", properties)


def _report_node_settings(conversion: Conversion) -> None:
    """Report the settings that concern hbcored as a process."""
    config = conversion.config
    source = conversion.source
    for program in config.respawn:
        conversion.warning(program.location, "export-respawn", program=program.argv[0])
    if config.alerts:
        conversion.warning(source.locate_key("alerts"), "export-alerts")
    if not config.trusts_arp:  # Pacemaker never takes an ARP reply as evidence
        conversion.note(source.locate_key("arp_replies"), "export-omitted", setting="arp_replies")
    if config.pair_watchdog:  # Pacemaker fences a hung node even if its host answers
        conversion.note(source.locate_key("pair_watchdog"), "export-omitted", setting="pair_watchdog")
    for group in config.groups:
        if group.accepts_unfenced_disk:
            conversion.note(source.locate_option(group, "unfenced_disk"), "export-omitted", setting="unfenced_disk")
    for name in (*_UNUSED_DIRECTIVES, *_UNUSED_TIMERS):
        for location in (source.locate_directive(name), source.locate_key("timing", name)):
            if location.line:
                conversion.note(location, "export-omitted", setting=name)


def _render_files(conversion: Conversion, corosync_conf: str) -> dict[str, ExportedFile]:
    ElementTree.indent(conversion.cib)
    files = {
        COROSYNC_CONF: ExportedFile(corosync_conf, 0o644),
        AUTHKEY: ExportedFile(secrets.token_urlsafe(AUTHKEY_BYTES)[:AUTHKEY_BYTES]),
        CIB_XML: ExportedFile(ElementTree.tostring(conversion.cib, encoding="unicode") + "\n"),
    }
    if any(primitive.get("provider") == resources.SCRIPT_AGENT[1] for primitive in conversion.members.values()):
        agent = package_files("hbcore.admin.export").joinpath("scripts", SCRIPT_AGENT_FILE).read_text("utf-8")
        files[SCRIPT_AGENT_FILE] = ExportedFile(agent, 0o755)
    for (resource_id, name), value in conversion.secrets.items():  # the layout of cibsecret(8)
        path = f"{SECRETS_DIR}/{resource_id}/{name}"
        files[path] = ExportedFile(value + "\n")
        files[f"{path}.sign"] = ExportedFile(hashlib.md5(value.encode(), usedforsecurity=False).hexdigest() + "\n")
    return files
