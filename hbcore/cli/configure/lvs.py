"""`hbctl lvs drain | restore | add | remove`: the real servers in ldirectord.cf, on all nodes.

Owns the way from typed words to the text that results. Must not know how a text is changed
(hbcore.config.edit.ldirectord_edit), nor how files are replaced (hbcore.admin.change.changeset).
"""

from __future__ import annotations

import argparse
import shlex
from collections.abc import Sequence
from pathlib import Path

from hbcore.api.errors import ControlError
from hbcore.cli import confirm, parser, remote_argv
from hbcore.config.edit import ldirectord_edit
from hbcore.host.storage.config_versions import LDIRECTORD_CF, FileContents, VersionStore


def run_lvs_edit(args: argparse.Namespace) -> int:
    """Exit code. Raises ControlError for servers that are not there, and for a file that cannot be edited."""
    config_dir = Path(args.config).absolute()
    versions = VersionStore(config_dir)
    versions.complete_pending()
    return confirm.review_and_apply(args, versions, *prepare_change(args, config_dir, versions))


def format_command(argv: Sequence[str]) -> str:
    """The command line with these words behind `hbctl`, for people and histories."""
    return shlex.join(["hbctl", *argv])


def parse_command(argv: Sequence[str]) -> argparse.Namespace:
    """`words`: those behind `hbctl`. Raises ControlError where they mean no change."""
    args = remote_argv.parse_args(argv)
    if args.command != "lvs" or args.act not in parser.LVS_EDITS:
        raise ControlError("draft-words", why=" ".join(argv[:2]))
    return args


def prepare_change(
    args: argparse.Namespace, config_dir: Path, versions: VersionStore
) -> tuple[FileContents, FileContents]:
    """The files before and after. Raises ControlError."""
    before = versions.read_files()
    data = before[LDIRECTORD_CF]
    if data is None:
        raise ControlError("lvs-no-file", path=config_dir / LDIRECTORD_CF)
    old = data.decode("utf-8", "surrogateescape")
    try:
        match args.act:
            case "drain":
                new = ldirectord_edit.drain_server(old, args.server, args.service)
            case "restore":
                new = ldirectord_edit.restore_server(old, args.server, args.service)
            case "remove":
                new = ldirectord_edit.remove_server(old, args.server, args.service)
            case _:
                new = ldirectord_edit.add_server(old, args.server, args.service, args.forward, args.weight)
    except ldirectord_edit.LvsEditError as error:
        raise ControlError(error.code, path=config_dir / LDIRECTORD_CF, **error.message_args) from None
    return before, {**before, LDIRECTORD_CF: new.encode("utf-8", "surrogateescape")}
