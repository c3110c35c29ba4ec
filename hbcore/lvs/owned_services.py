"""Which services of the kernel's table are ours, also after this process was killed and the file was changed."""

from __future__ import annotations

from collections.abc import Set as AbstractSet
from contextlib import suppress
from pathlib import Path

import msgspec

from hbcore.host.netlink.ipvs import Service


class Ours:
    """`path`: where they are noted; None for a director that nobody replaces."""

    def __init__(self, path: Path | None) -> None:
        self.services: AbstractSet[Service] = frozenset()
        self._path = path
        with suppress(OSError, ValueError):
            if path is not None:
                self.services = frozenset(msgspec.json.decode(path.read_bytes(), type=list[Service]))

    def put(self, services: AbstractSet[Service]) -> None:
        if services == self.services:
            return
        self.services = frozenset(services)
        if self._path is not None:
            with suppress(OSError):  # the next change notes them again
                new = self._path.with_suffix(".new")
                new.write_bytes(msgspec.json.encode(list(services)))
                new.replace(self._path)
