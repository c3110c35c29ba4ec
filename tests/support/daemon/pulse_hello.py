"""Build the first message that pulse sends to the daemon."""

from __future__ import annotations

from hbcore.host import clock
from hbcore.ipc import protocol
from hbcore.model.config import ClusterConfig
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from hbcore.model.pulse_snapshot import PulseSnapshot
from tests.support.engine.two_nodes import NAMES

KEYS = Keyring(1, (AuthKey(1, AuthMethod.SHA256, b"k" * 32),))


def make_hello(cluster: ClusterConfig, directory: str) -> protocol.PulseHello:
    return protocol.PulseHello(
        protocol.VERSION, NAMES[0], cluster, directory, clock.now_ns(), PulseSnapshot(), False, 1, 0, KEYS, {}
    )
