"""Preview a configuration change, ask for confirmation and apply it.

On a terminal, nothing is written until the user confirms, unless --yes or --json is given. Without a terminal, the
command itself counts as confirmation. `hbcore.admin.change.changeset` validates and applies the change.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Mapping
from pathlib import Path

from hbcore.admin.change import changeset
from hbcore.admin.change.changeset import Changeset
from hbcore.api.schema import ValidateConfigResult
from hbcore.cli import render
from hbcore.cli.output import print_json, print_lines
from hbcore.host.storage.config_versions import FileContents, VersionStore
from hbcore.messages import format_message


def review_and_apply(
    args: argparse.Namespace, versions: VersionStore, before: FileContents, after: FileContents
) -> int:
    """Show a configuration change, ask for confirmation, apply it and return the exit code.

    Args:
        args: The parsed command line, with the common options of editing commands.
        versions: The version history of the configuration directory.
        before: The file contents on which the change is based.
        after: The new file contents.

    Raises:
        ControlError: A file has changed in the meantime, a node refuses the change, or it does not take effect.
    """
    config_dir = Path(args.config).absolute()
    draft = changeset.prepare(config_dir, versions, before, after, local_only=args.local).add_forecast()
    if not args.json:
        print_preview(draft, config_dir)
    version = 0
    if draft.changed_files and not draft.has_errors and not args.dry_run and confirm_write(args):
        version = draft.write(args.line, args.reason)
        draft.reload()
        draft.verify(lambda text: None if args.json else print(text, file=sys.stderr, flush=True))
    if args.json:
        problems = {node: result.findings for node, result in draft.validations.items()}
        print_json(
            {"effects": draft.effects, "files": draft.diff_files(), "findings": problems, "version": version or None}
        )
    elif draft.has_errors:
        sys.stderr.write(format_message("review-refused") + "\n")
    elif not draft.changed_files:
        print_lines([format_message("show-nothing")])
    elif version:
        print_lines([format_message("review-written", version=version, names=", ".join(draft.changed_files))])
        if draft.rollout is None:
            print_lines([format_message("review-next")])
        else:
            print_lines(
                [format_message("review-loaded", nodes=", ".join((*draft.rollout.peers, draft.rollout.local_node)))]
            )
            # The preview listed the nodes that were already down; these went down after validating the change.
            print_lines(
                [format_message("review-down", node=node) for node in draft.down_nodes if node in draft.validations]
            )
    elif not args.dry_run:
        sys.stderr.write(format_message("action-no-changes") + "\n")
    return 0 if (args.dry_run or version or not draft.changed_files) and not draft.has_errors else 1


def print_preview(draft: Changeset, config_dir: Path) -> None:
    """Print a change's stops, moves and starts, its diff, the validation problems and its other consequences."""
    if draft.rollout is not None:
        names = {name: group.display_name for name, group in draft.rollout.groups.items()}
        print_lines(render.format_effects(draft.effects, render.Colorizer(sys.stdout), names))
    for name, lines in draft.diff_files().items():
        print_lines([f"{config_dir / name}", *lines])
    print_lines(_format_problems(draft.validations))
    if draft.rollout is not None:
        print_lines([format_message("review-down", node=node) for node in draft.down_nodes])
        print_lines(
            [format_message("review-stops", group=draft.rollout.display_name(group)) for group in draft.removed_groups]
        )
        print_lines(
            [
                format_message("review-deferred", group=draft.rollout.display_name(group))
                for group in draft.deferred_groups
            ]
        )


def _format_problems(results: Mapping[str, ValidateConfigResult]) -> list[str]:
    """Return a line for each distinct problem, prefixed with node names unless all nodes report it."""
    nodes_by_line: dict[str, list[str]] = {}
    for node, result in results.items():
        for problem in result.findings:
            nodes_by_line.setdefault(
                f"{problem.location}: {format_message(f'severity-{problem.severity}')}: {problem.text}", []
            ).append(node)
    return [
        line if len(nodes) == len(results) else f"{', '.join(nodes)}: {line}" for line, nodes in nodes_by_line.items()
    ]


def confirm_write(args: argparse.Namespace) -> bool:
    """Ask whether to write to the configuration directory, and return the answer."""
    return prompt_yes_no(args, format_message("review-ask", path=Path(args.config).absolute()))


def prompt_yes_no(args: argparse.Namespace, question: str) -> bool:
    """Ask a yes/no question and return True for yes.

    With --yes or --json, or without a terminal, return True without asking.
    """
    if args.yes or args.json or not (sys.stdin.isatty() and sys.stderr.isatty()):
        return True
    sys.stderr.write(question + " ")
    sys.stderr.flush()
    return sys.stdin.readline().strip().lower() in ("y", "yes")
