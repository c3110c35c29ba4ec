"""`hbctl risk list | accept | revoke`."""

from __future__ import annotations

import sys
from collections.abc import Sequence

import click

from hbcore.api.analysis.risks import list_risks
from hbcore.api.requests.risk import AcceptRisks, RevokeRiskAcceptance
from hbcore.cli import status_text
from hbcore.cli.changes import run_change
from hbcore.cli.command import Invocation, argument, command, edit_options
from hbcore.cli.operate.status import query_status
from hbcore.cli.output import EXIT_OK, print_json, print_lines
from hbcore.cli.render import Colorizer
from hbcore.messages import format_message


@command
def list_all(invocation: Invocation) -> int:
    risks = list_risks(query_status(invocation))
    print_json(risks) if invocation.json else print_lines(status_text.format_risks(risks, Colorizer(sys.stdout)))
    return EXIT_OK


@command
@argument("risks", metavar="RISK", nargs=-1, required=True, help="help-risk-name")
@edit_options
def accept(invocation: Invocation, risks: Sequence[str]) -> int:
    if not invocation.reason.strip():
        raise click.UsageError(format_message("risk-reason-required"), click.get_current_context())
    return run_change(invocation, AcceptRisks(risks=list(risks), reason=invocation.reason))


@command
@argument("risks", metavar="RISK", nargs=-1, required=True, help="help-risk-name")
@edit_options
def revoke(invocation: Invocation, risks: Sequence[str]) -> int:
    return run_change(invocation, RevokeRiskAcceptance(risks=list(risks)))
