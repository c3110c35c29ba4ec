"""`hbctl alert list | add | remove | test`."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Sequence
from pathlib import Path

import click

from hbcore.api.requests.alert import (
    NAME_PATTERN,
    AddAlertRecipient,
    AlertRecipient,
    ListAlertRecipients,
    RemoveAlertRecipient,
    SendTestAlert,
)
from hbcore.cli import render
from hbcore.cli.changes import run_change, run_query
from hbcore.cli.command import Invocation, argument, command, config_option, edit_options, option
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, print_json, print_lines
from hbcore.cli.passwords import read_password, read_secret_file
from hbcore.messages import format_message


def _print_recipients(invocation: Invocation, recipients: list[AlertRecipient], *, is_test: bool) -> None:
    if invocation.json:
        print_json(recipients)
    elif not recipients:
        print_lines([format_message("alert-none")])
    else:
        rows = [format_message("alert-columns").split("|")[: 4 if is_test else 2]]
        for item in recipients:
            result = format_message("check-result-failed" if item.error else "alert-result-sent")
            rows.append([item.name, item.target or "-", *([item.node, result] if is_test else [])])
        table = render.format_table(rows, render.Colorizer(sys.stdout), indent="")
        print_lines(render.add_notes(table, [None, *(item.error for item in recipients)]))


@command
@config_option
def list_targets(invocation: Invocation) -> int:
    _print_recipients(invocation, run_query(invocation, ListAlertRecipients()), is_test=False)
    return EXIT_OK


@command
@argument("words", metavar="NAME", nargs=-1, required=True, help="help-alert-new-name")
@option("--url-file", type=click.Path(path_type=Path), metavar="FILE", help="help-alert-url-file")
@option("--replace", is_flag=True, help="help-alert-replace")
@edit_options
def add(invocation: Invocation, words: Sequence[str], url_file: Path | None, replace: bool) -> int:
    if len(words) > 1 or re.fullmatch(NAME_PATTERN, words[0]) is None:  # Click's own error would repeat a URL
        raise click.UsageError(format_message("usage-alert-name"), click.get_current_context())
    url = read_secret_file(url_file) if url_file else os.fsencode(read_password(format_message("ask-alert-url")))
    return run_change(invocation, AddAlertRecipient(name=words[0], url=url, replace=replace))


@command
@argument("name", help="help-alert-name")
@edit_options
def remove(invocation: Invocation, name: str) -> int:
    if "://" in name:
        raise click.UsageError(format_message("usage-alert-name"), click.get_current_context())
    return run_change(invocation, RemoveAlertRecipient(name=name))


@command
@argument("name", required=False, default="", help="help-alert-test-name")
@option("--all-nodes", is_flag=True, help="help-alert-all-nodes")
@config_option
def send_test(invocation: Invocation, name: str, all_nodes: bool) -> int:
    results = run_query(invocation, SendTestAlert(name=name, all_nodes=all_nodes))
    _print_recipients(invocation, results, is_test=True)
    return EXIT_FAILURE if any(result.error for result in results) else EXIT_OK
