"""The kernel enforces one mount: a stop must release the disk, and a standby claims it.

The nodes run Filesystem resources, each on its own loop device. The kernel's view of those is the judge.
"""

from __future__ import annotations

import asyncio
import errno
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Literal

import pytest

from hbcore.daemon.drivers.disks import ReleaseCheck
from hbcore.host.procfs import MountEntry
from hbcore.host.storage.block_devices import is_on_other_disk
from hbcore.model.config import Resource
from hbcore.model.effects import RunOperation
from hbcore.model.events import OperationFinished, OperationOutcome
from tests.support.cluster.database import PAIR, DatabaseCluster
from tests.support.cluster.harness import VIP
from tests.support.cluster.queries import alarms, confirm_off, event_codes, group_status, until, wait_event, write_file
from tests.support.cluster.shared_disk import DISK_LINK, SharedDisk, run
from tests.support.engine.two_nodes import boot_both
from tests.support.mount_namespace import own_mounts

pytestmark = [
    pytest.mark.system,
    pytest.mark.timeout(300),
    pytest.mark.needs("mkfs.ext4", "losetup", "unshare", "fsfreeze", "/usr/lib/ocf/resource.d/heartbeat/Filesystem"),
    pytest.mark.skipif(os.geteuid() != 0, reason="a loop device and its file system are root's to mount"),
]

DISK = f"/etc/ha.d/{DISK_LINK}"
MOUNT = f"Filesystem::{DISK}::/srv/data::ext4"
SHORT_STOP = "resources: {Filesystem: {stop_timeout: 5}}"
OPEN_EXCLUSIVELY = f"python3 -c 'import os, time; os.open(\"{DISK}\", os.O_EXCL); time.sleep(300)'"
IN_USE = "alarm-disk-in-use"
NOT_RELEASED = "alarm-disk-not-released"


@contextmanager
def running_pair(
    directory: Path, resources: str = MOUNT, options: str = SHORT_STOP, *, fencing: bool = True
) -> Iterator[tuple[DatabaseCluster, SharedDisk]]:
    yaml = f"profile: vm\ngroups:\n  {VIP}: {{name: db, failback: manual, {options}}}\n"
    with SharedDisk(directory) as disk, DatabaseCluster(PAIR, fencing=fencing, yaml=yaml) as c:
        disk.attach(c)
        for node in c.nodes:
            write_file(c.directory(node, "config") / "haresources", f"node1 {VIP}/24 {resources} db\n")
        c.start()
        c.wait_serving("node1")
        yield c, disk


def is_claimed(c: DatabaseCluster, node: str) -> bool:
    """True if a helper has the node's device open. Opening it here would compete with the claim."""
    return (
        c.run(node, "sh", "-c", f"for p in $(pgrep -x cat); do [ /proc/$p/fd/3 -ef {DISK} ] && exit; done; false").code
        == 0
    )


def is_free(device: str) -> bool:
    try:
        os.close(os.open(device, os.O_RDONLY | os.O_EXCL))
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
        return False
    return True


def start_job(c: DatabaseCluster, node: str, command: str) -> str:
    """Run a command in the background, and return its PID on the node."""
    return c.run(node, "sh", "-c", f"setsid {command} </dev/null >/dev/null 2>&1 & echo $!").out.strip()


def start_container(c: DatabaseCluster, node: str) -> str:
    pid = start_job(c, node, "unshare --mount sleep 300")
    until(lambda: c.run(node, "cat", f"/proc/{pid}/comm").out == "sleep\n")
    return pid


def count_failures(c: DatabaseCluster, node: str) -> int:
    return sum(resource["failcount"] for resource in group_status(c, node)["resources"])


def run_hbctl(c: DatabaseCluster, command: str) -> None:
    result = c.hbctl("node1", *command.split(), "--yes")
    assert result.code == 0, result


