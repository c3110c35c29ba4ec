"""Commands for Patroni's leader that arrive on two nodes at once. The real backends run on the simulator's engines."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator
from contextvars import ContextVar
from functools import partial
from unittest import mock

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.cluster_view import PeerStatus
from hbcore.api.schema.actions import NAME_LEVEL, Action
from hbcore.api.schema.base import ActorInfo
from hbcore.api.schema.status import CheckStatus, ClusterStatus
from hbcore.daemon.api import leader_commands
from hbcore.daemon.api.backend import DaemonBackend
from hbcore.daemon.api.peer_clients import PeerClients
from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.daemon.api.switchover_run import SwitchoverRunner
from hbcore.history.event_log import EventLog
from hbcore.model.config import MS, AllFail, CheckDef, CheckKind
from tests.support.daemon.patroni import build_report
from tests.support.engine.backend import get_engine
from tests.support.engine.majority import MajoritySim
from tests.support.sim.configs import build_cluster

GROUP = "httpd0"
CHECK = CheckDef("pg", CheckKind.PATRONI, "http://127.0.0.1:8008", 200 * MS, 200 * MS, 1, 1, leader=True)
STANDBY_LEADER = Action(verb="standby", node="node1")
STANDBY_REPLICA = Action(verb="standby", node="node2")
_RUNNING_ON = ContextVar[int]("running_on")  # each node has its own clock


class Site:
    """The leader node1, its replica node2, and a witness. A switchover that has begun never ends."""

    def __init__(self) -> None:
        config = build_cluster(3, witnesses=1)
        group = replace(config.groups[0], checks=(CHECK,), all_fail=AllFail.STOP)
        self.sim = MajoritySim(replace(config, groups=(group,)), lambda sim: sim.node(2).failing_checks.add(CHECK.name))
        self.backends = {number: self._create_backend(number) for number in (1, 2, 3)}

    def _create_backend(self, number: int) -> DaemonBackend:
        machine, engine, unused = self.sim.node(number), get_engine(self.sim, number), mock.Mock()
        return DaemonBackend(
            engine,
            EventLog(machine.name, None, lambda _: None),
            partial(self._build_status, number),
            machine.send_event,
            outputs=unused,
            catalog=unused,
            peers=mock.Mock(PeerClients, fetch_statuses=self._fetch_statuses),
            config_worker=unused,
            directors=unused,
            history=unused,
            switchovers=SwitchoverRunner(engine, lambda task: task.close(), unused, unused),
        )

    def _build_status(self, number: int, *, for_merging: bool = False) -> ClusterStatus:
        machine = self.sim.node(number)
        check = CheckStatus(node=machine.name, group=GROUP, name="pg", patroni=build_report(machine.name, "node1"))
        inputs = StatusInputs(checks=[] if number == 3 else [check])
        return build_status(get_engine(self.sim, number), inputs, machine.now, for_merging=for_merging)

    async def _fetch_statuses(self, names: Collection[str], timeout_s: float = 0.0) -> list[PeerStatus]:
        await asyncio.sleep(0)
        statuses = [self.backends[int(name[-1])].get_status_for_merging() for name in names]
        await asyncio.sleep(0)
        return [PeerStatus(status, status.at) for status in statuses]

    async def execute(self, number: int, action: Action, delay: int = 0) -> str:
        """Send a command to a node after `delay` rounds of the event loop. Return the code of its refusal, or ""."""
        _RUNNING_ON.set(number)
        for _ in range(delay):
            await asyncio.sleep(0)
        response = await self.backends[number].execute_action(replace(action, max_level=NAME_LEVEL), ActorInfo())
        return response.plan.refusal.code if response.plan.refusal else ""


@pytest.fixture
def site() -> Iterator[Site]:
    site = Site()
    # Time passes only while a command waits, so heartbeats are as late as they can be.
    waits = mock.Mock(sleep=mock.AsyncMock(side_effect=site.sim.run))
    with (
        mock.patch("hbcore.host.clock.now_ns", lambda: site.sim.node(_RUNNING_ON.get()).now),
        mock.patch.object(leader_commands, "asyncio", waits),
        mock.patch.object(leader_commands, "time", mock.Mock(monotonic=lambda: site.sim.world.now / 1e9)),
    ):
        yield site


@pytest.mark.parametrize(("leader_via", "replica_via"), [(1, 2), (2, 1), (1, 3)])
@pytest.mark.parametrize("lead", [-30, -3, 0, 3, 30])
async def test_only_one_of_two_concurrent_standbys_is_accepted(
    site: Site, leader_via: int, replica_via: int, lead: int
) -> None:
    refusals = await asyncio.gather(
        site.execute(leader_via, STANDBY_LEADER, -lead), site.execute(replica_via, STANDBY_REPLICA, lead)
    )
    assert sorted(refusals) in (["", "cannot-move"], ["", "switchover-in-progress"])


async def test_command_that_has_ended_holds_up_no_other(site: Site) -> None:
    assert await site.execute(1, Action(verb="group-move", group=GROUP, duration_s=60)) == "switchover-not-temporary"
    assert await site.execute(2, STANDBY_REPLICA) == ""
    assert not any(backend.get_status_for_merging().is_commanding_leader for backend in site.backends.values())
