"""`hbctl node add | remove | replace | cancel`: change the node list of a running cluster."""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial

from hbcore.api.requests.nodes import AddNode, CancelNodeChange, RemoveNode, ReplaceNode
from hbcore.cli.changes import plan_remote_change, review_plan, run_change
from hbcore.cli.command import F, Invocation, argument, command, edit_options, option

_Links = tuple[tuple[str, str], ...]


def _new_node_options(function: F) -> F:
    function = option("--overwrite", is_flag=True, help="help-setup-overwrite")(function)
    function = option("--no-copy", is_flag=True, help="help-node-no-copy")(function)
    return option("--ucast", metavar="DEVICE ADDRESS", nargs=2, multiple=True, help="help-node-ucast")(function)


def _old_address_option(function: F) -> F:
    return option("--old-address", metavar="IP", multiple=True, help="help-node-old-address")(function)


@command
@argument("node", metavar="[USER@]NODE", help="help-node-new")
@option("--witness", is_flag=True, help="help-node-witness")
@_new_node_options
@edit_options
def add(invocation: Invocation, node: str, witness: bool, ucast: _Links, no_copy: bool, overwrite: bool) -> int:
    request = AddNode(node=invocation.parse_host(node).host, witness=witness, ucast=list(ucast))
    return _run_addition(invocation, request, node, no_copy=no_copy, overwrite=overwrite)


@command
@argument("node", help="help-node-old")
@_old_address_option
@edit_options
def remove(invocation: Invocation, node: str, old_address: tuple[str, ...]) -> int:
    request = RemoveNode(node=node, old_address=list(old_address))
    if invocation.local or invocation.config:  # only files are edited
        return run_change(invocation, request)
    from hbcore.admin.cluster_nodes import open_nodes
    from hbcore.admin.key_rotation import add_rotation

    first_host = invocation.target.host if invocation.target else ""
    with ExitStack() as stack:
        channel = stack.enter_context(invocation.open_channel())
        removal = plan_remote_change(invocation, channel, request, channel.preview(request))
        connect = partial(open_nodes, stack, channel, invocation.open_channel, first_host=first_host)
        return review_plan(invocation, add_rotation(removal, connect))


@command
@argument("old", help="help-node-old")
@argument("new", metavar="[USER@]NEW", help="help-node-new")
@_old_address_option
@_new_node_options
@edit_options
def replace(
    invocation: Invocation,
    *,
    old: str,
    new: str,
    old_address: tuple[str, ...],
    ucast: _Links,
    no_copy: bool,
    overwrite: bool,
) -> int:
    name = invocation.parse_host(new).host
    request = ReplaceNode(old=old, new=name, old_address=list(old_address), ucast=list(ucast))
    return _run_addition(invocation, request, new, no_copy=no_copy, overwrite=overwrite)


@command
@edit_options
def cancel(invocation: Invocation) -> int:
    return run_change(invocation, CancelNodeChange())


def _run_addition(
    invocation: Invocation, request: AddNode | ReplaceNode, host: str, *, no_copy: bool, overwrite: bool
) -> int:
    if no_copy or invocation.local:
        return run_change(invocation, request)
    from hbcore.admin.provision.new_node import plan_new_node
    from hbcore.cli.configure.provision import open_host, report_progress, run_plan

    with invocation.open_channel() as cluster, open_host(invocation, host) as newcomer:
        plan = plan_new_node(request, cluster, newcomer, partial(report_progress, invocation), overwrite=overwrite)
        return run_plan(invocation, plan)
