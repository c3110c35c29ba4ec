"""Keep track of this node's secrets, so that a fault is found before a failover needs them.

The monitor makes every secret of the configuration known to `hbcore.redact`, compares the resources' secrets with those
of the peers, and fetches a missing shared secret from them. Digests are exchanged only through the tunnel, with the
admin role: in a heartbeat or a status, they would let any viewer test guesses. `host_facts` blocks a group that cannot
run without an unusable secret.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import os
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from pathlib import Path

from hbcore.api.schema.replication import SecretsParams, SecretsResult
from hbcore.host.storage.secret_files import encode_secret, read_secret, write_secret
from hbcore.host.timer_alignment import sleep_until_tick
from hbcore.model.config import ClusterConfig, is_shared_secret
from hbcore.model.effects import LogCallback
from hbcore.redact import KNOWN_SECRETS, find_secrets

POLL_INTERVAL_S = 5.0

PeerQuery = Callable[[Sequence[str]], Awaitable[Mapping[str, SecretsResult]]]


def learn_secrets(config: ClusterConfig, node: str, config_dir: Path) -> None:
    """Make the secrets of a configuration known to this process, so that it masks them in the output of programs."""
    KNOWN_SECRETS.add(*find_secrets(word for group in config.groups for word in group.arguments))
    _learn_values(config.list_secret_files(node), config_dir)


def _learn_values(paths: Iterable[str], config_dir: Path) -> None:
    """Read secret files for masking, including those with a wrong mode."""
    for path in paths:
        with contextlib.suppress(OSError):
            read_secret(config_dir / path, allow_readable=True)


class SecretMonitor:
    """The secrets that this node needs.

    Attributes:
        differing: By peer, the paths of the secrets whose value is not the same as on this node.
        unusable: Why each of the groups' secret files that cannot be used is so, by path.
    """

    def __init__(self, config: ClusterConfig, node: str, config_dir: Path) -> None:
        """Read the secrets. Create the monitor before any process is started whose output could contain one."""
        self.differing: dict[str, list[str]] = {}
        self.unusable: dict[str, str] = {}
        self._config_dir = config_dir
        self._node = node
        self._peer_digests: dict[str, dict[str, str]] = {}  # a peer that does not answer keeps its last result
        self.set_config(config)

    def set_config(self, config: ClusterConfig) -> None:
        """Read the secrets of a new configuration. `watch` must then be started again."""
        self._needed = config.list_secret_files(self._node)
        # The secrets of fence devices may differ between nodes.
        self._compared = {path for group in config.groups for path in group.secret_files} & set(self._needed)
        for node, paths in self.differing.items():
            self.differing[node] = [path for path in paths if path in self._compared]
        learn_secrets(config, self._node, self._config_dir)

    def answer(self, params: SecretsParams) -> SecretsResult:
        """Serve the API method "secrets"."""
        requested = self._read(filter(is_shared_secret, params.files))
        return SecretsResult(
            digests=self._compute_digests(), files={path: encode_secret(value) for path, value in requested.items()}
        )

    async def watch(self, query_peers: PeerQuery, log: LogCallback) -> None:
        """Poll the files and the peers until canceled. Return at once if this node needs no secrets."""
        while self._needed:
            _learn_values(self._needed, self._config_dir)  # a file may have been edited
            missing = [path for path in self._needed if is_shared_secret(path) and self._is_missing(path)]
            replies = await query_peers(missing) if missing or self._compared else {}
            for node, reply in replies.items():
                self._peer_digests[node] = reply.digests
                for path in filter(self._is_missing, reply.files.keys() & missing):
                    with contextlib.suppress(OSError):  # the alarm about the missing secret remains
                        await asyncio.to_thread(write_secret, self._config_dir / path, reply.files[path])
                        log("secret-fetched", {"path": path, "peer": node}, "info")
            own = self._compute_digests()
            for node, theirs in self._peer_digests.items():
                self.differing[node] = sorted(path for path in own if theirs.get(path, own[path]) != own[path])
            await sleep_until_tick(POLL_INTERVAL_S)

    def _is_missing(self, path: str) -> bool:
        return not os.path.lexists(self._config_dir / path)

    def _compute_digests(self) -> dict[str, str]:
        return {path: hashlib.sha256(value.encode()).hexdigest() for path, value in self._read(self._compared).items()}

    def _read(self, paths: Iterable[str]) -> dict[str, str]:
        """Return the usable secrets by path, and update `unusable`."""
        values = {}
        for path in paths:
            try:
                values[path] = read_secret(self._config_dir / path)
            except OSError as error:
                if path in self._compared:  # a peer may ask for any name
                    self.unusable[path] = error.strerror or ""
            else:
                self.unusable.pop(path, None)
        return values
