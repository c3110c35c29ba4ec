"""What counts as having served, judged on a real engine with scripted agents."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.daemon.monitors.last_served import PROBATION_NS, REFRESH_NS, LastServedMonitor
from hbcore.host.process.async_writer import flush_all
from hbcore.host.storage.node_state import LAST_SERVED_FILE
from hbcore.model.config import OnFail, Resource, ResourcePolicy
from hbcore.model.events import OperationOutcome
from hbcore.model.heartbeat import OwnershipState
from tests.support.engine.single_node import SingleNode, owner_node

FLUSH_TIMEOUT_S = 30.0


def watch(node: SingleNode, state_dir: Path) -> LastServedMonitor:
    monitor = LastServedMonitor(node.engine.state, state_dir)
    monitor.observe(node.now)
    assert flush_all(FLUSH_TIMEOUT_S)
    return monitor


def test_time_survives_a_restart_and_a_rename_but_not_other_resources(tmp_path: Path) -> None:
    times = watch(owner_node(), tmp_path).list_times()
    assert list(times) == ["web"]
    standby = SingleNode()
    monitor = watch(standby, tmp_path)
    assert monitor.list_times() == times
    (group,) = standby.config.groups
    address, httpd = group.resources
    for edited, expected in (
        (replace(group, title="shop"), times),
        (replace(group, resources=(address, replace(httpd, policy=replace(httpd.policy, restarts=9)))), times),
        (replace(group, resources=(address, replace(httpd, args=("other.conf",)))), {}),
        (replace(group, resources=(address, httpd, Resource("db", "script", "db"))), {}),
        (group, times),
    ):
        standby.engine.load_config(replace(standby.config, groups=(edited,)), standby.now)
        assert monitor.list_times() == expected


def test_copy_of_another_nodes_disk_is_untested(tmp_path: Path) -> None:
    assert watch(owner_node(), tmp_path).list_times()
    assert not watch(SingleNode(index=1), tmp_path).list_times()


def test_service_whose_crash_is_ignored_has_not_served(tmp_path: Path) -> None:
    node = owner_node(extra_resources=(Resource("db", "script", "db", policy=ResourcePolicy(on_fail=OnFail.IGNORE)),))
    monitor = watch(node, tmp_path)
    assert monitor.list_times()
    node.started.discard("db")
    node.run(11_000, node.heartbeat(epoch=4), step_ms=100)
    assert node.group.lifecycle.is_serving
    monitor.observe(node.now)
    assert not monitor.list_times()


def test_failed_start_leaves_the_node_untested(tmp_path: Path) -> None:
    node = SingleNode()
    node.failing.add("httpd")
    monitor = watch(node, tmp_path)
    for _ in range(100):
        node.run(20, node.heartbeat(OwnershipState.RELEASED, 4))
        monitor.observe(node.now)
        assert not monitor.list_times()
    assert "httpd" in node.resources_run("start")


@pytest.mark.parametrize(("uptime_ns", "has_served"), [(0, False), (PROBATION_NS, True)])
def test_service_that_crashes_at_once_has_not_served(tmp_path: Path, uptime_ns: int, has_served: bool) -> None:
    node = owner_node()
    monitor = watch(node, tmp_path)
    node.started.discard("httpd")
    node.start_outcome = OperationOutcome.FAILED
    node.run(11_000, node.heartbeat(epoch=4), step_ms=100)
    assert not node.group.lifecycle.is_serving
    monitor.observe(node.now + uptime_ns)
    assert flush_all(FLUSH_TIMEOUT_S)
    assert bool(watch(SingleNode(), tmp_path).list_times()) is has_served


def test_unwritable_disk_loses_nothing_and_is_retried(tmp_path: Path) -> None:
    state_dir = tmp_path / "missing"
    node = owner_node()
    monitor = watch(node, state_dir)
    assert monitor.list_times()
    state_dir.mkdir()
    monitor.observe(node.now + REFRESH_NS)
    assert flush_all(FLUSH_TIMEOUT_S)
    assert watch(SingleNode(), state_dir).list_times() == monitor.list_times()


@pytest.mark.parametrize("content", [b"", b"[1]", b'{"a": "b"}', b'{"\xff": 1}'])
def test_damaged_file_means_untested(tmp_path: Path, content: bytes) -> None:
    (tmp_path / LAST_SERVED_FILE).write_bytes(content)
    monitor = watch(SingleNode(), tmp_path)
    assert not monitor.list_times()
    assert [Path(file.moved_to).read_bytes() for file in monitor.damaged_files] == [content]
