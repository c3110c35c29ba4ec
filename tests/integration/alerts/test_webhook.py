"""What a generic webhook receives, as seen by a server on loopback."""

from __future__ import annotations

import asyncio
import base64
import json
import ssl
import subprocess
from pathlib import Path

import pytest

from hbcore.alerts import delivery
from hbcore.alerts.compose import AlertMessage, DeliveryRequest
from hbcore.model.config import AlertTarget
from tests.support.lvs.servers import ConnectionHandler, listening


class Receiver:
    """A server that records each request. `replies` has the status and further headers for some paths."""

    def __init__(self, replies: dict[str, str] | None = None) -> None:
        self.lines: list[str] = []
        self.headers: list[dict[str, str]] = []
        self.bodies: list[bytes] = []
        self.replies = replies or {}

    @property
    def handler(self) -> ConnectionHandler:
        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            line, *fields = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
            headers = dict(field.split(": ", 1) for field in fields)
            self.lines.append(line.removesuffix(" HTTP/1.1"))
            self.headers.append(headers)
            self.bodies.append(await reader.readexactly(int(headers.get("Content-Length", 0))))
            status = self.replies.get(line.split()[1], "204 No Content")
            writer.write(f"HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n".encode())

        return serve


@pytest.fixture(autouse=True)
def without_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("no_proxy", "*")


async def send(url: str) -> str:
    """Deliver an alert to `url`, and return the error."""
    message = AlertMessage("1", "db is down", ("Since 10:00.",), 1000.0, kind="failure")
    request = DeliveryRequest(targets=(AlertTarget(url),), messages=(message,))
    (result,) = await asyncio.to_thread(delivery.deliver, request)
    assert "hushhush" not in repr(result)
    return result.error


@pytest.mark.parametrize(
    "target",
    [
        "/hook/",
        "/hook?",
        "/hook?b=2&a=1&b=3",
        "/hook?empty=&flag&=x&&",
        "/hook?sig=a%2Fb%2fc%7E%41+%20%25&next=http://x/y?z",
        "/hook?tags[]=a&list=1,2;3|4&rate=5%",
        "/hook?method=GET&format=html&user=me&port=1&-a=1&+b=2&:c=3",
        "//a/./b/../c%2Fd;v=1/id:x@y",
        "/notify/token",
        "/hooks/token",
    ],
)
async def test_path_and_query_arrive_unchanged(target: str) -> None:
    receiver = Receiver()
    async with listening(receiver.handler) as port:
        assert await send(f"http://127.0.0.1:{port}{target}") == ""
    assert receiver.lines == [f"POST {target}"]
    assert receiver.headers[0]["Host"] == f"127.0.0.1:{port}" and "Authorization" not in receiver.headers[0]
    assert receiver.headers[0]["Content-Type"] == "application/json"
    expected = {
        "version": "1.0",
        "title": "db is down",
        "message": "Since 10:00.",
        "attachments": [],
        "type": "failure",
    }
    fields = dict.fromkeys(("cluster", "group", "node", "cause", "downtime"))
    assert json.loads(receiver.bodies[0]) == {**expected, **fields, "alerts": [fields]}


@pytest.mark.parametrize(
    ("written", "sent"), [("", "/"), ("?a=1", "/?a=1"), ("/a#b", "/a"), ("/a b?c=é", "/a%20b?c=%C3%A9")]
)
async def test_url_is_changed_only_where_http_requires_it(written: str, sent: str) -> None:
    receiver = Receiver()
    async with listening(receiver.handler) as port:
        assert await send(f"HTTP://127.0.0.1:{port}{written}") == ""
    assert receiver.lines == [f"POST {sent}"]


@pytest.mark.parametrize(
    ("written", "meant"),
    [("me:hushhush", "me:hushhush"), ("a%40b:p%2F%2541+:@x", "a@b:p/%41+:@x"), ("token", "token:"), (":é", ":é")],
)
async def test_credentials_are_sent_as_basic_authentication(written: str, meant: str) -> None:
    receiver = Receiver()
    async with listening(receiver.handler) as port:
        assert await send(f"http://{written}@127.0.0.1:{port}/hook?a=1") == ""
    assert receiver.lines == ["POST /hook?a=1"]
    assert receiver.headers[0]["Authorization"] == f"Basic {base64.b64encode(meant.encode()).decode()}"


async def test_refusal_is_reported_with_its_status_and_without_the_token() -> None:
    async with listening(Receiver({"/hook?token=hushhush": "403 Bad hushhush"}).handler) as port:
        assert await send(f"http://127.0.0.1:{port}/hook?token=hushhush") == "HTTP 403 Bad ***"


@pytest.mark.parametrize(
    ("status", "method"), [(301, "POST"), (302, "GET"), (303, "GET"), (307, "POST"), (308, "POST")]
)
async def test_redirect_is_followed_and_credentials_stay_with_their_receiver(status: int, method: str) -> None:
    other = Receiver()
    async with listening(other.handler) as other_port:
        moved = f"{status} Moved\r\nLocation: "
        first = Receiver({"/a": f"{moved}/b", "/b": f"{moved}http://127.0.0.1:{other_port}/c"})
        async with listening(first.handler) as port:
            assert await send(f"http://me:hushhush@127.0.0.1:{port}/a") == ""
    assert first.lines + other.lines == ["POST /a", f"{method} /b", f"{method} /c"]
    assert ["Authorization" in headers for headers in first.headers + other.headers] == [True, True, False]
    assert other.bodies == [first.bodies[0] if method == "POST" else b""]


@pytest.mark.parametrize("status", [301, 302, 307])
async def test_redirect_to_a_login_page_is_a_failure(status: int) -> None:
    receiver = Receiver(
        {"/a": f"{status} Moved\r\nLocation: /login", "/login": "200 OK\r\nContent-Type: text/html; charset=utf-8"}
    )
    async with listening(receiver.handler) as port:
        assert await send(f"http://127.0.0.1:{port}/a") == "HTTP redirect to a web page"


async def test_endless_redirect_is_a_failure() -> None:
    async with listening(Receiver({"/a": "307 Moved\r\nLocation: /a"}).handler) as port:
        assert await send(f"http://127.0.0.1:{port}/a") == "HTTP 307 Moved"


@pytest.mark.parametrize("url", ["http://", "http://127.0.0.1:x/", "http://127.0.0.1:99999/", "http://[::1/", "x://y"])
def test_invalid_url_is_refused(url: str) -> None:
    with pytest.raises(delivery.InvalidAlertTargetError):
        delivery.parse_destination(AlertTarget(url))


@pytest.fixture
def certificate(tmp_path: Path) -> ssl.SSLContext:
    """Return a server context with a self-signed certificate for 127.0.0.1, which is in the file `cert`."""
    argv = [
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-subj",
        "/CN=x",
    ]
    argv += ["-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key", "-out", "cert"]
    subprocess.run(argv, cwd=tmp_path, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "cert", tmp_path / "key")
    return context


@pytest.mark.needs("openssl")
async def test_certificate_is_verified_unless_the_url_says_otherwise(
    certificate: ssl.SSLContext, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    receiver = Receiver()
    async with listening(receiver.handler, certificate) as port:
        assert (await send(f"https://127.0.0.1:{port}/a")).startswith("TLS, self")
        assert await send(f"https://127.0.0.1:{port}/b?verify=no") == ""
        monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(tmp_path / "cert"))
        assert await send(f"https://127.0.0.1:{port}/c") == ""
    assert receiver.lines == ["POST /b?verify=no", "POST /c"]
