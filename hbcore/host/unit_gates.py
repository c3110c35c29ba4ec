"""Make systemd refuse to start a unit on the wrong node, or without its disk (docs/design/resources.md#gates).

A unit's gate is a drop-in with assertions (systemd.unit(5), "Conditions and Asserts"). It is in /etc, so it holds from
boot and without hbcored. A permit is an empty file in /run, so it outlives hbcored but not a reboot, and granting one
needs no reload of systemd. Functions that change files raise OSError on failure.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable, Mapping, Set
from pathlib import Path

from msgspec import Struct

from hbcore.host.procfs import list_directory, read_text
from hbcore.host.services import SystemdUnit, disable_unit, has_systemd, query_units, reload_systemd
from hbcore.host.storage import atomic_file
from hbcore.paths import DEFAULT_RUNTIME_DIR

UNIT_DIR = Path("/etc/systemd/system")
GATE_NAME = "zz-hbcored-gate.conf"  # after override.conf, because an empty assertion erases all earlier ones
MOUNTS_NAME = "zz-assert-mounts.conf"  # see `release_unit_gates`
PERMIT_DIR = Path(DEFAULT_RUNTIME_DIR, "permits")
RELOAD_MARKER = Path(DEFAULT_RUNTIME_DIR, "gates-changed")  # exists until systemd has loaded a change

_GATE_HEADER = "# Written by hbcored: only the cluster may start this unit. To start it by hand, use maintenance."
_SKIP_HEADER = "# Written by hbcored: systemd must not check or mount a disk that another node may be using."
_MOUNTS_HEADER = "# Keeps this unit from starting without its data. Delete this file if the data has moved."
_MOUNT_ASSERTION = "AssertPathIsMountPoint="
_MOUNT_CONDITION = "ConditionPathIsMountPoint="
_EMPTY_ASSERTION = re.compile(r"^\s*Assert\w+\s*=\s*$", re.MULTILINE)


class UnitGate(Struct, frozen=True):
    """What systemd requires before it starts a unit."""

    needs_permit: bool
    mount_points: frozenset[str] = frozenset()
    skips_unit: bool = False  # instead of failing it, which for an entry of fstab could end a boot in emergency mode


def render_gate(unit: str, gate: UnitGate) -> str:
    """Return the text of a gate's drop-in."""
    assertions = [f"AssertPathExists={PERMIT_DIR / unit}"] if gate.needs_permit else []
    setting = _MOUNT_CONDITION if gate.skips_unit else _MOUNT_ASSERTION
    assertions += [setting + directory.replace("%", "%%") for directory in sorted(gate.mount_points)]
    return _render_drop_in(_SKIP_HEADER if gate.skips_unit else _GATE_HEADER, assertions)


def _render_drop_in(header: str, assertions: Iterable[str]) -> str:
    return "\n".join([header, "[Unit]", *assertions, ""])


# -- Gates -------------------------------------------------------------------------------------------------------------


def read_unit_gates() -> dict[str, str]:
    """Return the text of each installed gate, by unit."""
    return {path.parent.stem: read_text(path) for path in sorted(UNIT_DIR.glob(f"*.d/{GATE_NAME}"))}


def install_unit_gates(gates: Mapping[str, UnitGate]) -> None:
    """Make these the only gates on this host, and reload systemd if that is a change.

    A unit that loses its gate is disabled. This can block for seconds.
    """
    wanted = {unit: render_gate(unit, gate) for unit, gate in gates.items()}
    installed = read_unit_gates()
    errors = []
    for unit in sorted({*wanted, *installed}):
        if wanted.get(unit) == installed.get(unit):
            continue
        try:
            _replace_gate(unit, wanted.get(unit))
        except OSError as error:  # the other units still get theirs
            errors.append(error)
        else:
            RELOAD_MARKER.touch()
    if RELOAD_MARKER.exists():
        reload_systemd()
        RELOAD_MARKER.unlink(missing_ok=True)
    if errors:
        raise errors[0]


def release_unit_gates(*, frees_mount_units: bool) -> dict[str, Path]:
    """Remove all gates and permits, because hbcored no longer manages this host. The caller reloads systemd.

    The assertions of mount points move to a drop-in of their own. The units are disabled, but another unit could still
    pull one in without its disk. It could pull in a mount unit too, which is therefore skipped from now on.

    Args:
        frees_mount_units: Another cluster manager will start the mount units that are resources.

    Returns:
        That drop-in, for each unit that has received one.
    """
    kept = {}
    gates = read_unit_gates()
    undefined = _find_undefined_mounts(gates)
    for unit, text in gates.items():
        assertions = [line for line in text.splitlines() if line.startswith((_MOUNT_ASSERTION, _MOUNT_CONDITION))]
        if unit.endswith(".mount") and str(PERMIT_DIR) in text and not frees_mount_units:
            assertions = [f"{_MOUNT_CONDITION}%f"]  # its own directory: systemd.unit(5), "Specifiers"
        if assertions and unit not in undefined:
            kept[unit] = _build_path(unit, MOUNTS_NAME)
            _write_drop_in(kept[unit], _render_drop_in(_MOUNTS_HEADER, assertions))
        _replace_gate(unit, None)
    set_permits(frozenset())
    return kept


def is_disk_unit(unit: str) -> bool:
    """True if the unit checks or mounts a file system, as opposed to running a service."""
    return unit.endswith((".mount", ".automount")) or unit.startswith("systemd-fsck@")


def skips_unit(drop_in: Path) -> bool:
    """True if systemd skips a unit because of this drop-in, instead of failing its start."""
    return _MOUNT_CONDITION in read_text(drop_in)


def _find_undefined_mounts(units: Iterable[str]) -> set[str]:
    """Return the mount and automount units that do not exist. A drop-in would only disable a future entry of fstab."""
    mounts = {unit for unit in units if unit.endswith((".mount", ".automount"))}
    if not mounts or not has_systemd():
        return set()
    reload_systemd()  # fstab may have a new entry
    return mounts - query_units(mounts).keys()


def is_gate_loaded(unit: SystemdUnit) -> bool:
    """True if systemd has loaded the unit's gate, and no later drop-in erases its assertions."""
    for path in map(Path, reversed(unit.drop_ins)):
        if path.name == GATE_NAME:
            return True
        if _EMPTY_ASSERTION.search(read_text(path)):
            return False
    return False


def _replace_gate(unit: str, text: str | None) -> None:
    path = _build_path(unit, GATE_NAME)
    if text is not None:
        _write_drop_in(path, text)
        _build_path(unit, MOUNTS_NAME).unlink(missing_ok=True)
        return
    disable_unit(unit)  # or else every node would start it at the next boot
    atomic_file.remove(path)
    with contextlib.suppress(OSError):  # it has other drop-ins
        path.parent.rmdir()


def _write_drop_in(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    atomic_file.sync_directory(UNIT_DIR)
    atomic_file.write_bytes(path, text.encode(), 0o644)


def _build_path(unit: str, name: str) -> Path:
    return UNIT_DIR / f"{unit}.d" / name


# -- Permits -----------------------------------------------------------------------------------------------------------


def set_permits(units: Set[str]) -> None:
    """Make these the only units that have a permit. This never waits for a disk, because /run is a tmpfs."""
    granted = {path.name for path in list_directory(PERMIT_DIR)}
    for unit in granted - units:
        (PERMIT_DIR / unit).unlink(missing_ok=True)
    for unit in units - granted:
        PERMIT_DIR.mkdir(mode=0o755, parents=True, exist_ok=True)
        (PERMIT_DIR / unit).touch()
