"""Databases and directories: real servers judge how we ask them."""

from __future__ import annotations

import asyncio
import os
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

from hbcore.lvs.checks.pgsql import Proofs
from tests.support.lvs.checks import ask, check
from tests.support.lvs.servers import listening, reserved
from tests.support.programs import found


@contextmanager
def running(port: int, *argv: str | Path, end: signal.Signals = signal.SIGTERM) -> Iterator[None]:
    """Until it takes connections, and then until the end of the test."""
    with subprocess.Popen([found(str(argv[0])) or argv[0], *argv[1:]], stdout=-3, stderr=-3) as daemon:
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
    subprocess.run([found(str(argv[0])) or argv[0], *argv[1:]], input=text.encode(), check=True, capture_output=True)


# MySQL

TABLES = """FLUSH PRIVILEGES;
CREATE USER me@'%' IDENTIFIED BY 'hunter2';
CREATE DATABASE site;
CREATE TABLE site.posts (number INT);
GRANT ALL ON site.* TO me@'%';
"""


@pytest.fixture(scope="module")
def mariadb() -> Iterator[int]:
    with reserved() as port, tempfile.TemporaryDirectory() as data:  # a short path, for the socket
        options = ["--no-defaults", f"--datadir={data}", "--user=root", "--innodb-log-file-size=16M"]
        run("mariadb-install-db", *options, "--auth-root-authentication-method=normal", "--skip-test-db")
        run("mariadbd", *options, "--bootstrap", text=TABLES)
        with running(port, "mariadbd", *options, f"--port={port}", "--bind-address=127.0.0.1", f"--socket={data}/s"):
            yield port


@pytest.mark.needs("mariadbd")
@pytest.mark.parametrize(
    ("text", "said"),
    [
        ('request="SELECT 1"\n passwd=hunter2', "server-well"),
        ('request="SELECT number FROM posts"\n passwd=hunter2\n database=site', "server-empty"),
        ('request="SELECT seq, repeat(1, 1000) FROM seq_1_to_100000"\n passwd=hunter2\n database=site', "server-well"),
        ('request="SELECT repeat(1, 2000000)"\n passwd=hunter2', "server-endless"),
        ('request="SELECT number FROM none"\n passwd=hunter2\n database=site', "server-said"),
        ('request="SELECT 1"\n passwd=wrong', "server-said"),
    ],
)
async def test_a_row_makes_a_mysql_server_healthy(mariadb: int, text: str, said: str) -> None:
    answer = await ask(check(f"service=mysql\n login=me\n {text}", mariadb, timeout=60))
    assert answer.code == said, answer


