"""`hbctl cluster start`, `hbctl cluster stop` and `hbctl system reload`: control hbcored itself."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import click

from hbcore.admin import service, whole_cluster
from hbcore.admin.cluster_nodes import ClusterNodes, open_nodes
from hbcore.admin.dispatch import ChangePlan
from hbcore.api.errors import ControlError
from hbcore.api.requests.host import DEFAULT_STOP_TIMEOUT_S, ReloadDaemon, StartDaemon, StopDaemon
from hbcore.api.server.listener import default_socket_path
from hbcore.cli.changes import review_plan, run_change
from hbcore.cli.command import MAX_TIMEOUT_S, Invocation, command, confirmation_options, option
from hbcore.cli.output import EXIT_OK


@command
@option("--all", "all_nodes", is_flag=True, help="help-start-all")
@option("--enable", is_flag=True, help="help-start-enable")
@confirmation_options
def start(invocation: Invocation, all_nodes: bool, enable: bool) -> int:
    invocation, request = dataclasses.replace(invocation, yes=True), StartDaemon(enable=enable)  # interrupts nothing
    if all_nodes:
        return _run_on_all_nodes(_bypass_socket(invocation), lambda nodes: whole_cluster.plan_start(nodes, request))
    return run_change(_bypass_socket(invocation), request)


@command
@option("--all", "all_nodes", is_flag=True, help="help-stop-all")
@option("--force", is_flag=True, help="help-stop-force")
@option(
    "--timeout",
    metavar="SECONDS",
    type=click.FloatRange(0, MAX_TIMEOUT_S, min_open=True),
    default=DEFAULT_STOP_TIMEOUT_S,
    help="help-stop-timeout",
)
@confirmation_options
def stop(invocation: Invocation, all_nodes: bool, force: bool, timeout: float) -> int:
    invocation = dataclasses.replace(_bypass_socket(invocation), yes=invocation.yes or force)
    request = StopDaemon(force=force, timeout=timeout)
    if all_nodes:
        return _run_on_all_nodes(invocation, lambda nodes: whole_cluster.plan_stop(nodes, request))
    return run_change(invocation, request)


def _bypass_socket(invocation: Invocation) -> Invocation:
    """Address this host directly if --socket names its daemon, because a stopped daemon cannot answer.

    Raises:
        ControlError: --socket names another daemon.
    """
    if invocation.socket and Path(invocation.socket).resolve() != default_socket_path().resolve():
        raise ControlError("service-via-socket", path=invocation.socket)
    return dataclasses.replace(invocation, socket=None)


def _run_on_all_nodes(invocation: Invocation, plan: Callable[[ClusterNodes], ChangePlan]) -> int:
    with ExitStack() as stack:
        nodes = open_nodes(stack, stack.enter_context(invocation.open_channel()), invocation.open_channel)
        return review_plan(invocation, plan(nodes))


@command
@option("--by-systemd", is_flag=True, hidden=True, help="help-by-systemd")
@confirmation_options
def reload(invocation: Invocation, by_systemd: bool) -> int:
    if by_systemd:
        service.handle_unit_stop()
        return EXIT_OK
    return run_change(dataclasses.replace(invocation, yes=True), ReloadDaemon())  # interrupts nothing, so do not ask
