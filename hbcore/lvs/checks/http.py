"""Does a web server give the page that it should?"""

from __future__ import annotations

from typing import Self

import aiohttp
from yarl import URL

from hbcore.lvs.checks.base import (
    CheckResult,
    HealthCheck,
    describe_os_error,
    evaluate_body,
    make_result,
    sanitize_reply,
)
from hbcore.lvs.checks.stream import read_body, unverified_tls_context

MAX_REQUESTS_PER_CHECK = 4


class HttpChecker:
    """`async with`: it has connections that have to be closed."""

    async def __aenter__(self) -> Self:
        connector = aiohttp.TCPConnector(limit=0, force_close=True, ssl=unverified_tls_context())
        jar = aiohttp.DummyCookieJar()
        self._session = aiohttp.ClientSession(connector=connector, cookie_jar=jar, auto_decompress=False)
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._session.close()

    async def run(self, check: HealthCheck) -> CheckResult:
        """A status of 2xx is success (RFC 9110). A redirect is success, too, unless `receive` is set: then it is
        followed, always on the same server, and the text is looked for there.
        """
        address = f"[{check.ip}]" if ":" in check.ip else check.ip
        if check.kind == "http_proxy":
            url = URL(check.request)
        else:
            url = URL(f"{check.kind}://{check.host or address}:{check.port}").join(URL("/" + check.request.lstrip("/")))
        for _ in range(MAX_REQUESTS_PER_CHECK):
            try:
                response, body = await self._fetch(check, url)
            except aiohttp.ClientConnectorError as error:
                return make_result(False, "server-refused", why=describe_os_error(error.os_error))
            except aiohttp.ClientError as error:
                return make_result(False, "server-broke-off", why=type(error).__name__)
            redirected = 300 <= response.status < 400
            if not (redirected and check.receive and "Location" in response.headers):
                break
            url = url.join(URL(response.headers["Location"]))
        if response.status >= 400:
            return make_result(
                False, "server-status", status=response.status, reason=sanitize_reply(response.reason or "")
            )
        return evaluate_body(check, body) if check.method == "GET" else make_result(True, "server-well")

    async def _fetch(self, check: HealthCheck, url: URL) -> tuple[aiohttp.ClientResponse, bytes]:
        """The answer, closed, and its text. The server is asked by its address, and told the name."""
        proxied = check.kind == "http_proxy"
        server = URL.build(scheme="http", host=check.ip, port=check.port) if proxied else url.with_host(check.ip)
        if url.scheme == check.kind:  # a redirect names the port of the virtual service
            server = server.with_port(check.port)
        if check.login:
            server = server.with_user(check.login).with_password(check.passwd)
        is_virtual_host = (
            check.host and url.host == check.host
        )  # its port is that of the virtual service, as clients know it
        async with self._session.request(
            check.method,
            url if proxied else server,
            headers={"Host": check.host if is_virtual_host else url.host_port_subcomponent or ""},
            proxy=server if proxied else None,
            allow_redirects=False,
            server_hostname=None if url.host == check.ip else url.host,
        ) as response:
            body = await read_body(response.content)
        return response, body
