"""`python -m hbcore.daemon`: says that it lives before it imports anything, then runs.

Owns the order of the first 50 ms: pulse vouches 5 s for a dead daemon, and the imports take a part of it.
"""

from __future__ import annotations

import signal
import socket
import sys
from typing import NoReturn

NOT_MINE = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)  # pulse's: they often reach a whole process group


def main() -> NoReturn:
    for number in NOT_MINE:
        signal.signal(number, lambda *_: None)  # not SIG_IGN: the services we start would inherit that
    fd = int(sys.argv[sys.argv.index("--fd") + 1])
    sock = socket.socket(fileno=fd)
    sock.set_inheritable(False)
    sock.send(b"\x00alive")  # hbcore.ipc.protocol.LIFE_SIGN
    _import_asyncio()
    from hbcore import be_called
    from hbcore.host.process import realtime

    be_called("hbcored-daemon")

    realtime.ordinary()  # pulse's place is not for us, still less for the services we start
    from hbcore.daemon.startup import run

    run(sock, sys.argv[1:])


def _import_asyncio() -> None:
    """Without `ssl`, which saves a megabyte: only the channel to other nodes needs TLS, and that is another process.
    asyncio also works in a Python that was built without `ssl`.
    """
    sys.modules["ssl"] = None  # type: ignore[assignment]  # what `import` takes for a module that is not there
    import asyncio  # noqa: F401

    del sys.modules["ssl"]


if __name__ == "__main__":
    main()
