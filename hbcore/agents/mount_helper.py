"""Start, stop and monitor a Filesystem resource, in place of the stock agent (docs/design/storage.md#mounting).

The process takes that agent's parameters from the OCF environment, and exits with OCF codes. Its arguments are the
stock agent's path and the action. It is a process because any access to a mount can hang, and it imports little because
it runs for every monitor. Of hbcore, it has only `trusted_paths`; see `filesystem`.

A mount is identified by its entry in the kernel's mount table, never by the name of its device. Nothing is kept
between runs, so a mount is adopted whoever has made it.
"""

from __future__ import annotations

import os
import re
import signal
import stat
import sys
import time
from collections import namedtuple
from collections.abc import Collection, Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path

from hbcore.trusted_paths import find_replaceable, make_directories, open_path, resolve_trusted_links

OCF_NOT_RUNNING = 7
FAST_STOP_S = 6.0  # as in the stock agent
REPORT_MARGIN_S = 1.0  # a stop gives up before it would be killed, so that it can say why
_TRUE = ("yes", "true", "1", "on", "ja")  # ocf_is_true
_SHARE_TYPES = ("nfs", "nfs4", "aznfs", "efs", "cifs", "smbfs", "smb3")
_CACHING_REMOTE_TYPES = (*_SHARE_TYPES, "ceph", "lustre")
# The types that `run_fsck=auto` skips, because the mount replays their journal.
_UNCHECKED_TYPES = re.compile(r"ext3|ext4(dev)?|xfs|jfs|reiser(fs|4)|nss|v?fat|gfs2|ocfs2|lustre|zfs|cvfs|none")
_FSCK_UNCORRECTED = 4  # fsck(8): lower exit codes mean that the file system is consistent now
_SYS_PIDFD_OPEN, _SYS_PIDFD_GETFD = 434, 438  # the same on every architecture; Python has no wrapper for the latter
_TAG = re.compile(r"(PART)?(UUID|LABEL)=")
_TAG_OPTION = re.compile(r"(?:(-U|--uuid[= ])|-L|--label[= ]) *")
_PROPAGATION = re.compile(r"r?(shared|slave|private|unbindable)")

# A line of proc_pid_mountinfo(5). `peers` is its "shared:N" field, or "".
Mount = namedtuple("Mount", "id parent device root directory options peers fstype source")


class MountError(Exception):
    """An operation has failed. The text is the process's last output."""


def main() -> None:
    stock_agent, action = sys.argv[1:]
    try:
        directory = _get_parameter("directory")
        if not directory.strip("/") or not _get_parameter("device"):
            raise MountError("a device, and a directory other than /, are required")
        directory = "/" + directory.strip("/")
        if action == "start":
            start(directory)
        elif action == "stop":
            stop(directory)
        elif not monitor(directory):
            sys.exit(OCF_NOT_RUNNING)
        elif _get_parameter("OCF_CHECK_LEVEL", "0") != "0":  # the deeper monitors only read or write
            os.execv(stock_agent, [stock_agent, action])
    except (MountError, OSError, ValueError, KeyError) as error:
        sys.exit(str(error))


def monitor(directory: str) -> bool:
    """True if something is mounted on the directory. This hangs if a share does, which the daemon then reports."""
    mounts = _find_own_mounts(directory, _read_mounts())
    if mounts:
        with suppress(OSError):
            os.stat(mounts[-1].directory)
    return bool(mounts)


def start(directory: str) -> None:
    """Mount the file system, unless something is mounted on the directory. The daemon verifies what that is."""
    table = _read_mounts()
    if _find_own_mounts(directory, table):
        return
    make_directories(Path(directory))  # fails at a link that another user controls
    directory = resolve_trusted_links(directory)
    if hidden := [mount.directory for mount in table if mount.directory.startswith(f"{directory}/")]:
        raise MountError(f"{hidden[0]} is mounted below {directory}")
    source = _prepare_source()
    fstype = _get_parameter("fstype")
    type_args = ("-t", fstype) if fstype not in ("", "none") else ()
    options = _list_options()
    words = _get_parameter("options").split()[1:]  # the stock agent passes these as arguments, as in "ro -o noexec"
    pinned_source = _pin(resolve_trusted_links(_get_parameter("device"))) if _is_bind() else nullcontext((source,))
    with _pin(directory) as target, pinned_source as (*switches, name):
        # mount(8) applies these with a second call, which a pinned name would direct to the covered directory.
        is_pinned = target != (directory,)
        propagation = [option for option in options if is_pinned and _PROPAGATION.fullmatch(option)]
        flags = [option for option in options if is_pinned and _is_bind() and option not in ("bind", "rbind")]
        first = [option for option in options if option not in (*propagation, *flags)]
        arguments = (*type_args, "-o", ",".join(first) or "defaults", *words, *switches)
        _run_checked("mount", *arguments, "--source", name, *target)
    if flags:
        with _pin(directory) as target:
            _run_checked("mount", "-o", ",".join(["remount", "bind", *flags]), "--source", source, *target)
    for option in propagation:
        with _pin(directory) as target:
            _run_checked("mount", f"--make-{option}", *target)
    if not _find_own_mounts(directory, _read_mounts()):  # as with `nofail` or `bg`
        raise MountError(f"mount succeeded, but nothing is mounted on {directory}")


