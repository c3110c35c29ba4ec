"""What the status concludes from Corosync's links and from the fence devices, with Pacemaker's tools on a CIB file."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.analysis.summary import get_fencing_state
from tests.support.pacemaker.file_cluster import SteppedCluster, status_from_file
from tests.support.pacemaker.samples import APP, DB, WITH_PRIMARY

pytestmark = pytest.mark.needs("crm_mon", "crm_simulate")

DEVICE = """<primitive id="power" class="stonith" type="fence_ipmilan"><instance_attributes id="p">
  <nvpair id="hosts" name="pcmk_host_list" value="a b"/></instance_attributes></primitive>"""


@pytest.fixture
def c(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SteppedCluster:
    return SteppedCluster(tmp_path, monkeypatch)


def test_groups_are_unknown_once_the_last_link_to_their_owner_is_down(c: SteppedCluster) -> None:
    c.start(DB + APP, WITH_PRIMARY)
    corosync = {"Node ID": "2", "stats.knet.node1.link0.connected": "0"}
    for connected, state, title in (("1", "started", "incident-link"), ("0", "unknown", "incident-node-lost")):
        status = status_from_file(c.path, corosync={**corosync, "stats.knet.node1.link1.connected": connected})
        assert [group.state for group in status.groups] == [state, state]
        assert [incident.cause.code for incident in list_incidents(status, [])] == [title]
        assert [alarm.since for alarm in status.alarms] == [status.at], "the token timeout has not passed"


def test_each_node_has_the_state_of_its_fence_devices(c: SteppedCluster) -> None:
    def list_states() -> list[str]:
        status = c.read_status()
        return [get_fencing_state(status, node) for node in status.nodes]

    c.start(DEVICE)
    assert list_states() == ["", "", ""]
    c.run("crm_attribute --name stonith-enabled --update true")
    assert list_states() == ["ok", "ok", "none"]
    c.run(f"crm_simulate --xml-file {c.path} --op-inject power_start_0@a=1 --save-output {c.path}")
    assert list_states() == ["failed", "failed", "none"]


@pytest.mark.parametrize(("score", "covered"), [("-INFINITY", ["b"]), ("-1", ["b"]), ("0", ["a", "b"])])
def test_device_covers_a_node_only_if_another_node_may_use_it(
    c: SteppedCluster, score: str, covered: list[str]
) -> None:
    c.start(DEVICE, f'<rsc_location id="avoid" rsc="power" node="b" score="{score}"/>', nodes="ab")
    c.run("crm_attribute --name stonith-enabled --update true")
    status = c.read_status()
    assert [device.node for device in status.fence_devices] == covered
    assert (evaluate_health(status).state == "ok") is (len(covered) == 2)
