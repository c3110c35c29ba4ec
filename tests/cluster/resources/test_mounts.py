"""A Filesystem resource mounts and unmounts exactly its own mount point. The kernel's mount table is the judge."""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from hbcore.admin import disk_contents
from hbcore.admin.change.adoption import build_inspection
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.handlers.adoption import inspect_services
from hbcore.agents import ocf
from hbcore.agents.lookup import AgentPaths, ResolvedAgent, find_agent
from hbcore.agents.runner import prepare_run
from hbcore.agents.script import ScriptResult, build_environment
from hbcore.model.config import SECOND, Resource
from hbcore.model.events import OperationOutcome
from tests.support.cluster.shared_disk import run
from tests.support.mount_namespace import own_mounts

STOCK_AGENT = "/usr/lib/ocf/resource.d/heartbeat/Filesystem"
# A service's mounts are slaves of the host's, and then shared again; see MountFlags= in systemd.exec(5).
SYSTEMD_SANDBOX = ("unshare", "--mount", "--propagation=slave", "sh", "-c", 'mount --make-rshared / && exec "$@"', "sh")
pytestmark = [
    pytest.mark.system,
    pytest.mark.needs("mkfs.ext4", "losetup", "unshare", STOCK_AGENT),
    pytest.mark.skipif(os.geteuid() != 0, reason="a loop device and its file system are root's to mount"),
]


