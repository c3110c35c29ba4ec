"""The preflight checks that `hbctl config check` reports and that hbcored must pass to start.

They cover what depends on this host: agents and their parameters, interfaces, subnets, local addresses, settings that
would make a virtual IP address unreachable, real-time scheduling, and support for the guard (the nftables rules that
block a group's addresses when its owner's lease expires). They also report protection gaps, failures in which a group
could run twice, that follow from the configuration alone (docs/design/index.md#protection-gaps: H3, H6 if the guard is
turned off, and H8 if stale data is allowed; `hbcore.config.parsers.authkeys` reports H7).

The checks change nothing. Those of users and of the guard run last, and only if no error has been found.
"""

from __future__ import annotations

import contextlib
import os
import pwd
import stat
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin.check import fence_agents, mounts, network, promotable, secrets, unicast, units, volumes
from hbcore.admin.check.scripts import check_status_action
from hbcore.agents import metadata, ocf, route
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import NO_DIRECTOR_FILE, AgentPaths, MissingAgent, ResolvedAgent, find_agent
from hbcore.config.load import load_config
from hbcore.config.refusals import enforce_refusals
from hbcore.config.syntax.lines import ProblemReport
from hbcore.host import vip_placement
from hbcore.host.net.procfs_net import (
    PROC,
    list_local_addresses,
)
from hbcore.host.process import realtime
from hbcore.host.procfs import is_on_share
from hbcore.messages import format_exclusivity, format_message
from hbcore.messages.group_names import name_groups
from hbcore.model.config import (
    ClusterConfig,
    GroupDef,
    GuardMode,
    Problem,
    Resource,
    Severity,
    StaleData,
    has_errors,
)
from hbcore.model.keys import Keyring
from hbcore.model.timing import needs_realtime
from hbcore.paths import is_in_image
from hbcore.suggestions import find_closest

# These read the attributes that `openstack-info` stores in Pacemaker, and fail every start without them.
NODE_ATTRIBUTE_AGENTS = ("openstack-cinder-volume", "openstack-floating-ip", "openstack-virtual-ip")


class PreflightResult(Struct, frozen=True):
    """The result of `run_preflight`.

    Attributes:
        config: The configuration, or None if there is an error. Errors in a load balancer's file do not count.
        keys: The keys from authkeys, if they could be loaded.
        scripts: The path of the agent that was found for each resource kind.
        problems: All problems, sorted by file and line.
        draft: As much of the configuration as could be parsed; see `hbcore.config.load.LoadResult`.
    """

    config: ClusterConfig | None
    keys: Keyring | None
    scripts: dict[str, Path]
    problems: tuple[Problem, ...]
    draft: ClusterConfig | None


class _PreflightOptions(Struct, frozen=True):
    """The arguments of `run_preflight`, with their defaults filled in."""

    config_dir: Path
    node: str
    check_host: bool
    joining: bool
    proc: Path
    committed: Mapping[str, bytes | None]

    def is_on_node(self, config: ClusterConfig) -> bool:
        """True if this host is to be checked, and is one of the nodes."""
        return self.check_host and self.node in config.nodes

    def select_local_duties(self, config: ClusterConfig) -> ClusterConfig:
        """Return the part of the configuration that this host must be able to run."""
        return select_duties(config, self.node) if self.check_host else config


