"""Read and write the files that hold the secrets of resources and fence devices.

A secret is the first line of a file that only its owner can access. Every secret that is read is added to
`hbcore.redact.KNOWN_SECRETS`, so a process masks all that it could have passed on.
"""

from __future__ import annotations

import contextlib
import errno
import hashlib
import os
import stat
from collections.abc import Iterable, Sequence
from pathlib import Path

from hbcore.file_text import decode_text, find_invalid
from hbcore.host.storage import atomic_file
from hbcore.redact import KNOWN_SECRETS, find_secrets

MAX_SECRET_BYTES = 4096


def read_secret(path: Path, *, allow_readable: bool = False) -> str:
    """Return the secret in a file.

    Args:
        path: The file.
        allow_readable: Accept a file that other users can read, provided that they cannot write it.

    Raises:
        OSError: The file cannot be read, its first line is empty or not text, or its mode grants access to the group or
            to others.
    """
    # Without O_NONBLOCK, opening a FIFO would block.
    with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:
        mode = os.fstat(file.fileno()).st_mode
        if not stat.S_ISREG(mode):
            raise OSError(errno.EINVAL, "not a regular file", str(path))
        if mode & 0o022:
            raise PermissionError(errno.EPERM, "writable by other users: run chmod 600", str(path))
        if mode & 0o077 and not allow_readable:
            raise PermissionError(errno.EPERM, "readable by other users: run chmod 600", str(path))
        secret = decode_text(file.readline(2 * MAX_SECRET_BYTES)).rstrip("\r\n")
    if not secret:  # such as while the file is being rewritten
        raise OSError(errno.ENODATA, "its first line is empty", str(path))
    if "\0" in secret or find_invalid(secret) >= 0 or len(secret.encode()) > MAX_SECRET_BYTES:
        raise OSError(errno.EINVAL, f"not a line of UTF-8 text of at most {MAX_SECRET_BYTES} bytes", str(path))
    KNOWN_SECRETS.add(secret)
    return secret


def encode_secret(secret: str) -> bytes:
    """Return the contents of a file that holds `secret`."""
    return secret.encode("utf-8", "replace") + b"\n"


def write_secret(path: Path, data: bytes) -> None:
    """Write a secret file atomically, and create its directory. Neither is ever accessible to other users.

    Raises:
        OSError: The write failed.
    """
    path.parent.mkdir(mode=0o700, exist_ok=True)
    atomic_file.write_bytes(path, data, 0o600)


class SecretResolver:
    """Supplies the secrets of resources, checks and hooks.

    A running service must still be monitored, restarted and stopped. The resolver therefore accepts a file that other
    users can read, and uses the last value of one that has become unusable. Neither lets a stopped group start, because
    `hbcore.daemon.monitors.host_facts` blocks it.

    Args:
        config_dir: The configuration directory.
        copy_dir: A directory in memory (tmpfs), in which the last values are kept for the next daemon.
    """

    def __init__(self, config_dir: Path, copy_dir: Path | None = None) -> None:
        self._config_dir = config_dir
        self._copy_dir = copy_dir
        self._last_values: dict[str, str] = {}

    def restore(self, paths: Iterable[str]) -> None:
        """Load the values that an earlier daemon last read from these files, and delete all other copies."""
        paths_by_name = {_name_copy(path): path for path in paths}
        self._last_values = {path: value for path, value in self._last_values.items() if path in paths_by_name.values()}
        for copy in self._copy_dir.glob("*") if self._copy_dir else ():
            with contextlib.suppress(OSError):
                if copy.name in paths_by_name:
                    self._last_values.setdefault(paths_by_name[copy.name], read_secret(copy))
                else:
                    copy.unlink()

    def anticipate(self, path: str, data: bytes) -> None:
        """Use the secret in `data`, the future contents of the file `path`, for as long as that is missing."""
        secret = data.partition(b"\n")[0].rstrip(b"\r").decode("utf-8", "ignore")
        KNOWN_SECRETS.add(secret)
        self._last_values[path] = secret

    def resolve(self, args: Sequence[str], secrets: Sequence[tuple[str, str]]) -> tuple[str, ...]:
        """Return an agent's arguments with their real values. All secrets among them are masked from now on.

        Args:
            args: The arguments.
            secrets: (parameter, path) pairs, as in `hbcore.model.config.Resource.secrets`.

        Raises:
            OSError: A file is unusable and has not been read before.
        """
        KNOWN_SECRETS.add(*find_secrets(args))
        resolved = {name: f"{name}={value}" for name, value in self.read_values(secrets).items()}
        return tuple(resolved.get(arg.partition("=")[0], arg) if "=" in arg else arg for arg in args)

    def read_values(self, secrets: Sequence[tuple[str, str]]) -> dict[str, str]:
        """Return the values by name, given (name, path) pairs. Raises as `resolve` does."""
        for _, path in secrets:
            try:
                self._remember(path, read_secret(self._config_dir / path, allow_readable=True))
            except OSError:
                if path not in self._last_values:
                    raise
        return {name: self._last_values[path] for name, path in secrets}

    def _remember(self, path: str, secret: str) -> None:
        if self._copy_dir is not None and self._last_values.get(path) != secret:
            # Not `write_secret`, which would block the event loop while a write to the state disk hangs.
            with contextlib.suppress(OSError):
                self._copy_dir.mkdir(mode=0o700, exist_ok=True)
                partial = self._copy_dir / "partial"
                with open(partial, "wb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
                    file.write(encode_secret(secret))
                partial.replace(self._copy_dir / _name_copy(path))
        self._last_values[path] = secret


def _name_copy(path: str) -> str:
    return hashlib.sha256(os.fsencode(path)).hexdigest()
