"""The daemon's API backend with its real components, none of which is started."""

from __future__ import annotations

from pathlib import Path

from hbcore.agents.catalog import AgentCatalog
from hbcore.agents.lookup import AgentPaths
from hbcore.agents.output import OutputStore
from hbcore.api.schema.replication import SecretsResult
from hbcore.daemon.api.backend import DaemonBackend
from hbcore.daemon.api.config_worker import ConfigWorkerClient
from hbcore.daemon.api.peer_clients import PeerClients
from hbcore.daemon.drivers.lvs import DirectorSupervisor
from hbcore.engine.engine import Engine
from hbcore.history.event_log import EventLog
from hbcore.history.store import HistoryStore
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from tests.support.api.memory_backend import sample_status


def create_backend(engine: Engine, directory: Path) -> DaemonBackend:
    """Return a backend that plans commands for `engine`. It executes none, and reports a fixed status."""
    node = engine.state.node_name
    keys = Keyring(1, (AuthKey(1, AuthMethod.CRC),))
    event_log = EventLog(node, None, lambda _: None)
    return DaemonBackend(
        engine,
        event_log,
        lambda **options: sample_status(),
        lambda _: None,
        OutputStore(),
        AgentCatalog(AgentPaths(directory), (), {}, directory),
        PeerClients(
            node,
            engine.state.config,
            keys,
            directory,
            directory,
            on_event=event_log.add_peer_event,
            on_clock=event_log.record_clock_offset,
            log=lambda *_: None,
        ),
        ConfigWorkerClient(directory, directory, node, "", lambda _: SecretsResult()),
        DirectorSupervisor(engine.state.config, directory, directory, {}, print),
        HistoryStore(node, directory, directory),
    )
