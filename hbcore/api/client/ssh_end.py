"""How an SSH connection to another machine's hbctl ends: what its exit code means, and after what time it is given up.

Owns what both ways of SSH share. Must not know either.
"""

from __future__ import annotations

from hbcore.api.errors import ControlError
from hbcore.api.sanitize import clean

CONNECT_S = 5.0
KEEPALIVE_S = 5


def ended(where: str, status: int | None, stderr: str) -> ControlError | None:
    """What the bridge's exit code says (the codes of hbctl; 126 and 127 are the shell's). None: nothing special."""
    said = clean(stderr.strip().rpartition("\n")[2], 300)
    match status:
        case None | 0:
            return None
        case 3:
            return ControlError("no-daemon-there", where=where)
        case 4:
            return ControlError("not-permitted", said) if said else ControlError("not-permitted-there", where=where)
        case 126 | 127:
            return ControlError("no-hbctl-there", where=where, said=said)
        case _:
            return ControlError("bridge-failed", where=where, status=status, said=said or "-")
