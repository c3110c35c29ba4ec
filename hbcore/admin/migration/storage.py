"""Keep a node's migration on disk, and install or remove Pacemaker's files.

The exported files are staged in the state directory, for root only, together with a copy of the files that they will
replace. Every change is on disk when its function returns, and can be repeated.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import pwd
import re
import shutil
import stat
from collections.abc import Iterator, Mapping
from pathlib import Path

import msgspec

from hbcore.admin.export.convert import AUTHKEY, CIB_XML, COROSYNC_CONF, SCRIPT_AGENT_FILE
from hbcore.admin.export.resources import SCRIPT_AGENT
from hbcore.agents import ocf
from hbcore.api.client.pacemaker_launcher import PACEMAKER_USER
from hbcore.api.errors import ControlError
from hbcore.api.requests.migration import MigrationPlan, MigrationRecord
from hbcore.host.storage import atomic_file
from hbcore.host.storage.migration_files import RECORD_FILE, RETIRED_FILE
from hbcore.model import stored_format
from hbcore.paths import get_state_dir
from hbcore.trusted_paths import open_path

COROSYNC_DIR, PACEMAKER_DIR = Path("/etc/corosync"), Path("/var/lib/pacemaker")
CIB_PATH = PACEMAKER_DIR / "cib" / CIB_XML
AGENT_STATE_DIR = Path("/run/resource-agents")  # HA_RSCTMP under Pacemaker
_DESTINATIONS = {
    COROSYNC_CONF: (COROSYNC_DIR / COROSYNC_CONF, 0o644),
    AUTHKEY: (COROSYNC_DIR / AUTHKEY, 0o400),
    SCRIPT_AGENT_FILE: (ocf.DEFAULT_ROOT.joinpath("resource.d", *SCRIPT_AGENT[1:]), 0o755),
}
_WORK_DIR, _STAGED, _PREVIOUS = "migration", "staged", "previous"
RECORD_FORMAT = 1
RECORD_MIGRATIONS: stored_format.Migrations = {}


class _Numbered(msgspec.Struct):
    format: int = 1  # 1.0.0 omits it


@contextlib.contextmanager
def lock() -> Iterator[None]:
    """Wait for the step in progress, which may be that of a client that has died, and keep others waiting."""
    fd = os.open(get_state_dir() / "migration.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX)
        yield
    finally:
        os.close(fd)


# -- The record --------------------------------------------------------------------------------------------------------


def read_record(name: str = RECORD_FILE) -> MigrationRecord | None:
    """Return the record in a state file, or None if there is no such file. Raises ControlError if it is damaged."""
    path = get_state_dir() / name
    try:
        data = path.read_bytes()
        found = msgspec.json.decode(data, type=_Numbered).format
        return stored_format.decode(data, MigrationRecord, found, RECORD_FORMAT, RECORD_MIGRATIONS)
    except FileNotFoundError:
        return None
    except (stored_format.FormatError, *atomic_file.DECODE_ERRORS) as error:
        raise ControlError("migration-record-damaged", path=path, error=error) from None


def write_record(record: MigrationRecord, name: str = RECORD_FILE) -> None:
    data = msgspec.json.encode({"format": RECORD_FORMAT, **msgspec.to_builtins(record)})
    atomic_file.write_bytes(get_state_dir() / name, data, 0o644)


def set_retired(record: MigrationRecord | None) -> None:
    """Keep hbcored from starting, or allow it again. The marker names the cluster's nodes when nothing else does."""
    if record is None:
        atomic_file.remove(get_state_dir() / RETIRED_FILE)
    else:
        write_record(record, RETIRED_FILE)


def forget() -> None:
    """Delete the staged files, which contain secrets, and then the record."""
    _delete_work_dir()
    atomic_file.remove(get_state_dir() / RECORD_FILE)


def _delete_work_dir() -> None:
    with contextlib.suppress(FileNotFoundError):
        shutil.rmtree(get_state_dir() / _WORK_DIR)


# -- Pacemaker's files -------------------------------------------------------------------------------------------------


