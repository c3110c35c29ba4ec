"""What the TUI makes of a status from Pacemaker's real tools on a CIB file."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.api.analysis.status_delta import compute_delta, stabilize
from hbcore.api.analysis.summary import get_fencing_state
from tests.support.pacemaker.file_cluster import SteppedCluster
from tests.support.pacemaker.samples import APP

pytestmark = pytest.mark.needs("crm_mon", "crm_simulate")

DEVICE = '<primitive id="power" class="stonith" type="fence_dummy"/>'


@pytest.fixture
def c(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SteppedCluster:
    cluster = SteppedCluster(tmp_path, monkeypatch)
    cluster.start(APP + DEVICE)
    cluster.run("crm_attribute --name stonith-enabled --update true")
    return cluster


def test_history_has_the_state_of_fencing_and_stays_idle(c: SteppedCluster) -> None:
    recorded = stabilize(c.read_status(), None)
    assert [get_fencing_state(recorded, node) for node in recorded.nodes] == ["ok"] * 3
    assert compute_delta(recorded, stabilize(c.read_status(), recorded)) is None