def stop(directory: str) -> None:
    """Unmount the directory and what depends on it. The users of a busy mount get half of the remaining time."""
    deadline_s = time.monotonic() + int(_get_parameter("CRM_meta_timeout", "60000")) / 1000 - REPORT_MARGIN_S
    limit_s = FAST_STOP_S if _get_parameter("fast_stop").lower() in _TRUE else float("inf")
    delay_s = float(_get_parameter("signal_delay", "1"))
    busy_since_s = None
    while mounts := _list_next_unmounts(directory):
        if any([_unmount(mount) for mount in mounts]):  # noqa: C419 - each one is tried
            busy_since_s = None  # the users of the next mount have not been asked to exit yet
            continue
        now_s = time.monotonic()
        busy_since_s = busy_since_s or now_s
        elapsed_s, patience_s = now_s - busy_since_s, min(limit_s, deadline_s - busy_since_s)
        if _get_parameter("force_unmount", "true").lower() in (*_TRUE, "safe", "move"):
            is_overdue = elapsed_s >= patience_s / 2
            names = _get_parameter("kill_signals", "KILL") if is_overdue else _get_parameter("term_signals", "TERM")
            _signal_holders(mounts, names.upper().split())
        if elapsed_s >= patience_s:
            raise MountError(f"could not unmount {mounts[0].directory}")
        time.sleep(min(delay_s, patience_s / 8))


def _find_own_mounts(directory: str, table: list[Mount]) -> list[Mount]:
    """Return the mounts on the directory, the topmost last.

    A link that another user controls is followed too, or a disk that was mounted through it would count as stopped.
    But then only the configured source counts, or that user could choose what a stop unmounts.
    """
    if mounts := [mount for mount in table if mount.directory == directory]:
        return mounts  # without an access, which could hang
    target = os.path.realpath(directory)
    mounts = [mount for mount in table if mount.directory == target != "/"]
    return [mount for mount in mounts if resolve_trusted_links(directory) == target or _has_source(mount)]


def _has_source(mount: Mount) -> bool:
    """True if the mount is the configured device, image, share or bind mount."""
    source = _find_source()
    with suppress(OSError):
        if _is_bind():
            return source != mount.directory and os.path.samefile(source, mount.directory)
        if mount.source.startswith("/dev/"):
            image = Path(f"/sys/dev/block/{mount.device}/loop/backing_file")
            is_image = image.exists() and image.read_text().rstrip("\n") == source
            return is_image or os.path.samefile(source, mount.source)
    is_share = ":/" in source or source.startswith("//")
    return is_share and mount.source.rstrip("/") == source.rstrip("/")


def _list_next_unmounts(directory: str) -> list[Mount]:
    """Return the mounts that must go next: those below the directory, its bind mounts, and finally its own."""
    table = _read_mounts()
    own = _find_own_mounts(directory, table)
    if not own:
        return []
    parents = {mount.parent for mount in table}
    top = next(mount for mount in reversed(own) if all(other.parent != mount.id for other in own))
    peers = {mount for mount in table if top.peers and mount.peers == top.peers} - {top}
    doomed = {top}
    if not _is_bind() and top.source.startswith("/dev/") and _has_source(top):
        # A bind mount joins the peer group of its source, and a separate mount of the device does not
        # (mount_namespaces(7)). The former would keep the disk from being released, and the latter is not ours.
        doomed |= peers
    elif peers and top.id in parents and ("rbind" in _list_options() or not _has_source(top)):
        # The mounts below may be copies of the host's own, which an unmount would propagate to. The price is that the
        # copy of this mount in a sandboxed service stays, and keeps its disk busy. So a group's disk never gets here.
        with _pin(top.directory, top) as target:
            _run_checked("mount", "--make-rslave", *target)
    while children := {mount for mount in table if any(mount.parent == other.id for other in doomed)} - doomed:
        doomed |= children
    return [mount for mount in doomed - {top} if mount.id not in parents] or [top]


