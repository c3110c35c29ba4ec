"""Export the running cluster for a migration, and check that it and this node are ready. Nothing is changed."""

from __future__ import annotations

import asyncio
import hashlib
import os
import re
import shutil
from collections.abc import Mapping, Sequence
from ipaddress import ip_address
from pathlib import Path
from xml.etree.ElementTree import Element

import msgspec

from hbcore.admin import local_daemon, service
from hbcore.admin.export import fencing
from hbcore.admin.export.conversion import Handover
from hbcore.admin.export.convert import AUTHKEY, CIB_XML, COROSYNC_CONF, SECRETS_DIR, export_pacemaker
from hbcore.admin.export.corosync import parse_addresses
from hbcore.admin.export.operators import check_operators
from hbcore.admin.export.resources import SCRIPT_AGENT
from hbcore.admin.export.source import load_source
from hbcore.admin.migration import cib, storage
from hbcore.agents import ocf
from hbcore.api.analysis.alarms import get_alarm_kind
from hbcore.api.analysis.health import evaluate_health
from hbcore.api.errors import ControlError
from hbcore.api.requests.migration import HandoverExport, MigratedResource, MigrationPlan
from hbcore.api.schema.replication import ConfigFinding
from hbcore.api.schema.status import ClusterStatus
from hbcore.host.firewall.guard_ruleset import TABLE
from hbcore.host.net.interface_table import read_interfaces
from hbcore.host.procfs import read_text
from hbcore.host.services import find_starter, has_systemd
from hbcore.host.unit_gates import read_unit_gates
from hbcore.host.vip_placement import is_link_local
from hbcore.messages.coded_text import add_remedy, coded
from hbcore.model.config import ClusterConfig, Problem
from hbcore.pacemaker.cib import node_limits
from hbcore.pacemaker.cib.attributes import has_new_names
from hbcore.pacemaker.options import fetch_cluster_properties
from hbcore.paths import get_config_dir, get_local_node_name

PACEMAKER_UNITS = ("corosync.service", "pacemaker.service")
MIN_VERSION = (2, 1)
SAVED_RULESETS = (Path("/etc/nftables.conf"), Path("/etc/sysconfig/nftables.conf"))
_PROGRAMS_BY_AGENT = {"ping": ("ping",), "ethmonitor": ("arping", "bc")}


def list_link_addresses(config: ClusterConfig) -> list[str]:
    """Return this node's address on each heartbeat interface. Sorting puts a subnet in the same place on all nodes."""
    table = read_interfaces(config.virtual_ips)
    found = []
    for device in {link.device for link in config.links if link.is_network}:
        found += [ip_address(item.ip) for item in table.get_base_addresses(device) if not is_link_local(item.ip)][:1]
    return [str(address) for address in sorted(found, key=lambda address: (address.version, address.packed))]


def compute_basis(status: ClusterStatus) -> str:
    """Return a digest of everything that an export takes from the running cluster."""
    digests = sorted({node.config_digest for node in status.nodes})
    modes = sorted((item.kind, item.subject) for item in status.state_overrides if item.kind != "group-maintenance")
    pins = sorted((pin.group, pin.node, pin.expires or "") for pin in status.location_overrides)
    return hashlib.sha256(repr((digests, modes, pins)).encode()).hexdigest()


def export_handover(addresses: Sequence[str], *, trusts_witnesses: bool) -> HandoverExport:
    """Export the running cluster. A witness only checks the cluster, and returns no plan.

    Raises:
        ControlError: The cluster is not ready, or Pacemaker would interrupt a resource.
    """
    source = load_source(get_config_dir())
    status = local_daemon.get_status()
    config = source.config
    if status.node in config.witnesses:
        _check_cluster(config, status)
        return HandoverExport(findings=[_to_finding(problem) for problem in check_operators()])
    handover = Handover(
        frozenset(item.subject for item in status.state_overrides if item.kind == "standby"),
        frozenset(item.subject for item in status.state_overrides if item.kind == "stopped"),
        {pin.group: pin.node for pin in status.location_overrides},
    )
    known_properties = asyncio.run(fetch_cluster_properties())
    export = export_pacemaker(
        source,
        parse_addresses(addresses),
        handover,
        known_properties=known_properties,
        trusts_witnesses=trusts_witnesses,
    )
    findings = [_to_finding(problem) for problem in export.problems if problem.code != "export-alerts"]
    if export.is_refused:
        return HandoverExport(findings=findings)
    _check_cluster(config, status)  # only now, so that nobody repairs a cluster that cannot be migrated anyway
    plan = MigrationPlan(
        id=os.urandom(8).hex(),
        cluster=config.cluster,
        nodes=list(config.nodes),
        witnesses=list(config.witnesses),
        resources=[
            MigratedResource(group=group.name, name=resource.name, instance=resource.instance_name, id=resource_id)
            for group in config.groups
            for resource in (*group.resources, *group.disabled)
            if (resource_id := export.resource_ids.get((group.name, resource.name)))
        ],
        uses_fencing=export.uses_fencing,
        basis=compute_basis(status),
    )
    files = {name: file.text.encode() for name, file in export.files.items()}
    _check_pacemaker(status.node, files)
    _check_mount_units(config)
    cib.check_forecast(cib.parse(export.files[CIB_XML].text), plan, locate_resources(status, plan))
    return HandoverExport(findings=findings, plan=plan, files=files)


