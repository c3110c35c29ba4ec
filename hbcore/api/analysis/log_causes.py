"""Find where and when a group has failed, and the line of a log that most likely names the cause.

The choice of a line rests on common words, so it is shown as a *likely* cause. It affects no status, alarm or alert.
"""

from __future__ import annotations

import math
import re
from collections.abc import Collection, Iterable, Sequence
from enum import IntEnum

from msgspec import Struct

from hbcore.api.analysis.incident_findings import FAILURE_EVENTS
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus, GroupStatus, ResourceStatus
from hbcore.messages.coded_text import get_argument

LOOKBACK_S = 120.0  # a monitor or a patient check notices a fault this long after it was logged
LOOKAHEAD_S = 1.0  # some logs, and Pacemaker's history, have only whole seconds
BURST_GAP_S = 10.0  # errors that are further apart belong to different attempts, between which someone may have edited
_DISK_ALARMS = ("alarm-data-disk-full", "alarm-data-disk-slow", "alarm-data-disk-read-only")


class Rank(IntEnum):
    """How much a line says about the cause of a failure."""

    NONE = 0
    ROUTINE = 1  # never a cause: a client's error, or systemd's summary of any failure
    OUTCOME = 2  # says only how the service has ended
    ERROR = 3
    REASON = 4  # says what is wrong
    EXHAUSTION = 5  # the host lacks something, which explains any other error


class LogLine(Struct, frozen=True):
    """A line of any log of a group.

    Attributes:
        at: Its Unix time.
        source: The program, file or operation that it comes from.
        subject: The resource or check to which it belongs.
    """

    at: float
    node: str
    source: str
    text: str
    subject: str = ""
    rank: Rank = Rank.NONE


class Failure(Struct, frozen=True):
    """The latest failure of a group on one node. Its cause was logged between the Unix times `since` and `until`.

    Attributes:
        at: When the cluster noticed it.
        until: Infinite while a check or a disk alarm shows that it lasts.
        resource: The resource that has failed; "" for a check of the group or a disk.
        is_over: The service has worked on that node since.
    """

    node: str
    at: float
    since: float
    until: float
    resource: str = ""
    is_over: bool = False


def get_log_name(group: GroupStatus, resource: ResourceStatus) -> str:
    """Return the name under which a resource has events and logs. The instances of a Pacemaker clone share one."""
    return resource.name.partition("@")[0] if group.kind else resource.name


def select_failure_events(
    events: Iterable[ClusterEvent], group: GroupStatus, resources: Collection[str], *, with_checks: bool
) -> list[ClusterEvent]:
    """Return the failures of the named resources and, if `with_checks`, those of the group's own checks."""
    return [
        event
        for event in events
        if (event.code == "check-failed" and with_checks and event.subject == group.name)
        or (
            event.code in FAILURE_EVENTS
            and (name := get_argument(event.coded, "resource")) in resources
            and event.subject in (group.name, name)
        )
    ]


def list_failures(
    status: ClusterStatus,
    events: Sequence[ClusterEvent],
    group: GroupStatus,
    resources: Collection[str],
    *,
    with_checks: bool,
) -> list[Failure]:
    """Return the latest failure on each node: those that last, and then the others, each newest first.

    `events` are oldest first. The other arguments are as for `select_failure_events`.
    """
    noticed = {  # the time, the resource and whether it lasts, by node
        event.node: (event.at, get_argument(event.coded, "resource") or "", False)
        for event in select_failure_events(events, group, resources, with_checks=with_checks)
    }
    for check in status.list_group_checks(group):
        if check.state == "failing" and (check.resource in resources if check.resource else with_checks):
            # Without `since`, the very first result was a failure, or only a heartbeat has reported it.
            at = check.since or noticed.get(check.node, (group.since or status.at,))[0]
            noticed[check.node] = at, check.resource, True
    for alarm in status.all_alarms:
        if alarm.code not in _DISK_ALARMS or alarm.subject != group.name:
            continue
        # A service may survive a full disk. If it has not, its failure says more precisely where to look.
        if (node := alarm.node or group.node) and noticed.get(node, (0.0,))[0] < alarm.since - LOOKBACK_S:
            noticed[node] = alarm.since, "", True
    failures = []
    for node, (at, resource, lasts) in noticed.items():
        recoveries = [event.at for event in events if event.node == node and _is_recovery(event, group, resource)]
        since = max([at - LOOKBACK_S, *(time for time in recoveries if time < at - LOOKAHEAD_S)])
        is_over = not lasts and any(time > at for time in recoveries)
        failures.append(Failure(node, at, since, math.inf if lasts else at + LOOKAHEAD_S, resource, is_over))
    return sorted(failures, key=lambda failure: (failure.until, failure.at), reverse=True)


