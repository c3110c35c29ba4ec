"""Health checks for line-based protocols: SMTP, POP3, IMAP, NNTP, Redis, simpletcp and FTP.

Scripted servers send the success and failure replies that each protocol's specification defines.
"""

from __future__ import annotations

import asyncio
import ssl
import subprocess
from pathlib import Path

import pytest

from hbcore.messages import format_message
from tests.support.lvs.checks import make_check, run_check
from tests.support.lvs.servers import ConnectionHandler, closing_handler, listening, scripted_handler

LOGIN = "\n login=me\n passwd=hun ter\\2"
IMAP = {"a LOGIN": "* CAPABILITY IMAP4\r\na OK in\r\n"}
POP = {"USER me": "+OK\r\n", "PASS hun ter\\2": "+OK\r\n"}
REDIS = {'AUTH "me" "hun ter\\\\2"': "+OK\r\n", "PING": "+PONG\r\n"}


@pytest.mark.parametrize(
    ("text", "greeting", "replies", "healthy"),
    [
        ("service=smtp", "220-mail\r\n220 ready\r\n", {}, True),
        ("service=smtp", "220-mail\r\n554 no service\r\n", {}, False),
        ("service=submission", "421 too busy\r\n", {}, False),
        ("service=pop", "+OK\r\n", {}, True),
        ("service=pop", "-ERR\r\n", {}, False),
        ("service=pop" + LOGIN, "+OK\r\n", POP, True),
        ("service=pop" + LOGIN, "+OK\r\n", {"USER": "+OK\r\n", "PASS": "-ERR PASS hun ter\\2 is wrong\r\n"}, False),
        ("service=imap", "* OK hello\r\n", {}, True),
        ("service=imap", "* PREAUTH hello\r\n", {}, True),
        ("service=imap", "* BYE too busy\r\n", {}, False),
        ("service=imap" + LOGIN, "* OK hello\r\n", IMAP, True),
        ("service=imap" + LOGIN, "* OK hello\r\n", {"a LOGIN": "a NO hun ter\\2\r\n"}, False),
        ("service=nntp", "201 read only\r\n", {}, True),
        ("service=nntp", "400 closed\r\n", {}, False),
        ("service=redis", "", REDIS, True),
        ("service=redis", "", {"PING": "-NOAUTH Authentication required.\r\n"}, False),
        ("service=redis" + LOGIN, "", REDIS, True),
        ("service=redis" + LOGIN, "", {"AUTH": "-ERR unknown command AUTH with hun ter\\2\r\n"}, False),
    ],
)
async def test_check_follows_the_server_reply_and_hides_the_password(
    text: str, greeting: str, replies: dict[str, str], healthy: bool
) -> None:
    async with listening(scripted_handler(greeting, replies)) as port:
        result = await run_check(make_check(text, port))
    assert result.ok is healthy, result
    assert "hun ter" not in format_message(result.code, **dict(result.args))


@pytest.fixture
def certificate(tmp_path: Path) -> ssl.SSLContext:
    """Return a server context with a self-signed certificate."""
    key, cert = tmp_path / "key", tmp_path / "own"
    openssl_req = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    subprocess.run([*openssl_req, "-subj", "/CN=x", "-keyout", key, "-out", cert], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(cert, key)
    return context


@pytest.mark.system
async def test_tls_mail_server_passes_only_the_tls_check(certificate: ssl.SSLContext) -> None:
    for service, greeting in (("imaps", "* OK\r\n"), ("pops", "+OK\r\n")):
        async with listening(scripted_handler(greeting, {}), certificate) as port:
            assert (await run_check(make_check(f"service={service}", port))).ok
            assert not (await run_check(make_check(f"service={service[:-1]}", port, timeout=1))).ok


# simpletcp


async def echo_unless_half_closed(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Echo the request without a trailing newline, unless the client has half-closed the connection."""
    request = await reader.readline()
    eof = asyncio.create_task(reader.read())
    await asyncio.sleep(0.05)
    if not eof.done():
        writer.write(b"you said " + request.strip())
        await eof


@pytest.mark.parametrize(("receive", "healthy"), [("said /status$", True), ("said status", False), ("", True)])
async def test_simpletcp_sends_the_request_verbatim_without_half_closing(receive: str, healthy: bool) -> None:
    """By contrast, ldirectord 4.12 stripped the leading slash and then half-closed the connection."""
    async with listening(echo_unless_half_closed) as port:
        text = f'service=simpletcp\n request="/status\\n"\n {f"receive={receive}" if receive else ""}'
        assert (await run_check(make_check(text, port, timeout=60 if healthy else 1))).ok is healthy


async def test_server_that_closes_without_a_reply_fails_even_without_receive() -> None:
    """By contrast, ldirectord 4.12 considered such a server healthy."""
    async with listening(closing_handler) as port:
        for service in ("simpletcp", "ftp\n request=index.txt"):
            assert not (await run_check(make_check(f"service={service}", port))).ok


# FTP


def ftp_handler(data_port: int, commands: list[str]) -> ConnectionHandler:
    passive_reply = f"227 Passive (10,9,9,9,{data_port // 256},{data_port % 256}).\r\n"
    replies = {"USER anonymous": "331-hm\r\n 230 not yet\r\n331 and?\r\n", "PASS": "230 in\r\n", "PASV": passive_reply}
    return scripted_handler(
        "220 hello\r\n", replies | {"RETR /index.txt": "150-a file\r\n150 here\r\n226-all\r\n226 sent\r\n"}, commands
    )


@pytest.mark.parametrize(
    ("text", "healthy"),
    [
        ("", True),
        ("request=index.txt", True),
        ("request=/index.txt\n receive=Test", True),
        ("request=index.txt\n receive=Best", False),
        ("request=other.txt", False),
    ],
)
async def test_ftp_check_downloads_and_matches_the_file(text: str, healthy: bool) -> None:
    """The data connection goes to the checked server, regardless of the address in the PASV reply."""

    async def send_file(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"Test Page")

    commands: list[str] = []
    async with listening(send_file) as data_port, listening(ftp_handler(data_port, commands)) as port:
        assert (await run_check(make_check(f"service=ftp\n {text}", port))).ok is healthy
    assert commands[0] == "USER anonymous"


async def test_empty_ftp_file_fails_the_check() -> None:
    """By contrast, ldirectord 4.12 accepted an empty file."""
    async with listening(closing_handler) as data_port, listening(ftp_handler(data_port, [])) as port:
        assert not (await run_check(make_check("service=ftp\n request=index.txt", port))).ok
