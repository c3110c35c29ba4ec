"""A copy of the configuration directory with other files in it, to examine them before anything is replaced.

Owns making and removing it. Invariant: it is for us alone, and has the files and scripts of the real one but for those
that are offered; no key is copied that was not offered. Must not know what is wrong with it.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from hbcore.admin.check.ocf_validate import opinions
from hbcore.admin.check.preflight import examine
from hbcore.api.schema import ConfigFinding, ValidateConfigResult
from hbcore.config.load import CONFIG_FILES, get_size_limit
from hbcore.host.storage.config_versions import VersionStore, compute_shared_digest
from hbcore.messages.coded_text import coded
from hbcore.model.config import Problem

PREFIX = ".hbcore-"
LEFT_S = 600.0  # nobody looks at files for so long


class Wrong(Exception):
    """A sentence for whoever offers the files."""


@contextmanager
def staged(folder: Path, offered: Mapping[str, bytes | None]) -> Iterator[Path]:
    """`offered`: by name; None: without this file. Raises Wrong, OSError."""
    place = folder if folder.is_dir() else folder.parent
    _tidy(place)
    with tempfile.TemporaryDirectory(prefix=PREFIX, dir=place) as made:
        staged = Path(made)
        for name in CONFIG_FILES:
            data = offered.get(name)
            if data is not None:
                fd = os.open(staged / name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
                with os.fdopen(fd, "wb") as file:
                    file.write(data)
        for path in folder.iterdir() if folder.is_dir() else ():
            if path.name not in offered and not path.name.startswith("."):
                (staged / path.name).symlink_to(path)
        yield staged


def _tidy(place: Path) -> None:
    """Remove the copies of processes that were killed."""
    for left in place.glob(f"{PREFIX}*"):
        with contextlib.suppress(OSError):
            if time.time() - left.stat().st_mtime > LEFT_S:
                shutil.rmtree(left)


def examine_offered(folder: Path, offered: Mapping[str, bytes | None], running: str = "") -> ValidateConfigResult:
    """What `hbctl check` would say with these files; only what it does not say now, unless a node could not
    start with them at all. `running`: definition of what the daemon runs by, "" where that is not to be compared.
    """
    node = os.environ.get("HBCORE_NODE")
    now = examine(folder, node)
    old = {(one.code, one.args) for one in now.problems}
    with staged(folder, offered) as made:
        result = examine(made, node)
        new: tuple[Problem, ...] = ()
        if result.config is not None:
            known = [one for group in now.config.groups for one in group.resources] if now.config else []
            new = opinions(result.config, made, known)
    problems = [_at_home(one, made, folder) for one in (*result.problems, *new)]
    found = [_found(one) for one in problems if result.config is None or (one.code, one.args) not in old]
    if running and now.config is not None and f"{now.config.digest():08x}" != running:
        found.append(
            ConfigFinding(severity="warning", code="files-pending", text=coded("files-pending"), place="ha.cf")
        )
    definition = f"{result.config.digest():08x}" if result.config else ""
    return ValidateConfigResult(
        found=found, definition=definition, base=compute_shared_digest(VersionStore(folder).read_files())
    )


def _at_home(one: Problem, made: Path, folder: Path) -> Problem:
    """The same problem, with the path of the real directory."""
    return replace(one, args=tuple((name, value.replace(str(made), str(folder))) for name, value in one.args))


def _found(one: Problem) -> ConfigFinding:
    place = one.location.file + (f":{one.location.line}" if one.location.line else "")
    severity: Any = str(one.severity)
    about = [value for _, value in one.args if value]
    return ConfigFinding(
        severity=severity, code=one.code, text=coded(one.code, **dict(one.args)), place=place, about=about
    )


def content(path: Path) -> bytes | None:
    """What is there; raises Wrong where it is longer than any configuration: no copy of it could be kept."""
    try:
        with path.open("rb") as file:
            data = file.read(get_size_limit(path.name) + 1)
    except FileNotFoundError:
        return None
    if len(data) > get_size_limit(path.name):
        raise Wrong(coded("receive-large", name=path, most=get_size_limit(path.name)))
    return data