@pytest.mark.slow
def test_aborted_file_system_is_mounted_again_and_a_frozen_one_only_raises_an_alarm(tmp_path: Path) -> None:
    with running_pair(tmp_path, options="resources: {Filesystem: {monitor_interval: 1}}") as (c, _):
        until(lambda: group_status(c, "node1")["state"] == "started")
        assert c.run("node1", "mount", "-o", "remount,abort", "/srv/data").code == 0
        wait_event(c, "node1", "resource-failed", timeout=60)
        until(lambda: c.run("node1", "sh", "-c", "mountpoint /srv/data && touch /srv/data/row").code == 0, 60)
        until(lambda: group_status(c, "node1")["state"] == "started", 60)
        assert c.run("node1", "fsfreeze", "--freeze", "/srv/data").code == 0
        try:
            assert "/srv/data" in until(lambda: alarms(c, "node1").get("alarm-data-disk-slow"), 90)
        finally:
            c.run("node1", "fsfreeze", "--unfreeze", "/srv/data")
        until(lambda: "alarm-data-disk-slow" not in alarms(c, "node1"))
        assert (count_failures(c, "node1"), c.fence_count()) == (1, 0)


def test_standby_refuses_the_disk_until_an_owner_with_a_container_is_fenced(tmp_path: Path) -> None:
    with running_pair(tmp_path) as (c, disk):
        until(lambda: is_claimed(c, "node2"))
        for command in (f"mount {DISK} /mnt", f"mount -o ro {DISK} /mnt", f"e2fsck -y {DISK}", f"mkfs.ext4 -F {DISK}"):
            result = c.run("node2", *command.split())
            assert result.code != 0 and any(word in result.out + result.err for word in ("busy", "in use")), result

        pid = start_container(c, "node1")
        c.call_api("node1", "act", verb="standby", node="node1")
        assert f"{pid} (sleep)" in until(lambda: alarms(c, "node1").get(NOT_RELEASED))
        c.wait_serving("node2")
        assert (c.fence_count(), disk.double_mounts) == (1, [])
        assert ": start-failed: " not in c.read_logs("ha-log")


@pytest.mark.slow
def test_disk_that_is_still_mounted_where_it_was_prepared_is_refused(tmp_path: Path) -> None:
    (tmp_path / "new").mkdir()
    with SharedDisk(tmp_path / "new", ["node2"]) as new, running_pair(tmp_path) as (c, _):
        device = new.devices["node2"]
        add = ("group", "add", f"Filesystem::{device}::/srv/new::ext4", "--dry-run", "--json")
        assert c.run("node2", "mount", "--mkdir", device, "/srv/staging").code == 0
        result = c.hbctl("node1", *add)
        assert result.code == 1 and "adopt-other-directory" in result.out
        assert c.run("node2", "umount", device).code == 0
        assert c.hbctl("node1", *add).code == 0


@pytest.mark.slow
def test_other_mount_on_a_directory_with_a_space_is_refused(tmp_path: Path) -> None:
    with running_pair(tmp_path) as (c, _):
        assert c.run("node1", "mount", "--mkdir", "-t", "tmpfs", "local", "/srv/my db").code == 0
        resource = "ocf:heartbeat:Filesystem::device=/dev/sdz::directory=/srv/my db::fstype=ext4"
        result = c.hbctl("node1", "group", "add", resource, "--name", "spaced", "--dry-run", "--json")
        assert result.code == 1 and "adopt-other-device" in result.out, result


@pytest.mark.slow
def test_empty_source_replaces_neither_another_mount_nor_a_disabled_one(tmp_path: Path) -> None:
    with running_pair(tmp_path) as (c, _):
        script = """cd /srv && mkdir full empty real && touch full/mail && truncate -s 8M image && mkfs.ext4 -q image
            mount --bind full real"""
        assert c.run("node1", "sh", "-ec", script).code == 0
        for source, kind, is_refused in [
            ("empty", "none::bind", True),
            ("image", "ext4::loop", True),
            ("full", "none::bind", False),
        ]:
            result = c.hbctl(
                "node1", "group", "add", f"Filesystem::/srv/{source}::/srv/real::{kind}", "--dry-run", "--json"
            )
            assert ("adopt-other-device" in result.out) is is_refused, result
        run_hbctl(c, "resource disable Filesystem")
        result = c.hbctl("node1", "resource", "edit", "Filesystem", "device=/srv/image", "--yes", "--json")
        assert result.code == 1 and "adopt-replaces-disabled" in result.out, result


