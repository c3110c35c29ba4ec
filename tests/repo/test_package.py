"""Checks of the distribution packages that need no build. `make installed` builds and tests the packages."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from itertools import pairwise
from pathlib import Path

import pytest

from hbcore.admin.install import components
from hbcore.cli import hbctl
from scripts.package import STATE_DIR, finalize_tree, to_package_version
from tests.support.command_lines import parse_command_line
from tests.support.paths import ROOT

SCRIPTS = ROOT / "scripts/package"
UNIT_PATH = "/usr/lib/systemd/system/hbcored.service"


def test_packaged_units_use_the_packaged_paths() -> None:
    texts = components.render_package_files(f"{components.PACKAGE_PREFIX}/bin")
    assert "ExecStart=/usr/sbin/hbcored\n" in texts[UNIT_PATH]
    assert not [path for path, text in texts.items() if re.search("@[A-Z]+@", text) or str(ROOT) in text]
    assert all(path.startswith(("/usr/", "/etc/logrotate.d/")) for path in texts), (
        "packages must not write to /etc/ha.d"
    )


def test_maintainer_scripts_parse_and_use_valid_hbctl_commands() -> None:
    for name in ("steps", "preinst", "postinst", "prerm", "postrm"):
        subprocess.run(["sh", "-n", str(SCRIPTS / name)], check=True)
    commands = re.findall(r"^[^#\n]*\bhbctl ([a-z][\w -]*)", (SCRIPTS / "steps").read_text(), re.MULTILINE)
    assert {parse_command_line(command.split()) for command in commands} == {
        "cluster stop",
        "system reload",
        "system remove-gates",
        "system install compat",
    }


@pytest.mark.needs("dpkg-deb")
def test_release_candidate_sorts_before_its_release() -> None:
    versions = [
        to_package_version(version) for version in ("1.0.0rc1", "1.0.0rc1+4000", "1.0.0rc2", "1.0.0", "1.0.0+1")
    ]
    for older, newer in pairwise(versions):
        subprocess.run(["dpkg", "--compare-versions", older, "lt", newer], check=True)


def test_lock_file_does_not_depend_on_the_python_version() -> None:
    """One library directory must serve every supported Python version."""
    pins = re.findall(r"^\S+==.*$", (ROOT / "requirements.lock").read_text(), re.MULTILINE)
    assert pins and not [pin for pin in pins if "python_version" in pin or "python_full_version" in pin]


def test_install_service_does_nothing_in_a_packaged_installation(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """A unit in /etc would override the packaged unit and never be upgraded."""
    monkeypatch.setattr(sys, "prefix", components.PACKAGE_PREFIX)
    assert hbctl.main(["system", "install", "service", "--prefix", str(tmp_path), "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["changed"] is False and not list(tmp_path.iterdir())


def test_package_does_not_inherit_the_modes_of_the_checkout(tmp_path: Path) -> None:
    (tmp_path / STATE_DIR).mkdir(parents=True)
    modes = {"var": 0o777, STATE_DIR: 0o777, "module.py": 0o666, "private.py": 0o600, "script": 0o777}
    for name, mode in modes.items():
        (tmp_path / name).touch()
        (tmp_path / name).chmod(mode)
    finalize_tree(tmp_path, 0)
    assert [(tmp_path / name).stat().st_mode & 0o777 for name in modes] == [0o755, 0o750, 0o644, 0o644, 0o755]
