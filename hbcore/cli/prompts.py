"""Asks the person at the terminal whether the SSH key of an unknown machine is right.

Owns the question, and whether there is anybody to ask. Must not know connections.
"""

from __future__ import annotations

import sys

from hbcore.api.client.transport import HostKeyPrompt, UnknownHostKey
from hbcore.messages import format_message

ANSWERS = {"o": "once", "s": "save"}


def get_host_key_prompt() -> HostKeyPrompt | None:
    """None where nobody sits at a terminal: then an unknown key is refused."""
    return prompt_host_key if sys.stdin.isatty() and sys.stderr.isatty() else None


async def prompt_host_key(question: UnknownHostKey) -> str:
    """ "once", "save" or "abort"."""
    prompt = format_message(
        "ask-host-key", host=question.host, port=question.port, kind=question.key_type, fingerprint=question.fingerprint
    )
    sys.stderr.write(prompt + " ")
    sys.stderr.flush()
    return ANSWERS.get(sys.stdin.readline().strip().lower()[:1], "abort")
