"""Keep a history of the configuration files, for auditing, rollback and comparison between nodes.

The directory `.versions` next to the configuration holds one file per version, and one for a change in progress. An
interrupted change is completed by `VersionStore.complete_pending` or by the next change. A file that was edited in the
meantime is never overwritten. authkeys and secret files are not part of any version. A secret file that hbctl has
created is kept for as long as a version refers to it.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import hashlib
import os
import re
import stat
from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum
from pathlib import Path
from typing import Any

import msgspec

from hbcore.host.storage import atomic_file

LDIRECTORD_CF = "ldirectord.cf"
SHARED_FILES = ("haresources", "hbcore.yaml", LDIRECTORD_CF)  # identical on all nodes
VERSIONED_FILES = ("ha.cf", *SHARED_FILES)
MAX_VERSIONS = 50
MAX_FILE_BYTES = 64 * 1024
MAX_LDIRECTORD_CF_BYTES = 256 * 1024
FORMAT = 1
_VERSIONS_DIR = ".versions"
_PENDING_FILE = "next"
_GENERATED_SECRET = re.compile(rb"secrets/[\w.-]+\.[0-9a-f]{12}(?![\w.-])")  # see hbcore.config.edit.resource_spec

FileContents = Mapping[str, bytes | None]  # by file name; None if the file does not exist


class ConcurrentChangeError(Exception):
    """A file was modified after the change was prepared. The argument is the file's name."""


class StoredVersion(msgspec.Struct, frozen=True, kw_only=True, rename={"command": "what"}):
    """A snapshot of the configuration files, with the change that produced it.

    Attributes:
        number: The position in this node's history. It may differ between nodes.
        id: The identifier of the version, which is the same on all nodes.
        at: The time of the change, in Unix seconds.
        by: The user who made the change, on the machine where it was made.
        command: The command line, or "" for a manual edit.
        reason: The reason that the user gave.
        files: The contents by file name; None for a missing file.
        nodes: The accompanying change to the node list in each node's own ha.cf, in the form of
            `hbcore.api.schema.NodeChange`.
        ha_cf: The other changes to each node's ha.cf, in the form of `hbcore.api.schema.HaCfChange`.
        parent: The number of the version that undoing this one restores, if that is not the previous one; otherwise 0.
    """

    number: int
    id: str
    at: float
    by: str = ""
    command: str = ""
    reason: str = ""
    files: dict[str, bytes | None]
    nodes: dict[str, Any] | None = None
    ha_cf: dict[str, Any] | None = None
    parent: int = 0

    @property
    def parent_number(self) -> int:
        return self.parent or self.number - 1


class VersionRef(msgspec.Struct, frozen=True):
    """A configuration version's ID and digest, for comparing the histories of two nodes.

    The digest covers the configuration files that must be equal on all nodes. An empty `id` marks a configuration that
    has not been recorded as a version, as after a manual edit.
    """

    id: str
    digest: str


class VersionRelation(StrEnum):
    """How one node's configuration relates to another's."""

    SAME = "same"
    BEHIND = "behind"
    AHEAD = "ahead"
    DIVERGED = "diverged"  # both changed, or one was edited by hand: the operator must choose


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
    """Return how the local configuration relates to a remote one. Both lists come from `VersionStore.list_refs`."""
    if local[0].digest == remote[0].digest:
        return VersionRelation.SAME
    behind, ahead = _is_ancestor(local, remote), _is_ancestor(remote, local)
    if behind is ahead:
        return VersionRelation.DIVERGED
    return VersionRelation.BEHIND if behind else VersionRelation.AHEAD


def count_missing(local: Sequence[VersionRef], remote: Sequence[VersionRef]) -> int:
    """Return how many remote versions are newer than the current local one, or 0 if the local one is not behind."""
    newest = local[0]
    if newest.id:
        return next((index for index, ref in enumerate(remote) if ref.id == newest.id), 0)
    matches = [index for index, ref in enumerate(remote) if ref.digest == newest.digest] if len(local) == 1 else []
    return matches[-1] if matches else 0


