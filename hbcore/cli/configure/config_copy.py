"""`hbctl config copy` and ha_propagate: copy this node's configuration to other nodes over SSH.

An invalid configuration is never copied. No file is replaced until the differences have been shown and confirmed, at
the prompt or with --yes. Keys are never printed. The receiving side is `hbcore.admin.change.receive`.
"""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path

from msgspec.structs import replace

from hbcore.admin.change import shared_secrets
from hbcore.admin.change.receive import (
    AUTHKEYS_FILE,
    FileComparison,
    FileOffer,
    InstallFilesReply,
    InstallFilesRequest,
    OfferedFile,
    OfferReply,
)
from hbcore.admin.change.staging import is_private_file
from hbcore.admin.check.preflight import format_problems, get_local_node_name, has_errors, run_preflight
from hbcore.admin.diff import format_config_diff
from hbcore.admin.remote_hbctl import RemoteHbctl
from hbcore.api.client.public import ConnectionTarget, ControlError, parse_host
from hbcore.api.sanitize import sanitize_text
from hbcore.config.load import CONFIG_FILES, REQUIRED_FILES
from hbcore.messages import format_message
from hbcore.model.config import is_shared_secret

DEFAULT_FILES = ("ha.cf", AUTHKEYS_FILE)  # heartbeat's ha_propagate did not copy haresources either
EXIT_OK, EXIT_FAILURE = 0, 1


def main(argv: Sequence[str] | None = None) -> int:
    """Run ha_propagate and return its exit code."""
    args = _parse_args(sys.argv[1:] if argv is None else argv)
    return copy_config(args, args.config, CONFIG_FILES if args.all else DEFAULT_FILES)


def copy_config(args: argparse.Namespace, config_dir: Path, names: Sequence[str]) -> int:
    """Copy the files in `names` to `args.nodes`, by default to all peers, and return the exit code."""
    node = get_local_node_name()
    checked = run_preflight(config_dir, node if os.environ.get("HBCORE_NODE") else None)
    if has_errors(checked.problems) or checked.config is None:
        _print_lines(format_problems(checked.problems, f"{config_dir}/"))
        return _report_error(format_message("propagate-local-invalid"))
    try:
        targets = [parse_host(name) for name in args.nodes or [n for n in checked.config.nodes if n != node]]
    except ControlError as error:
        return _report_error(error.text)
    if not targets:
        return _report_error(format_message("propagate-no-peers", node=node))
    paths = [config_dir / name for name in names]
    files = [
        OfferedFile(path.name, path.read_bytes()) for path in paths if path.name in REQUIRED_FILES or path.exists()
    ]

    import asyncio

    replaced: set[str] = set()
    ok = True
    for target in targets:
        try:
            result = asyncio.run(propagate(target, add_secrets(config_dir, files, target), args))
        except ControlError as error:
            result = InstallFilesReply(error=error.text)
        replaced |= set(result.replaced)
        if result.error:
            ok = False
            _report_error(result.error)
    if AUTHKEYS_FILE in replaced:
        print(format_message("propagate-keys-next"))
    if replaced - {AUTHKEYS_FILE}:
        print(format_message("propagate-files-next"))
    return EXIT_OK if ok else EXIT_FAILURE


def add_secrets(config_dir: Path, files: Sequence[OfferedFile], target: ConnectionTarget) -> list[OfferedFile]:
    """Return `files` followed by the shared secrets that they refer to and that the target node needs."""
    secrets = shared_secrets.collect(config_dir, {file.name: file.data for file in files}, target.host.lower())
    return [*files, *(OfferedFile(name, data) for name, data in secrets.items())]


