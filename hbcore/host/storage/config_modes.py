"""Keep the configuration files from other users (docs/design/administration.md#secrets).

Any word in them may be a password, so their mode does not depend on their contents.
"""

from __future__ import annotations

import contextlib
import stat
from collections.abc import Iterable
from pathlib import Path

PRIVATE_MODE = 0o600


def choose_mode(path: Path) -> int:
    """Return the mode that a configuration file is to have. It need not exist.

    A mode that admits only a group is kept, because an administrator has chosen it.
    """
    with contextlib.suppress(OSError):
        if not (mode := stat.S_IMODE(path.stat().st_mode)) & stat.S_IRWXO:
            return mode
    return PRIVATE_MODE


def restrict_files(paths: Iterable[Path]) -> None:
    """Make these files private, together with their backups, such as `haresources.bak` and `haresources~`.

    Errors are ignored, because a read-only /etc must not keep a node out of service.
    """
    for path in paths:
        with contextlib.suppress(OSError):
            for file in path.parent.iterdir():
                if file.name == path.name or file.name.startswith((f"{path.name}.", f"{path.name}~")):
                    _restrict_file(file)


def _restrict_file(path: Path) -> None:
    with contextlib.suppress(OSError):
        mode = path.stat().st_mode
        if stat.S_ISREG(mode) and mode & stat.S_IRWXO:
            path.chmod(PRIVATE_MODE)
