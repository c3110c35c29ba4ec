"""How a real server is asked whether it is healthy.

Owns which check answers which kind. Invariants: no answer takes longer than its check allows; whatever a server does
becomes an Answer.
"""

from __future__ import annotations

import asyncio
import errno
import os
from collections.abc import Awaitable, Callable
from typing import Self

from hbcore.lvs.checks.base import Answer, Check, Failure, answer, reason
from hbcore.lvs.checks.dns import look_up
from hbcore.lvs.checks.external import external
from hbcore.lvs.checks.ftp import ftp
from hbcore.lvs.checks.http import Web
from hbcore.lvs.checks.ldap import ldap
from hbcore.lvs.checks.line_protocols import TALKS, simpletcp, talk
from hbcore.lvs.checks.mysql import mysql
from hbcore.lvs.checks.pgsql import pgsql
from hbcore.lvs.checks.ping import Ping
from hbcore.lvs.checks.sip import sip
from hbcore.lvs.checks.stream import connect

OWN = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM, errno.EADDRNOTAVAIL)


class Unasked(Exception):
    """This machine is in trouble, which says nothing about the server."""


class Asker:
    """Asks servers. `async with`: it has connections that have to be closed."""

    def __init__(self) -> None:
        self._web, self._ping = Web(), Ping()
        self._kinds: dict[str, Callable[[Check], Awaitable[Answer]]] = {
            **dict.fromkeys(TALKS, talk),
            "connect": connect,
            "dns": look_up,
            "external": external,
            "external-perl": external,
            "ftp": ftp,
            "http": self._web.ask,
            "http_proxy": self._web.ask,
            "https": self._web.ask,
            "ldap": ldap,
            "ldaps": ldap,
            "mysql": mysql,
            "pgsql": pgsql,
            "ping": self._ping.ask,
            "simpletcp": simpletcp,
            "sip": sip,
        }

    async def __aenter__(self) -> Self:
        await self._web.__aenter__()
        return self

    async def __aexit__(self, *_: object) -> None:
        self._ping.close()
        await self._web.__aexit__()

    async def ask(self, check: Check, kind: str = "") -> Answer:
        """`kind`: instead of the check's own. Raises Unasked."""
        kind = kind or check.kind
        if kind in ("on", "none", "off"):
            return answer(kind != "off", f"server-{kind}")
        if kind == "connect" and check.protocol == "udp":
            kind = "ping"  # no port of UDP takes connections
        try:
            async with asyncio.timeout(check.timeout):
                return await self._kinds[kind](check)
        except Failure as failure:
            return failure.answer
        except TimeoutError:
            return answer(False, "server-silent", seconds=check.timeout)
        except (EOFError, ConnectionResetError, BrokenPipeError):
            return answer(False, "server-hung-up")
        except OSError as error:
            if error.errno in OWN:
                raise Unasked(reason(error)) from None
            return answer(False, "server-refused", why=reason(error))
        except MemoryError:  # any check can hit the process's limit, so this server may be healthy
            raise Unasked(os.strerror(errno.ENOMEM)) from None
        except Exception as error:  # it speaks something else; a check that ended here would leave the server as it was
            return answer(False, "server-foreign", kind=kind, why=type(error).__name__)
