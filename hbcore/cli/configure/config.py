"""`hbctl config history | show | diff | rollback`: the versions of the configuration's files.

Owns how they are shown. Must not know how they are kept (hbcore.host.storage.config_versions).
"""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from hbcore.api.errors import ControlError
from hbcore.cli import confirm, render
from hbcore.cli.configure import config_copy
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.config.load import CONFIG_FILES
from hbcore.host.storage.config_versions import (
    SHARED_FILES,
    VERSIONED_FILES,
    FileContents,
    StoredVersion,
    VersionStore,
    compute_shared_digest,
)
from hbcore.messages import format_message
from hbcore.messages.time_format import format_datetime


def history(args: argparse.Namespace) -> int:
    """Exit code. Raises ControlError no-version."""
    folder = Path(args.config).absolute()
    versions = VersionStore(folder)
    versions.complete_pending()
    if args.act == "copy":
        return config_copy.bring(args, Path(args.config), CONFIG_FILES)
    if args.act == "rollback":
        return confirm.change(args, versions, *_back(versions, numbered(folder, versions, args.version)))
    known = versions.list_versions()
    if args.act == "history":
        _list(args, known, versions)
        return 0
    version = numbered(folder, versions, args.version)
    before = next((one for one in known if one.number == args.version - 1), None) if args.act == "diff" else None
    texts = {
        name: (version.files[name] or b"").decode("utf-8", "replace") for name in VERSIONED_FILES if version.files[name]
    }
    if args.act == "show":
        put_json({"version": version.number, "files": texts}) if args.json else put_lines(_whole(texts))
        return 0
    changed = {name: _difference(name, before, version) for name in VERSIONED_FILES}
    changed = {name: lines for name, lines in changed.items() if lines}
    put_json({"version": version.number, "files": changed}) if args.json else put_lines(
        [line for lines in changed.values() for line in lines] or [format_message("show-nothing")]
    )
    return 0


def numbered(folder: Path, versions: VersionStore, number: int) -> StoredVersion:
    """Raises ControlError where there is none."""
    found = next((one for one in versions.list_versions() if one.number == number), None)
    if found is None:
        raise ControlError("no-version", number=number, path=folder)
    return found


def before_last(folder: Path, versions: VersionStore) -> tuple[FileContents, FileContents]:
    """The files as they are, and as they were before the last change by hbctl. Raises ControlError where there was
    none, or an edit by hand since.
    """
    newest = next(iter(versions.list_versions()), None)
    if newest is None or not newest.command:
        raise ControlError("undo-nothing", path=folder)
    if compute_shared_digest(newest.files) != compute_shared_digest(versions.read_files()):
        raise ControlError("undo-changed", version=newest.number)
    return _back(versions, numbered(folder, versions, newest.number - 1))


def _back(versions: VersionStore, to: StoredVersion) -> tuple[FileContents, FileContents]:
    """ha.cf stays: it is each node's own."""
    present = versions.read_files()
    return present, {**present, **{name: to.files[name] for name in SHARED_FILES}}


def _list(args: argparse.Namespace, known: list[StoredVersion], versions: VersionStore) -> None:
    if args.json:
        fields = ("number", "at", "by", "what", "reason")
        put_json([{name: getattr(one, name) for name in fields} for one in known])
        return
    rows = [
        (
            str(one.number),
            format_datetime(one.at),
            one.by or "-",
            one.command or format_message("version-found"),
            one.reason,
        )
        for one in known
    ]
    put_lines(render.table(rows, render.Paint(sys.stdout), ""))
    if not known or known[0].files != versions.read_files():
        put_lines([format_message("version-by-hand" if known else "version-none", path=args.config)])


def _whole(texts: dict[str, str]) -> list[str]:
    return [line for name, text in texts.items() for line in (f"==> {name} <==", *text.splitlines(), "")][:-1]


def _difference(name: str, before: StoredVersion | None, after: StoredVersion) -> list[str]:
    old = (before.files[name] if before else None) or b""
    return render.difference(old, after.files[name] or b"", f"{name} {after.number - 1}", f"{name} {after.number}")
