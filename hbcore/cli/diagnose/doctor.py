"""hbctl doctor: what would keep this node, or the nodes together, from working, with a line that mends each.

Owns the asking of the other nodes and the telling. Invariant: exit 0 only where nothing but notes was found; with
--peer, what could not be looked at is a finding. Must not know how a fact is found out, nor what it means.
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
from hbcore.cli.operate.status import print_json, print_lines
from hbcore.messages import format_message
from hbcore.model.config import Severity

MAX_LINE_BYTES = 4096
MAX_REQUESTS = 8  # of one conversation


def run_doctor(args: argparse.Namespace) -> int:
    """Raises ControlError where there is no such directory, or nobody to be the peer."""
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
                DoctorFinding(str(target), Severity.WARNING, "dr-peer-unseen", "fix-peer-unseen", {"why": reason})
            )
    findings = rules.sort_findings([*rules.diagnose_node(local, peers[0] if peers else None), *findings])
    if args.json:
        print_json([_to_json(finding) for finding in findings])
    else:
        summary = [] if rules.has_problems(findings) else _format_all_clear(local, peers)
        print_lines([*(line for finding in findings for line in _format_finding(finding)), *summary])
    return 1 if rules.has_problems(findings) else 0


def serve_facts() -> int:
    """`hbctl facts`: answers on standard output what is asked on standard input. At a terminal the facts at once."""
    from hbcore.admin.doctor import collect

    config_dir = Path(os.environ.get("HBCORE_CONFIG") or "/etc/ha.d").absolute()
    if sys.stdin.isatty():
        print_json(collect.collect_facts(config_dir))
        return 0
    for _ in range(MAX_REQUESTS):
        if not (line := sys.stdin.buffer.readline(MAX_LINE_BYTES)):
            break
        try:
            kind = decode(line, DoctorRequest).what
        except MalformedMessageError:
            return 1
        reply = ClockReply(time.time_ns()) if kind == "clock" else collect.collect_facts(config_dir)
        sys.stdout.buffer.write(msgspec.json.encode(reply) + b"\n")
        sys.stdout.buffer.flush()
    return 0


def _select_peers(host: str, local: NodeFacts) -> list[ConnectionTarget]:
    """The one that is named, else every other node of ha.cf. Raises ControlError."""
    peers = [name for name in local.nodes if name != local.node]
    if not host and (not peers or local.node not in local.nodes):
        raise ControlError("doctor-no-peer")
    return [parse_host(name) for name in ([host] if host else peers)]


def _query_peer(target: ConnectionTarget) -> tuple[NodeFacts, int, int]:
    """Its facts, its clock minus ours, and how wrong that may be, nanoseconds. Raises ControlError."""
    import asyncio

    return asyncio.run(_fetch_facts(target))


async def _fetch_facts(target: ConnectionTarget) -> tuple[NodeFacts, int, int]:
    from hbcore.admin.remote_hbctl import RemoteHbctl
    from hbcore.api.client.ssh import build_remote_command, create_ssh_transport
    from hbcore.cli.prompts import get_host_key_prompt

    transport = create_ssh_transport(target, build_remote_command("facts"), get_host_key_prompt())
    try:
        session = RemoteHbctl(transport, str(target), "doctor-unlike")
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
    """What was looked at, and what was not."""
    if peers:
        return [format_message("doctor-all-good", nodes=", ".join(facts.node for facts in (local, *peers)))]
    peer_names = ", ".join(name for name in local.nodes if name != local.node)
    headline = format_message("doctor-good" if local.daemon else "doctor-good-off", node=local.node)
    return [headline, *([format_message("doctor-alone", others=peer_names)] if peer_names else [])]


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
    args = {name: format_message(str(value)) if name == "word" else value for name, value in finding.args.items()}
    return finding.text or format_message(finding.code, **args)


def _to_json(finding: DoctorFinding) -> dict[str, Any]:
    return {
        "node": finding.node,
        "severity": str(finding.severity),
        "code": finding.code.removeprefix("dr-"),
        "text": _format_text(finding),
        "fix": format_message(finding.fix, **finding.args) if finding.fix else "",
    }
