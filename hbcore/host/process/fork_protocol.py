"""The protocol between `fork_client` and a fork server, apart from both so that the server need not load asyncio.

For each call, the client sends a `HelperCall` and a new socket to the server's standard input. That socket becomes the
helper's standard input and output. The helper writes its process ID as a line, reads the request up to the end of the
stream, and replies with one line.
"""

from __future__ import annotations

import msgspec

MAX_CALL_BYTES = 1 << 18


class HelperCall(msgspec.Struct, frozen=True):
    """A request to run `main()` of the module `argv[0]`, with `environment` added to that of the server."""

    argv: list[str]
    environment: dict[str, str]
