"""Store the committed configuration and its history (docs/design/configuration.md#versions).

The directory `.versions` next to the configuration holds one file per version, and one for a change in progress. An
interrupted change is completed by `VersionStore.complete_pending` or by the next change. A file that was edited in the
meantime is never overwritten. authkeys and secret files are not part of any version. A secret file that hbctl has
created is kept for as long as a version refers to it.

Once the node has met a peer, the directory also holds the accepted ha.cf, which has the committed node list.
During a change it holds a prepared copy of the next version, with the secrets that this node needs for it.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import hashlib
import math
import os
import re
import struct
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from hbcore.host.storage import atomic_file, config_modes
from hbcore.host.storage.earlier_formats import BYTES_MIGRATIONS, PENDING_MIGRATIONS, VERSION_MIGRATIONS
from hbcore.model.config import ConfigVersion
from hbcore.model.config_sync import derive_lineage, is_ancestor
from hbcore.model.override import Override
from hbcore.paths import is_present

LDIRECTORD_CF = "ldirectord.cf"
SHARED_FILES = ("haresources", "hbcore.yaml", LDIRECTORD_CF)  # identical on all nodes
VERSIONED_FILES = ("ha.cf", *SHARED_FILES)
MAX_VERSIONS = 50
MAX_FILE_BYTES = 64 * 1024
MAX_LDIRECTORD_CF_BYTES = 256 * 1024
DISCARDED_SUFFIX = ".discarded"  # for the copy of an edited file that an operator replaces
FORMAT = 3
VERSIONS_DIR = ".versions"
_PENDING_FILE = "next"
_PREPARED_PREFIX = "prepared-"
_ACCEPTED_FILE = "accepted"
_DAMAGE = (atomic_file.DamagedFileError, atomic_file.UnreadableFileError)
_PACKED_VERSION = struct.Struct(">II")
_GENERATED_SECRET = re.compile(rb"secrets/[\w.-]+\.[0-9a-f]{12}(?![\w.-])")  # see hbcore.config.edit.resource_spec

FileContents = Mapping[str, bytes | None]  # by file name; None if the file does not exist


class ConcurrentChangeError(Exception):
    """A file or the committed version changed after the change was prepared. The argument names it."""


class StoredVersion(msgspec.Struct, frozen=True, kw_only=True):
    """A snapshot of the configuration files, with the change that produced it.

    Attributes:
        number: Its number in the cluster, which is higher than that of every ancestor.
        id: The identifier of the change, which is the same on all nodes.
        ancestors: The result of `pack_versions`. It reaches much further back than the stored versions.
        at: The time of the change, in Unix seconds.
        by: The user who made the change, on the machine where it was made.
        command: The command line, or "" for a manual edit.
        reason: The reason that the user gave.
        files: The contents by file name; None for a missing file.
        nodes: The accompanying change to the node list in each node's own ha.cf, in the form of
            `hbcore.api.schema.replication.NodeChange`.
        ha_cf: The other changes to each node's ha.cf, in the form of `hbcore.api.schema.replication.HaCfChange`.
        parent_number: The number of the version that undoing this one restores; 0 for the first.
        replay_after: If the version was learned from heartbeats, which carry no edits of ha.cf: the number of the last
            version whose edits this node has made. Otherwise 0.
        undo_record: The overrides and placement that it changed (`hbcore.api.undo_id`); "" if it cannot be undone.
        overrides: Those that must apply as soon as it does, such as the home of an added group
            (docs/design/configuration.md#ids).
    """

    number: int
    id: str
    ancestors: bytes = b""
    at: float
    by: str = ""
    command: str = ""
    reason: str = ""
    files: dict[str, bytes | None]
    nodes: dict[str, Any] | None = None
    ha_cf: dict[str, Any] | None = None
    parent_number: int = 0
    replay_after: int = 0
    undo_record: str = ""
    overrides: tuple[Override, ...] = ()

    @property
    def ref(self) -> ConfigVersion:
        """The version as heartbeats identify it."""
        return ConfigVersion(self.number, compute_wire_digest(self.files))

    @property
    def is_stored(self) -> bool:
        """False for the files of a directory without a history; see `VersionStore.read_committed`."""
        return self.number > 1 or self.at > 0

    @property
    def lineage(self) -> tuple[ConfigVersion, ...]:
        """This version and its ancestors, newest first."""
        size = len(self.ancestors) - len(self.ancestors) % _PACKED_VERSION.size
        return self.ref, *(ConfigVersion(*entry) for entry in _PACKED_VERSION.iter_unpack(self.ancestors[:size]))

    def has_diverged_from(self, older: ConfigVersion) -> bool:
        """True if `older` has a lower number, and is known not to be an ancestor."""
        may_have_skipped = 0 < self.replay_after < older.number  # heartbeats carry no ancestors
        return older.number < self.number and not may_have_skipped and not is_ancestor(older, self.lineage)

    def derive(
        self, files: FileContents, at: float, number: int = 0, merged: Iterable[ConfigVersion] = ()
    ) -> StoredVersion:
        """Return a child without a command, numbered at least `number`. It also replaces the `merged` versions."""
        child, *ancestors = derive_lineage(self.lineage, compute_wire_digest(files), number, merged)
        return StoredVersion(
            number=child.number,
            id=f"{child.number}-{compute_shared_digest(files)}",  # so that nodes with identical files agree on it
            ancestors=pack_versions(ancestors),
            at=at,
            files={name: files.get(name) for name in VERSIONED_FILES},
            parent_number=self.number,
            replay_after=self.replay_after,
            overrides=self.overrides,
        )

    def attach_to(self, previous: StoredVersion) -> StoredVersion:
        """Return this version with the `parent_number` that it has if it is stored after `previous`."""
        is_second_step = bool(previous.command and (self.ha_cf or {}).get("continues"))
        if is_second_step or previous.number >= self.number:
            return replace(self, parent_number=previous.parent_number)
        return replace(self, parent_number=previous.number)


class StoreSnapshot(msgspec.Struct, frozen=True):
    """The history and the files, with no commit in between.

    Attributes:
        committed: See `VersionStore.read_committed`.
        files: See `VersionStore.read_files`.
        is_interrupted: A commit has yet to be completed.
        accepted_ha_cf: See `VersionStore.read_accepted_ha_cf`.
    """

    committed: StoredVersion
    files: dict[str, bytes | None]
    is_interrupted: bool = False
    accepted_ha_cf: bytes | None = None

    @property
    def has_edits(self) -> bool:
        """True if the shared files differ from the committed version."""
        return compute_wire_digest(self.files) != self.committed.ref.digest

    @property
    def has_ha_cf_edits(self) -> bool:
        """True if ha.cf has changed since the last commit, or since it was accepted."""
        if self.accepted_ha_cf not in (None, self.files["ha.cf"]):
            return True
        return self.files["ha.cf"] != self.committed.files.get("ha.cf")


class _PendingCommit(msgspec.Struct, frozen=True):
    versions: list[StoredVersion]  # oldest first
    replaced: dict[str, bytes | None]  # a file with other contents was edited by hand


def pack_versions(versions: Iterable[ConfigVersion]) -> bytes:
    return b"".join(_PACKED_VERSION.pack(version.number, version.digest) for version in versions)


def select_shared(files: FileContents) -> dict[str, bytes | None]:
    return {name: files.get(name) for name in SHARED_FILES}


def generate_version_id() -> str:
    return os.urandom(8).hex()


def compute_shared_digest(files: FileContents) -> str:
    """Hash the configuration files that must be equal on all nodes. A missing file counts as empty."""
    hasher = hashlib.sha256()
    for name in SHARED_FILES:
        data = files.get(name) or b""
        hasher.update(b"%d:" % len(data) + data)
    return hasher.hexdigest()[:16]


def compute_wire_digest(files: FileContents) -> int:
    """Return `compute_shared_digest` as heartbeats carry it: 32 bits, and never 0."""
    return int(compute_shared_digest(files)[:8], 16) or 1


def read_file_signature(path: Path) -> object:
    """Return a value that changes when the file is edited, replaced or removed."""
    try:
        status = path.stat()
    except OSError as error:
        return error.errno
    return status.st_ino, status.st_ctime_ns, status.st_size


class VersionStore:
    """The version history of the configuration files in `config_dir`."""

    def __init__(self, config_dir: Path) -> None:
        self.config_dir = config_dir
        self._versions_dir = config_dir / VERSIONS_DIR
        self._watched_paths = [config_dir / name for name in (VERSIONS_DIR, "ha.cf", *SHARED_FILES)]

    def read_files(self) -> dict[str, bytes | None]:
        """Return the contents of the configuration files by name, with None for a missing file.

        Raises:
            OSError: A file cannot be read or exceeds its size limit.
        """
        return {name: _read_file(self.config_dir / name) for name in VERSIONED_FILES}

    def read_ha_cf(self) -> bytes | None:
        """Like `read_files`, for ha.cf alone."""
        return _read_file(self.config_dir / "ha.cf")

    def read_accepted_ha_cf(self) -> bytes | None:
        """Return the ha.cf that was last committed or loaded, whose nodes are the members.

        The result is None until this node has met a peer. If the record is damaged, the ha.cf of the newest version
        stands in for it, so that an edited node list still does not take effect. See docs/design/quorum.md#membership.
        """
        try:
            return atomic_file.read(self._versions_dir / _ACCEPTED_FILE, FORMAT, bytes, BYTES_MIGRATIONS)
        except _DAMAGE:
            return self.read_committed_file("ha.cf")

    def accept_ha_cf(self, data: bytes | None, head: StoredVersion) -> None:
        """Store the accepted ha.cf, unless a commit has followed `head`. Raises OSError."""
        with self._lock():
            if not self.has_pending and self.read_head() == head:
                atomic_file.write(self._versions_dir / _ACCEPTED_FILE, FORMAT, data)

    def _update_accepted_ha_cf(self, data: bytes | None) -> None:
        if self.read_accepted_ha_cf() not in (None, data):
            atomic_file.write(self._versions_dir / _ACCEPTED_FILE, FORMAT, data)

    def read_signature(self) -> list[object]:
        """Return a value that changes when a version is committed or ha.cf or a shared file is edited."""
        return [read_file_signature(path) for path in self._watched_paths]

    def read_version(self, number: int) -> StoredVersion | None:
        """Return a stored version, or None if it is missing or unreadable."""
        with contextlib.suppress(atomic_file.StateFileError):
            return atomic_file.read(self.get_path(number), FORMAT, StoredVersion, VERSION_MIGRATIONS)
        return None

    def list_versions(self) -> list[StoredVersion]:
        """Return the stored versions, newest first, without those of `list_unreadable`."""
        return list(filter(None, map(self.read_version, sorted(self._list_numbers(), reverse=True))))

    def list_unreadable(self) -> list[int]:
        """Return the numbers of the records that cannot be read."""
        return [number for number in sorted(self._list_numbers()) if self.read_version(number) is None]

    def read_head(self) -> StoredVersion | None:
        """Return the newest version that is not damaged, or None if there is none.

        Raises:
            StateFileError: That version is intact, but this release cannot decode it. To continue from an older one
                would replace it, so this stops hbcored's start and every change.
        """
        for number in sorted(self._list_numbers(), reverse=True):
            with contextlib.suppress(*_DAMAGE):
                if head := atomic_file.read(self.get_path(number), FORMAT, StoredVersion, VERSION_MIGRATIONS):
                    return head
        return None

    def find_damaged_number(self) -> int:
        """Return the newest record's number if it is damaged, otherwise 0."""
        newest = max(self._list_numbers(), default=0)
        return newest if self.read_version(newest) is None else 0

    def read_committed_file(self, name: str) -> bytes | None:
        """Return a file of the newest version, or None if it has no such file, or is not stored or not readable."""
        with contextlib.suppress(OSError):
            if newest := self.read_version(max(self._list_numbers(), default=0)):
                return newest.files[name]
        return None

    def read_committed(self) -> StoredVersion:
        """Return the newest version. If none is stored, the files are version 1. Raises OSError."""
        with contextlib.suppress(PermissionError):  # the history is private, but anyone may preview a change
            if (head := self.read_head()) is not None:
                return head
        files = self.read_files()
        return StoredVersion(number=1, id=f"1-{compute_shared_digest(files)}", at=0.0, files=files)

    def read_snapshot(self) -> StoreSnapshot:
        """Read the committed version and the files, after any commit in progress. Raises OSError."""
        if not os.access(self._versions_dir, os.R_OK):  # there is no history, or it is private
            committed = self.read_committed()
            return StoreSnapshot(committed, committed.files)
        with self._lock():
            return StoreSnapshot(self.read_committed(), self.read_files(), self.has_pending, self.read_accepted_ha_cf())

    def write_prepared(self, id: str, number: int, data: bytes) -> None:
        """Keep a copy of a version that another server is about to commit, until this node reaches its number.

        Raises:
            OSError: The write failed.
        """
        name = f"{_PREPARED_PREFIX}{number}-{hashlib.sha256(id.encode()).hexdigest()[:16]}"
        with self._lock():
            atomic_file.write(self._versions_dir / name, FORMAT, data)

    def read_prepared(self, number: int) -> list[bytes]:
        """Return the readable copies with this number. Concurrent and failed changes leave more than one."""
        copies = []
        for path in self._versions_dir.glob(f"{_PREPARED_PREFIX}{number}-*"):
            with contextlib.suppress(atomic_file.StateFileError):
                copies.append(atomic_file.read(path, FORMAT, bytes, BYTES_MIGRATIONS))
        return [data for data in copies if data]

    def _remove_prepared(self, up_to: float = math.inf) -> None:
        for path in self._versions_dir.glob(f"{_PREPARED_PREFIX}*-*"):
            number = path.name.split("-")[1]
            if number.isdecimal() and int(number) <= up_to:
                path.unlink()

    def has_version(self, number: int, id: str) -> bool:
        """True if this version is stored. A commit in progress is completed first."""
        self.complete_pending()
        version = self.read_version(number)
        return version is not None and version.id == id

    def has_edits(self) -> bool:
        """True if the shared files differ from the committed version. Raises OSError."""
        return self.read_snapshot().has_edits

    @property
    def has_pending(self) -> bool:
        """True while a commit is in progress, and after it was interrupted."""
        return is_present(self._versions_dir / _PENDING_FILE)

    def restrict_files(self) -> None:
        """Make the files private. An editor, a deployment tool or an earlier release may have left them readable."""
        config_modes.restrict_files(self.config_dir / name for name in VERSIONED_FILES)

    def initialize(self, first: StoredVersion, at: float) -> None:
        """Store the result of `read_committed`, unless a version is stored. Raises OSError."""
        if self.read_head() is None:
            with self._lock():
                self._initialize(first, at)

    def _initialize(self, first: StoredVersion, at: float) -> None:
        if self.read_head() is None:
            self._set_aside()
            self._write_version(replace(first, at=at))

    def _write_version(self, version: StoredVersion) -> None:
        """Store a version. An unreadable record in its place may be the only copy of a change, so it is kept."""
        path = self.get_path(version.number)
        if path.is_file() and self.read_version(version.number) is None:
            atomic_file.quarantine(path, int(time.time()))
        atomic_file.write(path, FORMAT, version)

    def reset(self) -> None:
        """Begin a new history, because the host joins another cluster. Raises OSError."""
        if is_present(self._versions_dir):
            with self._lock():
                self._apply_pending()
                (self._versions_dir / _ACCEPTED_FILE).unlink(missing_ok=True)
                self._remove_prepared()
                self._set_aside()

    def _set_aside(self) -> None:
        for path in map(self.get_path, sorted(self._list_numbers())):
            path.rename(path.with_suffix(".old"))

    def commit(
        self, versions: Sequence[StoredVersion], expected: FileContents, *, old_ha_cf: bytes | None = None
    ) -> None:
        """Make the last of `versions` the committed one, and write its files, except those edited by hand.

        Its ha.cf replaces the accepted one, so the caller must have checked its node list.

        Args:
            versions: The new version, preceded by any ancestors that the history lacks.
            expected: The current contents of the files to replace even if they were edited.
            old_ha_cf: What an undo restores, if manual edits of ha.cf are part of the change.

        Raises:
            ConcurrentChangeError: The version does not descend from the committed one, or a file is not as expected.
            OSError: A write failed. The files are restored to their previous contents.
        """
        new = versions[-1]
        with self._lock():
            self._apply_pending()
            head = self.read_committed()
            files = self.read_files()
            is_repeated = head.id == new.id  # a command and a fetch have raced
            adds_details = head.ref == new.ref and (is_repeated or not head.command)
            if not adds_details and not (new.number > head.number and is_ancestor(head.ref, new.lineage[1:])):
                raise ConcurrentChangeError(self.config_dir)
            for name, data in expected.items():
                if files[name] != data and not (is_repeated and files[name] == head.files[name]):
                    raise ConcurrentChangeError(name)
            if is_repeated and new.command and expected.keys() <= {"ha.cf"}:
                return  # the command's own copy of ha.cf is the better one
            self._initialize(head, new.at)
            for name in expected.keys() & SHARED_FILES:
                if all(files[name] != version.files[name] for version in (head, *versions)):
                    self._keep_copy(name, files[name])
            ha_cf = old_ha_cf or files["ha.cf"]
            if not adds_details and ha_cf != head.files["ha.cf"]:  # an undo must keep earlier manual edits of it
                versions = [replace(head, at=head.at or new.at, files={**head.files, "ha.cf": ha_cf}), *versions]
            pending = _PendingCommit(list(versions), head.files | {name: files[name] for name in expected})
            while len(msgspec.json.encode(pending)) > atomic_file.MAX_BYTES // 2 and len(pending.versions) > 1:
                del pending.versions[0]
            accepted = self.read_accepted_ha_cf()
            atomic_file.write(self._versions_dir / _PENDING_FILE, FORMAT, pending)
            try:
                self._write_head(pending)
            except OSError:
                self._update_accepted_ha_cf(accepted)
                self._roll_back(files)
                raise
            self._finish_commit(pending)
            self._expire_versions()

    def discard_edits(self, expected: FileContents, *, with_ha_cf: bool = False) -> None:
        """Restore the committed shared files and, if requested, the accepted ha.cf. Keep a copy of each edited file.

        Raises:
            ConcurrentChangeError: The files are not as `expected`.
            OSError: A write failed.
        """
        with self._lock():
            self._apply_pending()
            if self.read_files() != expected:
                raise ConcurrentChangeError(self.config_dir)
            restored = select_shared(self.read_committed().files)
            if with_ha_cf and (accepted := self.read_accepted_ha_cf()):
                restored["ha.cf"] = accepted
            for name, data in restored.items():
                if expected[name] != data:
                    self._keep_copy(name, expected[name])
                    _write_file(self.config_dir / name, data)

    def _keep_copy(self, name: str, data: bytes | None) -> None:
        atomic_file.write_bytes(self.config_dir / (name + DISCARDED_SUFFIX), data or b"", 0o600)

    def _expire_versions(self) -> None:
        if expired := sorted(self._list_numbers())[:-MAX_VERSIONS]:
            secrets = self._list_generated_secrets()
            for old in expired:
                self.get_path(old).unlink()
            for name in secrets - self._list_generated_secrets() if secrets else ():
                (self.config_dir / name.decode()).unlink(missing_ok=True)

    def _list_generated_secrets(self) -> set[bytes]:
        texts = (version.files.get("hbcore.yaml") or b"" for version in self.list_versions())
        return {name for text in texts for name in _GENERATED_SECRET.findall(text)}

    def _roll_back(self, previous: FileContents) -> None:
        """Restore the `previous` files after a failed write.

        If that fails too, the interrupted change stays pending and is completed later.
        """
        files = self.read_files()
        for name, data in previous.items():
            if files[name] != data:
                _write_file(self.config_dir / name, data)
        (self._versions_dir / _PENDING_FILE).unlink()

    def complete_pending(self) -> None:
        """Complete an interrupted change. If there is none, nothing is written."""
        if self.has_pending:
            with self._lock():
                self._apply_pending()

    def _apply_pending(self) -> None:
        try:
            pending = atomic_file.read(self._versions_dir / _PENDING_FILE, FORMAT, _PendingCommit, PENDING_MIGRATIONS)
        except atomic_file.DamagedFileError:  # the files that it has replaced count as edited by hand
            atomic_file.quarantine(self._versions_dir / _PENDING_FILE, int(time.time()))
            return
        if pending is not None:
            self._write_head(pending)
            self._finish_commit(pending)

    def _write_head(self, pending: _PendingCommit) -> None:
        head = pending.versions[-1]
        files = self.read_files()
        for name, data in head.files.items():
            if files[name] != data and (files[name] or b"") == (pending.replaced[name] or b""):
                _write_file(self.config_dir / name, data)
        self._update_accepted_ha_cf(head.files["ha.cf"])
        self._write_version(head)

    def _finish_commit(self, pending: _PendingCommit) -> None:
        """Store the ancestors. They come last, so that none of them is ever taken for the committed version."""
        with contextlib.suppress(OSError):  # the version is committed, even if the history has a gap
            self._remove_prepared(pending.versions[-1].number)
            for version in pending.versions[:-1]:
                self._write_version(version)
        (self._versions_dir / _PENDING_FILE).unlink()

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

    def get_path(self, number: int) -> Path:
        """Return the file that stores a version."""
        return self._versions_dir / str(number)


def _read_file(path: Path) -> bytes | None:
    max_bytes = MAX_LDIRECTORD_CF_BYTES if path.name == LDIRECTORD_CF else MAX_FILE_BYTES
    try:
        # Without O_NONBLOCK, opening a FIFO would block.
        with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:
            data = file.read(max_bytes + 1) or b""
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
    if not is_present(target):
        atomic_file.write_bytes(target, data, config_modes.PRIVATE_MODE)
        return
    old_stat = target.stat()
    atomic_file.write_bytes(target, data, config_modes.choose_mode(target))
    with contextlib.suppress(PermissionError):
        os.chown(target, old_stat.st_uid, old_stat.st_gid)
