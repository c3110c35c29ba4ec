"""MySQL, PostgreSQL and LDAP health checks, judged by their result codes.

Real servers verify the protocol and authentication. Fake servers send malformed and hostile replies.
"""

from __future__ import annotations

import asyncio
import os
import re
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.lvs.checks import make_check, run_check
from tests.support.lvs.servers import ConnectionHandler, listening, reserved_port
from tests.support.programs import find_program


@contextmanager
def running_server(port: int, *argv: str | Path, end: signal.Signals = signal.SIGTERM) -> Iterator[None]:
    """Start a server, wait until it accepts connections, and stop it with the signal `end` on exit."""
    with subprocess.Popen([find_program(str(argv[0])) or argv[0], *argv[1:]], stdout=-3, stderr=-3) as daemon:
        try:
            while daemon.poll() is None:
                try:
                    socket.create_connection(("127.0.0.1", port)).close()
                    break
                except ConnectionRefusedError:
                    time.sleep(0.05)
            yield
        finally:
            daemon.send_signal(end)


def run(*argv: str | Path, text: str = "") -> None:
    subprocess.run(
        [find_program(str(argv[0])) or argv[0], *argv[1:]], input=text.encode(), check=True, capture_output=True
    )


# MySQL

TABLES = """FLUSH PRIVILEGES;
CREATE USER me@'%' IDENTIFIED BY 'hunter2';
CREATE DATABASE site;
CREATE TABLE site.posts (number INT);
GRANT ALL ON site.* TO me@'%';
"""


@pytest.fixture(scope="module")
def mariadb() -> Iterator[int]:
    with reserved_port() as port, tempfile.TemporaryDirectory() as data:  # a short path, for the socket
        options = ["--no-defaults", f"--datadir={data}", "--user=root", "--innodb-log-file-size=16M"]
        run("mariadb-install-db", *options, "--auth-root-authentication-method=normal", "--skip-test-db")
        run("mariadbd", *options, "--bootstrap", text=TABLES)
        with running_server(
            port, "mariadbd", *options, f"--port={port}", "--bind-address=127.0.0.1", f"--socket={data}/s"
        ):
            yield port


@pytest.mark.needs("mariadbd")
@pytest.mark.parametrize(
    ("text", "said"),
    [
        ('request="SELECT 1"\n passwd=hunter2', "server-healthy"),
        ('request="SELECT number FROM posts"\n passwd=hunter2\n database=site', "server-empty"),
        (
            'request="SELECT seq, repeat(1, 1000) FROM seq_1_to_100000"\n passwd=hunter2\n database=site',
            "server-healthy",
        ),
        ('request="SELECT repeat(1, 2000000)"\n passwd=hunter2', "server-response-too-long"),
        ('request="SELECT number FROM none"\n passwd=hunter2\n database=site', "server-response"),
        ('request="SELECT 1"\n passwd=wrong', "server-response"),
    ],
)
async def test_mysql_check_passes_only_if_the_query_returns_a_row(mariadb: int, text: str, said: str) -> None:
    result = await run_check(make_check(f"service=mysql\n login=me\n {text}", mariadb, timeout=60))
    assert result.code == said, result


