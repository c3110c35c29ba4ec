"""Test `hbctl system install compat` by the files that it installs and removes under a temporary prefix."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.api.hbctl import NODE2, ServerThread

LEGACY_PATHS = {
    *(f"usr/{folder}/heartbeat/hb_{name}" for folder in ("share", "lib", "lib64") for name in ("standby", "takeover")),
    *(f"usr/{folder}/heartbeat/ha_propagate" for folder in ("share", "lib", "lib64")),
    "usr/bin/cl_status",
    "usr/bin/hb_gui",
    "usr/lib/heartbeat/send_arp",
    "usr/lib64/heartbeat/send_arp",
    "etc/systemd/system/heartbeat.service",
}
ENTRY_POINT = "usr/local/lib/hbtui/compat"


@pytest.fixture
def served() -> Iterator[ServerThread]:
    directory = Path(tempfile.mkdtemp(prefix="inst-"))
    server = ServerThread(directory)
    yield server
    server.close()
    shutil.rmtree(directory)


def list_files(root: Path) -> set[str]:
    return {str(path.relative_to(root)) for path in root.rglob("*") if path.is_symlink() or not path.is_dir()}


def test_legacy_commands_are_installed_at_heartbeats_paths_and_work(served: ServerThread, tmp_path: Path) -> None:
    result = served.hbctl("system", "install", "compat", "--prefix", str(tmp_path), "--json")
    assert result.returncode == 0 and {*json.loads(result.stdout)["installed"]} == {
        str(tmp_path / p) for p in LEGACY_PATHS | {ENTRY_POINT}
    }
    assert list_files(tmp_path) == LEGACY_PATHS | {ENTRY_POINT}
    moved = tmp_path.with_name("moved")  # a package is built in one place and unpacked in another
    tmp_path.rename(moved)

    def run(name: str, *args: str) -> subprocess.CompletedProcess[str]:
        argv = [str(next(moved / path for path in LEGACY_PATHS if path.endswith(name))), *args]
        return subprocess.run(argv, env=served.env, capture_output=True, text=True, timeout=60, check=False)

    assert run("cl_status", "nodestatus", NODE2).stdout == "active\n"
    assert run("hb_standby", "local").returncode == 0 and served.cluster.actions[-1].scope == "local"
    assert run("hb_takeover", "nonsense").stderr.startswith("hb_takeover: nonsense is not one of")
    assert "usage: ha_propagate" in run("ha_propagate", "--help").stdout
    assert "usage: send_arp" in run("send_arp", "--help").stdout
    moved.rename(tmp_path)


def test_install_is_idempotent_and_remove_keeps_other_files(served: ServerThread, tmp_path: Path) -> None:
    for changed in (True, False):
        result = served.hbctl("system", "install", "compat", "--prefix", str(tmp_path), "--json")
        assert (result.returncode, json.loads(result.stdout)["changed"]) == (0, changed)
    user_file = tmp_path / "usr/share/heartbeat/my-own"
    user_file.write_text("x")
    assert served.hbctl("system", "install", "compat", "--prefix", str(tmp_path), "--remove").returncode == 0
    assert list_files(tmp_path) == {"usr/share/heartbeat/my-own"}
    assert not (tmp_path / "usr/local/lib/hbtui").exists()
    result = served.hbctl("system", "install", "compat", "--prefix", str(tmp_path), "--remove", "--json")
    assert (result.returncode, json.loads(result.stdout)["changed"]) == (0, False)


@pytest.mark.parametrize("kind", ["file", "link", "folder"])
def test_existing_heartbeat_file_is_neither_replaced_nor_removed(
    served: ServerThread, tmp_path: Path, kind: str
) -> None:
    existing = tmp_path / "usr/bin/cl_status"
    existing.parent.mkdir(parents=True)
    if kind == "file":
        existing.write_text("#!/bin/sh\n# Debian's\n")
    elif kind == "link":
        existing.symlink_to("/usr/libexec/heartbeat/cl_status")
    else:
        existing.mkdir()
    result = served.hbctl("system", "install", "compat", "--prefix", str(tmp_path))
    assert result.returncode == 1 and str(existing) in result.stderr
    assert not (tmp_path / "usr/share").exists() and not (tmp_path / ENTRY_POINT).exists()
    served.hbctl("system", "install", "compat", "--prefix", str(tmp_path), "--remove")
    assert os.path.lexists(existing)


def test_unwritable_prefix_is_reported(served: ServerThread, tmp_path: Path) -> None:
    (tmp_path / "usr").write_text("a file")
    result = served.hbctl("system", "install", "compat", "--prefix", str(tmp_path))
    assert result.returncode == 1 and "Cannot write" in result.stderr and "Traceback" not in result.stderr
