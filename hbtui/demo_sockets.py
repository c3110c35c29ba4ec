"""Give the demo's control sockets predictable paths, so that `hbctl --socket` can be used with them."""

from __future__ import annotations

import contextlib
import fcntl
import os
from collections.abc import Iterator, Mapping
from pathlib import Path

LINK_DIR = Path(f"/tmp/hbtui-demo-{os.geteuid()}")


@contextlib.contextmanager
def link_sockets(sockets: Mapping[str, str], directory: Path = LINK_DIR) -> Iterator[None]:
    """Keep a symbolic link NODE.sock to each node's socket in a private directory, replacing any stale links.

    Raises:
        OSError: Another demo is using the directory, or it is not a directory that only this user can access.
    """
    with contextlib.ExitStack() as stack:
        directory.mkdir(mode=0o700, exist_ok=True)
        # Anyone can create this name in /tmp, so check what was opened and use only the descriptor.
        dir_fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        stack.callback(os.close, dir_fd)
        status = os.fstat(dir_fd)
        if status.st_uid != os.geteuid() or status.st_mode & 0o077:
            raise PermissionError(directory)
        fcntl.flock(dir_fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        _remove_links(dir_fd)
        stack.callback(_remove_links, dir_fd)
        for node, path in sockets.items():
            os.symlink(path, f"{node}.sock", dir_fd=dir_fd)
        yield


def _remove_links(dir_fd: int) -> None:
    with os.scandir(dir_fd) as entries:
        for entry in entries:
            if entry.is_symlink():
                os.unlink(entry.name, dir_fd=dir_fd)
