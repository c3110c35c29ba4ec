"""Atomic, durable file writes that survive a crash of the daemon or the machine.

A reader sees either the complete old content or the complete new content. `write` wraps its payload in the JSON
envelope `{"format": N, "checksum": SHA-256 of the payload's bytes, "payload": ...}`. The checksum tells a damaged
file from an intact one that this release cannot decode. Neither is treated as missing: `read` raises an error for both,
and `read_or_quarantine` renames a damaged file and reports it.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import hashlib
import os
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import TypeVar

import msgspec
from msgspec import Struct

from hbcore.model import stored_format
from hbcore.model.stored_format import Migrations

MAX_BYTES = 4 * 1024 * 1024  # normal files have a few kilobytes; one above this limit counts as damaged
DAMAGED_SUFFIX = ".damaged-"
UNWRITABLE_ERRNOS = (errno.EROFS, errno.ENOSPC, errno.EDQUOT, errno.EIO)  # full, read-only or failing disk
MAX_DAMAGED_FILES = 5  # quarantined copies kept per file; older ones are deleted
# What msgspec raises for invalid input. The last two are for invalid UTF-8 and excessive nesting.
DECODE_ERRORS = (msgspec.MsgspecError, UnicodeDecodeError, RecursionError)
BLOCK_BYTES = 4096

T = TypeVar("T")

_write_lock = threading.Lock()  # serializes writes from worker threads, so that they reach the disk in order


class FileEnvelope(msgspec.Struct, frozen=True):
    format: int
    checksum: str
    payload: msgspec.Raw


class StateFileError(Exception):
    """A state file that cannot be loaded.

    Attributes:
        code: The message code.
        path: The file.
        details: The arguments of the message.
    """

    code = "state-unreadable"

    def __init__(self, path: Path, **args: str) -> None:
        super().__init__(f"{self.code}: {path}")
        self.path = path
        self.details = {"path": str(path), **args}


class NewerFormatError(StateFileError):
    """A file written by a newer version of hbcore. Reading it in the older format would lose data."""

    code = "state-newer-format"


class UndecodableFileError(StateFileError):
    """An intact file whose layout this release does not know. The build that has written it can still read it."""

    code = "state-undecodable"


class DamagedFileError(StateFileError):
    """A file with an invalid envelope or a wrong checksum."""

    code = "state-damaged"


class UnreadableFileError(StateFileError):
    """A file that exists but cannot be opened or read."""

    code = "state-unreadable"


class QuarantinedFile(Struct, frozen=True):
    """An unusable file that was moved aside, with its old path, its new path, the defect and the Unix time."""

    path: str
    moved_to: str
    reason: str
    at_s: int = 0

    @property
    def code(self) -> str:
        """The message code, derived from the file name: "state-damaged" for state.json."""
        return f"{Path(self.path).stem}-damaged"

    @property
    def args(self) -> tuple[tuple[str, str], ...]:
        return ("path", self.path), ("backup_path", self.moved_to), ("reason", self.reason)


def write(path: Path, format: int, payload: object, *, reserve: bool = False) -> None:
    """Store `payload` in a checksummed envelope with mode 0600, and wait until it is on disk.

    This blocks for two fsyncs, so call it from a worker thread if latency matters.

    Args:
        path: The file to replace.
        format: The version of the payload's format.
        payload: Anything that msgspec can encode as JSON.
        reserve: Keep space for the next write, so that it succeeds on a full disk (see `_write_reserved`).

    Raises:
        OSError: The write failed. The old file remains.
        ValueError: The encoded data exceeds MAX_BYTES.
    """
    data = encode(format, payload)
    if len(data) > MAX_BYTES:
        raise ValueError(f"{path.name}: {len(data)} bytes")
    (_write_reserved if reserve else write_bytes)(path, data)


def encode(format: int, payload: object) -> bytes:
    """Return the contents of the file that `write` would store."""
    raw = msgspec.json.encode(payload)
    return msgspec.json.encode(FileEnvelope(format, _compute_checksum(raw), msgspec.Raw(raw)))


def read(path: Path, format: int, type: type[T], migrations: Migrations | None = None) -> T | None:
    """Return the payload of a file stored by `write`, or None if the file does not exist.

    `type` has the layout of `format`, and `migrations` lead to that from the earlier formats. Format 0 is a bare
    payload, as some files had before they got an envelope.

    Raises:
        NewerFormatError: The file's format is newer than `format`.
        UndecodableFileError: The file is intact, but its payload cannot be decoded.
        DamagedFileError: The file is damaged.
        UnreadableFileError: The file cannot be read.
    """
    data = _read_bytes(path)
    if data is None:
        return None
    try:
        envelope = msgspec.json.decode(data, type=FileEnvelope)
    except DECODE_ERRORS as error:
        with contextlib.suppress(stored_format.FormatError):  # without a checksum, that means damage too
            return stored_format.decode(data, type, 0, format, migrations or {})
        raise DamagedFileError(path, reason=_format_error(error)) from None
    if envelope.format > format:  # checked first: a newer format may use another kind of checksum
        raise NewerFormatError(path, found=str(envelope.format), known=str(format))
    if envelope.format < 1:
        raise DamagedFileError(path, reason=f"unknown format {envelope.format}")
    raw = bytes(envelope.payload)
    if envelope.checksum != _compute_checksum(raw):
        raise DamagedFileError(path, reason="checksum")
    try:
        return stored_format.decode(raw, type, envelope.format, format, migrations or {})
    except stored_format.FormatError as error:
        raise UndecodableFileError(path, reason=_format_error(error)) from None


def read_or_quarantine(
    path: Path,
    format: int,
    type: type[T],
    unix_s: int,
    migrations: Migrations | None = None,
    *,
    tolerated: type[StateFileError] = DamagedFileError,
) -> tuple[T | None, QuarantinedFile | None]:
    """Read a file like `read`, but move it aside and report it if that raises the `tolerated` error.

    Every call reports it again until a new file has been written. Otherwise a crash or a failed start would turn the
    loss into a first boot. If the disk is not writable, the file stays in place. `unix_s` is the current time.

    Returns:
        The payload or None, and a description of the unusable file or None.

    Raises:
        StateFileError: Any other error of `read`. The file stays in place.
        OSError: The file could not be moved for another reason than an unwritable disk.
    """
    try:
        payload = read(path, format, type, migrations)
    except tolerated as damage:
        try:
            moved_to = quarantine(path, unix_s)
        except OSError as error:
            if error.errno not in UNWRITABLE_ERRNOS:
                raise
            moved_to = path
        return None, QuarantinedFile(str(path), str(moved_to), damage.details.get("reason", "newer format"), unix_s)
    if payload is None and (copies := list_quarantined(path)):
        return None, QuarantinedFile(str(path), str(copies[-1]), "found at an earlier start", unix_s)
    return payload, None


def list_quarantined(path: Path) -> list[Path]:
    """Return the copies that `quarantine` has made of a file, oldest first."""
    return sorted(path.parent.glob(f"{path.name}{DAMAGED_SUFFIX}*"))


def quarantine(path: Path, unix_s: int) -> Path:
    """Rename a file to `<name>.damaged-<time>`, using the first unused second, and delete the oldest such copies."""
    target = path
    while os.path.lexists(target):
        target = path.with_name(path.name + DAMAGED_SUFFIX + time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(unix_s)))
        unix_s += 1
    os.rename(path, target)
    others = [other for other in list_quarantined(path) if other != target]
    for old in others[: 1 - MAX_DAMAGED_FILES]:
        with contextlib.suppress(OSError):
            old.unlink()
    sync_directory(path.parent)
    return target


def _format_error(error: Exception) -> str:
    return "".join(c if c.isprintable() else "?" for c in str(error)[:160])


def _compute_checksum(raw: bytes) -> str:
    return hashlib.sha256(raw).hexdigest()


def _read_bytes(path: Path) -> bytes | None:
    try:
        with path.open("rb") as file:
            data = file.read(MAX_BYTES + 1)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise UnreadableFileError(path, reason=os.strerror(error.errno or 0)) from None
    if len(data) > MAX_BYTES:
        raise DamagedFileError(path, reason=f"more than {MAX_BYTES} bytes")
    return data


def write_bytes(path: Path, data: bytes, mode: int = 0o600) -> None:
    """Replace a file atomically and wait until it is on disk. The data is never more widely readable than `mode`.

    Raises:
        OSError: The write failed. The old file remains.
    """
    spare = _get_spare_path(path)
    with _write_lock:
        fd = os.open(spare, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
        try:
            os.fchmod(fd, mode)
            _write_all(fd, data)
            os.fsync(fd)
        finally:
            os.close(fd)
        os.rename(spare, path)
        sync_directory(path.parent)


def remove(path: Path) -> None:
    """Delete a file if it exists, and wait until that is on disk. Raises OSError on failure."""
    with contextlib.suppress(FileNotFoundError):
        path.unlink(missing_ok=True)
        sync_directory(path.parent)


def replace_unsynced(path: Path, data: bytes, mode: int = 0o600) -> None:
    """Replace a file atomically without waiting for the disk, for content that may be lost in a power failure.

    `mode` applies regardless of the umask. Several processes may write the same path. The temporary file is hidden and
    has another suffix, so that readers of a directory such as node_exporter ignore it.

    Raises:
        OSError: The file could not be written, and is unchanged.
    """
    temporary = path.with_name(f".{path.name}.{os.getpid()}")
    temporary.unlink(missing_ok=True)  # left by a crashed process with the same PID
    fd = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
    try:
        with open(fd, "wb") as file:
            os.fchmod(fd, mode)
            file.write(data)
        os.replace(temporary, path)
    except BaseException:
        temporary.unlink(missing_ok=True)
        raise


def probe_write(path: Path) -> None:
    """Test whether `write(path, ..., reserve=True)` would succeed, by overwriting and syncing the reserved space.

    The file at `path` is not changed.

    Raises:
        OSError: The test write failed.
    """
    with _lock_directory(path.parent):
        size = path.stat().st_size if path.exists() else BLOCK_BYTES
        _overwrite(_get_spare_path(path), b" " * size, size)


def _write_reserved(path: Path, data: bytes) -> None:
    """Write JSON like `write_bytes`, but without allocating a block or an inode once the file exists.

    The data overwrites a spare file, which is then renamed to `path`. A hard link keeps the previous version, which
    becomes the next spare. Both are padded with spaces to leave room for growth. Copy-on-write file systems allocate
    blocks even for an overwrite, so a write still needs free space there.
    """
    spare = _get_spare_path(path)
    previous = path.with_name(f".{path.name}.old")
    size = min(-(-(2 * len(data) + 1024) // BLOCK_BYTES) * BLOCK_BYTES, MAX_BYTES)
    with _lock_directory(path.parent) as dir_fd:
        previous.unlink(missing_ok=True)  # left by a crash
        _overwrite(spare, data, size)
        with contextlib.suppress(OSError):  # there is no previous version, or no support for hard links
            os.link(path, previous, follow_symlinks=False)
        os.rename(spare, path)
        os.fsync(dir_fd)
        with contextlib.suppress(OSError):  # the data is safe; `probe_write` reports a missing reserve
            if previous.is_file() and not previous.is_symlink():
                os.rename(previous, spare)
            else:
                _overwrite(spare, b"", size, sync=False)


def _overwrite(path: Path, data: bytes, padded_size: int, *, sync: bool = True) -> None:
    """Replace the content in place, without freeing blocks. Pad it to `padded_size` as far as space permits."""
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
    try:
        os.fchmod(fd, 0o600)
        if (size := os.fstat(fd).st_size) > MAX_BYTES:
            os.ftruncate(fd, size := padded_size)
        data = data.ljust(size)
        _write_all(fd, data)
        with contextlib.suppress(OSError):
            _write_all(fd, b" " * (padded_size - len(data)))
        if sync:
            os.fsync(fd)
    finally:
        os.close(fd)


@contextlib.contextmanager
def _lock_directory(directory: Path) -> Iterator[int]:
    """Lock a directory against other writers, and yield its descriptor.

    Otherwise, a previous daemon's delayed write to a spare file could land after that file has become the current one.
    """
    dir_fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        with contextlib.suppress(OSError):  # NFS cannot lock a directory
            fcntl.flock(dir_fd, fcntl.LOCK_EX)
        yield dir_fd
    finally:
        os.close(dir_fd)


def _get_spare_path(path: Path) -> Path:
    """Return the temporary file for new content. Its name is fixed, so crashes do not accumulate leftover files."""
    return path.with_name(f".{path.name}.new")


def _write_all(fd: int, data: bytes) -> None:
    view = memoryview(data)
    while view:
        view = view[os.write(fd, view) :]


def sync_directory(directory: Path) -> None:
    """Wait until the creation, renaming and deletion of the files in a directory are on disk."""
    dir_fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(dir_fd)
    finally:
        os.close(dir_fd)
