"""`hbctl lvs drain | restore | add | remove`: edit the real servers in ldirectord.cf on all nodes.

`hbcore.config.edit.ldirectord_edit` changes the text, and `hbcore.admin.change.changeset` applies the result.
"""

from __future__ import annotations

import argparse
import shlex
from collections.abc import Sequence
from pathlib import Path

from hbcore.api.errors import ControlError
from hbcore.api.requests.load_balancer import DrainServer
from hbcore.cli import confirm, parser, remote_argv
from hbcore.cli.changes import run_change
from hbcore.cli.command import Invocation, argument, command, edit_options, option
from hbcore.config.edit import ldirectord_edit
from hbcore.host.storage.config_versions import LDIRECTORD_CF, FileContents, VersionStore


@command
@argument("server", help="help-lvs-server")
@option("--service", metavar="ADDRESS:PORT", default="", help="help-lvs-service")
@edit_options
def drain(invocation: Invocation, server: str, service: str) -> int:
    return run_change(invocation, DrainServer(server=server, service=service))


def run_lvs_edit(args: argparse.Namespace) -> int:
    """Preview and apply an edit of ldirectord.cf, and return the exit code.

    Raises:
        ControlError: The server is unknown, the file cannot be edited, or the change cannot be applied.
    """
    config_dir = Path(args.config).absolute()
    versions = VersionStore(config_dir)
    versions.complete_pending()
    return confirm.review_and_apply(args, versions, *prepare_change(args, config_dir, versions))


def format_command(argv: Sequence[str]) -> str:
    """Return `hbctl` followed by `argv`, quoted for display and history."""
    return shlex.join(["hbctl", *argv])


def parse_command(argv: Sequence[str]) -> argparse.Namespace:
    """Parse the arguments that follow `hbctl`.

    Raises:
        ControlError: They are invalid, or are not an `lvs` edit.
    """
    args = remote_argv.parse_args(argv)
    if args.command != "lvs" or args.act not in parser.LVS_EDITS:
        raise ControlError("draft-invalid", reason=" ".join(argv[:2]))
    return args


def prepare_change(
    args: argparse.Namespace, config_dir: Path, versions: VersionStore
) -> tuple[FileContents, FileContents]:
    """Return the file contents before and after the edit in `args`, without writing anything.

    Raises:
        ControlError: ldirectord.cf is missing, or the edit is not possible.
    """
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
