"""Entry point of the daemon process: `python -m hbcore.daemon`.

The daemon shows pulse, its parent, that it is responsive by sending `ALIVE_PACKET`. Pulse gives up the node's groups
after 5 s without one. On an overloaded host the imports alone can take longer, so the packet is sent before and during
them. With `--preload` (a hot restart), none is sent during the imports: pulse is not monitoring this process yet, and
interprets the second packet as "imports finished".
"""

from __future__ import annotations

import signal
import socket
import sys
import time
from typing import NoReturn

IGNORED_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)  # meant for pulse, but often sent to the whole group
ALIVE_INTERVAL_S = 0.5


class ImportProgress:
    """An import hook (`sys.meta_path`) that tells pulse that this process is alive while it imports modules.

    It never resolves a module itself.
    """

    def __init__(self, sock: socket.socket, interval_s: float) -> None:
        self._sock = sock
        self._interval_s = interval_s
        self._send_life_sign()

    def find_spec(self, *_: object) -> None:
        if time.monotonic() >= self._next_s:
            self._send_life_sign()

    def _send_life_sign(self) -> None:
        try:
            self._sock.send(b"\x00alive")  # hbcore.ipc.protocol.ALIVE_PACKET, which is not imported yet
        except ConnectionError:
            sys.exit(0)  # pulse has died
        self._next_s = time.monotonic() + self._interval_s


def main() -> NoReturn:
    for signum in IGNORED_SIGNALS:
        signal.signal(signum, lambda *_: None)  # not SIG_IGN, which services would inherit
    fd = int(sys.argv[sys.argv.index("--fd") + 1])
    sock = socket.socket(fileno=fd)
    sock.set_inheritable(False)
    progress = ImportProgress(sock, float("inf") if "--preload" in sys.argv else ALIVE_INTERVAL_S)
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
