"""Create the files of a new configuration, for `hbctl config init`, `hbctl config import` and `hbctl export`.

Either all files are written or none, and no existing file is overwritten. Keys are never printed.
"""

from __future__ import annotations

import contextlib
import errno
import os
import secrets
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from hbcore.api.errors import ControlError
from hbcore.config.load import HBCORE_YAML, REQUIRED_FILES
from hbcore.host.storage.config_modes import PRIVATE_MODE
from hbcore.host.storage.config_versions import VERSIONS_DIR, VersionStore
from hbcore.messages import format_message
from hbcore.messages.text_width import wrap_text
from hbcore.trusted_paths import can_be_redirected, make_directories, open_path, pin_parent

KEY_BYTES = 32  # 256 bits, the size of a SHA-256 digest
COMMENT_WIDTH = 100


def format_comment(code: str, **args: object) -> list[str]:
    """Return the message `code` as wrapped comment lines."""
    return [f"# {line}" for line in wrap_text(format_message(code, **args), COMMENT_WIDTH - 2)]


def render_authkeys() -> list[str]:
    """Return the lines of an authkeys file with a newly generated key."""
    return [*format_comment("file-keys"), "auth 1", f"1 sha256 {secrets.token_hex(KEY_BYTES)}"]


def refuse_existing(directory: Path, other_names: Iterable[str] = ()) -> None:
    """Raise ControlError if the directory contains a configuration, or a file with one of these names."""
    names = dict.fromkeys((*REQUIRED_FILES, HBCORE_YAML, *other_names))
    if existing := [name for name in names if os.path.lexists(directory / name)]:
        raise ControlError("init-exists", files=", ".join(existing), dir=directory)


@contextlib.contextmanager
def create_files(directory: Path, texts: Mapping[str, str], modes: Mapping[str, int] | None = None) -> Iterator[None]:
    """Create the directory and the files, and remove what was created if that or the `with` block fails.

    Args:
        directory: The directory.
        texts: The text of each file, by relative path. Only the owner has access to subdirectories.
        modes: The permissions of the files that are not to be private.

    Raises:
        ControlError: A file exists or cannot be written.
    """
    refuse_existing(directory, (Path(name).parts[0] for name in texts))
    new_dirs = [d for d in (directory, *directory.parents) if not os.path.lexists(d)]
    written: list[Path] = []
    try:
        make_directories(directory)
        for name, text in texts.items():
            for parent in reversed(Path(name).parents[:-1]):
                if directory / parent not in new_dirs:
                    with pin_parent(directory / parent) as pinned:
                        pinned.mkdir(mode=0o700)
                    new_dirs.insert(0, directory / parent)
            mode = (modes or {}).get(name, PRIVATE_MODE)
            fd = open_path(directory / name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
            written.append(directory / name)
            with os.fdopen(fd, "w", encoding="utf-8") as stream:
                os.fchmod(fd, mode)  # override the umask
                stream.write(text)
                stream.flush()
                os.fsync(fd)
        yield
        _reset_history(directory)
    except BaseException as error:
        for path in written:
            with contextlib.suppress(OSError), pin_parent(path) as pinned:
                pinned.unlink()
        for path in new_dirs:
            with contextlib.suppress(OSError), pin_parent(path) as pinned:
                pinned.rmdir()
        if isinstance(error, OSError):
            raise ControlError("init-cannot-write", path=error.filename or directory, error=error.strerror) from None
        raise


def _reset_history(directory: Path) -> None:
    """Keep hbcored from running the configuration that was deleted. Raises OSError."""
    versions_dir = directory.absolute() / VERSIONS_DIR
    if not os.path.lexists(versions_dir):
        return
    if can_be_redirected(versions_dir):  # a reset completes an interrupted change, which writes through links
        raise OSError(errno.EPERM, "another user can change it; remove it first", str(versions_dir))
    VersionStore(directory).reset()
