"""The addresses of the machines that a file names.

Invariant: nobody waits for a name server; a name that nobody knows yet is looked up again.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Iterable
from ipaddress import ip_address

AGAIN_S = 5.0


class Names:
    """`known`: by name, all its addresses; an address stands for itself. `found` is called for each new one."""

    def __init__(self, found: Callable[[], None]) -> None:
        self.known: dict[str, tuple[str, ...]] = {}
        self._found = found
        self._asking: dict[str, asyncio.Task[None]] = {}

    @property
    def missing(self) -> list[str]:
        return sorted(self._asking)

    def follow(self, names: Iterable[str]) -> None:
        """From now on these, and no others."""
        wanted = set(names)
        for name in self._asking.keys() - wanted:
            self._asking.pop(name).cancel()
        self.known = {name: ips for name, ips in self.known.items() if name in wanted}
        for name in wanted - self.known.keys() - self._asking.keys():
            try:
                self.known[name] = (str(ip_address(name)),)
            except ValueError:
                self._asking[name] = asyncio.create_task(self._ask(name))

    async def _ask(self, name: str) -> None:
        loop = asyncio.get_running_loop()
        while name not in self.known:
            try:
                found = await loop.getaddrinfo(name, None, type=socket.SOCK_STREAM)
                self.known[name] = tuple(str(one[4][0]) for one in found)
            except (OSError, UnicodeError):
                await asyncio.sleep(AGAIN_S)
        del self._asking[name]
        self._found()
