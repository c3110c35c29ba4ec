"""HTTP, HTTPS and HTTP proxy health checks: request a page, and check its status and content."""

from __future__ import annotations

from typing import Self

import aiohttp
from yarl import URL

from hbcore.checks.base import (
    CheckResult,
    HealthCheck,
    describe_os_error,
    evaluate_body,
    make_result,
    sanitize_reply,
)
from hbcore.checks.stream import get_tls_context, read_body

MAX_REQUESTS_PER_CHECK = 4
_PASSING_STATUSES = ((0, 399),)


class HttpChecker:
    """An HTTP client for all checks. Use it with `async with`, which opens and closes its session."""

    async def __aenter__(self) -> Self:
        connector = aiohttp.TCPConnector(limit=0, force_close=True)
        jar = aiohttp.DummyCookieJar()
        # `receive` needs the plain page, and decompressing one would let a server choose how much work a check is.
        # aiohttp offers gzip unless told otherwise, and no header at all would permit any coding (RFC 9110, 12.5.3).
        headers = {"Accept-Encoding": "identity"}
        self._session = aiohttp.ClientSession(
            connector=connector, cookie_jar=jar, headers=headers, auto_decompress=False
        )
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._session.close()

    async def run(self, check: HealthCheck) -> CheckResult:
        """Request the page. The server is healthy if the status is below 400 (RFC 9110) and the body matches.

        The body is matched against `check.receive` only for GET. Redirects are followed only if `check.receive` is set,
        and always on the same real server. With `check.statuses`, the first response must have one of those instead.
        """
        address = f"[{check.ip}]" if ":" in check.ip else check.ip
        if check.kind == "http_proxy":
            url = URL(check.request)
        else:
            url = URL(f"{check.kind}://{check.host or address}:{check.port}").join(URL("/" + check.request.lstrip("/")))
        for _ in range(MAX_REQUESTS_PER_CHECK):
            try:
                response, body = await self._fetch(check, url)
            except aiohttp.ClientConnectorCertificateError as error:
                raise error.certificate_error from None  # the runner describes it, as for the other protocols
            except aiohttp.ClientConnectorError as error:
                return make_result(False, "server-unreachable", reason=describe_os_error(error.os_error))
            except aiohttp.ClientError as error:
                return make_result(False, "server-invalid-http", reason=type(error).__name__)
            redirected = 300 <= response.status < 400
            if check.statuses or not (redirected and check.receive and "Location" in response.headers):
                break
            url = url.join(URL(response.headers["Location"]))
        if not any(low <= response.status <= high for low, high in check.statuses or _PASSING_STATUSES):
            return make_result(
                False, "server-status", status=response.status, reason=sanitize_reply(response.reason or "")
            )
        return evaluate_body(check, body) if check.method == "GET" else make_result(True, "server-healthy")

    async def _fetch(self, check: HealthCheck, url: URL) -> tuple[aiohttp.ClientResponse, bytes]:
        """Send one request, and return the closed response and its body.

        The connection goes to the real server's address. The host name in `url` is used for the Host header and SNI.
        """
        proxied = check.kind == "http_proxy"
        server = URL.build(scheme="http", host=check.ip, port=check.port) if proxied else url.with_host(check.ip)
        if url.scheme == check.kind:  # a redirect has the virtual service's port, not the real server's
            server = server.with_port(check.port)
        if check.login and (server.scheme == "https" or check.kind != "https"):  # a redirect may lead away from TLS
            server = server.with_user(check.login).with_password(check.passwd)
        # Omit the real server's port from the virtual host's name: clients use the port of the virtual service.
        is_virtual_host = check.host and url.host == check.host
        async with self._session.request(
            check.method,
            url if proxied else server,
            headers={"Host": check.host if is_virtual_host else url.host_port_subcomponent or ""},
            proxy=server if proxied else None,
            allow_redirects=False,
            ssl=get_tls_context(check) if url.scheme == "https" else False,
            server_hostname=None if url.host == check.ip else url.host,
        ) as response:
            body = await read_body(response.content)
        return response, body