async def test_malformed_mysql_reply_fails_the_check() -> None:
    """The client library raises AssertionError on this reply."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        greeting = b"\x0a5.5.5-10.11.6-MariaDB\0" + bytes(4) + b"abcdefgh\0\xfe\xf7\x2d\x02\0\xff\x81\x15"
        greeting += bytes(6) + b"\x1d\0\0\0ijklmnopqrst\0mysql_native_password\0"
        ok_packet = b"\0\0\0\2\0\0\0"
        for replies in ((0, greeting),), ((2, ok_packet),), ((1, ok_packet),), ((1, b"\1"), (2, b"\3def\x64\0\0\1")):
            for number, reply in replies:
                writer.write(len(reply).to_bytes(3, "little") + bytes([number]) + reply)
            requests.append(await reader.read(1000))

    requests: list[bytes] = []
    async with listening(serve) as port:
        result = await run_check(make_check('service=mysql\n login=me\n request="SELECT 1"', port))
    assert result.code == "server-invalid-response" and b"SELECT 1" in requests[2]


# PostgreSQL


def packet(kind: bytes, body: bytes = b"") -> bytes:
    return kind + struct.pack("!I", len(body) + 4) + body


PGSQL = 'service=pgsql\n login=me\n passwd=hunter2\n database=site\n request="SELECT 1"'
LOGGED_IN = packet(b"R", bytes(4)) + packet(b"S", b"server_version\x0015.0\0") + packet(b"Z", b"I")


def fake_postgres(*replies: bytes, repeat: bytes = b"") -> ConnectionHandler:
    """Decline TLS, answer each request with the next reply, then send `repeat` forever. NONCE is the client's."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        for reply in (b"N", *replies):
            nonce = re.search(rb",r=([^,]+)", await reader.read(1000))
            if nonce and b"NONCE" in reply:
                reply = packet(b"R", struct.pack("!I", 11) + reply.replace(b"NONCE", nonce[1]))
            writer.write(reply)
        while repeat:
            writer.write(repeat)
            await writer.drain()

    return serve


SCRAM = packet(b"R", struct.pack("!I", 10) + b"SCRAM-SHA-256\0\0")
HOSTILE_SERVERS = {
    "huge message": (fake_postgres(b"R\x3f\xff\xff\xff", repeat=bytes(4096)), "server-response-too-long"),
    "endless notices": (
        fake_postgres(LOGGED_IN, repeat=packet(b"N", b"M" + b"x" * 999 + b"\0\0")),
        "server-response-too-long",
    ),
    "length below the minimum": (fake_postgres(bytes(100)), "server-invalid-response"),
    "hangs up during login": (fake_postgres(b""), "server-closed"),
    "hangs up during the query": (fake_postgres(LOGGED_IN, b""), "server-closed"),
    "unknown authentication method": (fake_postgres(packet(b"R", struct.pack("!I", 99))), "server-login"),
    "excessive SCRAM iterations": (fake_postgres(SCRAM, b"r=NONCEx,s=c2FsdA==,i=2000000"), "server-login"),
    "second SCRAM challenge": (fake_postgres(SCRAM, *[b"r=NONCEx,s=c2FsdA==,i=4096"] * 2), "server-login"),
    "repeats the password": (fake_postgres(packet(b"E", b"SFATAL\0C28P01\0Mnot hunter2\0\0")), "server-response"),
    "fatal error in the query": (
        fake_postgres(LOGGED_IN, packet(b"E", b"SFATAL\0C57P01\0Mbye\0\0")),
        "server-response",
    ),
}


@pytest.mark.parametrize("name", HOSTILE_SERVERS)
async def test_hostile_postgresql_server_fails_the_check(name: str) -> None:
    server, code = HOSTILE_SERVERS[name]
    async with listening(server) as port:
        result = await run_check(make_check(PGSQL, port, timeout=60))
    assert result.code == code and "hunter2" not in repr(result), result


PG_HBA = "host all me,other 127.0.0.1/32 scram-sha-256\n" + "".join(
    f"host all {method} 127.0.0.1/32 {method}\n" for method in ("password", "md5", "trust")
)
ROLES = "SET password_encryption = md5; " + "".join(
    f"CREATE ROLE {method} LOGIN PASSWORD 'hunter2'; " for method in ("password", "md5", "trust")
)


@pytest.fixture
def postgres() -> Iterator[int]:
    (bin_dir,) = sorted(Path("/usr/lib/postgresql").glob("*/bin"))[-1:]
    user = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"] if os.geteuid() == 0 else ["env"]
    with reserved_port() as port, tempfile.TemporaryDirectory() as directory:
        data, passwd = Path(directory) / "data", Path(directory) / "passwd"
        passwd.write_text("hunter2\n")
        if os.geteuid() == 0:
            shutil.chown(directory, "postgres")
        run(*user, bin_dir / "initdb", "-D", data, "-U", "me", f"--pwfile={passwd}", "-A", "scram-sha-256")
        (data / "pg_hba.conf").write_text(PG_HBA)
        openssl_req = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        run(*user, *openssl_req, "-subj", "/CN=x", "-keyout", data / "server.key", "-out", data / "server.crt")
        options = [f"--port={port}", "--listen_addresses=127.0.0.1", "--unix_socket_directories=", "--ssl=on"]
        # On SIGTERM, PostgreSQL would wait for all clients to disconnect.
        with running_server(port, *user, bin_dir / "postgres", "-D", data, *options, end=signal.SIGINT):
            yield port


