"""A configuration directory that holds a cluster, for the commands that need one; or the first thing to mend in it.

Owns the refusal. Invariant: what is returned has no error. Must not know this machine.
"""

from __future__ import annotations

from pathlib import Path

from hbcore.api.errors import ControlError
from hbcore.config.load import load_config
from hbcore.messages import format_message
from hbcore.model.config import ClusterConfig, Problem, Severity
from hbcore.model.keys import Keyring


def load_valid_config(path: Path, command: str) -> tuple[ClusterConfig, Keyring, tuple[Problem, ...]]:
    """The cluster of a directory (or of one file of it), its keys, and what is said of it.

    Raises ControlError no-such-path, or COMMAND-wrong with the place of the first error.
    """
    if not path.exists():
        raise ControlError("no-such-path", path=path)
    path = path.parent if path.is_file() else path
    loaded = load_config(path.absolute())
    if loaded.config is None or loaded.keys is None:
        error = next(problem for problem in loaded.problems if problem.severity is Severity.ERROR)
        file = path.absolute() / error.location.file  # which is the directory itself where that is missing
        location = f"{file}:{error.location.line}" if error.location.line else file
        raise ControlError(
            f"{command}-wrong", where=location, what=format_message(error.code, **dict(error.args)), path=path
        )
    return loaded.config, loaded.keys, loaded.problems