def run_preflight(
    config_dir: Path,
    node: str | None = None,
    *,
    check_host: bool = True,
    joining: bool = False,
    proc: Path = PROC,
    committed: Mapping[str, bytes | None] | None = None,
    defers_refusals: bool = False,
) -> PreflightResult:
    """Load a configuration directory and check whether this host can run it.

    Args:
        config_dir: The configuration directory.
        node: This node's name, which must then be in the node list. None uses `uname -n` without requiring that.
        check_host: Check this host's agents and, if it is one of the nodes, its network. Pass False for a configuration
            meant for another host: agents are then looked up only in `config_dir`, and absent ones are not reported.
        joining: hbcored is starting, and replaces no running one. Errors in the programs of health checks and hooks are
            then only warnings, because one broken script must not keep every group off this node. With `committed`,
            so are those in `respawn` programs.
        proc: The procfs mount point from which to read routes, addresses and sysctls.
        committed: The shared files to check instead of those in the directory. A node must run its committed version,
            so errors in agents, health checks and hooks are then only warnings. The exception is a script that ignores
            its arguments, because a probe would start its service. Refusals are only warnings too.
        defers_refusals: Leave refusals as warnings, because the caller finds out which of them are new.
    """
    loaded = load_config(config_dir, node, committed)
    config = loaded.config
    draft = loaded.draft
    names = draft.display_names if draft else {}
    problems = [replace(p, args=tuple(name_groups(p.code, p.args, names).items())) for p in loaded.problems]
    if draft is None:
        return PreflightResult(None, loaded.keys, {}, tuple(sorted(problems, key=location_sort_key)), None)

    # The draft is checked even after an error, to report as much as possible in one run.
    local_node = (node or os.uname().nodename).lower()
    options = _PreflightOptions(config_dir, local_node, check_host, joining, proc, committed or {})
    if unsupported := _check_image(draft, options):  # the other checks would advise installing what is missing
        problems += unsupported
        return PreflightResult(None, loaded.keys, {}, tuple(sorted(problems, key=location_sort_key)), draft)
    scripts, program_problems = _check_programs(draft, options)
    problems += program_problems
    if options.is_on_node(draft):
        _add_host_problems(problems, draft, options, is_valid=config is not None)
        unsafe = volumes.find_unmanaged_volumes(draft, local_node)
        problems += _downgrade_errors(unsafe) if joining or committed else unsafe  # a boot may rename disks
    else:
        problems += mounts.find_mistyped_fstypes(draft)
    if draft.storage_fenced_nodes:
        from hbcore.admin.check import storage_fencing  # pulse keeps whatever is imported here

        is_running = joining or bool(committed)  # the daemon raises an alarm instead, and waits for proof
        found = storage_fencing.find_problems(
            draft, local_node, asks_disks=options.is_on_node(draft) and not is_running
        )
        problems += _downgrade_errors(found) if is_running else found
    if config is not None:
        _add_valid_config_problems(problems, config, options)
    is_strict = not (committed or defers_refusals)
    if has_errors(enforce_refusals(problems) if is_strict else problems):
        config = None

    if draft.witnesses:  # these refuse a change, but stopping the node would protect nothing
        leaks = secrets.find_witness_leaks(secrets.read_files(config_dir) | dict(options.committed))
        problems += _downgrade_errors(leaks) if joining else leaks
    if any(group.is_director for group in draft.groups):
        from hbcore.admin.check import lvs  # imports libraries that only load balancers need

        problems += lvs.find_problems(draft, config_dir)
    if is_strict:
        problems = enforce_refusals(problems)
    return PreflightResult(config, loaded.keys, scripts, tuple(sorted(problems, key=location_sort_key)), draft)


def _check_image(draft: ClusterConfig, options: _PreflightOptions) -> list[Problem]:
    """Return what this node cannot run because it is the container image. Unlike a missing agent, that is unsafe."""
    if not (is_in_image() and options.is_on_node(draft)):
        return []
    from hbcore.admin.check import image  # pulse keeps whatever is imported here

    return list(image.find_problems(options.select_local_duties(draft), options.config_dir))


def _check_programs(draft: ClusterConfig, options: _PreflightOptions) -> tuple[dict[str, Path], Sequence[Problem]]:
    """Check the agents and `respawn` programs. Return the agents' paths by resource kind, and the problems."""
    local_config = options.select_local_duties(draft)
    scripts, problems = _check_agents(local_config, options.config_dir, options.check_host, options.committed)
    if options.committed and not any(problem.code == "script-ignores-arguments" for problem in problems):
        problems = tuple(_downgrade_errors(problems))
    respawn = list(_check_respawn_programs(draft)) if options.check_host else []
    if options.committed and options.joining:
        respawn = _downgrade_errors(respawn)
    return scripts, (*problems, *respawn)


