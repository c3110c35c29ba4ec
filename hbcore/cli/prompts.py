"""Prompt the user to verify an unknown SSH host key."""

from __future__ import annotations

import sys

from hbcore.api.client.transport import HostKeyPrompt, UnknownHostKey
from hbcore.messages import format_message

ANSWERS = {"o": "once", "s": "save"}


def get_host_key_prompt() -> HostKeyPrompt | None:
    """Return the host key prompt, or None without a terminal, in which case unknown keys are rejected."""
    return prompt_host_key if sys.stdin.isatty() and sys.stderr.isatty() else None


async def prompt_host_key(question: UnknownHostKey) -> str:
    """Show the key's fingerprint and return the user's choice: "once", "save" or "abort"."""
    prompt = format_message(
        "ask-host-key", host=question.host, port=question.port, kind=question.key_type, fingerprint=question.fingerprint
    )
    sys.stderr.write(prompt + " ")
    sys.stderr.flush()
    return ANSWERS.get(sys.stdin.readline().strip().lower()[:1], "abort")
