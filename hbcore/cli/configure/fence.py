"""`hbctl fence list | add | remove | test`."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import click

from hbcore.api.errors import ControlError
from hbcore.api.requests.fence import (
    AddFenceDevice,
    CheckFenceDevices,
    CheckNewFenceDevice,
    FencingInfo,
    ListFenceDevices,
    RemoveFenceDevice,
)
from hbcore.cli import render
from hbcore.cli.changes import run_change, run_query
from hbcore.cli.command import Invocation, argument, command, config_option, edit_options, option
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, print_json, print_lines, print_notice
from hbcore.cli.passwords import parse_params, read_secret_file
from hbcore.messages import format_message


@command
@config_option
def list_devices(invocation: Invocation) -> int:
    fencing = run_query(invocation, ListFenceDevices())
    if invocation.json:
        print_json(fencing)
        return EXIT_OK
    rows = [format_message("fence-columns").split("|"), *_build_rows(fencing)]
    print_lines([*render.format_table(rows, render.Colorizer(sys.stdout), indent=""), ""])
    for finding in fencing.findings:
        location = f"{finding.location}: " if finding.severity == "error" else ""
        print_lines([f"{location}{format_message(f'severity-{finding.severity}')}: {finding.text}"])
    return EXIT_OK


def _build_rows(fencing: FencingInfo) -> Iterator[list[str]]:
    for node, method in fencing.methods.items():
        label = format_message(f"fence-label-{method}")
        for device in (device for device in fencing.devices if device.node == node):
            params = shlex.join(f"{name}={value}" for name, value in device.params.items())
            yield [node, label, str(device.level), device.agent, params]
        if method != "device":
            yield [node, label, "-", "-", "-"]


@command
@argument("node", help="help-fence-target")
@argument("agent", help="help-fence-agent")
@argument("params", metavar="[NAME=VALUE]...", nargs=-1, help="help-fence-params")
@option("--password-file", type=click.Path(path_type=Path), metavar="FILE", help="help-fence-password-file")
@option("--replace", is_flag=True, help="help-fence-replace")
@option("--fallback", is_flag=True, help="help-fence-fallback")
@option("--together", is_flag=True, help="help-fence-together")
@edit_options
def add(
    invocation: Invocation, node: str, agent: str, params: Sequence[str], password_file: Path | None, **position: bool
) -> int:
    values = _read_params(node, agent, params, password_file)
    return run_change(invocation, AddFenceDevice(node=node, agent=agent, params=values, **position))


def _read_params(node: str, agent: str, params: Sequence[str], password_file: Path | None) -> dict[str, bytes]:
    if not agent or "=" in node + agent:  # it may be a password, so it must not be sent or shown
        raise click.UsageError(format_message("usage-fence-agent"), click.get_current_context())
    if password_file and any(word.startswith("password=") for word in params):
        raise ControlError("options-conflict", options="password=, --password-file")
    return parse_params(params) | ({"password": read_secret_file(password_file)} if password_file else {})


@command
@argument("node", help="help-fence-target")
@argument("selectors", metavar="[AGENT] [NAME=VALUE]...", nargs=-1, help="help-fence-selectors")
@edit_options
def remove(invocation: Invocation, node: str, selectors: Sequence[str]) -> int:
    agent = selectors[0] if selectors and "=" not in selectors[0] else ""
    params = parse_params(selectors[1:] if agent else selectors)
    return run_change(invocation, RemoveFenceDevice(node=node, agent=agent, params=params))


@command
@argument("node", required=False, default="", help="help-fence-test-node")
@argument("agent", required=False, default="", help="help-fence-test-agent")
@argument("params", metavar="[NAME=VALUE]...", nargs=-1, help="help-fence-params")
@option("--password-file", type=click.Path(path_type=Path), metavar="FILE", help="help-fence-password-file")
@config_option
def check_devices(
    invocation: Invocation, node: str, agent: str, params: Sequence[str], password_file: Path | None
) -> int:
    request: CheckFenceDevices | CheckNewFenceDevice = CheckFenceDevices(node=node)
    if agent or password_file:
        request = CheckNewFenceDevice(node=node, agent=agent, params=_read_params(node, agent, params, password_file))
    if not invocation.json:
        print_notice(format_message("fence-checking-all"))
    checks = run_query(invocation, request)
    if invocation.json:
        print_json(checks)
    else:
        rows = [format_message("fence-check-columns").split("|")]
        for check in checks:
            device = check.device
            result = format_message("check-result-failed" if check.error else "check-result-ok")
            power = format_message(f"fence-power-{check.power}")
            rows.append([device.node, str(device.level), device.agent, check.checked_from, power, result])
        table = render.format_table(rows, render.Colorizer(sys.stdout), indent="")
        print_lines(render.add_notes(table, [None, *(check.error.text if check.error else None for check in checks)]))
    return EXIT_FAILURE if any(check.error for check in checks) else EXIT_OK
