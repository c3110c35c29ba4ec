"""Recordings from real daemons: replaying them must produce the same engine decisions."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until
from tests.tools.record_incidents import record_incident, replay_recordings

pytestmark = pytest.mark.system


def test_replay_explains_and_reproduces_a_takeover(cluster: Cluster) -> None:
    cluster.power_off("node1")
    cluster.wait_served(by="node2")
    until(lambda: "taken over by" in cluster.hbctl("node2", "replay").out)
    result = cluster.hbctl("node2", "replay", "--since", "10m")
    assert result.code == 0 and result.out.rstrip().endswith("replay matches"), result
    files = list((cluster.directory("node2", "state") / "recordings").iterdir())
    assert {oct(path.stat().st_mode & 0o777) for path in files} == {"0o600"}


@pytest.mark.slow
@pytest.mark.parametrize("name", ["daemon-killed", "pulse-killed"])  # a new daemon begins a new recording
def test_recorded_incident_replays_identically(name: str, tmp_path: Path) -> None:
    record_incident(name, tmp_path / name)
    for path, result in replay_recordings(tmp_path / name).items():
        assert result.is_identical, f"{path}: {result.first_difference or result.error}"