def locate_resources(status: ClusterStatus, plan: MigrationPlan) -> dict[str, str]:
    """Return the node of each resource that hbcored does not know to be stopped, by its ID in the CIB."""
    nodes = {(g.name, r.name): r.node for g in status.groups for r in g.resources if r.state != "stopped"}
    return {item.id: node for item in plan.resources if (node := nodes.get((item.group, item.name)))}


def _check_mount_units(config: ClusterConfig) -> None:
    """Refuse a mount unit that this host would start at boot. It loses its gate, because Pacemaker must start it."""
    gated = set(read_unit_gates())
    for resource in (item for group in config.groups for item in (*group.resources, *group.disabled)):
        if resource.kind.endswith(".mount") and resource.kind in gated:
            try:
                starter = find_starter(resource.kind, gated)
            except OSError as error:
                raise ControlError("units-unchecked", reason=error.strerror) from None
            if starter:
                raise ControlError("unit-left-pulled-in", unit=resource.kind, starter=starter)


def _check_cluster(config: ClusterConfig, status: ClusterStatus) -> None:
    if witness := fencing.find_arbiter(config):
        raise ControlError("migration-arbiter", node=witness)
    for problem in evaluate_health(status).problems:
        if not get_alarm_kind(problem.code).is_migratable:
            raise ControlError("migration-unhealthy", node=status.node, problem=add_remedy(problem.coded))
    if {node.config_digest for node in status.nodes} != {f"{config.digest():08x}"}:
        raise ControlError("migration-config-not-loaded", node=status.node)
    for pin in status.location_overrides:
        if pin.expires:
            raise ControlError("migration-pin-expires", group=status.display_names.get(pin.group, pin.group))


def _to_finding(problem: Problem) -> ConfigFinding:
    location = problem.location
    fields = {
        "severity": str(problem.severity),
        "code": problem.code,
        "text": coded(problem.code, **dict(problem.args)),
        "location": f"{location.file}:{location.line}" if location.line else location.file,
    }
    return msgspec.convert(fields, ConfigFinding)


# -- This node ---------------------------------------------------------------------------------------------------------


def check_node(plan: MigrationPlan, files: Mapping[str, bytes]) -> None:
    """Raise ControlError unless Pacemaker could run these files here, and replacing its own would lose nothing."""
    node = get_local_node_name()
    if node not in plan.nodes or not files.keys() >= {COROSYNC_CONF, AUTHKEY, CIB_XML}:
        raise ControlError("migration-unknown", node=node)
    service.check_unit()
    _check_pacemaker(node, files)
    if node not in plan.witnesses:
        _check_agents(node, cib.parse(files[CIB_XML].decode(errors="replace")))
    has_resources = any(
        old is not None and cib.describe_primitives(old) for old in (cib.read_live(), cib.read_stored())
    )
    peers = re.findall(r"^\s*ring0_addr\s*:", read_text(storage.COROSYNC_DIR / COROSYNC_CONF), re.MULTILINE)[1:]
    if has_resources or (peers and service.read_unit_property("ActiveState", PACEMAKER_UNITS[0]) == "active"):
        raise ControlError("migration-pacemaker-in-use", node=node, path=storage.CIB_PATH.parent)
    for path in SAVED_RULESETS:
        if TABLE in read_text(path):
            raise ControlError("migration-saved-guard", node=node, path=path, table=TABLE)


def _check_pacemaker(node: str, files: Mapping[str, bytes]) -> None:
    if not has_systemd():
        raise ControlError("start-no-systemd", node=node)
    for unit in PACEMAKER_UNITS:
        if service.read_unit_property("LoadState", unit) != "loaded":
            raise ControlError("migration-missing", node=node, name=unit)
    features = service.run_command("pacemakerd", "--features")
    version = re.match(r"Pacemaker (\d+)\.(\d+)", features)
    if version is None or (int(version[1]), int(version[2])) < MIN_VERSION:
        raise ControlError("migration-missing", node=node, name="Pacemaker >= {}.{}".format(*MIN_VERSION))
    # The export follows the release of the node that made it, which may be newer than this one.
    required = cib.parse(files[CIB_XML].decode(errors="replace")).get("crm_feature_set", "")
    if has_new_names(required) and not has_new_names(features.partition("Supporting v")[2].partition(":")[0]):
        raise ControlError("migration-missing", node=node, name="Pacemaker >= 3.0.2")
    if any(name.startswith(SECRETS_DIR) for name in files) and "cibsecrets" not in features.split():
        raise ControlError("migration-no-cibsecrets", node=node)
    for program in ("crm_mon", "crm_simulate"):
        _require_program(node, program)


def _check_agents(node: str, exported: Element) -> None:
    excluded = node_limits.list_excluded_resources(exported, node)
    for item in exported.iterfind("configuration/resources//primitive[@class='ocf']"):
        if item.get("id") in excluded:
            continue
        provider = item.get("provider", "")
        kind = item.get("type", "")
        path, problem = ocf.find(f"{provider}:{kind}")
        if problem and ("ocf", provider, kind) != SCRIPT_AGENT:
            raise ControlError("migration-missing", node=node, name=path)
        for program in _PROGRAMS_BY_AGENT.get(kind, ()):
            _require_program(node, program)


def _require_program(node: str, name: str) -> None:
    if not shutil.which(name, path=f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"):
        raise ControlError("migration-missing", node=node, name=name)
