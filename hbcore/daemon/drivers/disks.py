"""Let the kernel keep the disk of an exclusive group from being mounted on two nodes.

`ReleaseCheck` fails a stop that has left the device in use. `StandbyClaims` holds the device while the group runs on
another node. Neither opens it for a probe, and the engine learns nothing except that an operation has failed.
See docs/design/storage.md#one-mount.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from hbcore.config.mounts import (
    CLUSTER_FILE_SYSTEMS,
    DEVICE_DIRS,
    FSTAB,
    SHARE_PORTS,
    convert_mount_unit,
    find_mount_point,
    is_writable_local_mount,
    iter_boot_mounts,
    to_device_path,
)
from hbcore.daemon.drivers.mount_sources import AcceptedMounts, is_other_directory
from hbcore.daemon.monitors.shared_disks import is_offline, iter_required_disks
from hbcore.daemon.tasks import DaemonTasks
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import ACTIVE_PHASES
from hbcore.engine.groups.resource_state import NOT_RUNNING_OUTCOMES, ResourcePhase
from hbcore.engine.policy import exclusion
from hbcore.engine.state import EngineState
from hbcore.host import clock
from hbcore.host.procfs import MountEntry, list_directory, list_mounts, read_text
from hbcore.host.services import read_unit_files
from hbcore.host.storage import block_devices
from hbcore.host.storage.block_devices import BlockDevice, ClaimResult, DiskClaim, find_block_device
from hbcore.host.timer_alignment import sleep_until_tick
from hbcore.messages.coded_text import coded
from hbcore.model.config import SECOND, GroupDef, Resource, is_network_share
from hbcore.model.effects import RunOperation
from hbcore.model.events import RUNNING_OUTCOMES, OperationFinished, OperationOutcome
from hbcore.trusted_paths import resolve_trusted_links

HELPER_TIMEOUT_S = 5.0  # a helper that takes longer to answer or to exit is stuck on its disk
RELEASE_RETRY_S = 0.5
CLAIM_RETRY_S = 5.0
CLAIM_POLL_INTERVAL_S = 1.0  # short, because a detached disk keeps its kernel name for as long as it is open
_LOOP_OPTIONS = ("loop", "offset=", "sizelimit=")  # mount(8) puts a loop device on top of the named one


class BusyDisk(Struct, frozen=True):
    """A device that is in use although it should not be. `group` is an ID, and `holder` a message."""

    group: str
    device: str
    holder: str


class StandbyDisk(Struct, frozen=True):
    """The device, as configured, of a group that runs on another node."""

    group: str
    device: str


def get_protected_device(resource: Resource) -> str:
    """Return the device, as configured, of a file system that only one node may mount; "" for other resources."""
    device, _, fstype = resource.filesystem or ("", "", "")
    return device if fstype != "zfs" and is_writable_local_mount(resource) else ""


def _needs_release(run: RunOperation) -> bool:
    """True for the operation of a protected file system, or of a mount unit in an exclusive group."""
    if run.resource.filesystem is None:
        return run.is_exclusive and bool(find_mount_point(run.resource))
    return bool(get_protected_device(run.resource))


async def _read_mount_unit(unit: Resource) -> Resource:
    """Return the Filesystem resource that equals a mount unit, or the unit. systemd's `What` follows the mount."""
    return convert_mount_unit(unit, await asyncio.to_thread(read_unit_files, unit.kind))


def resolve_device(name: str) -> BlockDevice | None:
    """Return the block device for a mount(8) argument, or None."""
    path = to_device_path(name)
    return find_block_device(path) if path.startswith(DEVICE_DIRS) else None


async def _describe_holder(device: BlockDevice) -> str:
    holder = None
    with suppress(TimeoutError):  # the worker threads may be blocked on another disk
        holder = await asyncio.wait_for(asyncio.to_thread(block_devices.find_holder, device), HELPER_TIMEOUT_S)
    if holder is None:
        return coded("disk-holder-unknown")
    if not holder.pid:
        return coded("disk-holder-mount", directory=holder.directory)
    if not holder.directory:
        return coded("disk-holder-process", pid=str(holder.pid), program=holder.command)
    return coded("disk-holder-namespace", directory=holder.directory, pid=str(holder.pid), program=holder.command)


