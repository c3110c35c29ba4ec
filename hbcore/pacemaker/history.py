"""Parse recent resource operations (`lrm_rsc_op` in the CIB) and the fencing history (crm_mon's `fence_event`).

An operation has failed if it ended without a result, or if its exit code differs from the one that the scheduler
expected, which is the third field of `transition-key`.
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
OCF_EXIT_REASONS = {
    "1": "unspecified error",
    "2": "invalid parameters",
    "3": "action not implemented",
    "4": "insufficient privileges",
    "5": "a required program or file is not installed",
    "6": "invalid configuration",
    "7": "not running",
    "8": "running as promoted",
    "9": "failed while promoted",
    "189": "connection lost",
}
OP_TIMED_OUT = "2"  # op-status: pcmk_exec_status in include/crm/common/results.h
OP_PENDING, OP_DONE = "-1", "0"
MAX_REASON_CHARS = 300
INTEGER_PATTERN = re.compile("-?[0-9]{1,18}")
# Exit codes that mark a probe as failed. A probe normally finds the resource stopped.
PROBE_FAILURE_CODES = ("2", "3", "4", "5", "6")


class OperationRecord(Struct, frozen=True):
    """One resource operation on one node.

    Attributes:
        task: The agent's action, such as "start" or "monitor".
        call_id: A sequence number that each node counts separately.
        at: When the result last changed, in Unix seconds.
        reason: Why it failed: the agent's exit reason, or a description of the exit code or timeout.
    """

    node: str
    resource: str
    task: str
    call_id: int
    outcome: Literal["good", "failed", "running"]
    at: float
    duration_ms: float
    reason: str = ""
    exit_code: str = "0"


class FenceRecord(Struct, frozen=True):
    """One entry of the fencing history.

    Attributes:
        node: The target.
        origin: The node that requested it.
        state: "success", "failed" or "pending".
        at: When it completed, in Unix seconds, or 0 if it has not.
        is_manual: An operator requested it. That does not include `stonith_admin --confirm` for a lost node.
        is_confirmation: An operator declared the node off with `stonith_admin --confirm`, so no device was used.
    """

    node: str
    action: str
    origin: str
    state: str
    at: float
    is_manual: bool = False
    is_confirmation: bool = False


def parse_operations(cib: Element) -> list[OperationRecord]:
    """Return the operations in the CIB, oldest first, without successful monitors and routine probes."""
    operations = [
        operation
        for node_state in cib.iterfind("status/node_state")
        for resource in node_state.iterfind("lrm/lrm_resources/lrm_resource")
        for op in resource.iterfind("lrm_rsc_op")
        if (
            operation := _parse_operation(node_state.get("uname", node_state.get("id", "")), resource.get("id", ""), op)
        )
        is not None
    ]
    return sorted(operations, key=lambda op: (op.at, op.call_id))


def _parse_operation(node: str, resource: str, op: Element) -> OperationRecord | None:
    key = op.get("transition-key", "").split(":")
    expected_code = key[2] if len(key) > 2 else "0"
    exit_code = op.get("rc-code", "0")
    status = op.get("op-status", OP_DONE)
    task = op.get("operation", "")
    outcome: Literal["good", "failed", "running"] = "failed"
    if status == OP_PENDING:
        outcome = "running"
    elif status == OP_DONE and exit_code == expected_code:
        outcome = "good"
    if task == "monitor" and (
        outcome == "good" or (op.get("interval", "0") == "0" and exit_code not in PROBE_FAILURE_CODES)
    ):
        return None
    reason = ""
    if outcome == "failed":
        default_reason = (
            "timed out" if status == OP_TIMED_OUT else OCF_EXIT_REASONS.get(exit_code, f"exit code {exit_code}")
        )
        reason = redact_secrets(op.get("exit-reason") or default_reason)[:MAX_REASON_CHARS]
    return OperationRecord(
        node,
        resource,
        task,
        parse_int(op.get("call-id")),
        outcome,
        float(parse_int(op.get("last-rc-change"))),
        float(parse_int(op.get("exec-time"))),
        reason,
        exit_code,
    )


def parse_fence_history(mon: Element) -> Iterator[FenceRecord]:
    for event in mon.iterfind("fence_history/fence_event"):
        is_confirmation = event.get("delegate") == "a human"
        yield FenceRecord(
            event.get("target", ""),
            event.get("action", ""),
            event.get("origin", ""),
            event.get("status", ""),
            parse_timestamp(event.get("completed", "")),
            is_manual=event.get("client", "").startswith("stonith_admin") and not is_confirmation,
            is_confirmation=is_confirmation,
        )


def parse_timestamp(text: str) -> float:
    """Convert a crm_mon timestamp to Unix seconds. Return 0 if it is empty or invalid."""
    try:
        return datetime.fromisoformat(text).timestamp()
    except ValueError:
        return 0.0


def parse_int(text: str | None) -> int:
    """Parse an integer. Return 0 if it is missing or invalid."""
    return int(text) if text and INTEGER_PATTERN.fullmatch(text) else 0
