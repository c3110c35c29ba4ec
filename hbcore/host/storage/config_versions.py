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
SHARED_FILES = ("haresources", "hbcore.yaml", LDIRECTORD_CF)  # equal on all nodes
VERSIONED_FILES = ("ha.cf", *SHARED_FILES)
MAX_VERSIONS = 50  # versions that are kept
MAX_FILE_BYTES = 64 * 1024
MAX_LDIRECTORD_CF_BYTES = 256 * 1024  # ldirectord.cf
FORMAT = 1
_VERSIONS_DIR = ".versions"
_PENDING_FILE = "next"

FileContents = Mapping[str, bytes | None]  # by name; None: there is no such file


class ConcurrentChangeError(Exception):
    """A file is not as it was when the change was made; its name."""


class StoredVersion(msgspec.Struct, frozen=True, kw_only=True, rename={"command": "what"}):
    """`id`: the same on all nodes, as `number` is not. `at`: unix seconds. `by`: a user of the machine where it was
    made. `what`: the command line; "" for what was edited by hand. `nodes`: what changed with it in the list of nodes
    in each node's own ha.cf, as hbcore.api.schema.NodeChange.
    """

    number: int
    id: str
    at: float
    by: str = ""
    command: str = ""
    reason: str = ""
    files: dict[str, bytes | None]
    nodes: dict[str, Any] | None = None


class VersionRef(msgspec.Struct, frozen=True):
    """One of a node's versions, to be compared with another node's. `id` "": edited by hand since the last one."""

    id: str
    digest: str


class VersionRelation(StrEnum):
    SAME = "same"
    BEHIND = "behind"
    AHEAD = "ahead"
    DIVERGED = "apart"  # both were changed, or one by hand: nobody but a person can say which counts


def generate_version_id() -> str:
    return os.urandom(8).hex()


def compute_shared_digest(files: FileContents) -> str:
    """Hash the configuration files that must be equal on all nodes. A missing file counts as empty."""
    hasher = hashlib.sha256()
    for name in SHARED_FILES:
        data = files.get(name) or b""
        hasher.update(b"%d:" % len(data) + data)
    return hasher.hexdigest()[:16]


def compare_histories(local: Sequence[VersionRef], remote: Sequence[VersionRef]) -> VersionRelation:
    """What my files are to those of another node. Each: the steps of `Versions.steps`."""
    if local[0].digest == remote[0].digest:
        return VersionRelation.SAME
    behind, ahead = _is_ancestor(local, remote), _is_ancestor(remote, local)
    if behind is ahead:
        return VersionRelation.DIVERGED
    return VersionRelation.BEHIND if behind else VersionRelation.AHEAD


def count_missing(local: Sequence[VersionRef], remote: Sequence[VersionRef]) -> int:
    """How many of their newest versions I have not taken; 0 where mine are in no way the older ones."""
    newest = local[0]
    if newest.id:
        return next((index for index, ref in enumerate(remote) if ref.id == newest.id), 0)
    matches = [index for index, ref in enumerate(remote) if ref.digest == newest.digest] if len(local) == 1 else []
    return matches[-1] if matches else 0


def _is_ancestor(old: Sequence[VersionRef], new: Sequence[VersionRef]) -> bool:
    """Whether `new` was made from the newest of `old`, and not by hand. A node without any version is told by what its
    files are.
    """
    if not new[0].id or (not old[0].id and len(old) > 1):
        return False
    return any(ref.id == old[0].id if old[0].id else ref.digest == old[0].digest for ref in new[1:])


