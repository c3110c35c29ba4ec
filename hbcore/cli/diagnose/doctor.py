"""`hbctl doctor`: find problems on a node and between nodes, and suggest a fix for each."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack
from typing import Any

from hbcore.admin.channel import ThreadedChannel
from hbcore.admin.cluster_nodes import find_status
from hbcore.api.doctor import examine
from hbcore.api.doctor.rules import DoctorFinding
from hbcore.api.errors import ControlError
from hbcore.api.node_facts import NodeFacts
from hbcore.cli.command import Invocation, command, config_option, option
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, print_json, print_lines
from hbcore.messages import format_message


@command
@option("--peer", metavar="[[USER@]HOST]", is_flag=False, flag_value="", default=None, help="help-doctor-peer")
@config_option
def doctor(invocation: Invocation, peer: str | None) -> int:
    """Print the findings. Return 0 if there are none or only notes, otherwise 1."""
    with ExitStack() as stack:
        channel = stack.enter_context(invocation.open_channel())
        first = asyncio.run(examine.examine_node(ThreadedChannel(channel)))
        if not first.facts.has_config_dir:
            raise ControlError("no-such-path", path=first.facts.config_dir)
        if peer:
            invocation.parse_host(peer)  # a malformed name is a usage error, not a finding
        peers: dict[str, examine.ExaminedNode | ControlError] = {}
        status = None if peer is None else find_status(channel)
        for host in [] if peer is None else [peer] if peer else _list_peers(first.facts):
            try:  # one at a time, because a login may ask for a password
                channel = stack.enter_context(invocation.open_channel(host, status))
                peers[host] = asyncio.run(examine.examine_node(ThreadedChannel(channel)))
            except ControlError as error:
                peers[host] = error
        diagnosis = asyncio.run(examine.diagnose_cluster(first, peers))
    if invocation.json:
        print_json([finding_to_json(finding) for finding in diagnosis.findings])
    else:
        lines = [line for finding in diagnosis.findings for line in format_finding(finding)]
        print_lines([*lines, diagnosis.all_clear] if diagnosis.all_clear else lines)
    return EXIT_OK if diagnosis.all_clear else EXIT_FAILURE


def _list_peers(facts: NodeFacts) -> list[str]:
    """Return the other nodes in ha.cf. Raise ControlError if there are none."""
    peers = [name for name in facts.nodes if name != facts.node]
    if not peers or facts.node not in facts.nodes:
        raise ControlError("doctor-no-peer")
    return peers


def format_finding(finding: DoctorFinding) -> list[str]:
    headline = format_message(
        "doctor-line",
        node=finding.node,
        severity=format_message(f"severity-{finding.severity}"),
        text=finding.format_text(),
    )
    return [
        headline,
        *([format_message("doctor-fix", text=finding.format_fix())] if finding.fix else []),
    ]


def finding_to_json(finding: DoctorFinding) -> dict[str, Any]:
    return {
        "node": finding.node,
        "severity": finding.severity,
        "code": finding.code.removeprefix("dr-"),
        "text": finding.format_text(),
        "fix": finding.format_fix(),
    }
