"""Install and remove system files for `hbctl system install`.

Only files that hbctl created are overwritten or removed. Regular files are recognized by `MARKER`, and symbolic links
by their target. All paths are checked before anything is written.
"""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec import Struct

from hbcore.api.errors import ControlError
from hbcore.host.storage import atomic_file

MARKER = "made by hbctl install"  # appears in every installed regular file
MARKER_SEARCH_BYTES = 4096
# The locations used by Debian 12's heartbeat 1:3.0.6-13, and by older releases and their tutorials.
LEGACY_DIRS = ("/usr/share/heartbeat", "/usr/lib/heartbeat", "/usr/lib64/heartbeat")
SHARE_DIR = "/usr/local/share/hbtui"
REMOVABLE_DIRS = ("/usr/local/lib/hbtui", SHARE_DIR, *LEGACY_DIRS)  # if empty


class InstallFile(Struct, frozen=True):
    """A regular file or symbolic link to install.

    Attributes:
        path: The absolute path, to which the installation prefix is prepended.
        text: The content of a regular file.
        mode: The permissions of a regular file.
        link_target: If set, the entry is a symbolic link to this absolute path under the same prefix.
    """

    path: str
    text: str = ""
    mode: int = 0o644
    link_target: str = ""

    def resolve_path(self, prefix: Path) -> Path:
        return prefix / self.path.lstrip("/")


def list_outdated(entries: Sequence[InstallFile], prefix: Path) -> list[InstallFile]:
    """Return the entries that are missing under `prefix`, or differ from what is installed.

    Raises:
        ControlError: A file that hbctl did not create is in the way, or a file cannot be read.
    """
    with _report_errors(prefix):
        for entry in entries:
            path = entry.resolve_path(prefix)
            if os.path.lexists(path) and not _is_managed(entry, prefix):
                raise ControlError("install-conflict", path=path)
        return [entry for entry in entries if not _is_current(entry, prefix)]


def list_installed(entries: Sequence[InstallFile], prefix: Path) -> list[InstallFile]:
    """Return the entries that hbctl has installed. A package may have put other files at their paths since."""
    with _report_errors(prefix):
        return [entry for entry in reversed(entries) if _is_managed(entry, prefix)]


def install(entries: Sequence[InstallFile], prefix: Path) -> None:
    """Install the result of `list_outdated`. Raises ControlError if a file operation fails."""
    with _report_errors(prefix):
        for entry in entries:
            path = entry.resolve_path(prefix)
            path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
            if entry.link_target:
                path.symlink_to(_get_relative_target(entry, prefix))
            else:
                atomic_file.write_bytes(path, entry.text.encode(), entry.mode)


def remove(entries: Sequence[InstallFile], prefix: Path) -> None:
    """Remove the result of `list_installed`. Raises ControlError if a file operation fails."""
    with _report_errors(prefix):
        for entry in entries:
            entry.resolve_path(prefix).unlink()
    for directory in REMOVABLE_DIRS:
        with contextlib.suppress(OSError):  # not empty, or missing
            (prefix / directory.lstrip("/")).rmdir()


@contextlib.contextmanager
def _report_errors(prefix: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        code = "path-denied" if isinstance(error, PermissionError) else "install-failed"
        raise ControlError(code, path=error.filename or prefix, error=error.strerror or error) from None


def _is_current(entry: InstallFile, prefix: Path) -> bool:
    path = entry.resolve_path(prefix)
    if not _is_managed(entry, prefix):
        return False
    return path.is_symlink() or (
        path.read_bytes() == entry.text.encode() and stat.S_IMODE(path.stat().st_mode) == entry.mode
    )


def _is_managed(entry: InstallFile, prefix: Path) -> bool:
    """True if the file or link at the entry's path was created by hbctl."""
    path = entry.resolve_path(prefix)
    if path.is_symlink():
        return bool(entry.link_target) and os.readlink(path) == _get_relative_target(entry, prefix)
    if entry.link_target or not path.is_file():
        return False
    with path.open("rb") as file:
        return MARKER.encode() in file.read(MARKER_SEARCH_BYTES)


def _get_relative_target(entry: InstallFile, prefix: Path) -> str:
    """Return a link's target as a relative path, so that a tree built with --prefix can be moved."""
    return os.path.relpath(InstallFile(entry.link_target).resolve_path(prefix), entry.resolve_path(prefix).parent)
