"""Collect the facts about this node for `hbctl doctor`.

Every probe is read-only and limited in time and size. What cannot be determined is listed in `NodeFacts.unchecked` or
omitted, never guessed. The `root` arguments give the directory that contains /proc, /sys and /etc.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
import pwd
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path

from hbcore.admin import local_daemon
from hbcore.admin.check import preflight
from hbcore.admin.check.report import check_directory
from hbcore.admin.firewall import list_required_packets
from hbcore.agents.lookup import list_service_names, list_similar_units
from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.client.public import ControlError
from hbcore.api.node_facts import (
    MAX_ITEMS,
    MAX_TEXT_CHARS,
    BlockedPort,
    ClusterManagerFact,
    ConfigFileDigest,
    ConfigProblemFact,
    HeldGroupFact,
    LinkFact,
    NodeFacts,
    OccupiedPort,
    ServiceFact,
    UnknownFileOwner,
    UserFact,
)
from hbcore.api.schema.status import ClusterStatus
from hbcore.config.edit.ha_cf_edit import rename_interfaces
from hbcore.config.load import CONFIG_FILES, load_config, parse_draft
from hbcore.config.mounts import iter_mounts
from hbcore.host.firewall import inspect_nftables, large_sets
from hbcore.host.net import procfs_net
from hbcore.host.procfs import ROOT, find_udp_port_owners, list_directory, list_mounts, list_processes, read_text
from hbcore.host.services import (
    has_runlevel_link,
    has_systemd,
    is_enabled_at_boot,
    query_units,
)
from hbcore.messages import format_message
from hbcore.model.config import ClusterConfig, Problem, Severity
from hbcore.model.keys import TUNNEL_FILES

QUERY_TIMEOUT_S = 3.0  # for each external command and for the daemon
MAX_READ_BYTES = 4 << 20
NOBODY_UID = 65534  # the owner that NFS shows for unmapped users (exports(5), idmapd(8))
SUGGESTIONS = ("drbd-check-ping-interval",)
OTHER_CLUSTER_MANAGERS = (
    "heartbeat",
    "corosync",
    "pacemaker",
    "keepalived",
    "ucarp",
    "vrrpd",
    "cman",
    "rgmanager",
)
MANAGER_PROCESSES = {"pacemaker": "pacemakerd"}  # those that are not named after their unit
# Service accounts that are not named after their service, on Debian, Red Hat and SUSE.
SERVICE_USERS = {
    "httpd": ("www-data", "wwwrun"),
    "nginx": ("www-data",),
    "named": ("bind",),
    "slapd": ("openldap",),
    "squid": ("proxy",),
    "exim": ("Debian-exim",),
    "nfs": ("nobody", "rpcuser", "statd"),
    "rsyslog": ("syslog",),
}


def collect_facts(config_dir: Path, root: Path = ROOT) -> NodeFacts:
    """Inspect this node and the configuration in `config_dir`. May block for a few seconds."""
    uname = os.uname().nodename
    node = preflight.get_local_node_name()
    checked = check_directory(config_dir, node)
    config = checked.config or load_config(config_dir).config
    if config is not None and node in config.witnesses:
        config = preflight.strip_server_duties(config)
    problems = [item for item in checked.problems if item.code != "alarm-unit-enabled"]  # `services` has them all
    unchecked: list[str] = []
    status, daemon_error = _query_status()
    if daemon_error not in ("", "no-daemon"):
        unchecked.append("daemon")
    processes = dict(list_processes(root))
    local_ips = sorted(procfs_net.list_local_addresses(root / "proc"))
    display_names = config.display_names if config else {}  # as in `services`, even if hbcored has not reloaded
    services: list[ServiceFact] = []
    managers = [ClusterManagerFact(name, True) for name in _list_running_managers(set(processes.values()))]
    is_enabled = True
    try:
        services = list(find_managed_services(config, root, set(processes.values()))) if config else []
        managers = list(find_other_managers(root, set(processes.values())))
        is_enabled = not has_systemd(root) or is_enabled_at_boot("hbcored.service")
    except OSError:
        unchecked.append("systemd")
    alarms = status.alarms if status else []
    incidents = list_incidents(status) if status else []
    base_facts = NodeFacts(
        node=node,
        uname=uname,
        config_dir=str(config_dir),
        has_config_dir=config_dir.exists(),
        problems=convert_problems(config_dir, problems),
        resolved_addresses=resolve_hostname(node),
        addresses=local_ips[:MAX_ITEMS],
        macs=list_mac_addresses(root)[:MAX_ITEMS],
        managers=managers,
        services=services[:MAX_ITEMS],
        daemon_running=daemon_error != "no-daemon",
        enabled_at_boot=is_enabled,
        files=list(compute_file_digests(config_dir)),
        unchecked=unchecked,
        local_groups=[display_names.get(g.name, g.name) for g in status.groups if g.node == status.node][:MAX_ITEMS]
        if status
        else [],
        alarms=[alarm.code for alarm in alarms][:MAX_ITEMS],
        critical_incidents=[str(item.title.text) for item in incidents if item.state == "critical"][:MAX_ITEMS],
        audited=is_netfilter_audited(root, set(processes.values())),
        links=[LinkFact(link.name, link.state, link.reason or "") for link in status.links][:MAX_ITEMS]
        if status
        else [],
    )
    if config is None:
        return base_facts
    ports = {link.port for link in config.links if link.is_network}
    required_packets = list_required_packets(config, set(local_ips))
    ruleset = asyncio.run(inspect_nftables.read_ruleset())
    large_set = _find_large_set(config, node)
    if ruleset is None or large_set is None:
        unchecked.append("firewall")
    config_facts = {
        "nodes": list(config.nodes),
        "pings": list(config.pings),
        "users": list(find_service_users(config))[:MAX_ITEMS],
        "held_groups": list(find_held_groups(config, node, set(local_ips)))[:MAX_ITEMS],
        "unknown_owners": list(find_unknown_owners(config, root))[:MAX_ITEMS],
        "occupied_ports": [] if status else list(find_occupied_ports(root, ports)),
        "large_set": large_set or "",
        "blocked_ports": list(find_blocked_ports(ruleset or [], required_packets))[:MAX_ITEMS],
    }
    return NodeFacts(**{name: getattr(base_facts, name) for name in base_facts.__struct_fields__} | config_facts)


def collect_pacemaker_facts(config_dir: Path, root: Path = ROOT) -> NodeFacts:
    """Inspect a node that Pacemaker manages. If hbcored is configured, it counts as another cluster manager."""
    status, _ = _query_status()
    uname = os.uname().nodename
    node = status.node if status else uname
    unchecked = []
    managers = [ClusterManagerFact("hbcored", False)] if os.path.exists(config_dir / "ha.cf") else []
    try:
        found = find_other_managers(root, {name for _, name in list_processes(root)})
        managers += [manager for manager in found if manager.name not in ("corosync", "pacemaker")]
    except OSError:
        unchecked.append("systemd")
    return NodeFacts(
        node=node,
        uname=uname,
        config_dir=str(config_dir),
        is_pacemaker=True,
        nodes=[item.name for item in status.nodes][:MAX_ITEMS] if status else [],
        resolved_addresses=resolve_hostname(node),
        addresses=sorted(procfs_net.list_local_addresses(root / "proc"))[:MAX_ITEMS],
        macs=list_mac_addresses(root)[:MAX_ITEMS],
        managers=managers,
        unchecked=unchecked,
    )


def convert_problems(config_dir: Path, problems: Iterable[Problem]) -> list[ConfigProblemFact]:
    """Convert the errors and warnings of `hbctl config check` to facts, and drop its notes except for `SUGGESTIONS`."""
    converted = []
    for problem in problems:
        if problem.severity is Severity.NOTE and problem.code not in SUGGESTIONS:
            continue
        location = f"{config_dir / problem.location.file}" + (
            f":{problem.location.line}" if problem.location.line else ""
        )
        args = dict(problem.args)
        text = format_message(problem.code, **args)
        kind = args.get("kind", "")
        converted.append(
            ConfigProblemFact(
                location[:MAX_TEXT_CHARS],
                problem.severity.value,
                problem.code,
                text[:MAX_TEXT_CHARS],
                kind[:MAX_TEXT_CHARS],
            )
        )
    return converted[:MAX_ITEMS]


def compute_file_digests(config_dir: Path) -> Iterator[ConfigFileDigest]:
    """Yield a truncated digest of each configuration file, for comparison between nodes.

    That of ha.cf leaves out the names of the links' interfaces, which may differ.
    """
    for name in (*CONFIG_FILES, *TUNNEL_FILES):
        if data := read_text(config_dir / name, MAX_READ_BYTES).encode("utf-8", "replace"):
            if name == "ha.cf":
                links = parse_draft({name: data}).links
                data = rename_interfaces(data, links, {link.device: "-" for link in links if link.is_network})
            digest = hashlib.sha256(data).hexdigest()
            yield ConfigFileDigest(name, digest[: 4 if name == "authkeys" else 16])


# -- Names and addresses -----------------------------------------------------------------------------------------------


def resolve_hostname(name: str) -> list[str]:
    """Return the addresses that this host resolves a name to, or [] if the lookup fails or times out."""
    getent_output = capture_output(["getent", "ahosts", "--", name])
    return list(dict.fromkeys(line.split()[0] for line in getent_output.splitlines() if line.strip()))[:MAX_ITEMS]


def list_mac_addresses(root: Path = ROOT) -> list[str]:
    """Return the MAC addresses of all interfaces, except all-zero ones such as the loopback's."""
    addresses = (read_text(path / "address").strip() for path in list_directory(root / "sys/class/net"))
    return sorted({mac for mac in addresses if mac and mac.strip("0:")})