async def propagate(
    target: ConnectionTarget, files: Sequence[OfferedFile], args: argparse.Namespace, *, start: bool = False
) -> InstallFilesReply:
    """Offer files to one node, show the differences, and install the files there after confirmation.

    Args:
        target: The node's SSH target.
        files: The files to offer.
        args: The parsed command line; `args.yes` skips the confirmation.
        start: Also start hbcored on the node.

    Returns:
        The node's reply. Its `error` is a message if the node did not get all the files, and otherwise "".

    Raises:
        ControlError: The connection failed, or the node's reply was invalid.
    """
    from hbcore.api.client.ssh import build_remote_command, create_ssh_transport
    from hbcore.cli.prompts import get_host_key_prompt

    host_key_prompt = get_host_key_prompt()
    transport = create_ssh_transport(target, build_remote_command("receive"), host_key_prompt)
    try:
        session = RemoteHbctl(transport, str(target), "propagate-invalid-reply")
        await session.open()
        comparison = await session.call(FileOffer(list(files)), OfferReply)
        if comparison.error:
            return InstallFilesReply(error=f"{target}: {sanitize_text(comparison.error, 500)}")
        changed = print_differences(str(target), files, comparison)
        if comparison.refused:
            print(format_message("propagate-rejected", node=target))
            _print_lines(sanitize_text(line, 500) for line in comparison.problems)
            return InstallFilesReply(error=format_message("propagate-not-replaced", node=target))
        if not changed:
            print(format_message("propagate-nothing", node=target))
            # Send the request anyway: the node also corrects the permissions of authkeys.
        elif not args.yes and host_key_prompt is None:
            return InstallFilesReply(error=format_message("propagate-no-terminal", node=target))
        elif not args.yes and not _confirm_replace(target, changed, comparison):
            return InstallFilesReply(error=format_message("propagate-not-replaced", node=target))
        result = await session.call(InstallFilesRequest(True, start=start), InstallFilesReply)
        names, remote_dir = ", ".join(result.replaced), sanitize_text(comparison.dir, 300)
        if result.replaced:
            print(format_message("propagate-done", node=target, names=names, dir=remote_dir))
        if result.backups:
            print(format_message("propagate-backups", node=target, names=", ".join(result.backups)))
        return replace(result, error=f"{target}: {sanitize_text(result.error, 500)}" if result.error else "")
    finally:
        transport.close()
        await transport.wait_closed()


def print_differences(node: str, files: Sequence[OfferedFile], comparison: OfferReply) -> list[str]:
    """Print how the node's files differ from `files`, and return the names of those that differ.

    The contents of authkeys and of secret files are not shown.
    """
    remote_files = {entry.name: entry for entry in comparison.files}
    changed = []
    for file in files:
        if is_shared_secret(file.name) and file.name not in remote_files:
            continue  # the node does not need it
        remote_file = remote_files.get(file.name, FileComparison(file.name, "absent"))
        if remote_file.state == "same":
            print(format_message("propagate-same", node=node, name=file.name))
            continue
        changed.append(file.name)
        if remote_file.state == "absent":
            print(format_message("propagate-absent", node=node, name=file.name))
        elif is_private_file(file.name):
            print(format_message("propagate-differs", node=node, name=file.name))
        else:
            _print_lines(format_config_diff(remote_file.current or b"", file.data, f"{node}:{file.name}", file.name))
    return changed


def _confirm_replace(target: ConnectionTarget, names: Sequence[str], comparison: OfferReply) -> bool:
    remote_dir = sanitize_text(comparison.dir, 300)
    sys.stdout.flush()
    sys.stderr.write(format_message("propagate-ask", node=target, names=", ".join(names), dir=remote_dir) + " ")
    sys.stderr.flush()
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def _print_lines(lines: Iterable[str]) -> None:
    for line in lines:
        print(line)


def _report_error(message: str) -> int:
    sys.stdout.flush()
    sys.stderr.write(f"{Path(sys.argv[0]).name}: {message}\n")
    return EXIT_FAILURE


def _parse_args(argv: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="ha_propagate",
        description=format_message("propagate-about"),
        epilog=format_message("propagate-epilog"),
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    parser.add_argument("--all", action="store_true", help=format_message("propagate-all"))
    parser.add_argument("--yes", "-y", action="store_true", help=format_message("propagate-yes"))
    default = Path(os.environ.get("HBCORE_CONFIG") or "/etc/ha.d")
    parser.add_argument("--config", metavar="DIR", type=Path, default=default, help=format_message("propagate-config"))
    parser.add_argument("nodes", metavar="NODE", nargs="*", help=format_message("propagate-nodes"))
    return parser.parse_args(list(argv))


if __name__ == "__main__":
    sys.exit(main())
