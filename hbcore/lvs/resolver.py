"""Resolve the host names in a load balancer configuration in the background.

The caller never waits for DNS. A failed lookup is retried until it succeeds, and the result is then kept for as long as
the name is configured.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Iterable
from ipaddress import ip_address

RETRY_INTERVAL_S = 5.0


class HostResolver:
    """A background resolver that calls `on_resolved` after each successful lookup.

    Attributes:
        addresses: All IP addresses of each resolved name. A literal address maps to itself.
    """

    def __init__(self, on_resolved: Callable[[], None]) -> None:
        self.addresses: dict[str, tuple[str, ...]] = {}
        self._on_resolved = on_resolved
        self._lookups: dict[str, asyncio.Task[None]] = {}

    @property
    def unresolved(self) -> list[str]:
        """The names whose lookup has not succeeded yet, sorted."""
        return sorted(self._lookups)

    def set_names(self, names: Iterable[str]) -> None:
        """Start lookups for new names, and forget all names that are not in `names`."""
        wanted = set(names)
        for name in self._lookups.keys() - wanted:
            self._lookups.pop(name).cancel()
        self.addresses = {name: ips for name, ips in self.addresses.items() if name in wanted}
        for name in wanted - self.addresses.keys() - self._lookups.keys():
            try:
                self.addresses[name] = (str(ip_address(name)),)
            except ValueError:
                self._lookups[name] = asyncio.create_task(self._resolve(name))

    async def _resolve(self, name: str) -> None:
        loop = asyncio.get_running_loop()
        while name not in self.addresses:
            try:
                infos = await loop.getaddrinfo(name, None, type=socket.SOCK_STREAM)
                self.addresses[name] = tuple(str(info[4][0]) for info in infos)
            except (OSError, UnicodeError):
                await asyncio.sleep(RETRY_INTERVAL_S)
        del self._lookups[name]
        self._on_resolved()
