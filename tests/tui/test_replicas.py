"""How DRBD replicas appear in the TUI, in hbctl, in the metrics and in the history."""

from __future__ import annotations

import io
from typing import Any

from msgspec.structs import replace

from hbcore.admin.metrics.prometheus import build_metrics, format_metrics
from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.risks import list_risks
from hbcore.api.analysis.status_delta import apply_delta, compute_delta, stabilize
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ClusterStatus, ReplicaStatus
from hbcore.cli.render import Colorizer
from hbcore.cli.status_text import format_status
from hbtui.state.model import AppModel
from hbtui.views.detail import render_detail
from hbtui.views.overview import GroupTable
from tests.support.tui.memory_cluster import NODE1, NODE2, get_view, healthy_status


def status_of(node: str, percent: float = 42.9, **target: Any) -> ClusterStatus:
    """Return the status of a node during a resync from NODE1 to NODE2. `target` changes the replica of NODE2."""
    status = healthy_status(5000.0)
    group = status.groups[0]
    common = ReplicaStatus(
        node=NODE1,
        group=group.name,
        resource="r0",
        promoted_by=group.resources[-1].name,
        reported_by=node,
        state="resyncing",
        resync_percent=percent,
        out_of_sync_bytes=int((100 - percent) * 1e6),
    )
    replicas = [
        replace(common, role="Primary", disk="UpToDate", connection="SyncSource"),
        replace(common, node=NODE2, role="Secondary", disk="Inconsistent", connection="SyncTarget", **target),
    ]
    return replace(status, node=node, groups=[group], replicas=replicas)


def test_tui_shows_a_peers_own_report_only_while_it_is_fresh() -> None:
    now = [100.0]
    model, own = AppModel(clock=lambda: now[0]), status_of(NODE1)
    for target, status in (("a", own), ("b", status_of(NODE2, state="split-brain"))):
        model.store.add_source(target).phase = "live"
        model.store.publish(target, status, now[0])
    group = own.groups[0]

    def render(key: str) -> str:
        lines = render_detail(get_view(model), [], key, model.build_view())
        return "\n".join("".join(run for run, _ in line) for line in lines)

    def render_note() -> str:
        _, (row,) = GroupTable().build(get_view(model), model.build_view(), {group.name: []}, ())
        return row.cells[-1][0][0]

    for key in (f"group:{group.name}", f"resource:{group.name}/{group.resources[-1].name}", f"node:{NODE2}"):
        assert "split-brain" in render(key) and "Secondary  Inconsistent  SyncTarget" in render(key)
    assert "r0" not in render(f"resource:{group.name}/{group.resources[0].name}")
    assert "%" not in render_note() and evaluate_health(get_view(model)).state == "critical"
    now[0] += 60
    model.store.publish("a", own, now[0])
    assert "split-brain" not in render(f"group:{group.name}") and render_note().endswith("42%")


def test_status_has_a_row_for_each_replica_and_marks_a_second_hand_one() -> None:
    for wide in (False, True):
        lines = format_status(status_of(NODE1), Colorizer(io.StringIO()), 0.0, wide=wide)
        first, second = (number for number, line in enumerate(lines) if line.split()[:1] == ["r0"])
        assert lines[first].split()[-6:] == [NODE1, "resyncing", "Primary", "UpToDate", "SyncSource", "42%"]
        assert second == first + 1 and NODE2 in lines[second] and NODE1 in lines[second + 1]


def test_metrics_describe_only_the_nodes_own_replica() -> None:
    metrics = {metric.name: metric.samples for metric in build_metrics(status_of(NODE2, 50.0))}
    for name, state in (("state", "resyncing"), ("disk_state", "Inconsistent"), ("connection", "SyncTarget")):
        assert [(s.labels["node"], s.labels["state"]) for s in metrics[f"hbcore_drbd_{name}"] if s.value] == [
            (NODE2, state)
        ]
    assert [s.value for name in ("primary", "resync_ratio") for s in metrics[f"hbcore_drbd_{name}"]] == [0, 0.5]
    unreadable = format_metrics(build_metrics(status_of(NODE2, state="unknown")))
    assert "hbcore_drbd_state" in unreadable and "hbcore_drbd_primary" not in unreadable


def test_history_records_only_the_milestones_of_a_resync() -> None:
    recorded, deltas = stabilize(status_of(NODE1, 0.0), None), 0
    for tenths in range(1, 1000, 7):
        if delta := compute_delta(recorded, stabilize(status_of(NODE1, tenths / 10), recorded)):
            recorded, deltas = apply_delta(recorded, delta, recorded.at), deltas + 1
    assert deltas == 3 and recorded.replicas[0].resync_percent == 75


def test_both_kinds_of_gap_h8_are_one_risk() -> None:
    status = healthy_status(5000.0)
    gaps = [Message(code=code, text=code) for code in ("H8", "H8-allowed")]
    groups = [
        replace(status.groups[0], name=gap.code, protection=replace(status.protection, gaps=[gap])) for gap in gaps
    ]
    risks = list_risks(replace(status, groups=groups, protection=replace(status.protection, gaps=gaps)))
    assert [risk.groups for risk in risks if risk.name == "stale-data"] == [["H8", "H8-allowed"]]
