"""Does the machine answer a ping?"""

from __future__ import annotations

import asyncio
import itertools

from hbcore.host import clock
from hbcore.links.ping import Pinger
from hbcore.links.sockets import LinkError
from hbcore.lvs.checks.base import Answer, Check, Failure, answer


class Ping:
    """One socket of each family for all servers, opened for the first of them; `close` it."""

    def __init__(self) -> None:
        self._pingers = {six: Pinger(clock, ipv6=six) for six in (False, True)}
        self._numbers = itertools.count()
        self._waiting: dict[str, asyncio.Future[None]] = {}

    def close(self) -> None:
        for pinger in self._pingers.values():
            if not pinger.closed:
                asyncio.get_running_loop().remove_reader(pinger.fileno())
                pinger.close()

    async def ask(self, check: Check) -> Answer:
        """`checkcount` questions at most, spread over the time that there is."""
        pinger = self._pingers[":" in check.ip]
        if pinger.closed:
            try:
                pinger.open()
            except LinkError as error:
                raise Failure(error.code, **error.details) from None
            asyncio.get_running_loop().add_reader(pinger.fileno(), self._read, pinger)
        number = str(next(self._numbers))
        answered = self._waiting[number] = asyncio.get_running_loop().create_future()
        try:
            for _ in range(check.tries):
                self._read(pinger)  # so that the answers to a thousand questions at once find room
                pinger.send(check.ip, clock.now_ns(), number)
                if (await asyncio.wait([answered], timeout=check.timeout / check.tries))[0]:
                    return answer(True, "server-pinged")
        finally:
            del self._waiting[number]
        raise TimeoutError

    def _read(self, pinger: Pinger) -> None:
        for reply in pinger.drain():
            waiting = self._waiting.get(reply.target)
            if waiting and not waiting.done():
                waiting.set_result(None)
