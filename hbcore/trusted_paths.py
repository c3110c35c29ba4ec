"""Use paths through directories that other users can write to, such as /tmp, a home directory or Ubuntu's /var/log.

Such a user can replace any entry with a symbolic link at any time, and `O_NOFOLLOW` covers only the last component.
Paths are therefore opened one component at a time. Hard links are left to the kernel's `fs.protected_hardlinks`.
"""

from __future__ import annotations

import contextlib
import errno
import os
import pwd
import stat
from collections.abc import Iterator
from pathlib import Path

MAX_LINKS = 40  # path_resolution(7)
_OUTPUT_FDS = (1, 2)
_DIRECTORY_FLAGS = getattr(os, "O_PATH", os.O_RDONLY) | os.O_DIRECTORY  # macOS has neither O_PATH nor /proc


def open_path(path: str | Path, flags: int, mode: int = 0o666) -> int:
    """Open a path like `os.open`, but raise OSError at a symbolic link that another user could have put there."""
    try:
        return _open_at(None, Path(path), flags, mode, MAX_LINKS)
    except OSError as error:
        error.filename = str(path)
        raise


def open_private(path: str | Path, flags: int) -> int:
    """Create or overwrite a file like `open_path`, with mode 600. Raises OSError if another user owns it.

    The file behind standard output or standard error is not overwritten, because the shell may be appending to it.
    """
    with contextlib.suppress(FileExistsError):
        return open_path(path, flags | os.O_EXCL, 0o600)  # NFS may give even a new file another owner
    fd = _open_existing(path, flags & ~os.O_TRUNC)
    try:
        info = os.fstat(fd)
        stream = next((stream for stream in _OUTPUT_FDS if os.path.sameopenfile(fd, stream)), None)
        if stream is None:
            _require_trusted_owner(info, path)
        else:  # under sudo, it belongs to the caller
            os.dup2(stream, fd, inheritable=False)  # a new open file would lack the stream's offset and O_APPEND
        if stat.S_ISREG(info.st_mode):
            os.fchmod(fd, 0o600)
            if stream is None:
                os.ftruncate(fd, 0)
    except OSError:
        os.close(fd)
        raise
    return fd


def _open_existing(path: str | Path, flags: int) -> int:
    """Open a file for writing. Wait for the reader of a FIFO only if it is not another user's, who may never read."""
    try:
        fd = open_path(path, flags | os.O_NONBLOCK, 0o600)
    except OSError as error:
        if error.errno != errno.ENXIO:  # fifo(7): it has no reader
            raise
        _require_trusted_owner(os.stat(path), path)
        return open_path(path, flags, 0o600)
    os.set_blocking(fd, True)
    return fd


def _require_trusted_owner(info: os.stat_result, path: str | Path) -> None:
    if not _has_trusted_owner(info):
        raise OSError(errno.EEXIST, "belongs to another user; remove it first", str(path))


@contextlib.contextmanager
def pin_parent(path: Path) -> Iterator[Path]:
    """Open the parent like `open_path`, and yield a name for `path` that stays in that directory.

    Use it only for calls that do not follow the last component, such as mkdir, rename and unlink.
    """
    fd = open_path(path.parent, _DIRECTORY_FLAGS)
    try:
        directory = Path(f"/proc/self/fd/{fd}")
        yield directory / path.name if directory.exists() else path
    except OSError as error:
        error.filename = str(path)
        raise
    finally:
        os.close(fd)


def make_directories(path: Path) -> None:
    """Create a directory and its missing parents. Raises OSError like `open_path`."""
    for directory in (*reversed(path.parents), path):
        with pin_parent(directory) as pinned:
            pinned.mkdir(exist_ok=True)


def find_replaceable(path: Path, user: pwd.struct_passwd | None = None) -> Path | None:
    """Return a file, link or directory through which another user can change what an existing path leads to.

    `user` is trusted too, with its primary group, because it is the one that runs the file.
    """
    return next((step for step in _iter_traversed(path) if _is_writable_by_others(step.lstat(), user)), None)