def _is_ancestor(old: Sequence[VersionRef], new: Sequence[VersionRef]) -> bool:
    """True if `new` descends from the newest version in `old`, with no unrecorded manual edit on either side.

    A node that has no versions yet is matched by the digest of its files.
    """
    if not new[0].id or (not old[0].id and len(old) > 1):
        return False
    return any(ref.id == old[0].id if old[0].id else ref.digest == old[0].digest for ref in new[1:])


class VersionStore:
    """The version history of the configuration files in `config_dir`."""

    def __init__(self, config_dir: Path) -> None:
        self.config_dir = config_dir
        self._versions_dir = config_dir / _VERSIONS_DIR

    def read_files(self) -> dict[str, bytes | None]:
        """Return the contents of the configuration files by name, with None for a missing file.

        Raises:
            OSError: A file cannot be read or exceeds its size limit.
        """
        return {name: _read_file(self.config_dir / name) for name in VERSIONED_FILES}

    def list_versions(self) -> list[StoredVersion]:
        """Return the stored versions, newest first, skipping unreadable ones."""
        versions = []
        for number in sorted(self._list_numbers(), reverse=True):
            with contextlib.suppress(atomic_file.StateFileError):
                if version := atomic_file.read(self._get_path(number), FORMAT, StoredVersion):
                    versions.append(version)
        return versions

    def list_refs(self) -> list[VersionRef]:
        """Return references to the versions, newest first.

        If the shared files do not match the newest version, the list starts with an extra entry whose ID is empty.

        Raises:
            OSError: The current files cannot be read.
        """
        versions = self.list_versions()
        refs = [VersionRef(version.id, compute_shared_digest(version.files)) for version in versions]
        current_digest = compute_shared_digest(self.read_files())
        return refs if refs and refs[0].digest == current_digest else [VersionRef("", current_digest), *refs]

    def commit(
        self,
        before: FileContents,
        after: FileContents,
        *,
        at: float,
        by: str,
        command: str,
        reason: str = "",
        id: str = "",
        nodes: dict[str, Any] | None = None,
        ha_cf: dict[str, Any] | None = None,
        baseline: FileContents | None = None,
    ) -> StoredVersion:
        """Replace the configuration files and record the result as a new version, unless `id` is the current one.

        Args:
            before: The contents on which the change is based.
            after: The new contents.
            at: The time of the change, in Unix seconds.
            by: The user who makes the change.
            command: The command line that makes the change.
            reason: The reason that the user gave.
            id: The ID of the new version; by default a random one.
            nodes: The change to the node list, if any (see `StoredVersion`).
            ha_cf: The other changes to ha.cf, if any.
            baseline: The contents that undoing the change restores, if `before` has manual edits that belong to it.

        Raises:
            ConcurrentChangeError: The files no longer match `before`.
            OSError: A write failed. The files are restored to their previous contents.
        """
        with self._lock():
            parent = self._record(baseline, at).number if baseline is not None else 0
            current = self._record_current(at)
            if current.id == id:  # it has already been fetched from a peer
                return current
            for name in VERSIONED_FILES:
                if current.files[name] != before.get(name):
                    raise ConcurrentChangeError(name)
            metadata = {"at": at, "by": by, "command": command, "reason": reason, "nodes": nodes, "ha_cf": ha_cf}
            files = {name: after.get(name) for name in VERSIONED_FILES}
            return self._write_version(current, id or generate_version_id(), files, metadata, parent)

    def apply_remote(
        self, version: StoredVersion, base_digest: str, local_files: FileContents | None = None
    ) -> StoredVersion:
        """Apply a version from another node, unless it is already the current one.

        Args:
            version: The version to apply. Only its shared files are used.
            base_digest: `compute_shared_digest` of the files on which the version is based.
            local_files: New contents for node-specific files that change along with it.

        Raises:
            ConcurrentChangeError: The local files do not match `base_digest`.
            OSError: A write failed. The files are restored to their previous contents.
        """
        with self._lock():
            current = self._record_current(version.at)
            if current.id == version.id:
                return current
            if compute_shared_digest(current.files) != base_digest:
                raise ConcurrentChangeError(SHARED_FILES[0])
            metadata = {name: getattr(version, name) for name in ("at", "by", "command", "reason", "nodes", "ha_cf")}
            shared = {name: version.files.get(name) for name in SHARED_FILES}
            return self._write_version(
                current, version.id, {**current.files, **shared, **(local_files or {})}, metadata
            )

    def _record_current(self, at: float) -> StoredVersion:
        """Return the version that matches the configuration on disk, recording a new one after a manual edit."""
        self._apply_pending()
        return self._record(self.read_files(), at)

    def _record(self, contents: FileContents, at: float) -> StoredVersion:
        """Return the newest version if it has these contents. Otherwise record them as a version without a command."""
        self._apply_pending()
        files = {name: contents.get(name) for name in VERSIONED_FILES}
        newest = next(iter(self.list_versions()), None)
        if newest is not None and newest.files == files:
            return newest
        number = max(self._list_numbers(), default=0) + 1
        # The ID is the digest, so that nodes with identical files agree on it.
        version = StoredVersion(number=number, id=compute_shared_digest(files), at=at, files=files)
        atomic_file.write(self._get_path(number), FORMAT, version)
        return version

    def _write_version(
        self, current: StoredVersion, id: str, after: dict[str, bytes | None], metadata: dict[str, Any], parent: int = 0
    ) -> StoredVersion:
        if current.command and (metadata["ha_cf"] or {}).get("continues"):
            parent = current.parent_number
        version = StoredVersion(number=current.number + 1, id=id, files=after, parent=parent, **metadata)
        atomic_file.write(self._versions_dir / _PENDING_FILE, FORMAT, version)
        try:
            self._apply_pending()
        except OSError:
            self._roll_back(current)
            raise
        if expired := sorted(self._list_numbers())[:-MAX_VERSIONS]:
            secrets = self._list_generated_secrets()
            for old in expired:
                self._get_path(old).unlink()
            for name in secrets - self._list_generated_secrets() if secrets else ():
                (self.config_dir / name.decode()).unlink(missing_ok=True)
        return version

    def _list_generated_secrets(self) -> set[bytes]:
        texts = (version.files.get("hbcore.yaml") or b"" for version in self.list_versions())
        return {name for text in texts for name in _GENERATED_SECRET.findall(text)}

    def _roll_back(self, previous: StoredVersion) -> None:
        """Restore the configuration of `previous` after a failed write.

        If that fails too, the interrupted change stays pending and is completed later.
        """
        files = self.read_files()
        for name, data in previous.files.items():
            if files[name] != data:
                _write_file(self.config_dir / name, data)
        (self._versions_dir / _PENDING_FILE).unlink()

    def complete_pending(self) -> None:
        """Complete an interrupted change. If there is none, nothing is written."""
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
            # Skip files that are already up to date or have since been edited by hand.
            if previous is not None and files[name] == previous.files[name] != data:
                _write_file(self.config_dir / name, data)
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
            return [int(entry.name) for entry in entries if entry.name.isdecimal()]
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
    """Replace a file, or delete it if `data` is None. Symbolic links are followed and preserved."""
    target = path.resolve()
    if data is None:
        target.unlink(missing_ok=True)
        return
    old_stat = target.stat() if target.exists() else None
    atomic_file.write_bytes(target, data, stat.S_IMODE(old_stat.st_mode) if old_stat else 0o644)
    if old_stat is not None:
        with contextlib.suppress(PermissionError):
            os.chown(target, old_stat.st_uid, old_stat.st_gid)
