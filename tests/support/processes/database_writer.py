"""Write numbered rows through the service address, one at a time, retrying through failovers.

    python database_writer.py database|page ADDRESS STOP_FILE

Runs on the lab's client. "database" uses Debian's `mariadb` client and keeps its connection for as long as possible;
"page" writes through the web page. A row counts as acknowledged once the server has confirmed it.
"""

from __future__ import annotations

import json
import os
import select
import subprocess
import sys
import time
import urllib.request

TIMEOUT_S = 2.0  # for each reply; after that, the connection is abandoned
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
    """Write rows until `stop_file` exists, then print a summary as one JSON line.

    Its keys are "kept" (the acknowledged row numbers), "tried" (the number of attempts), "gap_s" (the longest time
    between acknowledgments) and "lost_connections" (the number of failed writes).
    """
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
