"""HTTP and HTTP proxy health checks against a fake server: the request they send and the responses they accept."""

from __future__ import annotations

import asyncio
import gzip

import pytest

from tests.support.lvs.checks import make_check, run_check
from tests.support.lvs.servers import ConnectionHandler, listening


def http_handler(replies: dict[str, str], requests: list[str]) -> ConnectionHandler:
    """Return a handler that serves canned responses and appends each request's header block to `requests`.

    `replies` maps "METHOD TARGET" to "STATUS|BODY" or "STATUS|HEADERS|BODY".
    """

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        requests.append(head)
        status, _, rest = replies.get(head.split(" HTTP")[0], "404 None|").partition("|")
        headers, _, body = rest.rpartition("|")
        writer.write(f"HTTP/1.1 {status}\r\n{headers}Content-Length: {len(body)}\r\n\r\n{body}".encode())

    return serve


@pytest.mark.parametrize(
    ("text", "healthy"),
    [
        ("request=index.html\n receive=Test", True),
        ("request=index.html\n receive=Best", False),
        ("request=/index.html\n httpmethod=head", False),
        ("request=none", False),
        ("request=busy", False),
        ("request=login", True),
        ("request=login\n receive=Welcome", True),
        ("request=login\n receive=Elsewhere", False),
        ("request=login\n httpstatus=200-299", False),
        ("request=login\n httpstatus=200\n receive=Welcome", False),
        ("request=busy\n httpstatus=200,500-503", True),
    ],
)
async def test_http_check_evaluates_status_and_body(text: str, healthy: bool) -> None:
    """By contrast, ldirectord 4.12 followed a redirect to another host, and judged the server by that host's page."""
    requests: list[str] = []
    replies = {
        "GET /index.html": "200 OK|Test Page",
        "GET /busy": "503 Busy|",
        "GET /login": "302 Found|Location: http://elsewhere.example/welcome\r\n|",
        "GET /welcome": "200 OK|Welcome",
    }
    async with listening(http_handler(replies, requests)) as port:
        assert (await run_check(make_check(f"service=http\n virtualhost=www.example.com\n {text}", port))).ok is healthy
        assert "Host: www.example.com\r\n" in requests[0], "Host must not contain the real server's port"


async def test_proxy_check_sends_absolute_url_and_proxy_credentials() -> None:
    requests: list[str] = []
    async with listening(http_handler({"GET http://www.example.com/a": "200 OK|Test Page"}, requests)) as port:
        text = "service=http_proxy\n request=http://www.example.com/{}\n receive=Test\n login=me\n passwd=hunter2"
        assert (await run_check(make_check(text.format("a"), port))).ok
        assert not (await run_check(make_check(text.format("b"), port))).ok
    assert "Host: www.example.com\r\n" in requests[0]
    assert "Proxy-Authorization: Basic bWU6aHVudGVyMg==\r\n" in requests[0]
    assert "\r\nAuthorization" not in requests[0]


async def test_receive_matches_a_page_that_the_server_would_compress() -> None:
    """The default configurations of nginx and Apache compress HTML for a client that accepts it."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = await reader.readuntil(b"\r\n\r\n")
        body = b"<h1>Test Page</h1>" * 20
        coding = b""
        if b"Accept-Encoding: identity\r\n" not in head:
            body, coding = gzip.compress(body), b"Content-Encoding: gzip\r\n"
        writer.write(b"HTTP/1.1 200 OK\r\n%sContent-Length: %d\r\n\r\n%s" % (coding, len(body), body))

    async with listening(serve) as port:
        for text in ("service=http\n request=/", "service=http_proxy\n request=http://www.example.com/"):
            assert (await run_check(make_check(f'{text}\n receive="Test Page"', port))).ok
