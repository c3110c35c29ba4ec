"""Test the host requirements: real-time scheduling for `profile: fast`, and nftables for `guard: required`.

The real commands run in a user namespace, where even root is denied both. A private network namespace makes nftables
available again.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from hbcore.admin.check.preflight import format_problems, probe_guard_error, run_preflight
from hbcore.host.process import realtime
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.paths import ROOT

pytestmark = pytest.mark.system

BASE_FILES = {
    **BASE,
    "ha.cf": BASE["ha.cf"].replace("eth0", "lo").replace("keepalive 100ms\ndeadtime 500ms\n", ""),
    "haresources": BASE["haresources"].replace("eth0", "lo"),
}
FAST_FILES = {**BASE_FILES, "hbcore.yaml": "schema: 1\nprofile: fast\n"}
GUARDED_FILES = {**BASE_FILES, "hbcore.yaml": "schema: 1\nguard: required\n"}
# Runs a module with the hostname node1 and without permission for real-time scheduling.
AS_NODE1 = """
import resource, runpy, socket, sys
socket.sethostname("node1")
resource.setrlimit(resource.RLIMIT_RTPRIO, (0, 0))
del sys.argv[0]
runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
"""


def run_as_node1(module: str, *arguments: str, net: bool = False) -> subprocess.CompletedProcess[str]:
    """Run a module as root of a user namespace on node1, with a private network namespace if `net` is set."""
    argv = ["unshare", "-Urn" if net else "-Ur", "--uts", sys.executable, "-c", AS_NODE1, module, *arguments]
    return subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=30, check=False)


def run_check(directory: Path, *arguments: str, net: bool = False) -> tuple[int, list[str]]:
    result = run_as_node1("hbcore.cli.hbctl", "config", "check", str(directory), *arguments, net=net)
    assert result.stderr == ""
    return result.returncode, [
        line for line in result.stdout.splitlines() if ": error: " in line or ": warning: " in line
    ]


def run_hbcored(base_dir: Path, files: dict[str, str]) -> tuple[int, str, list[str]]:
    state, runtime = base_dir / "state", base_dir / "run"
    ha_cf = files["ha.cf"].replace("/var/log", str(base_dir))
    config = write_config(base_dir / "ha.d", {**files, "ha.cf": ha_cf})
    result = run_as_node1(
        "hbcore.cli.hbcored", "--config", str(config), "--state", str(state), "--runtime", str(runtime)
    )
    return result.returncode, result.stderr, [path.name for path in (state, runtime) if path.exists()]


def test_profile_fast_is_refused_without_real_time(tmp_path: Path) -> None:
    code, stderr, created_dirs = run_hbcored(tmp_path, FAST_FILES)
    assert (code, created_dirs) == (1, [])
    (line,) = [line for line in stderr.splitlines() if "hbcore.yaml" in line]
    assert (
        "requires real-time scheduling" in line and "CAP_SYS_NICE" in line and line.endswith("use `profile: standard`")
    )
    prefix = "hbcore.yaml: error: profile fast requires real-time scheduling"
    assert [(code, lines[0][: len(prefix)]) for code, lines in [run_check(tmp_path / "ha.d")]] == [(1, prefix)]
    assert run_check(tmp_path / "ha.d", "--node", "node2") == (0, [])  # another node's host cannot be checked


def test_profile_fast_is_accepted_only_if_real_time_is_available(tmp_path: Path) -> None:
    preflight = run_preflight(write_config(tmp_path / "ha.d", FAST_FILES), "node1")
    assert [p.code for p in preflight.problems].count("fast-needs-realtime") == bool(realtime.probe_scheduling())
    assert (preflight.config is None) is bool(realtime.probe_scheduling())


@pytest.mark.parametrize("profile", ["standard", "vm", "wan"])
def test_other_profiles_do_not_need_real_time(tmp_path: Path, profile: str) -> None:
    directory = write_config(tmp_path / "ha.d", {**BASE_FILES, "hbcore.yaml": f"schema: 1\nprofile: {profile}\n"})
    assert run_check(directory) == (0, [])


def test_required_guard_is_refused_without_nftables(tmp_path: Path) -> None:
    code, stderr, created_dirs = run_hbcored(tmp_path, GUARDED_FILES)
    assert (code, created_dirs) == (1, [])
    (line,) = [line for line in stderr.splitlines() if "hbcore.yaml" in line]
    assert "required for 192.168.100.100, 192.168.100.101 (guard: required), but nftables failed with EPERM" in line
    assert line.endswith("or use `guard: auto`") and "hbcored did not start" in stderr
    code, lines = run_check(tmp_path / "ha.d")
    assert (
        code == 1
        and len(lines) == 1
        and lines[0].startswith("hbcore.yaml: error: the kernel guard is required for 192.168.100.100, 192.168.100.101")
    )
    assert run_check(tmp_path / "ha.d", "--node", "node2") == (0, [])


def test_required_guard_is_accepted_with_nftables(tmp_path: Path) -> None:
    """Root of a user namespace may use nftables in a network namespace that it owns."""
    code, lines = run_check(write_config(tmp_path / "ha.d", GUARDED_FILES), net=True)
    assert (code, [line for line in lines if line.startswith("hbcore.yaml")]) == (0, [])  # lo is down there


@pytest.mark.parametrize("guard", ["auto", "off"])
def test_nftables_is_not_needed_unless_the_guard_is_required(tmp_path: Path, guard: str) -> None:
    directory = write_config(tmp_path / "ha.d", {**BASE_FILES, "hbcore.yaml": f"schema: 1\nguard: {guard}\n"})
    code, lines = run_check(directory)
    assert code == 0
    assert len(lines) == (2 if guard == "off" else 0) and all("(protection gap H6)" in line for line in lines)


def test_preflight_reports_the_guard_probe_error_if_there_is_one(tmp_path: Path) -> None:
    error = probe_guard_error()
    preflight = run_preflight(write_config(tmp_path / "ha.d", GUARDED_FILES), "node1")
    lines = [line for line in format_problems(preflight.problems) if "kernel guard is required" in line]
    assert len(lines) == (preflight.config is None) == bool(error)
    assert all(error in line for line in lines)