class ReleaseCheck:
    """Verifies that the kernel has released a device after its agent has unmounted it.

    Only a file system that was mounted here is checked, so a start that fails on a busy device fences no node. A link
    in `directory` records its device until the release, for repeated stops and for the next daemon.
    """

    def __init__(self, state: EngineState, directory: Path) -> None:
        self._state = state
        self._directory = directory
        self._mounted = {link.name: os.readlink(link) for link in list_directory(directory) if link.is_symlink()}
        self._busy: dict[str, BusyDisk] = {}  # like `_mounted`, by `Resource.instance_name`
        self._accepted = AcceptedMounts(directory / "sources")
        self._mounting: dict[str, int] = {}  # by instance name, the ID of the last start that found its directory free

    def list_busy(self) -> list[BusyDisk]:
        """Return the devices that currently keep a stop from succeeding."""
        if not self._busy:
            return []
        return [
            BusyDisk(group.name, disk.device, disk.holder)
            for group in self._state.groups.values()
            for entry in group.lifecycle.resources
            if entry.state in (ResourcePhase.STOPPING, ResourcePhase.FAILED)
            and (disk := self._busy.get(entry.resource.instance_name))
        ]

    def prepare(self, run: RunOperation) -> None:
        """Note what is mounted. Call this before an operation."""
        directory = find_mount_point(run.resource)
        if directory and run.operation == "start" and _find_mount(directory) is None:
            self._mounting[run.resource.instance_name] = run.op
        elif directory and run.operation == "stop":
            self._accepted.discard(run.resource)
        if not _needs_release(run):
            return
        if run.operation == "start":
            self._forget(run.resource)
        elif run.operation == "stop" and _find_mount_source(run.resource):
            self._remember(run.resource)

    async def verify(self, run: RunOperation, result: OperationFinished) -> OperationFinished:
        """Return the agent's result, or a failure if the file system has been unmounted but not released.

        A successful stop waits for the release until its timeout. A start or status fails if another device is mounted.
        """
        resource = run.resource
        if run.operation == "status" and result.outcome in NOT_RUNNING_OUTCOMES:
            return await self._verify_manual_stop(run, result)
        has_succeeded = result.outcome in (OperationOutcome.OK, *RUNNING_OUTCOMES)
        if run.operation != "stop" and has_succeeded and (detail := await self._check_mount(run)):
            return OperationFinished(run.op, OperationOutcome.FAILED, detail, result.duration_ns)
        if not _needs_release(run) or not has_succeeded:
            return result
        if run.operation != "stop":
            if resource.instance_name not in self._mounted:
                self._remember(resource)
            return result
        device = find_block_device(self._mounted.get(resource.instance_name, ""))
        began_ns = clock.now_ns() - result.duration_ns
        busy = None
        if device is not None and not await self._is_mounted_on_purpose(device, run):
            busy = await self._wait_for_release(run, device, began_ns + run.timeout_ns)
        if busy is not None:
            detail = coded("disk-not-released", device=busy.device, holder=busy.holder)
            return OperationFinished(run.op, OperationOutcome.FAILED, detail, clock.now_ns() - began_ns)
        self._forget(resource)
        return result

    async def _check_mount(self, run: RunOperation) -> str:
        """Return a message if something else is certainly mounted in place of the resource; otherwise "".

        What a start has mounted, or what has matched once, remains accepted, wherever its name leads by now.
        """
        resource = run.resource
        directory = find_mount_point(resource)
        mount = _find_mount(directory)
        if directory and get_protected_device(resource):
            # The agent has just resolved the path, so this does not hang.
            mount = mount or _find_mount(os.path.realpath(directory))  # noqa: ASYNC240
            return self._check_disk(resource, resource, mount)
        if mount is None or mount.fstype == "autofs" or self._accepted.has(resource, mount):
            return ""
        if self._mounting.pop(resource.instance_name, None) != run.op:
            wanted = resource if resource.filesystem else await _read_mount_unit(resource)
            if detail := self._check_disk(resource, wanted, mount):
                return detail
            if wanted.filesystem is None or (is_other := await is_other_directory(wanted, mount)) is None:
                return ""
            if is_other:
                other = mount.source if mount.root == "/" else f"{mount.source}[{mount.root}]"  # as in findmnt(8)
                return coded("disk-wrong-mount", device=wanted.filesystem[0], directory=directory, other=other)
        self._accepted.add(resource, mount)
        return ""

    def _check_disk(self, resource: Resource, wanted: Resource, mount: MountEntry | None) -> str:
        """Return a message if the mount does not match `wanted`. A previously accepted device always matches."""
        if mount is not None and (accepted := self._mounted.get(resource.instance_name)):
            device = find_block_device(accepted)
            # Btrfs can replace its devices while it is mounted.
            if device is None or mount.fstype == "btrfs" or block_devices.is_mount_of(mount, device):
                return ""
        return _describe_wrong_mount(wanted, mount)

    async def _verify_manual_stop(self, run: RunOperation, result: OperationFinished) -> OperationFinished:
        """Fail a probe that would replace the stop of a file system which the kernel still lists as mounted.

        The device is not opened, because the administrator may be running `fsck` or `mount` on it.
        """
        device = find_block_device(self._mounted.get(run.resource.instance_name, ""))
        if device is None or not self._replaces_stop(run):
            return result
        if not block_devices.is_mounted(device) or await self._is_mounted_on_purpose(device, run):
            return result
        detail = coded("disk-not-released", device=device.path, holder=await _describe_holder(device))
        return OperationFinished(run.op, OperationOutcome.FAILED, detail, result.duration_ns)

    def _replaces_stop(self, run: RunOperation) -> bool:
        """True for the probe of a resource that has run here, in maintenance or after a confirmed cleanup."""
        group = self._state.groups.get(run.group)
        return group is not None and any(
            entry.op == run.op and entry.has_run and (group.frozen or entry.is_stop_confirmed)
            for entry in group.lifecycle.resources
        )

    async def _wait_for_release(self, run: RunOperation, device: BlockDevice, deadline_ns: int) -> BusyDisk | None:
        key = run.resource.instance_name
        is_described = False
        while True:
            result = await _test_claim(device, max((deadline_ns - clock.now_ns()) / SECOND, HELPER_TIMEOUT_S))
            was_busy = result is ClaimResult.UNKNOWN and key in self._busy
            if result is not ClaimResult.BUSY and not was_busy:
                return None
            if not is_described:
                is_described = True
                self._busy[key] = BusyDisk(run.group, device.path, await _describe_holder(device))
            if clock.now_ns() >= deadline_ns:
                return self._busy[key]
            await asyncio.sleep(RELEASE_RETRY_S)

    async def _is_mounted_on_purpose(self, device: BlockDevice, run: RunOperation) -> bool:
        """True if another resource, which is then checked instead, or fstab has mounted the device somewhere else.

        For a mount unit that may be a bind mount, any mount in this namespace counts.
        """
        resource = run.resource
        if resource.filesystem is None:
            if not block_devices.find_mount_directory(device, "self"):
                return False
            if not get_protected_device(await _read_mount_unit(resource)):
                return True
        for group in self._state.groups.values():
            for entry in group.lifecycle.resources:
                name, _, _ = entry.resource.filesystem or ("", "", "")
                if not name and group.name != run.group:  # its mount unit could stay here when this group moves
                    continue
                if not entry.has_run or entry.resource.service_id == resource.service_id:
                    continue
                if resolve_device(self._mounted.get(entry.resource.instance_name, name)) == device:
                    return True
        directories = {mount.directory for mount in list_mounts()}
        boot_mounts = iter_boot_mounts(read_text(FSTAB))
        return any(directory in directories and resolve_device(path) == device for path, directory in boot_mounts)

    def _remember(self, resource: Resource) -> None:
        name = get_protected_device(resource)
        device = resolve_device(name)
        if not name.startswith("/"):  # mount(8) finds a UUID or label even without udev's link, or on another path
            device = resolve_device(_find_mount_source(resource)) or device
        if device is None or self._mounted.get(resource.instance_name) == device.path:
            return
        self._forget(resource)
        self._mounted[resource.instance_name] = device.path
        with suppress(OSError):  # only the next daemon needs it
            self._directory.mkdir(mode=0o700, exist_ok=True)
            (self._directory / resource.instance_name).symlink_to(device.path)

    def _forget(self, resource: Resource) -> None:
        self._mounted.pop(resource.instance_name, None)
        self._busy.pop(resource.instance_name, None)
        with suppress(OSError):
            (self._directory / resource.instance_name).unlink()