class VersionStore:
    """Of the files in `config`."""

    def __init__(self, config_dir: Path) -> None:
        self._config_dir = config_dir
        self._versions_dir = config_dir / _VERSIONS_DIR

    def read_files(self) -> dict[str, bytes | None]:
        """The files as they are. Raises OSError, also for one of more than MAX_FILE bytes."""
        return {name: _read_file(self._config_dir / name) for name in VERSIONED_FILES}

    def list_versions(self) -> list[StoredVersion]:
        """The newest first; what cannot be read is left out."""
        versions = []
        for number in sorted(self._list_numbers(), reverse=True):
            with contextlib.suppress(atomic_file.StateFileError):
                if version := atomic_file.read(self._get_path(number), FORMAT, StoredVersion):
                    versions.append(version)
        return versions

    def list_refs(self) -> list[VersionRef]:
        """The newest first. Raises OSError."""
        versions = self.list_versions()
        refs = [VersionRef(version.id, compute_shared_digest(version.files)) for version in versions]
        current_digest = compute_shared_digest(self.read_files())
        return refs if refs and refs[0].digest == current_digest else [VersionRef("", current_digest), *refs]

    def commit(
        self, before: FileContents, after: FileContents, *, at: float, by: str, command: str, reason: str = "", id: str = "",
        nodes: dict[str, Any] | None = None,
    ) -> StoredVersion:  # fmt: skip
        """Replaces the files by `after`, and remembers them. Raises ChangedMeanwhile where they are not `before` any
        more, OSError where the disk refuses: then they are as they were.
        """
        with self._lock():
            current = self._record_current(at)
            for name in VERSIONED_FILES:
                if current.files[name] != before.get(name):
                    raise ConcurrentChangeError(name)
            metadata = {"at": at, "by": by, "command": command, "reason": reason, "nodes": nodes}
            return self._write_version(
                current, id or generate_version_id(), {name: after.get(name) for name in VERSIONED_FILES}, metadata
            )

    def apply_remote(
        self, version: StoredVersion, base_digest: str, local_files: FileContents | None = None
    ) -> StoredVersion:
        """Another node's version, here, too. `onto`: `digest` of the files it was made from. `own`: what changes with
        it in files that are this node's own. Raises as `commit`.
        """
        with self._lock():
            current = self._record_current(version.at)
            if current.id == version.id:
                return current
            if compute_shared_digest(current.files) != base_digest:
                raise ConcurrentChangeError(SHARED_FILES[0])
            metadata = {name: getattr(version, name) for name in ("at", "by", "command", "reason", "nodes")}
            shared = {name: version.files.get(name) for name in SHARED_FILES}
            return self._write_version(
                current, version.id, {**current.files, **shared, **(local_files or {})}, metadata
            )

    def _record_current(self, at: float) -> StoredVersion:
        """The files as they are, as a version: that of the last change, or a new one where they were edited since."""
        self._apply_pending()
        files = self.read_files()
        newest = next(iter(self.list_versions()), None)
        if newest is not None and newest.files == files:
            return newest
        number = max(self._list_numbers(), default=0) + 1
        version = StoredVersion(
            number=number, id=compute_shared_digest(files), at=at, files=files
        )  # two nodes that find the same agree on it
        atomic_file.write(self._get_path(number), FORMAT, version)
        return version

    def _write_version(
        self, current: StoredVersion, id: str, after: dict[str, bytes | None], metadata: dict[str, Any]
    ) -> StoredVersion:
        version = StoredVersion(number=current.number + 1, id=id, files=after, **metadata)
        atomic_file.write(self._versions_dir / _PENDING_FILE, FORMAT, version)
        try:
            self._apply_pending()
        except OSError:
            self._roll_back(current)
            raise
        for old in sorted(self._list_numbers())[:-MAX_VERSIONS]:
            self._get_path(old).unlink()
        return version

    def _roll_back(self, previous: StoredVersion) -> None:
        """Where even that fails, the next look ends the change."""
        files = self.read_files()
        for name, data in previous.files.items():
            if files[name] != data:
                _write_file(self._config_dir / name, data)
        (self._versions_dir / _PENDING_FILE).unlink()

    def complete_pending(self) -> None:
        """Ends a change that was interrupted; else does nothing, and writes nothing."""
        if (self._versions_dir / _PENDING_FILE).exists():
            with self._lock():
                self._apply_pending()

    def _apply_pending(self) -> None:
        pending_path = self._versions_dir / _PENDING_FILE
        version = atomic_file.read(pending_path, FORMAT, StoredVersion)
        if version is None:
            return
        previous = atomic_file.read(self._get_path(version.number - 1), FORMAT, StoredVersion)
        files = self.read_files()
        for name, data in version.files.items():
            if (
                previous is not None and files[name] == previous.files[name] != data
            ):  # else done, or edited by hand since
                _write_file(self._config_dir / name, data)
        os.rename(pending_path, self._get_path(version.number))

    @contextlib.contextmanager
    def _lock(self) -> Iterator[None]:
        self._versions_dir.mkdir(mode=0o700, exist_ok=True)
        dir_fd = os.open(self._versions_dir, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            fcntl.flock(dir_fd, fcntl.LOCK_EX)
            yield
        finally:
            os.close(dir_fd)

    def _list_numbers(self) -> list[int]:
        with contextlib.suppress(FileNotFoundError), os.scandir(self._versions_dir) as entries:
            return [int(entry.name) for entry in entries if entry.name.isdigit()]
        return []

    def _get_path(self, number: int) -> Path:
        return self._versions_dir / str(number)


def _read_file(path: Path) -> bytes | None:
    max_bytes = MAX_LDIRECTORD_CF_BYTES if path.name == LDIRECTORD_CF else MAX_FILE_BYTES
    try:
        with path.open("rb") as file:
            data = file.read(max_bytes + 1)
    except FileNotFoundError:
        return None
    if len(data) > max_bytes:
        raise OSError(errno.EFBIG, os.strerror(errno.EFBIG), str(path))
    return data


def _write_file(path: Path, data: bytes | None) -> None:
    """Also behind a link, which stays one."""
    target = path.resolve()
    if data is None:
        target.unlink(missing_ok=True)
        return
    old_stat = target.stat() if target.exists() else None
    atomic_file.write_bytes(target, data, stat.S_IMODE(old_stat.st_mode) if old_stat else 0o644)
    if old_stat is not None:
        with contextlib.suppress(PermissionError):
            os.chown(target, old_stat.st_uid, old_stat.st_gid)
