"""Ping health check: the server is healthy if it answers an ICMP echo request."""

from __future__ import annotations

import asyncio
import itertools

from hbcore.checks.base import CheckFailedError, CheckResult, HealthCheck, make_result
from hbcore.host import clock
from hbcore.links.ping import Pinger
from hbcore.links.sockets import LinkError


class PingChecker:
    """The ICMP sockets for all ping checks, one per address family, opened on demand. Call `close` when done."""

    def __init__(self) -> None:
        self._pingers = {ipv6: Pinger(clock, ipv6=ipv6) for ipv6 in (False, True)}
        self._request_ids = itertools.count()
        self._pending: dict[str, asyncio.Future[None]] = {}

    def close(self) -> None:
        for pinger in self._pingers.values():
            if not pinger.closed:
                asyncio.get_running_loop().remove_reader(pinger.fileno())
                pinger.close()

    async def run(self, check: HealthCheck) -> CheckResult:
        """Send up to `check.tries` echo requests, evenly spread over `check.timeout`, until one is answered.

        Raises:
            CheckFailedError: The ICMP socket could not be opened.
            TimeoutError: No reply arrived.
        """
        pinger = self._pingers[":" in check.ip]
        if pinger.closed:
            try:
                pinger.open()
            except LinkError as error:
                raise CheckFailedError(error.code, **error.details) from None
            asyncio.get_running_loop().add_reader(pinger.fileno(), self._read_replies, pinger)
        request_id = str(next(self._request_ids))
        replied = self._pending[request_id] = asyncio.get_running_loop().create_future()
        try:
            for _ in range(check.tries):
                self._read_replies(pinger)  # keeps the receive buffer from overflowing when many checks start at once
                pinger.send(check.ip, clock.now_ns(), request_id)
                if (await asyncio.wait([replied], timeout=check.timeout / check.tries))[0]:
                    return make_result(True, "server-pinged")
        finally:
            del self._pending[request_id]
        raise TimeoutError

    def _read_replies(self, pinger: Pinger) -> None:
        for reply in pinger.drain():
            future = self._pending.get(reply.target)
            if future and not future.done():
                future.set_result(None)
