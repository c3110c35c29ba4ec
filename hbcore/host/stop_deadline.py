"""Tell pulse until when a unit may take to stop, so that it does not cut a shutdown short.

Pulse derives its limit from the configuration, which does not have the units' own timeouts. This is a file in the
runtime directory, not a message, because pulse needs it only when that limit expires, and may be of an older release.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

FILE_NAME = "stop-deadline"


def read(runtime_dir: Path) -> int:
    """Return the latest deadline that the daemon has given to a stop, or 0."""
    try:
        return int((runtime_dir / FILE_NAME).read_bytes())
    except (OSError, ValueError):
        return 0


def extend(runtime_dir: Path, deadline_ns: int) -> None:
    """Record a deadline, unless a concurrent stop has a later one."""
    if deadline_ns > read(runtime_dir):
        with suppress(OSError):  # the stop itself must go ahead
            temporary = runtime_dir / f"{FILE_NAME}.new"
            temporary.write_text(str(deadline_ns))
            temporary.replace(runtime_dir / FILE_NAME)
