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


def change(args: argparse.Namespace) -> int:
    """Exit code. Raises ControlError for servers that are not there, and for a file that cannot be edited."""
    folder = Path(args.config).absolute()
    versions = VersionStore(folder)
    versions.complete_pending()
    return confirm.change(args, versions, *changed(args, folder, versions))


def line(words: Sequence[str]) -> str:
    """The command line with these words behind `hbctl`, for people and histories."""
    return shlex.join(["hbctl", *words])


def parsed(words: Sequence[str]) -> argparse.Namespace:
    """`words`: those behind `hbctl`. Raises ControlError where they mean no change."""
    args = remote_argv.parsed(words)
    if args.command != "lvs" or args.act not in parser.LVS_EDITS:
        raise ControlError("draft-words", why=" ".join(words[:2]))
    return args


def changed(args: argparse.Namespace, folder: Path, versions: VersionStore) -> tuple[FileContents, FileContents]:
    """The files before and after. Raises ControlError."""
    before = versions.read_files()
    data = before[LDIRECTORD_CF]
    if data is None:
        raise ControlError("lvs-no-file", path=folder / LDIRECTORD_CF)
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
    except ldirectord_edit.LvsEditError as why:
        raise ControlError(why.code, path=folder / LDIRECTORD_CF, **why.message_args) from None
    return before, {**before, LDIRECTORD_CF: new.encode("utf-8", "surrogateescape")}