def _unmount(mount: Mount) -> bool:
    """Try to unmount. Return True if the mount is gone, for whatever reason."""
    force = ("--force",) if _get_parameter("fstype") in _SHARE_TYPES else ()
    path = Path(mount.directory)
    if mount.fstype in _CACHING_REMOTE_TYPES and "rw" in mount.options.split(","):
        _flush_share(mount.directory)
    with suppress(OSError, MountError), _pin(str(path.parent), is_for_child=True) as (*_, parent):
        # The kernel does not let anybody replace a mount point, so only the directories above it need pinning.
        target = os.path.join(parent, path.name)
        if parent == str(path.parent) or _read_mount_id(target, os.O_NOFOLLOW) == mount.id:
            _run("umount", "--no-canonicalize", *force, "--", target)
    return all((other.id, other.directory) != (mount.id, mount.directory) for other in _read_mounts())


def _flush_share(directory: str) -> None:
    """Wait until the server answers, and has this node's cached writes.

    A forced unmount takes a share out of the mount table even without its server. It would count as stopped, although
    its last writes are lost, or still on their way to overwrite the next owner's. The stop must hang before that.
    """
    with suppress(OSError):  # an error, such as ESTALE, is an answer too
        os.statvfs(directory)  # unlike sync, this can be killed, and works where root is denied access
        _run("sync", "--file-system", f"{directory}/.")


def _signal_holders(mounts: Collection[Mount], names: Collection[str]) -> None:
    signals = [int(name) if name.isdigit() else signal.Signals[f"SIG{name.removeprefix('SIG')}"] for name in names]
    lines = (line.split(maxsplit=7) for line in os.fsdecode(Path("/proc/net/unix").read_bytes()).split("\n"))
    sockets = {f"socket:[{fields[6]}]" for fields in lines if len(fields) > 7 and _is_below(fields[7], mounts)}
    for pid in {int(name) for name in os.listdir("/proc") if name.isdigit()} - {1, os.getpid()}:
        with suppress(OSError):  # it has exited
            if _is_holder(_find_live_thread(pid), mounts, sockets):
                program = Path(f"/proc/{pid}/comm").read_text(errors="replace").strip()
                print(f"sending {' '.join(names)} to process {pid} ({program})")
                for number in signals:
                    os.kill(pid, number)


def _find_live_thread(pid: int) -> int:
    """Return the ID under which /proc shows the process's files. Its own shows none once the main thread has exited."""
    for thread in sorted(map(int, os.listdir(f"/proc/{pid}/task")), key=lambda thread: thread != pid):
        with suppress(FileNotFoundError):
            os.readlink(f"/proc/{thread}/cwd")
            return thread
    return pid


def _is_holder(pid: int, mounts: Collection[Mount], sockets: Collection[str]) -> bool:
    """True if a process uses one of the mounts, or its copy in another namespace, as a sandboxed service does.

    The device number would not do: a bind mount has that of its source. Nor would the path, which means something else
    in a container. It is compared first only because reading a link never accesses another file system.
    """
    links = [f"/proc/{pid}/{name}" for name in ("cwd", "root", "exe")]
    for name in ("fd", "map_files"):
        links += [f"/proc/{pid}/{name}/{entry}" for entry in os.listdir(f"/proc/{pid}/{name}")]
    used = set()
    for link in links:
        with suppress(OSError):
            path = os.readlink(link)
            if path in sockets and _is_below(_read_socket_path(pid, int(os.path.basename(link))), mounts):
                return True
            if _is_below(path, mounts):
                used.add(_read_mount_id(link))
    if not used or any(mount.id in used for mount in mounts):
        return bool(used)
    copies = {(mount.device, mount.root, mount.directory) for mount in _read_mounts(str(pid)) if mount.id in used}
    return any((mount.device, mount.root, mount.directory) in copies for mount in mounts)


def _read_socket_path(pid: int, fd: int) -> str:
    """Return the name of a process's socket. /proc/net/unix is only a hint: a name with a newline can forge a row."""
    import ctypes
    import socket

    syscall = ctypes.CDLL(None).syscall
    process_fd = syscall(_SYS_PIDFD_OPEN, pid, 0)
    copy_fd = syscall(_SYS_PIDFD_GETFD, process_fd, fd, 0)
    os.close(process_fd)  # raises OSError if the call has failed
    if copy_fd < 0:
        return ""
    with socket.socket(fileno=copy_fd) as copy:
        return str(copy.getsockname())


