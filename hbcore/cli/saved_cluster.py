"""Let --host name a saved cluster, by choosing one of its nodes.

Which node that is depends on which ones are up. A command that acts on the node to which it is sent is therefore
refused: `hbctl --host shop standby` must not evacuate whichever node happened to answer.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from enum import IntEnum
from typing import get_args

import click
from msgspec.structs import replace

from hbcore.api.client.connection import query_node
from hbcore.api.client.session import MANUAL_RETRY_CODES
from hbcore.api.client.target import ConnectionTarget, parse_target
from hbcore.api.errors import ControlError
from hbcore.api.schema.actions import Scope
from hbcore.messages import format_message

HEAD_START_S = 1.0  # of the first node, so that a healthy cluster usually sees only its logins
CHOICE_TIMEOUT_S = 4.0

# The commands that act on the node to which they are sent, each with the parameter that makes it cluster-wide, if any.
NODE_COMMANDS = {
    "standby": "node",
    "online": "node",
    "takeover": "node",
    "metrics": "",
    "cluster setup": "",
    "cluster start": "all_nodes",
    "cluster stop": "all_nodes",
    "cluster force-quorum": "",
    "config apply": "directory",
    "config diff": "version",
    "config discard": "",
    "config copy": "",
    "lb setup-real-server": "",
    "drbd promote": "",
    "drbd fence-peer": "",
    "system firewall": "",
    "system install service": "",
    "system install compat": "",
    "system install monitoring": "",
    "system remove-gates": "",
    "system reload": "",
    "replay": "",
}


class _Rank(IntEnum):
    """How useful a node is for a command."""

    SILENT = 0
    REACHED = 1  # its hbcored is stopped, the login needs the user, or it is to be fenced
    RUNNING = 2
    QUORATE = 3


def parse_saved_targets(name: str, texts: Sequence[str], *, sudo: bool) -> list[ConnectionTarget]:
    """Parse the nodes of a saved cluster, to which --sudo applies. Raises click.UsageError if one is invalid."""
    try:
        return [replace(target, sudo=sudo or target.sudo) for target in map(parse_target, texts)]
    except ControlError as error:
        raise click.UsageError(format_message("saved-cluster-invalid", name=name, error=error.text)) from None


def needs_one_node(command: str, params: Mapping[str, object]) -> bool:
    """True if a command with these parameters acts on the node to which it is sent."""
    if command in ("standby", "takeover") and params["scope"] is None and params["node"] in get_args(Scope):
        return True  # `standby all` names a scope, and no node
    return command in NODE_COMMANDS and not params.get(NODE_COMMANDS[command])


async def choose_target(targets: Sequence[ConnectionTarget], tool: str, victim: str = "") -> int:
    """Return the index of the first target to answer with quorum, or else of the first of the most useful ones.

    If no node answers, that is the first one. The command then fails on it, and reports that in its own way. `victim`
    is the node that the command fences, which no node does to itself.
    """
    if len(targets) == 1:
        return 0
    ranks = [_Rank.SILENT] * len(targets)

    async def probe(index: int) -> None:
        await asyncio.sleep(HEAD_START_S if index else 0)
        try:
            status = await query_node(lambda client: client.get_status(), targets[index], tool=tool, role="viewer")
        except ControlError as error:
            ranks[index] = _Rank.REACHED if error.code in ("no-daemon", *MANUAL_RETRY_CODES) else _Rank.SILENT
            return
        # A witness cannot change the configuration.
        is_witness = any(node.witness and node.name == status.node for node in status.nodes)
        if victim.lower().partition(".")[0] == status.node.lower().partition(".")[0]:
            ranks[index] = _Rank.REACHED
        else:
            ranks[index] = _Rank.QUORATE if status.quorum.quorate and not is_witness else _Rank.RUNNING

    probes = [asyncio.create_task(probe(index)) for index in range(len(targets))]
    with contextlib.suppress(TimeoutError):
        for finished in asyncio.as_completed(probes, timeout=CHOICE_TIMEOUT_S):
            await finished
            if _Rank.QUORATE in ranks:
                break
    for task in probes:
        task.cancel()
    await asyncio.wait(probes)
    return ranks.index(max(ranks))
