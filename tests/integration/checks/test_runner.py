"""`CheckRunner` with every supported service, against misbehaving servers.

Each check must return a result with a known message code, in bounded time and memory.
"""

from __future__ import annotations

import asyncio
import random
import tracemalloc

import pytest

from hbcore.checks.runner import CheckRunner
from hbcore.config.lvs.ldirectord import CHECK_TYPES, UNSUPPORTED_SERVICES
from hbcore.config.syntax.values import SERVICE_BY_PORT
from hbcore.messages import CATALOG, format_message
from tests.support.lvs.checks import make_check, run_check
from tests.support.lvs.servers import (
    ConnectionHandler,
    closing_handler,
    fixed_reply_handler,
    flooding_handler,
    listening,
    silent_handler,
)

SERVICES = sorted({*SERVICE_BY_PORT.values(), "simpletcp"} - {*UNSUPPORTED_SERVICES})
OPTIONS = 'login="me"\n passwd="hunter2"\n request="http://x/"\n receive="never said"\n checkcommand=false\n'
NOISE = random.Random(7).randbytes(3000)
MISBEHAVING_SERVERS: dict[str, ConnectionHandler] = {
    "leaves": closing_handler,
    "is silent": silent_handler,
    "speaks something else": fixed_reply_handler(b"HELP, WHAT IS THIS?\r\n" * 3),
    "makes noise": fixed_reply_handler(NOISE),
    "is full of zeros": fixed_reply_handler(bytes(3000)),
    "never ends its line": flooding_handler(b"x" * 4096),
    "never ends its answer": flooding_handler(b"999-more\r\n" * 400),
    "never ends its answer, by IMAP": flooding_handler(b"* more\r\n" * 400),
    "never ends its zeros": flooding_handler(bytes(4096)),
}


@pytest.mark.system
@pytest.mark.parametrize("manner", MISBEHAVING_SERVERS)
async def test_misbehaving_server_fails_every_check_in_time(manner: str) -> None:
    """Some checks of ldirectord 4.12 hung, crashed, or reported a dead server as healthy."""
    async with CheckRunner() as runner, listening(MISBEHAVING_SERVERS[manner]) as port:
        texts = [
            f"service={service}\n protocol={protocol}\n {OPTIONS}"
            for service in SERVICES
            for protocol in ("tcp", "udp")
        ]
        results = await asyncio.gather(*(runner.run(make_check(text, port, timeout=1)) for text in texts))
    for text, result in zip(texts, results, strict=True):
        assert not result.ok, text
        assert result.code in CATALOG, (text, result)
        assert "hunter2" not in format_message(result.code, **dict(result.args))


@pytest.mark.parametrize("kind", CHECK_TYPES)
async def test_every_check_type_accepted_by_the_parser_is_implemented(kind: str) -> None:
    async with CheckRunner() as runner:
        for service in (*SERVICES, "none"):
            async with listening(closing_handler) as port:
                result = await runner.run(make_check(f"checktype={kind}\n service={service}\n {OPTIONS}", port))
            assert result.code in CATALOG


async def test_hung_servers_do_not_delay_other_checks() -> None:
    """With five hung servers, ldirectord 4.12 checked the others only a tenth as often."""
    async with (
        CheckRunner() as runner,
        listening(silent_handler) as hung,
        listening(fixed_reply_handler(b"OK")) as healthy,
    ):
        texts = [f"service={service}\n {OPTIONS}" for service in SERVICES for _ in range(20)]
        waiting = [asyncio.create_task(runner.run(make_check(text, hung, timeout=60))) for text in texts]
        await asyncio.sleep(0)  # all have begun
        assert (await runner.run(make_check("service=simpletcp\n receive=OK\n request=x", healthy, timeout=60))).ok
        assert not any(task.done() for task in waiting)
        for task in waiting:
            task.cancel()
        await asyncio.gather(*waiting, return_exceptions=True)


async def test_endless_reply_uses_bounded_memory() -> None:
    tracemalloc.start()
    for service in ("mysql", "pgsql", "ldap", "ftp", "simpletcp"):
        async with listening(flooding_handler(b"R\x3f\xff\xff\xff" + bytes(1 << 20))) as port:
            assert not (await run_check(make_check(f"service={service}\n {OPTIONS}", port))).ok
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert peak < 50 << 20
