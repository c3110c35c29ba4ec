"""`hbctl health`: one line about the whole cluster, and an exit code, as Nagios and Icinga want both.

Owns the line, its figures and the exit code; hbcore/api/analysis/health.py says how the cluster is. Invariant: the
answer is on standard output whatever happens, with figures behind the only "|" of the line: the Monitoring Plugins'
guidelines. Must not know how a status is got.
"""

from __future__ import annotations

import argparse
import asyncio
import time
from collections.abc import Sequence
from typing import Literal

from msgspec import Struct, structs

from hbcore.api.analysis.health import MAX_STATUS_AGE_S
from hbcore.api.analysis.health import evaluate_health as health_of
from hbcore.api.client.public import ApiClient, ControlError, add_split_brain_alarms
from hbcore.api.schema import ClusterStatus
from hbcore.cli.hbctl import EXITS, NO_DAEMON
from hbcore.cli.operate.metrics import question
from hbcore.cli.operate.status import put_json
from hbcore.messages import format_message

OK, WARNING, CRITICAL, UNKNOWN = range(4)
NAMES = ("OK", "WARNING", "CRITICAL", "UNKNOWN")


class Figure(Struct, frozen=True):
    """`critical`: from there on; `most`: what it can be."""

    name: str
    value: float
    unit: Literal["", "s"] = ""
    critical: float | None = None
    most: int | None = None


class Health(Struct, frozen=True):
    """`problems`: the worst first."""

    state: int
    text: str
    problems: Sequence[str] = ()
    figures: Sequence[Figure] = ()
    manual_failover: Sequence[str] = ()


def health(args: argparse.Namespace) -> int:
    async def look(client: ApiClient) -> Health:
        status = await client.get_status()
        age_s = None if args.host else time.time() - status.at  # another machine has another clock
        return judged(await add_split_brain_alarms(client, status, args.host or args.socket or "", "hbctl"), age_s)

    try:
        found = asyncio.run(question(args, look))
    except ControlError as error:
        found = Health(CRITICAL if EXITS.get(error.code, NO_DAEMON) == NO_DAEMON else UNKNOWN, str(error))
    if args.json:
        put_json({**structs.asdict(found), "state": NAMES[found.state]})
    else:
        print(line(found), flush=True)
    return found.state


def judged(status: ClusterStatus, age_s: float | None) -> Health:
    """`age_s`: None where it is not known."""
    result = health_of(status, stale=age_s is not None and age_s > MAX_STATUS_AGE_S)
    online = sum(1 for node in status.nodes if node.state == "online")
    started = sum(1 for group in status.groups if group.state == "started")
    figures = [
        *([Figure("age", max(0.0, age_s), "s", critical=MAX_STATUS_AGE_S)] if age_s is not None else []),
        Figure("nodes_online", online, most=len(status.nodes)),
        Figure("groups_started", started, most=len(status.groups)),
        Figure("alarms", len(status.all_alarms)),
    ]
    texts = [problem.text for problem in result.problems]
    if not texts:
        text = format_message(
            "health-ok", online=online, nodes=len(status.nodes), started=started, groups=len(status.groups)
        )
        if result.manual_failover:
            text += "; " + format_message("health-manual", groups=", ".join(result.manual_failover))
    else:
        text = format_message("health-more", first=texts[0], count=len(texts) - 1) if texts[1:] else texts[0]
    return Health(NAMES.index(result.state.upper()), text, texts, figures, result.manual_failover)


def line(found: Health) -> str:
    text = f"HBTUI {NAMES[found.state]} - {found.text}".replace("|", "/")
    return f"{text} | {' '.join(map(_shown, found.figures))}" if found.figures else text


def _shown(figure: Figure) -> str:
    """'label'=value[UOM];[warn];[crit];[min];[max]"""
    critical, most = ("" if limit is None else f"{limit:g}" for limit in (figure.critical, figure.most))
    return f"{figure.name}={figure.value:.3f}".rstrip("0").rstrip(".") + f"{figure.unit};;{critical};0;{most}"
