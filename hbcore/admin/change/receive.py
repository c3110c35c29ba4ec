"""`hbctl receive`: the remote end of `hbctl config copy` and ha_propagate, which run it over SSH.

The protocol is one JSON message per line. The sender sends a `FileOffer` and gets an `OfferReply`. It then either
closes the stream, or sends an `InstallFilesRequest` and gets an `InstallFilesReply`.

No file is replaced until this host has validated the resulting configuration and the sender has confirmed. Each file is
replaced atomically. authkeys and secret files are always written with mode 0600, and their contents are never sent
back. A secret that this host does not need is dropped.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
import stat
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Literal, TypeVar

import msgspec

from hbcore.admin.change import shared_secrets
from hbcore.admin.change.reload_keys import reload_authkeys
from hbcore.admin.change.staging import (
    choose_file_mode,
    is_private_file,
    read_config_file,
    stage_files,
)
from hbcore.admin.check.preflight import format_problems, get_local_node_name, has_errors, run_preflight
from hbcore.admin.service import start_service
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import MalformedMessageError, decode
from hbcore.config.load import CONFIG_FILES, get_size_limit
from hbcore.host.storage import atomic_file
from hbcore.host.storage.config_versions import VERSIONED_FILES
from hbcore.messages import format_message
from hbcore.model.config import is_shared_secret

AUTHKEYS_FILE = "authkeys"
BACKUP_SUFFIX = ".before"
MAX_LINE_BYTES = 1 << 20  # enough for all files in base64

T = TypeVar("T")


class OfferedFile(msgspec.Struct, frozen=True):
    name: str
    data: bytes


class FileOffer(msgspec.Struct, frozen=True):
    files: list[OfferedFile]


class FileComparison(msgspec.Struct, frozen=True):
    """How a configuration file sent by another node compares with the receiving node's copy.

    Attributes:
        name: The file name.
        state: The result of the comparison.
        current: The receiver's current contents; None if the file is absent or secret.
        digest: The SHA-256 digest of the current contents.
    """

    name: str
    state: Literal["absent", "same", "differs"]
    current: bytes | None = None
    digest: str = ""


class OfferReply(msgspec.Struct, frozen=True):
    """The receiving node's verdict on the configuration files that another node offers to copy to it.

    Attributes:
        dir: The receiver's configuration directory.
        files: The comparison for each offered file.
        problems: The output of `hbctl check` for the resulting configuration.
        refused: True if that output contains an error.
        error: Why the offer could not be assessed, or "".
    """

    dir: str = ""
    files: list[FileComparison] = []
    problems: list[str] = []
    refused: bool = False
    error: str = ""


class InstallFilesRequest(msgspec.Struct, frozen=True):
    """The sending node's instruction whether to install the configuration files that it has offered.

    Attributes:
        confirmed: Replace the files.
        reload_keys: Then make a running hbcored reload authkeys.
        start: Then start hbcored through systemd.
    """

    confirmed: bool
    reload_keys: bool = False
    start: bool = False


class InstallFilesReply(msgspec.Struct, frozen=True):
    """The result of installing the files. `backups` lists the backup copies that were made."""

    replaced: list[str] = []
    backups: list[str] = []
    error: str = ""
    started: bool = False


def run() -> int:
    """Receive configuration files from another node over stdin and stdout, and install them if it confirms.

    Returns:
        The exit code: 1 if an error was reported to the sender, otherwise 0.
    """
    config_dir = Path(os.environ.get("HBCORE_CONFIG") or "/etc/ha.d").absolute()
    try:
        offered = _drop_unneeded_secrets(config_dir, _unpack_offer(_read_message(FileOffer)))
        before = {name: read_config_file(config_dir / name) for name in offered}
        offer_reply = _inspect_offer(config_dir, offered, before)
    except (ControlError, OSError) as error:
        _write_message(OfferReply(error=_format_error(error)))
        return 1
    _write_message(offer_reply)
    try:
        if (
            offer_reply.refused
            or not (line := sys.stdin.buffer.readline(MAX_LINE_BYTES))
            or not (request := _decode_message(line, InstallFilesRequest)).confirmed
        ):
            return 0
    except (ControlError, OSError) as error:
        _write_message(InstallFilesReply(error=_format_error(error)))
        return 1
    result = _install_files(config_dir, offered, before)
    if request.reload_keys and not result.error:
        result = msgspec.structs.replace(result, error=asyncio.run(reload_authkeys()))
    if request.start and not result.error:
        result = msgspec.structs.replace(result, started=start_service())
    _write_message(result)
    return 1 if result.error else 0


def _unpack_offer(offer: FileOffer) -> dict[str, bytes]:
    for file in offer.files:
        if file.name not in CONFIG_FILES and not is_shared_secret(file.name):
            raise ControlError("receive-name", name=file.name[:64])
        if len(file.data) > get_size_limit(file.name):
            raise ControlError("receive-large", name=file.name, max=get_size_limit(file.name))
    return {file.name: file.data for file in offer.files}


def _drop_unneeded_secrets(config_dir: Path, offered: dict[str, bytes]) -> dict[str, bytes]:
    """Drop the secrets that this host does not need. The sender may know it only by an address or an alias."""
    if not any(map(is_shared_secret, offered)):
        return offered
    files = {name: offered.get(name) or read_config_file(config_dir / name) for name in VERSIONED_FILES}
    needed = shared_secrets.list_needed(files, get_local_node_name())
    return {name: data for name, data in offered.items() if name in needed or not is_shared_secret(name)}


def _inspect_offer(config_dir: Path, offered: Mapping[str, bytes], before: Mapping[str, bytes | None]) -> OfferReply:
    comparisons = []
    for name, data in offered.items():
        current = before[name]
        state: Literal["absent", "same", "differs"] = (
            "absent" if current is None else "same" if current == data else "differs"
        )
        comparisons.append(
            FileComparison(name, state, None if is_private_file(name) else current, compute_file_digest(current or b""))
        )
    with stage_files(config_dir, offered) as staging_dir:
        problems = run_preflight(staging_dir, os.environ.get("HBCORE_NODE")).problems
    return OfferReply(str(config_dir), comparisons, format_problems(problems, f"{config_dir}/"), has_errors(problems))


def compute_file_digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def _install_files(
    config_dir: Path, offered: Mapping[str, bytes], before: Mapping[str, bytes | None]
) -> InstallFilesReply:
    """Back up and replace each file that differs. After an error, the reply lists the files already replaced."""
    replaced: list[str] = []
    backups: list[str] = []
    try:
        config_dir.mkdir(mode=0o755, exist_ok=True)
        for name in offered:
            if read_config_file(config_dir / name) != before[name]:
                raise ControlError("receive-changed", name=name)
        for name, data in offered.items():
            path, previous = config_dir / name, before[name]
            if previous == data:
                continue
            mode = choose_file_mode(config_dir, name)
            path.parent.mkdir(mode=0o700, exist_ok=True)  # the secrets directory
            if previous is not None:
                atomic_file.write_bytes(config_dir / (name + BACKUP_SUFFIX), previous, mode)
                backups.append(name + BACKUP_SUFFIX)
            atomic_file.write_bytes(path, data, mode)
            replaced.append(name)
        for name in filter(is_private_file, offered):
            _restrict_permissions(config_dir / name)
    except (ControlError, OSError) as error:
        return InstallFilesReply(replaced, backups, _format_error(error))
    return InstallFilesReply(replaced, backups)


def _restrict_permissions(path: Path) -> None:
    """Set the file's mode to 0600 if its group or other users have any access.

    This is needed for a file whose contents are unchanged, because such a file is not rewritten.
    """
    if stat.S_IMODE(path.stat().st_mode) & 0o077:
        path.chmod(0o600)


def _read_message(message_type: type[T]) -> T:
    return _decode_message(sys.stdin.buffer.readline(MAX_LINE_BYTES), message_type)


def _decode_message(line: bytes, message_type: type[T]) -> T:
    try:
        return decode(line, message_type)
    except MalformedMessageError as error:
        raise ControlError("receive-invalid", error=error) from None


def _write_message(message: OfferReply | InstallFilesReply) -> None:
    sys.stdout.buffer.write(msgspec.json.encode(message) + b"\n")
    sys.stdout.buffer.flush()


def _format_error(error: Exception) -> str:
    if isinstance(error, OSError):
        return format_message("receive-failed", path=error.filename or "-", error=error.strerror or error)
    return str(error)