# -- Services and file systems -----------------------------------------------------------------------------------------


def find_managed_services(config: ClusterConfig, root: Path, running: set[str]) -> Iterator[ServiceFact]:
    """Yield the system services that match a cluster resource and are enabled at boot or running.

    Every systemd unit that may be the same service is checked. Without systemd, the init script and the process names
    in `running` are checked instead.
    """
    candidates = [
        (group.display_name, resource.name, unit)
        for group in config.groups
        for resource in group.resources
        if resource.address is None and not resource.policy.per_node
        for unit in list_similar_units(resource)
    ]
    if has_systemd(root):
        facts = _describe_units(candidates)
    else:
        facts = (_describe_init_script(*candidate, root, running) for candidate in candidates)
    return (fact for fact in dict.fromkeys(facts) if fact.enabled or fact.running)


def _describe_units(candidates: list[tuple[str, str, str]]) -> Iterator[ServiceFact]:
    """Describe the unit of each (group, resource, unit)."""
    units = query_units(name for _, _, name in candidates)
    for group, resource, name in candidates:
        if unit := units.get(name):
            yield ServiceFact(group, resource, unit.name, unit.is_enabled, unit.is_active and not unit.is_wrapper)


def _describe_init_script(group: str, resource: str, unit: str, root: Path, running: set[str]) -> ServiceFact:
    name = unit.removesuffix(".service")
    is_running = bool({name[:15], f"{name}d"[:15]} & running)
    return ServiceFact(group, resource, name, has_runlevel_link(name, root), is_running)


