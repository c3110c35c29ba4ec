"""`verifycert` against servers with a self-signed certificate, judged by whether the password reaches them."""

from __future__ import annotations

import asyncio
import contextlib
import ssl
from pathlib import Path

import pytest

from hbcore.admin.check import lvs
from hbcore.checks.base import CheckNotRunError
from tests.support.config.profiles import parse_valid
from tests.support.lvs.checks import make_check, run_check
from tests.support.lvs.servers import listening, write_certificate

pytestmark = pytest.mark.needs("openssl")
LOGIN = "login=me\n passwd=hunter2\n request=x"
GREETINGS = {"https": b"", "ldaps": b"", "imaps": b"* OK\r\n", "pops": b"+OK\r\n"}


@pytest.fixture(scope="module")
def pem(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return write_certificate(tmp_path_factory.mktemp("tls") / "server.pem", "db.example")


@pytest.mark.parametrize("service", [*GREETINGS, "pgsql"])
@pytest.mark.parametrize(
    ("options", "is_trusted"),
    [
        ("verifycert=no", True),
        ("verifycert=yes\n virtualhost=db.example", False),
        ("verifycert={}\n virtualhost=db.example", True),
        ("verifycert={}\n virtualhost=other.example", False),
        ("verifycert={}", False),
    ],
)
async def test_check_talks_only_to_a_trusted_server(service: str, options: str, is_trusted: bool, pem: Path) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem)
    received = bytearray()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            if service == "pgsql":
                await reader.readexactly(8)
                writer.write(b"S")
                await writer.start_tls(context)
            writer.write(GREETINGS.get(service, b""))
            received.extend(await reader.read(4096))

    async with listening(serve, None if service == "pgsql" else context) as port:
        result = await run_check(make_check(f"service={service}\n {LOGIN}\n {options.format(pem)}", port))
    assert bool(received) is is_trusted
    assert is_trusted or "certificate" in dict(result.args)["reason"], result


async def test_postgresql_server_cannot_avoid_verification_by_declining_tls() -> None:
    async def decline(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(8)
        writer.write(b"N")

    async with listening(decline) as port:
        assert (await run_check(make_check(f"service=pgsql\n {LOGIN}\n verifycert=yes", port))).code == "server-no-tls"


async def test_missing_authority_is_no_failure_of_the_server() -> None:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.0 200 OK\r\n\r\n")

    options = "request=x\n verifycert=/missing/ca.pem"
    async with listening(serve) as port:
        assert (await run_check(make_check(f"service=http\n {options}", port))).ok
        with pytest.raises(CheckNotRunError, match=r"/missing/ca\.pem"):
            await run_check(make_check(f"service=https\n {options}", port))


def test_configuration_check_loads_the_authority(pem: Path, tmp_path: Path) -> None:
    config = parse_valid("", "", "node1 10.0.0.100/24 ldirectord::web.cf\n")
    for path, is_refused in ((pem, False), (tmp_path / "missing", True), (tmp_path / "web.cf", True)):
        (tmp_path / "web.cf").write_text(f"verifycert={path}\nvirtual=10.0.0.100:443\n  real=10.0.0.1:443 gate\n")
        assert ("lvs-ca-unusable" in [problem.code for problem in lvs.find_problems(config, tmp_path)]) is is_refused
