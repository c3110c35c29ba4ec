"""Start, stop and monitor a Filesystem resource, in place of the stock agent (docs/design/storage.md#mounting).

The process takes that agent's parameters from the OCF environment, and exits with OCF codes. Its arguments are the
stock agent's path and the action. It is a process because any access to a mount can hang, and it imports little because
it runs for every monitor. Of hbcore, it has only `trusted_paths`; see `filesystem`.

A mount is identified by its entry in the kernel's mount table, never by the name of its device. Nothing is kept
between runs, so a mount is adopted whoever has made it.
"""

from __future__ import annotations

import errno
import os
import re
import signal
import stat
import sys
import time
from collections import namedtuple
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, nullcontext, suppress
from itertools import pairwise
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
_CLONE_FS, _CLONE_NEWNS = 0x200, 0x20000  # <linux/sched.h>
_MS_RSLAVE, _UMOUNT_NOFOLLOW = 0x84000, 8  # <sys/mount.h>; the former is MS_SLAVE | MS_REC
_TAG = re.compile(r"(PART)?(UUID|LABEL)=")
_TAG_OPTION = re.compile(r"(?:(-U|--uuid[= ])|-L|--label[= ]) *")
_PROPAGATION = re.compile(r"r?(shared|slave|private|unbindable)")

# A line of proc_pid_mountinfo(5). `peers` and `master` are its fields "shared:N" and "master:N", or "".
Mount = namedtuple("Mount", "id parent device root directory options peers master fstype source")
Lineage = tuple[Mount, ...]  # a mount, followed by its parent and further ancestors
_OWN_PROCESS = "/proc/self"
_VISITOR = "thread-self"  # relative to our /proc, since that of a namespace in `_enter_namespaces` may be anything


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
    binds: set[tuple[str, ...]] = set()
    while mounts := _prepare_next_unmounts(directory, binds):
        busy = _unmount_copies(mounts)
        if any([_unmount(mount) for mount in mounts if mount not in busy]):  # noqa: C419 - each one is tried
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
            raise MountError(f"could not unmount {next(iter(mounts)).directory}")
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


def _prepare_next_unmounts(directory: str, binds: set[tuple[str, ...]]) -> dict[Mount, Lineage]:
    """Return the mounts that must go next: those below the directory, its bind mounts, and finally its own.

    Each has its lineage up to the first shared ancestor if `_unmount_copies` must remove its copies, and otherwise ().
    `binds` collects the bind mounts across calls, because they cannot be recognized once the disk's mount is a slave.
    """
    table = _read_mounts()
    own = _find_own_mounts(directory, table)
    if not own:
        return {}
    parents = {mount.parent for mount in table}
    top = next(mount for mount in reversed(own) if all(other.parent != mount.id for other in own))
    doomed = {top.id: top}
    if top.peers and not _is_bind() and top.source.startswith("/dev/") and _has_source(top):
        # A bind mount joins the peer group of its source, and a separate mount of the device does not
        # (mount_namespaces(7)). The former would keep the disk from being released, and the latter is not ours.
        binds |= {(mount.id, mount.device, mount.directory) for mount in table if mount.peers == top.peers}
    doomed |= {mount.id: mount for mount in table if (mount.id, mount.device, mount.directory) in binds}
    while children := {mount.id: mount for mount in table if mount.parent in doomed and mount.id not in doomed}:
        doomed |= children
    # An unmount propagates to the peers of its parent. If one of them stays, as the source of an `rbind` does, the
    # host would lose its own mount, such as /dev/pts. A slave propagates nothing back.
    staying = {mount.peers for mount in table if mount.peers and mount.id not in doomed}
    for mount in doomed.values():
        if mount.id in parents and mount.peers in staying and not any(map(_make_slave, _trace(mount, doomed))):
            raise MountError(f"{mount.directory} is covered, or has been replaced")
    current = {mount.id: mount for mount in _read_mounts()}
    leaves = [mount for mount in doomed.values() if mount != top and mount.id not in parents] or [top]
    return {mount: _trace_to_shared(mount, current) if mount.parent in doomed else () for mount in leaves}


