"""Inspect and adopt this node's copies of the resources that a change adds (`hbcore.admin.change.adoption`)."""

from __future__ import annotations

import asyncio
import contextlib
import os
import subprocess
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from msgspec.structs import replace

from hbcore.admin import disk_contents, local_daemon, service
from hbcore.admin.change.adoption import describe_steps
from hbcore.admin.check.scripts import ignores_arguments
from hbcore.admin.dispatch import AdminContext, ChangePlan, ProgressCallback, answer_query, plan_change
from hbcore.agents import filesystem
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import AgentPaths, MissingAgent, ResolvedAgent, find_agent, map_units, may_have_other_starter
from hbcore.agents.output import summarize_output
from hbcore.agents.runner import prepare_run
from hbcore.agents.script import ScriptResult, build_environment
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.adoption import AdoptServices, InspectServices, ResourceRef, ServiceCopy, ServiceState
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.config.load import parse_draft
from hbcore.config.mounts import (
    MEMORY_FILE_SYSTEMS,
    convert_mount_unit,
    find_mount_point,
    is_bind_mount,
    is_writable_local_mount,
    mounts_block_device,
    to_device_path,
)
from hbcore.drbd import tools as drbd_tools
from hbcore.host.procfs import list_mounts, read_text
from hbcore.host.services import SystemdUnit, has_systemd, preserve_unit_links, query_units, read_unit_files
from hbcore.host.storage.block_devices import find_block_device, find_mount_directory, is_mount_of
from hbcore.host.storage.config_versions import FileContents
from hbcore.host.storage.secret_files import SecretResolver
from hbcore.model.config import SECOND, ClusterConfig, GroupDef, Resource, is_network_share
from hbcore.model.events import OperationOutcome
from hbcore.paths import get_agent_state_dir, get_local_node_name, get_runtime_dir

PROBE_TIMEOUT_NS = 10 * SECOND  # an operator is waiting for the preview
MAX_CONCURRENT_PROBES = 8
UNIQUE_DISK_NAMES = ("/dev/disk/by-id/", "/dev/disk/by-uuid/", "/dev/disk/by-partuuid/")


@answer_query.register
def inspect_services(request: InspectServices, context: AdminContext) -> list[ServiceCopy]:
    config = parse_draft(request.files)
    paths = AgentPaths(context.config_dir)
    node = get_local_node_name()
    names = map_units(config.list_groups_of(node), paths)
    units = query_units(names.values())

    def inspect(ref: ResourceRef, resource: Resource) -> ServiceCopy:
        group = next(group for group in config.groups if group.name == ref.group)
        if group.excludes(node):
            return ServiceCopy(resource=ref, other_directory=_find_foreign_mount(resource))
        if own := units.get(names.get(resource, "")):
            enabled_unit = own.name if own.is_enabled else ""
            copy = ServiceCopy(resource=ref, state=_get_unit_state(own), enabled_unit=enabled_unit)
        else:
            copy = ServiceCopy(resource=ref, is_unit_unknown=has_systemd() and may_have_other_starter(resource, paths))
        if resource.agent != "systemd":
            copy = replace(copy, state=_probe(resource, copy.state, context.config_dir, request.files))
        if resource.filesystem is None:
            if not find_mount_point(resource):
                return copy
            equivalent = convert_mount_unit(resource, read_unit_files(resource.kind))
            return _compare_disk(replace(copy, disk_contents="unread"), equivalent, group)
        device, _, _ = resource.filesystem
        if copy.state == "running":
            copy = replace(copy, other_device=_find_other_device(resource))
        elif is_writable_local_mount(resource) and (disk := find_block_device(to_device_path(device))):
            copy = replace(copy, other_directory=find_mount_directory(disk, "self"))
        agent = find_agent(resource, paths)
        if isinstance(agent, ResolvedAgent) and filesystem.is_stock_agent(agent):  # only a script knows what it mounts
            copy = replace(copy, disk_contents="unread")
        return _compare_disk(copy, resource, group)

    with ThreadPoolExecutor(MAX_CONCURRENT_PROBES) as pool:
        return list(pool.map(inspect, request.resources, _find_resources(config, request.resources)))


