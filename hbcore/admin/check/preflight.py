"""What `hbctl check` prints and what hbcored refuses to start with: one examination for both.

Owns the checks that need this machine beside the files: scripts and their parameters, devices, subnets, own addresses,
what keeps an address silent or off, real-time scheduling, the kernel's guard, and the holes that follow from the files
alone (safety.md 4: H3, and H6 where it is asked for; hbcore/config/parsers/authkeys.py tells H7). Invariant: `examine`
only looks and changes nothing; `config` is None where there is any error, but for the file of a load balancer; users,
own addresses and the kernel's guard are asked for last, by sockets, and only where all else was found right. Must not
know how anything is run.
"""

from __future__ import annotations

import contextlib
import os
import pwd
import stat
from collections.abc import Iterable, Sequence
from ipaddress import IPv4Network, IPv6Network, ip_address
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin.check import fence_agents, mounts, unicast
from hbcore.agents import metadata, ocf
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import UNIT_DIRS, AgentPaths, MissingAgent, ResolvedAgent, find_agent
from hbcore.config.load import load_config
from hbcore.config.parsers.haresources import is_secret
from hbcore.config.syntax.lines import ProblemReport, find_closest
from hbcore.config.syntax.values import format_time
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.host.net import vip_placement
from hbcore.host.net.procfs_net import (
    PROC,
    Subnets,
    find_master,
    find_route_interfaces,
    find_subnet_interface,
    has_proxy_arp_pvlan,
    is_ipv6_enabled,
    list_connected_subnets,
    list_interfaces,
    list_local_addresses,
    list_loopback_addresses,
    list_non_alias_addresses,
    read_arp_ignore,
    resolve_altname,
)
from hbcore.host.net.real_server import ARP_SYSCTL_VALUES
from hbcore.host.process import realtime
from hbcore.messages import format_message
from hbcore.model.config import (
    DEFAULT_RESOURCE_POLICY,
    SECOND,
    Address,
    ClusterConfig,
    GroupDef,
    GuardMode,
    LinkConfig,
    Problem,
    Resource,
    Severity,
)
from hbcore.model.keys import Keyring
from hbcore.model.timing import STANDARD, compute_lease_timing, needs_realtime, unfenced_takeover_ns

SLOW_NS = 10 * SECOND  # heartbeat's tutorials say 30 s; profile wan has 5 s


class Examined(Struct, frozen=True):
    """`scripts`: kind -> the script found. `problems`: by file and line; config is None where one keeps a node out.
    `draft`: as hbcore.config.load has it.
    """

    config: ClusterConfig | None
    keys: Keyring | None
    scripts: dict[str, Path]
    problems: tuple[Problem, ...]
    draft: ClusterConfig | None


def examine(config_dir: Path, node: str | None = None, *, here: bool = True, proc: Path = PROC) -> Examined:
    """Reads a configuration directory and looks whether this machine can run it.

    `node`: my own name, which must then be one of the nodes; None asks `uname -n`, and does not insist. `here`: may
    this machine be looked at; its scripts always are then, its network only where it is one of the nodes.
    False for a configuration meant for another machine: only scripts beside it are found, none is missed.
    `proc`: where the kernel tells of routes, addresses and switches.
    """
    loaded = load_config(config_dir, node)
    problems = list(loaded.problems)
    scripts: dict[str, Path] = {}
    config, draft = loaded.config, loaded.draft
    me = (node or os.uname().nodename).lower()
    if draft is not None:  # one run tells all that can be told, whatever is wrong first
        mine = _of_witness(draft) if here and me in draft.witnesses else draft
        scripts, lost = _scripts(mine, config_dir, here)
        problems += (*lost, *(_programs(draft) if here else ()))
        if here and me in draft.nodes:
            problems += (*_network(mine, proc), *mounts.problems(mine), *fence_agents.problems(draft))
    if config is not None:
        own = list_local_addresses(proc) if here and me in config.nodes else ()
        problems += (*_told(config), *_secrets(config, config_dir), *unicast.problems(config, me, own))
        if here and me in config.nodes:
            problems += _scheduling(config)
        elif here:
            elsewhere = ProblemReport("ha.cf")
            elsewhere.note(0, "node-elsewhere", node=me)
            problems += elsewhere.finish()
        if here and not failed(problems):
            problems += _users(config)
        if here and me in config.nodes and not failed(problems):
            problems += (*_fixed(config, proc), *_answering(config, proc), *_unguarded(mine))
    config = None if failed(problems) else config
    if draft is not None and any(group.is_director for group in draft.groups):
        from hbcore.admin.check import lvs  # with libraries that only those need who balance

        problems += lvs.problems(draft, config_dir)
    return Examined(config, loaded.keys, scripts, tuple(sorted(problems, key=place)), draft)


