"""A change of the configuration's files at the command line: shown, agreed to, made.

Owns what is said, and the question. Invariant: on a terminal nothing is written before a yes (or --yes); off a terminal
the words of the line are the consent. Must not know what the change is, nor how it is made
(hbcore.admin.change.changeset).
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Mapping
from pathlib import Path

from hbcore.admin.change import changeset
from hbcore.admin.change.changeset import Changeset
from hbcore.api.schema import ValidateConfigResult
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.host.storage.config_versions import FileContents, VersionStore
from hbcore.messages import format_message


def change(args: argparse.Namespace, versions: VersionStore, before: FileContents, after: FileContents) -> int:
    """Show a configuration change, ask for confirmation, apply it and return the exit code.

    Raises ControlError if a file has changed meanwhile, a node refuses the change, or it does not take effect.
    """
    folder = Path(args.config).absolute()
    made = changeset.prepare(folder, versions, before, after, local_only=args.only_here)
    if not args.json:
        show(made, folder)
    number = 0
    if made.changed_files and not made.has_errors and not args.dry_run and agreed(args):
        number = made.write(args.line, args.reason)
        made.reload()
        made.verify()
    if args.json:
        found = {node: there.found for node, there in made.validations.items()}
        put_json({"files": made.diff_files(), "found": found, "version": number or None})
    elif made.has_errors:
        sys.stderr.write(format_message("review-refused") + "\n")
    elif not made.changed_files:
        put_lines([format_message("show-nothing")])
    elif number:
        put_lines([format_message("review-written", version=number, names=", ".join(made.changed_files))])
        if made.rollout is None:
            put_lines([format_message("review-next")])
        else:
            put_lines(
                [format_message("review-loaded", nodes=", ".join((*made.rollout.peers, made.rollout.local_node)))]
            )
            put_lines(
                [format_message("review-down", node=node) for node in made.down_nodes if node in made.validations]
            )  # since then
    elif not args.dry_run:
        sys.stderr.write(format_message("act-nothing-done") + "\n")
    return 0 if (args.dry_run or number or not made.changed_files) and not made.has_errors else 1


def show(made: Changeset, folder: Path) -> None:
    """What would change, and what follows from it."""
    for name, lines in made.diff_files().items():
        put_lines([f"{folder / name}", *lines])
    put_lines(_problems(made.validations))
    if made.rollout is not None:
        put_lines([format_message("review-down", node=node) for node in made.down_nodes])
        put_lines([format_message("review-stops", group=group) for group in made.removed_groups])
        put_lines([format_message("review-later", group=group) for group in made.deferred_groups])


def _problems(found: Mapping[str, ValidateConfigResult]) -> list[str]:
    """The problems; what all nodes report stands there once, without the name of a node."""
    lines: dict[str, list[str]] = {}
    for node, there in found.items():
        for one in there.found:
            lines.setdefault(f"{one.place}: {format_message(f'severity-{one.severity}')}: {one.text}", []).append(node)
    return [line if len(nodes) == len(found) else f"{', '.join(nodes)}: {line}" for line, nodes in lines.items()]


def agreed(args: argparse.Namespace) -> bool:
    return consents(args, format_message("review-ask", path=Path(args.config).absolute()))


def consents(args: argparse.Namespace, question: str) -> bool:
    """A yes on a terminal; elsewhere, and with --yes, the words of the line."""
    if args.yes or args.json or not (sys.stdin.isatty() and sys.stderr.isatty()):
        return True
    sys.stderr.write(question + " ")
    sys.stderr.flush()
    return sys.stdin.readline().strip().lower() in ("y", "yes")
