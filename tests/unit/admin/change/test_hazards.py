"""Test which changes need consent, and that a harmless preview does not confirm one that has become dangerous."""

from __future__ import annotations

from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace

from hbcore.admin import dispatch, whole_cluster
from hbcore.admin.change.hazards import find_immediate_hazard
from hbcore.admin.cluster_nodes import ClusterNodes
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.host import NodeDescription, RemoveGates, StartDaemon
from hbcore.api.schema.changes import ApplyResult, DraftResult, Hazard
from hbcore.model.config import MANUAL_TAKEOVER, SECOND, ClusterConfig, StaleData
from tests.support.api.memory_backend import sample_status
from tests.support.engine.majority import database_config
from tests.support.sim.configs import with_fence_devices

PREVIEW = DraftResult(command="", steps=[make_message("start-all-step-groups")], base="digest")


def build_config(**options: Any) -> ClusterConfig:
    config = database_config()
    return replace(config, groups=(replace(config.groups[0], **options),))


def find_code(before: ClusterConfig, after: ClusterConfig, *, owner: str = "node1", absent: str = "node1") -> str:
    status = sample_status(owner)
    status = replace(status, groups=[replace(status.groups[0], name="mysqld0")])
    hazard = find_immediate_hazard(before, after, status, absent.split())
    return hazard.message.code if hazard else ""


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (build_config(takeover_delay_ns=MANUAL_TAKEOVER), build_config()),
        (build_config(takeover_delay_ns=600 * SECOND), build_config(takeover_delay_ns=SECOND)),
        (build_config(), build_config(exclusive=False)),
        (build_config(), build_config(accepts_unfenced_disk=True)),
        (build_config(), build_config(stale_data=StaleData.ALLOW)),
        (with_fence_devices(build_config()), build_config()),
    ],
)
def test_weaker_protection_needs_consent_only_while_the_owner_is_absent(
    before: ClusterConfig, after: ClusterConfig
) -> None:
    assert find_code(before, after) == "hazard-takeover"
    assert find_code(before, after, absent="") == find_code(before, after, owner="node2") == ""
    assert find_code(after, before) != "hazard-takeover"


def test_new_fence_device_needs_consent_only_for_an_absent_node() -> None:
    fenced = with_fence_devices(build_config())
    assert find_code(build_config(), fenced) == "hazard-fence"
    assert find_code(build_config(), fenced, absent="") == find_code(fenced, fenced) == ""


@pytest.mark.parametrize("count", [2, 3])
@pytest.mark.parametrize("fenceable", [[], ["node2"]])
def test_cold_start_without_a_node_needs_consent_if_a_majority_can_fence_it(fenceable: list[str], count: int) -> None:
    names = ["node1", "node2", "node3"][:count]
    node = NodeDescription(node="node1", cluster="", nodes=names, fenceable=fenceable, is_running=False)
    channel = mock.Mock(preview=lambda request: PREVIEW)
    nodes = ClusterNodes("node1", {"node1": channel}, {"node1": node}, {"node2": ControlError("timeout", "no answer")})
    hazard = whole_cluster.plan_start(nodes, StartDaemon()).preview.hazard
    assert ([hazard.name] if hazard else []) == (fenceable if count > 2 else [])


@pytest.mark.parametrize(("count", "warning"), [(2, "start-all-step-absent-peer"), (3, "start-all-step-absent")])
def test_start_without_a_node_announces_fencing_only_to_a_majority(count: int, warning: str) -> None:
    node = NodeDescription(node="node1", cluster="", nodes=["node1", "node2", "node3"][:count], is_running=False)
    channel = mock.Mock(preview=lambda request: PREVIEW)
    nodes = ClusterNodes("node1", {"node1": channel}, {"node1": node}, {"node2": ControlError("timeout", "no answer")})
    assert whole_cluster.plan_start(nodes, StartDaemon()).preview.steps[-1].code == warning


def test_start_that_fails_on_every_node_gives_the_error_of_each() -> None:
    node = NodeDescription(node="node1", cluster="", nodes=["node1", "node2"], is_running=False)
    channel = mock.Mock(preview=mock.Mock(side_effect=ControlError("no-systemd", "No systemd.")))
    nodes = ClusterNodes("node1", {"node1": channel}, {"node1": node}, {"node2": ControlError("timeout", "No answer.")})
    with pytest.raises(ControlError, match=r"^Could not start node2: No answer\. Could not start node1: No systemd\.$"):
        whole_cluster.plan_start(nodes, StartDaemon())


def test_change_that_becomes_dangerous_after_its_preview_is_refused(tmp_path: Path) -> None:
    hazard = Hazard(message=make_message("hazard-fence", node="node2"), name="node2")
    plan = dispatch.ChangePlan(PREVIEW, lambda on_progress: ApplyResult(changed=True)).add_hazard(hazard)
    context = dispatch.AdminContext(config_dir=tmp_path)
    with mock.patch.object(dispatch, "_plan", return_value=plan):
        refused = dispatch.apply_change(RemoveGates(), context, PREVIEW.base, print)
        assert refused.refusal is not None and (refused.changed, refused.refusal.code) == (False, "state-changed")
        assert dispatch.apply_change(RemoveGates(), context, plan.preview.base, print).changed
