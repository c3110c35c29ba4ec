"""Run the command of a roll, and copy its output to the log."""

from __future__ import annotations

import os
import pwd
import re
import select
import subprocess
from collections import deque
from collections.abc import Iterator
from typing import IO

from hbcore import python_argv
from hbcore.admin.roll import host, storage
from hbcore.api.errors import make_message
from hbcore.api.sanitize import MAX_TEXT_BYTES, sanitize_text
from hbcore.redact import redact_secrets

MAX_LINES = 20_000  # an upgrade of a whole distribution prints about half as many
MAX_CHARS = 4 << 20
TAIL_LINES = 200  # beyond those limits, only the end is kept, since it explains a failure
IDLE_S = 1.0  # after this time without output, an incomplete line is logged too
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_ESCAPE_SEQUENCE = re.compile(r"\x1b(\[[0-?]*[ -/]*[@-~]|[78])")  # ECMA-48; apt also saves and restores the cursor


def run(command: bytes) -> int:
    """Run a command with /bin/sh, without input or a time limit. Return its exit status, or minus its signal."""
    user = pwd.getpwuid(os.geteuid())
    environment = {"PATH": PATH, **os.environ, "HOME": user.pw_dir, "USER": user.pw_name}
    wrapper = python_argv("hbcore.lab.machines.read_only_host") if host.is_lab_node() else []
    with subprocess.Popen(
        [*wrapper, b"/bin/sh", b"-c", command],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        cwd="/",
        env=environment,
        start_new_session=True,  # `kill 0` in the command must not reach the worker
    ) as process:
        assert process.stdout is not None
        tail: deque[str] = deque(maxlen=TAIL_LINES)
        lines = chars = excess = 0
        for line in map(clean_line, _read_lines(process, process.stdout)):
            lines += 1
            chars += len(line)
            if lines <= MAX_LINES and chars <= MAX_CHARS:
                storage.append_log(output=line)
                continue
            if not excess:
                storage.append_log(make_message("roll-output-cut", count=TAIL_LINES))
            excess += 1
            tail.append(line)
        for line in tail:
            storage.append_log(output=line)
        return process.wait()


def clean_line(line: bytes) -> str:
    """Return what a terminal would leave of a line, without colors and secrets."""
    text = line.decode(errors="replace").rstrip("\r").rpartition("\r")[2]
    return sanitize_text(redact_secrets(_ESCAPE_SEQUENCE.sub("", text).expandtabs()))


def _read_lines(process: subprocess.Popen[bytes], pipe: IO[bytes]) -> Iterator[bytes]:
    """Yield the lines in the pipe until the process exits. A service that it has started may keep the pipe open."""
    pending = b""
    has_exited = is_cut = False
    while not has_exited:
        has_exited = process.poll() is not None
        is_readable = bool(select.select([pipe], [], [], 0 if has_exited else IDLE_S)[0])
        data = os.read(pipe.fileno(), 1 << 20) if is_readable else b""  # more than a pipe holds (pipe(7))
        *lines, pending = (pending + data).split(b"\n")
        yield from lines[1:] if is_cut and lines[:1] == [b""] else lines  # the end of a line that is logged already
        is_cut = is_cut and not data
        if pending and (has_exited or not data or len(pending) > MAX_TEXT_BYTES):
            yield pending
            pending, is_cut = b"", True
        if is_readable and not data:
            return
