"""Select and run the implementation of a health check.

No check takes longer than its timeout, and any behavior of the server yields a `CheckResult`, never an exception.
"""

from __future__ import annotations

import asyncio
import errno
import os
from collections.abc import Awaitable, Callable
from typing import Self

from hbcore.lvs.checks.base import CheckFailedError, CheckResult, HealthCheck, describe_os_error, make_result
from hbcore.lvs.checks.dns import check_dns
from hbcore.lvs.checks.external import check_external
from hbcore.lvs.checks.ftp import check_ftp
from hbcore.lvs.checks.http import HttpChecker
from hbcore.lvs.checks.ldap import check_ldap
from hbcore.lvs.checks.line_protocols import LINE_PROTOCOLS, check_line_protocol, check_simpletcp
from hbcore.lvs.checks.mysql import check_mysql
from hbcore.lvs.checks.pgsql import check_pgsql
from hbcore.lvs.checks.ping import PingChecker
from hbcore.lvs.checks.sip import check_sip
from hbcore.lvs.checks.stream import check_connect

LOCAL_ERRNOS = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM, errno.EADDRNOTAVAIL)


class CheckNotRunError(Exception):
    """A check could not run because this host is out of sockets or memory. The server's health is unknown."""


class CheckRunner:
    """The entry point to all health checks. Use it with `async with`, which closes its shared sockets."""

    def __init__(self) -> None:
        self._http, self._ping = HttpChecker(), PingChecker()
        self._checkers: dict[str, Callable[[HealthCheck], Awaitable[CheckResult]]] = {
            **dict.fromkeys(LINE_PROTOCOLS, check_line_protocol),
            "connect": check_connect,
            "dns": check_dns,
            "external": check_external,
            "external-perl": check_external,
            "ftp": check_ftp,
            "http": self._http.run,
            "http_proxy": self._http.run,
            "https": self._http.run,
            "ldap": check_ldap,
            "ldaps": check_ldap,
            "mysql": check_mysql,
            "pgsql": check_pgsql,
            "ping": self._ping.run,
            "simpletcp": check_simpletcp,
            "sip": check_sip,
        }

    async def __aenter__(self) -> Self:
        await self._http.__aenter__()
        return self

    async def __aexit__(self, *_: object) -> None:
        self._ping.close()
        await self._http.__aexit__()

    async def run(self, check: HealthCheck, kind: str = "") -> CheckResult:
        """Run one health check.

        Args:
            check: The check to run.
            kind: Overrides `check.kind` unless empty.

        Raises:
            CheckNotRunError: This host ran out of file descriptors, memory or local addresses.
        """
        kind = kind or check.kind
        if kind in ("on", "none", "off"):
            return make_result(kind != "off", f"server-{kind}")
        if kind == "connect" and check.protocol == "udp":
            kind = "ping"  # UDP has no connections
        try:
            async with asyncio.timeout(check.timeout):
                return await self._checkers[kind](check)
        except CheckFailedError as failure:
            return failure.result
        except TimeoutError:
            return make_result(False, "server-timeout", seconds=check.timeout)
        except (EOFError, ConnectionResetError, BrokenPipeError):
            return make_result(False, "server-closed")
        except OSError as error:
            if error.errno in LOCAL_ERRNOS:
                raise CheckNotRunError(describe_os_error(error)) from None
            return make_result(False, "server-unreachable", reason=describe_os_error(error))
        except MemoryError:  # any check can hit the process's limit, so this server may be healthy
            raise CheckNotRunError(os.strerror(errno.ENOMEM)) from None
        except Exception as error:  # probably another protocol; propagating this would freeze the server's state
            return make_result(False, "server-invalid-response", kind=kind, reason=type(error).__name__)
