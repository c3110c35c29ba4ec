"""Report when each standby last ran its groups. No inspection can replace a start, so these are notes, not problems."""

from __future__ import annotations

from collections.abc import Iterator

from hbcore.api.analysis.standbys import can_test_failover, list_standbys
from hbcore.api.doctor.rules import DoctorFinding
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages.time_format import format_date


def diagnose_standbys(status: ClusterStatus) -> list[DoctorFinding]:
    """Return the notes for all standbys in a merged status."""
    return [finding for node in status.nodes for finding in _diagnose_standby(status, node.name)]


def _diagnose_standby(status: ClusterStatus, node: str) -> Iterator[DoctorFinding]:
    standbys = [(group, record.at) for group, record in list_standbys(status) if record.node == node]
    if ran := [f"{group.display_name} ({format_date(at)})" for group, at in standbys if at is not None]:
        yield DoctorFinding(node, "note", "dr-standby-ran", "", {"groups": ", ".join(ran)})
    if untested := [group for group, at in standbys if at is None]:
        testable = next((group.display_name for group in untested if can_test_failover(group)), "")
        args = {"groups": ", ".join(group.display_name for group in untested), "group": testable}
        yield DoctorFinding(node, "note", "dr-standby-untested", "fix-standby-test" if testable else "", args)
    is_candidate = any(node in group.prefer for group in status.groups)
    has_answered = any(record.node == node for group in status.groups for record in group.last_served)
    if is_candidate and not has_answered:
        yield DoctorFinding(node, "note", "dr-standby-unknown", "")