def _add_host_problems(
    problems: list[Problem], draft: ClusterConfig, options: _PreflightOptions, *, is_valid: bool
) -> None:
    """Check this node's network, mounts, secrets, fence agents, health checks and hooks."""
    local_config = options.select_local_duties(draft)
    problems += network.find_problems(draft, local_config.groups, options.proc)
    problems += mounts.find_problems(local_config)
    problems += volumes.find_overlapping_disks(local_config)
    problems += secrets.check_credential(draft, options.config_dir, options.node)
    problems += fence_agents.find_problems(local_config, options.node)
    problems += secrets.find_unusable_files(draft, options.config_dir, options.node)
    if not any(group.all_checks or group.hooks for group in local_config.groups):
        return
    from hbcore.admin.check import commands  # pulse keeps whatever is imported here

    found = commands.find_problems(local_config, options.config_dir, options.proc)
    problems += _downgrade_errors(found) if options.joining or options.committed else found
    if is_valid and not has_errors(problems):
        problems += commands.find_user_problems(local_config)


def _add_valid_config_problems(problems: list[Problem], config: ClusterConfig, options: _PreflightOptions) -> None:
    """Run the checks that need a valid configuration. Those of users and of the guard are skipped after an error."""
    is_on_node = options.is_on_node(config)
    local_ips = list_local_addresses(options.proc) if is_on_node else ()
    problems += _check_settings(config)
    problems += unicast.find_problems(config, options.node, local_ips)
    if not options.check_host:
        return
    if is_on_node:
        problems += _check_realtime(config)
    else:
        findings = ProblemReport("ha.cf")
        findings.note(0, "host-not-a-node", node=options.node)
        problems += findings.finish()
    if not has_errors(problems):
        problems += _check_respawn_users(config)
    if is_on_node and not has_errors(problems):
        problems += _check_required_guard(options.select_local_duties(config))


def _downgrade_errors(problems: Iterable[Problem]) -> list[Problem]:
    return [replace(p, severity=Severity.WARNING) if p.severity is Severity.ERROR else p for p in problems]


def select_duties(config: ClusterConfig, node: str) -> ClusterConfig:
    """Return the configuration with only the groups and fence devices for which `node` needs agents and networks."""
    return replace(
        config, groups=config.list_groups_of(node), fencing=() if node in config.witnesses else config.fencing
    )


def location_sort_key(problem: Problem) -> tuple[str, int]:
    """Return the key that sorts problems by file, then by line."""
    return problem.location.file, problem.location.line


def format_problems(problems: Iterable[Problem], prefix: str = "") -> list[str]:
    """Format problems like compiler diagnostics, as `file:line: severity: message`.

    `prefix`, such as "/etc/ha.d/", is prepended to relative file names.
    """
    lines = []
    for problem in problems:
        file = problem.location.file
        location = (file if file.startswith("/") else prefix + file) + (
            f":{problem.location.line}" if problem.location.line else ""
        )
        severity = format_message(f"severity-{problem.severity}")
        lines.append(f"{location}: {severity}: {format_message(problem.code, **dict(problem.args))}")
    return lines


def problems_to_json(problems: Iterable[Problem]) -> list[dict[str, str | int]]:
    """Convert problems to the objects that `--json` prints. Line 0 refers to the file as a whole."""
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


# -- Configuration and agents ------------------------------------------------------------------------------------------


def _check_settings(config: ClusterConfig) -> list[Problem]:
    """Return warnings and notes about a valid configuration that an operator should read before the first start.

    They cover weak protection, such as no ping node or a single link, and choices made implicitly, such as default
    timers and which groups are exclusive.
    """
    ha_cf = ProblemReport("ha.cf")
    _check_ha_cf_settings(config, ha_cf)
    haresources = ProblemReport("haresources")
    for group in config.groups:
        _check_group_protection(config, group, haresources)
    yaml = ProblemReport("hbcore.yaml")
    if config.fencing:
        for node in config.nodes_without_fencing:
            yaml.warning(config.fencing[0].location.line, "node-not-fenced", node=node)
    return [*ha_cf.finish(), *haresources.finish(), *yaml.finish()]