@pytest.mark.slow
def test_claim_ends_in_maintenance_and_with_hbcored_and_an_existing_mount_is_critical(tmp_path: Path) -> None:
    with running_pair(tmp_path) as (c, disk):
        until(lambda: is_claimed(c, "node2"))
        run_hbctl(c, "maintenance on")
        assert c.run("node2", "mount", "-o", "ro,noload", DISK, "/mnt").code == 0
        run_hbctl(c, "maintenance off")
        assert "/mnt" in until(lambda: alarms(c, "node2").get(IN_USE))
        until(lambda: all(c.hbctl(node, "health").code == 2 for node in c.nodes))
        c.run("node2", "umount", "/mnt")
        until(lambda: is_claimed(c, "node2") and IN_USE not in alarms(c, "node2"))

        c.kill("node2", "hbcore")
        until(lambda: is_free(disk.devices["node2"]))
        assert (c.starts(), c.fence_count()) == (["node1"], 0)


@pytest.mark.slow
def test_standby_with_a_stale_mount_does_not_start_the_group(tmp_path: Path) -> None:
    with running_pair(tmp_path) as (c, _):
        run_hbctl(c, "maintenance on")
        assert c.run("node2", "mount", DISK, "/mnt").code == 0
        run_hbctl(c, "maintenance off")
        until(lambda: IN_USE in alarms(c, "node2"))
        until(lambda: IN_USE in c.hbctl("node1", "group", "move", "db", "node2", "--dry-run", "--json").out)
        c.call_api("node1", "act", verb="standby", node="node1")
        failure = wait_event(c, "node2", "start-failed")
        wait_event(c, "node2", "group-stopped", after=failure["id"])
        assert (c.starts(), c.fence_count()) == (["node1"], 0)
        c.run("node2", "sh", "-c", f"umount /mnt; e2fsck -fy {DISK}")
        run_hbctl(c, "group cleanup db")
        c.wait_serving("node2")


@pytest.mark.slow
def test_lazily_unmounted_disk_blocks_the_move_even_after_a_crash_of_the_daemon(tmp_path: Path) -> None:
    with running_pair(tmp_path, fencing=False) as (c, disk):
        pid = start_job(c, "node1", "env -C /srv/data sleep 300")
        until(lambda: c.run("node1", "readlink", f"/proc/{pid}/cwd").out == "/srv/data\n")
        c.run("node1", "umount", "-l", "/srv/data")
        c.call_api("node1", "act", verb="standby", node="node1")
        wait_event(c, "node1", "stop-failed")
        c.kill("node1", "daemon")
        failures = c.read_logs("ha-log").count(": stop-failed: ")
        until(lambda: c.read_logs("ha-log").count(": stop-failed: ") > failures, 60)
        assert disk.mounted_on() == []
        c.run("node1", "kill", pid)
        c.wait_serving("node2")
        assert NOT_RELEASED not in alarms(c, "node1")


@pytest.mark.slow
def test_cleanup_does_not_confirm_the_stop_of_a_disk_that_a_container_holds(tmp_path: Path) -> None:
    with running_pair(tmp_path, options="resources: {Filesystem: {stop_timeout: 2}}", fencing=False) as (c, disk):
        pid = start_container(c, "node1")
        c.call_api("node1", "act", verb="standby", node="node1")
        until(lambda: "group-blocked" in alarms(c, "node1"), 120)
        c.call_api("node1", "act", verb="cleanup", group=VIP)
        wait_event(c, "node1", "probe-failed")
        # The earlier attempts have reached the rate limit of `stop-failed`, so only the fail count shows the next one.
        failures = count_failures(c, "node1")
        until(lambda: count_failures(c, "node1") > failures)
        assert event_codes(c, "node1").count("probe-failed") == 1
        assert disk.mounted_on() == ["node1"]
        c.run("node1", "kill", pid)
        c.wait_serving("node2")


@pytest.mark.slow
def test_disk_unmounted_in_maintenance_does_not_move_while_a_container_holds_it(tmp_path: Path) -> None:
    with running_pair(tmp_path, fencing=False) as (c, disk):
        pid = start_container(c, "node1")
        run_hbctl(c, "maintenance on")
        script = f"/etc/ha.d/resource.d/db stop && umount /srv/data && ip address flush to {VIP}"
        assert c.run("node1", "sh", "-c", script).code == 0
        c.call_api("node1", "act", verb="maintenance-off")
        wait_event(c, "node1", "maintenance-adopted")
        wait_event(c, "node1", "stop-failed")
        c.wait_serving("node1")
        c.call_api("node1", "act", verb="standby", node="node1")
        until(lambda: NOT_RELEASED in alarms(c, "node1"))
        assert disk.mounted_on() == ["node1"]
        c.run("node1", "kill", pid)
        c.wait_serving("node2")