def _is_recovery(event: ClusterEvent, group: GroupStatus, resource: str) -> bool:
    """True if the event shows that the service worked, so that earlier errors belong to an earlier fault."""
    if event.code == "pcmk-done":
        return event.subject == resource and get_argument(event.coded, "task") == "start"
    return event.subject == group.name and event.code == ("group-started" if resource else "check-passed")


# Whoever sends a request chooses its text, and must not be able to choose the cause. These lines repeat a request. In
# others, that text is quoted, and may contain quotation marks itself.
_REQUEST_PHRASES = (' http/1.0"', ' http/1.1"', ' http/2.0"', ' http/3.0"', "statement:  ", "context:  ", "query:  ")
_QUOTED = re.compile(r'".*"')
# The first row that matches decides. Plain substrings in lower case are many times faster than a regular expression.
# fmt: off
_RANKS = (
    (Rank.EXHAUSTION, ("no space left", "disk full", "disk is full", "quota exceeded", "read-only file system",
                       "input/output error", "out of memory", "cannot allocate memory", "oom killer", "oom-kill",
                       "too many open files")),
    (Rank.ROUTINE, ("[client ", ", client: ", " error:  ", "authentication failed", "no pg_hba.conf entry",
                    'fatal:  role "', 'fatal:  database "', "the database system is", "terminating connection",
                    "no server available", "is down, reason", "access denied for user", "aborted connection",
                    "exited with code 143", "could not receive data from client", "could not send data to client",
                    "handshake failure", "could not reliably determine")),
    (Rank.REASON, ("address already in use", "cannot assign requested address", "permission denied",
                   "no such file", "syntax error", "unknown keyword", "unknown directive", "unknown variable",
                   "unknown option", "invalid command", "unrecognized configuration", "invalid value", "bad directive",
                   "parsing [", "invalid permissions", "wrong ownership", "wrong fs type", "corrupt",
                   "terminated by signal", "code=killed", "code=dumped", "segmentation fault", "panic:")),
    (Rank.OUTCOME, ("main process exited", "timed out. ")),
    (Rank.ROUTINE, ("failed with result", "failed to start ", "control process exited", "repeated too quickly")),
)
# fmt: on
_ERROR_WORD = re.compile(
    r"\b(?:fatal|alert|emerg|crit|errors?|failed|cannot|can't|could not|couldn't|unable)\b(?![=.]\w)"
)


def rank_line(source: str, text: str) -> Rank:
    """Return how much a line that `source` has written would say about a failure."""
    lowered = "".join(text.lower().partition(", client: ")[:2])  # nginx appends the request to its own errors
    if any(phrase in lowered for phrase in _REQUEST_PHRASES):
        return Rank.NONE
    lowered = _QUOTED.sub('""', lowered)
    for rank, phrases in _RANKS:
        for phrase in phrases:
            if phrase in lowered:
                return rank
    if source == "systemd" and lowered.startswith("stopping "):
        return Rank.OUTCOME  # before a failure, this means that someone else has stopped the service
    return Rank.ERROR if _ERROR_WORD.search(lowered) else Rank.NONE


def find_cause(lines: Iterable[LogLine], failure: Failure) -> LogLine | None:
    """Return the line that most likely names the cause of a failure, or None. `lines` are oldest first.

    Only the last burst of errors counts. Within it, the first line of the highest rank is taken, because later errors
    tend to be its consequences. A restart follows a crash too closely to form a burst of its own, so its errors are
    preferred.
    """
    relevant = [
        line
        for line in lines
        if line.node == failure.node
        and failure.since <= line.at <= failure.until
        and failure.resource in ("", line.subject)
    ]
    candidates = [line for line in relevant if line.rank >= Rank.OUTCOME]
    errors = [line for line in candidates if line.rank >= Rank.ERROR]
    if not errors:  # a later outcome is the cluster's own stop
        errors = [line for line in candidates if line.at <= failure.at]
    start = len(errors) - 1
    while start > 0 and errors[start].at - errors[start - 1].at <= BURST_GAP_S:
        start -= 1
    starts = (line.at for line in relevant if _is_start(line) and line.at <= failure.at)
    return max(_select_attempt(errors[start:], max(starts, default=0.0)), key=lambda line: line.rank, default=None)


def _is_start(line: LogLine) -> bool:
    return line.source == "systemd" and line.text.startswith("Starting ")


def _select_attempt(errors: Sequence[LogLine], started_at: float) -> Sequence[LogLine]:
    """Omit the errors before a start that has its own, except for an exhaustion, which may explain both."""
    since = math.floor(started_at)  # some logs have only whole seconds
    if all(line.at < since for line in errors):
        return errors
    return [line for line in errors if line.at >= since or line.rank == Rank.EXHAUSTION]
