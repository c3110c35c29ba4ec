"""Entry point of the Pacemaker backend, `python -m hbcore.pacemaker`.

By default it serves one client on the socket that is its standard input, and exits when that client disconnects.
`--short-lived` says that the client defers its imports, so this process may too. With `--listen` it runs as the service
hbtui-pacemaker; see `hbcore.pacemaker.service`.
"""

from __future__ import annotations

import gc
import sys

from hbcore.lazy_imports import defer_imports


def main() -> int:
    gc.disable()  # imports create little garbage
    if "--short-lived" in sys.argv[1:]:
        defer_imports()
    import asyncio
    import socket

    if "--listen" in sys.argv[1:]:
        from hbcore.pacemaker.service import run_service

        job = run_service()
    else:
        from hbcore.pacemaker.single_client import serve

        job = serve(socket.socket(fileno=0))
    gc.freeze()
    gc.enable()
    return asyncio.run(job)


if __name__ == "__main__":
    sys.exit(main())