def _trace(mount: Mount, mounts: Mapping[str, Mount]) -> Lineage:
    """Return a mount with its ancestors among `mounts`, which are by ID."""
    lineage = [mount]
    while (parent := mounts.get(lineage[-1].parent)) and parent not in lineage:  # the root may be its own parent
        lineage.append(parent)
    return tuple(lineage)


def _trace_to_shared(mount: Mount, mounts: Mapping[str, Mount]) -> Lineage:
    """Return a mount's lineage up to the first shared ancestor; () if that is its parent, or if it has none."""
    lineage = _trace(mount, mounts)
    depth = next((depth for depth, ancestor in enumerate(lineage) if depth and ancestor.peers), 0)
    return lineage[: depth + 1] if depth > 1 else ()


def _make_slave(mount: Mount, process: str = _OWN_PROCESS) -> bool:
    """Set the propagation type of a mount and its submounts to slave, so that unmounting them affects no other mount.

    Return False if the mount has been covered or replaced by another.
    """
    try:
        fd = os.open(mount.directory, os.O_PATH)
    except OSError:
        return False
    try:
        name = f"{process}/fd/{fd}"
        if _read_mount_id(name, process=process) != mount.id:
            return False
        _call_libc("mount", None, name.encode(), None, _MS_RSLAVE, None)
        return True
    finally:
        os.close(fd)


def _unmount_copies(mounts: Mapping[Mount, Lineage]) -> set[Mount]:
    """Unmount the copies that propagation no longer reaches, and return the mounts of which a copy is busy.

    A sandboxed service has a copy of every mount, which the kernel removes only once nothing is mounted below it. One
    leftover would thus keep the disk in use. Propagation cannot remove the copies of an `rbind` without the originals,
    because both are in one peer group. So we enter each mount namespace, and find the copies by their position.
    """
    lineages = [lineage for lineage in mounts.values() if lineage]
    if not lineages:
        return set()
    from concurrent.futures import ThreadPoolExecutor

    busy: set[Mount] = set()

    def visit_namespaces() -> None:
        # Only this thread leaves our namespace. It must neither run nor import anything, because the files there may
        # be another user's. The first call imports ctypes, and lets the thread have a root directory of its own.
        _call_libc("unshare", _CLONE_FS)
        for _ in _enter_namespaces():
            table = {mount.id: mount for mount in _read_mounts(_VISITOR)}
            parents = {mount.parent for mount in table.values()}
            for lineage in lineages:
                for copy in _find_copies(lineage, table):
                    is_due = copy[0].id not in parents and all(copy[0].id != mount.id for mount in mounts)
                    if is_due and _unmount_copy(copy) == errno.EBUSY:
                        busy.add(lineage[0])

    with ThreadPoolExecutor(1) as executor:
        executor.submit(visit_namespaces).result()
    return busy


def _enter_namespaces() -> Iterator[None]:
    """Move the calling thread to the mount namespace of each process in turn, with our /proc as its directory."""
    proc_fd = os.open("/proc", os.O_PATH)
    os.fchdir(proc_fd)
    visited = set()
    try:
        for pid in filter(str.isdigit, os.listdir()):
            try:
                with open(f"{pid}/ns/mnt", "rb", buffering=0) as namespace:
                    if (inode := os.fstat(namespace.fileno()).st_ino) in visited:
                        continue
                    _call_libc("setns", namespace.fileno(), _CLONE_NEWNS)
            except OSError:  # it has exited, or is outside our container
                continue
            visited.add(inode)
            os.fchdir(proc_fd)
            yield
    finally:
        os.close(proc_fd)


