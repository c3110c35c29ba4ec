"""Find the services with a profile that the groups run or check, and the mount points of the groups."""

from __future__ import annotations

import math
import time
from collections.abc import Container, Iterable, Mapping
from pathlib import Path

from hbcore.api.requests.service_files import KnownService, KnownServices
from hbcore.config.mounts import ZFS_AGENT, find_mount_point, get_pool
from hbcore.history.checked_service import list_named_services
from hbcore.host.procfs import ROOT, list_mounts, list_processes
from hbcore.model.config import CheckDef, CheckKind, ClusterConfig, Resource
from hbcore.pacemaker.cib import constraints, groups, primitives
from hbcore.pacemaker.cib.parameters import ParameterIndex
from hbcore.pacemaker.snapshot import PacemakerSnapshot
from hbcore.service_profiles import find_profile, list_package_units


def find_in_config(config: ClusterConfig, root: Path = ROOT) -> KnownServices:
    """Return the known services of hbcored's groups. `root` is the directory that contains /proc.

    A check may name only a port. It then stands for every web server and proxy that runs here and is not a resource.
    One that has failed on this node is still reported by another.
    """
    resources = [item for group in config.groups for item in (*group.resources, *group.disabled)]
    managed = [find_profile(item.base_kind) for item in resources]
    running = {name: find_profile(name) for _, name in list_processes(root)}
    unmanaged = sorted(
        name for name, found in running.items() if found and not found.is_exclusive and found not in managed
    )
    services = []
    for group in config.groups:
        nodes = [node for node in config.resource_nodes if not group.excludes(node)]
        names: dict[str, bool] = {}  # whether each node has its own instance
        for check in group.checks:
            named = _keep_known(list_named_services(check))
            names |= dict.fromkeys(named or (unmanaged if _may_probe_proxy(check) else []), True)
        for resource in (*group.resources, *group.disabled):
            parameters = resource.parameters if resource.agent == "ocf" else {}
            names |= dict.fromkeys(_list_services(resource.base_kind, parameters), resource.policy.per_node)
        services += [
            KnownService(name=name, group=group.display_name, nodes=nodes, is_per_node=is_per_node)
            for name, is_per_node in names.items()
        ]
    group_dirs = {find_mount_point(item) for item in resources if not item.policy.per_node}
    group_dirs |= _list_pool_mounts({get_pool(item) for item in resources})
    return KnownServices(servers=list(config.resource_nodes), services=services, group_dirs=sorted(group_dirs - {""}))


def find_in_cib(snapshot: PacemakerSnapshot) -> KnownServices:
    """Return the known services of Pacemaker's resources. Those of bundles have their files in a container."""
    cib, now = snapshot.cib, time.time()
    attributes = snapshot.list_node_attributes()
    servers = [node for node, values in attributes.items() if values["#kind"] == "cluster"]
    # The ban of a move is temporary, so that node still needs the files.
    locations = [
        item
        for item in constraints.parse_locations(cib, attributes, now)
        if not item.promoted and not item.id.startswith(constraints.BAN_ID_PREFIX)
    ]
    is_symmetric = constraints.is_true(snapshot.get_property("symmetric-cluster") or "true")
    parameter_index = ParameterIndex(cib)
    services: list[KnownService] = []
    group_dirs, pools = set[str](), set[str]()
    for name in groups.list_names(cib):
        element = groups.find_element(cib, name)
        if element.tag == "bundle":
            continue
        is_clone = element.tag in ("clone", "master")
        ids = {item.get("id") for item in element.iter()}
        own = [item for item in locations if item.resource in ids]
        allowed = set(servers) if is_symmetric else {item.node for item in own if item.score >= 0}
        allowed -= {item.node for item in own if item.score == -math.inf}
        nodes = [node for node in servers if node in allowed]
        for primitive in element.iter("primitive"):
            agent_class, _, kind = primitives.from_element(primitive).agent
            parameters = parameter_index.read(primitive, {}, now)
            services += [
                KnownService(name=service, group=name, nodes=nodes, is_per_node=is_clone)
                for service in _list_services(kind.removesuffix(".service"), parameters)
            ]
            if not is_clone:
                mount_unit = find_mount_point(Resource(name, agent_class, kind)) if agent_class == "systemd" else ""
                group_dirs.add(parameters.get("directory", "") if kind == "Filesystem" else mount_unit)
                pools.add(parameters.get("pool", "") if kind == ZFS_AGENT else "")
    group_dirs |= _list_pool_mounts(pools)
    return KnownServices(
        servers=servers, services=services, group_dirs=sorted(path for path in group_dirs if path.startswith("/"))
    )


def _list_services(kind: str, parameters: Mapping[str, str]) -> list[str]:
    """Return the known services that a unit, a script or an OCF agent with these parameters stands for."""
    return _keep_known(sorted(list_package_units(kind, parameters)) or [kind])


def _may_probe_proxy(check: CheckDef) -> bool:
    return check.kind in (CheckKind.HTTP, CheckKind.TCP, CheckKind.RUN) and not check.leader


def _keep_known(units: Iterable[str]) -> list[str]:
    return [unit.removesuffix(".service") for unit in units if find_profile(unit) is not None]


def _list_pool_mounts(pools: Container[str]) -> set[str]:
    """Return where ZFS pools are mounted. The configuration does not say, so only their present node knows."""
    mounts = (entry for entry in list_mounts() if entry.fstype == "zfs" and entry.source.partition("/")[0] in pools)
    return {entry.directory for entry in mounts}