def stage(files: Mapping[str, bytes]) -> None:
    """Store the exported files, whose names must have been validated, and a copy of those that they will replace."""
    _delete_work_dir()
    for name, data in files.items():
        _write(_get_work_path(_STAGED, name), data, 0o600)
        if name != CIB_XML and (existing := _locate(name)[0]).exists():
            _write(_get_work_path(_PREVIOUS, name), existing.read_bytes(), stat.S_IMODE(existing.stat().st_mode))


def read_staged_cib() -> str:
    return _get_work_path(_STAGED, CIB_XML).read_text("utf-8")


def install(cib: str) -> None:
    """Install the staged files, with `cib` as the only CIB. Pacemaker must be stopped."""
    delete_cib()  # an old one with a higher epoch would win the election
    for name in _list_staged():
        path, mode = _locate(name)
        _write(path, _get_work_path(_STAGED, name).read_bytes(), mode)
    atomic_file.write_bytes(CIB_PATH, cib.encode())
    with open(CIB_PATH, "rb", opener=open_path) as file:
        os.fchown(file.fileno(), pwd.getpwnam(PACEMAKER_USER).pw_uid, CIB_PATH.parent.stat().st_gid)
        os.fsync(file.fileno())


def uninstall() -> None:
    """Delete the CIB, and put back what `install` has replaced. Pacemaker must be stopped."""
    delete_cib()
    for name in _list_staged():
        path = _locate(name)[0]
        previous = _get_work_path(_PREVIOUS, name)
        if previous.exists():
            _write(path, previous.read_bytes(), stat.S_IMODE(previous.stat().st_mode))
        else:
            atomic_file.remove(path)


def delete_cib() -> None:
    """Delete the CIB together with its archived versions, to which Pacemaker would fall back."""
    for path in list(CIB_PATH.parent.iterdir()):
        if not path.is_dir():
            atomic_file.remove(path)


def _list_staged() -> list[str]:
    root = _get_work_path(_STAGED, "")
    return sorted({str(path.relative_to(root)) for path in root.rglob("[!.]*") if path.is_file()} - {CIB_XML})


def _get_work_path(kind: str, name: str) -> Path:
    return get_state_dir() / _WORK_DIR / kind / name


def _locate(name: str) -> tuple[Path, int]:
    """Return where an exported file belongs, and its mode. All others are secrets; see cibsecret(8)."""
    return _DESTINATIONS.get(name, (PACEMAKER_DIR / "lrm" / name, 0o600))


def _write(path: Path, data: bytes, mode: int) -> None:
    """Write a file. New directories are private, except that of an agent, whose metadata other users read."""
    for directory in reversed(path.parents):
        if not directory.exists():
            directory.mkdir(0o700)
            directory.chmod(0o755 if directory.is_relative_to(ocf.DEFAULT_ROOT) else 0o700)
            atomic_file.sync_directory(directory.parent)
    atomic_file.write_bytes(path, data, mode)


# -- The state files of OCF agents -------------------------------------------------------------------------------------


def copy_agent_state(source: Path, target: Path, plan: MigrationPlan, *, to_pacemaker: bool) -> None:
    """Replace the files in one HA_RSCTMP directory with those of the other, renamed for the other cluster manager.

    Agents such as Dummy and exportfs know only from these files that their resource is running.
    """
    resources = [resource for resource in plan.resources if "/" not in resource.instance]
    names = dict((r.instance, r.id) if to_pacemaker else (r.id, r.instance) for r in resources)
    choices = "|".join(map(re.escape, sorted(names, key=len, reverse=True))) or "(?!)"
    # The instance name follows the agent's name, which may be the same: Dummy-Dummy.state.
    pattern = re.compile(rf"(?<![A-Za-z0-9])(?:{choices})(?![A-Za-z0-9])")
    target.mkdir(0o755, parents=True, exist_ok=True)
    for path in list(target.iterdir()):
        shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink()
    for path in source.iterdir() if source.is_dir() else ():
        name = path.name
        for match in list(pattern.finditer(name))[-1:]:
            name = name[: match.start()] + names[match[0]] + name[match.end() :]
        if path.is_dir() and not path.is_symlink():
            shutil.copytree(path, target / name, symlinks=True)
        elif path.is_file():
            shutil.copy2(path, target / name, follow_symlinks=False)
