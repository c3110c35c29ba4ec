"""Test `hbctl config` and `hbctl link` on a directory without a daemon, by the files that they leave."""

from __future__ import annotations

import json
import os
import pty
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.host.storage.config_versions import VersionStore
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.forking import run_module
from tests.support.paths import ROOT

PASSWORD_LINE = "# ipmi password=hunter22\n"


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    return write_config(tmp_path / "ha.d", {**BASE, "haresources": BASE["haresources"] + PASSWORD_LINE})


def hbctl(place: Path, *args: str, **env: str) -> Any:
    """Run hbctl with --json and return its output. The exit code must agree with it."""
    environment = {**os.environ, "VISUAL": "", **env}
    result = run_module("hbcore.cli.hbctl", [*args, "--config", str(place), "--json"], env=environment)
    output = json.loads(result.stdout)
    assert (result.returncode != 0) == ("error" in output), result
    return output


def test_setting_is_changed_once_and_undone_exactly(place: Path) -> None:
    before = VersionStore(place).read_files()
    assert hbctl(place, "config", "set", "profile", "vm")["changed"]
    assert not hbctl(place, "config", "set", "profile", "vm")["changed"]
    assert hbctl(place, "config", "set", "auto_failback=off")["changed"]
    shown = hbctl(place, "config", "show")
    assert shown["version"] == 3 and "hunter22" not in str(shown)
    assert "deadtime" not in shown["files"]["ha.cf"] and "auto_failback off\n" in shown["files"]["ha.cf"]
    assert "+auto_failback off" in hbctl(place, "config", "diff")["files"]["ha.cf"]
    assert hbctl(place, "config", "rollback", "1")["changed"]
    assert VersionStore(place).read_files() == before


@pytest.mark.parametrize(
    ("words", "code"),
    [
        ("config set deadtiem 2", "setting-unknown"),
        ("config set deadtime", "setting-value-count"),
        ("config set deadtime 1ms", "review-refused"),
        ("config set profile [", "review-refused"),
        ("link add ucast eth1 node1=10.0.0.1", "link-address-missing"),
        ("link add ucast eth1 10.0.0.1", "link-bad-pair"),
        ("link add bcast eth1 10.0.0.1", "link-unexpected-address"),
    ],
)
def test_invalid_request_changes_nothing(place: Path, words: str, code: str) -> None:
    before = VersionStore(place).read_files()
    assert hbctl(place, *words.split())["error"]["code"] == code
    assert VersionStore(place).read_files() == before


def test_edit_of_an_older_version_warns_that_it_undoes_a_command(place: Path) -> None:
    def list_findings(text: str) -> list[str]:
        (place / "hbcore.yaml").write_text(f"# edited\n{text}")
        return [item["code"] for item in hbctl(place, "config", "apply", "--dry-run")["findings"][""]]

    assert hbctl(place, "config", "set", "profile", "vm")["changed"]
    assert "apply-reverts" not in list_findings((place / "hbcore.yaml").read_text())
    assert "apply-reverts" in list_findings(BASE["hbcore.yaml"])


def test_exported_directory_is_applied_without_authkeys_or_deletions(place: Path, tmp_path: Path) -> None:
    copy = tmp_path / "copy"
    assert hbctl(place, "config", "save", str(copy))["changed"]
    assert sorted(path.name for path in copy.iterdir()) == ["ha.cf", "haresources", "hbcore.yaml"]
    assert (copy / "haresources").stat().st_mode & 0o077 == 0
    assert not hbctl(place, "config", "apply", str(copy))["changed"]
    (copy / "hbcore.yaml").unlink()
    (copy / "authkeys").write_text("auth 1\n1 sha256 other\n")
    (copy / "ha.cf").write_text(text := BASE["ha.cf"].replace("500ms", "2 # slow"))
    assert hbctl(place, "config", "save", str(copy))["error"]["code"] == "export-exists"
    result = hbctl(place, "config", "apply", str(copy))
    assert list(result["files"]) == ["ha.cf"] and "apply-authkeys" in [item["code"] for item in result["findings"][""]]
    assert [(place / name).read_text() for name in ("ha.cf", "authkeys", "hbcore.yaml")] == [
        text,
        BASE["authkeys"],
        BASE["hbcore.yaml"],
    ]
    (copy / "haresources").write_text(hbctl(place, "config", "show")["files"]["haresources"])
    assert hbctl(place, "config", "apply", str(copy))["error"]["code"] == "apply-masked"


