"""A database client that keeps inserting numbered rows, and remembers which of them the server has acknowledged."""

from __future__ import annotations

import itertools
import socket
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from types import TracebackType
from typing import Any, NamedTuple, Protocol, Self

import pymysql

from tests.support.cluster.queries import until

PORT = 3306
INTERVAL_S = 0.1
TIMEOUT_S = 2.0  # a server that has lost power never closes its connections

Connector = Callable[[int, float], socket.socket]  # (port, timeout in seconds) -> a connection to the server


class Write(NamedTuple):
    """An acknowledged row. `node` is the server's host name, and `sent_at` is in CLOCK_MONOTONIC seconds."""

    number: int
    node: str
    sent_at: float


class Session(Protocol):
    """A client's connection. Its constructor and methods raise OSError if the server fails or refuses."""

    def insert(self, number: int) -> str:
        """Commit a row, and return the server's host name."""

    def list_numbers(self) -> set[int]: ...

    def close(self) -> None: ...


class MariaDbSession:
    """A session with the table of `tutorial_setups.SCHEMA_SQL`."""

    def __init__(self, connect: Connector) -> None:
        self._connection = pymysql.Connection(
            user="app", database="site", autocommit=True, read_timeout=TIMEOUT_S, ssl_disabled=True, defer_connect=True
        )
        try:
            self._connection.connect(connect(PORT, TIMEOUT_S))
        except pymysql.Error as error:
            raise ConnectionError(error) from error

    def insert(self, number: int) -> str:
        return str(self._query("INSERT INTO posts (number, node) VALUES (%s, @@hostname) RETURNING node", number)[0])

    def list_numbers(self) -> set[int]:
        return set(self._query("SELECT number FROM posts"))

    def close(self) -> None:
        self._connection.close()

    def _query(self, sql: str, *values: int) -> list[Any]:
        try:
            cursor = self._connection.cursor()
            cursor.execute(sql, values)
            return [value for (value,) in cursor.fetchall()]
        except pymysql.Error as error:
            raise ConnectionError(error) from error


class SqlWriter(threading.Thread):
    """Writes rows while the context is open. It reconnects after any error."""

    def __init__(self, connect: Connector, open_session: Callable[[Connector], Session] = MariaDbSession) -> None:
        super().__init__(daemon=True)
        self.acknowledged: list[Write] = []
        self._open_session = partial(open_session, connect)
        self._stopping = threading.Event()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        self._stopping.set()
        self.join()

    def run(self) -> None:
        numbers = itertools.count(1)
        while not self._stopping.wait(INTERVAL_S):
            with suppress(OSError), closing(self._open_session()) as session:
                while not self._stopping.wait(INTERVAL_S):
                    number = next(numbers)
                    sent_at = time.monotonic()
                    self.acknowledged.append(Write(number, session.insert(number), sent_at))

    def list_writes(self, since: float) -> list[Write]:
        """Return the acknowledged writes that were sent after `since`."""
        return [write for write in self.acknowledged if write.sent_at > since]

    def wait_for_writes(self, node: str, timeout_s: float, count: int = 5) -> None:
        """Wait until `node` has acknowledged `count` more writes."""
        since = time.monotonic()
        until(lambda: sum(write.node == node for write in self.list_writes(since)) >= count, timeout_s)

    def find_lost(self) -> list[Write]:
        """Return the acknowledged writes that are missing from the table. Raises OSError if it cannot be read."""
        acknowledged = list(self.acknowledged)
        with closing(self._open_session()) as session:
            stored = session.list_numbers()
        return [write for write in acknowledged if write.number not in stored]
