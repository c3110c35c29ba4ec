"""Collect the facts about this node for `hbctl doctor`.

Every probe is read-only and limited in time and size. What cannot be determined is listed in `NodeFacts.unchecked`,
and never guessed. The `root` arguments give the directory that contains /proc, /sys and /etc.
"""

from __future__ import annotations

import errno
import hashlib
import os
import socket
import subprocess
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from msgspec.structs import replace

from hbcore.admin import local_daemon
from hbcore.admin.check import preflight
from hbcore.admin.check.report import check_directory
from hbcore.admin.doctor.owners import scan_mounts
from hbcore.admin.doctor.patroni import inspect_patroni
from hbcore.agents.lookup import AgentPaths, map_units, may_have_other_starter
from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.errors import ControlError
from hbcore.api.node_facts import (
    MAX_ITEMS,
    MAX_TEXT_CHARS,
    ClusterManagerFact,
    ConfigFileDigest,
    ConfigProblemFact,
    FailedConnection,
    HeldGroupFact,
    LinkFact,
    NodeFacts,
    OccupiedPort,
    ServiceFact,
    UncheckedFact,
)
from hbcore.api.schema.status import ClusterStatus
from hbcore.config.edit.ha_cf_edit import rename_interfaces
from hbcore.config.load import CONFIG_FILES, load_config, parse_draft
from hbcore.host.firewall import large_sets
from hbcore.host.net import procfs_net
from hbcore.host.netlink.routes import find_own_source
from hbcore.host.procfs import ROOT, find_udp_port_owners, list_directory, list_processes, read_text
from hbcore.host.services import (
    has_runlevel_link,
    has_systemd,
    is_enabled_at_boot,
    query_units,
)
from hbcore.host.storage import atomic_file, node_state
from hbcore.messages.coded_text import coded, ref_of
from hbcore.model.config import ClusterConfig, GroupDef, Problem, Severity, SourceLocation
from hbcore.paths import TUNNEL_FILES, get_local_node_name, get_state_dir, is_present

QUERY_TIMEOUT_S = 3.0  # for each external command and for the daemon
MAX_READ_BYTES = 4 << 20
MAX_CONCURRENT_CONNECTIONS = 32
# The notes of `hbctl config check` that suggest a fix, or say that something was not checked.
REPORTED_NOTES = (
    "drbd-check-ping-interval",
    "disk-not-verified",
    "agent-validation-unchecked",
)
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


def collect_facts(config_dir: Path, root: Path = ROOT) -> NodeFacts:
    """Inspect this node and the configuration in `config_dir`. May block for a few seconds."""
    node = get_local_node_name()
    checked = check_directory(config_dir, node)
    config = checked.config or load_config(config_dir).config
    problems = [item for item in checked.problems if item.code != "alarm-unit-enabled"]  # `services` has them all
    problems += _check_state_file()
    status, daemon_error = _query_status()
    processes = {name for _, name in list_processes(root)}
    local_ips = procfs_net.list_local_addresses(root / "proc")
    is_root = os.geteuid() == 0
    facts = NodeFacts(
        node=node,
        uname=os.uname().nodename,
        config_dir=str(config_dir),
        has_config_dir=is_present(config_dir),
        problems=convert_problems(config_dir, problems),
        resolved_addresses=resolve_hostname(node),
        addresses=sorted(local_ips)[:MAX_ITEMS],
        macs=list_mac_addresses(root)[:MAX_ITEMS],
        daemon_running=daemon_error != "no-daemon",
        files=list(compute_file_digests(config_dir)),
        audited=is_root and is_netfilter_audited(root, processes),
    )
    if not is_root:
        facts = _add_unchecked(facts, UncheckedFact("root"))
    if status is not None:
        facts = _add_status(facts, status, config)
    elif facts.daemon_running:
        facts = _add_unchecked(facts, UncheckedFact("daemon"))
    if config is not None:
        config = preflight.select_duties(config, node)
    facts = _add_services(facts, config, root, processes)
    if config is None:
        return _add_unchecked(facts, UncheckedFact("config"))
    facts = replace(
        facts,
        nodes=list(config.nodes),
        pings=list(config.pings),
        held_groups=list(find_held_groups(config, node, local_ips))[:MAX_ITEMS],
        mounts=scan_mounts(config.groups, root)[:MAX_ITEMS],
        patroni=list(inspect_patroni(config.groups, root))[:MAX_ITEMS],
    )
    facts = _add_ports(facts, config, status, root)
    return _add_large_ruleset(facts, config)


def _check_state_file() -> Iterator[Problem]:
    """Yield an error if hbcored would refuse to start because of its stored state, as after a downgrade."""
    try:
        node_state.read(get_state_dir())
    except (atomic_file.NewerFormatError, atomic_file.UndecodableFileError) as error:
        args = error.details | {"path": error.path.name}
        yield Problem(SourceLocation(str(error.path.parent)), Severity.ERROR, error.code, tuple(args.items()))
    except atomic_file.StateFileError:
        return  # hbcored recovers from damage, and only root may read the file