@pytest.mark.parametrize(("line", "also", "code"), [("oops: 1", "", "review-refused"), ("#", "'{}'", "review-changed")])
def test_edit_that_is_not_applied_is_kept(place: Path, line: str, also: str, code: str) -> None:
    editor = f"echo '{line}' | tee -a {also.format(place / 'hbcore.yaml')} >/dev/null"
    assert hbctl(place, "config", "edit", EDITOR=editor)["error"]["code"] == code
    (kept,) = place.parent.glob("hbctl-edit-*/hbcore.yaml")
    assert kept.read_text() == f"{BASE['hbcore.yaml']}{line}\n"


def test_invalid_edit_is_opened_again_on_a_terminal(place: Path) -> None:
    editor = place.parent / "editor"
    editor.write_text('if grep -q profiel "$1"; then sed -i s/profiel/#/ "$1"; else echo "profiel: vm" >>"$1"; fi\n')
    environment = {**os.environ, "VISUAL": f"sh {editor}", "TMPDIR": str(place.parent)}
    argv = [sys.executable, "-m", "hbcore.cli.hbctl", "config", "edit", "--config", str(place)]
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, b"\ny\n")  # edit again, then confirm
        subprocess.run(argv, stdin=terminal, stderr=terminal, env=environment, cwd=ROOT, timeout=60, check=True)
    finally:
        os.close(keyboard)
        os.close(terminal)
    assert (place / "hbcore.yaml").read_text() == BASE["hbcore.yaml"] + "#: vm\n"
    assert not list(place.parent.glob("hbctl-edit-*"))


def test_manual_edits_are_committed_or_discarded_without_a_daemon(place: Path) -> None:
    store = VersionStore(place)
    store.initialize(store.read_committed(), 1.0)
    file = place / "haresources"
    committed = file.read_text() + "# first\n"
    file.write_text(committed)
    assert hbctl(place, "config", "apply", "--local")["version"] == 2
    assert not hbctl(place, "config", "discard")["changed"]
    file.write_text("second\n")
    assert hbctl(place, "config", "discard")["changed"]
    assert (file.read_text(), file.with_suffix(".discarded").read_text()) == (committed, "second\n")


def test_history_marks_the_intermediate_step_of_a_timing_change(place: Path) -> None:
    store = VersionStore(place)
    for deadtime, continues in ((3, False), (4, True)):
        before = store.read_files()
        after = {**before, "ha.cf": f"{BASE['ha.cf']}deadtime {deadtime}\n".encode()}
        head = store.read_committed()
        version = replace(head.derive(after, 1.0), by="root", command="set", ha_cf={"continues": continues})
        store.commit([version.attach_to(head)], before)
    assert [version["intermediate"] for version in hbctl(place, "config", "history")] == [False, True, False]
    rows = run_module("hbcore.cli.hbctl", ["config", "history", "--config", str(place)]).stdout.splitlines()[1:]
    assert ["intermediate" in row for row in rows] == [False, True, False]


def test_check_gives_a_verdict_or_the_errors_first(place: Path) -> None:
    valid = run_module("hbcore.cli.hbctl", ["config", "check", str(place), "--node", "node2"])
    assert valid.returncode == 0 and valid.stdout.splitlines()[-1].startswith(f"{place}: ")
    (place / "ha.cf").write_text(BASE["ha.cf"] + "deadtime 500ms\n")
    (place / "hbcore.yaml").write_text("schema: 1\nguard: never\n")
    invalid = run_module("hbcore.cli.hbctl", ["config", "check", str(place), "--node", "node2"])
    assert invalid.returncode == 1
    assert [line.split(": ")[1] for line in invalid.stdout.splitlines()] == ["error", "warning"]
