"""Does a web server give the page that it should?"""

from __future__ import annotations

from typing import Self

import aiohttp
from yarl import URL

from hbcore.lvs.checks.base import Answer, Check, answer, found, quoted, reason
from hbcore.lvs.checks.stream import body_of, unverified

MAX_HOPS = 4


class Web:
    """`async with`: it has connections that have to be closed."""

    async def __aenter__(self) -> Self:
        connector = aiohttp.TCPConnector(limit=0, force_close=True, ssl=unverified())
        jar = aiohttp.DummyCookieJar()
        self._session = aiohttp.ClientSession(connector=connector, cookie_jar=jar, auto_decompress=False)
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._session.close()

    async def ask(self, check: Check) -> Answer:
        """A status of 2xx is success (RFC 9110). A redirect is success, too, unless `receive` is set: then it is
        followed, always on the same server, and the text is looked for there.
        """
        there = f"[{check.ip}]" if ":" in check.ip else check.ip
        if check.kind == "http_proxy":
            url = URL(check.request)
        else:
            url = URL(f"{check.kind}://{check.host or there}:{check.port}").join(URL("/" + check.request.lstrip("/")))
        for _ in range(MAX_HOPS):
            try:
                reply, body = await self._page(check, url)
            except aiohttp.ClientConnectorError as error:
                return answer(False, "server-refused", why=reason(error.os_error))
            except aiohttp.ClientError as error:
                return answer(False, "server-broke-off", why=type(error).__name__)
            redirected = 300 <= reply.status < 400
            if not (redirected and check.receive and "Location" in reply.headers):
                break
            url = url.join(URL(reply.headers["Location"]))
        if reply.status >= 400:
            return answer(False, "server-status", status=reply.status, reason=quoted(reply.reason or ""))
        return found(check, body) if check.method == "GET" else answer(True, "server-well")

    async def _page(self, check: Check, url: URL) -> tuple[aiohttp.ClientResponse, bytes]:
        """The answer, closed, and its text. The server is asked by its address, and told the name."""
        proxied = check.kind == "http_proxy"
        server = URL.build(scheme="http", host=check.ip, port=check.port) if proxied else url.with_host(check.ip)
        if url.scheme == check.kind:  # a redirect names the port of the virtual service
            server = server.with_port(check.port)
        if check.login:
            server = server.with_user(check.login).with_password(check.passwd)
        named = check.host and url.host == check.host  # its port is that of the virtual service, as clients know it
        async with self._session.request(
            check.method,
            url if proxied else server,
            headers={"Host": check.host if named else url.host_port_subcomponent or ""},
            proxy=server if proxied else None,
            allow_redirects=False,
            server_hostname=None if url.host == check.ip else url.host,
        ) as reply:
            body = await body_of(reply.content)
        return reply, body
