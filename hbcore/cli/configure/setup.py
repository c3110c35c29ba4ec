"""`hbctl cluster setup`: turn hosts that have hbtui installed into a running cluster."""

from __future__ import annotations

from contextlib import ExitStack, nullcontext
from functools import cache, partial
from typing import Any

import click
from msgspec.structs import replace

from hbcore.cli.command import Invocation, action_options, argument, command, option
from hbcore.cli.output import ask, print_notice
from hbcore.messages import format_message
from hbcore.model.timing import PROFILES


@command
@argument("servers", metavar="[USER@]NODE...", nargs=-1, required=True, help="help-setup-nodes")
@option("--cluster-name", metavar="NAME", default="", help="help-setup-cluster-name")
@option("--address", metavar="IP[/MASK[/DEVICE]]", default="", help="help-setup-address")
@option("--service", "services", metavar="SERVICE", multiple=True, help="help-setup-service")
@option("--name", metavar="NAME", default="", help="help-setup-name")
@option("--exclusive", type=click.Choice(("true", "false")), help="help-setup-exclusive")
@option("--witness", "witnesses", metavar="[USER@]NODE", multiple=True, help="help-setup-witness")
@option("--interface", "interfaces", metavar="DEVICE", multiple=True, help="help-setup-interface")
@option("--ping", metavar="IP", default="", help="help-init-ping")
@option("--profile", type=click.Choice(list(PROFILES)), help="help-setup-profile")
@option("--test-failover", is_flag=True, help="help-setup-test-failover")
@option("--overwrite", is_flag=True, help="help-setup-overwrite")
@action_options
def setup(invocation: Invocation, profile: str | None, exclusive: str | None, **settings: Any) -> int:
    from hbcore.admin.channel import AdminChannel
    from hbcore.admin.provision.setup import SetupOptions, plan_setup
    from hbcore.cli.changes import ask_exclusive
    from hbcore.cli.configure.provision import open_host, report_progress, run_plan

    options = given = SetupOptions(profile=profile or "", exclusive=exclusive or "", **settings)
    if invocation.socket:
        raise click.UsageError(format_message("setup-no-socket"))
    if options.test_failover and not invocation.wait:
        raise click.UsageError(format_message("setup-test-needs-wait"))
    with ExitStack() as channels:

        @cache  # an answer needs a second plan, but no second login
        def connect(host: str) -> nullcontext[AdminChannel]:
            return nullcontext(channels.enter_context(open_host(invocation, host)))

        on_progress = partial(report_progress, invocation)
        plan = plan_setup(options, connect, channels, on_progress)
        if plan.is_new_cluster and not (plan.has_errors or options.cluster_name or invocation.dry_run):
            options = replace(options, cluster_name=_ask_cluster_name() if invocation.is_interactive else "")
        options = replace(options, exclusive=ask_exclusive(invocation, plan.overlap) or options.exclusive)
        if options != given:
            plan = plan_setup(options, connect, channels, on_progress)
        announced = (format_message("setup-then-test"),) if options.test_failover else ()
        return run_plan(invocation, plan, announced=announced)


def _ask_cluster_name() -> str:
    """Ask until the answer is a valid name, or empty."""
    from hbcore.config.parsers.hbcore_yaml import parse_cluster_name

    while (name := ask(format_message("setup-ask-name"))) and parse_cluster_name(name) != name:
        print_notice(format_message("cluster-name-bad"))
    return name
