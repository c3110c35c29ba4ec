"""`hbctl install-compat` and `install-service`: files outside of our own tree.

Owns putting them there and taking them away again. Invariant: nothing is overwritten or removed that we did not make,
and all is looked at before anything is written. Must not know what the files say.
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
from hbcore.cli.operate.status import print_json, print_lines
from hbcore.host.storage import atomic_file
from hbcore.messages import format_message

MARKER = "made by hbctl install"  # stands in every file we put somewhere
MARKER_SEARCH_BYTES = 4096
COMPAT_ENTRY_POINT = "/usr/local/lib/hbtui/compat"
# Where Debian 12's heartbeat 1:3.0.6-13 has them, and where older releases and their tutorials have them.
LEGACY_DIRS = ("/usr/share/heartbeat", "/usr/lib/heartbeat", "/usr/lib64/heartbeat")
LEGACY_COMMANDS = (
    *(f"{directory}/{name}" for directory in LEGACY_DIRS for name in ("hb_standby", "hb_takeover", "ha_propagate")),
    "/usr/lib/heartbeat/send_arp",
    "/usr/lib64/heartbeat/send_arp",
    "/usr/bin/cl_status",
    "/usr/bin/hb_gui",
)
SHARE_DIR = "/usr/local/share/hbtui"
REMOVABLE_DIRS = ("/usr/local/lib/hbtui", SHARE_DIR, *LEGACY_DIRS)  # removed where empty
UNIT_PATH = "/etc/systemd/system/hbcored.service"  # install-service makes it
LEGACY_UNIT_PATH = "/etc/systemd/system/heartbeat.service"
PACKAGE_PREFIX = "/usr/lib/hbtui"  # where a package has us, with its own unit
PACKAGED_UNIT_PATH = "/usr/lib/systemd/system/hbcored.service"


class InstallFile(Struct, frozen=True):
    """`path`: as an absolute one below any prefix. Either `text` with its `mode`, or a link `to` another piece."""

    path: str
    text: str = ""
    mode: int = 0o644
    link_target: str = ""

    def resolve_path(self, prefix: Path) -> Path:
        return prefix / self.path.lstrip("/")


def is_packaged() -> bool:
    return sys.prefix == PACKAGE_PREFIX


def run_install_compat(args: argparse.Namespace) -> int:
    """The old commands, all links to one small program that knows which Python has us; and the service's old name."""
    script = f"#!{sys.executable} -P\n# hbtui: the old names of heartbeat, {MARKER}-compat\n{_COMPAT_SCRIPT}"
    unit = InstallFile(LEGACY_UNIT_PATH, link_target=PACKAGED_UNIT_PATH if is_packaged() else UNIT_PATH)
    entries = [
        InstallFile(COMPAT_ENTRY_POINT, script, 0o755),
        *(InstallFile(name, link_target=COMPAT_ENTRY_POINT) for name in LEGACY_COMMANDS),
        unit,
    ]
    return install_or_remove(args, entries)


_COMPAT_SCRIPT = "import sys\n\nfrom hbcore.cli.compat.main import main\n\nsys.exit(main())\n"


def install_or_remove(args: argparse.Namespace, entries: Sequence[InstallFile]) -> int:
    """Install or (`args.remove`) remove them below `args.prefix`, and say which. Raises ControlError."""
    prefix = Path(args.prefix)
    try:
        paths = _remove(entries, prefix) if args.remove else _install(entries, prefix)
    except OSError as error:
        raise ControlError("install-failed", path=error.filename or prefix, error=error.strerror or error) from None
    if args.json:
        print_json({"removed" if args.remove else "installed": [str(path) for path in paths]})
    else:
        code = "install-removed" if args.remove else "install-made"
        print_lines([format_message(code, path=path) for path in paths] or [format_message("install-nothing")])
    return 0


def _install(entries: Sequence[InstallFile], prefix: Path) -> list[Path]:
    for entry in entries:
        path = entry.resolve_path(prefix)
        if os.path.lexists(path) and not _is_managed(entry, prefix):
            raise ControlError("install-not-ours", path=path)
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
    """What is not ours any more stays, without a word: a package may have put its own there since."""
    removed = []
    for entry in reversed(entries):
        path = entry.resolve_path(prefix)
        if os.path.lexists(path) and _is_managed(entry, prefix):
            path.unlink()
            removed.append(path)
    for directory in REMOVABLE_DIRS:
        with contextlib.suppress(OSError):  # not empty, or not there
            (prefix / directory.lstrip("/")).rmdir()
    return removed


def _is_managed(entry: InstallFile, prefix: Path) -> bool:
    path = entry.resolve_path(prefix)
    if path.is_symlink():
        return bool(entry.link_target) and os.readlink(path) == _get_relative_target(entry, prefix)
    if entry.link_target or not path.is_file():
        return False
    with path.open("rb") as file:
        return MARKER.encode() in file.read(MARKER_SEARCH_BYTES)


def _get_relative_target(entry: InstallFile, prefix: Path) -> str:
    """Relative, so that a tree that is packed elsewhere (`--prefix`) holds together."""
    return os.path.relpath(InstallFile(entry.link_target).resolve_path(prefix), entry.resolve_path(prefix).parent)
