"""Run the command-line tools of Pacemaker and Corosync.

Tools run without a shell, in the C locale and UTC, and are killed after `TIMEOUT_S`. They inherit no `CIB_*` variable,
so they work on the live cluster unless the caller passes a file.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from msgspec import Struct

from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.base import Message
from hbcore.host.process.run import run_process
from hbcore.redact import redact_secrets

TIMEOUT_S = 20.0  # the scheduler takes 0.8 s for 500 resources
MAX_OUTPUT_BYTES = 64 << 20
EXIT_NOT_FOUND = 127  # the shell's exit code for "command not found"

# Exit codes of Pacemaker's tools (crm_error, include/crm/common/results.h).
EXIT_NOT_PERMITTED = 4
EXIT_CIB_CHANGED = 103


class ToolResult(Struct, frozen=True):
    """The exit code and output of a tool."""

    exit_code: int
    stdout: str
    stderr: str

    @property
    def error_text(self) -> str:
        """The error message on one line, without secrets. With `--output-as=xml` it is taken from the XML output."""
        root = parse_xml(self.stdout)
        errors = [error.text or "" for error in root.iterfind("status/errors/error")][-1:] if root is not None else []
        lines = errors or (self.stderr or self.stdout).splitlines()
        text = redact_secrets(" ".join(line.strip() for line in lines if line.strip()))
        return text.removeprefix("error: ").removeprefix("crm_mon: ")[:500] or f"exit code {self.exit_code}"


def describe_refusal(result: ToolResult) -> Message:
    return make_message("pcmk-refused", reason=result.error_text)


@contextmanager
def private_temp_dir() -> Iterator[Path]:
    """Create a temporary directory for copies of the CIB, which may contain passwords.

    For root it is under /run, because other users can fill /tmp.

    Raises:
        ControlError: The directory cannot be created or written, for example because the file system is full.
    """
    try:
        with tempfile.TemporaryDirectory(prefix="hbcore-plan-", dir="/run" if os.geteuid() == 0 else None) as path:
            yield Path(path)
    except OSError as error:
        raise ControlError("pcmk-temp-file-failed", path=error.filename or "/run", error=error.strerror) from None


def build_environment() -> dict[str, str]:
    """Return the environment for a tool. crm_shadow(8) sets CIB_* variables, which would redirect it to a copy."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("CIB_")}
    return {**inherited, "LC_ALL": "C", "TZ": "UTC"}


async def run(*argv: str, cib: Path | None = None, stdin_text: str = "") -> ToolResult:
    """Run a tool and return its result, with `EXIT_NOT_FOUND` if it cannot be started.

    Args:
        *argv: The command line.
        cib: A copy of the CIB to work on instead of the live cluster (`CIB_file`).
        stdin_text: Standard input. Use it for text that may contain passwords, since any user can read a command line.

    Raises:
        ControlError: "pcmk-tool-timeout" if the tool runs longer than `TIMEOUT_S`.
    """
    env = build_environment()
    if cib is not None:
        env["CIB_file"] = str(cib)
    try:
        result = await run_process(
            argv,
            TIMEOUT_S,
            stdin=stdin_text.encode(),
            env=env,
            max_stdout=MAX_OUTPUT_BYTES,
            max_stderr=MAX_OUTPUT_BYTES,
        )
    except OSError as error:
        return ToolResult(EXIT_NOT_FOUND, "", f"{argv[0]}: {error.strerror}")
    if result.returncode is None:
        raise ControlError("pcmk-tool-timeout", tool=argv[0], seconds=f"{TIMEOUT_S:g}")
    return ToolResult(
        result.returncode, result.stdout.decode("utf-8", "replace"), result.stderr.decode("utf-8", "replace")
    )


def parse_xml(text: str) -> Element | None:
    """Parse XML, or return None if it is malformed. Comments are kept, because positions in a CIB patch count them."""
    parser = ElementTree.XMLParser(target=ElementTree.TreeBuilder(insert_comments=True))  # noqa: S314  # see below
    try:
        return ElementTree.fromstring(text, parser)  # noqa: S314  # anyone who can edit the CIB has root access
    except ElementTree.ParseError:
        return None
