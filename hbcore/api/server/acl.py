"""Further groups for a file, which has only one: a POSIX access list (acl(5)).

Owns its form in the attribute system.posix_acl_access (linux/posix_acl_xattr.h). Must not know what the file is.
"""

from __future__ import annotations

import os
import struct
from collections.abc import Sequence
from pathlib import Path

_VERSION, _ENTRY = struct.Struct("<I"), struct.Struct("<HHI")  # tag, rights, id
_USER, _GROUP, _ONE_GROUP, _MASK, _OTHERS = 0x01, 0x04, 0x08, 0x10, 0x20
_NOBODY = 0xFFFFFFFF
READ, WRITE, ENTER = 4, 2, 1


def allow(path: Path, groups: Sequence[int], rights: int) -> None:
    """`groups` have `rights` (READ | WRITE | ENTER), and all others have what the file's mode says. OSError."""
    if not groups:
        return
    mode = path.stat().st_mode
    entries = (
        (_USER, mode >> 6 & 7, _NOBODY), (_GROUP, mode >> 3 & 7, _NOBODY),
        *((_ONE_GROUP, rights, group) for group in sorted(groups)),
        (_MASK, mode >> 3 & 7 | rights, _NOBODY), (_OTHERS, mode & 7, _NOBODY),
    )  # fmt: skip
    os.setxattr(path, "system.posix_acl_access", _VERSION.pack(2) + b"".join(_ENTRY.pack(*one) for one in entries))