def _add_unchecked(facts: NodeFacts, item: UncheckedFact) -> NodeFacts:
    return replace(facts, unchecked=[*facts.unchecked, replace(item, names=item.names[:MAX_TEXT_CHARS])])


def _add_status(facts: NodeFacts, status: ClusterStatus, config: ClusterConfig | None) -> NodeFacts:
    names = config.display_names if config else {}  # as in `services`, even if hbcored has not reloaded
    titles = [incident.title for incident in list_incidents(status) if incident.state == "critical"][:MAX_ITEMS]
    return replace(
        facts,
        local_groups=[names.get(g.name, g.name) for g in status.groups if g.node == status.node][:MAX_ITEMS],
        alarms=[alarm.code for alarm in status.alarms][:MAX_ITEMS],
        critical_incidents=[str(title.text) for title in titles],
        incident_refs={str(title.text): ref for title in titles if (ref := ref_of(title.coded))},
        links=[LinkFact(link.name, link.peer, link.state, link.reason or "") for link in status.links][:MAX_ITEMS],
    )


def _add_services(facts: NodeFacts, config: ClusterConfig | None, root: Path, processes: set[str]) -> NodeFacts:
    """Add what runs or starts at boot: the resources' own services, other cluster managers, and hbcored."""
    groups = config.groups if config else ()
    paths = AgentPaths(Path(facts.config_dir), init_dir=root / "etc/init.d")
    if names := [item.name for group in groups for item in group.resources if may_have_other_starter(item, paths)]:
        facts = _add_unchecked(facts, UncheckedFact("starter", ", ".join(dict.fromkeys(names))))
    if not has_systemd(root):
        facts = _add_unchecked(facts, UncheckedFact("init"))
    try:
        return replace(
            facts,
            services=list(find_managed_services(groups, paths, root))[:MAX_ITEMS],
            managers=list(find_other_managers(root, processes)),
            enabled_at_boot=not has_systemd(root) or is_enabled_at_boot("hbcored.service"),
        )
    except OSError:
        managers = [ClusterManagerFact(name, True) for name in _list_running_managers(processes)]
        return _add_unchecked(replace(facts, managers=managers), UncheckedFact("systemd"))


def _add_ports(facts: NodeFacts, config: ClusterConfig, status: ClusterStatus | None, root: Path) -> NodeFacts:
    """Add the peers whose TCP port is closed or, if hbcored is stopped, the programs that hold its UDP ports.

    Whether UDP arrives needs no probe, because hbcored raises an alarm if heartbeats do not.
    """
    ports = sorted({link.port for link in config.links if link.is_network})
    if not facts.daemon_running:
        facts = replace(facts, occupied_ports=list(find_occupied_ports(root, set(ports))))
        return _add_unchecked(facts, UncheckedFact("network"))
    if status is None:  # `unchecked` already has the daemon
        return facts
    addresses = {peer.name: peer.addresses for peer in status.nodes if peer.state != "offline" and peer.addresses}
    if absent := [name for name in config.nodes if name != facts.node and name not in addresses]:
        facts = _add_unchecked(facts, UncheckedFact("port", ", ".join(absent)))
    return replace(facts, failed_connections=find_failed_connections(addresses, ports)[:MAX_ITEMS])


def _add_large_ruleset(facts: NodeFacts, config: ClusterConfig) -> NodeFacts:
    """Add the parts of the nftables ruleset that are large enough to conflict with this node's guard."""
    if not any(group.is_gated and facts.node in group.prefer for group in config.groups):
        return facts
    try:
        large_set = large_sets.find_large_set()[:MAX_TEXT_CHARS]
        return replace(facts, large_set=large_set, listing_obstructed=large_sets.is_listing_obstructed())
    except OSError:
        return _add_unchecked(facts, UncheckedFact("sets"))


def collect_pacemaker_facts(config_dir: Path, root: Path = ROOT) -> NodeFacts:
    """Inspect a node that Pacemaker manages. If hbcored is configured, it counts as another cluster manager."""
    status, _ = _query_status()
    uname = os.uname().nodename
    node = status.node if status else uname
    unchecked = [] if os.geteuid() == 0 else [UncheckedFact("root")]
    managers = [ClusterManagerFact("hbcored", False)] if os.path.exists(config_dir / "ha.cf") else []
    try:
        found = find_other_managers(root, {name for _, name in list_processes(root)})
        managers += [manager for manager in found if manager.name not in ("corosync", "pacemaker")]
    except OSError:
        unchecked.append(UncheckedFact("systemd"))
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
    """Convert the errors and warnings of `hbctl config check` to facts, and its `REPORTED_NOTES`."""
    converted = []
    for problem in problems:
        if problem.severity is Severity.NOTE and problem.code not in REPORTED_NOTES:
            continue
        location = f"{config_dir / problem.location.file}" + (
            f":{problem.location.line}" if problem.location.line else ""
        )
        args = dict(problem.args)
        text = coded(problem.code, **args)
        kind = args.get("kind", "")
        converted.append(
            ConfigProblemFact(
                location[:MAX_TEXT_CHARS],
                problem.severity.value,
                problem.code,
                text[:MAX_TEXT_CHARS],
                kind[:MAX_TEXT_CHARS],
                ref_of(text),
            )
        )
    return converted[:MAX_ITEMS]