def _is_below(path: str, mounts: Collection[Mount]) -> bool:
    return any(f"{path}/".startswith(f"{mount.directory}/") for mount in mounts)


def _prepare_source() -> str:
    """Wait for a disk that udev has yet to name, and check it. Return its name for mount(8)."""
    device = _get_parameter("device")
    source = _find_source()
    if _TAG.match(source) or (source.startswith("/dev/") and not os.path.exists(source)):
        for command in (["partprobe"], ["udevadm", "settle"]):  # another node may have just created the partition
            with suppress(FileNotFoundError):
                _run(*command)
        source = _find_source()
    if _is_bind() or not source.startswith("/dev/") or not Path(source).is_block_device():
        return source
    _run("blockdev", "--flushbufs", source)  # what this node has cached may predate the other node's writes
    fstype = _get_parameter("fstype")
    mode = _get_parameter("run_fsck")
    is_due = mode == "force" or (mode != "no" and not _UNCHECKED_TYPES.fullmatch(fstype))
    if is_due and device.startswith("/") and "loop" not in _list_options():
        code = _run("fsck", *(("-t", fstype) if fstype else ()), "-p", source)
        if not 0 <= code < _FSCK_UNCORRECTED:
            raise MountError(f"fsck could not repair {device}")
    return source


def _find_source() -> str:
    """Return the configured source, with its links or its tag resolved if that is possible."""
    source = _get_parameter("device")
    if option := _TAG_OPTION.match(source):
        source = ("UUID=" if option[1] else "LABEL=") + source[option.end() :]
    if _TAG.match(source):
        import subprocess

        return subprocess.run(["findfs", source], capture_output=True, text=True, check=False).stdout.strip() or source
    is_local = source.startswith("/") and not source.startswith("//")
    return os.path.realpath(source) if is_local else source


@contextmanager
def _pin(directory: str, mount: Mount | None = None, *, is_for_child: bool = False) -> Iterator[tuple[str, ...]]:
    """Yield the arguments that name a directory for mount(8), even if another user replaces it with a link meanwhile.

    The plain path is preferred where nobody can, because mount(8) and its helpers also record the name.
    """
    path = Path(directory)
    guarded = path if is_for_child else path.parent
    is_sticky = not is_for_child and guarded.stat().st_mode & stat.S_ISVTX
    if not is_sticky and find_replaceable(guarded) is None:
        yield (directory,)
        return
    fd = open_path(path, os.O_PATH | os.O_DIRECTORY)
    try:
        name = f"/proc/{os.getpid()}/fd/{fd}"
        if mount is not None and _read_mount_id(name) != mount.id:
            raise MountError(f"{directory} has been replaced")
        yield "--no-canonicalize", name
    finally:
        os.close(fd)


def _read_mounts(pid: str = "self") -> list[Mount]:
    """Read the mount table, which must be complete. Any user can choose the names in it, with FUSE."""
    mounts = []
    for line in os.fsdecode(Path(f"/proc/{pid}/mountinfo").read_bytes()).split("\n")[:-1]:
        head, _, tail = line.partition(" - ")
        fields = [re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), field) for field in head.split(" ")]
        peers = next((field for field in fields[6:] if field.startswith("shared:")), "")
        fstype, source, *_ = tail.split(" ")
        mounts.append(Mount._make([*fields[:6], peers, fstype, source.replace(r"\040", " ")]))
    return mounts


def _read_mount_id(path: str, flags: int = 0) -> str:
    fd = os.open(path, os.O_PATH | flags)  # does not involve the file system, which may hang
    try:
        return Path(f"/proc/self/fdinfo/{fd}").read_text().partition("mnt_id:")[2].split()[0]
    finally:
        os.close(fd)


def _get_parameter(name: str, default: str = "") -> str:
    return os.environ.get(f"OCF_RESKEY_{name}") or default


def _list_options() -> list[str]:
    first_word, *_ = *_get_parameter("options").split(), ""
    return list(filter(None, first_word.split(",")))


def _is_bind() -> bool:
    return not {"bind", "rbind"}.isdisjoint(_list_options())


def _run(*argv: str) -> int:
    sys.stdout.flush()
    return os.waitstatus_to_exitcode(os.waitpid(os.posix_spawnp(argv[0], argv, os.environ), 0)[1])


def _run_checked(*argv: str) -> None:
    if _run(*argv):
        sys.exit(1)  # it has printed the reason


if __name__ == "__main__":
    main()
