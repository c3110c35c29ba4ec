"""The DRBD section of `hbctl report`."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.admin.report.collect import ClusterHistory
from hbcore.admin.report.timeline import build_timeline
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ReplicaStatus
from hbcore.cli.diagnose.report import format_report
from tests.support.api.memory_backend import sample_status


def test_report_has_the_state_and_the_configuration_problems_of_each_replica() -> None:
    replica = ReplicaStatus(
        node="node1",
        group="db",
        resource="r0",
        reported_by="node1",
        disk="Outdated",
        connection="StandAlone",
        config_problems=[Message(code="drbd-unprotected", text="protocol A")],
    )
    status = replace(sample_status(), replicas=[replica])
    text = "\n".join(format_report(build_timeline([], [], status, 0, 1), ClusterHistory([], [], {}), status, 0, 1))
    assert all(word in text for word in ("r0", "Outdated", "StandAlone", "protocol A"))
