"""What an agent's answer means. Pure.

Owns the policy for each class: a heartbeat script answers `status` by what it prints, LSB scripts and OCF agents by
their exit codes, systemd by its unit's state. Invariant: an answer that contradicts itself is UNKNOWN, never STOPPED.
Must not know processes.
"""

from __future__ import annotations

import re
from enum import StrEnum

from hbcore.model.events import OperationOutcome


class AgentClass(StrEnum):
    HEARTBEAT = "heartbeat"  # resource.d
    LSB = "lsb"  # init.d
    OCF = "ocf"
    SYSTEMD = "systemd"
    DIRECTOR = "director"  # no program: a file that our own load balancer works by


# LSB 5.0, "Init Script Actions": 0 running, 1 and 2 dead with a pid or lock file left, 3 not running, 4 unknown.
_LSB_STATUS = {
    0: OperationOutcome.RUNNING,
    1: OperationOutcome.STOPPED,
    2: OperationOutcome.STOPPED,
    3: OperationOutcome.STOPPED,
}
# OCF resource agent API 1.1, "Exit status codes", of `monitor`: 0 runs, 7 does not; 8 and 9 are of promotable ones, 190
# and 191 run degraded. What is not installed (5) runs nowhere here. All others: it failed, and may be half there.
_OCF_MONITOR = {
    0: OperationOutcome.RUNNING,
    8: OperationOutcome.RUNNING,
    190: OperationOutcome.RUNNING,
    191: OperationOutcome.RUNNING,
    5: OperationOutcome.STOPPED,
    7: OperationOutcome.STOPPED,
}
# org.freedesktop.systemd1.Unit, ActiveState. One that is "activating" again and again does not run.
_UNIT_STATES = {
    "active": OperationOutcome.RUNNING, "reloading": OperationOutcome.RUNNING, "refreshing": OperationOutcome.RUNNING,
    "inactive": OperationOutcome.STOPPED, "failed": OperationOutcome.STOPPED,
}  # fmt: skip

# What heartbeat reads as "running" where it stands as a word of its own, and what makes a person doubt that.
_CLEARLY_RUNNING = re.compile(r"\b(OK|[Rr]unning)\b")
_MAYBE_RUNNING = re.compile(r"OK|\b(?i:ok|running|started|active)\b")
_NOT_RUNNING = re.compile(
    r"\b(not\s+(ok|running|started|active)|isn'?t\s+running|no\s+longer\s+running|stopped|inactive|dead|down|failed)\b",
    re.I,
)
_LEGACY_NOT_RUNNING = re.compile(r"[Nn][Oo][Tt] [Rr]unning")
_SHELL_FAILED = (126, 127)  # the shell could not run it


def classify_exit(code: int) -> OperationOutcome:
    """start, stop: 0 is success, any other exit is not."""
    return OperationOutcome.OK if code == 0 else OperationOutcome.FAILED


def classify_status(kind: AgentClass, code: int, stdout: str) -> OperationOutcome:
    """`code` is the exit code, negative for a signal; `said` what it printed on stdout."""
    if code < 0 or code in _SHELL_FAILED:
        return OperationOutcome.UNKNOWN
    if kind is AgentClass.OCF:
        return _OCF_MONITOR.get(code, OperationOutcome.FAILED)
    if kind is AgentClass.LSB:
        conclusive = code != 0 or _MAYBE_RUNNING.search(
            stdout
        )  # many scripts know no status, and exit with 0 whatever they are asked
        return _LSB_STATUS.get(code, OperationOutcome.UNKNOWN) if conclusive else OperationOutcome.RUNNING_UNVERIFIED
    return _classify_status_text(code, stdout)


def classify_unit_state(active_state: str) -> OperationOutcome:
    """`active`: ActiveState; what is between two states is not known yet."""
    return _UNIT_STATES.get(active_state, OperationOutcome.UNKNOWN)


def _classify_status_text(code: int, stdout: str) -> OperationOutcome:
    """The exit code decides nothing alone; where the words are vague or contradict each other it settles them.

    | printed                                          | heartbeat | here                                    |
    |--------------------------------------------------|-----------|-----------------------------------------|
    | OK or running as a word, nothing that denies     | running   | running, whatever the exit code         |
    | both ("running, mountd stopped"); "ok"; "BROKEN" | either    | exit 0: running, 3: stopped, else       |
    |                                                  |           | unknown                                 |
    | a denial that heartbeat takes for a yes          | running   | exit 3: stopped, else unknown           |
    | ("NOT OK", "isn't running")                      |           |                                         |
    | "not running", "stopped", "usage", nothing       | stopped   | stopped: by the contract of the class a |
    |                                                  |           | running one says so                     |
    """
    rest = _NOT_RUNNING.sub(" ", stdout)
    negated = rest != stdout
    if _CLEARLY_RUNNING.search(rest) and not negated:
        return OperationOutcome.RUNNING
    if _MAYBE_RUNNING.search(rest):
        return {0: OperationOutcome.RUNNING, 3: OperationOutcome.STOPPED}.get(code, OperationOutcome.UNKNOWN)
    if negated and _CLEARLY_RUNNING.search(_LEGACY_NOT_RUNNING.sub(" ", stdout)):
        return OperationOutcome.STOPPED if code == 3 else OperationOutcome.UNKNOWN
    return OperationOutcome.STOPPED
