"""What the removal of the gates says about each kind of unit. The drop-ins are real, but systemd is not asked."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest

from hbcore.admin import unit_release
from hbcore.host import unit_gates
from hbcore.host.unit_gates import UnitGate

FSCK = "systemd-fsck@dev-sdb1.service"
GATES = {
    "db.service": UnitGate(needs_permit=True, mount_points=frozenset({"/srv"})),
    "srv.mount": UnitGate(needs_permit=True),
    FSCK: UnitGate(needs_permit=False, mount_points=frozenset({"/srv"}), skips_unit=True),
}


def test_mount_and_fsck_units_are_not_described_as_services(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(unit_gates, "UNIT_DIR", tmp_path)
    monkeypatch.setattr(unit_gates, "PERMIT_DIR", tmp_path / "permits")
    monkeypatch.setattr(unit_gates, "disable_unit", lambda unit: None)
    for module in (unit_gates, unit_release):
        monkeypatch.setattr(module, "has_systemd", lambda: False)
    active = SimpleNamespace(is_active=True, is_enabled=False)
    monkeypatch.setattr(unit_release, "query_units", lambda names: dict.fromkeys(names, active))
    for unit, gate in GATES.items():
        (tmp_path / f"{unit}.d").mkdir()
        (tmp_path / f"{unit}.d" / unit_gates.GATE_NAME).write_text(unit_gates.render_gate(unit, gate))

    states = unit_release.describe_release(tmp_path)[len(GATES) :]
    assert [step.code for step in states] == ["gates-left-running", "gates-left-mounted"]
    codes = [message.code for message in unit_release.remove_unit_gates()]
    assert codes == ["gates-mounts-kept", "gates-unit-skipped", "gates-unit-skipped"]
