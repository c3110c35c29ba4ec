"""Checks of the distribution packages that need no build. `make installed` builds and tests the packages."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

from hbcore.cli import parser
from hbcore.cli.install import files, service
from tests.support.paths import ROOT

SCRIPTS = ROOT / "scripts/package"


def test_packaged_units_use_the_packaged_paths() -> None:
    texts = service.render_package_files(f"{files.PACKAGE_PREFIX}/bin")
    assert "ExecStart=/usr/sbin/hbcored\n" in texts[files.PACKAGED_UNIT_PATH]
    assert not [path for path, text in texts.items() if re.search("@[A-Z]+@", text) or str(ROOT) in text]
    assert all(path.startswith(("/usr/", "/etc/logrotate.d/")) for path in texts), (
        "packages must not write to /etc/ha.d"
    )


def test_maintainer_scripts_parse_and_use_valid_hbctl_commands() -> None:
    for name in ("steps", "postinst", "prerm", "postrm"):
        subprocess.run(["sh", "-n", str(SCRIPTS / name)], check=True)
    commands = re.findall(r"^[^#\n]*\bhbctl ([a-z][\w -]*)", (SCRIPTS / "steps").read_text(), re.MULTILINE)
    assert {parser.parse_args(command.split()).command for command in commands} == {"restart", "stop", "install-compat"}


def test_lock_file_does_not_depend_on_the_python_version() -> None:
    """One library directory must serve every supported Python version."""
    pins = re.findall(r"^\S+==.*$", (ROOT / "requirements.lock").read_text(), re.MULTILINE)
    assert pins and not [pin for pin in pins if "python_version" in pin or "python_full_version" in pin]


def test_install_service_does_nothing_in_a_packaged_installation(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A unit in /etc would override the packaged unit and never be upgraded."""
    monkeypatch.setattr(sys, "prefix", files.PACKAGE_PREFIX)
    assert service.run_install_service(parser.parse_args(["install-service"])) == 0
    output = capsys.readouterr().out
    assert "already provides the service" in output and "systemctl enable --now hbcored" in output