def _find_mount(directory: str) -> MountEntry | None:
    """Return the topmost mount on a directory, or None."""
    return {mount.directory: mount for mount in list_mounts()}.get(directory) if directory else None


def _describe_wrong_mount(resource: Resource, mount: MountEntry | None) -> str:
    """Return a message if `mount` is certainly not the disk or share of a Filesystem resource; otherwise ""."""
    if mount is None or resource.filesystem is None:
        return ""
    name, directory, fstype = resource.filesystem
    uses_loop = any(option.startswith(_LOOP_OPTIONS) for option in resource.mount_options)
    if fstype in ("", "auto", *SHARE_PORTS) and is_network_share(name):
        is_wrong = mount.source.startswith("/dev/")
    elif uses_loop or resolve_device(get_protected_device(resource)) is None:
        is_wrong = False
    else:
        # The owner of the bare directory can mount anything there with FUSE, under any name.
        is_foreign_fuse = mount.fstype.partition(".")[0] == "fuse" and not fstype.startswith("fuse")
        is_diskless = is_foreign_fuse or mount.fstype in (*SHARE_PORTS, "tmpfs")
        is_wrong = is_diskless or block_devices.is_on_other_disk(mount, to_device_path(name))
    return coded("disk-wrong-mount", device=name, directory=directory, other=mount.source) if is_wrong else ""


