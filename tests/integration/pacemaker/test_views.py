"""What the TUI makes of a status from Pacemaker's real tools on a CIB file."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.api.analysis.split_brain import build_node_view
from hbcore.api.analysis.status_delta import compute_delta, stabilize
from hbcore.api.analysis.summary import get_fencing_state
from hbcore.pacemaker.snapshot import CRM_MON_ARGV
from hbtui.views.alarm_list import render_matrix
from screens.actions.group import is_in_maintenance
from tests.support.pacemaker.file_cluster import SteppedCluster, run_tool, status_from_file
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


def test_alarm_page_asks_to_check_a_lost_node_only_until_it_is_fenced(c: SteppedCluster) -> None:
    def render(fence_history: str) -> str:
        mon = run_tool(c.path, *CRM_MON_ARGV).replace("</nodes>", f"</nodes>{fence_history}", 1)
        status = status_from_file(c.path, mon)
        lines = render_matrix(status, {"a": build_node_view(status, 0.0)}, {}, (), {}, 0.0)
        return "".join(text for line in lines for text, _ in line)

    c.run(f"crm_simulate --xml-file {c.path} --node-fail c --save-output {c.path}")
    assert "whether c is up" in render("")
    c.transition()
    fenced = '<fence_history><fence_event target="c" action="reboot" status="success"/></fence_history>'
    assert "whether c is up" not in render(fenced)


def test_group_with_an_unmanaged_member_can_begin_and_then_end_a_maintenance(c: SteppedCluster) -> None:
    c.run("crm_resource --resource web --meta --set-parameter is-managed --parameter-value false")
    assert not is_in_maintenance(c.read_group("app"))
    c.run("crm_resource --resource app --meta --set-parameter maintenance --parameter-value true")
    assert is_in_maintenance(c.read_group("app"))
