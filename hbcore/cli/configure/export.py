"""`hbctl config export pacemaker`: write the files of a Pacemaker cluster that is equivalent to a configuration."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from pathlib import Path

import click

from hbcore.admin import new_config
from hbcore.admin.check import preflight
from hbcore.admin.export.convert import export_pacemaker
from hbcore.admin.export.corosync import parse_addresses
from hbcore.admin.export.source import load_source
from hbcore.cli.command import Invocation, argument, config_option, local_command, option
from hbcore.cli.output import print_json, print_lines
from hbcore.messages import format_message
from hbcore.model.config import Severity
from hbcore.pacemaker.options import fetch_cluster_properties
from hbcore.paths import get_config_dir


@local_command
@argument("software", metavar="pacemaker", type=click.Choice(["pacemaker"]), help="help-export-format")
@option("--output", metavar="DIR", required=True, help="help-export-output")
@option("--address", "addresses", metavar="NODE=IP[,IP]", multiple=True, help="help-export-address")
@option("--trust-witness", is_flag=True, help="help-trust-witness")
@config_option
def export_config(
    invocation: Invocation, software: str, output: str, addresses: Sequence[str], trust_witness: bool
) -> int:
    """Write the files, and print what was not translated.

    Returns:
        0, or 1 if the export is refused. Nothing is written then.

    Raises:
        ControlError: The configuration or an address is invalid, or a file exists or cannot be written.
    """
    source = load_source(Path(invocation.config) if invocation.config else get_config_dir())
    known_properties = asyncio.run(fetch_cluster_properties())
    result = export_pacemaker(
        source, parse_addresses(addresses), known_properties=known_properties, trusts_witnesses=trust_witness
    )
    directory = Path(output).absolute()
    written = [str(directory / name) for name in result.files]
    if result.is_refused:
        errors = [problem for problem in result.problems if problem.severity is Severity.ERROR]
        steps = []
        lines = [*preflight.format_problems(errors), format_message("export-refused")]
    else:
        texts = {name: file.text for name, file in result.files.items()}
        with new_config.create_files(directory, texts, {name: file.mode for name, file in result.files.items()}):
            steps = [format_message("export-next")]
        wrote = [format_message("init-wrote", path=path) for path in written]
        lines = [*preflight.format_problems(result.problems), *wrote, *steps]
    if invocation.json:
        print_json(
            {
                "changed": not result.is_refused,
                "files": written,
                "groups": result.group_ids,
                "problems": preflight.problems_to_json(result.problems),
                "next": steps,
            }
        )
    else:
        print_lines(lines)
    return 1 if result.is_refused else 0