class Host:
    """A directory whose mounts propagate, as under systemd, with loop devices and processes that use them."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.data = root / "my data"
        self.devices: list[str] = []
        self.processes: list[subprocess.Popen[bytes]] = []

    def add_disk(self, *mkfs_options: str) -> str:
        image = self.root / f"image{len(self.devices)}"
        run("mkfs.ext4", "-q", *mkfs_options, str(image), "8M")
        self.devices.append(subprocess.check_output(["losetup", "--find", "--show", image], text=True).strip())
        return self.devices[-1]

    def hold(self, code: str, *prefix: str) -> subprocess.Popen[bytes]:
        """Start a process that runs Python code, and then waits."""
        script = f"import ctypes, os, signal, socket\n{code}\nprint(flush=True)\nsignal.pause()"
        process = subprocess.Popen([*prefix, sys.executable, "-S", "-c", script], stdout=subprocess.PIPE)
        self.processes.append(process)
        assert process.stdout is not None
        with process.stdout:
            assert process.stdout.readline()
        return process

    def operate(
        self, operation: str, device: object, directory: Path, timeout_s: int = 20, **params: str
    ) -> ScriptResult:
        args = tuple(f"{name}={value}" for name, value in {"device": device, "directory": directory, **params}.items())
        resource = Resource("data", "ocf", "heartbeat:Filesystem", args)
        paths = AgentPaths(self.root)
        agent = find_agent(resource, paths)
        assert isinstance(agent, ResolvedAgent)
        env = build_environment("node1", self.root, {})
        call = prepare_run(agent, resource, operation, timeout_s * SECOND, env, self.root, paths)
        return asyncio.run(call.execute(timeout_s * SECOND))

    def require(self, operation: str, device: object, directory: Path, **params: str) -> None:
        result = self.operate(operation, device, directory, 20, **params)
        assert result.exit_code == 0, result.output

    def list_mounts(self) -> list[str]:
        directories = (line.split(" ")[4] for line in Path("/proc/self/mountinfo").read_text().splitlines())
        prefix = f"{self.root}/"
        return sorted(
            name.removeprefix(prefix).replace(r"\040", " ") for name in directories if name.startswith(prefix)
        )


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    host = Host(tmp_path)
    with own_mounts():
        run("mount", "-t", "tmpfs", "-o", "mode=755,shared", "tmpfs", str(tmp_path))
        yield host
        for process in host.processes:
            process.kill()
            process.wait()
        run("umount", "--lazy", str(tmp_path))
    for device in host.devices:
        run("losetup", "--detach", device)


def test_stop_takes_its_submounts_and_bind_mounts_but_no_other_mount_of_the_disk(host: Host) -> None:
    disk = host.add_disk()
    run("mount", "--mkdir", disk, str(host.root / "by-host"))
    # The stock agent takes this for a device whose name begins like that of the disk.
    run("mount", "--mkdir", "-t", "tmpfs", f"{disk}0", str(host.root / "longer"))
    bystander = host.hold(f"os.chdir('{host.root}/by-host')")
    host.require("start", disk, host.data, fstype="ext4")
    run("mount", "--mkdir", "--bind", str(host.data), str(host.root / "export"))
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", str(host.data / "below"))
    holder = host.hold(f"os.chdir('{host.data}/below')")
    host.require("stop", disk, host.data, fstype="ext4")
    assert host.list_mounts() == ["by-host", "longer"]
    assert (holder.poll(), bystander.poll()) == (-signal.SIGTERM, None)
    assert host.operate("status", disk, host.data).outcome is OperationOutcome.STOPPED


def test_stop_of_a_bind_mount_ends_every_kind_of_holder_and_nothing_else(host: Host) -> None:
    source = host.root / "source"
    run("mount", "--mkdir", host.add_disk(), str(source))
    (source / "file").write_text("x")
    host.data.mkdir()
    bystanders = [host.hold(f"os.chdir('{host.data}')"), host.hold(f"f = open('{source}/file')")]
    host.require("start", source, host.data, fstype="none", options="bind")
    mapping = "ctypes.CDLL(None).mmap(None, 1, 1, 1, f.fileno(), ctypes.c_long(0))"
    holders = [
        host.hold(f"f = open('{host.data}/file')"),
        host.hold(f"with open('{host.data}/file') as f: {mapping}"),
        host.hold(f"s = socket.socket(socket.AF_UNIX); s.bind('{host.data}/socket')"),
        host.hold(f"os.chroot('{host.data}')"),
        host.hold(f"os.chdir('{host.data}')", "unshare", "--mount", "--propagation=slave"),
    ]
    stubborn = host.hold(f"os.chdir('{host.data}'); signal.signal(signal.SIGTERM, signal.SIG_IGN)")
    assert host.operate("stop", source, host.data, 2, options="bind", force_unmount="false").exit_code == 1
    assert all(holder.poll() is None for holder in holders)
    host.require("stop", source, host.data, options="bind", fast_stop="yes")
    assert [holder.poll() for holder in holders] == [-signal.SIGTERM] * len(holders)
    assert stubborn.poll() == -signal.SIGKILL
    assert [process.poll() for process in bystanders] == [None, None]
    assert host.list_mounts() == ["source"]


def test_stop_ends_a_holder_whose_main_thread_has_exited(host: Host) -> None:
    disk = host.add_disk()
    host.require("start", disk, host.data)
    holder = host.hold(
        f"import threading; f = open('{host.data}/file', 'w'); threading.Thread(target=signal.pause).start()\n"
        "print(flush=True); ctypes.CDLL(None).pthread_exit(None)"
    )
    host.require("stop", disk, host.data, fast_stop="yes")
    assert holder.wait(10) == -signal.SIGTERM


def test_stubborn_user_of_a_submount_does_not_get_those_of_the_disk_killed(host: Host) -> None:
    disk = host.add_disk()
    host.require("start", disk, host.data)
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", str(host.data / "below"))
    stubborn = host.hold(f"os.chdir('{host.data}/below'); signal.signal(signal.SIGTERM, signal.SIG_IGN)")
    database = host.hold(f"os.chdir('{host.data}')")
    host.require("stop", disk, host.data, fast_stop="yes")
    assert (stubborn.poll(), database.poll()) == (-signal.SIGKILL, -signal.SIGTERM)


@pytest.mark.parametrize("options", [" noexec,nodev ", "noexec -o nodev"])
def test_options_are_split_into_words_as_by_the_stock_agent(host: Host, options: str) -> None:
    host.require("start", host.add_disk(), host.data, options=options)
    flags = os.statvfs(host.data).f_flag
    assert flags & os.ST_NOEXEC and flags & os.ST_NODEV


def test_stop_of_a_recursive_bind_mount_leaves_the_mounts_below_its_source(host: Host) -> None:
    source = host.root / "source"
    run("mount", "--mkdir", host.add_disk(), str(source / "disk"))
    host.require("start", source, host.data, options="rbind")
    assert "my data/disk" in host.list_mounts()
    host.require("stop", source, host.data, options="rbind")
    assert host.list_mounts() == ["source/disk"]


def test_stop_releases_the_disk_from_a_sandboxed_service_despite_a_mount_below_its_bind_mount(host: Host) -> None:
    disk, export = host.add_disk(), host.root / "export"
    host.require("start", disk, host.data)
    host.require("start", host.data, export, options="bind")
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", str(host.data / "below"))
    host.hold("", "unshare", "--mount", "--propagation=slave")
    host.require("stop", host.data, export, options="bind")
    host.require("stop", disk, host.data)
    os.close(os.open(disk, os.O_RDONLY | os.O_EXCL))


def _mount_host_tree(host: Host) -> Path:
    """Return a directory with mounts below it, some nested and some stacked, as in /dev or /proc."""
    for name in ("srv/a", "srv/a/nested", "srv/stacked", "srv/stacked"):
        run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", str(host.root / name))
    return host.root / "srv"


def _list_mounts_of(process: subprocess.Popen[bytes], directory: Path) -> list[str]:
    lines = Path(f"/proc/{process.pid}/mountinfo").read_text().splitlines()
    return sorted(name for line in lines if (name := line.split(" ")[4]).startswith(f"{directory}/"))


@pytest.mark.parametrize("propagation", ["rshared", "rslave", "rprivate"])
def test_stop_leaves_the_originals_of_an_rbind_below_the_disk_and_releases_it_everywhere(
    host: Host, propagation: str
) -> None:
    disk, source = host.add_disk(), _mount_host_tree(host)
    originals = host.list_mounts()
    host.require("start", disk, host.data)
    run("mount", "--mkdir", "--bind", str(host.data), str(host.root / "export"))
    sandboxes = [host.hold("", *SYSTEMD_SANDBOX)]  # gets its copy by propagation, and the others by inheritance
    run("mount", "--mkdir", "--rbind", f"--make-{propagation}", str(source), str(host.data / "jail/srv"))
    sandboxes += [host.hold("", *SYSTEMD_SANDBOX), host.hold("", "unshare", "--mount", "--propagation=unchanged")]
    elsewhere = f"mount --mkdir --rbind {host.root} {host.root}/host"  # as in a container that monitors its host
    sandboxes.append(host.hold(f"assert not os.system({elsewhere!r})", "unshare", "--mount", "--propagation=slave"))
    before = [_list_mounts_of(sandbox, source) for sandbox in sandboxes]
    host.require("stop", disk, host.data)
    assert host.list_mounts() == originals
    assert [_list_mounts_of(sandbox, source) for sandbox in sandboxes] == before
    assert [sandbox.poll() for sandbox in sandboxes] == [None] * len(sandboxes)
    os.close(os.open(disk, os.O_RDONLY | os.O_EXCL))


@pytest.mark.parametrize("option", ["--bind", "--rbind"])
def test_stop_releases_a_disk_that_has_a_bind_mount_and_a_repeated_one_below_it(host: Host, option: str) -> None:
    disk, source = host.add_disk(), host.root / "srv"
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", str(source))
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", str(source / "a"))
    host.require("start", disk, host.data)
    run("mount", "--mkdir", "--bind", str(host.data), str(host.root / "export"))
    for _ in range(2):
        run("mount", "--mkdir", option, str(source), str(host.data / "srv"))
    host.require("stop", disk, host.data)
    assert {"srv", "srv/a"} == set(host.list_mounts())
    os.close(os.open(disk, os.O_RDONLY | os.O_EXCL))


def test_stop_ends_the_users_of_an_rbind_but_not_those_of_its_originals(host: Host) -> None:
    disk, source = host.add_disk(), _mount_host_tree(host)
    originals = host.list_mounts()
    host.require("start", disk, host.data)
    run("mount", "--mkdir", "--rbind", str(source), str(host.data / "srv"))
    bystanders = [host.hold(f"os.chdir('{source}/a/nested')", *prefix) for prefix in ((), SYSTEMD_SANDBOX)]
    holders = [
        host.hold(f"os.chdir('{host.data}/srv/stacked')"),
        host.hold(f"os.chdir('{host.data}/srv/a/nested')", *SYSTEMD_SANDBOX),
    ]
    host.require("stop", disk, host.data, fast_stop="yes")
    assert [process.poll() for process in (*holders, *bystanders)] == [-signal.SIGTERM, -signal.SIGTERM, None, None]
    assert host.list_mounts() == originals
    os.close(os.open(disk, os.O_RDONLY | os.O_EXCL))


@pytest.mark.parametrize("name", ["srv", "srv/later"])
def test_stop_leaves_a_mount_of_the_host_that_has_propagated_to_a_bind_mount_below_the_disk(
    host: Host, name: str
) -> None:
    disk = host.add_disk()
    (host.root / "srv").mkdir()
    host.require("start", disk, host.data)
    run("mount", "--mkdir", "--bind", str(host.root / "srv"), str(host.data / "srv"))
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", str(host.root / name))
    host.hold("", *SYSTEMD_SANDBOX)
    host.require("stop", disk, host.data)
    assert host.list_mounts() == [name]
    os.close(os.open(disk, os.O_RDONLY | os.O_EXCL))


def test_stop_of_a_bind_mount_leaves_a_later_mount_below_its_source(host: Host) -> None:
    source = host.root / "source"
    source.mkdir()
    host.require("start", source, host.data, options="bind")
    run("mount", "--mkdir", host.add_disk(), str(source / "disk"))
    sandbox = host.hold("", *SYSTEMD_SANDBOX)
    host.require("stop", source, host.data, options="bind")
    assert host.list_mounts() == ["source/disk"]
    assert _list_mounts_of(sandbox, host.root) == [f"{source}/disk"]


def test_name_of_a_socket_cannot_get_another_process_signaled(host: Host) -> None:
    disk = host.add_disk()
    data = host.root / "d"
    host.require("start", disk, data)
    bystander = host.hold("s = socket.socket(); os.dup2(s.fileno(), 9)")
    row = f"\0\n0 0 0 0 0 0 {os.stat(f'/proc/{bystander.pid}/fd/9').st_ino} {data}/x"
    holder = host.hold(f"os.chdir('{data}'); s = socket.socket(socket.AF_UNIX); s.bind({row!r})")
    host.require("stop", disk, data)
    assert (holder.poll(), bystander.poll()) == (-signal.SIGTERM, None)


def test_another_users_link_is_no_source_for_a_bind_mount(host: Host) -> None:
    source = host.root / "home/mail"
    source.mkdir(parents=True)
    (source / "inbox").touch()
    shutil.chown(source.parent, "nobody")
    host.require("start", source, host.data, options="bind,ro")
    assert (host.data / "inbox").exists() and os.statvfs(host.data).f_flag & os.ST_RDONLY
    host.require("stop", source, host.data, options="bind,ro")
    source.symlink_to(source.rename(host.root / "private"))
    assert "another user controls" in host.operate("start", source, host.data, options="bind").output
    assert host.list_mounts() == []


def test_stop_of_a_foreign_bind_mount_leaves_its_source(host: Host) -> None:
    run("mount", "--mkdir", host.add_disk(), str(host.root / "backup"))
    run("mount", "--mkdir", "--bind", str(host.root / "backup"), str(host.data))
    host.require("stop", host.add_disk(), host.data)
    assert host.list_mounts() == ["backup"]


def test_misleading_names_of_other_mounts_change_nothing(host: Host) -> None:
    """The tmpfs mounts stand for those that any user can make with FUSE."""
    disk = host.add_disk()
    data = host.root / "data"
    for name in (f"x\nnone\t{data}\text4", "Shared%20Documents", f"y\n{disk}\t{host.root}/z\text4"):
        run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", f"{host.root}/{name}")
    others = host.list_mounts()
    assert host.operate("status", disk, data).outcome is OperationOutcome.STOPPED
    host.require("start", disk, data)
    assert data.is_mount()
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", os.fsdecode(bytes(data) + b"/\xff\n"))
    host.require("stop", disk, data)
    assert host.list_mounts() == others


def test_another_users_link_redirects_neither_a_mount_nor_an_unmount(host: Host) -> None:
    disk = host.add_disk()
    link = host.root / "home/data"
    link.parent.mkdir()
    shutil.chown(link.parent, "nobody")
    link.symlink_to(host.data)
    host.data.mkdir()
    assert "another user controls" in host.operate("start", disk, link).output
    assert host.list_mounts() == []
    run("mount", host.add_disk(), str(host.data))
    host.require("stop", disk, link)
    assert host.list_mounts() == ["my data"]


@pytest.mark.parametrize("is_bind", [False, True])
def test_directory_that_another_user_can_replace_is_mounted_with_its_options(host: Host, is_bind: bool) -> None:
    data = host.root / "home/main/data"
    data.parent.mkdir(parents=True)
    shutil.chown(data.parent, "nobody")
    (host.root / "source").mkdir()
    label = os.urandom(6).hex()
    host.add_disk("-L", label)
    source, options = (host.root / "source", "bind,ro,private") if is_bind else (f"-L {label}", "ro,private")
    host.require("start", source, data, options=options)
    shown = subprocess.check_output(["findmnt", "-nro", "VFS-OPTIONS,PROPAGATION", data], text=True)
    assert shown.startswith("ro,") and shown.endswith(" private\n")
    host.require("stop", source, data, options=options)
    assert host.list_mounts() == [] and os.access(host.root, os.W_OK)


def test_link_that_appears_just_before_the_mount_is_not_followed(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    data = host.root / "home/data"
    data.mkdir(parents=True)
    shutil.chown(data.parent, "nobody")
    host.data.mkdir()
    wrapper = host.root / "mount"
    wrapper.write_text(f'#!/bin/sh\nmv {data} {data}.old; ln -s "{host.data}" {data}\nexec /bin/mount "$@"\n')
    wrapper.chmod(0o755)
    monkeypatch.setattr("hbcore.agents.script._BASE_ENV", {"PATH": f"{host.root}:/usr/sbin:/usr/bin:/sbin:/bin"})
    assert host.operate("start", host.add_disk(), data).exit_code == 1
    assert host.list_mounts() == ["home/data.old"]


@pytest.mark.parametrize("link_owner", ["root", "nobody"])
def test_mount_of_the_stock_agent_is_adopted_through_a_link(host: Host, link_owner: str) -> None:
    disk = host.add_disk()
    link = host.root / "home/data"
    link.parent.mkdir()
    shutil.chown(link.parent, link_owner)
    link.symlink_to(host.data)
    host.data.mkdir()
    params = (f"device={disk}", f"directory={link}/", "fstype=ext4")
    env = {**os.environ, **ocf.build_environment("heartbeat:Filesystem", "data", params, SECOND, host.root)}
    subprocess.run([STOCK_AGENT, "start"], env=env, check=True, capture_output=True)
    assert host.operate("status", disk, link).outcome is OperationOutcome.RUNNING
    host.require("start", disk, link)
    assert host.list_mounts() == ["my data"]
    host.require("stop", disk, link)
    assert host.list_mounts() == []


def test_start_fails_if_it_would_hide_a_mount_or_has_mounted_nothing(host: Host) -> None:
    assert host.operate("start", "/dev/missing", host.data, options="nofail").exit_code == 1
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", str(host.data / "below"))
    assert "is mounted below" in host.operate("start", host.add_disk(), host.data).output
    assert host.list_mounts() == ["my data/below"]


@pytest.mark.parametrize(
    ("fstype", "mode", "is_checked"), [("", "", True), ("ext4", "", False), ("ext4", "force", True), ("", "no", False)]
)
def test_disk_is_checked_as_by_the_stock_agent(host: Host, fstype: str, mode: str, is_checked: bool) -> None:
    result = host.operate("start", host.add_disk(), host.data, fstype=fstype, run_fsck=mode)
    assert (result.exit_code, ": clean, " in result.output) == (0, is_checked)


def test_preview_that_hangs_does_not_keep_another_disk_in_use(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    disk, gate = host.add_disk(), host.root / "gate"
    host.require("start", disk, host.data)
    os.mkfifo(gate)
    monkeypatch.setattr(disk_contents, "_MOUNT_AND_LIST", f"cat '{gate}'")
    share = Resource("share", "script", "Filesystem", ("nas:/export", "/srv/share", "nfs"))
    with ThreadPoolExecutor(1) as executor:
        listing = executor.submit(disk_contents.list_unmounted, share)
        with gate.open("w") as answer:
            host.require("stop", disk, host.data)
            os.close(os.open(disk, os.O_RDONLY | os.O_EXCL))
            answer.write("file")
    assert listing.result() == {"file"}


@pytest.mark.parametrize("kind", ["ext4", "offset", "bind"])
def test_preview_sees_whether_a_disk_has_the_hidden_files_and_does_not_write_to_it(host: Host, kind: str) -> None:
    disk, staging, image = host.add_disk(), host.root / "staging", host.root / "snapshot"
    directory = host.root / "data"
    for name in ("base", "wal", "running.pid", ".history"):
        (directory / name).mkdir(parents=True)
    run("mount", "--mkdir", disk, str(staging))

    def inspect() -> str:
        """Inspect a copy of the mounted disk, whose journal needs a replay, as if another node had it mounted."""
        run("sh", "-c", f"fsfreeze -f {staging}; fsfreeze -u {staging}; touch {staging}/.x; sync -f {staging}")
        contents = bytes(4096 if kind == "offset" else 0) + Path(disk).read_bytes()
        image.write_bytes(contents)
        spec = {  # debugfs cannot read the second one
            "ext4": f"{image}::{directory}::ext4",
            "offset": f"{image}::{directory}::ext4::offset=4096",
            "bind": f"{staging}::{directory}::none::bind",
        }[kind]
        files = {"ha.cf": b"node a b\nbcast eth0\n", "haresources": f"a Filesystem::{spec}\n".encode()}
        (copy,) = inspect_services(build_inspection(files), AdminContext(config_dir=host.root))
        assert copy.hides_data and image.read_bytes() == contents and host.list_mounts() == ["staging"]
        return copy.disk_contents

    (staging / "base").mkdir()
    assert inspect() == "other"
    (staging / "wal").mkdir()
    assert inspect() == "same"
