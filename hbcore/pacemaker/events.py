"""Convert Pacemaker's records of operations, fencing and configuration changes to the API's events."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Sequence
from typing import Literal
from xml.etree.ElementTree import Element

from hbcore.api.analysis.outages import is_movable
from hbcore.api.schema.base import ActorInfo
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import GroupStatus
from hbcore.messages.coded_text import coded
from hbcore.pacemaker import history
from hbcore.pacemaker.snapshot import PacemakerSnapshot

# Negative IDs sort a configuration change before the operations that it causes in the same second.
CONFIG_EVENT_ID_BASE = -(2**31)


def extract_events(
    state: PacemakerSnapshot, operations: Sequence[history.OperationRecord], groups: Sequence[GroupStatus]
) -> Iterator[ClusterEvent]:
    """Yield all events that the cluster currently has on record. Their IDs are the same on every node.

    An operation's event records its group and that group's last resource, so that later edits alter no outage.
    """
    parents = {item.name: group for group in filter(is_movable, groups) for item in group.resources}
    for operation in operations:
        if operation.outcome != "running":
            yield _operation_to_event(operation, parents.get(operation.resource))
    for record in history.parse_fence_history(state.mon):
        if record.at:
            yield ClusterEvent(
                id=0,
                at=record.at,
                node=record.node,
                code="pcmk-fenced",
                subject=record.node,
                kind="fence",
                severity="warning",
                text=_describe_fencing(record),
            )
    yield from _extract_config_events(state.cib)


def _describe_fencing(record: history.FenceRecord) -> str:
    reason = None
    if record.is_confirmation:
        reason = "confirmed"
    elif record.is_manual:
        reason = "manual"
    args = {"node": record.node, "action": record.action, "by": record.origin, "state": record.state}
    return coded("pcmk-fenced", reason=reason, **args)


def _operation_to_event(operation: history.OperationRecord, group: GroupStatus | None) -> ClusterEvent:
    enabled = [item.name for item in group.resources if not item.disabled] if group is not None else []
    failed = operation.outcome == "failed"
    code = "pcmk-failed" if failed else "pcmk-done"
    kind: Literal["start", "stop"] = "stop" if operation.task == "stop" else "start"
    return ClusterEvent(
        id=operation.call_id,
        at=operation.at,
        node=operation.node,
        code=code,
        subject=operation.resource,
        text=coded(
            code,
            resource=operation.resource,
            task=operation.task,
            node=operation.node,
            reason=operation.reason,
            seconds=round(operation.duration_ms / 1000),
            group=group.name if group is not None and operation.resource in enabled else None,
            last=enabled[-1] if enabled else None,
        ),
        kind="failure" if failed else kind,
        severity="error" if failed else "info",
    )


def _extract_config_events(cib: Element) -> Iterator[ClusterEvent]:
    """Yield an event for the latest configuration change, the only one that Pacemaker records.

    Its timestamp is in ctime(3) format, in the local time of the node that wrote it. This node's time zone is assumed.
    """
    with contextlib.suppress(ValueError, OverflowError):  # a CIB that was never changed has no timestamp
        at = time.mktime(time.strptime(cib.get("cib-last-written", ""), "%a %b %d %H:%M:%S %Y"))
        node, user, tool = (cib.get(f"update-{name}", "") for name in ("origin", "user", "client"))
        yield ClusterEvent(
            id=CONFIG_EVENT_ID_BASE + int(cib.get("epoch", "0")),
            at=at,
            node=node,
            code="pcmk-changed",
            kind="config",
            text=coded("pcmk-changed", tool=tool, node=node),
            actor=ActorInfo(name=user, tool=tool),
        )
