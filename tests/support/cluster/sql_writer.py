"""A MariaDB client that keeps inserting numbered rows, and remembers which of them the server has acknowledged."""

from __future__ import annotations

import itertools
import socket
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from types import TracebackType
from typing import Any, NamedTuple, Self

import pymysql

from tests.support.cluster.queries import until

PORT = 3306
INTERVAL_S = 0.1
TIMEOUT_S = 2.0  # a server that has lost power never closes its connections


class Write(NamedTuple):
    """An acknowledged row. `node` is the server's host name, and `sent_at` is in CLOCK_MONOTONIC seconds."""

    number: int
    node: str
    sent_at: float


class SqlWriter(threading.Thread):
    """Writes to the table of `tutorial_setups.SCHEMA_SQL` while the context is open. It reconnects after any error.

    `connect` is called with a port and a timeout in seconds, and returns a socket that is connected to the server.
    """

    def __init__(self, connect: Callable[[int, float], socket.socket]) -> None:
        super().__init__(daemon=True)
        self.acknowledged: list[Write] = []
        self._connect = connect
        self._stopping = threading.Event()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        self._stopping.set()
        self.join()

    def _open_session(self) -> Any:
        session = pymysql.Connection(
            user="app", database="site", autocommit=True, read_timeout=TIMEOUT_S, ssl_disabled=True, defer_connect=True
        )
        session.connect(self._connect(PORT, TIMEOUT_S))
        return session

    def run(self) -> None:
        numbers = itertools.count(1)
        while not self._stopping.wait(INTERVAL_S):
            with suppress(OSError, pymysql.Error), closing(self._open_session()) as session:
                cursor = session.cursor()
                while not self._stopping.wait(INTERVAL_S):
                    number, sent_at = next(numbers), time.monotonic()
                    cursor.execute("INSERT INTO posts (number, node) VALUES (%s, @@hostname) RETURNING node", [number])
                    self.acknowledged.append(Write(number, cursor.fetchone()[0], sent_at))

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
        try:
            with closing(self._open_session()) as session:
                cursor = session.cursor()
                cursor.execute("SELECT number FROM posts")
                stored = {number for (number,) in cursor.fetchall()}
        except pymysql.Error as error:
            raise ConnectionError(error) from error
        return [write for write in acknowledged if write.number not in stored]
