"""ha_propagate: this node's configuration on the other nodes, over SSH, after showing what would change there.

Owns the way from the files here to an answer from each node. Invariant: files that are wrong here go nowhere; nothing
is replaced anywhere before its difference was shown and agreed to (a yes, or --yes); of keys nothing is ever printed.
Must not know SSH, nor how a node replaces files (hbcore/admin/change/receive.py).
"""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path

from msgspec.structs import replace

from hbcore.admin.change.receive import (
    AUTHKEYS_FILE,
    FileComparison,
    FileOffer,
    InstallFilesReply,
    InstallFilesRequest,
    OfferedFile,
    OfferReply,
)
from hbcore.admin.check.preflight import format_problems, get_local_node_name, has_errors, run_preflight
from hbcore.admin.remote_hbctl import RemoteHbctl
from hbcore.api.client.public import ConnectionTarget, ControlError, parse_host
from hbcore.api.sanitize import sanitize_text
from hbcore.cli.render import difference
from hbcore.config.load import CONFIG_FILES, REQUIRED_FILES
from hbcore.messages import format_message

ALWAYS = ("ha.cf", AUTHKEYS_FILE)  # as heartbeat's did; haresources stayed out
DONE, FAILED = 0, 1


def main(argv: Sequence[str] | None = None) -> int:
    args = _parse(sys.argv[1:] if argv is None else argv)
    return bring(args, args.config, CONFIG_FILES if args.all else ALWAYS)


def bring(args: argparse.Namespace, config: Path, names: Sequence[str]) -> int:
    """`names`: of the files. Exit code."""
    node = get_local_node_name()
    found = run_preflight(config, node if os.environ.get("HBCORE_NODE") else None)
    if has_errors(found.problems) or found.config is None:
        _tell(format_problems(found.problems, f"{config}/"))
        return _complain(format_message("propagate-wrong-here"))
    try:
        targets = [parse_host(name) for name in args.nodes or [n for n in found.config.nodes if n != node]]
    except ControlError as error:
        return _complain(error.text)
    if not targets:
        return _complain(format_message("propagate-nobody", node=node))
    paths = [config / name for name in names]
    files = [
        OfferedFile(path.name, path.read_bytes()) for path in paths if path.name in REQUIRED_FILES or path.exists()
    ]

    import asyncio

    replaced: set[str] = set()
    good = True
    for target in targets:
        try:
            taken = asyncio.run(propagate(target, files, args))
        except ControlError as error:
            taken = InstallFilesReply(error=error.text)
        replaced |= set(taken.replaced)
        if taken.error:
            good = False
            _complain(taken.error)
    if AUTHKEYS_FILE in replaced:
        print(format_message("propagate-keys-next"))
    if replaced - {AUTHKEYS_FILE}:
        print(format_message("propagate-files-next"))
    return DONE if good else FAILED


async def propagate(
    target: ConnectionTarget, files: Sequence[OfferedFile], args: argparse.Namespace, *, start: bool = False
) -> InstallFilesReply:  # fmt: skip
    """One node: offer, show, ask, replace, and where it is wished start hbcored. `error` of the result: a sentence,
    where it has not got them all.
    """
    from hbcore.api.client.ssh import build_remote_command, create_ssh_transport
    from hbcore.cli.prompts import asker

    ask = asker()
    wire = create_ssh_transport(target, build_remote_command("receive"), ask)
    try:
        link = RemoteHbctl(wire, str(target), "propagate-unlike")
        await link.open()
        seen = await link.call(FileOffer(list(files)), OfferReply)
        if seen.error:
            return InstallFilesReply(error=f"{target}: {sanitize_text(seen.error, 500)}")
        changed = show(str(target), files, seen)
        if seen.refused:
            print(format_message("propagate-wrong", node=target))
            _tell(sanitize_text(line, 500) for line in seen.wrong)
            return InstallFilesReply(error=format_message("propagate-kept", node=target))
        if not changed:
            print(format_message("propagate-nothing", node=target))
            # authkeys may still be open to others there: the node closes it
        elif not args.yes and ask is None:
            return InstallFilesReply(error=format_message("propagate-no-terminal", node=target))
        elif not args.yes and not _agreed(target, changed, seen):
            return InstallFilesReply(error=format_message("propagate-kept", node=target))
        taken = await link.call(InstallFilesRequest(True, start=start), InstallFilesReply)
        names, where = ", ".join(taken.replaced), sanitize_text(seen.dir, 300)
        if taken.replaced:
            print(format_message("propagate-done", node=target, names=names, dir=where))
        if taken.kept:
            print(format_message("propagate-copies", node=target, names=", ".join(taken.kept)))
        return replace(taken, error=f"{target}: {sanitize_text(taken.error, 500)}" if taken.error else "")
    finally:
        wire.close()
        await wire.wait_closed()


def show(node: str, files: Sequence[OfferedFile], seen: OfferReply) -> list[str]:
    """Print how what is there differs; the names that do."""
    looked = {one.name: one for one in seen.files}
    changed = []
    for file in files:
        there = looked.get(file.name, FileComparison(file.name, "absent"))
        if there.state == "same":
            print(format_message("propagate-same", node=node, name=file.name))
            continue
        changed.append(file.name)
        if there.state == "absent":
            print(format_message("propagate-absent", node=node, name=file.name))
        elif file.name == AUTHKEYS_FILE:
            print(format_message("propagate-differs", node=node, name=file.name))
        else:
            _tell(difference(there.now or b"", file.data, f"{node}:{file.name}", file.name))
    return changed


def _agreed(target: ConnectionTarget, names: Sequence[str], seen: OfferReply) -> bool:
    where = sanitize_text(seen.dir, 300)
    sys.stdout.flush()
    sys.stderr.write(format_message("propagate-ask", node=target, names=", ".join(names), dir=where) + " ")
    sys.stderr.flush()
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def _tell(lines: Iterable[str]) -> None:
    for line in lines:
        print(line)


def _complain(sentence: str) -> int:
    sys.stdout.flush()
    sys.stderr.write(f"{Path(sys.argv[0]).name}: {sentence}\n")
    return FAILED


def _parse(argv: Sequence[str]) -> argparse.Namespace:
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
