"""`hbctl config import`: write a configuration that is translated from the nodes' keepalived.conf files."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from pathlib import Path

import click

from hbcore.admin import new_config
from hbcore.admin.check import preflight
from hbcore.admin.keepalived.importer import import_keepalived
from hbcore.admin.keepalived.plan import PlannedGroup
from hbcore.admin.keepalived.sources import fetch_files, parse_sources
from hbcore.cli.command import Invocation, argument, local_command, option
from hbcore.cli.output import print_json, print_lines
from hbcore.messages import format_message
from hbcore.model.config import Severity

MAX_VRRP_PRIORITY = 255


@local_command
@argument("software", metavar="keepalived", type=click.Choice(["keepalived"]), help="help-import-format")
@argument("sources", metavar="NODE=FILE...", nargs=-1, required=True, help="help-import-sources")
@option("--output", metavar="DIR", required=True, help="help-import-output")
@option("--peer", metavar="NODE", help="help-import-peer")
@option("--peer-priority", metavar="N", type=click.IntRange(1, MAX_VRRP_PRIORITY), help="help-import-peer-priority")
def import_config(
    invocation: Invocation,
    software: str,
    sources: Sequence[str],
    output: str,
    peer: str | None,
    peer_priority: int | None,
) -> int:
    """Translate and write the configuration, and print what was not translated.

    Returns:
        0, or 1 if the input is invalid or cannot be translated. Nothing is written then.

    Raises:
        ControlError: The arguments are invalid, or a file exists or cannot be written.
    """
    paths, twin = parse_sources(sources, peer, peer_priority)
    directory = Path(output).absolute()
    new_config.refuse_existing(directory)
    result = import_keepalived(fetch_files(paths, invocation.open_channel), twin)
    written = [str(directory / name) for name in result.texts]
    groups = result.plan.groups if result.plan else ()
    if result.plan is None:
        # A warning may explain an error, as an include that matches nothing does. The errors come last.
        shown = [
            p for severity in (Severity.WARNING, Severity.ERROR) for p in result.problems if p.severity is severity
        ]
        steps = []
        lines = [*preflight.format_problems(shown), format_message("import-failed")]
    else:
        with new_config.create_files(directory, result.texts):
            steps = [format_message("import-next", dir=shlex.quote(str(directory)))]
        lines = [
            *preflight.format_problems(result.problems),
            *map(_describe_group, groups),
            *(format_message("init-wrote", path=path) for path in written),
            *steps,
        ]
    if invocation.json:
        print_json(
            {
                "changed": result.plan is not None,
                "files": written,
                "nodes": [*paths, *([twin.node] if twin else [])],
                "groups": [_summarize_group(group) for group in groups],
                "problems": preflight.problems_to_json(result.problems),
                "next": steps,
            }
        )
    else:
        print_lines(lines)
    return 0 if result.plan else 1


def _summarize_group(group: PlannedGroup) -> dict[str, object]:
    return {
        "name": group.title,
        "prefer": group.prefer,
        "addresses": [f"{address.ip}/{address.prefix}" for address in group.addresses],
        "checks": [planned.check.name for planned in group.checks if planned.enabled],
        "disabled_checks": [planned.check.name for planned in group.checks if not planned.enabled],
        "hooks": len(group.hooks),
        "virtual_services": len(group.services),
    }


def _describe_group(group: PlannedGroup) -> str:
    checks = ", ".join(planned.check.name for planned in group.checks if planned.enabled)
    return format_message(
        "import-group",
        group=group.title,
        node=group.prefer[0],
        addresses=len(group.addresses),
        checks=checks or "-",
        hooks=len(group.hooks),
        services=len(group.services),
    )