@pytest.mark.slow
def test_start_that_fails_on_a_busy_disk_without_a_claim_fences_no_node(tmp_path: Path) -> None:
    with running_pair(tmp_path) as (c, disk):
        until(lambda: is_claimed(c, "node2"))
        run_hbctl(c, "group edit db --disk-claim off")
        until(lambda: is_free(disk.devices["node2"]))
        pid = start_job(c, "node2", OPEN_EXCLUSIVELY)
        until(lambda: c.run("node2", "test", f"/proc/{pid}/fd/3", "-ef", DISK).code == 0)
        c.call_api("node1", "act", verb="standby", node="node1")
        failure = wait_event(c, "node2", "start-failed")
        wait_event(c, "node2", "group-stopped", after=failure["id"])
        assert ": stop-failed: " not in c.read_logs("ha-log")


@pytest.mark.slow
def test_disk_with_several_mounts_moves_and_its_last_unmount_is_checked(tmp_path: Path) -> None:
    resources = f"{MOUNT} Filesystem::{DISK}::/srv/again::ext4"
    with running_pair(tmp_path, resources, options="") as (c, disk):
        run_hbctl(c, "group move db node2")
        until(lambda: is_claimed(c, "node1"))
        pid = start_container(c, "node2")
        c.call_api("node2", "act", verb="standby", node="node2")
        until(lambda: NOT_RELEASED in alarms(c, "node2"))
        c.run("node2", "kill", pid)
        c.wait_serving("node1")
        assert ": stop-failed: " not in c.read_logs("ha-log") and disk.double_mounts == []


@pytest.mark.slow
def test_second_mount_from_fstab_does_not_fail_the_stop(tmp_path: Path) -> None:
    with running_pair(tmp_path) as (c, disk):
        script = f"rm -f /etc/fstab && echo {DISK} /mnt ext4 defaults >/etc/fstab && mount /mnt"
        assert c.run("node1", "sh", "-c", script).code == 0
        run_hbctl(c, "group stop db")
        assert disk.mounted_on() == ["node1"] and ": stop-failed: " not in c.read_logs("ha-log")


@pytest.mark.slow
def test_disk_named_by_a_label_without_a_udev_link_is_checked(tmp_path: Path) -> None:
    label = os.urandom(8).hex()
    with SharedDisk(tmp_path, ["node1"]) as disk, DatabaseCluster(PAIR, yaml="profile: vm\n") as c:
        run("e2label", disk.devices["node1"], label)
        for node in c.nodes:
            resources = f"node1 {VIP}/24 Filesystem::-L{label}::/srv/data::ext4 db\n"
            write_file(c.directory(node, "config") / "haresources", resources)
        c.start()
        c.wait_serving("node1")
        start_container(c, "node1")
        c.call_api("node1", "act", verb="group-stop", group=VIP)
        assert disk.devices["node1"] in until(lambda: alarms(c, "node1").get(NOT_RELEASED))


@pytest.mark.slow
def test_claim_outlasts_the_loss_of_an_unfenced_owner_but_not_the_takeover(tmp_path: Path) -> None:
    with running_pair(tmp_path, fencing=False) as (c, _):
        until(lambda: is_claimed(c, "node2"))
        c.power_off("node1")
        wait_event(c, "node2", "peer-lost")
        assert is_claimed(c, "node2")
        confirm_off(c, "node2", "node1")
        c.wait_serving("node2")
        assert c.hbctl("node2", "group", "stop", "db", "--yes").code == 0
        c.watch(1)  # the time that a new claim would need
        assert c.run("node2", "e2fsck", "-fp", DISK).code == 0


@pytest.mark.slow
@own_mounts()
def test_stop_of_a_mount_unit_must_release_the_disk_unless_it_is_a_bind_mount(tmp_path: Path) -> None:
    engine = boot_both().nodes[0].engine
    assert engine is not None
    check = ReleaseCheck(engine.state, tmp_path / "mounted")

    def stop(directory: Path) -> OperationOutcome:
        unit = str(directory).strip("/").replace("-", r"\x2d").replace("/", "-") + ".mount"
        operation = RunOperation(1, "web", Resource(unit, "systemd", unit), "stop", 0, is_exclusive=True)
        check.prepare(operation)
        if directory.is_mount():
            run("umount", "--lazy", str(directory))
        return asyncio.run(check.verify(operation, OperationFinished(1, OperationOutcome.OK))).outcome

    image, data, export = (tmp_path / name for name in ("image", "data", "export"))
    run("mkfs.ext4", "-q", str(image), "8M")
    run("mount", "--mkdir", "-o", "loop", str(image), str(data))
    with (data / "file").open("w"):
        run("mount", "--mkdir", "--bind", str(data), str(export))
        assert [stop(export), stop(data)] == [OperationOutcome.OK, OperationOutcome.FAILED]
    assert stop(data) is OperationOutcome.OK


