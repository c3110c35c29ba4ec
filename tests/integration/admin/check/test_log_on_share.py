"""A log file on a network share is refused, and neither the checks nor the agents access it."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.check.preflight import run_preflight
from hbcore.agents.script import build_environment
from hbcore.host import procfs
from hbcore.host.procfs import MountEntry, omit_logs_on_shares
from tests.support.config.invalid_configs import BASE, write_config


@pytest.fixture
def share(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A directory that the kernel lists as an NFS mount. `link` beside it leads into it."""
    directory = tmp_path / "share"
    directory.mkdir()
    (tmp_path / "link").symlink_to("share/absent")
    monkeypatch.setattr(procfs, "list_mounts", lambda root: [MountEntry(str(directory), "nfs4", "files:/", "0:50")])
    return directory


@pytest.mark.parametrize(
    ("name", "codes"), [("share/absent/log", ["log-on-share"]), ("link/log", ["log-on-share"]), ("shared.log", [])]
)
def test_log_on_a_share_is_refused_without_a_look_at_its_directory(share: Path, name: str, codes: list[str]) -> None:
    ha_cf = f"{BASE['ha.cf']}logfile {share.parent / name}\n"
    place = write_config(share.parent / "ha.d", {**BASE, "ha.cf": ha_cf})
    result = run_preflight(place, check_host=False)
    assert [problem.code for problem in result.problems if problem.code.startswith("log-")] == codes
    assert run_preflight(place, check_host=False, defers_refusals=True).config is not None


def test_agents_get_no_log_on_a_share(share: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(procfs, "list_mounts", lambda root: [MountEntry("/etc", "nfs4", "files:/", "0:50")])
    logs = omit_logs_on_shares({"logfile": "/etc/ha-log", "debugfile": "/usr/ha-debug"})
    environment = build_environment("node1", share, logs)
    assert "HA_LOGFILE" not in environment and environment["HA_DEBUGLOG"] == "/usr/ha-debug"
