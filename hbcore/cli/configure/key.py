"""`hbctl cluster rotate-key`: replace the heartbeat key and the tunnel key on all nodes."""

from __future__ import annotations

from contextlib import ExitStack

from hbcore.admin.cluster_nodes import open_nodes
from hbcore.admin.key_rotation import plan_rotation
from hbcore.cli.changes import review_plan
from hbcore.cli.command import Invocation, argument, command, confirmation_options


@command
@argument("hosts", metavar="[[USER@]HOST]...", nargs=-1, help="help-key-nodes")
@confirmation_options
def rotate_key(invocation: Invocation, hosts: tuple[str, ...]) -> int:
    target = invocation.target
    with ExitStack() as stack:
        first = stack.enter_context(invocation.open_channel())
        nodes = open_nodes(stack, first, invocation.open_channel, hosts, first_host=target.host if target else "")
        return review_plan(invocation, plan_rotation(nodes))
