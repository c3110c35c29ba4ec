"""Translate an agent's exit code, output or unit state into an `OperationOutcome`.

A script in the legacy heartbeat style (resource.d) reports its status in its output, LSB scripts and OCF agents in
their exit code, and systemd in the unit's state. Contradictory output counts as STOPPED only if the exit code confirms
that. All functions are pure.
"""

from __future__ import annotations

import re
from enum import StrEnum

from hbcore.model.events import OperationOutcome


class AgentClass(StrEnum):
    """The type of a resource agent, which determines how it is called and how its status is interpreted."""

    HEARTBEAT = "heartbeat"  # resource.d
    LSB = "lsb"  # init.d
    OCF = "ocf"
    SYSTEMD = "systemd"
    DIRECTOR = "director"  # not an executable, but a configuration file of the built-in load balancer
    DRBD = "drbd"  # built into the daemon, which runs drbdadm
    SOURCE_ADDRESS = "source-address"  # IPsrcaddr, which is built into the daemon


# LSB 5.0, "Init Script Actions": 0 running, 1 and 2 dead with a pid or lock file left, 3 not running, 4 unknown.
_LSB_DEAD = (1, 2)
_LSB_NOT_RUNNING = 3
# OCF resource agent API 1.1, "Exit status codes", for `monitor`: 0 running, 190 degraded, 7 not running. A service that
# is not installed (5) cannot be running here. Any other code means that the resource has failed and may be partly
# running. As in Pacemaker, that includes "promoted" (8 and 191), because the cluster has not promoted it.
_OCF_MONITOR = {
    0: OperationOutcome.RUNNING,
    190: OperationOutcome.RUNNING,
    5: OperationOutcome.STOPPED,
    7: OperationOutcome.STOPPED,
}
# Invalid arguments, no permission, not installed, not configured ("Pacemaker Administration", "OCF Return Codes").
_OCF_HARD_ERRORS = (2, 4, 5, 6)
# org.freedesktop.systemd1.Unit, ActiveState. "activating" does not count as running: the unit may be in a restart loop.
_UNIT_STATES = {
    "active": OperationOutcome.RUNNING,
    "reloading": OperationOutcome.RUNNING,
    "refreshing": OperationOutcome.RUNNING,
    "inactive": OperationOutcome.STOPPED,
    "failed": OperationOutcome.STOPPED,
}

# The words that heartbeat takes for "running", as whole words; then weaker indications of that; then negations.
_CLEARLY_RUNNING = re.compile(r"\b(OK|[Rr]unning)\b")
_MAYBE_RUNNING = re.compile(r"OK|\b(?i:ok|running|started|active|online)\b")
_NOT_RUNNING = re.compile(
    r"\b(not\s+(ok|running|started|active|online)|isn'?t\s+running|no\s+longer\s+running"
    r"|stopped|inactive|dead|down|failed)\b",
    re.I,
)
_LEGACY_NOT_RUNNING = re.compile(r"[Nn][Oo][Tt] [Rr]unning")
# Counters, such as "0 dead letters" and "dead letters: 0", do not match.
_CLEARLY_STOPPED = re.compile(r"(?<!\d )\b(not\s+running|stopped|dead)\b(?!( \w+)?[:=] ?\d)", re.I)
# The list of actions tells the script's own usage from that of a command which it called with an empty PID.
_USAGE = re.compile(r"\busage\b.{0,200}\bstart\b.{0,80}\bstop\b|\bstart ?\| ?stop\b", re.I)
_USAGE_LINES = 3  # later lines may quote the log of the service, as `systemctl status` does
_SHELL_FAILED = (126, 127)  # the shell could not run it


def classify_exit(code: int) -> OperationOutcome:
    """Return the outcome of a start or stop: OK for exit code 0, UNKNOWN for a signal, otherwise FAILED."""
    if code < 0:
        return OperationOutcome.UNKNOWN
    return OperationOutcome.OK if code == 0 else OperationOutcome.FAILED


