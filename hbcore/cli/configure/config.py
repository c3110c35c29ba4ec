"""`hbctl config history | show | diff | rollback`: inspect and restore versions of the configuration.

`hbcore.host.storage.config_versions` stores the versions. `hbctl config copy` is delegated to `config_copy`.
"""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from hbcore.admin.diff import format_config_diff
from hbcore.api.errors import ControlError
from hbcore.cli import confirm, render
from hbcore.cli.configure import config_copy
from hbcore.cli.output import print_json, print_lines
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
from hbcore.redact import mask_config_line


def run_config(args: argparse.Namespace) -> int:
    """Run a subcommand of `hbctl config` and return the exit code.

    Raises:
        ControlError: The version does not exist, or a rollback fails.
    """
    config_dir = Path(args.config).absolute()
    versions = VersionStore(config_dir)
    versions.complete_pending()
    if args.act == "copy":
        return config_copy.copy_config(args, Path(args.config), CONFIG_FILES)
    if args.act == "rollback":
        return confirm.review_and_apply(
            args, versions, *_prepare_rollback(versions, get_version(config_dir, versions, args.version))
        )
    history = versions.list_versions()
    if args.act == "history":
        _print_history(args, history, versions)
        return 0
    version = get_version(config_dir, versions, args.version)
    previous = (
        next((stored for stored in history if stored.number == args.version - 1), None) if args.act == "diff" else None
    )
    texts = {name: _mask_file(data) for name in VERSIONED_FILES if (data := version.files[name])}
    if args.act == "show":
        print_json({"version": version.number, "files": texts}) if args.json else print_lines(_format_files(texts))
        return 0
    diffs = {name: _diff_file(name, previous, version) for name in VERSIONED_FILES}
    diffs = {name: lines for name, lines in diffs.items() if lines}
    print_json({"version": version.number, "files": diffs}) if args.json else print_lines(
        [line for lines in diffs.values() for line in lines] or [format_message("show-nothing")]
    )
    return 0


def get_version(config_dir: Path, versions: VersionStore, number: int) -> StoredVersion:
    """Return the stored version with this number. Raise ControlError if there is none."""
    match = next((version for version in versions.list_versions() if version.number == number), None)
    if match is None:
        raise ControlError("no-version", number=number, path=config_dir)
    return match


def prepare_undo(config_dir: Path, versions: VersionStore) -> tuple[FileContents, FileContents]:
    """Return the current file contents, and the contents that undo the last change made with hbctl.

    Raises:
        ControlError: There is no such change, or the configuration has since been edited by hand.
    """
    newest = next(iter(versions.list_versions()), None)
    if newest is None or not newest.command:
        raise ControlError("undo-nothing", path=config_dir)
    if compute_shared_digest(newest.files) != compute_shared_digest(versions.read_files()):
        raise ControlError("undo-changed", version=newest.number)
    return _prepare_rollback(versions, get_version(config_dir, versions, newest.number - 1))


def _prepare_rollback(versions: VersionStore, target: StoredVersion) -> tuple[FileContents, FileContents]:
    """Return the file contents before and after a rollback. ha.cf is node-specific, so it is kept."""
    current = versions.read_files()
    return current, {**current, **{name: target.files[name] for name in SHARED_FILES}}


def _print_history(args: argparse.Namespace, history: list[StoredVersion], versions: VersionStore) -> None:
    if args.json:
        print_json(
            [{"number": v.number, "at": v.at, "by": v.by, "command": v.command, "reason": v.reason} for v in history]
        )
        return
    rows = [
        (
            str(version.number),
            format_datetime(version.at),
            version.by or "-",
            version.command or format_message("version-external"),
            version.reason,
        )
        for version in history
    ]
    print_lines(render.format_table(rows, render.Colorizer(sys.stdout), ""))
    if not history or history[0].files != versions.read_files():
        print_lines([format_message("version-edited-manually" if history else "version-none", path=args.config)])


def _mask_file(data: bytes) -> str:
    return "\n".join(map(mask_config_line, data.decode("utf-8", "replace").split("\n")))


def _format_files(texts: dict[str, str]) -> list[str]:
    return [line for name, text in texts.items() for line in (f"==> {name} <==", *text.splitlines(), "")][:-1]


def _diff_file(name: str, before: StoredVersion | None, after: StoredVersion) -> list[str]:
    old = (before.files[name] if before else None) or b""
    return format_config_diff(old, after.files[name] or b"", f"{name} {after.number - 1}", f"{name} {after.number}")
