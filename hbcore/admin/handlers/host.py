"""Inspect and set up this host, and control its hbcored."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Sequence
from pathlib import Path

from hbcore.admin import firewall, group_suspension, local_daemon, service, shutdown, unit_release
from hbcore.admin.change import manual_edits
from hbcore.admin.dispatch import (
    AdminContext,
    ChangePlan,
    ProgressCallback,
    answer_query,
    plan_change,
    plan_pacemaker_change,
)
from hbcore.admin.doctor import collect, owners
from hbcore.admin.install import components, files
from hbcore.admin.install.files import InstallFile
from hbcore.admin.load_config import load_valid_config, read_committed_files
from hbcore.api.errors import ControlError, make_message
from hbcore.api.node_facts import Account, ClockReply, NodeFacts
from hbcore.api.requests.host import (
    CollectFacts,
    DescribeNode,
    InstallCompat,
    InstallMonitoring,
    InstallService,
    ListFirewallRules,
    LookUpAccounts,
    NodeDescription,
    ReadClock,
    ReloadDaemon,
    RemoveGates,
    ResumeGroups,
    ShowServiceFiles,
    StartDaemon,
    StopDaemon,
    SuspendGroups,
)
from hbcore.api.schema.changes import ApplyResult, DraftResult, Hazard
from hbcore.api.server.auth import GROUP_ROLES, lookup_gid
from hbcore.config.load import parse_draft
from hbcore.host.firewall.inspect_nftables import read_ruleset
from hbcore.host.net.procfs_net import list_local_addresses
from hbcore.host.services import (
    has_systemd,
    is_enabled_at_boot,
)
from hbcore.paths import get_local_node_name, get_runtime_dir

# -- Queries -----------------------------------------------------------------------------------------------------------


@answer_query.register
def collect_facts(request: CollectFacts, context: AdminContext) -> NodeFacts:
    if context.is_pacemaker:
        return collect.collect_pacemaker_facts(context.config_dir)
    return collect.collect_facts(context.config_dir)


@answer_query.register
def describe_node(request: DescribeNode, context: AdminContext) -> NodeDescription:
    is_running = bool(service.find_pid())
    config = parse_draft({**context.store.read_files(), **read_committed_files(context.config_dir)})
    status = None
    with contextlib.suppress(ControlError):
        status = local_daemon.get_status() if is_running else None
    return NodeDescription(
        node=get_local_node_name(),
        cluster=config.cluster,
        label=config.label,
        nodes=list(config.nodes),
        fenceable=list(config.fenceable_nodes),
        is_running=is_running,
        status=status,
    )


@answer_query.register
def read_clock(request: ReadClock, context: AdminContext) -> ClockReply:
    return ClockReply(time.time_ns())


@answer_query.register
def look_up_accounts(request: LookUpAccounts, context: AdminContext) -> list[Account]:
    return owners.look_up_accounts(request.kind, request.keys)


@answer_query.register
def list_firewall_rules(request: ListFirewallRules, context: AdminContext) -> dict[str, list[str]]:
    config, _, _ = load_valid_config(context.config_dir, "firewall")
    packets = firewall.list_required_packets(config, list_local_addresses())
    ruleset = asyncio.run(read_ruleset())
    return firewall.format_rules(packets, ruleset or ())


@answer_query.register
def show_service_files(request: ShowServiceFiles, context: AdminContext) -> dict[str, bytes]:
    return {entry.path: entry.text.encode() for entry in components.list_service_files(pacemaker=request.pacemaker)}


# -- Installation ------------------------------------------------------------------------------------------------------


@plan_change.register
@plan_pacemaker_change.register
def plan_install_service(request: InstallService, context: AdminContext) -> ChangePlan:
    # A unit in /etc would override the packaged one and never be upgraded, but an old one can still be removed.
    if components.is_packaged() and not request.remove:
        return _plan_install(request, context, [])
    entries = [*components.list_service_files(pacemaker=request.pacemaker), *components.list_documentation_files()]
    return _plan_install(request, context, entries, _list_missing_groups(request))


@plan_change.register
@plan_pacemaker_change.register
def plan_install_compat(request: InstallCompat, context: AdminContext) -> ChangePlan:
    return _plan_install(request, context, components.list_compat_files())


@plan_change.register
@plan_pacemaker_change.register
def plan_install_monitoring(request: InstallMonitoring, context: AdminContext) -> ChangePlan:
    entries = components.list_monitoring_files(pacemaker=context.is_pacemaker)
    return _plan_install(request, context, entries, () if context.is_pacemaker else _list_missing_groups(request))


@plan_change.register
@plan_pacemaker_change.register
def plan_remove_gates(request: RemoveGates, context: AdminContext) -> ChangePlan:
    if service.find_pid():
        raise ControlError("gates-daemon-running", node=get_local_node_name())

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        return ApplyResult(changed=True, messages=unit_release.remove_unit_gates())

    steps = unit_release.describe_release(context.config_dir)
    node = get_local_node_name()
    hazard = Hazard(message=make_message("hazard-no-gates", node=node), name=node)
    return ChangePlan(DraftResult(command=context.command, steps=steps), apply).add_hazard(hazard)


def _list_missing_groups(request: InstallService | InstallMonitoring) -> list[str]:
    if request.prefix != "/" or request.remove:
        return []
    return [name for name in GROUP_ROLES if lookup_gid(name) is None]


def _plan_install(
    request: InstallService | InstallCompat | InstallMonitoring,
    context: AdminContext,
    entries: Sequence[InstallFile],
    new_groups: Sequence[str] = (),
) -> ChangePlan:
    prefix = Path(request.prefix)
    pending = files.list_installed(entries, prefix) if request.remove else files.list_outdated(entries, prefix)
    aliases = [entry for entry in pending if entry.path == components.ALIAS_PATH]
    skips_alias = aliases and request.prefix == "/" and not request.remove and not service.can_add_alias()
    if skips_alias and not (pending := [entry for entry in pending if entry not in aliases]):
        raise ControlError("install-alias-running")
    paths = [str(entry.resolve_path(prefix)) for entry in pending]
    steps = [make_message("install-step-remove" if request.remove else "install-step", path=path) for path in paths]
    steps += [make_message("install-step-group", group=name) for name in new_groups]

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        (files.remove if request.remove else files.install)(pending, prefix)
        for name in new_groups:
            service.run_command("groupadd", "--system", name)
        if request.prefix == "/" and has_systemd():
            service.run_command("systemctl", "daemon-reload")
        messages = [make_message("install-groups")] if new_groups else []
        if new_groups and service.find_pid():  # it looked the groups up when it started
            messages.append(make_message("install-groups-reload"))
        if skips_alias:
            messages.append(make_message("install-alias-running"))
        return ApplyResult(changed=True, messages=messages)

    details = {"removed" if request.remove else "installed": paths}
    return ChangePlan(DraftResult(command=context.command, steps=steps, details=details), apply)


# -- hbcored -----------------------------------------------------------------------------------------------------------


@plan_change.register
def plan_start(request: StartDaemon, context: AdminContext) -> ChangePlan:
    node = get_local_node_name()
    start = not service.find_pid() or service.has_stop_job()
    enable = request.enable and not is_enabled_at_boot(service.UNIT_NAME)
    if start or enable:
        service.check_unit()
    if start and (errors := service.list_config_errors(context.config_dir)):
        raise ControlError("start-invalid", node=node, error=errors[0])
    steps = [make_message("start-step-enable", node=node)] if enable else []
    steps += [make_message("start-step", node=node)] if start else []

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        if enable:
            service.run_command("systemctl", "enable", service.UNIT_NAME)
        if start:
            service.start()
        messages = [make_message("start-done", node=node)]
        if group_suspension.list_suspended(local_daemon.get_status()):
            messages.append(make_message("start-groups-suspended"))
        return ApplyResult(changed=True, messages=messages)

    return ChangePlan(DraftResult(command=context.command, steps=steps), apply)


@plan_change.register
def plan_stop(request: StopDaemon, context: AdminContext) -> ChangePlan:
    return shutdown.plan_shutdown(context.command, force=request.force, timeout_s=request.timeout)


@plan_change.register
def plan_suspend(request: SuspendGroups, context: AdminContext) -> ChangePlan:
    return group_suspension.plan_suspension(context, request.timeout)


@plan_change.register
def plan_resume(request: ResumeGroups, context: AdminContext) -> ChangePlan:
    return group_suspension.plan_resumption(context)


@plan_change.register
def plan_reload(request: ReloadDaemon, context: AdminContext) -> ChangePlan:
    service.require_pid()

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        manual_edits.require_loadable(context)
        has_edits = context.store.has_edits()
        started = time.monotonic()
        old_pid, new_pid = service.hot_restart(get_runtime_dir())
        duration_ms = round((time.monotonic() - started) * 1000)
        outcome = [service.describe_proposal(context.store)] if has_edits else []
        return ApplyResult(
            changed=True,
            messages=[make_message("restart-done", old=old_pid, new=new_pid, duration=duration_ms), *outcome],
            details={"old_pid": old_pid, "new_pid": new_pid, "duration_ms": duration_ms},
        )

    step = make_message("restart-step", node=get_local_node_name())
    return ChangePlan(DraftResult(command=context.command, steps=[step]), apply)
