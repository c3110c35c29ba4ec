"""One director at work: what the servers answer becomes the kernel's table.

Owns that loop. Invariants: a file that cannot be read changes nothing; while the other director has the addresses, the
table here is empty, since this machine may be one of the real servers, and would pass their packets on again.
Connections that were copied need no table until then.
"""

from __future__ import annotations

import asyncio
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from hbcore.api.schema import Message
from hbcore.config.lvs.model import DirectorConfig, LvsEndpoint, VirtualServiceConfig, format_endpoint
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.host.netlink.ipvs import IpvsEntry, IpvsServiceKey, IpvsTable
from hbcore.lvs import desired_table
from hbcore.lvs.checks.base import Answer, Check
from hbcore.lvs.checks.runner import Asker
from hbcore.lvs.config_watcher import Source
from hbcore.lvs.fallback_command import LastResort
from hbcore.lvs.health_monitor import Health, Watch
from hbcore.lvs.ipvs_sync import Copying, Kernel, Ours
from hbcore.lvs.resolver import Names
from hbcore.messages.coded_text import coded

FIRST_S = 1.0  # a start waits so long for the first answers of the servers
LOOK_S = 1.0  # how often the file and the folder of maintenance are looked at
TABLE_S = 10.0  # how often the kernel's table is: for what others did to it, and for the connections

Told = Callable[[str, dict[str, str], str], None]  # code for `words`, its arguments, severity


