"""`hbctl constraint list | add | remove`."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable
from typing import Any, get_args

import click

from hbcore.api.requests.constraint import (
    SCORE_PATTERN,
    AddConstraint,
    ConstraintKind,
    ConstraintRole,
    ListConstraints,
    RemoveConstraint,
)
from hbcore.cli import render
from hbcore.cli.changes import run_change, run_query
from hbcore.cli.command import F, Invocation, argument, combine_decorators, command, config_option, edit_options, option
from hbcore.cli.output import EXIT_OK, print_json, print_lines
from hbcore.messages import format_message

_ROLE = click.Choice(get_args(ConstraintRole))


def _constraint_arguments(*, required: bool) -> Callable[[F], F]:
    return combine_decorators(
        argument("group", required=required, help="help-group-full-name"),
        argument("kind", required=required, type=click.Choice(get_args(ConstraintKind)), help="help-constraint-kind"),
        argument("other", required=required, help="help-constraint-other"),
    )


def _parse_score(ctx: click.Context, param: click.Parameter, value: str | None) -> str | None:
    if value is not None and re.fullmatch(SCORE_PATTERN, value.upper()) is None:
        raise click.BadParameter(format_message("constraint-score-form"))
    return value and value.upper()


@command
@config_option
def list_constraints(invocation: Invocation) -> int:
    constraints = run_query(invocation, ListConstraints())
    if invocation.json:
        print_json(constraints)
    elif constraints:
        has_ids = any(item.id for item in constraints)
        header = format_message("constraint-columns").split("|")[: 5 if has_ids else 3]
        rows = [header, *([item.sides[0], item.kind, item.sides[1], item.score, item.id] for item in constraints)]
        print_lines(render.format_table(rows, render.Colorizer(sys.stdout), indent=""))
    else:
        print_lines([format_message("constraint-none")])
    return EXIT_OK


@command
@_constraint_arguments(required=True)
@option("--role", type=_ROLE, pacemaker_only=True, help="help-constraint-role")
@option("--other-role", type=_ROLE, pacemaker_only=True, help="help-constraint-other-role")
@option("--score", metavar="SCORE", callback=_parse_score, pacemaker_only=True, help="help-constraint-score")
@edit_options
def add(invocation: Invocation, **fields: Any) -> int:
    return run_change(invocation, AddConstraint(**fields))


@command
@_constraint_arguments(required=False)
@option("--id", "constraint_id", metavar="ID", default="", pacemaker_only=True, help="help-constraint-id")
@edit_options
def remove(
    invocation: Invocation, group: str | None, kind: ConstraintKind | None, other: str | None, constraint_id: str
) -> int:
    if (group is not None) if constraint_id else (other is None):
        raise click.UsageError(format_message("usage-constraint-remove"), click.get_current_context())
    return run_change(invocation, RemoveConstraint(group=group or "", kind=kind, other=other or "", id=constraint_id))
