"""Load a configuration for commands that need a valid one. It is not checked against this host."""

from __future__ import annotations

from pathlib import Path

from hbcore.api.errors import ControlError
from hbcore.config.load import load_config
from hbcore.messages import format_message
from hbcore.model.config import ClusterConfig, Problem, Severity
from hbcore.model.keys import Keyring


def load_valid_config(path: Path, command: str) -> tuple[ClusterConfig, Keyring, tuple[Problem, ...]]:
    """Load a configuration, or fail with its first error.

    Args:
        path: The configuration directory, or a file in it.
        command: The name of the calling command, which prefixes the error code.

    Returns:
        The configuration, its keys, and its warnings and notes.

    Raises:
        ControlError: `no-such-path`, or `COMMAND-config-error` with the location and text of the first error.
    """
    if not path.exists():
        raise ControlError("no-such-path", path=path)
    path = path.parent if path.is_file() else path
    loaded = load_config(path.absolute())
    if loaded.config is None or loaded.keys is None:
        error = next(problem for problem in loaded.problems if problem.severity is Severity.ERROR)
        file = path.absolute() / error.location.file  # the directory itself, if that is what is missing
        location = f"{file}:{error.location.line}" if error.location.line else file
        raise ControlError(
            f"{command}-config-error",
            location=location,
            error=format_message(error.code, **dict(error.args)),
            path=path,
        )
    return loaded.config, loaded.keys, loaded.problems
