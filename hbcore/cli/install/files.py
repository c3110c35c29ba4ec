"""Install and remove system files for the `hbctl install-*` commands, and implement `install-compat`.

Only files that hbctl created are overwritten or removed. Regular files are recognized by `MARKER`, and symbolic links
by their target. All paths are checked before anything is written.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import sys
from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct

from hbcore.api.errors import ControlError
from hbcore.cli.output import print_json, print_lines
from hbcore.host.storage import atomic_file
from hbcore.messages import format_message

MARKER = "made by hbctl install"  # appears in every installed regular file
MARKER_SEARCH_BYTES = 4096
COMPAT_ENTRY_POINT = "/usr/local/lib/hbtui/compat"
# The locations used by Debian 12's heartbeat 1:3.0.6-13, and by older releases and their tutorials.
LEGACY_DIRS = ("/usr/share/heartbeat", "/usr/lib/heartbeat", "/usr/lib64/heartbeat")
LEGACY_COMMANDS = (
    *(f"{directory}/{name}" for directory in LEGACY_DIRS for name in ("hb_standby", "hb_takeover", "ha_propagate")),
    "/usr/lib/heartbeat/send_arp",
    "/usr/lib64/heartbeat/send_arp",
    "/usr/bin/cl_status",
    "/usr/bin/hb_gui",
)
SHARE_DIR = "/usr/local/share/hbtui"
REMOVABLE_DIRS = ("/usr/local/lib/hbtui", SHARE_DIR, *LEGACY_DIRS)  # if empty
UNIT_PATH = "/etc/systemd/system/hbcored.service"  # created by install-service
LEGACY_UNIT_PATH = "/etc/systemd/system/heartbeat.service"
PACKAGE_PREFIX = "/usr/lib/hbtui"  # `sys.prefix` of the distribution package, which ships its own unit
PACKAGED_UNIT_PATH = "/usr/lib/systemd/system/hbcored.service"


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


def is_packaged() -> bool:
    """True if this program was installed from the distribution package."""
    return sys.prefix == PACKAGE_PREFIX


def run_install_compat(args: argparse.Namespace) -> int:
    """Install or remove heartbeat's command names and the heartbeat.service alias.

    All commands are links to one small script that runs with the current Python interpreter.
    """
    script = f"#!{sys.executable} -P\n# hbtui: heartbeat-compatible commands, {MARKER}-compat\n{_COMPAT_SCRIPT}"
    unit = InstallFile(LEGACY_UNIT_PATH, link_target=PACKAGED_UNIT_PATH if is_packaged() else UNIT_PATH)
    entries = [
        InstallFile(COMPAT_ENTRY_POINT, script, 0o755),
        *(InstallFile(name, link_target=COMPAT_ENTRY_POINT) for name in LEGACY_COMMANDS),
        unit,
    ]
    return install_or_remove(args, entries)


_COMPAT_SCRIPT = "import sys\n\nfrom hbcore.cli.compat.main import main\n\nsys.exit(main())\n"


def install_or_remove(args: argparse.Namespace, entries: Sequence[InstallFile]) -> int:
    """Install `entries` under `args.prefix`, or remove them if `args.remove`. Print the paths and return 0.

    Raises:
        ControlError: A file that hbctl did not create is in the way, or a file operation failed.
    """
    prefix = Path(args.prefix)
    try:
        paths = _remove(entries, prefix) if args.remove else _install(entries, prefix)
    except OSError as error:
        raise ControlError("install-failed", path=error.filename or prefix, error=error.strerror or error) from None
    if args.json:
        print_json({"removed" if args.remove else "installed": [str(path) for path in paths]})
    else:
        code = "install-removed" if args.remove else "install-created"
        print_lines([format_message(code, path=path) for path in paths] or [format_message("install-nothing")])
    return 0


def _install(entries: Sequence[InstallFile], prefix: Path) -> list[Path]:
    for entry in entries:
        path = entry.resolve_path(prefix)
        if os.path.lexists(path) and not _is_managed(entry, prefix):
            raise ControlError("install-conflict", path=path)
    installed = []
    for entry in entries:
        path = entry.resolve_path(prefix)
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        if entry.link_target:
            path.unlink(missing_ok=True)
            path.symlink_to(_get_relative_target(entry, prefix))
        else:
            atomic_file.write_bytes(path, entry.text.encode(), entry.mode)
        installed.append(path)
    return installed


def _remove(entries: Sequence[InstallFile], prefix: Path) -> list[Path]:
    """Remove the entries that hbctl created, and return their paths.

    Other files at those paths are skipped silently, because a package may have installed them in the meantime.
    """
    removed = []
    for entry in reversed(entries):
        path = entry.resolve_path(prefix)
        if os.path.lexists(path) and _is_managed(entry, prefix):
            path.unlink()
            removed.append(path)
    for directory in REMOVABLE_DIRS:
        with contextlib.suppress(OSError):  # not empty, or missing
            (prefix / directory.lstrip("/")).rmdir()
    return removed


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
