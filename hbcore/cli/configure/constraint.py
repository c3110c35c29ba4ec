"""`hbctl constraint list | add | remove`."""

from __future__ import annotations

import sys
from typing import get_args

import click

from hbcore.api.requests.constraint import AddConstraint, ConstraintKind, ListConstraints, RemoveConstraint
from hbcore.cli import render
from hbcore.cli.changes import run_change, run_query
from hbcore.cli.command import Invocation, argument, combine_decorators, command, config_option, edit_options
from hbcore.cli.output import EXIT_OK, print_json, print_lines
from hbcore.messages import format_message

_constraint_arguments = combine_decorators(
    argument("group", help="help-group-full-name"),
    argument("kind", type=click.Choice(get_args(ConstraintKind)), help="help-constraint-kind"),
    argument("other", help="help-constraint-other"),
)


@command
@config_option
def list_constraints(invocation: Invocation) -> int:
    constraints = run_query(invocation, ListConstraints())
    if invocation.json:
        print_json(constraints)
    elif constraints:
        has_ids = any(item.id for item in constraints)
        header = format_message("constraint-columns").split("|")[: 4 if has_ids else 3]
        rows = [header, *([item.group, item.kind, item.other, item.id] for item in constraints)]
        print_lines(render.format_table(rows, render.Colorizer(sys.stdout), indent=""))
    else:
        print_lines([format_message("constraint-none")])
    return EXIT_OK


@command
@_constraint_arguments
@edit_options
def add(invocation: Invocation, group: str, kind: ConstraintKind, other: str) -> int:
    return run_change(invocation, AddConstraint(group=group, kind=kind, other=other))


@command
@_constraint_arguments
@edit_options
def remove(invocation: Invocation, group: str, kind: ConstraintKind, other: str) -> int:
    return run_change(invocation, RemoveConstraint(group=group, kind=kind, other=other))