def _check_ha_cf_settings(config: ClusterConfig, findings: ProblemReport) -> None:
    if not config.pings:
        findings.warning(0, "no-ping-node")
    interfaces = {link.device for link in config.links}
    if len(interfaces) == 1:
        findings.note(0, "single-link-multi-node" if config.uses_majority else "single-link", device=interfaces.pop())
    if differing := [c for c in config.applied_defaults if c.value != c.heartbeat_default]:
        summary = ", ".join(f"{c.option} {c.value} ({c.heartbeat_default})" for c in differing)
        findings.note(0, "profile-defaults", profile=config.applied_defaults[0].profile, settings=summary)
    remote_logs = [path for path in (config.logfile, config.debugfile) if path and is_on_share(path)]
    for path in remote_logs:
        findings.refuse(0, "log-on-share", path=path)
    if config.logfile and config.logfile not in remote_logs and not os.path.isdir(os.path.dirname(config.logfile)):
        findings.warning(0, "log-directory-missing", path=config.logfile, directory=os.path.dirname(config.logfile))


def _check_group_protection(config: ClusterConfig, group: GroupDef, findings: ProblemReport) -> None:
    """Note whether the group is exclusive, and report the failures in which it could run twice or lose data."""
    line = group.location.line
    name = group.display_name
    is_assumed = group.exclusive_reason == "weight-unknown-agent"
    findings.note(
        line,
        "group-exclusivity-assumed" if is_assumed else "group-exclusivity",
        group=name,
        exclusivity=format_exclusivity(group.exclusive),
        reason=format_message(group.exclusive_reason, source=group.exclusive_source),
    )
    if group.stale_data is StaleData.ALLOW:
        findings.warning(line, "drbd-stale-allowed", group=name)
    if nodes := config.list_unfenced_replicas(group):
        findings.warning(line, "drbd-no-power-fencing", group=name, nodes=", ".join(nodes))
    if group.guard is GuardMode.OFF and group.can_be_gated:
        findings.warning(line, "guard-off", group=name)


def _check_agents(
    config: ClusterConfig, config_dir: Path, check_host: bool, committed: Mapping[str, bytes | None]
) -> tuple[dict[str, Path], tuple[Problem, ...]]:
    findings = ProblemReport("haresources")
    search_paths = AgentPaths(config_dir) if check_host else AgentPaths(config_dir, None, (), Path("/nonexistent"))
    search_paths = replace(search_paths, read_committed=committed.get)
    scripts: dict[str, Path] = {}
    missing_kinds: set[str] = set()
    installed: list[units.ConfiguredAgent] = []
    for group in config.groups:
        for resource in (r for r in group.resources if r.address is None and r.kind not in config.nodes):
            agent = find_agent(resource, search_paths)
            if isinstance(agent, ResolvedAgent):
                scripts[resource.kind] = agent.path
                installed.append(units.ConfiguredAgent(agent, resource, group.location.line, group))
                check_agent(agent, resource, group.location.line, findings)
                check_status_action(agent, resource, group.location.line, findings)
                promotable.check_promotion(agent, resource, group.location.line, findings)
                if agent.kind is AgentClass.OCF and agent.path.name in NODE_ATTRIBUTE_AGENTS:
                    findings.refuse(group.location.line, "agent-needs-attributes", resource=resource.name)
            elif resource.kind not in missing_kinds and (check_host or _is_in_config_dir(resource, agent)):
                missing_kinds.add(resource.kind)
                report_missing_agent(agent, group.location.line, config_dir, findings)
    if check_host:
        units.check_units(installed, findings)
    return scripts, findings.finish()


def _is_in_config_dir(resource: Resource, missing: MissingAgent) -> bool:
    """True if an agent's problem can be judged from the configuration directory alone, and so on any host."""
    return resource.agent == "script" and bool(missing.path) and missing.code != "agent-missing"


def check_agent(agent: ResolvedAgent, resource: Resource, line: int, findings: ProblemReport) -> None:
    """Check the permissions of an installed agent and the parameters that a resource passes to it.

    Problems are added to `findings` at the given line.
    """
    _check_permissions(agent.path, line, findings)
    _check_ocf_parameters(agent, resource, line, findings)


def _check_permissions(path: Path, line: int, findings: ProblemReport) -> None:
    """Warn if an agent is world-writable, because it runs as root."""
    with contextlib.suppress(OSError):
        if path != NO_DIRECTOR_FILE and path.stat().st_mode & stat.S_IWOTH:
            findings.warning(line, "script-world-writable", path=path)