def resolve_trusted_links(path: str, links_left: int = MAX_LINKS) -> str:
    """Like `os.path.realpath` for an absolute path, but leave unresolved whatever another user can replace."""
    whole = Path("/", path.lstrip("/"))  # pathlib and normpath would keep two leading slashes
    with contextlib.suppress(OSError):  # the rest does not exist
        for step in (*reversed(whole.parents), whole):
            info = step.lstat()
            if _is_writable_by_others(info):
                break
            if stat.S_ISLNK(info.st_mode) and links_left:
                target = step.parent / step.readlink() / whole.relative_to(step)
                return resolve_trusted_links(str(target), links_left - 1)
    return os.path.normpath(whole)


def can_be_redirected(path: Path) -> bool:
    """True if another user may be able to make `path` a link, now or after the file is deleted."""
    try:
        existing = path if os.path.lexists(path) else path.parent
        existing.stat()  # fails for a dangling link or a loop
        is_shared = path.parent.stat().st_mode & (stat.S_ISVTX | stat.S_IWGRP)  # the group's bits also reveal an ACL
        return bool(is_shared) or find_replaceable(existing) is not None
    except OSError:
        return True


def _open_at(dir_fd: int | None, path: Path, flags: int, mode: int, links_left: int) -> int:
    if not path.name:  # "/" or "."
        return os.open(path, flags, mode, dir_fd=dir_fd)
    parent_fd = _open_at(dir_fd, path.parent, _DIRECTORY_FLAGS, 0, links_left)
    try:
        try:
            return os.open(path.name, flags | os.O_NOFOLLOW, mode, dir_fd=parent_fd)
        except OSError as error:
            if error.errno not in (errno.ELOOP, errno.ENOTDIR) or not links_left:
                raise
            link = os.lstat(path.name, dir_fd=parent_fd)
            if not stat.S_ISLNK(link.st_mode):
                raise
        if not _has_trusted_owner(link) or _is_writable_by_others(os.fstat(parent_fd)):
            raise OSError(errno.ELOOP, f"another user controls the symbolic link {path}; use the real path")
        # Only the kernel can follow /dev/stdout to a pipe.
        if os.path.ismount("/proc") and link.st_dev == os.stat("/proc").st_dev:
            return os.open(path.name, flags, mode, dir_fd=parent_fd)
        return _open_at(parent_fd, Path(os.readlink(path.name, dir_fd=parent_fd)), flags, mode, links_left - 1)
    finally:
        os.close(parent_fd)


def _iter_traversed(path: Path) -> Iterator[Path]:
    """Yield an existing file, and every directory and symbolic link on the way to it (path_resolution(7))."""
    for step in (path, *path.parents):
        yield step
        if step.is_symlink():
            yield from _iter_traversed(step.parent.resolve() / step.readlink())


def _has_trusted_owner(info: os.stat_result) -> bool:
    root_uid = os.stat("/").st_uid  # not 0 in an unprivileged user namespace
    return info.st_uid in (0, root_uid, os.geteuid())


def _is_writable_by_others(info: os.stat_result, user: pwd.struct_passwd | None = None) -> bool:
    """True if anyone but root, the current user and `user` can change the file, or replace the directory's entries."""
    if not _has_trusted_owner(info) and not (user and user.pw_uid == info.st_uid):
        return True
    is_sticky_directory = stat.S_ISDIR(info.st_mode) and info.st_mode & stat.S_ISVTX
    if is_sticky_directory or stat.S_ISLNK(info.st_mode):
        return False
    is_group_writable = bool(info.st_mode & stat.S_IWGRP) and info.st_gid not in (0, os.getegid(), user and user.pw_gid)
    return bool(info.st_mode & stat.S_IWOTH) or is_group_writable
