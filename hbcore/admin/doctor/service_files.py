"""Compute keyed digests of the configuration files of known services. No content leaves this module.

Some of the directories belong to the service's user, as PostgreSQL's does on Debian. That user must not make root read
another file, so a link that another user controls is not followed. A group's file system is not accessed either: only
one node has it, and it may hang.
"""

from __future__ import annotations

import errno
import hashlib
import hmac
import itertools
import os
import re
import stat
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from pathlib import Path

from hbcore.api.errors import ControlError
from hbcore.api.requests.service_files import DigestServiceFiles, FileState, ServiceFile
from hbcore.api.sanitize import sanitize_text
from hbcore.service_profiles import find_profile
from hbcore.trusted_paths import MAX_LINKS, open_path

TIMEOUT_S = 15.0
MAX_FILES = 2000  # below one path of a profile; a proxy may have a certificate for each of its sites
MAX_FILE_BYTES = 16 << 20
MAX_DEPTH = 6  # also ends a loop of links to directories
_HIDDEN = re.compile(r"\..*", re.DOTALL)
# What editors and package managers leave behind, and hidden files.
_LEFTOVER = re.compile(r"\..*|#.*#|.*(~|\.(bak|old|orig|save|dpkg-\w+|ucf-\w+|rpm(new|save|orig)))", re.DOTALL)


def digest_files(request: DigestServiceFiles, root: Path = Path("/")) -> list[ServiceFile]:
    """Return the files of the requested services. `root` is the directory that contains /etc.

    Raises:
        ControlError: A file system did not respond in time.
    """
    result: Future[list[ServiceFile]] = Future()

    def run() -> None:
        try:
            result.set_result([file for name in request.services for file in _Reader(request, name, root).read_all()])
        except Exception as error:
            result.set_exception(error)

    threading.Thread(target=run, daemon=True).start()  # unlike a pool's thread, it does not delay the exit if it hangs
    try:
        return result.result(TIMEOUT_S)
    except TimeoutError:
        raise ControlError("service-files-timeout", seconds=f"{TIMEOUT_S:g}") from None


class _Reader:
    """Reads the files of one service."""

    def __init__(self, request: DigestServiceFiles, service: str, root: Path) -> None:
        self._key = request.key
        self._service = service
        self._root = root
        mount_points = (root / name.lstrip("/") for name in request.group_dirs)
        self._group_dirs = {Path(os.path.realpath(path.parent), path.name) for path in mount_points}
        self._entries_left = 0

    def read_all(self) -> Iterator[ServiceFile]:
        profile = find_profile(self._service)
        for name in profile.config_files if profile else ():
            path = self._root / name.lstrip("/")
            self._entries_left = MAX_FILES
            files = list(self._read(path, MAX_DEPTH))
            # A part of a directory would look like missing files.
            yield from files if self._entries_left >= 0 else [self._describe(path, "unreadable")]

    def _read(self, path: Path, depth_left: int) -> Iterator[ServiceFile]:
        """Yield a regular file, or the files below a directory. Anything else counts as absent."""
        try:
            if (place := self._find_on_group_disk(path)) is not None:
                yield self._describe(path, "on-group-disk", os.fsencode(os.path.relpath(place, self._root)))
                return
            fd = open_path(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY)  # a FIFO must not block
            try:
                mode = os.fstat(fd).st_mode
                names = _list_names(fd, path) if stat.S_ISDIR(mode) else []
                content = _read_content(fd) if stat.S_ISREG(mode) else None
            finally:
                os.close(fd)
        except OSError as error:
            if error.errno not in (errno.ENOENT, errno.ENOTDIR, errno.ENXIO):  # open(2): the last is a socket
                yield self._describe(path, "untrusted-link" if error.errno == errno.ELOOP else "unreadable")
            return
        if content is not None:
            yield self._describe(path, "read", content)
        elif names and not depth_left:
            yield self._describe(path, "unreadable")
        else:
            self._entries_left -= len(names)
            for name in names if self._entries_left >= 0 else ():
                yield from self._read(path / name, depth_left - 1)

    def _find_on_group_disk(self, path: Path) -> Path | None:
        """Return the place on a group's file system to which a path leads, or None. Nothing there is accessed.

        This reads the links of all users, because `open_path` still decides what is opened.
        """
        current, rest, links_left = Path("/"), list(path.parts[1:]), MAX_LINKS
        while rest and links_left:
            current = Path(os.path.normpath(current / rest.pop(0)))
            if current in self._group_dirs:
                return current.joinpath(*rest)
            if os.path.islink(current):
                rest[:0] = (current.parent / current.readlink()).parts[1:]
                current, links_left = Path("/"), links_left - 1
        return None

    def _describe(self, path: Path, state: FileState, content: bytes | None = None) -> ServiceFile:
        name = os.fsencode(Path("/", path.relative_to(self._root)))
        digest = ""
        if content is not None:  # with the name, so that a reply does not show which of its files are equal
            digest = hmac.new(self._key, b"\0".join((state.encode(), name, content)), hashlib.sha256).hexdigest()
        text = sanitize_text(name.decode("utf-8", "backslashreplace"))
        return ServiceFile(service=self._service, path=text, state=state, digest=digest)


def _list_names(fd: int, path: Path) -> list[str]:
    # Debian's nginx includes `sites-enabled/*`, and so loads leftovers too.
    ignored = _HIDDEN if path.match("nginx/sites-enabled") else _LEFTOVER
    with os.scandir(fd) as entries:
        names = (entry.name for entry in entries if not ignored.fullmatch(entry.name))
        return sorted(itertools.islice(names, MAX_FILES + 1))


def _read_content(fd: int) -> bytes:
    with open(fd, "rb", closefd=False) as file:
        content = file.read(MAX_FILE_BYTES + 1)
    if len(content) > MAX_FILE_BYTES:
        raise OSError(errno.EFBIG, os.strerror(errno.EFBIG))
    return content
