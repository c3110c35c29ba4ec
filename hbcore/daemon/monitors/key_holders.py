"""Find the former members that still have a valid key (docs/design/administration.md#tunnel).

A node records which members have had each of its keys. It needs no notice of a removal or a rotation: a name that is
recorded for a current key, but is not in the node list, is that of a machine that can still command the cluster.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
from collections.abc import Collection, Iterable
from pathlib import Path

from hbcore.config.load import load_tunnel_credential
from hbcore.host.process import threads
from hbcore.host.storage import atomic_file
from hbcore.host.storage.record_file import RecordFile
from hbcore.model import stored_format
from hbcore.model.keys import Keyring

Holders = dict[str, list[str]]  # node names by the digest of a key

STORE = RecordFile("key-holders.json", 1, Holders, {0: stored_format.keep})


class KeyHolders:
    """The record of who has had the current keys.

    Attributes:
        former_members: The nodes that have one of them and are no longer members.
        damaged_files: The file, if it was unusable.
    """

    def __init__(self, state_dir: Path, config_dir: Path) -> None:
        self.former_members: list[str] = []
        self._path = state_dir / STORE.name
        holders, self.damaged_files = STORE.load(state_dir)
        self._stored = holders or {}
        self._config_dir = config_dir
        self._thread = threads.start_pool(1, "key-holders")  # a hanging disk must not occupy a shared thread

    async def update(self, keys: Keyring, nodes: Collection[str]) -> None:
        """Call this at the start, and whenever the keys or the configuration have changed."""
        former = await asyncio.get_running_loop().run_in_executor(self._thread, self._record, keys, nodes)
        self.former_members[:] = former

    def _record(self, keys: Keyring, nodes: Collection[str]) -> list[str]:
        secrets = [*(key.secret for key in keys.keys), *load_tunnel_credential(self._config_dir).keys]
        old = self._stored
        new = {digest: sorted({*old.get(digest, ()), *nodes}) for digest in _compute_digests(secrets)}
        if new != old:
            with contextlib.suppress(OSError):  # the state disk has its own alarm
                atomic_file.write_bytes(self._path, STORE.encode(new))
                self._stored = new
        return sorted({node for holders in new.values() for node in holders}.difference(nodes))


def _compute_digests(secrets: Iterable[bytes]) -> list[str]:
    return [hashlib.sha256(b"key-holders " + secret).hexdigest() for secret in secrets]