@pytest.mark.slow
@pytest.mark.needs("pg_virtualenv")
async def test_postgresql_check_passes_only_if_the_query_returns_a_row(postgres: int) -> None:
    async def query(request: str, login: str = "me", passwd: str = "hunter2") -> str:
        text = f'service=pgsql\n login={login}\n passwd={passwd}\n database=postgres\n request="{request}"'
        result = await run_check(make_check(text, postgres, timeout=60))
        return result.code if result.code != "server-response" else result.args[0][1]

    while (first := await query("SELECT 1")) == "the database system is starting up":
        pass
    assert first == "server-healthy"
    assert await query("SELECT 1 FROM pg_stat_ssl WHERE pid = pg_backend_pid() AND ssl") == "server-healthy"
    assert await query("SELECT 1 WHERE false") == "server-empty"
    assert await query("SELECT repeat('x', 9000000)") == "server-response-too-long"
    assert await query("SELECT repeat('x', 1000) FROM generate_series(1, 100000)") == "server-healthy"
    assert await query("SHOW transaction_read_only") == "server-healthy"
    assert await query("SET statement_timeout = 5000; SELECT 1 WHERE false") == "server-empty"
    slow_query = 'service=pgsql\n login=me\n passwd=hunter2\n database=postgres\n request="SELECT pg_sleep(60)"'
    assert (await run_check(make_check(slow_query, postgres, timeout=1))).code == "server-timeout"
    assert "syntax error" in await query("SELEC")
    assert "authentication failed" in await query("SELECT 1", passwd="wrong")
    assert await query(ROLES + "SELECT 1") == "server-healthy"
    for method in ("password", "md5", "trust"):
        assert await query("SELECT 1", method) == "server-healthy"
    assert "authentication failed" in await query("SELECT 1", "md5", "wrong")


# LDAP

SLAPD = """include /etc/ldap/schema/core.schema
modulepath /usr/lib/ldap
moduleload back_mdb
database mdb
suffix "dc=example,dc=com"
rootdn "cn=me,dc=example,dc=com"
rootpw hunter2
directory {place}
"""
ENTRY = "dn: dc=example,dc=com\nobjectClass: dcObject\nobjectClass: organization\no: x\ndc: example\n"


@pytest.fixture(scope="module")
def slapd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[int]:
    directory = tmp_path_factory.mktemp("slapd")
    conf = directory / "slapd.conf"
    conf.write_text(SLAPD.format(place=directory))
    run("slapadd", "-f", conf, text=ENTRY)
    with (
        reserved_port() as port,
        running_server(port, "slapd", "-d", "0", "-f", conf, "-h", f"ldap://127.0.0.1:{port}"),
    ):
        yield port


@pytest.mark.needs("slapd")
@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "server-healthy"),
        ("request=dc=example,dc=com", "server-healthy"),
        ("request=dc=example,dc=com\n receive=^dc=ex", "server-healthy"),
        ("request=dc=example,dc=com\n receive=other", "server-mismatch"),
        ("request=dc=none,dc=example,dc=com", "server-empty"),
        ("request=dc=example,dc=com\n login=cn=me,dc=example,dc=com\n passwd=hunter2", "server-healthy"),
        ("request=dc=example,dc=com\n login=cn=me,dc=example,dc=com\n passwd=wrong", "server-login"),
        ("request=nonsense", "server-status"),
    ],
)
async def test_ldap_check_passes_only_if_the_search_returns_a_matching_entry(slapd: int, text: str, said: str) -> None:
    assert (await run_check(make_check(f"service=ldap\n {text}", slapd, timeout=60))).code == said