@pytest.mark.slow
@own_mounts()
def test_file_system_may_share_its_disk_only_with_a_mount_unit_of_its_own_group(tmp_path: Path) -> None:
    engine = boot_both().nodes[0].engine
    assert engine is not None
    check = ReleaseCheck(engine.state, tmp_path / "mounted")
    (group,) = engine.state.groups.values()
    data = tmp_path / "data"
    name = str(data).strip("/").replace("-", r"\x2d").replace("/", "-") + ".mount"
    unit = group.lifecycle.resources[-1].resource = Resource(name, "systemd", name)

    def finish(operation: RunOperation) -> OperationOutcome:
        return asyncio.run(check.verify(operation, OperationFinished(1, OperationOutcome.OK))).outcome

    with SharedDisk(tmp_path, ["node1"]) as disk:
        mount = Resource("Filesystem", "script", "Filesystem", (disk.devices["node1"], "/srv/again", "ext4"))
        run("mount", "--mkdir", disk.devices["node1"], str(data))
        try:
            for resource in (unit, mount):
                finish(RunOperation(1, group.name, resource, "start", 0, is_exclusive=True))
            assert finish(RunOperation(1, "other", mount, "stop", 0)) is OperationOutcome.FAILED
            assert finish(RunOperation(1, group.name, mount, "stop", 0)) is OperationOutcome.OK
        finally:
            run("umount", str(data))


@pytest.mark.slow
def test_service_does_not_start_on_a_backup_that_was_left_on_the_mount_point(tmp_path: Path) -> None:
    (tmp_path / "backup").mkdir()
    with SharedDisk(tmp_path / "backup", ["node1"]) as backup, running_pair(tmp_path) as (c, disk):
        run_hbctl(c, "group stop db")
        assert c.run("node1", "mount", backup.devices["node1"], "/srv/data").code == 0
        c.hbctl("node1", "group", "start", "db", "--yes")
        (owner,) = until(disk.mounted_on, 60)  # node1 if a probe has found the backup, and node2 if the start has
        c.wait_serving(owner)
        assert backup.mounted_on() == []

        run_hbctl(c, "maintenance on")
        script = f"/etc/ha.d/resource.d/db stop && umount /srv/data && mount {backup.devices['node1']} /srv/data"
        assert c.run(owner, "sh", "-c", script).code == 0
        c.call_api("node1", "act", verb="maintenance-off")
        until(disk.mounted_on, 60)
        assert (backup.mounted_on(), c.fence_count()) == ([], 0)


@pytest.mark.slow
def test_mount_to_which_another_user_links_the_mount_point_is_left_alone(tmp_path: Path) -> None:
    with running_pair(tmp_path, f"Filesystem::{DISK}::/srv/app/data::ext4") as (c, _):
        script = """mount --mkdir -t tmpfs tmpfs /srv/other
        install -d -o nobody /srv/app
        ln -s /srv/other /srv/app/data"""
        assert c.run("node2", "sh", "-ec", script).code == 0
        c.call_api("node1", "act", verb="standby", node="node1")
        failure = wait_event(c, "node2", "start-failed")
        wait_event(c, "node2", "group-stopped", after=failure["id"])
        assert c.run("node2", "mountpoint", "/srv/other").code == 0
        assert (c.starts(), c.fence_count()) == (["node1"], 0)


@pytest.mark.slow
def test_disk_behind_a_link_is_unmounted_after_its_name_has_moved(tmp_path: Path) -> None:
    (tmp_path / "restored").mkdir()
    mount = f"Filesystem::{DISK}::/srv/app/data::ext4"
    with SharedDisk(tmp_path / "restored", ["node1"]) as restored, running_pair(tmp_path, mount) as (c, disk):
        run_hbctl(c, "group stop db")
        script = "rmdir /srv/app/data; mkdir /srv/real; ln -s /srv/real /srv/app/data"
        assert c.run("node1", "sh", "-ec", script).code == 0
        run_hbctl(c, "group start db")
        assert disk.mounted_on() == ["node1"]
        restored.attach(c)  # as after `lvrename`
        run_hbctl(c, "group stop db")
        assert (disk.mounted_on(), c.fence_count()) == ([], 0)


