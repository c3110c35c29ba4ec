"""Test the periodic check of systemd units."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.daemon.monitors import units
from hbcore.model.config import Resource


@pytest.mark.parametrize(("failures", "codes"), [(1, []), (2, ["alarm-units-unchecked"])])
def test_alarm_needs_two_failures_of_systemctl(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, failures: int, codes: list[str]
) -> None:
    script = tmp_path / "systemctl"
    script.write_text(f"#!/bin/sh\necho >>$0.log\n[ $(wc -l <$0.log) -gt {failures} ] && echo LoadState=not-found\n")
    script.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setattr("hbcore.host.services.has_systemd", lambda: True)
    monkeypatch.setattr(units, "RETRY_DELAY_S", 0)
    names = {Resource("db", "systemd", "db.service", ()): "db.service"}
    assert [warning.code for warning in units.check_units([], names, {}).warnings] == codes
