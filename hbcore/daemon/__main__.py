"""Entry point of the daemon process: `python -m hbcore.daemon`.

Pulse gives up the node's groups after 5 s without a life sign. On an overloaded host the imports alone can take longer,
so life signs are sent before and during them. With `--preload` (a hot restart), none are sent during them: pulse is not
yet monitoring this process, and takes the second life sign to mean that the imports are done.
"""

from __future__ import annotations

import signal
import socket
import sys
import time
from typing import NoReturn

IGNORED_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)  # meant for pulse, but often sent to the whole group
LIFE_SIGN_INTERVAL_S = 0.5


class ImportProgress:
    """A finder for `sys.meta_path` that finds nothing, but sends life signs for as long as imports make progress."""

    def __init__(self, sock: socket.socket, interval_s: float) -> None:
        self._sock = sock
        self._interval_s = interval_s
        self._send_life_sign()

    def find_spec(self, *_: object) -> None:
        if time.monotonic() >= self._next_s:
            self._send_life_sign()

    def _send_life_sign(self) -> None:
        self._sock.send(b"\x00alive")  # hbcore.ipc.protocol.ALIVE_PACKET, which is not imported yet
        self._next_s = time.monotonic() + self._interval_s


def main() -> NoReturn:
    for signum in IGNORED_SIGNALS:
        signal.signal(signum, lambda *_: None)  # not SIG_IGN, which services would inherit
    fd = int(sys.argv[sys.argv.index("--fd") + 1])
    sock = socket.socket(fileno=fd)
    sock.set_inheritable(False)
    progress = ImportProgress(sock, float("inf") if "--preload" in sys.argv else LIFE_SIGN_INTERVAL_S)
    sys.meta_path.insert(0, progress)
    _import_asyncio()
    from hbcore import set_process_name
    from hbcore.host.process import realtime

    set_process_name("hbcored-daemon")

    realtime.restore_defaults()  # neither the daemon nor its services may inherit pulse's priority and OOM score
    from hbcore.daemon.startup import run

    sys.meta_path.remove(progress)
    run(sock, sys.argv[1:])


def _import_asyncio() -> None:
    """Import asyncio without `ssl`, which saves a megabyte.

    Only the tunnel needs TLS, and it is a separate process. asyncio supports Python builds that lack `ssl`.
    """
    sys.modules["ssl"] = None  # type: ignore[assignment]  # makes `import ssl` raise ImportError
    import asyncio  # noqa: F401

    del sys.modules["ssl"]


if __name__ == "__main__":
    main()
