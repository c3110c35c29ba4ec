"""`hbctl doctor`: find problems on this node and between nodes, and suggest a fix for each.

`hbcore.admin.doctor` collects and evaluates the facts. With --peer, this module also fetches the peers' facts by
running `hbctl facts` over SSH; a peer that cannot be inspected is itself a finding.
"""

from __future__ import annotations

import argparse
import os
import sys
import time
from pathlib import Path
from typing import Any

import msgspec

from hbcore.admin.doctor import rules
from hbcore.admin.doctor.facts import ClockReply, DoctorRequest, NodeFacts
from hbcore.admin.doctor.rules import DoctorFinding
from hbcore.api.client.target import ConnectionTarget, parse_host
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import MalformedMessageError, decode
from hbcore.cli.output import print_json, print_lines
from hbcore.messages import format_message
from hbcore.model.config import Severity

MAX_LINE_BYTES = 4096
MAX_REQUESTS = 8  # per `hbctl facts` session


def run_doctor(args: argparse.Namespace) -> int:
    """Print the findings. Return 0 if there are none or only notes, otherwise 1.

    Raises:
        ControlError: The configuration directory does not exist, or --peer cannot determine a peer.
    """
    from hbcore.admin.doctor import collect

    config_dir = Path(args.config)
    if not config_dir.exists():
        raise ControlError("no-such-path", path=config_dir)
    local = collect.collect_facts(config_dir.absolute())
    peers: list[NodeFacts] = []
    findings: list[DoctorFinding] = []
    for target in _select_peers(args.peer, local) if args.peer is not None else ():
        try:
            peer, offset_ns, uncertainty_ns = _query_peer(target)
            peers.append(peer)
            findings += rules.diagnose_pair(local, peer, offset_ns, uncertainty_ns)
            findings += rules.diagnose_node(peer, local)
        except ControlError as error:
            reason = error.text.rstrip(".")
            findings.append(
                DoctorFinding(
                    str(target), Severity.WARNING, "dr-unchecked-peer", "fix-unchecked-peer", {"reason": reason}
                )
            )
    findings = rules.sort_findings([*rules.diagnose_node(local, peers[0] if peers else None), *findings])
    if args.json:
        print_json([_to_json(finding) for finding in findings])
    else:
        summary = [] if rules.has_problems(findings) else _format_all_clear(local, peers)
        print_lines([*(line for finding in findings for line in _format_finding(finding)), *summary])
    return 1 if rules.has_problems(findings) else 0


def serve_facts() -> int:
    """Run `hbctl facts`: answer JSON requests from stdin on stdout, and return the exit code.

    On a terminal, print the facts without waiting for a request.
    """
    from hbcore.admin.doctor import collect

    config_dir = Path(os.environ.get("HBCORE_CONFIG") or "/etc/ha.d").absolute()
    if sys.stdin.isatty():
        print_json(collect.collect_facts(config_dir))
        return 0
    for _ in range(MAX_REQUESTS):
        if not (line := sys.stdin.buffer.readline(MAX_LINE_BYTES)):
            break
        try:
            kind = decode(line, DoctorRequest).kind
        except MalformedMessageError:
            return 1
        reply = ClockReply(time.time_ns()) if kind == "clock" else collect.collect_facts(config_dir)
        sys.stdout.buffer.write(msgspec.json.encode(reply) + b"\n")
        sys.stdout.buffer.flush()
    return 0


def _select_peers(host: str, local: NodeFacts) -> list[ConnectionTarget]:
    """Return `host` if given, otherwise all peers in ha.cf. Raise ControlError if there are none."""
    peers = [name for name in local.nodes if name != local.node]
    if not host and (not peers or local.node not in local.nodes):
        raise ControlError("doctor-no-peer")
    return [parse_host(name) for name in ([host] if host else peers)]


def _query_peer(target: ConnectionTarget) -> tuple[NodeFacts, int, int]:
    """Fetch a peer's facts over SSH and measure its clock offset.

    Returns:
        The facts, the peer's clock minus the local clock in ns, and the uncertainty of that offset in ns.

    Raises:
        ControlError: The connection failed, or the peer's reply was invalid.
    """
    import asyncio

    return asyncio.run(_fetch_facts(target))


async def _fetch_facts(target: ConnectionTarget) -> tuple[NodeFacts, int, int]:
    from hbcore.admin.remote_hbctl import RemoteHbctl
    from hbcore.api.client.ssh import build_remote_command, create_ssh_transport
    from hbcore.cli.prompts import get_host_key_prompt

    transport = create_ssh_transport(target, build_remote_command("facts"), get_host_key_prompt())
    try:
        session = RemoteHbctl(transport, str(target), "doctor-invalid-reply")
        await session.open()
        facts = await session.call(DoctorRequest("facts"), NodeFacts)
        sent_unix_ns, started_ns = time.time_ns(), time.monotonic_ns()
        clock = await session.call(DoctorRequest("clock"), ClockReply)
        half_rtt_ns = (time.monotonic_ns() - started_ns) // 2
        return facts, clock.unix_ns - sent_unix_ns - half_rtt_ns, half_rtt_ns
    finally:
        transport.close()
        await transport.wait_closed()


def _format_all_clear(local: NodeFacts, peers: list[NodeFacts]) -> list[str]:
    """Return the summary for a run without problems, which names the nodes that were and were not checked."""
    if peers:
        return [format_message("doctor-all-good", nodes=", ".join(facts.node for facts in (local, *peers)))]
    peer_names = ", ".join(name for name in local.nodes if name != local.node)
    headline = format_message("doctor-good" if local.daemon_running else "doctor-good-no-daemon", node=local.node)
    return [headline, *([format_message("doctor-peers-unchecked", others=peer_names)] if peer_names else [])]


def _format_finding(finding: DoctorFinding) -> list[str]:
    headline = format_message(
        "doctor-line",
        node=finding.node,
        severity=format_message(f"severity-{finding.severity}"),
        text=_format_text(finding),
    )
    return [
        headline,
        *([format_message("doctor-fix", text=format_message(finding.fix, **finding.args))] if finding.fix else []),
    ]


def _format_text(finding: DoctorFinding) -> str:
    args = {name: format_message(str(value)) if name == "direction" else value for name, value in finding.args.items()}
    return finding.text or format_message(finding.code, **args)


def _to_json(finding: DoctorFinding) -> dict[str, Any]:
    return {
        "node": finding.node,
        "severity": str(finding.severity),
        "code": finding.code.removeprefix("dr-"),
        "text": _format_text(finding),
        "fix": format_message(finding.fix, **finding.args) if finding.fix else "",
    }
