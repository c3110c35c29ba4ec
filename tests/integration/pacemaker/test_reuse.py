"""What the backend may reuse to save Pacemaker's tools a run, with the real tools on a CIB file."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.api.schema.actions import NAME_LEVEL, Action
from hbcore.api.schema.base import ActorInfo
from hbcore.pacemaker import backend, planner, snapshot
from hbcore.pacemaker.status import Observation
from tests.support.pacemaker.file_cluster import SteppedCluster
from tests.support.pacemaker.samples import APP, PREFERS_A

pytestmark = pytest.mark.needs("crm_mon", "crm_simulate")

MOVE = Action(verb="group-move", group="app", node="b")


@pytest.fixture
def c(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SteppedCluster:
    cluster = SteppedCluster(tmp_path, monkeypatch)
    cluster.start(APP, PREFERS_A)
    return cluster


@pytest.mark.parametrize(
    ("case", "plans"), [("script", 1), ("old", 2), ("confirmed", 2), ("another action", 2), ("concurrent change", 2)]
)
def test_only_a_scripts_new_plan_is_reused(
    c: SteppedCluster, monkeypatch: pytest.MonkeyPatch, case: str, plans: int
) -> None:
    planned, plan_action = [], planner.plan_action

    async def count_plan(action: Action, now: Observation) -> planner.CrmCommandPlan:
        planned.append(action)
        return await plan_action(action, now)

    async def move() -> None:
        server = await backend.PacemakerBackend.create()
        plan = await server.plan_action(replace(MOVE, node="c") if case == "another action" else MOVE)
        if case == "concurrent change":
            c.run("crm_attribute --name batch-limit --update 7")
        action = replace(MOVE, max_level=NAME_LEVEL, plan_digest=plan.digest if case == "confirmed" else None)
        assert (await server.execute_action(action, ActorInfo())).accepted

    monkeypatch.setattr(planner, "plan_action", count_plan)
    monkeypatch.setattr(backend, "MAX_REUSE_S", 0 if case == "old" else 3600)
    asyncio.run(move())
    assert len(planned) == plans
    assert [pin.get("node") for pin in c.find("rsc_location[@id='cli-prefer-app']")] == ["b"]
    assert bool(c.find("nvpair[@name='batch-limit']")) == (case == "concurrent change")


def test_corosync_is_read_again_once_a_node_has_changed(c: SteppedCluster) -> None:
    first = asyncio.run(snapshot.capture())
    c.replace_tool("corosync-quorumtool", "echo Total votes: 2")
    assert asyncio.run(snapshot.capture(first)).corosync["Total votes"] == "3"
    c.transition("--node-down c")
    assert asyncio.run(snapshot.capture(first)).corosync["Total votes"] == "2"
