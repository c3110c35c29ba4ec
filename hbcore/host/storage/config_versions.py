"""The versions of a cluster's files: who changed what and when, the way back, and which node has the newer ones.

Owns the folder .versions beside the files: a file for each version, and one for a change under way. Invariant: a change
that was interrupted is finished by the next look; a file that somebody else changed meanwhile is never replaced.
authkeys is a secret, and in no version. Must not know what the files mean, nor how they travel.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import hashlib
import os
import stat
from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum
from pathlib import Path
from typing import Any

import msgspec

from hbcore.host.storage import atomic_file

LDIRECTORD_CF = "ldirectord.cf"
SHARED = ("haresources", "hbcore.yaml", LDIRECTORD_CF)  # equal on all nodes
NAMES = ("ha.cf", *SHARED)
MOST = 50  # versions that are kept
MAX_FILE = 64 * 1024
MAX_BALANCER = 256 * 1024  # ldirectord.cf
FORMAT = 1
_FOLDER = ".versions"
_NEXT = "next"

Texts = Mapping[str, bytes | None]  # by name; None: there is no such file


class ChangedMeanwhile(Exception):
    """A file is not as it was when the change was made; its name."""


class Version(msgspec.Struct, frozen=True, kw_only=True):
    """`id`: the same on all nodes, as `number` is not. `at`: unix seconds. `by`: a user of the machine where it was
    made. `what`: the command line; "" for what was edited by hand. `nodes`: what changed with it in the list of nodes
    in each node's own ha.cf, as hbcore.api.schema.NodeChange.
    """

    number: int
    id: str
    at: float
    by: str = ""
    what: str = ""
    reason: str = ""
    files: dict[str, bytes | None]
    nodes: dict[str, Any] | None = None


class Step(msgspec.Struct, frozen=True):
    """One of a node's versions, to be compared with another node's. `id` "": edited by hand since the last one."""

    id: str
    digest: str


class Relation(StrEnum):
    SAME = "same"
    BEHIND = "behind"
    AHEAD = "ahead"
    APART = "apart"  # both were changed, or one by hand: nobody but a person can say which counts


def new_id() -> str:
    return os.urandom(8).hex()


def digest(files: Texts) -> str:
    """Hash the configuration files that must be equal on all nodes. A missing file counts as empty."""
    found = hashlib.sha256()
    for name in SHARED:
        data = files.get(name) or b""
        found.update(b"%d:" % len(data) + data)
    return found.hexdigest()[:16]


def relation(mine: Sequence[Step], theirs: Sequence[Step]) -> Relation:
    """What my files are to those of another node. Each: the steps of `Versions.steps`."""
    if mine[0].digest == theirs[0].digest:
        return Relation.SAME
    behind, ahead = _within(mine, theirs), _within(theirs, mine)
    if behind is ahead:
        return Relation.APART
    return Relation.BEHIND if behind else Relation.AHEAD


def missed(mine: Sequence[Step], theirs: Sequence[Step]) -> int:
    """How many of their newest versions I have not taken; 0 where mine are in no way the older ones."""
    newest = mine[0]
    if newest.id:
        return next((at for at, step in enumerate(theirs) if step.id == newest.id), 0)
    found = [at for at, step in enumerate(theirs) if step.digest == newest.digest] if len(mine) == 1 else []
    return found[-1] if found else 0


def _within(old: Sequence[Step], new: Sequence[Step]) -> bool:
    """Whether `new` was made from the newest of `old`, and not by hand. A node without any version is told by what its
    files are.
    """
    if not new[0].id or (not old[0].id and len(old) > 1):
        return False
    return any(step.id == old[0].id if old[0].id else step.digest == old[0].digest for step in new[1:])


class Versions:
    """Of the files in `config`."""

    def __init__(self, config: Path) -> None:
        self._config = config
        self._folder = config / _FOLDER

    def present(self) -> dict[str, bytes | None]:
        """The files as they are. Raises OSError, also for one of more than MAX_FILE bytes."""
        return {name: _content(self._config / name) for name in NAMES}

    def all(self) -> list[Version]:
        """The newest first; what cannot be read is left out."""
        found = []
        for number in sorted(self._numbers(), reverse=True):
            with contextlib.suppress(atomic_file.FileTrouble):
                if version := atomic_file.read(self._path(number), FORMAT, Version):
                    found.append(version)
        return found

    def steps(self) -> list[Step]:
        """The newest first. Raises OSError."""
        known = self.all()
        steps = [Step(version.id, digest(version.files)) for version in known]
        now = digest(self.present())
        return steps if steps and steps[0].digest == now else [Step("", now), *steps]

    def commit(
        self, before: Texts, after: Texts, *, at: float, by: str, what: str, reason: str = "", id: str = "",
        nodes: dict[str, Any] | None = None,
    ) -> Version:  # fmt: skip
        """Replaces the files by `after`, and remembers them. Raises ChangedMeanwhile where they are not `before` any
        more, OSError where the disk refuses: then they are as they were.
        """
        with self._alone():
            now = self._settled(at)
            for name in NAMES:
                if now.files[name] != before.get(name):
                    raise ChangedMeanwhile(name)
            made = {"at": at, "by": by, "what": what, "reason": reason, "nodes": nodes}
            return self._replace(now, id or new_id(), {name: after.get(name) for name in NAMES}, made)

    def take(self, version: Version, onto: str, own: Texts | None = None) -> Version:
        """Another node's version, here, too. `onto`: `digest` of the files it was made from. `own`: what changes with
        it in files that are this node's own. Raises as `commit`.
        """
        with self._alone():
            now = self._settled(version.at)
            if now.id == version.id:
                return now
            if digest(now.files) != onto:
                raise ChangedMeanwhile(SHARED[0])
            made = {name: getattr(version, name) for name in ("at", "by", "what", "reason", "nodes")}
            shared = {name: version.files.get(name) for name in SHARED}
            return self._replace(now, version.id, {**now.files, **shared, **(own or {})}, made)

    def _settled(self, at: float) -> Version:
        """The files as they are, as a version: that of the last change, or a new one where they were edited since."""
        self._finish()
        now = self.present()
        newest = next(iter(self.all()), None)
        if newest is not None and newest.files == now:
            return newest
        number = max(self._numbers(), default=0) + 1
        found = Version(number=number, id=digest(now), at=at, files=now)  # two nodes that find the same agree on it
        atomic_file.write(self._path(number), FORMAT, found)
        return found

    def _replace(self, now: Version, id: str, after: dict[str, bytes | None], made: dict[str, Any]) -> Version:
        version = Version(number=now.number + 1, id=id, files=after, **made)
        atomic_file.write(self._folder / _NEXT, FORMAT, version)
        try:
            self._finish()
        except OSError:
            self._take_back(now)
            raise
        for old in sorted(self._numbers())[:-MOST]:
            self._path(old).unlink()
        return version

    def _take_back(self, former: Version) -> None:
        """Where even that fails, the next look ends the change."""
        present = self.present()
        for name, data in former.files.items():
            if present[name] != data:
                _put(self._config / name, data)
        (self._folder / _NEXT).unlink()

    def finish(self) -> None:
        """Ends a change that was interrupted; else does nothing, and writes nothing."""
        if (self._folder / _NEXT).exists():
            with self._alone():
                self._finish()

    def _finish(self) -> None:
        waiting = self._folder / _NEXT
        version = atomic_file.read(waiting, FORMAT, Version)
        if version is None:
            return
        former = atomic_file.read(self._path(version.number - 1), FORMAT, Version)
        now = self.present()
        for name, data in version.files.items():
            if former is not None and now[name] == former.files[name] != data:  # else done, or edited by hand since
                _put(self._config / name, data)
        os.rename(waiting, self._path(version.number))

    @contextlib.contextmanager
    def _alone(self) -> Iterator[None]:
        self._folder.mkdir(mode=0o700, exist_ok=True)
        folder = os.open(self._folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            fcntl.flock(folder, fcntl.LOCK_EX)
            yield
        finally:
            os.close(folder)

    def _numbers(self) -> list[int]:
        with contextlib.suppress(FileNotFoundError), os.scandir(self._folder) as entries:
            return [int(entry.name) for entry in entries if entry.name.isdigit()]
        return []

    def _path(self, number: int) -> Path:
        return self._folder / str(number)


def _content(path: Path) -> bytes | None:
    largest = MAX_BALANCER if path.name == LDIRECTORD_CF else MAX_FILE
    try:
        with path.open("rb") as file:
            data = file.read(largest + 1)
    except FileNotFoundError:
        return None
    if len(data) > largest:
        raise OSError(errno.EFBIG, os.strerror(errno.EFBIG), str(path))
    return data


def _put(path: Path, data: bytes | None) -> None:
    """Also behind a link, which stays one."""
    real = path.resolve()
    if data is None:
        real.unlink(missing_ok=True)
        return
    old = real.stat() if real.exists() else None
    atomic_file.put(real, data, stat.S_IMODE(old.st_mode) if old else 0o644)
    if old is not None:
        with contextlib.suppress(PermissionError):
            os.chown(real, old.st_uid, old.st_gid)
