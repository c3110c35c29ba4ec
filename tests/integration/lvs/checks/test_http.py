"""Web servers and proxies: which page makes one healthy."""

from __future__ import annotations

import asyncio

import pytest

from tests.support.lvs.checks import make_check, run_check
from tests.support.lvs.servers import ConnectionHandler, listening


def pages(replies: dict[str, str], heard: list[str]) -> ConnectionHandler:
    """By the first line of the request; `heard` gets the whole of each."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        heard.append(head)
        status, _, rest = replies.get(head.split(" HTTP")[0], "404 None|").partition("|")
        extra, _, body = rest.rpartition("|")
        writer.write(f"HTTP/1.1 {status}\r\n{extra}Content-Length: {len(body)}\r\n\r\n{body}".encode())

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
    ],
)
async def test_the_page_tells_whether_a_web_server_is_healthy(text: str, healthy: bool) -> None:
    """With ldirectord 4.12 a redirect to another machine made a server healthy by that machine's page."""
    heard: list[str] = []
    replies = {
        "GET /index.html": "200 OK|Test Page",
        "GET /busy": "503 Busy|",
        "GET /login": "302 Found|Location: http://elsewhere.example/welcome\r\n|",
        "GET /welcome": "200 OK|Welcome",
    }
    async with listening(pages(replies, heard)) as port:
        assert (await run_check(make_check(f"service=http\n virtualhost=www.example.com\n {text}", port))).ok is healthy
        assert "Host: www.example.com\r\n" in heard[0], "clients know the port of the virtual service"


async def test_a_proxy_is_asked_for_the_whole_address_and_gets_the_login() -> None:
    heard: list[str] = []
    async with listening(pages({"GET http://www.example.com/a": "200 OK|Test Page"}, heard)) as port:
        text = "service=http_proxy\n request=http://www.example.com/{}\n receive=Test\n login=me\n passwd=hunter2"
        assert (await run_check(make_check(text.format("a"), port))).ok
        assert not (await run_check(make_check(text.format("b"), port))).ok
    assert "Host: www.example.com\r\n" in heard[0]
    assert "Proxy-Authorization: Basic bWU6aHVudGVyMg==\r\n" in heard[0]
    assert "\r\nAuthorization" not in heard[0]