def _find_mount_source(resource: Resource) -> str:
    """Return what is mounted on the resource's directory; "" if nothing is, or a cluster file system."""
    sources = {mount.directory: mount.source for mount in list_mounts() if mount.fstype not in CLUSTER_FILE_SYSTEMS}
    return sources.get(find_mount_point(resource), "")


async def _test_claim(device: BlockDevice, timeout_s: float) -> ClaimResult:
    claim = DiskClaim(device)
    try:
        return await asyncio.wait_for(claim.acquire(), timeout_s)
    except TimeoutError:
        return ClaimResult.UNKNOWN
    finally:
        claim.release()
        await claim.wait_released(HELPER_TIMEOUT_S)  # DRBD or LVM may be stopped next


class StandbyClaims:
    """Holds the disks of the groups that run on other nodes, so that `mount`, `fsck` and `mkfs` fail on this one."""

    def __init__(self, state: EngineState, tasks: DaemonTasks) -> None:
        self._state = state
        self._tasks = tasks
        self._groups: list[str] = []  # those with disks to protect on this node
        self._permanent: set[StandbyDisk] = set()  # the disks that no resource creates or removes
        self._mount_units: dict[str, Resource] = {}  # the result of `_read_mount_unit`, by unit
        self._wanted: set[StandbyDisk] = set()
        self._claims: dict[StandbyDisk, DiskClaim] = {}  # a released one stays until its helper has exited
        self._busy: dict[StandbyDisk, BusyDisk] = {}
        self._stale: dict[StandbyDisk, BusyDisk] = {}  # those that were busy when this node ceased to be a standby

    def list_busy(self) -> list[BusyDisk]:
        """Return the devices that are in use here while their group runs on another node."""
        return [busy for busy in self._busy.values() if busy.group in self._state.groups]

    def follow_definitions(self) -> None:
        """Select the groups to protect. Call this when their active definitions have changed."""
        groups = [group.definition for group in self._state.groups.values()]
        self._select_groups(groups)
        self._tasks.restart("mount-units", self._read_mount_units(groups))

    async def _read_mount_units(self, groups: Sequence[GroupDef]) -> None:
        """Read the device of each mount unit from its unit files, and add it to the protected disks."""
        resources = (item for group in groups if group.exclusive for item in group.resources)
        units = [item for item in resources if not (item.filesystem or item.policy.per_node) and find_mount_point(item)]
        mount_units = {unit.kind: await _read_mount_unit(unit) for unit in units}
        if mount_units != self._mount_units:
            self._mount_units = mount_units
            self._select_groups([group.definition for group in self._state.groups.values()])
            self._state.extend_steady_state(clock.now_ns())
            self.sync()

    def _convert(self, resource: Resource) -> Resource:
        return self._mount_units.get(resource.kind, resource)

    def _select_groups(self, definitions: Sequence[GroupDef]) -> None:
        node = self._state.node_name
        groups = [replace(group, resources=tuple(map(self._convert, group.resources))) for group in definitions]
        self._groups = [
            group.name
            for group in groups
            if group.claims_disks and node in group.prefer and any(map(get_protected_device, group.resources))
        ]
        self._permanent = {StandbyDisk(disk.group.name, disk.name) for disk in iter_required_disks(groups, node)}

    def sync(self) -> None:
        """Begin and end claims. Call this after each step of the engine, before its operations run."""
        wanted = {disk for name in self._groups for disk in self._iter_standby_disks(self._state.groups[name])}
        for disk in self._wanted - wanted:
            self._tasks.stop(repr(disk))
            if busy := self._busy.pop(disk, None):
                self._stale[disk] = busy
            if claim := self._claims.get(disk):
                claim.release()
        for disk in wanted - self._wanted:
            self._tasks.restart(repr(disk), self._protect(disk))
        self._wanted = wanted

    async def wait_released(self, run: RunOperation) -> None:
        """Wait until the claims that `sync` has ended cannot disturb the start or stop of a file system."""
        if run.operation == "status" or self._convert(run.resource).filesystem is None:
            return
        for disk, claim in list(self._claims.items()):
            if disk.group == run.group:
                await claim.wait_released(HELPER_TIMEOUT_S)
        self._claims = {disk: claim for disk, claim in self._claims.items() if claim.is_active}

    def find_start_error(self, run: RunOperation) -> str:
        """Return a message if a start could use a clone of the disk, another device or a stale mount; or else "".

        All mounts of a device share one cache, so one that has missed another node's writes would corrupt the new one.
        """
        if run.operation != "start":
            return ""
        if detail := _describe_wrong_mount(run.resource, _find_mount(find_mount_point(run.resource))):
            return detail
        disk = StandbyDisk(run.group, get_protected_device(self._convert(run.resource)))
        if block_devices.is_ambiguous(to_device_path(disk.device)):
            return coded("disk-ambiguous", device=disk.device)
        if disk not in self._stale:
            return ""
        device = resolve_device(disk.device)
        if device is not None and run.group in self._groups and block_devices.is_mounted(device):
            return coded("disk-stale-mount", device=disk.device, holder=self._stale[disk].holder)
        del self._stale[disk]
        return ""

    def _iter_standby_disks(self, group: Group) -> Iterator[StandbyDisk]:
        state = self._state
        if group.frozen or state.maintenance_of(group.name) is not None or state.is_in_maintenance(state.node_name):
            return
        if group.phase in ACTIVE_PHASES or not self._runs_elsewhere(group):
            return
        mounts = [entry for entry in group.lifecycle.resources if self._convert(entry.resource).filesystem is not None]
        if all(entry.state is ResourcePhase.STOPPED for entry in mounts):
            for entry in mounts:
                if device := get_protected_device(self._convert(entry.resource)):
                    yield StandbyDisk(group.name, device)

    def _runs_elsewhere(self, group: Group) -> bool:
        """True if a peer may be running the group.

        The last report of a lost peer keeps a claim, but begins none: the group may have been taken over since.
        """
        now_ns = clock.now_ns()
        nodes = set(exclusion.active_nodes(self._state, group, now_ns))
        if not any(disk.group == group.name for disk in self._wanted):
            nodes &= self._state.live_peers(now_ns)
        return bool(nodes)

    async def _protect(self, disk: StandbyDisk) -> None:
        """Hold the disk whenever that is safe, and otherwise watch for a mount, until canceled."""
        if previous := self._claims.get(disk):
            await previous.wait_released(HELPER_TIMEOUT_S)
        while True:
            device = resolve_device(disk.device)
            result = ClaimResult.UNKNOWN
            if device is not None and self._may_claim(disk, device) and not self._has_helper(device):
                result = await self._hold(disk, device)
            if device is not None and (result is ClaimResult.BUSY or block_devices.is_mounted(device)):
                self._busy[disk] = BusyDisk(disk.group, disk.device, await _describe_holder(device))
            else:
                self._busy.pop(disk, None)
            await sleep_until_tick(CLAIM_RETRY_S)

    async def _hold(self, disk: StandbyDisk, device: BlockDevice) -> ClaimResult:
        """Try to claim the device, and keep it for as long as it remains the disk and may be claimed."""
        if block_devices.is_ambiguous(to_device_path(disk.device)):  # the link may lead to a clone
            return ClaimResult.UNKNOWN
        claim = self._claims[disk] = DiskClaim(device)
        try:
            result = await claim.acquire()
            if result is ClaimResult.HELD:
                self._busy.pop(disk, None)
                while claim.is_active and resolve_device(disk.device) == device and self._may_claim(disk, device):
                    await sleep_until_tick(CLAIM_POLL_INTERVAL_S)
            return result
        finally:
            claim.release()

    def _may_claim(self, disk: StandbyDisk, device: BlockDevice) -> bool:
        if device.path != resolve_trusted_links(to_device_path(disk.device)):  # another user could choose the device
            return False
        sysfs_dir = device.sysfs_dir
        return disk in self._permanent and block_devices.is_claimable(sysfs_dir) and not is_offline(sysfs_dir)

    def _has_helper(self, device: BlockDevice) -> bool:
        """True if the device is claimed under another name, or an earlier helper hangs on it."""
        return any(claim.device.number == device.number and claim.is_active for claim in self._claims.values())
