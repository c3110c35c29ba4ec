"""What real daemons decided is played again, and is decided the same."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until
from tests.tools.record_incidents import INCIDENTS, record_incident, replay_recordings

pytestmark = pytest.mark.system


def test_a_takeover_is_told_and_played_where_it_happened(cluster: Cluster) -> None:
    cluster.power_off("node1")
    cluster.wait_served(by="node2")
    until(lambda: "takes it over, since" in cluster.hbctl("node2", "replay").out)
    done = cluster.hbctl("node2", "replay", "--since", "10m")
    assert done.code == 0 and done.out.rstrip().endswith("the same"), done
    files = list((cluster.directory("node2", "state") / "recordings").iterdir())
    assert {oct(path.stat().st_mode & 0o777) for path in files} == {"0o600"}


@pytest.mark.slow
@pytest.mark.parametrize("name", INCIDENTS)
def test_each_incident_is_decided_the_same(name: str, tmp_path: Path) -> None:
    record_incident(name, tmp_path / name)
    for path, one in replay_recordings(tmp_path / name).items():
        assert one.is_identical, f"{path}: {one.first or one.broke}"
