"""Carry the files in the `secrets` directory along with a configuration change.

They travel in the same mapping as the configuration files, under their relative path, but are never stored in a
version. A node keeps only those that it needs. A change never replaces an existing secret file: a new value comes with
a new name (`hbcore.config.edit.resource_spec`).
"""

from __future__ import annotations

import contextlib
from pathlib import Path

from hbcore.admin.check.secrets import find_witness_leaks
from hbcore.api.errors import ControlError
from hbcore.config.load import parse_draft
from hbcore.host.storage.config_versions import FileContents
from hbcore.host.storage.secret_files import encode_secret, read_secret, write_secret
from hbcore.messages.coded_text import coded
from hbcore.model.config import is_shared_secret


def list_needed(files: FileContents, node: str) -> list[str]:
    """Return the shared secrets that `node` needs under the configuration in `files`; all of them if `node` is ""."""
    return [path for path in parse_draft(files).list_secret_files(node) if is_shared_secret(path)]


def require_no_leak(files: FileContents) -> None:
    """Raise ControlError if a witness could read a secret in these files. Call this before sending them anywhere."""
    for problem in find_witness_leaks(files):
        location = f"{problem.location.file}:{problem.location.line}"
        text = coded("problem-at", location=location, text=coded(problem.code, **dict(problem.args)))
        raise ControlError(problem.code, text)


def collect(config_dir: Path, files: FileContents, node: str) -> dict[str, bytes]:
    """Return the contents of the shared secrets that `node` needs, from `files` or else from `config_dir`.

    A secret that is in neither is left out; validation reports it on the nodes that lack it too.
    """
    secrets = {}
    for path in list_needed(files, node):
        with contextlib.suppress(OSError):
            secrets[path] = files.get(path) or encode_secret(read_secret(config_dir / path))
    return secrets


def select_missing(config_dir: Path, files: FileContents, node: str) -> dict[str, bytes]:
    """Return the secrets in `files` that `node`, which is this host, needs and does not have yet."""
    needed = list_needed(files, node) if any(map(is_shared_secret, files)) else []
    return {path: data for path in needed if (data := files.get(path)) and not (config_dir / path).exists()}


def install(config_dir: Path, files: FileContents, node: str) -> None:
    """Write the result of `select_missing`. Do this before the configuration that refers to it. Raises OSError."""
    for path, data in select_missing(config_dir, files, node).items():
        write_secret(config_dir / path, data)