@plan_change.register
def plan_adopt_services(request: AdoptServices, context: AdminContext) -> ChangePlan:
    resources = _find_resources(parse_draft(request.files), request.stop)
    if request.stop and service.find_pid():
        _require_unmanaged(request.stop)

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        if request.disable:
            with preserve_unit_links(request.disable):
                service.run_command("systemctl", "disable", "--no-reload", "--", *request.disable)
            service.run_command("systemctl", "daemon-reload")
        for resource in resources:
            on_progress(make_message("adopt-stopping", resource=resource.name, node=get_local_node_name()))
            _stop(resource, context.config_dir, request.files)
        return ApplyResult(changed=True)

    return ChangePlan(DraftResult(command=context.command, steps=describe_steps(request)), apply)


def _find_foreign_mount(resource: Resource) -> str:
    """Return the directory on which this node, which may not run the resource, has mounted its disk; or "".

    Nothing would unmount it. A name such as /dev/sdb may be another disk here, so it counts only on the same directory.
    """
    if resource.filesystem is None or resource.policy.per_node or not is_writable_local_mount(resource):
        return ""
    path = to_device_path(resource.filesystem[0])
    directory = find_mount_directory(disk, "self") if (disk := find_block_device(path)) else ""
    is_same = path.startswith(UNIQUE_DISK_NAMES) or directory == find_mount_point(resource)
    return directory if is_same else ""


def _find_resources(config: ClusterConfig, refs: Sequence[ResourceRef]) -> list[Resource]:
    defined = {ResourceRef(group=g.name, name=r.name): r for g in config.groups for r in g.resources if r.is_service}
    try:
        return [defined[ref] for ref in refs]
    except KeyError as error:
        raise ControlError("draft-invalid", reason=error) from None


def _require_unmanaged(refs: Sequence[ResourceRef]) -> None:
    status = local_daemon.get_status()
    for group in status.groups:
        for resource in group.resources:
            is_managed = group.node == status.node and not resource.disabled
            if is_managed and ResourceRef(group=group.name, name=resource.name) in refs:
                raise ControlError("adopt-already-managed", resource=resource.name, node=status.node)


def _get_unit_state(unit: SystemdUnit) -> ServiceState:
    if unit.is_pending:
        return "unknown"
    return "running" if unit.is_active else "stopped"


def _compare_disk(copy: ServiceCopy, resource: Resource, group: GroupDef) -> ServiceCopy:
    """Add whether the mount point has files, and whether the resource's own file system has them too."""
    if copy.state == "running" and not copy.other_device:
        return copy
    try:
        hidden = disk_contents.list_directory(find_mount_point(resource))
    except (OSError, subprocess.SubprocessError):
        return replace(copy, mount_point_unreadable=True)
    copy = replace(copy, hides_data=bool(hidden) and not copy.other_device)
    if not copy.disk_contents or group.accepts_hidden_files:
        return copy
    if not hidden:
        return replace(copy, disk_contents="same") if copy.other_device else copy
    names = disk_contents.list_unmounted(resource, group.drbd_resources)
    if names is None:
        return copy
    return replace(copy, disk_contents="same" if disk_contents.is_copy(names, hidden) else "other")


def _probe(resource: Resource, unit_state: ServiceState, config_dir: Path, files: FileContents) -> ServiceState:
    """Return the state of a resource. `unit_state` is that of the unit behind it, or "stopped" if it has none."""
    if resource.drbd_resource:
        return "running" if _is_drbd_primary(resource.drbd_resource) else "stopped"
    agent = _find_script(resource, config_dir)
    if agent is None:
        return unit_state
    if ignores_arguments(agent.path):  # any call, even a stop, may start the service
        return "unknown"
    outcome = OperationOutcome.UNKNOWN
    if resource.policy.has_status:
        with contextlib.suppress(OSError):  # this node lacks its secret
            outcome = _run_script(agent, resource, "status", PROBE_TIMEOUT_NS, config_dir, files).outcome
    if outcome is OperationOutcome.STOPPED:
        return "stopped"
    # An inactive unit proves nothing, because the script may have been run directly.
    return "running" if outcome is OperationOutcome.RUNNING or unit_state == "running" else "unknown"


