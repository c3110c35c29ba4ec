"""`hbctl system install|remove-gates|firewall`: integrate a node with systemd, monitoring and the firewall."""

from __future__ import annotations

import dataclasses
import os

from hbcore.api.requests.host import (
    InstallCompat,
    InstallMonitoring,
    InstallService,
    ListFirewallRules,
    RemoveGates,
    ShowServiceFiles,
)
from hbcore.cli.changes import run_change, run_query
from hbcore.cli.command import Invocation, command, config_option, confirmation_options, option
from hbcore.cli.output import EXIT_OK, print_json, print_lines
from hbcore.messages import format_message

_prefix_option = option("--prefix", metavar="DIR", default="/", help="help-prefix")
_remove_option = option("--remove", is_flag=True, help="help-remove")


@command
@option("--pacemaker", is_flag=True, help="help-service-pacemaker")
@option("--print", "print_only", is_flag=True, help="help-print")
@_prefix_option
@_remove_option
@confirmation_options
def install_service(invocation: Invocation, pacemaker: bool, print_only: bool, prefix: str, remove: bool) -> int:
    if not print_only:
        request = InstallService(pacemaker=pacemaker, prefix=os.path.abspath(prefix), remove=remove)
        next_step = "service-pacemaker-next" if pacemaker else "service-next"
        return _install(invocation, request, "" if remove else next_step)
    texts = {path: data.decode() for path, data in run_query(invocation, ShowServiceFiles(pacemaker=pacemaker)).items()}
    if invocation.json:
        print_json(texts)
    else:
        print_lines(line for path, text in texts.items() for line in (f"# {path}", *text.splitlines(), ""))
    return EXIT_OK


@command
@_prefix_option
@_remove_option
@confirmation_options
def install_compat(invocation: Invocation, prefix: str, remove: bool) -> int:
    return _install(invocation, InstallCompat(prefix=os.path.abspath(prefix), remove=remove))


@command
@_prefix_option
@_remove_option
@confirmation_options
def install_monitoring(invocation: Invocation, prefix: str, remove: bool) -> int:
    request = InstallMonitoring(prefix=os.path.abspath(prefix), remove=remove)
    return _install(invocation, request, "" if remove else "monitoring-next")


def _install(
    invocation: Invocation, request: InstallService | InstallCompat | InstallMonitoring, next_steps_code: str = ""
) -> int:
    if request.prefix != "/":  # like an offline configuration, a staging tree needs no access to the runtime directory
        invocation = dataclasses.replace(invocation, config=request.prefix)
    exit_code = run_change(dataclasses.replace(invocation, is_routine=True), request)  # it interrupts nothing
    if next_steps_code and exit_code == EXIT_OK and not invocation.json and not invocation.dry_run:
        print_lines(format_message(next_steps_code).splitlines())
    return exit_code


@command
@confirmation_options
def remove_gates(invocation: Invocation) -> int:
    return run_change(invocation, RemoveGates())


@command
@config_option
def firewall(invocation: Invocation) -> int:
    rules = run_query(invocation, ListFirewallRules())
    if invocation.json:
        print_json(rules)
    elif any(rules.values()):
        lines = [line for name in rules for line in ("", f"# {format_message(f'firewall-{name}')}", *rules[name])]
        print_lines(lines[1:])
    else:
        print_lines([f"# {format_message('firewall-nothing')}"])
    return EXIT_OK
