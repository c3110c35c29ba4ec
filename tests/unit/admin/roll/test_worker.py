"""When a roll's worker gives up, and what it then restores."""

from __future__ import annotations

import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from hbcore.admin.roll import worker
from hbcore.api.errors import make_message
from hbcore.api.requests.roll import RollOptions, RollPlan, RollRecord, RollTurn, TurnState
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ClusterStatus
from tests.support.tui.memory_cluster import healthy_status


class RecordingWorker(worker.RollWorker):
    """A worker that has stopped the group db, and began its reboot `away_s` ago."""

    def __init__(self, away_s: float = 0) -> None:
        plan = RollPlan(cluster="shop", options=RollOptions(reboot=True, timeout=900), turns=[RollTurn(node="a")])
        state = TurnState(holds_standby=True, stopped=["db"])
        at = time.time() - away_s
        super().__init__(
            RollRecord(id="1" * 16, node="a", plan=plan, has_begun=True, step="rebooting", step_at=at, state=state)
        )
        self.verbs: list[str] = []

    async def _pin_moved_groups(self) -> None:
        self.verbs.append("pin")

    async def _execute(self, action: Action) -> None:
        self.verbs.append(action.verb)


@pytest.fixture(autouse=True)
def state_dir(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HBCORE_STATE", str(tmp_path))
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path / "run"))


@pytest.mark.parametrize(("away_s", "verbs"), [(60, ["pin", "online", "group-start"]), (86_400, [])])
async def test_manual_group_is_started_again_only_if_its_node_returns_in_time(away_s: float, verbs: list[str]) -> None:
    node = RecordingWorker(away_s)
    await node._stop(make_message("roll-peer-stopped", node="b"))
    assert node.verbs == verbs


@pytest.mark.parametrize("code", ["failover-no-standby", "pcmk-failover-blocked"])
async def test_redundancy_is_required_only_after_the_standby_has_ended(
    code: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    healthy = healthy_status(1000.0)
    groups = [replace(group, failover_blocker=Message(code=code, text="")) for group in healthy.groups]

    async def get_status() -> ClusterStatus:
        return replace(healthy, groups=groups)

    node = RecordingWorker()
    node.order = []
    monkeypatch.setattr(node.cluster, "get_status", get_status)
    assert await node._find_join_obstacle() is None
    obstacle = await node._find_final_obstacle()
    assert obstacle is not None and obstacle.code == code


async def test_grace_period_begins_after_a_temporary_obstacle(monkeypatch: pytest.MonkeyPatch) -> None:
    clock = SimpleNamespace(now_s=0.0)
    monkeypatch.setattr(worker, "time", SimpleNamespace(monotonic=lambda: clock.now_s, time=time.time))
    monkeypatch.setattr(worker, "POLL_INTERVAL_S", 0)
    obstacles = [make_message("roll-cluster-busy")] * 10 + [make_message("roll-node-absent", node="b")] * 9

    async def find_obstacle() -> Message | None:
        clock.now_s += 10
        return obstacles.pop(0)

    with pytest.raises(worker.RollStoppedError):
        await RecordingWorker()._await(find_obstacle, is_patient=False)
    assert clock.now_s == 100 + worker.GRACE_S + 10