@pytest.mark.slow
def test_disk_is_not_claimed_through_a_link_that_another_user_can_replace(tmp_path: Path) -> None:
    with running_pair(tmp_path) as (c, disk):
        until(lambda: is_claimed(c, "node2"))
        assert c.run("node2", "chown", "--no-dereference", "nobody", DISK).code == 0
        until(lambda: is_free(disk.devices["node2"]))


@pytest.mark.parametrize("operation", ["status", "start"])
@own_mounts()
def test_operation_fails_only_if_the_mount_is_certainly_another_device(
    tmp_path: Path, operation: Literal["status", "start"]
) -> None:
    engine = boot_both().nodes[0].engine
    assert engine is not None
    data = tmp_path / "my data"
    (tmp_path / "alias").symlink_to(data)

    def is_running(device: str, *args: str, directory: Path = data) -> bool:
        resource = Resource("Filesystem", "script", "Filesystem", (device, str(directory), *args))
        result = OperationFinished(1, OperationOutcome.OK if operation == "start" else OperationOutcome.RUNNING)
        check = ReleaseCheck(engine.state, tmp_path / f"mounted-{Path(device).name}")
        return asyncio.run(check.verify(RunOperation(1, "web", resource, operation, 0), result)) == result

    with SharedDisk(tmp_path) as disk:
        mounted, other = disk.devices.values()
        run("mount", "--mkdir", mounted, str(data))
        try:
            assert not is_running(other)
            assert not is_running(other, directory=tmp_path / "alias")
            assert not is_running("nas:/data", "nfs")
            assert is_running(other, "ext4", "offset=512")
            assert is_running("/etc/data", "none", "bind")
            assert all(map(is_running, (mounted, "/dev/missing", str(disk.image))))
            for target in (mounted, other):  # udev moves the link of a running resource
                run("ln", "-sf", target, str(tmp_path / "link"))
                assert is_running(f"/dev/..{tmp_path}/link")
        finally:
            run("umount", str(data))


def test_fuse_mount_with_the_name_of_the_disk_is_not_the_disk(tmp_path: Path) -> None:
    engine = boot_both().nodes[0].engine
    assert engine is not None
    check = ReleaseCheck(engine.state, tmp_path / "mounted")
    data = tmp_path / "data"
    data.mkdir()
    with SharedDisk(tmp_path, ["node1"]) as disk, open("/dev/fuse", "r+b", buffering=0) as fuse:
        device = disk.devices["node1"]
        options = f"fd={fuse.fileno()},rootmode=40000,user_id=65534,group_id=65534"
        command = ["mount", "--internal-only", "-t", "fuse", "-o", options, device, str(data)]
        subprocess.run(command, pass_fds=[fuse.fileno()], check=True)
        try:
            operation = RunOperation(
                1, "web", Resource("data", "script", "Filesystem", (device, str(data))), "start", 0
            )
            result = asyncio.run(check.verify(operation, OperationFinished(1, OperationOutcome.OK)))
        finally:
            run("umount", "--no-canonicalize", str(data))
    assert result.outcome is OperationOutcome.FAILED


def test_another_path_to_a_disk_is_not_another_disk(tmp_path: Path) -> None:
    mount = MountEntry("/srv/data", "ext4", "/dev/mapper/mpatha", "253:99")
    with SharedDisk(tmp_path, ["node1"]) as disk:
        path = disk.devices["node1"]
        name = Path(path).name
        assert not is_on_other_disk(mount, path, tmp_path)
        (tmp_path / "sys/dev/block/253:99").mkdir(parents=True)
        for evidence in (tmp_path / "run/udev/data/b253:99", tmp_path / f"sys/devices/virtual/block/{name}/holders/dm"):
            assert is_on_other_disk(mount, path, tmp_path)
            evidence.parent.mkdir(parents=True)
            evidence.write_text(f"S:{name}\n")
            assert not is_on_other_disk(mount, path, tmp_path)
            evidence.unlink()
