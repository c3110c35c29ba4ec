"""`hbctl cluster start`, `hbctl cluster stop` and `hbctl system reload`: control hbcored itself."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from hbcore.admin import service, whole_cluster
from hbcore.admin.cluster_nodes import ClusterNodes, open_nodes
from hbcore.api.errors import ControlError
from hbcore.api.requests.host import DEFAULT_STOP_TIMEOUT_S, ReloadDaemon, StartDaemon, StopDaemon
from hbcore.api.server.listener import default_socket_path
from hbcore.cli.changes import review_plan, run_change
from hbcore.cli.command import MAX_TIMEOUT_S, DurationType, Invocation, command, confirmation_options, option
from hbcore.cli.output import EXIT_OK


@command
@option("--all", "all_nodes", is_flag=True, help="help-start-all")
@option("--enable", is_flag=True, help="help-start-enable")
@confirmation_options
def start(invocation: Invocation, all_nodes: bool, enable: bool) -> int:
    invocation = bypass_socket(invocation)
    request = StartDaemon(enable=enable)
    unasked = dataclasses.replace(invocation, is_routine=True)  # a start interrupts nothing
    if not all_nodes:
        return run_change(unasked, request)
    with _open_all_nodes(invocation) as nodes:
        plan = whole_cluster.plan_start(nodes, request)
        return review_plan(invocation if plan.preview.details["absent"] else unasked, plan)


@command
@option("--all", "all_nodes", is_flag=True, help="help-stop-all")
@option("--force", is_flag=True, help="help-stop-force")
@option(
    "--timeout",
    metavar="DURATION",
    type=DurationType(MAX_TIMEOUT_S),
    default=DEFAULT_STOP_TIMEOUT_S,
    help="help-stop-timeout",
)
@confirmation_options
def stop(invocation: Invocation, all_nodes: bool, force: bool, timeout: float) -> int:
    invocation = dataclasses.replace(bypass_socket(invocation), is_routine=force)
    request = StopDaemon(force=force, timeout=timeout)
    if not all_nodes:
        return run_change(invocation, request)
    with _open_all_nodes(invocation) as nodes:
        return review_plan(invocation, whole_cluster.plan_stop(nodes, request))


def bypass_socket(invocation: Invocation) -> Invocation:
    """Address this host directly if --socket names its daemon, because a stopped daemon cannot answer.

    Raises:
        ControlError: --socket names another daemon.
    """
    if invocation.socket and Path(invocation.socket).resolve() != default_socket_path().resolve():
        raise ControlError("service-via-socket", path=invocation.socket)
    return dataclasses.replace(invocation, socket=None)


@contextmanager
def _open_all_nodes(invocation: Invocation) -> Iterator[ClusterNodes]:
    with ExitStack() as stack:
        yield open_nodes(stack, stack.enter_context(invocation.open_channel()), invocation.open_channel)


@command
@option("--by-systemd", is_flag=True, hidden=True, help="help-by-systemd")
@confirmation_options
def reload(invocation: Invocation, by_systemd: bool) -> int:
    if by_systemd:
        service.handle_unit_stop()
        return EXIT_OK
    return run_change(dataclasses.replace(invocation, is_routine=True), ReloadDaemon())  # it interrupts nothing