def _find_copies(lineage: Lineage, mounts: Mapping[str, Mount]) -> Iterator[Lineage]:
    """Yield the lineages among `mounts` that are copies of this one, even at another path, as in a container."""
    for mount in mounts.values():
        if mount.device == lineage[0].device:
            copy = _trace(mount, mounts)[: len(lineage)]
            is_receiver = copy[-1].master or copy[-1].peers == lineage[-1].peers  # a private one has opted out
            if is_receiver and _list_positions(copy) == _list_positions(lineage):
                yield copy


def _list_positions(lineage: Lineage) -> list[tuple[object, ...]]:
    """Return what each mount of a lineage shows, and which directory of its parent's file system it covers."""
    return [
        (mount.device, mount.root, parent.device, Path(parent.root, os.path.relpath(mount.directory, parent.directory)))
        for mount, parent in pairwise(lineage)
    ]


def _unmount_copy(copy: Lineage) -> int | None:
    """Unmount a copy in the calling thread's namespace, without propagation. Return the error number, if any."""
    path = Path(copy[0].directory)
    try:
        if _make_slave(copy[-2], _VISITOR):  # it may be a peer of the original too
            fd = os.open(path.parent, os.O_PATH)
            try:
                target = f"{_VISITOR}/fd/{fd}/{path.name}"
                if _read_mount_id(target, os.O_NOFOLLOW, _VISITOR) == copy[0].id:
                    _call_libc("umount2", os.fsencode(target), _UMOUNT_NOFOLLOW)
            finally:
                os.close(fd)
    except OSError as error:  # a user namespace locks its mounts; the daemon then finds the disk still in use
        return error.errno
    return None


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
    copies = {(mount.device, mount.root, mount.directory) for mount in _read_mounts(f"/proc/{pid}") if mount.id in used}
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
def _pin(directory: str, *, is_for_child: bool = False) -> Iterator[tuple[str, ...]]:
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
        yield "--no-canonicalize", f"/proc/{os.getpid()}/fd/{fd}"
    finally:
        os.close(fd)


def _read_mounts(process: str = _OWN_PROCESS) -> list[Mount]:
    """Read the mount table, which must be complete. Any user can choose the names in it, with FUSE."""
    mounts = []
    for line in os.fsdecode(Path(process, "mountinfo").read_bytes()).split("\n")[:-1]:
        head, _, tail = line.partition(" - ")
        fields = [re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), field) for field in head.split(" ")]
        peers = next((field for field in fields[6:] if field.startswith("shared:")), "")
        master = next((field for field in fields[6:] if field.startswith("master:")), "")
        fstype, source, *_ = tail.split(" ")
        mounts.append(Mount._make([*fields[:6], peers, master, fstype, source.replace(r"\040", " ")]))
    return mounts


def _read_mount_id(path: str, flags: int = 0, process: str = _OWN_PROCESS) -> str:
    fd = os.open(path, os.O_PATH | flags)  # does not involve the file system, which may hang
    try:
        return Path(f"{process}/fdinfo/{fd}").read_bytes().partition(b"mnt_id:")[2].split()[0].decode()
    finally:
        os.close(fd)


def _get_parameter(name: str, default: str = "") -> str:
    return os.environ.get(f"OCF_RESKEY_{name}") or default


def _list_options() -> list[str]:
    first_word, *_ = *_get_parameter("options").split(), ""
    return list(filter(None, first_word.split(",")))


def _is_bind() -> bool:
    return not {"bind", "rbind"}.isdisjoint(_list_options())


def _call_libc(name: str, *args: int | bytes | None) -> None:
    """Make a system call for which Python 3.11 has no function. Raises OSError."""
    import ctypes

    words = [ctypes.c_ulong(arg) if isinstance(arg, int) else arg for arg in args]
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*words):
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


def _run(*argv: str) -> int:
    sys.stdout.flush()
    return os.waitstatus_to_exitcode(os.waitpid(os.posix_spawnp(argv[0], argv, os.environ), 0)[1])


def _run_checked(*argv: str) -> None:
    if _run(*argv):
        sys.exit(1)  # it has printed the reason


if __name__ == "__main__":
    main()
