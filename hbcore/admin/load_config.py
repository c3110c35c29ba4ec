"""Load a configuration for commands that need a valid one. It is not checked against this host."""

from __future__ import annotations

import contextlib
from pathlib import Path

from hbcore.admin.check import members
from hbcore.api.errors import ControlError
from hbcore.config.load import load_config
from hbcore.host.storage.config_versions import FileContents, VersionStore
from hbcore.messages import format_message
from hbcore.model.config import ClusterConfig, Problem, Severity
from hbcore.model.keys import Keyring
from hbcore.paths import get_config_dir, is_present


def read_committed_files(directory: Path) -> FileContents:
    """Return the committed files; none if hbcored does not use the directory or its history is unreadable."""
    store = VersionStore(directory)
    with contextlib.suppress(OSError):
        if directory.resolve() == get_config_dir().resolve() and (head := store.read_head()):
            return members.select_committed(store, head)
    return {}


def load_valid_config(path: Path, command: str) -> tuple[ClusterConfig, Keyring, tuple[Problem, ...]]:
    """Load a configuration, or fail with its first error. For this host's directory, it is the committed one.

    Args:
        path: The configuration directory, or a file in it.
        command: The name of the calling command, which prefixes the error code.

    Returns:
        The configuration, its keys, and its warnings and notes.

    Raises:
        ControlError: `no-such-path`, or `COMMAND-config-error` with the location and text of the first error.
    """
    if not is_present(path):
        raise ControlError("no-such-path", path=path)
    path = path.parent if path.is_file() else path
    loaded = load_config(path.absolute(), committed=read_committed_files(path))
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
