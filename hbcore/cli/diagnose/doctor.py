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
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.messages import format_message
from hbcore.model.config import Severity

MAX_LINE = 4096
QUESTIONS = 8  # of one conversation


def doctor(args: argparse.Namespace) -> int:
    """Raises ControlError where there is no such directory, or nobody to be the peer."""
    from hbcore.admin.doctor import collect

    folder = Path(args.config)
    if not folder.exists():
        raise ControlError("no-such-path", path=folder)
    here = collect.collect_facts(folder.absolute())
    looked: list[NodeFacts] = []
    found: list[DoctorFinding] = []
    for target in _peers(args.peer, here) if args.peer is not None else ():
        try:
            there, offset_ns, unsure_ns = _ask(target)
            looked.append(there)
            found += rules.diagnose_pair(here, there, offset_ns, unsure_ns)
            found += rules.diagnose_node(there, here)
        except ControlError as error:
            why = error.text.rstrip(".")
            found.append(
                DoctorFinding(str(target), Severity.WARNING, "dr-peer-unseen", "fix-peer-unseen", {"why": why})
            )
    found = rules.sort_findings([*rules.diagnose_node(here, looked[0] if looked else None), *found])
    if args.json:
        put_json([_as_json(one) for one in found])
    else:
        good = [] if rules.has_problems(found) else _good(here, looked)
        put_lines([*(line for one in found for line in _lines(one)), *good])
    return 1 if rules.has_problems(found) else 0


def serve() -> int:
    """`hbctl facts`: answers on standard output what is asked on standard input. At a terminal the facts at once."""
    from hbcore.admin.doctor import collect

    folder = Path(os.environ.get("HBCORE_CONFIG") or "/etc/ha.d").absolute()
    if sys.stdin.isatty():
        put_json(collect.collect_facts(folder))
        return 0
    for _ in range(QUESTIONS):
        if not (line := sys.stdin.buffer.readline(MAX_LINE)):
            break
        try:
            what = decode(line, DoctorRequest).what
        except MalformedMessageError:
            return 1
        answer = ClockReply(time.time_ns()) if what == "clock" else collect.collect_facts(folder)
        sys.stdout.buffer.write(msgspec.json.encode(answer) + b"\n")
        sys.stdout.buffer.flush()
    return 0


def _peers(named: str, here: NodeFacts) -> list[ConnectionTarget]:
    """The one that is named, else every other node of ha.cf. Raises ControlError."""
    others = [name for name in here.nodes if name != here.node]
    if not named and (not others or here.node not in here.nodes):
        raise ControlError("doctor-no-peer")
    return [parse_host(name) for name in ([named] if named else others)]


def _ask(target: ConnectionTarget) -> tuple[NodeFacts, int, int]:
    """Its facts, its clock minus ours, and how wrong that may be, nanoseconds. Raises ControlError."""
    import asyncio

    return asyncio.run(_talk(target))


async def _talk(target: ConnectionTarget) -> tuple[NodeFacts, int, int]:
    from hbcore.admin.remote_hbctl import RemoteHbctl
    from hbcore.api.client.ssh import build_remote_command, create_ssh_transport
    from hbcore.cli.prompts import asker

    wire = create_ssh_transport(target, build_remote_command("facts"), asker())
    try:
        conversation = RemoteHbctl(wire, str(target), "doctor-unlike")
        await conversation.open()
        facts = await conversation.call(DoctorRequest("facts"), NodeFacts)
        before, begun = time.time_ns(), time.monotonic_ns()
        clock = await conversation.call(DoctorRequest("clock"), ClockReply)
        half = (time.monotonic_ns() - begun) // 2
        return facts, clock.unix_ns - before - half, half
    finally:
        wire.close()
        await wire.wait_closed()


def _good(here: NodeFacts, looked: list[NodeFacts]) -> list[str]:
    """What was looked at, and what was not."""
    if looked:
        return [format_message("doctor-all-good", nodes=", ".join(one.node for one in (here, *looked)))]
    others = ", ".join(name for name in here.nodes if name != here.node)
    good = format_message("doctor-good" if here.daemon else "doctor-good-off", node=here.node)
    return [good, *([format_message("doctor-alone", others=others)] if others else [])]


def _lines(one: DoctorFinding) -> list[str]:
    first = format_message(
        "doctor-line", node=one.node, severity=format_message(f"severity-{one.severity}"), text=_text(one)
    )
    return [first, *([format_message("doctor-fix", text=format_message(one.fix, **one.args))] if one.fix else [])]


def _text(one: DoctorFinding) -> str:
    args = {name: format_message(str(value)) if name == "word" else value for name, value in one.args.items()}
    return one.text or format_message(one.code, **args)


def _as_json(one: DoctorFinding) -> dict[str, Any]:
    return {
        "node": one.node,
        "severity": str(one.severity),
        "code": one.code.removeprefix("dr-"),
        "text": _text(one),
        "fix": format_message(one.fix, **one.args) if one.fix else "",
    }
