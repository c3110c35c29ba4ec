"""What goes into the packages, as far as it can be looked at without building one (`make installed` does that)."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

from hbcore.cli import parser
from hbcore.cli.install import files, service
from tests.support.paths import ROOT

SCRIPTS = ROOT / "scripts/package"


def test_the_units_of_a_package_name_its_own_programs() -> None:
    texts = service.render_package_files(f"{files.PACKAGE_PREFIX}/bin")
    assert "ExecStart=/usr/sbin/hbcored\n" in texts[files.PACKAGED_UNIT_PATH]
    assert not [path for path, text in texts.items() if re.search("@[A-Z]+@", text) or str(ROOT) in text]
    assert all(path.startswith(("/usr/", "/etc/logrotate.d/")) for path in texts), "/etc/ha.d is the administrator's"


def test_its_scripts_are_sound_and_give_orders_that_hbctl_knows() -> None:
    for name in ("steps", "postinst", "prerm", "postrm"):
        subprocess.run(["sh", "-n", str(SCRIPTS / name)], check=True)
    orders = re.findall(r"^[^#\n]*\bhbctl ([a-z][\w -]*)", (SCRIPTS / "steps").read_text(), re.MULTILINE)
    assert {parser.parse_args(order.split()).command for order in orders} == {"restart", "stop", "install-compat"}


def test_one_folder_can_have_the_libraries_for_every_python() -> None:
    pins = re.findall(r"^\S+==.*$", (ROOT / "requirements.lock").read_text(), re.MULTILINE)
    assert pins and not [pin for pin in pins if "python_version" in pin or "python_full_version" in pin]


def test_a_package_has_nothing_to_install(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    """Else the unit in /etc would hide the package's own, and stay as it is for ever."""
    monkeypatch.setattr(sys, "prefix", files.PACKAGE_PREFIX)
    assert service.run_install_service(parser.parse_args(["install-service"])) == 0
    said = capsys.readouterr().out
    assert "brought the service" in said and "systemctl enable --now hbcored" in said
