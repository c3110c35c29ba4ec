"""Runs the programs that Pacemaker and Corosync bring along.

Owns the bounds on them. Invariant: no shell, nothing of ours in their environment but a file to work on, and a program
that takes longer than PATIENCE_S is ended. Must not know what is asked.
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

from hbcore.api.errors import ControlError
from hbcore.host.process.run import run_process

TIMEOUT_S = 20.0  # the scheduler takes 0.8 s for 500 resources
MAX_OUTPUT_BYTES = 64 << 20
EXIT_NOT_FOUND = 127  # as a shell reports a program that is not there

# Exit codes of Pacemaker's tools (crm_error, include/crm/common/results.h).
EXIT_NOT_PERMITTED, EXIT_NO_CLUSTER, EXIT_CIB_CHANGED = 4, 102, 103


class ToolResult(Struct, frozen=True):
    """`code`: the exit code. `out`, `err`: what it printed."""

    exit_code: int
    stdout: str
    stderr: str

    @property
    def error_text(self) -> str:
        """What went wrong, on one line. With --output-as=xml it stands in the answer."""
        root = parse_xml(self.stdout)
        errors = [error.text or "" for error in root.iterfind("status/errors/error")][-1:] if root is not None else []
        lines = errors or (self.stderr or self.stdout).splitlines()
        text = " ".join(line.strip() for line in lines if line.strip())
        return text.removeprefix("error: ").removeprefix("crm_mon: ")[:500] or f"exit code {self.exit_code}"


@contextmanager
def private_temp_dir() -> Iterator[Path]:
    """For copies of the configuration, which may have passwords in it. Root's is not in /tmp, which others may fill.
    Raises ControlError where there is no room.
    """
    try:
        with tempfile.TemporaryDirectory(prefix="hbcore-plan-", dir="/run" if os.geteuid() == 0 else None) as path:
            yield Path(path)
    except OSError as error:
        raise ControlError("pcmk-no-room", path=error.filename or "/run", error=error.strerror) from None


async def run(*argv: str, cib: Path | None = None, stdin_text: str = "") -> ToolResult:
    """`cib`: the tool works on that copy of the configuration, and the cluster does not notice (CIB_file). `said`: for
    its standard input; passwords may be in it, which every user could read on a command line.

    Raises ControlError "timeout" where it takes too long.
    """
    inherited = {
        name: value for name, value in os.environ.items() if not name.startswith("CIB_")
    }  # crm_shadow(8) sets some
    env = {**inherited, "LC_ALL": "C", "TZ": "UTC"}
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
        raise ControlError("timeout", where=argv[0], method="", seconds=f"{TIMEOUT_S:g}")
    return ToolResult(
        result.returncode, result.stdout.decode("utf-8", "replace"), result.stderr.decode("utf-8", "replace")
    )


def parse_xml(text: str) -> Element | None:
    """None for what is no XML. Comments stay: a patch of the configuration counts them."""
    parser = ElementTree.XMLParser(target=ElementTree.TreeBuilder(insert_comments=True))  # noqa: S314 - see below
    try:
        return ElementTree.fromstring(text, parser)  # noqa: S314 - who may write it may do all that root may
    except ElementTree.ParseError:
        return None