class Work:
    """`virtuals`: the services whose address is known. `serving`: the table is to hold them. `told` hears of servers
    that come and go.
    """

    def __init__(self, source: Source, copying: Copying | None, told: Told, noted: Path | None = None) -> None:
        self.source, self.kernel = source, Kernel(copying)
        self.virtuals: list[VirtualServiceConfig] = []
        self.maintained: frozenset[LvsEndpoint] = frozenset()
        self.serving = False
        self.ready = asyncio.Event()  # for `start` and `stop`
        self._told = told
        self._ours = Ours(noted)
        self._former: IpvsTable = {}  # the kernel's when this process began
        self._partly: set[IpvsServiceKey] = set()  # servers of theirs are still looked up
        self._new = asyncio.Event()
        self._names = Names(self._new.set)
        self._turn = asyncio.Lock()
        self._last_resort = LastResort()
        self._over = False
        self._applied: object = None  # the configuration that the kernel's table was last matched to
        self._looked = 0.0  # at the table, by the monotonic clock
        self._folder = frozenset[str]()
        self._troubled: set[str] = set()  # what was told, and is still so
        self._moved: list[tuple[Check, Health]] = []  # servers that came or went, and nobody was told

    @property
    def troubles(self) -> list[Message]:
        names = [Message(code="lvs-name", text=coded("lvs-name", name=name)) for name in self._names.missing]
        return [*self.source.troubles, *names, *self.kernel.troubles]

    def is_current(self) -> bool:
        """True if the file as it is now has been read and, if this node balances, applied to the kernel."""
        table_outdated = bool(self.kernel.troubles) and not self._ours.services.isdisjoint(self.kernel.table)
        return self._applied is self.source.director and not table_outdated and self.source.is_current()

    async def run(self, *, alone: bool) -> None:
        """Until SIGTERM. `alone`: serves at once, and leaves an empty table; else `start` and `stop` say when."""
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGTERM, self._end)
        loop.add_signal_handler(signal.SIGHUP, self._read_again)
        self.source.look(now=True)
        await self._look()
        self._former = self.kernel.table
        async with Asker() as asker:
            self.watch = Watch(asker, self._changed)
            self._locate()
            # a former process was serving: nothing is taken out by the new one being new
            self.serving = alone or not self._ours.services.isdisjoint(self.kernel.table)
            self._follow()
            self._applied = None if self.serving else self.source.director
            self.ready.set()
            while not self._over:
                await self._something_new()
                self._locate()
                self._follow()
                await self._settle()
                self._applied = self.source.director
                self._tell()
                self._tell_troubles()
            await self.watch.close()
        if alone:
            await self.stop()
        await self.kernel.close()

    async def start(self) -> None:
        """Returns when the kernel balances, or it is known what is in the way."""
        with suppress(TimeoutError):
            async with asyncio.timeout(FIRST_S):
                await self.watch.asked()
        self.serving = True
        await self._settle()

    async def stop(self) -> None:
        """Returns when the kernel has none of our services any more."""
        self.serving = False
        await self._settle()

    def _end(self) -> None:
        self._over = True
        self._new.set()

    def _read_again(self) -> None:
        self.source.look(now=True)
        self._new.set()

    async def _something_new(self) -> None:
        """Returns when a server came or went, or the files or the table may have changed."""
        while not self._new.is_set():
            with suppress(TimeoutError):
                async with asyncio.timeout(LOOK_S):
                    await self._new.wait()
            old = time.monotonic() - self._looked > TABLE_S
            if old:
                await self._look()
            changed = self.source.look()
            self._tell_troubles()
            if changed or self.source.maintained() != self._folder or old:
                break
        self._new.clear()

    async def _look(self) -> None:
        await self.kernel.look()
        self._looked = time.monotonic()

    def _changed(self, check: Check, health: Health, before: bool | None) -> None:
        """A server came or went."""
        self._new.set()
        if not (health.up and before is None):  # the first look at a healthy server is no news
            self._moved.append((check, health))

    def _tell_troubles(self) -> None:
        """Each once, as long as it lasts."""
        troubles = {one.coded for one in self.troubles}
        for text in sorted(troubles - self._troubled):
            self._told("lvs-trouble", {"file": str(self.source.file), "said": text}, "error")
        self._troubled = troubles

    def _tell(self) -> None:
        """Those that came, and those that went since, in a sentence for each reason, however many they are."""
        found: dict[tuple[bool, str], dict[str, None]] = {}
        for check, health in self._moved:
            why = said_of(health.last) if health.last and not health.up else ""
            found.setdefault((bool(health.up), why), {})[format_endpoint(check.ip, check.port)] = None
        for (up, why), servers in found.items():
            args = {"servers": abbreviate_names(list(servers)), "said": why}
            self._told("lvs-came" if up else "lvs-went", args, "info" if up else "warning")
        self._moved.clear()

    def _locate(self) -> None:
        """Where the services and their servers are."""
        director, self._folder = self.source.director or DirectorConfig(), self.source.maintained()
        self.maintained = frozenset(map(_place, self._folder))
        self._names.follow(one.host for virtual in director.services for one in _places(virtual))
        found = [(one, desired_table.located(one, self._names.known)) for one in director.services]
        self.virtuals = [there for _, there in found if there]
        self._partly = {
            desired_table.service_of(there)
            for one, there in found
            if there and len(there.real_servers) < len(one.real_servers)
        }
        self._ours.put(self._ours.services | self._named)

    @property
    def _named(self) -> set[IpvsServiceKey]:
        """By the file as it is."""
        return {desired_table.service_of(virtual) for virtual in self.virtuals}

    def _follow(self) -> None:
        """What the table has already counts as healthy until it is asked."""
        checks, up = set[Check](), set[Check]()
        for virtual in self.virtuals:
            entry = self.kernel.table.get(desired_table.service_of(virtual))
            there = {server.ip for server, way in entry.servers.items() if way.weight} if entry else set[str]()
            for real in virtual.real_servers:
                check = desired_table.check_of(virtual, real)
                checks.add(check)
                if check.ip in there:
                    up.add(check)
        self.watch.follow(checks, up)

    async def _settle(self) -> None:
        async with self._turn:
            await self.kernel.match(dict(self._wanted()) if self.serving else {}, self._ours.services)
            if not self.kernel.troubles:  # what the file has no more is gone, and may be another director's now
                self._ours.put(self._named)
        self._last_resort.look(self.virtuals, self.watch.healthy, serving=self.serving)

    def _wanted(self) -> Iterator[tuple[IpvsServiceKey, IpvsEntry]]:
        healthy = self.watch.healthy
        for virtual in self.virtuals:
            service = desired_table.service_of(virtual)
            servers = desired_table.servers_of(virtual, healthy, self.maintained)
            if service in self._partly and (entry := self._former.get(service)):
                # a server whose name is still looked up stays: this process may be new, and the name server down
                known = {one.endpoint.host for one in (*virtual.real_servers, virtual.fallback) if one}
                servers |= {server: way for server, way in entry.servers.items() if server.ip not in known}
            yield service, IpvsEntry(desired_table.manner_of(virtual, service.ipv6), servers)


def said_of(answer: Answer) -> str:
    """In words."""
    return coded(answer.code, **dict(answer.args))


def _places(virtual: VirtualServiceConfig) -> Iterator[LvsEndpoint]:
    """All that it names."""
    yield from (one for one in (virtual.endpoint, virtual.fallback and virtual.fallback.endpoint) if one)
    yield from (real.endpoint for real in virtual.real_servers)


def _place(name: str) -> LvsEndpoint:
    """Of a file in `maintenancedir`: ADDRESS or ADDRESS:PORT, where the address may be a name."""
    host, _, port = name.rpartition(":")
    with_port = host and port.isdigit() and (host.startswith("[") or ":" not in host)
    return LvsEndpoint(host.strip("[]"), int(port)) if with_port else LvsEndpoint(name.strip("[]"))
