"""`hbctl doctor`: find problems on a node and between nodes, and suggest a fix for each."""

from __future__ import annotations

from contextlib import ExitStack
from typing import Any

from hbcore.admin.doctor import examine, rules, standbys
from hbcore.admin.doctor.rules import DoctorFinding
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
        first = examine.examine_node(channel)
        if not first.facts.has_config_dir:
            raise ControlError("no-such-path", path=first.facts.config_dir)
        if peer:
            invocation.parse_host(peer)  # a malformed name is a usage error, not a finding
        hosts = []
        if peer is not None:
            hosts = [peer] if peer else _list_peers(first.facts)
        peers = examine.examine_peers(stack, hosts, invocation.open_channel)
        findings = examine.diagnose_nodes(first, peers) + standbys.examine_standbys(channel, first.facts)
    if invocation.json:
        print_json([finding_to_json(finding) for finding in findings])
    else:
        reached = [node.facts for node in peers.values() if isinstance(node, examine.ExaminedNode)]
        summary = [] if rules.has_problems(findings) else [_format_all_clear(first.facts, reached, findings)]
        print_lines([*(line for finding in findings for line in format_finding(finding)), *summary])
    return EXIT_FAILURE if rules.has_problems(findings) else EXIT_OK


def _list_peers(facts: NodeFacts) -> list[str]:
    """Return the other nodes in ha.cf. Raise ControlError if there are none."""
    peers = [name for name in facts.nodes if name != facts.node]
    if not peers or facts.node not in facts.nodes:
        raise ControlError("doctor-no-peer")
    return peers


def _format_all_clear(local: NodeFacts, peers: list[NodeFacts], notes: list[DoctorFinding]) -> str:
    """Return the summary of a run without problems. It names no subjects, because some may not have been checked."""
    nodes = ", ".join(facts.node for facts in (local, *peers))
    if local.is_pacemaker:
        return format_message("doctor-good-pacemaker", nodes=nodes)
    return format_message("doctor-good-with-notes" if notes else "doctor-good", nodes=nodes)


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
        "severity": str(finding.severity),
        "code": finding.code.removeprefix("dr-"),
        "text": finding.format_text(),
        "fix": finding.format_fix(),
    }