def _of_witness(config: ClusterConfig) -> ClusterConfig:
    """What a witness has to be able to do: it runs no group, so it needs neither scripts nor networks for one."""
    return replace(config, groups=())


def own_name() -> str:
    """Of this node, as hbcored takes it."""
    return (os.environ.get("HBCORE_NODE") or os.uname().nodename).lower()


def place(problem: Problem) -> tuple[str, int]:
    """The key to sort problems by: file, then line."""
    return problem.location.file, problem.location.line


def failed(problems: Iterable[Problem]) -> bool:
    """Whether one of them is an error."""
    return any(p.severity is Severity.ERROR for p in problems)


def render(problems: Iterable[Problem], prefix: str = "") -> list[str]:
    """`file:line: severity: message` lines, as compilers write them. `prefix`: e.g. "/etc/ha.d/"."""
    lines = []
    for problem in problems:
        file = problem.location.file
        place = (file if file.startswith("/") else prefix + file) + (
            f":{problem.location.line}" if problem.location.line else ""
        )
        lines.append(
            f"{place}: {format_message(f'severity-{problem.severity}')}: {format_message(problem.code, **dict(problem.args))}"
        )
    return lines


def as_json(problems: Iterable[Problem]) -> list[dict[str, str | int]]:
    """The same, for `--json`: file, line (0: the file as a whole), severity, code, text."""
    return [
        {
            "file": p.location.file,
            "line": p.location.line,
            "severity": str(p.severity),
            "code": p.code,
            "text": format_message(p.code, **dict(p.args)),
        }
        for p in problems
    ]


# -- what the files alone tell --------------------------------------------------------------------------------------


def _told(config: ClusterConfig) -> list[Problem]:
    """Holes and choices a person should know of before the first start."""
    ha = ProblemReport("ha.cf")
    if not config.pings:
        ha.warning(0, "no-control")
    if len(wires := {link.device for link in config.links}) == 1:
        ha.note(0, "one-link-of-many" if config.uses_majority else "one-link", device=next(iter(wires)))
    deadtime_ns = config.timing.deadtime_ns
    if deadtime_ns >= SLOW_NS and "deadtime" not in (c.option for c in config.applied_defaults):
        ha.note(0, "deadtime-slow", deadtime=format_time(deadtime_ns), ours=format_time(STANDARD.deadtime_ns))
    if other := [c for c in config.applied_defaults if c.value != c.heartbeat_default]:
        listed = ", ".join(f"{c.option} {c.value} ({c.heartbeat_default})" for c in other)
        ha.note(0, "chosen", profile=config.applied_defaults[0].profile, listed=listed)
    if config.logfile and not os.path.isdir(os.path.dirname(config.logfile)):
        ha.warning(0, "log-no-folder", path=config.logfile, folder=os.path.dirname(config.logfile))
    res = ProblemReport("haresources")
    for group in config.groups:
        why = format_message(group.weight_why, of=group.weight_of)
        if group.weight_why == "weight-unknown-agent":
            res.note(group.location.line, "group-weight-unknown", group=group.name, weight=group.weight, why=why)
        else:
            res.note(group.location.line, "group-weight", group=group.name, weight=group.weight, why=why)
        if config.presumes_stop(group):
            lease, allowance_ns = compute_lease_timing(config.timing), config.timing.stop_allowance_ns
            delay = format_time(unfenced_takeover_ns(lease, lease.grace_ns, allowance_ns))
            res.note(
                group.location.line,
                "unfenced-delay",
                group=group.name,
                delay=delay,
                allowance=format_time(allowance_ns),
            )
        if group.guard is GuardMode.OFF and group.can_be_gated:
            res.warning(group.location.line, "guard-off", group=group.name)
    return [*ha.finish(), *res.finish()]