def report_missing_agent(missing: MissingAgent, line: int, config_dir: Path, findings: ProblemReport) -> None:
    """Add an error for a missing agent to `findings`, suggesting a similar agent or systemd unit if there is one."""
    code = missing.code
    if code.endswith("-missing"):
        code += ("-near" if missing.suggestion else "") + ("-unit" if missing.suggested_unit else "")
    findings.error(
        line,
        code,
        kind=missing.kind,
        path=missing.path,
        closest=missing.suggestion,
        interpreter=missing.suggestion,
        unit=missing.suggested_unit,
        dir=config_dir / "resource.d",
    )


def _check_ocf_parameters(agent: ResolvedAgent, resource: Resource, line: int, findings: ProblemReport) -> None:
    """Report unknown and missing parameters of an OCF agent.

    An agent silently uses the default for a misspelled parameter, and may then operate on the wrong data.
    """
    declared = metadata.read_declared_parameters(agent.path) if agent.kind is AgentClass.OCF else {}
    given = {arg.partition("=")[0] for arg in agent.args}
    if agent.name == route.AGENT:
        given.discard(route.NUMBER_PARAMETER)
    for name in sorted(given - declared.keys()) if declared else ():
        suggestion = find_closest(name, declared)
        if suggestion:
            findings.error(line, "ocf-param-near", resource=resource.name, name=name, closest=suggestion)
        else:
            findings.warning(
                line,
                "ocf-param-unknown",
                resource=resource.name,
                name=name,
                known=vip_placement.format_names(list(declared)),
            )
    for name in (name for name, required in declared.items() if required and name not in given):
        if (agent.name, name) not in ocf.EFFECTIVELY_OPTIONAL_PARAMETERS:
            findings.error(line, "ocf-param-missing", resource=resource.name, name=name)


def _check_respawn_programs(config: ClusterConfig) -> tuple[Problem, ...]:
    """Report `respawn` programs that are missing or not executable, as heartbeat did at startup."""
    findings = ProblemReport("ha.cf")
    for respawn in config.respawn:
        program = respawn.argv[0]
        if not os.path.isfile(program) or not os.access(program, os.X_OK):
            findings.error(respawn.location.line, "respawn-no-program", program=program)
    return findings.finish()


def _check_respawn_users(config: ClusterConfig) -> tuple[Problem, ...]:
    """Warn about unknown `respawn` users. They may come from a directory service that starts after hbcored."""
    findings = ProblemReport("ha.cf")
    for respawn in config.respawn:
        try:
            pwd.getpwnam(respawn.user)
        except KeyError:
            suggestion = find_closest(respawn.user, [entry.pw_name for entry in pwd.getpwall()])
            findings.warning(
                respawn.location.line,
                "respawn-no-user-near" if suggestion else "respawn-no-user",
                user=respawn.user,
                program=respawn.argv[0],
                closest=suggestion or "",
            )
    return findings.finish()


# -- Kernel ------------------------------------------------------------------------------------------------------------


def _check_realtime(config: ClusterConfig) -> tuple[Problem, ...]:
    findings = ProblemReport("hbcore.yaml")
    if needs_realtime(config.timing) and realtime.probe_scheduling():
        findings.error(0, "fast-needs-realtime")
    return findings.finish()


def _check_required_guard(config: ClusterConfig) -> tuple[Problem, ...]:
    """Return an error if a group has `guard: required` but this host's kernel cannot provide the guard.

    The guard is a set of nftables rules that block a group's addresses when its owner's lease expires.
    """
    findings = ProblemReport("hbcore.yaml")
    required = [group.name for group in config.groups if group.guard is GuardMode.REQUIRED]
    if required and (error := probe_guard_error()):
        findings.error(0, "guard-unsupported", groups=", ".join(required), error=error)
    return findings.finish()


def probe_guard_error() -> str:
    """Test whether this host can set up the guard, the nftables rules that block addresses on lease expiry.

    No rules are left behind.

    Returns:
        The errno name of the failure, such as "EPERM", or "" on success.
    """
    # opens sockets, so only used once the configuration is valid
    from hbcore.host.firewall.guard import Guard as KernelGuard

    guard = KernelGuard()
    guard.close()
    return guard.error
