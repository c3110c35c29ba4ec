"""Select and run the implementation of a health check.

No check takes longer than its timeout, and any behavior of the server yields a `CheckResult`, never an exception.
"""

from __future__ import annotations

import asyncio
import errno
import os
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AsyncExitStack
from typing import Self

from hbcore.checks.base import (
    CheckFailedError,
    CheckNotRunError,
    CheckResult,
    HealthCheck,
    describe_os_error,
    make_result,
)
from hbcore.checks.dns import check_dns
from hbcore.checks.external import check_external
from hbcore.checks.ftp import check_ftp
from hbcore.checks.ldap import check_ldap
from hbcore.checks.line_protocols import LINE_PROTOCOLS, check_line_protocol, check_simpletcp
from hbcore.checks.mysql import check_mysql
from hbcore.checks.pgsql import check_pgsql
from hbcore.checks.ping import PingChecker
from hbcore.checks.sip import check_sip
from hbcore.checks.stream import check_connect

LOCAL_ERRNOS = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM, errno.EADDRNOTAVAIL)

CheckImplementation = Callable[[HealthCheck], Awaitable[CheckResult]]


class CheckRunner:
    """The entry point to all health checks. Use it with `async with`, which closes its shared sockets."""

    def __init__(self, extra_kinds: Mapping[str, CheckImplementation] | None = None, *, http: bool = True) -> None:
        """Create a runner.

        Args:
            extra_kinds: The implementations of further kinds of check.
            http: Support HTTP checks. Their client takes more memory than all other checks together.
        """
        self._uses_http = http
        self._ping = PingChecker()
        self._clients = AsyncExitStack()
        self._checkers: dict[str, CheckImplementation] = {
            **dict.fromkeys(LINE_PROTOCOLS, check_line_protocol),
            "connect": check_connect,
            "dns": check_dns,
            "external": check_external,
            "external-perl": check_external,
            "ftp": check_ftp,
            "ldap": check_ldap,
            "ldaps": check_ldap,
            "mysql": check_mysql,
            "pgsql": check_pgsql,
            "ping": self._ping.run,
            "simpletcp": check_simpletcp,
            "sip": check_sip,
            **(extra_kinds or {}),
        }

    async def __aenter__(self) -> Self:
        if self._uses_http:
            await self.enable_http()
        return self

    @property
    def has_http(self) -> bool:
        return "http" in self._checkers

    async def enable_http(self) -> None:
        """Support HTTP checks from now on."""
        from hbcore.checks.http import HttpChecker

        http = await self._clients.enter_async_context(HttpChecker())
        self._checkers |= dict.fromkeys(("http", "https", "http_proxy"), http.run)

    async def __aexit__(self, *_: object) -> None:
        self._ping.close()
        await self._clients.aclose()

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
        except CheckNotRunError:
            raise
        except TimeoutError:
            return make_result(False, "server-timeout", seconds=f"{check.timeout:g}")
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
