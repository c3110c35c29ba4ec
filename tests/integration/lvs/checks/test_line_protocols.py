"""Services that speak in lines of text, as their RFCs have it: who is healthy, and who is not."""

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
async def test_a_server_is_healthy_if_it_says_so(
    text: str, greeting: str, replies: dict[str, str], healthy: bool
) -> None:
    async with listening(scripted_handler(greeting, replies)) as port:
        answer = await run_check(make_check(text, port))
    assert answer.ok is healthy, answer
    assert "hun ter" not in format_message(answer.code, **dict(answer.args))


@pytest.fixture
def certificate(tmp_path: Path) -> ssl.SSLContext:
    """One that nobody else knows."""
    key, own = tmp_path / "key", tmp_path / "own"
    making = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    subprocess.run([*making, "-subj", "/CN=x", "-keyout", key, "-out", own], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(own, key)
    return context


async def test_encrypted_mail_is_not_taken_for_plain_mail(certificate: ssl.SSLContext) -> None:
    for service, greeting in (("imaps", "* OK\r\n"), ("pops", "+OK\r\n")):
        async with listening(scripted_handler(greeting, {}), certificate) as port:
            assert (await run_check(make_check(f"service={service}", port))).ok
            assert not (await run_check(make_check(f"service={service[:-1]}", port, timeout=1))).ok


# simpletcp


async def once(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Hangs up as soon as the other side has ended its half, and never ends its own line."""
    asked = await reader.readline()
    ended = asyncio.create_task(reader.read())
    await asyncio.sleep(0.05)
    if not ended.done():
        writer.write(b"you said " + asked.strip())
        await ended


@pytest.mark.parametrize(("receive", "healthy"), [("said /status$", True), ("said status", False), ("", True)])
async def test_a_simple_request_goes_out_as_written_and_our_side_stays_open(receive: str, healthy: bool) -> None:
    """With ldirectord 4.12 it lost its first slash, and the end of our side followed."""
    async with listening(once) as port:
        text = f'service=simpletcp\n request="/status\\n"\n {f"receive={receive}" if receive else ""}'
        assert (await run_check(make_check(text, port, timeout=60 if healthy else 1))).ok is healthy


async def test_a_server_that_says_nothing_is_not_healthy_without_receive() -> None:
    """ldirectord 4.12 took a dead server for healthy then."""
    async with listening(closing_handler) as port:
        for service in ("simpletcp", "ftp\n request=index.txt"):
            assert not (await run_check(make_check(f"service={service}", port))).ok


# ftp


def files(data: int, heard: list[str]) -> ConnectionHandler:
    place = f"227 Passive (10,9,9,9,{data // 256},{data % 256}).\r\n"
    replies = {"USER anonymous": "331-hm\r\n 230 not yet\r\n331 and?\r\n", "PASS": "230 in\r\n", "PASV": place}
    return scripted_handler(
        "220 hello\r\n", replies | {"RETR /index.txt": "150-a file\r\n150 here\r\n226-all\r\n226 sent\r\n"}, heard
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
async def test_a_file_comes_by_ftp(text: str, healthy: bool) -> None:
    """From the server itself, whatever address it names."""

    async def sent(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"Test Page")

    heard: list[str] = []
    async with listening(sent) as data, listening(files(data, heard)) as port:
        assert (await run_check(make_check(f"service=ftp\n {text}", port))).ok is healthy
    assert heard[0] == "USER anonymous"


async def test_an_empty_file_is_no_answer() -> None:
    """ldirectord 4.12 was content with it."""
    async with listening(closing_handler) as data, listening(files(data, [])) as port:
        assert not (await run_check(make_check("service=ftp\n request=index.txt", port))).ok