def classify_status(kind: AgentClass, code: int, stdout: str, stderr: str = "") -> OperationOutcome:
    """Return the outcome of a script's or OCF agent's status operation. A negative `code` means a signal."""
    if code < 0 or code in _SHELL_FAILED:
        return OperationOutcome.UNKNOWN
    if kind is AgentClass.OCF:
        return _OCF_MONITOR.get(code, OperationOutcome.FAILED)
    if any(_USAGE.search(line) for text in (stdout, stderr) for line in text.strip().splitlines()[:_USAGE_LINES]):
        return OperationOutcome.UNSUPPORTED
    if kind is AgentClass.LSB:
        outcome = _classify_lsb_status(code, stdout)
    else:
        outcome = _classify_status_text(code, stdout)
    if outcome is OperationOutcome.STOPPED_UNVERIFIED and _CLEARLY_STOPPED.search(stderr):
        return OperationOutcome.STOPPED
    return outcome


def is_hard_error(kind: AgentClass, code: int) -> bool:
    """True if the exit code says that a restart on the same node would not help."""
    return kind is AgentClass.OCF and code in _OCF_HARD_ERRORS


def classify_unit_state(active_state: str) -> OperationOutcome:
    """Return the outcome for a unit's ActiveState. Transitional states are UNKNOWN."""
    return _UNIT_STATES.get(active_state, OperationOutcome.UNKNOWN)


def _classify_lsb_status(code: int, stdout: str) -> OperationOutcome:
    """Classify an init script's status by its exit code.

    A script without a status action exits with 0, 1 or 2 as well, so these are unverified unless the output agrees.
    """
    if code == _LSB_NOT_RUNNING:
        return OperationOutcome.STOPPED
    if code in _LSB_DEAD:
        return OperationOutcome.STOPPED if _NOT_RUNNING.search(stdout) else OperationOutcome.STOPPED_UNVERIFIED
    if code == 0 and _MAYBE_RUNNING.search(_NOT_RUNNING.sub(" ", stdout)):
        return OperationOutcome.RUNNING
    if _CLEARLY_STOPPED.search(stdout):
        return OperationOutcome.FAILED
    return OperationOutcome.RUNNING_UNVERIFIED if code == 0 else OperationOutcome.UNCLEAR


def _classify_status_text(code: int, stdout: str) -> OperationOutcome:
    """Classify a heartbeat script's status by its output. The exit code only resolves ambiguous output.

    | output                                       | heartbeat | exit 0             | exit 3  | any other          |
    |----------------------------------------------|-----------|--------------------|---------|--------------------|
    | the word "OK" or "running", and no negation  | running   | RUNNING            | RUNNING | RUNNING            |
    | mixed ("running, mountd stopped")            | either    | RUNNING            | STOPPED | FAILED             |
    | vague ("ok", or "BROKEN", which has "OK")    | either    | RUNNING            | STOPPED | UNCLEAR            |
    | misread negation ("NOT OK", "isn't running") | running   | FAILED             | STOPPED | FAILED             |
    | "not running", "stopped" or "dead"           | stopped   | STOPPED            | STOPPED | STOPPED            |
    | anything else, or nothing                    | stopped   | STOPPED_UNVERIFIED | STOPPED | STOPPED_UNVERIFIED |
    """
    rest = _NOT_RUNNING.sub(" ", stdout)
    negated = rest != stdout
    if _CLEARLY_RUNNING.search(rest) and not negated:
        return OperationOutcome.RUNNING
    if code == _LSB_NOT_RUNNING:
        return OperationOutcome.STOPPED
    if _MAYBE_RUNNING.search(rest):
        if code == 0:
            return OperationOutcome.RUNNING
        return OperationOutcome.FAILED if negated else OperationOutcome.UNCLEAR
    if not negated:
        return OperationOutcome.STOPPED_UNVERIFIED
    if _CLEARLY_RUNNING.search(_LEGACY_NOT_RUNNING.sub(" ", stdout)):
        return OperationOutcome.FAILED
    return OperationOutcome.STOPPED
