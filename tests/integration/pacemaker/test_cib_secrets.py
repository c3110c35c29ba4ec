"""An agent's exit reason must not reveal a password, whether that is in the CIB or in a file of cibsecret(8)."""

from __future__ import annotations

import asyncio
from pathlib import Path
from xml.etree.ElementTree import ElementTree

import pytest

from hbcore.pacemaker import snapshot
from hbcore.pacemaker.status import Observation
from tests.support.pacemaker.file_cluster import SteppedCluster, parse_xml
from tests.support.pacemaker.samples import primitive

pytestmark = pytest.mark.needs("crm_mon", "crm_simulate")

PASSWORD = "Tr0ub4dor-x9"


@pytest.mark.parametrize("value", [PASSWORD, "lrm://"])
def test_password_in_an_exit_reason_is_masked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, value: str) -> None:
    monkeypatch.setattr(snapshot, "CIB_SECRETS_DIR", tmp_path / "secrets")
    (tmp_path / "secrets/web").mkdir(parents=True)
    (tmp_path / "secrets/web/password").write_text(PASSWORD + "\n")
    c = SteppedCluster(tmp_path, monkeypatch)
    pair = f'<nvpair id="password" name="password" value="{value}"/>'
    c.start(primitive("web", more=f'<instance_attributes id="login">{pair}</instance_attributes>'))
    cib = ElementTree(parse_xml(c.path.read_text()))
    (start,) = cib.iterfind("status//lrm_rsc_op[@operation='start']")
    start.attrib |= {"rc-code": "1", "exit-reason": f"login admin/{PASSWORD} refused"}
    cib.write(c.path)
    status = Observation.from_snapshot(asyncio.run(snapshot.capture())).status
    assert any("login admin/**** refused" in alarm.text for alarm in status.alarms)
