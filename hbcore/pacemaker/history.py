"""What Pacemaker did lately, by the records of its nodes in the CIB and by its fencing history.

Owns the reading of `lrm_rsc_op` and `fence_event`. Invariant: pure. An operation failed where its result is not the one
that the scheduler expected (the third field of `transition-key`), or where it had none. Must not know why it was done.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime
from typing import Literal
from xml.etree.ElementTree import Element

from msgspec import Struct

from hbcore.redact import redact_secrets

# Exit codes of OCF agents (https://github.com/ClusterLabs/OCF-spec, resource agent API 1.1, section 3.6).
RESULTS = {
    "1": "the agent gives no reason", "2": "wrong parameters", "3": "the agent cannot do that", "4": "not permitted",
    "5": "a program or file that it needs is missing here", "6": "wrong configuration", "7": "it does not run",
    "8": "it runs promoted", "9": "it failed while promoted", "189": "it failed while promoted",
}  # fmt: skip
TIMED_OUT = "2"  # op-status: pcmk_exec_status in include/crm/common/results.h
PENDING, DONE = "-1", "0"
LONGEST = 300  # characters of an agent's own words
NUMBER = re.compile("-?[0-9]{1,18}")
BROKEN = ("2", "3", "4", "5", "6")  # results by which a first look, which should find nothing, shows a fault


class Operation(Struct, frozen=True):
    """`at`: unix seconds. `end`: how it ended. `call` counts up on each node. `why`: the agent's own words, or ours.
    `result`: its exit code.
    """

    node: str
    resource: str
    task: str
    call: int
    end: Literal["good", "failed", "running"]
    at: float
    took_ms: float
    why: str = ""
    result: str = "0"


class Fencing(Struct, frozen=True):
    """`at`: unix seconds of its end. `state`: success, failed or pending."""

    node: str
    action: str
    by: str
    state: str
    at: float


def operations(cib: Element) -> list[Operation]:
    """Without what is no news: checks that went well, and first looks that found nothing. The oldest first."""
    found = [
        read
        for state in cib.iterfind("status/node_state")
        for item in state.iterfind("lrm/lrm_resources/lrm_resource")
        for one in item.iterfind("lrm_rsc_op")
        if (read := _operation(state.get("uname", state.get("id", "")), item.get("id", ""), one)) is not None
    ]
    return sorted(found, key=lambda one: (one.at, one.call))


def _operation(node: str, resource: str, one: Element) -> Operation | None:
    key = one.get("transition-key", "").split(":")
    wanted = key[2] if len(key) > 2 else "0"
    result, status, task = one.get("rc-code", "0"), one.get("op-status", DONE), one.get("operation", "")
    end: Literal["good", "failed", "running"] = "failed"
    if status == PENDING:
        end = "running"
    elif status == DONE and result == wanted:
        end = "good"
    if task == "monitor" and (end == "good" or (one.get("interval", "0") == "0" and result not in BROKEN)):
        return None
    why = ""
    if end == "failed":
        ours = "it took too long" if status == TIMED_OUT else RESULTS.get(result, f"exit code {result}")
        why = redact_secrets(one.get("exit-reason") or ours)[:LONGEST]
    return Operation(
        node, resource, task, whole(one.get("call-id")), end, float(whole(one.get("last-rc-change"))),
        float(whole(one.get("exec-time"))), why, result,
    )  # fmt: skip


def fencings(mon: Element) -> Iterator[Fencing]:
    for one in mon.iterfind("fence_history/fence_event"):
        yield Fencing(
            one.get("target", ""), one.get("action", ""), one.get("origin", ""), one.get("status", ""),
            moment(one.get("completed", "")),
        )  # fmt: skip


def moment(text: str) -> float:
    """Unix seconds of a time as crm_mon writes it, 0 where there is none."""
    try:
        return datetime.fromisoformat(text).timestamp()
    except ValueError:
        return 0.0


def whole(text: str | None) -> int:
    """0 for what is no number."""
    return int(text) if text and NUMBER.fullmatch(text) else 0
