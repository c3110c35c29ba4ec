"""Make systemd refuse to start a unit on the wrong node, or without its disk (docs/decisions/0059).

A unit's gate is a drop-in with assertions (systemd.unit(5), "Conditions and Asserts"). It is in /etc, so it holds from
boot and without hbcored. A permit is an empty file in /run, so it outlives hbcored but not a reboot, and granting one
needs no reload of systemd. Functions that change files raise OSError on failure.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterable, Mapping, Sequence, Set
from pathlib import Path

from msgspec import Struct

from hbcore.config.mounts import find_mount_point, parse_fstab
from hbcore.host.procfs import list_directory, read_text
from hbcore.host.services import SystemdUnit, reload_systemd
from hbcore.host.storage import atomic_file
from hbcore.model.config import GroupDef, Resource
from hbcore.paths import DEFAULT_RUNTIME_DIR

UNIT_DIR = Path("/etc/systemd/system")
GATE_NAME = "zz-hbcored-gate.conf"  # after override.conf, because an empty assertion erases all earlier ones
MOUNTS_NAME = "zz-assert-mounts.conf"  # see `release_gates`
PERMIT_DIR = Path(DEFAULT_RUNTIME_DIR, "permits")
RELOAD_MARKER = Path(DEFAULT_RUNTIME_DIR, "gates-changed")  # exists until systemd has loaded a change

_GATE_HEADER = "# Written by hbcored: only the cluster may start this unit. To start it by hand, use maintenance."
_FSTAB_HEADER = "# Written by hbcored: systemd must not check or mount a disk that another node may be using."
_MOUNTS_HEADER = "# Keeps this unit from starting without its data. Delete this file if the data has moved."
_MOUNT_ASSERTION = "AssertPathIsMountPoint="
_MOUNT_CONDITION = "ConditionPathIsMountPoint="
_EMPTY_ASSERTION = re.compile(r"^\s*Assert\w+\s*=\s*$", re.MULTILINE)


class UnitGate(Struct, frozen=True):
    """What systemd requires before it starts a unit."""

    needs_permit: bool
    mount_points: frozenset[str] = frozenset()
    skips_unit: bool = False  # instead of failing it, which for an entry of fstab could end a boot in emergency mode


_NO_GATE = UnitGate(needs_permit=False)


# -- Planning ----------------------------------------------------------------------------------------------------------


def plan_gates(groups: Sequence[GroupDef], units: Mapping[Resource, str]) -> dict[str, UnitGate]:
    """Return the gate of each unit that has one.

    A service in several groups, or in two definitions of one group, gets only what all of them require.

    Args:
        groups: The definitions under which resources may run on this node.
        units: The result of `hbcore.agents.lookup.map_units` for them.
    """
    by_service: dict[tuple[str, ...], UnitGate] = {}
    for group in groups:
        mount_points = _list_primary_mounts(group, groups)
        for resource in (*group.resources, *group.disabled):
            gate = _NO_GATE
            if group.exclusive and not resource.policy.per_node:
                gate = UnitGate(resource.agent == "systemd", frozenset(mount_points))
            other = by_service.get(resource.service_id, gate)
            needs_permit = gate.needs_permit and other.needs_permit
            by_service[resource.service_id] = UnitGate(needs_permit, gate.mount_points & other.mount_points)
            if directory := find_mount_point(resource):
                mount_points.add(directory)
    # The arguments of an init script may select one instance, whereas its unit stands for all of them.
    gates = {unit: by_service[resource.service_id] for resource, unit in units.items() if not resource.args}
    return {unit: gate for unit, gate in gates.items() if gate != _NO_GATE}


def plan_fstab_gates(groups: Iterable[GroupDef], fstab: str) -> dict[str, UnitGate]:
    """Return the gates that keep systemd from checking and mounting the file systems of exclusive groups.

    RequiresMountsFor= pulls in an entry of fstab despite `noauto`, and before the unit's own assertions are tested.
    """
    directories = set()
    managed_units = set()
    for group in groups:
        for resource in (*group.resources, *group.disabled):
            if resource.agent == "systemd":
                managed_units.add(resource.kind)
            if group.exclusive and not resource.policy.per_node:
                directories.add(find_mount_point(resource))
    gates = {}
    for entry in parse_fstab(fstab):
        if entry.directory in directories:
            gate = UnitGate(needs_permit=False, mount_points=frozenset({entry.directory}), skips_unit=True)
            gates[f"{_escape_path(entry.directory)}.mount"] = gate
            if entry.path and entry.is_checked:
                gates[f"systemd-fsck@{_escape_path(entry.path)}.service"] = gate
    return {unit: gate for unit, gate in gates.items() if unit not in managed_units}


def _list_primary_mounts(group: GroupDef, groups: Sequence[GroupDef]) -> set[str]:
    """Return the mount points of the group's ordered primaries, direct or not, that all their definitions have."""
    if not group.ordered_primary:
        return set()
    others = [other for other in groups if other.name != group.name]  # an edit may reverse the order
    by_definition = [
        {*map(find_mount_point, (*primary.resources, *primary.disabled)), *_list_primary_mounts(primary, others)}
        for primary in {other for other in others if other.name == group.ordered_primary}
    ]
    return set.intersection(*by_definition) - {""} if by_definition else set()


def _escape_path(path: str) -> str:
    """Return an absolute path as it appears in a unit name (systemd.unit(5), "String Escaping")."""
    escaped = re.sub(rb"^\.|[^\w:./]", lambda match: b"\\x%02x" % ord(match[0]), os.fsencode(path.strip("/")))
    return escaped.decode().replace("/", "-")


def render_gate(unit: str, gate: UnitGate) -> str:
    """Return the text of a gate's drop-in."""
    assertions = [f"AssertPathExists={PERMIT_DIR / unit}"] if gate.needs_permit else []
    setting = _MOUNT_CONDITION if gate.skips_unit else _MOUNT_ASSERTION
    assertions += [setting + directory.replace("%", "%%") for directory in sorted(gate.mount_points)]
    return _render_drop_in(_FSTAB_HEADER if gate.skips_unit else _GATE_HEADER, assertions)


def _render_drop_in(header: str, assertions: Iterable[str]) -> str:
    return "\n".join([header, "[Unit]", *assertions, ""])


# -- Gates -------------------------------------------------------------------------------------------------------------


def read_gates() -> dict[str, str]:
    """Return the text of each installed gate, by unit."""
    return {path.parent.stem: read_text(path) for path in sorted(UNIT_DIR.glob(f"*.d/{GATE_NAME}"))}


def install_gates(gates: Mapping[str, UnitGate]) -> None:
    """Make these the only gates on this host, and reload systemd if that is a change. This can block for seconds."""
    wanted = {unit: render_gate(unit, gate) for unit, gate in gates.items()}
    installed = read_gates()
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


def release_gates() -> dict[str, Path]:
    """Remove all gates and permits, because hbcored no longer manages this host. The caller reloads systemd.

    The assertions of mount points move to a drop-in of their own. Disabling a unit would not keep it from starting
    without its disk: Debian's postgresql.service, for example, starts its disabled instances at boot.

    Returns:
        That drop-in, for each unit that has received one.
    """
    kept = {}
    for unit, text in read_gates().items():
        if assertions := [line for line in text.splitlines() if line.startswith((_MOUNT_ASSERTION, _MOUNT_CONDITION))]:
            kept[unit] = _build_path(unit, MOUNTS_NAME)
            _write_drop_in(kept[unit], _render_drop_in(_MOUNTS_HEADER, assertions))
        _replace_gate(unit, None)
    set_permits(frozenset())
    return kept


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
