"""Threads may decode a message type for the first time concurrently, as `hbctl cluster setup` does for its hosts."""

from __future__ import annotations

import subprocess
import sys

# msgspec evaluates the annotations of a nested type while it builds the decoder of the outer one. This annotation
# suspends the first thread at that point, until the main thread has decoded a message too.
SCRIPT = """
import threading
from msgspec import Struct
from hbcore.api.sanitize import decode

suspended, resumed = threading.Event(), threading.Event()

def suspend_once():
    if not suspended.is_set():
        suspended.set()
        resumed.wait()
    return str

class Node(Struct):
    name: "suspend_once()"

class Reply(Struct):
    node: Node

def print_name():
    print(decode(b'{"node": {"name": "node1"}}', Reply).node.name, flush=True)

threading.Thread(target=print_name).start()
suspended.wait()
print_name()
resumed.set()
"""


def test_type_is_decoded_while_another_thread_builds_its_decoder() -> None:
    result = subprocess.run([sys.executable, "-c", SCRIPT], capture_output=True, text=True, timeout=60, check=False)
    assert (result.returncode, result.stdout.split()) == (0, ["node1", "node1"]), result.stderr