async def test_a_damaged_answer_is_no_row() -> None:
    """The library itself ends with an AssertionError."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        greeting = b"\x0a5.5.5-10.11.6-MariaDB\0" + bytes(4) + b"abcdefgh\0\xfe\xf7\x2d\x02\0\xff\x81\x15"
        greeting += bytes(6) + b"\x1d\0\0\0ijklmnopqrst\0mysql_native_password\0"
        done = b"\0\0\0\2\0\0\0"
        for replies in ((0, greeting),), ((2, done),), ((1, done),), ((1, b"\1"), (2, b"\3def\x64\0\0\1")):
            for number, reply in replies:
                writer.write(len(reply).to_bytes(3, "little") + bytes([number]) + reply)
            heard.append(await reader.read(1000))

    heard: list[bytes] = []
    async with listening(serve) as port:
        answer = await ask(check('service=mysql\n login=me\n request="SELECT 1"', port))
    assert answer.code == "server-foreign" and b"SELECT 1" in heard[2]


# PostgreSQL


def test_the_proof_of_a_password_is_that_of_rfc_7677() -> None:
    proofs = Proofs(b"user", b"pencil")
    proofs.first = b"n=user,r=rOprNGfwEbeRWgbNEkqO"
    nonce = b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
    proof = proofs.to(11, nonce + b",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096")
    assert proof == b"c=biws," + nonce + b",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="


def packet(kind: bytes, body: bytes = b"") -> bytes:
    return kind + struct.pack("!I", len(body) + 4) + body


@pytest.mark.parametrize(("result", "healthy"), [(packet(b"D", b"one"), True), (b"", False)])
async def test_only_a_row_counts(result: bytes, healthy: bool) -> None:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        for reply in (
            b"N",  # no TLS
            packet(b"R", struct.pack("!I", 3)),
            packet(b"R", bytes(4)) + packet(b"S", b"a\0b\0") + packet(b"Z", b"I"),
            packet(b"T", b"columns") + result + packet(b"C", b"SELECT") + packet(b"Z", b"I"),
        ):
            heard.append(await reader.read(1000))
            writer.write(reply)

    heard: list[bytes] = []
    async with listening(serve) as port:
        text = 'service=pgsql\n login=me\n passwd=hunter2\n database=site\n request="SELECT 1"'
        assert (await ask(check(text, port))).ok is healthy
    assert b"user\0me\0database\0site\0" in heard[1]
    assert heard[2:] == [packet(b"p", b"hunter2\0"), packet(b"Q", b"SELECT 1\0")]


LOGINS = "host all me,other 127.0.0.1/32 scram-sha-256\n" + "".join(
    f"host all {way} 127.0.0.1/32 {way}\n" for way in ("password", "md5", "trust")
)
ROLES = "SET password_encryption = md5; " + "".join(
    f"CREATE ROLE {way} LOGIN PASSWORD 'hunter2'; " for way in ("password", "md5", "trust")
)


@pytest.fixture
def postgres() -> Iterator[int]:
    (programs,) = sorted(Path("/usr/lib/postgresql").glob("*/bin"))[-1:]
    user = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"] if os.geteuid() == 0 else ["env"]
    with reserved() as port, tempfile.TemporaryDirectory() as place:
        data, passwd = Path(place) / "data", Path(place) / "passwd"
        passwd.write_text("hunter2\n")
        if os.geteuid() == 0:
            shutil.chown(place, "postgres")
        run(*user, programs / "initdb", "-D", data, "-U", "me", f"--pwfile={passwd}", "-A", "scram-sha-256")
        (data / "pg_hba.conf").write_text(LOGINS)
        making = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        run(*user, *making, "-subj", "/CN=x", "-keyout", data / "server.key", "-out", data / "server.crt")
        options = [f"--port={port}", "--listen_addresses=127.0.0.1", "--unix_socket_directories=", "--ssl=on"]
        # after SIGTERM it would wait until the last client is gone
        with running(port, *user, programs / "postgres", "-D", data, *options, end=signal.SIGINT):
            yield port


@pytest.mark.slow
@pytest.mark.needs("pg_virtualenv")
async def test_a_row_makes_a_postgresql_server_healthy(postgres: int) -> None:
    async def said(request: str, login: str = "me", passwd: str = "hunter2") -> str:
        text = f'service=pgsql\n login={login}\n passwd={passwd}\n database=postgres\n request="{request}"'
        answer = await ask(check(text, postgres, timeout=60))
        return answer.code if answer.code != "server-said" else answer.args[0][1]

    while (first := await said("SELECT 1")) == "the database system is starting up":
        pass
    assert first == "server-well"
    assert await said("SELECT 1 FROM pg_stat_ssl WHERE pid = pg_backend_pid() AND ssl") == "server-well"
    assert await said("SELECT 1 WHERE false") == "server-empty"
    assert await said("SELECT repeat('x', 9000000)") == "server-well"  # of which nothing is read
    assert "syntax error" in await said("SELEC")
    assert "authentication failed" in await said("SELECT 1", passwd="wrong")
    assert await said(ROLES + "SELECT 1") == "server-well"
    for way in ("password", "md5", "trust"):
        assert await said("SELECT 1", way) == "server-well"
    assert "authentication failed" in await said("SELECT 1", "md5", "wrong")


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
    place = tmp_path_factory.mktemp("slapd")
    conf = place / "slapd.conf"
    conf.write_text(SLAPD.format(place=place))
    run("slapadd", "-f", conf, text=ENTRY)
    with reserved() as port, running(port, "slapd", "-d", "0", "-f", conf, "-h", f"ldap://127.0.0.1:{port}"):
        yield port


@pytest.mark.needs("slapd")
@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "server-well"),
        ("request=dc=example,dc=com", "server-well"),
        ("request=dc=example,dc=com\n receive=^dc=ex", "server-well"),
        ("request=dc=example,dc=com\n receive=other", "server-other-text"),
        ("request=dc=none,dc=example,dc=com", "server-empty"),
        ("request=dc=example,dc=com\n login=cn=me,dc=example,dc=com\n passwd=hunter2", "server-well"),
        ("request=dc=example,dc=com\n login=cn=me,dc=example,dc=com\n passwd=wrong", "server-login"),
        ("request=nonsense", "server-status"),
    ],
)
async def test_an_entry_makes_a_directory_server_healthy(slapd: int, text: str, said: str) -> None:
    assert (await ask(check(f"service=ldap\n {text}", slapd, timeout=60))).code == said