def _secrets(config: ClusterConfig, config_dir: Path) -> tuple[Problem, ...]:
    """Passwords in a file that every user may read."""
    found = ProblemReport("haresources")
    path = config_dir / "haresources"
    with contextlib.suppress(OSError):
        if path.stat().st_mode & stat.S_IROTH:
            for group in config.groups:
                for resource in group.resources:
                    if any(map(is_secret, resource.args)):
                        found.warning(group.location.line, "secret-readable", resource=resource.name, path=path)
    return found.finish()


def _scripts(config: ClusterConfig, config_dir: Path, here: bool) -> tuple[dict[str, Path], tuple[Problem, ...]]:
    found = ProblemReport("haresources")
    places = AgentPaths(config_dir) if here else AgentPaths(config_dir, None, (), Path("/nonexistent"))
    scripts: dict[str, Path] = {}
    lost: set[str] = set()
    for group in config.groups:
        for resource in (r for r in group.resources if r.address is None and r.kind not in config.nodes):
            agent = find_agent(resource, places)
            if isinstance(agent, ResolvedAgent):
                scripts[resource.kind] = agent.path
                judge(agent, resource, group.location.line, found)
                _patience(agent, resource, group, found)
            elif resource.kind not in lost and (here or (resource.agent == "script" and agent.path)):
                lost.add(resource.kind)
                lost_agent(agent, group.location.line, config_dir, found)
    return scripts, found.finish()


def judge(agent: ResolvedAgent, resource: Resource, line: int, found: ProblemReport) -> None:
    """What is wrong with an agent that is here, or with what it is given."""
    _trusted(agent.path, line, found)
    _parameters(agent, resource, line, found)


def _patience(agent: ResolvedAgent, resource: Resource, group: GroupDef, found: ProblemReport) -> None:
    """Where a unit may take longer than we wait: a database that recovers may need that, and would start on no node."""
    if agent.kind is AgentClass.SYSTEMD and resource.policy.start_ns == DEFAULT_RESOURCE_POLICY.start_ns:
        seconds = metadata.read_unit_timeouts(agent.path, UNIT_DIRS).get("start", 0)
        if seconds * SECOND > DEFAULT_RESOURCE_POLICY.start_ns:
            found.warning(
                group.location.line,
                "unit-patience",
                unit=agent.name,
                seconds=seconds,
                ours=DEFAULT_RESOURCE_POLICY.start_ns // SECOND,
                group=group.name,
                resource=resource.name,
            )


def _trusted(path: Path, line: int, found: ProblemReport) -> None:
    """Root runs it."""
    with contextlib.suppress(OSError):
        if path.stat().st_mode & stat.S_IWOTH:
            found.warning(line, "script-open", path=path)


def lost_agent(missing: MissingAgent, line: int, config_dir: Path, found: ProblemReport) -> None:
    """Say what is there instead."""
    code = missing.code
    if code.endswith("-missing"):
        code += ("-near" if missing.suggestion else "") + ("-unit" if missing.suggested_unit else "")
    found.error(
        line,
        code,
        kind=missing.kind,
        path=missing.path,
        near=missing.suggestion,
        unit=missing.suggested_unit,
        dir=config_dir / "resource.d",
    )


def _parameters(agent: ResolvedAgent, resource: Resource, line: int, found: ProblemReport) -> None:
    """An OCF agent takes its default for a parameter whose name is misspelt, and works on other data without a word."""
    known = metadata.read_declared_parameters(agent.path) if agent.kind is AgentClass.OCF else {}
    given = {arg.partition("=")[0] for arg in agent.args}
    for name in sorted(given - known.keys()) if known else ():
        near = find_closest(name, known)
        if near:
            found.error(line, "ocf-param-near", resource=resource.name, name=name, near=near)
        else:
            found.warning(
                line,
                "ocf-param-unknown",
                resource=resource.name,
                name=name,
                known=vip_placement.format_names(list(known)),
            )
    for name in (name for name, required in known.items() if required and name not in given):
        if (agent.name, name) not in ocf.EFFECTIVELY_OPTIONAL_PARAMETERS:
            found.error(line, "ocf-param-missing", resource=resource.name, name=name)


def _programs(config: ClusterConfig) -> tuple[Problem, ...]:
    """What the `respawn` lines name, as heartbeat asked for at once."""
    found = ProblemReport("ha.cf")
    for wanted in config.respawn:
        program = wanted.argv[0]
        if not os.path.isfile(program) or not os.access(program, os.X_OK):
            found.error(wanted.location.line, "respawn-no-program", program=program)
    return found.finish()


