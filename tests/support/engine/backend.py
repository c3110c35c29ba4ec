"""The API backend of a simulated node."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from functools import partial
from unittest import mock

from msgspec.structs import replace

from hbcore.api.analysis.cluster_view import PeerStatus
from hbcore.api.schema.actions import NAME_LEVEL, Action, ActionPlan
from hbcore.api.schema.base import ActorInfo
from hbcore.api.schema.status import ClusterStatus
from hbcore.daemon.api.backend import DaemonBackend
from hbcore.daemon.api.peer_clients import PeerClients
from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.engine.engine import Engine
from hbcore.history.event_log import EventLog
from tests.support.engine.majority import MajoritySim


def get_engine(sim: MajoritySim, node: int) -> Engine:
    engine = sim.node(node).engine
    assert engine is not None
    return engine


@contextmanager
def open_backend(sim: MajoritySim, node: int) -> Iterator[DaemonBackend]:
    """Yield the node's backend, on the simulator's clock."""

    def get_status(number: int, *, for_merging: bool = False) -> ClusterStatus:
        return build_status(get_engine(sim, number), StatusInputs(), sim.node(number).now, for_merging=for_merging)

    async def fetch_statuses(names: Collection[str]) -> list[PeerStatus]:
        return [mock.Mock(PeerStatus, status=get_status(int(name[-1]))) for name in names]

    machine, unused = sim.node(node), mock.Mock()
    backend = DaemonBackend(
        get_engine(sim, node),
        EventLog(machine.name, None, lambda _: None),
        partial(get_status, node),
        machine.send_event,
        outputs=unused,
        catalog=unused,
        peers=mock.Mock(PeerClients, fetch_statuses=fetch_statuses),
        config_worker=unused,
        directors=unused,
        history=unused,
    )
    with mock.patch("hbcore.host.clock.now_ns", return_value=machine.now):
        yield backend


def run_script(sim: MajoritySim, node: int, action: Action) -> ActionPlan:
    """Send an action as a script without --yes does, and return its plan."""
    with open_backend(sim, node) as backend:
        return asyncio.run(backend.execute_action(replace(action, max_level=NAME_LEVEL), ActorInfo())).plan