def find_service_users(config: ClusterConfig) -> Iterator[UserFact]:
    """Yield the existing user accounts that the configured services or `respawn` programs may run as."""
    candidates = {respawn.user for respawn in config.respawn}
    for resource in (r for group in config.groups for r in group.resources if r.address is None):
        names = set(list_service_names(resource.kind.rpartition(":")[2].removesuffix(".service")))
        candidates |= names | {user for name in names for user in SERVICE_USERS.get(name, ())}
    for name in sorted(candidates - {"root"}):
        try:
            entry = pwd.getpwnam(name)
        except (KeyError, ValueError):
            continue
        yield UserFact(name, entry.pw_uid, entry.pw_gid)


def find_unknown_owners(config: ClusterConfig, root: Path) -> Iterator[UnknownFileOwner]:
    """Yield the UIDs that own top-level files in a group's mounted file system but are unknown here or `nobody`.

    A subprocess lists the files, because the server of a network share may hang.
    """
    mount_points = {entry.directory for entry in list_mounts(root)}
    for mount in iter_mounts(config.groups):
        if mount.directory in mount_points:
            uid_lines = capture_output(["find", mount.directory, "-maxdepth", "1", "-printf", "%U\\n"])
            for uid in sorted({int(line) for line in uid_lines.splitlines()}):
                if uid == NOBODY_UID or not _is_known_uid(uid):
                    yield UnknownFileOwner(mount.group.display_name, mount.directory, uid)


