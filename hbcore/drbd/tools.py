"""Locate the programs of drbd-utils, and run their queries."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

from hbcore.agents.output import summarize_output
from hbcore.agents.search_path import SEARCH_PATH
from hbcore.host.process.run import run_process
from hbcore.host.procfs import read_text

MODULE_DIR = Path("/sys/module/drbd")
QUERY_TIMEOUT_S = 5.0
MAX_OUTPUT_BYTES = 1 << 20
MAX_ERROR_BYTES = 4096
_RESOURCE_NAME = re.compile(r"(?!all$)\w[\w.+@-]{0,127}", re.ASCII)  # the tools take "all" for every resource


class DrbdError(Exception):
    """A DRBD tool has failed. `code` and `arguments` form its message, which also takes the argument `name`."""

    def __init__(self, code: str, **arguments: str) -> None:
        super().__init__(code)
        self.code, self.arguments = code, arguments


def is_module_loaded() -> bool:
    """True if the kernel has DRBD. Test this before running a tool, which would try to load the module."""
    return MODULE_DIR.exists()


def is_version_8() -> bool:
    """True if the loaded module is known to be DRBD 8."""
    return read_text(MODULE_DIR / "version").startswith("8.")


def build_environment() -> dict[str, str]:
    """Return the whole environment for the tools."""
    return {"PATH": SEARCH_PATH, "LC_ALL": "C", "DRBD_DONT_WARN_ON_VERSION_MISMATCH": "1"}


def find_tool(program: str) -> str:
    """Return the path of drbdadm or drbdsetup. Raise DrbdError if it is not installed."""
    if (path := shutil.which(program, path=SEARCH_PATH)) is None:
        raise DrbdError("drbd-tool-missing", program=program)
    return path


def build_command(program: str, *args: str, resource: str) -> list[str]:
    """Return a command line that acts on one resource. Raise DrbdError if the tool or the name is unusable."""
    if _RESOURCE_NAME.fullmatch(resource) is None:
        raise DrbdError("drbd-name-invalid")
    return [find_tool(program), *args, resource]


def summarize_error(output: str) -> str:
    """Condense a tool's error output to one line, without the word that a syntax error quotes: it may be a secret."""
    return summarize_output(output.partition("but got")[0])


async def query(program: str, *args: str, resource: str) -> str:
    """Run a command that changes nothing, and return its output. Raise DrbdError if it fails or times out."""
    argv, command = build_command(program, *args, resource=resource), " ".join((program, *args, resource))
    try:
        result = await run_process(
            argv,
            QUERY_TIMEOUT_S,
            env=build_environment(),
            max_stdout=MAX_OUTPUT_BYTES,
            max_stderr=MAX_ERROR_BYTES,
            kill="group",
        )
    except OSError as error:
        raise DrbdError("drbd-query-failed", command=command, output=error.strerror or "-") from None
    if result.returncode is None:
        raise DrbdError("drbd-query-timeout", command=command, seconds=f"{QUERY_TIMEOUT_S:g}")
    if result.returncode:
        output = summarize_error(result.stderr.decode(errors="replace"))
        raise DrbdError("drbd-query-failed", command=command, output=output or "-")
    return result.stdout.decode(errors="replace")
