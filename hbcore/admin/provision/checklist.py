"""Arrange the findings of the preflight checks as a matrix, with a row per subject and a column per node."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Literal

from msgspec import Struct

from hbcore.admin.provision.plan import ProvisionStep
from hbcore.api.doctor.rules import MISSING_AGENT_CODES, DoctorFinding
from hbcore.api.requests.adoption import AdoptServices
from hbcore.messages import format_message

# "planned": the plan fixes it. "unknown": it could not be checked.
CheckState = Literal["error", "warning", "planned", "unknown", "ok"]
_WORST_FIRST: tuple[CheckState, ...] = ("error", "warning", "planned", "unknown", "ok")

# The prefixes of the codes that belong to each subject. The last one takes all others.
SUBJECTS: dict[str, tuple[str, ...]] = {
    "access": ("setup-access",),
    "names": ("dr-unresolved", "dr-loopback", "dr-node-name", "dr-duplicate", "dr-peer-is-self", "dr-clock"),
    "network": ("dr-port", "dr-unchecked-network", "setup-heartbeats", "setup-tunnel", "setup-no-ucast", "device-"),
    "managers": ("dr-manager", "dr-keepalived", "setup-former-peer"),
    "address": ("setup-address", "vip-"),
    "services": ("adopt-", "unit-", "dr-service", "dr-mount", "dr-account", "dr-unknown-owner", *MISSING_AGENT_CODES),
    "other": ("",),
}


class CheckIssue(Struct, frozen=True):
    """A check that did not pass on one node. `fix` is what the administrator should do, or ""."""

    subject: str
    node: str
    state: CheckState
    code: str
    text: str
    fix: str = ""


class Checklist(Struct, frozen=True):
    """The results of the preflight checks.

    Attributes:
        nodes: The nodes that were checked.
        subjects: The keys of `SUBJECTS` that were checked.
        issues: What did not pass, the worst first. It may concern other nodes too.
    """

    nodes: list[str]
    subjects: list[str]
    issues: list[CheckIssue]

    @property
    def has_errors(self) -> bool:
        return any(issue.state == "error" for issue in self.issues)

    def get_state(self, subject: str, node: str) -> CheckState:
        return next((i.state for i in self.issues if (i.subject, i.node) == (subject, node)), "ok")


def build_checklist(
    nodes: Sequence[str], findings: Sequence[DoctorFinding], steps: Sequence[ProvisionStep], skipped: Sequence[str] = ()
) -> Checklist:
    """Return the matrix for a plan. The subjects in `skipped` do not apply, and are listed only if they have issues."""
    issues = sorted((*_convert_findings(findings), *_list_planned(steps)), key=lambda i: _WORST_FIRST.index(i.state))
    subjects = [name for name in SUBJECTS if name not in skipped or any(issue.subject == name for issue in issues)]
    return Checklist(list(nodes), subjects, issues)


def _convert_findings(findings: Sequence[DoctorFinding]) -> Iterator[CheckIssue]:
    states: dict[str, CheckState] = {"error": "error", "warning": "warning"}
    for finding in findings:
        subject = next(name for name, prefixes in SUBJECTS.items() if finding.code.startswith(prefixes))
        state = states.get(finding.severity, "unknown")
        yield CheckIssue(subject, finding.node, state, finding.code, finding.format_text(), finding.format_fix())


def _list_planned(steps: Sequence[ProvisionStep]) -> Iterator[CheckIssue]:
    for step in steps:
        if isinstance(step.request, AdoptServices):
            text = format_message("setup-will-fix", text=step.text)
            yield CheckIssue("services", step.node, "planned", "setup-will-fix", text)