def compute_file_digests(config_dir: Path) -> Iterator[ConfigFileDigest]:
    """Yield a truncated digest of each configuration file, for comparison between nodes.

    That of ha.cf leaves out the names of the links' interfaces, which may differ.
    """
    for name in (*CONFIG_FILES, *TUNNEL_FILES):
        try:
            with (config_dir / name).open("rb") as file:
                data = file.read(MAX_READ_BYTES)
        except FileNotFoundError:
            continue
        except OSError:
            yield ConfigFileDigest(name, "")
            continue
        if name == "ha.cf":
            links = parse_draft({name: data}).links
            data = rename_interfaces(data, links, {link.device: "-" for link in links if link.is_network})
        if data:
            yield ConfigFileDigest(name, hashlib.sha256(data).hexdigest()[: 4 if name == "authkeys" else 16])


# -- Names and addresses -----------------------------------------------------------------------------------------------


def resolve_hostname(name: str) -> list[str]:
    """Return the addresses that this host resolves a name to, or [] if the lookup fails or times out."""
    getent_output = capture_output(["getent", "ahosts", "--", name])
    return list(dict.fromkeys(line.split()[0] for line in getent_output.splitlines() if line.strip()))[:MAX_ITEMS]


def list_mac_addresses(root: Path = ROOT) -> list[str]:
    """Return the MAC addresses of all interfaces, except all-zero ones such as the loopback's."""
    addresses = (read_text(path / "address").strip() for path in list_directory(root / "sys/class/net"))
    return sorted({mac for mac in addresses if mac and mac.strip("0:")})


# -- Services ----------------------------------------------------------------------------------------------------------


def find_managed_services(groups: Sequence[GroupDef], paths: AgentPaths, root: Path) -> Iterator[ServiceFact]:
    """Yield the units that resources stand for and that are enabled at boot or running.

    Without systemd, yield the resources' init scripts that start at boot. Raises OSError if systemd does not answer.
    """
    names = map_units(groups, paths)
    units = query_units(names.values()) if has_systemd(root) else {}
    for group in groups:
        for resource in group.resources:
            if resource not in names or resource.policy.per_node:
                continue
            script = names[resource].removesuffix(".service")
            if unit := units.get(names[resource]):
                is_running = unit.is_active and not unit.is_wrapper
                if unit.is_enabled or is_running:
                    yield ServiceFact(group.display_name, resource.name, unit.name, unit.is_enabled, is_running)
            elif resource.agent != "systemd" and has_runlevel_link(script, root):
                yield ServiceFact(group.display_name, resource.name, script, enabled=True, running=False)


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

    Where hbcored cannot renew its leases with packets, it commits 20 times per second. Logging that would flood the
    audit log, which would then cover only two hours. An `exclude` rule for NETFILTER_CFG prevents this (auditctl(8)).
    """
    rules = "".join(read_text(path) for path in sorted((root / "etc/audit/rules.d").glob("*.rules")))
    return "auditd" in running and "NETFILTER_CFG" not in rules + read_text(root / "etc/audit/audit.rules")


def find_failed_connections(addresses: Mapping[str, Sequence[str]], ports: Sequence[int]) -> list[FailedConnection]:
    """Connect to each peer's addresses, and return those that accept no connection on any of the links' `ports`.

    The peer's tunnel closes such a connection without a message, because it does not come from a privileged port.
    """
    targets = [(peer, address, port) for peer in addresses for address in addresses[peer] for port in ports]
    with ThreadPoolExecutor(MAX_CONCURRENT_CONNECTIONS) as pool:
        attempts = {(peer, address, port): pool.submit(try_connect, address, port) for peer, address, port in targets}
    reached = {address for (_, address, _), attempt in attempts.items() if not attempt.result()}
    return [
        FailedConnection(peer, address, port, attempt.result())
        for (peer, address, port), attempt in attempts.items()
        if address not in reached
    ]


def try_connect(address: str, port: int) -> str:
    """Open and close a TCP connection from the address that the tunnel would use. Return why that failed, or ""."""
    try:
        socket.create_connection((address, port), QUERY_TIMEOUT_S, (find_own_source(address), 0)).close()
    except OSError as error:
        return error.strerror or os.strerror(errno.ETIMEDOUT)
    return ""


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
