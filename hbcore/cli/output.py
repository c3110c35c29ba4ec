"""Print results, progress and questions, and define hbctl's exit codes.

All text is filtered here, because it may quote another host's files, which the API passes on unchanged.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from typing import Any

import msgspec

from hbcore.api.sanitize import sanitize_output
from hbcore.cli import render

EXIT_OK, EXIT_FAILURE, EXIT_USAGE, EXIT_NO_DAEMON, EXIT_NOT_PERMITTED = range(5)
# By error code. Any other error is EXIT_FAILURE.
EXIT_CODES = {
    "bad-target": EXIT_USAGE,
    "bad-period": EXIT_USAGE,
    "bad-time": EXIT_USAGE,
    "config-dir-not-accepted": EXIT_USAGE,
    "not-a-config-file": EXIT_USAGE,
    "only-local": EXIT_USAGE,
    "service-via-socket": EXIT_USAGE,
    "usage-lvs-address": EXIT_USAGE,
    "password-in-arguments": EXIT_USAGE,
    "import-usage-source": EXIT_USAGE,
    "import-usage-peer": EXIT_USAGE,
    "import-usage-duplicate": EXIT_USAGE,
    "export-address-syntax": EXIT_USAGE,
    "export-address-mismatch": EXIT_USAGE,
    "init-no-peer": EXIT_USAGE,
    "init-peer-self": EXIT_USAGE,
    "init-option": EXIT_USAGE,
    "init-no-device": EXIT_USAGE,
    "init-device": EXIT_USAGE,
    "init-peer-not-on-subnet": EXIT_USAGE,
    "init-vip-not-on-subnet": EXIT_USAGE,
    "setup-too-few": EXIT_USAGE,
    "setup-no-group": EXIT_USAGE,
    "no-such-path": EXIT_USAGE,
    "control-path-long": EXIT_USAGE,
    "no-daemon": EXIT_NO_DAEMON,
    "no-remote-daemon": EXIT_NO_DAEMON,
    "pcmk-stopped": EXIT_NO_DAEMON,
    "pcmk-not-permitted": EXIT_NOT_PERMITTED,
    "no-response": EXIT_NO_DAEMON,
    "not-permitted": EXIT_NOT_PERMITTED,
    "path-denied": EXIT_NOT_PERMITTED,
    "remote-not-permitted": EXIT_NOT_PERMITTED,
    "role-too-low": EXIT_NOT_PERMITTED,
    "socket-not-permitted": EXIT_NOT_PERMITTED,
    "ssh-auth": EXIT_NOT_PERMITTED,
    "sudo-failed": EXIT_NOT_PERMITTED,
}


def print_json(value: Any) -> None:
    """Print a value as JSON and flush. It is indented on a terminal, and otherwise on one line."""
    raw = msgspec.json.encode(value)
    sys.stdout.write((msgspec.json.format(raw, indent=2) if sys.stdout.isatty() else raw).decode() + "\n")
    sys.stdout.flush()


def print_lines(lines: Iterable[str]) -> None:
    """Print lines and flush. They are wrapped to the width of the terminal only if stdout is one."""
    width = 0
    if sys.stdout.isatty():
        import shutil  # slow to import

        width = shutil.get_terminal_size().columns
    sys.stdout.write("".join(f"{line}\n" for line in render.wrap_lines(map(sanitize_output, lines), width)))
    sys.stdout.flush()


def print_notice(text: str) -> None:
    """Print progress or an error on stderr, which keeps it out of the result."""
    sys.stdout.flush()
    sys.stderr.write(sanitize_output(text) + "\n")
    sys.stderr.flush()


def has_terminal() -> bool:
    """True if a user can be asked a question."""
    return sys.stdin.isatty() and sys.stderr.isatty()


def ask(question: str) -> str:
    """Ask a question on stderr and return the answer, without surrounding whitespace."""
    sys.stdout.flush()
    sys.stderr.write(sanitize_output(question) + " ")
    sys.stderr.flush()
    return sys.stdin.readline().strip()


def ask_yes_no(question: str) -> bool:
    return ask(question).lower() in ("y", "yes")
