"""How the results of health checks appear in the TUI, `hbctl status`, the metrics and the history."""

from __future__ import annotations

import io

from msgspec.structs import replace

from hbcore.admin.metrics.prometheus import build_metrics
from hbcore.api.analysis.status_delta import apply_delta, compute_delta, stabilize
from hbcore.api.schema.status import CheckState, CheckStatus, ClusterStatus
from hbcore.cli.render import Colorizer
from hbcore.cli.status_text import format_status
from hbtui.state.model import AppModel
from hbtui.views.detail import render_detail
from tests.support.tui.memory_cluster import NODE1, NODE2, get_view, healthy_status


def status_of(node: str, at: float, state: CheckState, output: str) -> ClusterStatus:
    """Return the status of a node whose check ran 7 s ago. The check passes on NODE1 and fails on NODE2."""
    status = healthy_status(at)
    group = replace(status.groups[0], health={NODE1: "passing", NODE2: "failing"})
    check = CheckStatus(node=node, group=group.name, name="proxy", state=state, checked_at=at - 7, output=output)
    return replace(status, node=node, groups=[group], checks=[check])


def test_group_detail_shows_a_peers_result_while_it_is_fresh_even_if_its_clock_differs() -> None:
    now = [100.0]
    model = AppModel(clock=lambda: now[0])
    own = status_of(NODE1, 5000.0, "passing", "fine")
    for target, status in (("a", own), ("b", status_of(NODE2, 9000.0, "failing", "refused"))):
        model.store.add_source(target).phase = "live"
        model.store.publish(target, status, now[0])

    def render() -> str:
        lines = render_detail(get_view(model), [], f"group:{own.groups[0].name}", model.build_view())
        (line,) = (text for line in lines if "failing" in (text := "".join(run for run, _ in line)))
        return line

    assert "proxy" in render() and "refused" in render() and " 7" in render()
    now[0] += 60
    model.store.publish("a", own, now[0])
    assert "refused" not in render()


def test_resources_of_a_group_in_maintenance_come_from_the_owners_status() -> None:
    model = AppModel(clock=lambda: 100.0)

    def publish(node: str, resource_state: str) -> None:
        status = healthy_status(5000.0)
        resources = [replace(resource, state=resource_state, node=NODE2) for resource in status.groups[0].resources]
        group = replace(status.groups[0], state="maintenance", node=NODE2, resources=resources)
        status = replace(status, node=node, groups=[group])
        model.store.add_source(node).phase = "live"
        model.store.publish(node, status, 100.0)

    publish(NODE1, "unknown")
    publish(NODE2, "stopped")
    assert {resource.state for resource in get_view(model).groups[0].resources} == {"stopped"}


def test_hbctl_status_falls_back_to_the_heartbeat_for_a_node_without_details() -> None:
    lines = format_status(status_of(NODE1, 5000.0, "passing", "all is fine"), Colorizer(io.StringIO()), 0.0, wide=True)
    index = next(index for index, line in enumerate(lines) if "proxy" in line)
    assert {NODE1, "passing"} <= set(lines[index].split()) and lines[index + 1].strip() == "all is fine"
    assert {NODE2, "failing"} <= set(lines[index + 2].split())


def test_metrics_have_the_state_and_time_and_only_a_failures_output() -> None:
    metrics = {metric.name: metric.samples for metric in build_metrics(status_of(NODE2, 5000.0, "failing", "refused"))}
    assert [s.labels["state"] for s in metrics["hbcore_check_state"] if s.value] == ["failing"]
    assert [s.value for s in metrics["hbcore_check_last_run_timestamp_seconds"]] == [4993.0]
    assert [(s.labels["node"], s.labels["output"]) for s in metrics["hbcore_check_failure"]] == [(NODE2, "refused")]
    assert "hbcore_check_failure" not in {m.name for m in build_metrics(status_of(NODE1, 5000.0, "passing", "fine"))}


def test_history_records_a_change_of_state_but_not_every_run() -> None:
    status = status_of(NODE1, 5000.0, "passing", "PID 1")
    first, (check,) = stabilize(status, None), status.checks
    rerun = replace(status, checks=[replace(check, checked_at=5000.0, output="PID 2")])
    assert compute_delta(first, stabilize(rerun, first)) is None
    failed = replace(status, checks=[replace(check, state="failing", output="refused")])
    delta = compute_delta(first, stabilize(failed, first))
    assert delta is not None and apply_delta(first, delta, 5001.0).checks[0].output == "refused"