def _is_known_uid(uid: int) -> bool:
    try:
        pwd.getpwuid(uid)
    except KeyError:
        return False
    return True


# -- Processes and ports -----------------------------------------------------------------------------------------------


def find_occupied_ports(root: Path, ports: set[int]) -> Iterator[OccupiedPort]:
    """Yield those of the UDP `ports` that a program other than hbcored has bound."""
    for port, program in find_udp_port_owners(root, ports):
        if not program.startswith("hbcored"):
            yield OccupiedPort(port, program)


def _list_running_managers(processes: set[str]) -> list[str]:
    return [name for name in OTHER_CLUSTER_MANAGERS if MANAGER_PROCESSES.get(name, name) in processes]


def find_other_managers(root: Path, processes: set[str]) -> Iterator[ClusterManagerFact]:
    running = _list_running_managers(processes)
    if has_systemd(root):
        units = query_units(f"{name}.service" for name in OTHER_CLUSTER_MANAGERS)
        # By primary name, because heartbeat.service may be an alias of hbcored.service.
        enabled = {unit.name.removesuffix(".service") for unit in units.values() if unit.is_enabled}
    else:
        enabled = {name for name in OTHER_CLUSTER_MANAGERS if has_runlevel_link(name, root)}
    for name in OTHER_CLUSTER_MANAGERS:
        if name in running or name in enabled:
            yield ClusterManagerFact(name, name in running)


def find_held_groups(config: ClusterConfig, node: str, local_ips: set[str]) -> Iterator[HeldGroupFact]:
    for group in config.groups:
        if any(address.ip in local_ips for address in group.addresses):
            fails_back = config.has_auto_failback(group) and group.prefer[0] != node
            yield HeldGroupFact(group.display_name, group.prefer[0] if fails_back else "")


def is_netfilter_audited(root: Path, running: set[str]) -> bool:
    """True if auditd is running and has no rule for NETFILTER_CFG, so that it logs every nftables commit.

    hbcored commits to nftables 20 times per second to renew the leases of its addresses. Logging that would flood the
    audit log, which would then cover only two hours. An `exclude` rule for NETFILTER_CFG prevents this (auditctl(8)).
    """
    rules = "".join(read_text(path) for path in sorted((root / "etc/audit/rules.d").glob("*.rules")))
    return "auditd" in running and "NETFILTER_CFG" not in rules + read_text(root / "etc/audit/audit.rules")


def _find_large_set(config: ClusterConfig, node: str) -> str | None:
    """Return an nftables set that could delay this node's guard, "" if there is none, or None if that is unknown."""
    if not any(group.is_gated and node in group.prefer for group in config.groups):
        return ""
    try:
        return large_sets.find_large_set()[:MAX_TEXT_CHARS]
    except OSError:
        return None


def find_blocked_ports(
    rules: Iterable[dict[str, object]], required_packets: Iterable[inspect_nftables.SimulatedPacket]
) -> Iterator[BlockedPort]:
    """Yield the required packets from peers that the local nftables rules are certain to drop."""
    ruleset = list(rules)
    for packet in required_packets:
        verdict = inspect_nftables.find_dropping_chain(ruleset, packet)
        if verdict is not None and verdict.certain:
            yield BlockedPort(packet.device, packet.port, verdict.chain, packet.protocol)


def _query_status() -> tuple[ClusterStatus | None, str]:
    """Return the local daemon's status and "", or None and the error code."""
    try:
        return local_daemon.get_status(timeout_s=QUERY_TIMEOUT_S), ""
    except ControlError as error:
        return None, error.code


def capture_output(argv: list[str]) -> str:
    """Run a command and return its stdout, or "" if it fails or times out."""
    try:
        result = subprocess.run(
            argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=QUERY_TIMEOUT_S, check=False
        )
    except (OSError, subprocess.TimeoutExpired):
        return ""
    return result.stdout[:MAX_READ_BYTES].decode("utf-8", "replace") if result.returncode == 0 else ""
