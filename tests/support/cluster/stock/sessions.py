"""Minimal clients of a web server, PostgreSQL and Redis. Each implements `sql_writer.Session`."""

from __future__ import annotations

import re
import struct

from tests.support.cluster.sql_writer import TIMEOUT_S, Connector

POSTGRESQL_PORT = 5432
REDIS_PORT = 6379


class WebSession:
    """Fetches a page that consists of the server's host name. It stores nothing."""

    def __init__(self, port: int, connect: Connector) -> None:
        self._port = port
        self._connect = connect

    def insert(self, number: int) -> str:
        with self._connect(self._port, TIMEOUT_S) as connection, connection.makefile("rb") as stream:
            connection.sendall(f"GET /?{number} HTTP/1.0\r\n\r\n".encode())
            response = stream.read().decode()
        if page := re.fullmatch(r"HTTP/\S+ 200 .*\r\n\r\n(node\d)\n?", response, re.DOTALL):
            return page[1]
        raise ConnectionError(response)

    def list_numbers(self) -> set[int]:
        return set()

    def close(self) -> None:
        pass


class _StreamSession:
    def __init__(self, connect: Connector, port: int) -> None:
        self._connection = connect(port, TIMEOUT_S)
        self._stream = self._connection.makefile("rb")

    def close(self) -> None:
        self._stream.close()
        self._connection.close()

    def _read(self, size: int) -> bytes:
        data = self._stream.read(size)
        if len(data) < size:
            raise ConnectionResetError
        return data


class PostgresSession(_StreamSession):
    """Uses simple queries and trust authentication (PostgreSQL manual, "Frontend/Backend Protocol")."""

    def __init__(self, connect: Connector) -> None:
        super().__init__(connect, POSTGRESQL_PORT)
        try:
            self._exchange(b"", struct.pack("!HH", 3, 0) + b"user\0postgres\0\0")
        except OSError:
            self.close()
            raise

    def insert(self, number: int) -> str:
        sql = f"INSERT INTO posts VALUES ({number}) RETURNING pg_read_file('/etc/hostname')"  # noqa: S608
        return self._query(sql)[0].strip()

    def list_numbers(self) -> set[int]:
        return set(map(int, self._query("SELECT number FROM posts")))

    def _query(self, sql: str) -> list[str]:
        return self._exchange(b"Q", sql.encode() + b"\0")

    def _exchange(self, kind: bytes, body: bytes) -> list[str]:
        """Send a message, and return the only column of the result once the transaction has ended."""
        self._connection.sendall(kind + struct.pack("!I", len(body) + 4) + body)
        values: list[str] = []
        while True:
            kind, length = struct.unpack("!cI", self._read(5))
            body = self._read(length - 4)
            if kind == b"E":  # ErrorResponse
                raise ConnectionError(body)
            if kind == b"D":  # DataRow: the number of columns, the length of the first, and its value
                values.append(body[6:].decode())
            if kind == b"Z":  # ReadyForQuery
                return values


class RedisSession(_StreamSession):
    """Uses inline commands (Redis serialization protocol 2). The server's `syslog-ident` must be its host name."""

    def __init__(self, connect: Connector) -> None:
        super().__init__(connect, REDIS_PORT)

    def insert(self, number: int) -> str:
        _, node = self._call("CONFIG GET syslog-ident")
        self._call(f"SADD posts {number}")
        return node

    def list_numbers(self) -> set[int]:
        return set(map(int, self._call("SMEMBERS posts")))

    def _call(self, command: str) -> list[str]:
        self._connection.sendall(f"{command}\r\n".encode())
        return self._read_reply()

    def _read_reply(self) -> list[str]:
        line = self._stream.readline().decode()
        if not (header := re.fullmatch(r"([*$:])(\d+)\r\n", line)):
            raise ConnectionError(line)
        kind, number = header.groups()
        if kind == "*":
            return [value for _ in range(int(number)) for value in self._read_reply()]
        if kind == "$":
            return [self._read(int(number) + 2).decode().strip()]
        return [number]
