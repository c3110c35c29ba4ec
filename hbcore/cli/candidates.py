"""Find the values with which an argument or option can be completed, from its metavar.

Node, group and resource names come from the local daemon, with a timeout of `TIMEOUT_S`.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import socket
import time
from collections.abc import Iterator
from typing import Any, get_args

from click.shell_completion import CompletionItem

from hbcore.api.schema.actions import Scope

TIMEOUT_S = 0.3
_PATH_TYPES = {"DIR": "dir", "FILE": "file", "PATH": "file"}
_SAME_AS = {"OLD": "NODE", "OTHER": "GROUP"}


def find_candidates(metavar: str, incomplete: str, *, is_local: bool) -> list[CompletionItem[str]]:
    """Return the values that fit `metavar` and start with `incomplete`.

    The local daemon's names apply only if `is_local`, that is, if the command concerns this host's cluster.
    """
    words = re.sub(r"[\[\].]", "", _SAME_AS.get(metavar, metavar)).replace("|", " ").split()
    if len(words) == 1 and words[0] in _PATH_TYPES:
        return [CompletionItem(incomplete, type=_PATH_TYPES[words[0]])]
    status = query_status() if is_local and {"NODE", "GROUP", "RESOURCE"} & set(words) else {}
    values = dict(value for word in words for value in _iter_values(word, status))
    return [CompletionItem(value, help=about) for value, about in values.items() if value.startswith(incomplete)]


def _iter_values(word: str, status: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield (value, description) for one word of a metavar. A word in lower case stands for itself."""
    groups = status.get("groups", ())
    if word == "NODE":
        yield from ((node["name"], node["state"]) for node in status.get("nodes", ()))
    elif word == "GROUP":
        yield from ((group["name"], group.get("title", "")) for group in groups)
    elif word == "RESOURCE":
        yield from ((resource["name"], group["name"]) for group in groups for resource in group["resources"])
    elif word == "CLUSTER":
        from hbcore.api.client.user_settings import load_saved_clusters

        yield from ((name, " ".join(targets)) for name, targets in load_saved_clusters().items())
    elif word == "SCOPE":
        yield from ((scope, "") for scope in get_args(Scope))
    elif word.islower():
        yield word, ""


def query_status() -> dict[str, Any]:
    """Return the local daemon's status as decoded JSON, or {} if it does not answer in time.

    This uses the socket directly because the API client is slow to import.
    """
    path = os.path.join(os.environ.get("HBCORE_RUNTIME", "/run/hbcore"), "hbcore.sock")
    deadline = time.monotonic() + TIMEOUT_S
    with contextlib.suppress(OSError, ValueError), socket.socket(socket.AF_UNIX) as sock:
        sock.settimeout(TIMEOUT_S)
        sock.connect(path)
        sock.sendall(b'{"jsonrpc":"2.0","id":1,"method":"status","params":{}}\n')
        buffer = b""
        while time.monotonic() < deadline and (chunk := sock.recv(1 << 20)):
            buffer += chunk
            *lines, buffer = buffer.split(b"\n")
            for line in lines:
                if (response := json.loads(line)).get("id") == 1:
                    return dict(response.get("result") or {})
    return {}