def _users(config: ClusterConfig) -> tuple[Problem, ...]:
    """The users of `respawn` lines. libc may ask a directory service for them, which may start later than hbcored."""
    found = ProblemReport("ha.cf")
    for wanted in config.respawn:
        try:
            pwd.getpwnam(wanted.user)
        except KeyError:
            near = find_closest(wanted.user, [entry.pw_name for entry in pwd.getpwall()])
            found.warning(
                wanted.location.line, "respawn-no-user-near" if near else "respawn-no-user", user=wanted.user,
                program=wanted.argv[0], near=near or "",
            )  # fmt: skip
    return found.finish()


# -- what this machine tells ----------------------------------------------------------------------------------------


def _network(config: ClusterConfig, proc: Path) -> list[Problem]:
    devices = list_interfaces(proc)
    subnets = list_connected_subnets(proc)
    ha, res = ProblemReport("ha.cf"), ProblemReport("haresources")
    for link in config.links:
        if not link.is_network:
            _line(link, ha)
        elif link.device not in devices:
            near = _instead(link.device, config, devices, subnets)
            _missing(link.device, near, devices, "device-missing", link.location.line, ha)
        elif whole := find_master(link.device):
            ha.warning(link.location.line, "device-port", device=link.device, whole=whole)
    for link in config.links:
        if (
            link.is_unicast
            and not _within_reach(link, subnets)
            and link.device not in find_route_interfaces(link.target, proc)
        ):
            ha.warning(link.location.line, "ucast-no-subnet", device=link.device, target=link.target)
    own = list_local_addresses(proc)
    for ip in dict.fromkeys(ip.partition("%")[0] for ping in config.pings for ip in config.ping_addresses(ping)):
        if ip in own:
            ha.error(0, "ping-is-own", word=ip)
    for group in config.groups:
        homeless: dict[str | None, list[str]] = {}  # by the network device that is missing
        for address in group.addresses:
            device = address.device or find_subnet_interface(address.ip, subnets)
            if device is None or device not in devices:
                homeless.setdefault(device, []).append(address.ip)
            elif whole := find_master(device):
                res.warning(group.location.line, "device-port", device=device, whole=whole)
            elif wider := _wider(address, device, subnets):
                res.warning(
                    group.location.line, "vip-wide", ip=address.ip, mask=address.prefix, device=device, subnet=wider,
                    right=wider.prefixlen,
                )  # fmt: skip
            elif ":" in address.ip:
                if not is_ipv6_enabled(device, proc):
                    res.warning(group.location.line, "ipv6-off", ip=address.ip, device=device)
            elif silent := _silent(device, read_arp_ignore(device, proc)):
                res.warning(group.location.line, "arp-ignore", ip=address.ip, device=device, value=silent)
            elif has_proxy_arp_pvlan(device, proc):
                res.warning(group.location.line, "arp-proxy", ip=address.ip, device=device)
        for device, ips in homeless.items():
            if device is None:
                res.warning(group.location.line, "vip-no-subnet", ip=abbreviate_names(ips))
            else:
                near = _instead(device, config, devices, subnets)
                _missing(
                    device, near, devices, "vip-device-missing", group.location.line, res, ip=abbreviate_names(ips)
                )
    return [*ha.finish(), *res.finish()]


def _instead(device: str, config: ClusterConfig, devices: Sequence[str], subnets: Subnets) -> str:
    """What a missing device is probably called here, since cards get other names by a new system or on another machine:
    the one whose network has the addresses that the files put on the missing one. Else one whose name is similar.
    """
    there = [link.target for link in config.links if link.is_unicast and link.device == device]
    there += [address.ip for group in config.groups for address in group.addresses if address.device == device]
    return next(filter(None, (find_subnet_interface(ip, subnets) for ip in there)), "") or vip_placement.suggest_device(
        device, devices
    )


def _missing(
    device: str, near: str, devices: Sequence[str], code: str, line: int, found: ProblemReport, **args: str
) -> None:  # fmt: skip
    """A network device that is not there may come (a bridge, a slow card), and is looked for all the time."""
    if real := resolve_altname(device):
        found.error(line, "device-altname", device=device, real=real)
        return
    found.warning(
        line, code + "-near" * bool(near), device=device, near=near, devices=vip_placement.format_names(devices), **args
    )


