"""Test the files of `hbctl system install service`: the units with systemd-analyze, the man pages with groff."""

from __future__ import annotations

import json
import re
import subprocess
from pathlib import Path

import click
import pytest

from hbcore.cli import command_group, hbcored, manpages, tree
from hbcore.config.parsers import ha_cf_directives
from hbcore.history.event_log import EventLog
from hbcore.host.process import async_writer
from hbcore.model.effects import LogEvent
from tests.support.api.hbctl import hbctl
from tests.support.paths import ROOT

UNIT = "etc/systemd/system/hbcored.service"
PACEMAKER = "etc/systemd/system/hbtui-pacemaker.service"
PAGES = ("man8/hbctl.8", "man8/hbcored.8", "man5/hbcore-ha.cf.5")


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    prefix = tmp_path_factory.mktemp("root")
    result = hbctl("system", "install", "service", "--prefix", str(prefix))
    assert result.returncode == 0 and "hbctl cluster start" in result.stdout, result.stderr
    return prefix


def parse_unit(unit: str) -> dict[str, str]:
    return dict(re.findall(r"^(\w+)=(.*)$", unit, re.M))


@pytest.mark.system
def test_unit_has_the_settings_that_keep_services_running(installed: Path) -> None:
    text = (installed / UNIT).read_text()
    actual = parse_unit(text)
    expected = {
        "Type": "notify",
        "NotifyAccess": "main",
        "KillMode": "process",
        "Restart": "always",
        "LimitMEMLOCK": "infinity",
        "OOMScoreAdjust": "-900",
        "OOMPolicy": "continue",
        "ManagedOOMPreference": "omit",
        "TasksMax": "infinity",
        "WatchdogSec": "30",
        "StartLimitIntervalSec": "0",  # with a start limit, a one-minute problem would stop hbcored for good
    }
    assert {name: actual.get(name) for name in expected} == expected
    assert "network-online.target" in text and "@" not in text.replace("man:", "")
    argv = actual["ExecStart"].split()
    result = subprocess.run([*argv, "--version"], cwd=ROOT, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 0 and result.stdout.startswith("hbcored "), result.stderr


@pytest.mark.needs("systemd-analyze")
@pytest.mark.parametrize("unit", [UNIT, PACEMAKER])
def test_units_pass_systemd_analyze_verify(installed: Path, unit: str) -> None:
    result = hbctl("system", "install", "service", "--pacemaker", "--prefix", str(installed))
    assert result.returncode == 0 and "enable --now hbtui-pacemaker" in result.stdout, result
    argv = ["systemd-analyze", "verify", "--man=no", str(installed / unit)]
    result = subprocess.run(argv, capture_output=True, text=True, timeout=30, check=False)
    assert [line for line in result.stderr.splitlines() if Path(unit).stem in line] == [], result.stderr
    assert result.returncode == 0


def test_print_option_shows_the_files_without_installing_them(installed: Path) -> None:
    result = hbctl("system", "install", "service", "--print", "--prefix", "/nowhere", "--json")
    files = json.loads(result.stdout)
    assert files["/" + UNIT] == (installed / UNIT).read_text()
    assert "/var/log/ha-log" in files["/etc/logrotate.d/hbcored"]
    assert hbctl("system", "install", "service", "--print").stdout.startswith(f"# /{UNIT}\n")
    assert not Path("/nowhere").exists()


def test_foreign_unit_file_is_not_overwritten(tmp_path: Path) -> None:
    existing = tmp_path / UNIT
    existing.parent.mkdir(parents=True)
    existing.write_text("[Unit]\nDescription=mine\n")
    result = hbctl("system", "install", "service", "--prefix", str(tmp_path))
    assert result.returncode == 1 and str(existing) in result.stderr
    assert not (tmp_path / "usr").exists()


@pytest.mark.system
def test_remove_deletes_all_installed_files(tmp_path: Path) -> None:
    assert hbctl("system", "install", "service", "--prefix", str(tmp_path)).returncode == 0
    assert hbctl("system", "install", "service", "--prefix", str(tmp_path), "--remove").returncode == 0
    assert [path for path in tmp_path.rglob("*") if path.is_file()] == []


def test_log_file_is_recreated_after_rotation(tmp_path: Path) -> None:
    """The installed logrotate configuration renames the file without signaling the daemon."""
    log, old = tmp_path / "ha-log", tmp_path / "ha-log.1"
    event_log = EventLog("node1", str(log), lambda event: None)
    event_log.write(LogEvent("leaving"))
    assert async_writer.flush_all(60)
    log.rename(old)
    event_log.write(LogEvent("leaving"))
    event_log.write(LogEvent("leaving"))
    assert async_writer.flush_all(60)
    assert [len(path.read_text().splitlines()) for path in (old, log)] == [1, 2]
    assert log.stat().st_mode & 0o777 == 0o640


# -- man pages ---------------------------------------------------------------------------------------------------------


def unescape_roff(page: str) -> str:
    return page.replace("\\-", "-").replace("\\e", "\\").replace("\\&", "")


def test_every_command_and_option_is_in_the_man_pages() -> None:
    pages = {name: unescape_roff(text) for name, text in manpages.render_pages().items()}
    for path in tree.COMMANDS.keys() - tree.HIDDEN:
        part = pages["hbctl.8"].partition(f"\n.SS {path}\n")[2].partition("\n.SS ")[0]
        options = [p for p in command_group.load_command(path).params if isinstance(p, click.Option) and not p.hidden]
        assert part and all(name in part for option in options for name in option.opts), path
    for action in hbcored.build_parser()._actions:
        assert all(option in pages["hbcored.8"] for option in action.option_strings)
    for word in ha_cf_directives.KNOWN:
        assert f"\n.B {word}\n" in pages["hbcore-ha.cf.5"], word


def test_man_pages_are_ascii_and_have_no_missing_text_or_placeholders() -> None:
    for name, page in manpages.render_pages().items():
        assert not re.search(r"\{\w+\}|^man\\?-", page, re.M), name
        assert page.isascii(), name


@pytest.mark.needs("groff")
@pytest.mark.parametrize("page", PAGES)
def test_man_page_renders_without_groff_warnings(installed: Path, page: str) -> None:
    path = installed / "usr/local/share/man" / page
    argv = ["groff", "-man", "-Tutf8", "-ww", "-z", str(path)]
    result = subprocess.run(argv, capture_output=True, text=True, timeout=30, check=False)
    assert (result.returncode, result.stderr) == (0, "")


def test_man_page_separates_multiple_option_values_with_spaces() -> None:
    assert any("--set OLD NEW" in unescape_roff(page) for page in manpages.render_pages().values())
