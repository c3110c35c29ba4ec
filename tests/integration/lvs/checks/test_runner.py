"""Each way to ask a real server, against servers that do not behave: whatever they do becomes an answer, in time."""

from __future__ import annotations

import asyncio
import random
import tracemalloc

import pytest

from hbcore.config.lvs.ldirectord import CHECK_TYPES, UNSUPPORTED_SERVICES
from hbcore.config.syntax.values import SERVICE_BY_PORT
from hbcore.lvs.checks.runner import CheckRunner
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

ASKED = sorted({*SERVICE_BY_PORT.values(), "simpletcp"} - {*UNSUPPORTED_SERVICES})
WORDS = 'login="me"\n passwd="hunter2"\n request="http://x/"\n receive="never said"\n checkcommand=false\n'
NOISE = random.Random(7).randbytes(3000)
MANNERS: dict[str, ConnectionHandler] = {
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


@pytest.mark.parametrize("manner", MANNERS)
async def test_whatever_a_server_does_becomes_an_answer_in_time(manner: str) -> None:
    """Of ldirectord 4.12's checks some had no end, died, or took a dead server for healthy."""
    async with CheckRunner() as asker, listening(MANNERS[manner]) as port:
        texts = [
            f"service={service}\n protocol={protocol}\n {WORDS}" for service in ASKED for protocol in ("tcp", "udp")
        ]
        answers = await asyncio.gather(*(asker.run(make_check(text, port, timeout=1)) for text in texts))
    for text, answer in zip(texts, answers, strict=True):
        assert not answer.ok, text
        assert answer.code in CATALOG, (text, answer)
        assert "hunter2" not in format_message(answer.code, **dict(answer.args))


@pytest.mark.parametrize("kind", CHECK_TYPES)
async def test_what_the_parser_lets_through_is_known(kind: str) -> None:
    async with CheckRunner() as asker:
        for service in (*ASKED, "none"):
            async with listening(closing_handler) as port:
                answer = await asker.run(make_check(f"checktype={kind}\n service={service}\n {WORDS}", port))
            assert answer.code in CATALOG


async def test_servers_that_hang_hold_up_no_other() -> None:
    """With five hung servers ldirectord 4.12 asked the others ten times as seldom."""
    async with CheckRunner() as asker, listening(silent_handler) as hung, listening(fixed_reply_handler(b"OK")) as well:
        texts = [f"service={service}\n {WORDS}" for service in ASKED for _ in range(20)]
        waiting = [asyncio.create_task(asker.run(make_check(text, hung, timeout=60))) for text in texts]
        await asyncio.sleep(0)  # all have begun
        assert (await asker.run(make_check("service=simpletcp\n receive=OK\n request=x", well, timeout=60))).ok
        assert not any(task.done() for task in waiting)
        for task in waiting:
            task.cancel()
        await asyncio.gather(*waiting, return_exceptions=True)


async def test_a_server_that_never_stops_costs_little_memory() -> None:
    tracemalloc.start()
    for service in ("mysql", "pgsql", "ldap", "ftp", "simpletcp"):
        async with listening(flooding_handler(b"R\x3f\xff\xff\xff" + bytes(1 << 20))) as port:
            assert not (await run_check(make_check(f"service={service}\n {WORDS}", port))).ok
    _, most = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert most < 50 << 20