def _is_drbd_primary(name: str) -> bool:
    with contextlib.suppress(drbd_tools.DrbdError):  # the resource is down
        if drbd_tools.is_module_loaded():
            return asyncio.run(drbd_tools.query("drbdadm", "role", resource=name)).startswith("Primary")
    return False


def _stop(resource: Resource, config_dir: Path, files: FileContents) -> None:
    if resource.agent == "systemd":
        service.run_command("systemctl", "stop", "--", resource.kind, timeout_s=resource.policy.stop_ns / SECOND)
        return
    agent = _find_script(resource, config_dir)
    if agent is None:
        return
    result = _run_script(agent, resource, "stop", resource.policy.stop_ns, config_dir, files)
    if result.outcome is not OperationOutcome.OK:
        error = result.reason or summarize_output(result.output) or result.exit_code
        raise ControlError("service-command-failed", command=f"{resource.name} stop", error=error)


def _find_script(resource: Resource, config_dir: Path) -> ResolvedAgent | None:
    """Return a resource's script or OCF agent, or None if it has neither."""
    agent = find_agent(resource, AgentPaths(config_dir))
    if isinstance(agent, MissingAgent) or agent.kind not in (AgentClass.HEARTBEAT, AgentClass.LSB, AgentClass.OCF):
        return None
    return agent


def _run_script(
    agent: ResolvedAgent, resource: Resource, operation: str, timeout_ns: int, config_dir: Path, files: FileContents
) -> ScriptResult:
    """Run an agent as hbcored would, with the same state files. Raise OSError if a secret file is unusable."""
    resolver = SecretResolver(config_dir)
    for _, path in resource.secrets:
        if data := files.get(path):
            resolver.anticipate(path, data)
    agent = replace(agent, args=resolver.resolve(agent.args, resource.secrets))
    env = build_environment(get_local_node_name(), config_dir, {}) | resolver.read_values(resource.environment_secrets)
    with contextlib.ExitStack() as cleanup:
        scratch_dir = get_agent_state_dir(get_runtime_dir())
        if not scratch_dir.is_dir():  # hbcored has not run since the boot, and a preview must leave nothing behind
            scratch_dir = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        run = prepare_run(agent, resource, operation, timeout_ns, env, scratch_dir, AgentPaths(config_dir))
        return asyncio.run(run.execute(timeout_ns))


def _find_other_device(resource: Resource) -> str:
    """Return what is mounted on a Filesystem resource's directory if that is not its source; otherwise "".

    A probe reports any mount on the directory as running.
    """
    device, directory, fstype = resource.filesystem or ("", "", "")
    directory = os.path.normpath(directory)
    if not is_network_share(device):  # resolving the mount point of a share may hang
        directory = os.path.realpath(directory)
    mounted = {entry.directory: entry for entry in list_mounts()}.get(directory)
    if mounted is None:
        return ""
    source = mounted.source
    path = Path(to_device_path(device))
    if is_network_share(device):
        return "" if is_network_share(source) or mounted.fstype == "autofs" else source
    if is_bind_mount(resource):
        return "" if disk_contents.is_same_file(device, directory) else f"{source}[{mounted.root}]"  # as in findmnt(8)
    if fstype in MEMORY_FILE_SYSTEMS:
        return "" if mounted.fstype == fstype else source
    if disk := find_block_device(str(path)):
        return "" if is_mount_of(mounted, disk) else source
    if path.is_relative_to("/dev"):
        return "" if path.exists() else source
    if path.is_absolute() and mounts_block_device(resource):
        image = read_text(Path("/sys/block", Path(source).name, "loop/backing_file")).removesuffix("\n")
        return "" if disk_contents.is_same_file(device, image) else image or source
    return ""