def _wider(address: Address, device: str, subnets: Subnets) -> IPv4Network | IPv6Network | None:
    """The device's own subnet, where the address is written with a wider one: machines between the two would be looked
    for on this network, and not behind the router.
    """
    ip = ip_address(address.ip)
    own = next((net for net, where in subnets if where == device and ip in net), None)
    return own if own is not None and address.prefix is not None and address.prefix < own.prefixlen else None


def _within_reach(link: LinkConfig, subnets: Subnets) -> bool:
    """Whether the other node is in a subnet of this device. A device without an address may still get one."""
    here = [net for net, device in subnets if device == link.device and (net.version == 6) is (":" in link.target)]
    target = ip_address(link.target)
    return not here or target.is_link_local or any(target in net for net in here)


def _line(link: LinkConfig, found: ProblemReport) -> None:
    """A serial line. One that is not there may come (an adapter), and is looked for all the time."""
    try:
        if not stat.S_ISCHR(os.stat(link.device).st_mode):
            found.error(link.location.line, "serial-no-line", device=link.device)
        elif not os.access(link.device, os.R_OK | os.W_OK):
            found.warning(link.location.line, "serial-no-right", device=link.device)
    except OSError:
        found.warning(link.location.line, "serial-not-there", device=link.device)


def _scheduling(config: ClusterConfig) -> tuple[Problem, ...]:
    found = ProblemReport("hbcore.yaml")
    if needs_realtime(config.timing) and realtime.probe_scheduling():
        found.error(0, "fast-needs-realtime")
    return found.finish()


def _fixed(config: ClusterConfig, proc: Path) -> tuple[Problem, ...]:
    """A virtual address that is this machine's own: it would leave with the group, and the machine with it. Its own is
    the one that gives it a subnet, and has no alias. (Of IPv6 none has an alias, so nothing is said.)
    """
    found = ProblemReport("haresources")
    virtual = {address.ip for group in config.groups for address in group.addresses}
    if not virtual & list_local_addresses(proc):
        return ()  # and no socket was opened for it
    try:
        plain = list_non_alias_addresses()
    except OSError:
        return ()
    others = plain.keys() - virtual
    subnets = list_connected_subnets(proc)
    for group in config.groups:
        for ip in (address.ip for address in group.addresses if address.ip in plain):
            subnet = next((net for net, device in subnets if device == plain[ip] and ip_address(ip) in net), None)
            if subnet is not None and not any(ip_address(other) in subnet for other in others):
                found.error(group.location.line, "vip-is-own", ip=ip, device=plain[ip], subnet=subnet)
    return found.finish()


def _answering(config: ClusterConfig, proc: Path) -> tuple[Problem, ...]:
    """A load balancer's address on lo, for which this machine answers beside the node that runs the group."""
    found = ProblemReport("haresources")
    if not {address.ip for group in config.groups for address in group.addresses} & list_local_addresses(proc):
        return ()  # and no socket was opened for it
    try:
        there = list_loopback_addresses()
    except OSError:
        return ()
    subnets = list_connected_subnets(proc)
    for group in config.groups:
        for one in (address for address in group.addresses if address.ip in there):
            device = one.device or find_subnet_interface(one.ip, subnets) or "all"
            if read_arp_ignore(device, proc) not in ARP_SYSCTL_VALUES["arp_ignore"]:
                found.warning(group.location.line, "vip-on-lo", ip=one.ip)
    return found.finish()


def _silent(device: str, ignore: int) -> int:
    """safety.md 5: 8 never answers; on lo 1 and 2 do not either. The silence would look like a free address."""
    return ignore if ignore == 8 or (device == "lo" and ignore in (1, 2)) else 0


def _unguarded(config: ClusterConfig) -> tuple[Problem, ...]:
    """What stands against the guard that groups require, on this machine."""
    found = ProblemReport("hbcore.yaml")
    required = [group.name for group in config.groups if group.guard is GuardMode.REQUIRED]
    if required and (trouble := guard_trouble()):
        found.error(0, "guard-impossible", groups=", ".join(required), error=trouble)
    return found.finish()


def guard_trouble() -> str:
    """Why this kernel cannot guard addresses: the name of an errno, "" where it can. Nothing of it stays."""
    from hbcore.host.firewall.guard import Guard as KernelGuard  # opens sockets: only once the files were found right

    guard = KernelGuard()
    guard.close()
    return guard.error
