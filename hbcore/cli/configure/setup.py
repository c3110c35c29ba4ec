"""`hbctl cluster setup`: turn hosts that have hbtui installed into a running cluster."""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial
from typing import Any

import click

from hbcore.cli.command import Invocation, action_options, argument, command, option
from hbcore.messages import format_message
from hbcore.model.timing import PROFILES


@command
@argument("servers", metavar="[USER@]NODE...", nargs=-1, required=True, help="help-setup-nodes")
@option("--address", metavar="IP[/MASK[/DEVICE]]", default="", help="help-setup-address")
@option("--service", "services", metavar="SERVICE", multiple=True, help="help-setup-service")
@option("--name", metavar="NAME", default="", help="help-setup-name")
@option("--witness", "witnesses", metavar="[USER@]NODE", multiple=True, help="help-setup-witness")
@option("--interface", "interfaces", metavar="DEVICE", multiple=True, help="help-setup-interface")
@option("--ping", metavar="IP", default="", help="help-init-ping")
@option("--profile", type=click.Choice(list(PROFILES)), help="help-setup-profile")
@option("--test-failover", is_flag=True, help="help-setup-test-failover")
@option("--overwrite", is_flag=True, help="help-setup-overwrite")
@action_options
def setup(invocation: Invocation, profile: str | None, **settings: Any) -> int:
    from hbcore.admin.provision.setup import SetupOptions, plan_setup
    from hbcore.cli.configure.provision import open_host, report_progress, run_plan

    options = SetupOptions(profile=profile or "", **settings)
    if invocation.socket:
        raise click.UsageError(format_message("setup-no-socket"))
    if options.test_failover and not invocation.wait:
        raise click.UsageError(format_message("setup-test-needs-wait"))
    with ExitStack() as channels:
        plan = plan_setup(options, partial(open_host, invocation), channels, partial(report_progress, invocation))
        announced = (format_message("setup-then-test"),) if options.test_failover else ()
        return run_plan(invocation, plan, announced=announced)
