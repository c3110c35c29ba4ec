"""Run a program in a pseudo-terminal, answer its questions, and type `PASSWORD` or `CLUSTER_NAME` on request."""

from __future__ import annotations

import itertools
import os
import pty
import re
import select
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

PROMPT = "[y/N]"
PASSWORD_PROMPT = re.compile(rb"(password( for [^:]+)?|Enter it again): ?\Z", re.IGNORECASE)
PASSWORD = "s3cret-of-the-user"
CLUSTER_NAME_PROMPT = b"(Enter for none): "
CLUSTER_NAME = "shop"
TIMEOUT_S = 300.0


class Dialog(NamedTuple):
    """The exit code of a program, and everything that its terminal has shown."""

    code: int
    screen: str


def answer_questions(
    argv: Sequence[str], answers: Sequence[str], env: Mapping[str, str] | None = None, timeout_s: float = TIMEOUT_S
) -> Dialog:
    """Type each answer after the next prompt. Raises AssertionError unless there are as many prompts as answers."""
    remaining = iter(answers)
    dialog = _run_dialog(argv, remaining, env, timeout_s)
    assert not list(remaining), f"missing question: {dialog.screen}"
    return dialog


def confirm_questions(argv: Sequence[str]) -> Dialog:
    """Answer yes to every prompt."""
    return _run_dialog(argv, itertools.repeat("y"), None)


def _run_dialog(
    argv: Sequence[str], answers: Iterator[str], env: Mapping[str, str] | None, timeout_s: float = TIMEOUT_S
) -> Dialog:
    leader, follower = pty.openpty()
    environment = {**os.environ, **(env or {})}
    output = b""
    answered = 0
    deadline = time.monotonic() + timeout_s
    with subprocess.Popen(argv, env=environment, stdin=follower, stdout=follower, stderr=follower) as process:
        os.close(follower)
        try:
            while data := _read(leader, deadline):
                output += data
                if output.count(PROMPT.encode()) > answered:
                    answer = next(answers, None)
                    assert answer is not None, f"unexpected question: {output.decode()}"
                    os.write(leader, f"{answer}\n".encode())
                    answered += 1
                elif output.endswith(CLUSTER_NAME_PROMPT):
                    os.write(leader, f"{CLUSTER_NAME}\n".encode())
                elif PASSWORD_PROMPT.search(output.rpartition(b"\n")[2]):
                    os.write(leader, f"{PASSWORD}\n".encode())
            code = process.wait(TIMEOUT_S)
        finally:
            process.kill()
            os.close(leader)
    return Dialog(code, output.decode())


def _read(leader: int, deadline: float) -> bytes:
    assert select.select([leader], [], [], max(0.0, deadline - time.monotonic()))[0], "the program hangs"
    try:
        return os.read(leader, 4096)
    except OSError:  # EIO: the other end is closed
        return b""
