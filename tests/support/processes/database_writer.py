"""A client that writes numbered rows through the virtual address, one after the other, whatever happens to the servers.

Runs in the lab's client with Debian's own `mariadb` program on one connection that it keeps as long as it can, or over
the page. A row is acknowledged when the server has said so. Prints one JSON line at the end. Must not know
the cluster.

    python hbtui/views/rows.py database|page ADDRESS STOP_FILE
"""

from __future__ import annotations

import json
import os
import select
import subprocess
import sys
import time
import urllib.request

TIMEOUT_S = 2.0  # for one answer; then the connection is given up
PAUSE_S = 0.01


class SqlWriter:
    def __init__(self, address: str) -> None:
        argv = ["mariadb", "-h", address, "-u", "app", "--unbuffered", "-N", "-B", "--connect-timeout=1", "site"]
        self._process = subprocess.Popen(
            argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0
        )

    def write(self, number: int) -> bool:
        assert self._process.stdin is not None and self._process.stdout is not None
        line = f"INSERT INTO posts (number, node) VALUES ({number:d}, 'client'); SELECT 'kept {number:d}';\n"  # noqa: S608
        try:
            self._process.stdin.write(line.encode())
        except OSError:
            return False
        output = b""
        deadline = time.monotonic() + TIMEOUT_S
        while (remaining := deadline - time.monotonic()) > 0:
            if select.select([self._process.stdout], [], [], remaining)[0]:
                chunk = os.read(self._process.stdout.fileno(), 4096)
                output += chunk
                if not chunk or b"\n" in output:
                    break
        return output.strip() == f"kept {number}".encode()

    def close(self) -> None:
        with self._process:  # closes the pipes and waits
            self._process.kill()


class HttpWriter:
    def __init__(self, address: str) -> None:
        self._url = f"http://{address}/"

    def write(self, number: int) -> bool:
        try:
            with urllib.request.urlopen(f"{self._url}?post={number}", timeout=TIMEOUT_S) as response:  # noqa: S310
                return f"<p>kept {number}</p>".encode() in response.read()
        except OSError:
            return False

    def close(self) -> None:
        pass


WRITERS: dict[str, type[SqlWriter | HttpWriter]] = {"database": SqlWriter, "page": HttpWriter}


def main(kind: str, address: str, stop_file: str) -> None:
    """`kept`: numbers acknowledged; `gap_s`: longest time between two of them; `lost_connections`."""
    acknowledged: list[int] = []
    number = failures = 0
    gap = 0.0
    last = time.monotonic()
    writer: SqlWriter | HttpWriter | None = None
    while not os.path.exists(stop_file):
        writer = writer or WRITERS[kind](address)
        number += 1
        if writer.write(number):
            now = time.monotonic()
            gap, last = max(gap, now - last), now
            acknowledged.append(number)
        else:
            failures += 1
            writer.close()
            writer = None
            time.sleep(0.1)
        time.sleep(PAUSE_S)
    if writer is not None:
        writer.close()
    print(json.dumps({"kept": acknowledged, "tried": number, "gap_s": round(gap, 3), "lost_connections": failures}))


if __name__ == "__main__":
    main(*sys.argv[1:])
