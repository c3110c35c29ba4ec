"""Test that the real hbcored rejects invalid configuration and state before it opens a network socket.

hbcored runs under a seccomp filter (seccomp_exec.py) that kills it with SIGSYS at its first network socket. Exit status
1 thus means that it refused to start, and SIGSYS that it accepted its files.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from msgspec import Struct

from hbcore.host.storage import atomic_file
from hbcore.paths import LOCK_FILE
from tests.support.config.invalid_configs import BASE, INVALID_CONFIGS, InvalidConfig, write_config
from tests.support.paths import ROOT

WORKERS = 2
TUTORIAL = ROOT / "tests/data/tutorial"
# These configurations name /var/log/ha-log, where hbcored logs its refusal. Only root could write to the host's file.
HIDE_HOST_LOGS = ["unshare", "--mount", "sh", "-ec", 'mount -t tmpfs logs /var/log; exec "$@"', "sh"]


class RunResult(Struct, frozen=True):
    code: int
    said: str
    left: list[str]  # files in the state and runtime directories, except the lock file


LOOPBACK_CONFIG = {name: text.replace("eth0", "lo") for name, text in BASE.items()}  # every host has lo


def run_hbcored(directory: Path, config: Path) -> RunResult:
    """Run hbcored under the seccomp filter, and return its exit status, its output and the files it left."""
    state, runtime = directory / "state", directory / "run"
    argv = ["-m", "tests.support.processes.seccomp_exec", "hbcore.cli.hbcored"]
    argv += ["--config", str(config), "--state", str(state), "--runtime", str(runtime), "--node", "node1"]
    prefix = HIDE_HOST_LOGS if os.geteuid() == 0 else []
    result = subprocess.run(
        [*prefix, sys.executable, *argv],
        cwd=ROOT,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        timeout=30,
        check=False,
    )
    leftovers = [path.name for folder in (state, runtime) if folder.exists() for path in folder.iterdir()]
    leftovers = [name for name in leftovers if name != LOCK_FILE]
    return RunResult(result.returncode, result.stdout, leftovers)


@pytest.fixture(scope="module")
def refusals(tmp_path_factory: pytest.TempPathFactory) -> Mapping[str, RunResult]:
    """Run hbcored on every invalid configuration, and return the results by name."""
    directory = tmp_path_factory.mktemp("refusals")

    def run_invalid(number: int, invalid_config: InvalidConfig) -> RunResult:
        folder = directory / str(number)
        return run_hbcored(folder, write_config(folder / "ha.d", invalid_config.files))

    with ThreadPoolExecutor(WORKERS) as pool:
        return dict(
            zip(
                (m.name for m in INVALID_CONFIGS),
                pool.map(run_invalid, range(len(INVALID_CONFIGS)), INVALID_CONFIGS),
                strict=True,
            )
        )


def test_valid_config_is_killed_by_seccomp_at_the_first_socket(tmp_path: Path) -> None:
    """This proves that the filter, on which the other tests rely, is in effect."""
    result = run_hbcored(tmp_path, write_config(tmp_path / "ha.d", LOOPBACK_CONFIG))
    assert result.code == -signal.SIGSYS, result
    assert "incarnation.json" in result.left


@pytest.mark.slow
@pytest.mark.parametrize("mistake", {item.file: item for item in INVALID_CONFIGS}.values(), ids=lambda item: item.file)
def test_invalid_config_is_rejected_with_its_location(tmp_path: Path, mistake: InvalidConfig) -> None:
    """One mistake in each file. tests/unit/config/test_invalid_configs.py checks all of them."""
    result = run_hbcored(tmp_path, write_config(tmp_path / "ha.d", mistake.files))
    assert result.code == 1, result
    location = f"/ha.d/{mistake.file}" + (f":{mistake.line}: " if mistake.line else ": ")
    errors = [line.partition(location)[2] for line in result.said.splitlines() if location in line]
    assert any(mistake.expected_text in line for line in errors), result.said
    assert "hbcored did not start" in result.said and "Traceback" not in result.said
    assert result.left == []


def test_annotated_tutorial_ha_cf_is_rejected(tmp_path: Path) -> None:
    pasted = next(TUTORIAL.glob("0-annotated/**/ha.cf"), None)
    assert pasted is not None, "the tutorial's annotated ha.cf is missing"
    config = write_config(tmp_path / "ha.d", BASE)
    (config / "ha.cf").write_bytes(pasted.read_bytes())
    result = run_hbcored(tmp_path, config)
    assert result.code == 1 and result.left == []
    assert "/ha.d/ha.cf:" in result.said


def test_config_without_the_local_node_is_rejected(tmp_path: Path) -> None:
    config = write_config(
        tmp_path / "ha.d", {**BASE, "ha.cf": BASE["ha.cf"].replace("node1", "alpha").replace("node2", "beta")}
    )
    result = run_hbcored(tmp_path, config)
    assert result.code == 1 and result.left == [] and "node1" in result.said


def test_world_readable_authkeys_is_rejected(tmp_path: Path) -> None:
    config = write_config(tmp_path / "ha.d", BASE)
    (config / "authkeys").chmod(0o644)
    result = run_hbcored(tmp_path, config)
    assert result.code == 1 and result.left == [] and "600" in result.said


def test_missing_config_directory_is_rejected(tmp_path: Path) -> None:
    result = run_hbcored(tmp_path, tmp_path / "nothing")
    assert result.code == 1 and result.left == [] and "ha.cf" in result.said


@pytest.mark.parametrize("name", ["state.json", "incarnation.json"])
def test_damaged_state_is_set_aside_and_logged_before_any_socket_opens(tmp_path: Path, name: str) -> None:
    config = write_config(tmp_path / "ha.d", LOOPBACK_CONFIG)
    (tmp_path / "state").mkdir()
    (tmp_path / "state" / name).write_text("{")
    result = run_hbcored(tmp_path, config)
    assert result.code == -signal.SIGSYS, result
    (backup,) = (tmp_path / "state").glob(f"{name}.damaged-*")
    assert result.said.count(str(backup)) == 1 and backup.read_text() == "{"
    assert "incarnation.json" in result.left


def test_unwritable_state_directory_does_not_prevent_startup(tmp_path: Path) -> None:
    """Not even root can create files in /proc, so it simulates a full or read-only disk."""
    config = write_config(tmp_path / "ha.d", LOOPBACK_CONFIG)
    (tmp_path / "state").symlink_to("/proc/hbcore")
    result = run_hbcored(tmp_path, config)
    assert result.code == -signal.SIGSYS, result


def test_first_start_needs_a_writable_history(tmp_path: Path) -> None:
    config = write_config(tmp_path / "ha.d", LOOPBACK_CONFIG)
    history = config / ".versions"
    history.symlink_to("/proc/sys")
    assert run_hbcored(tmp_path, config).code == 1
    history.unlink()
    history.symlink_to(tmp_path / "history")
    (tmp_path / "history").mkdir(mode=0o700)
    assert run_hbcored(tmp_path, config).code == -signal.SIGSYS
    assert (tmp_path / "history/1").exists()


@pytest.mark.parametrize("name", ["state.json", "incarnation.json"])
def test_state_of_a_newer_version_is_rejected_and_left_unchanged(tmp_path: Path, name: str) -> None:
    config = write_config(tmp_path / "ha.d", LOOPBACK_CONFIG)
    path = tmp_path / "state" / name
    path.parent.mkdir()
    atomic_file.write(path, 99, {"from": "the future"})
    before = path.read_bytes()
    result = run_hbcored(tmp_path, config)
    assert result.code == 1 and result.left == [name], result
    assert (
        f"{path} was written by a newer version of hbcored (format 99" in result.said and "Traceback" not in result.said
    )
    assert path.read_bytes() == before


def test_unreadable_state_is_rejected(tmp_path: Path) -> None:
    config = write_config(tmp_path / "ha.d", LOOPBACK_CONFIG)
    (tmp_path / "state" / "state.json").mkdir(parents=True)
    result = run_hbcored(tmp_path, config)
    assert result.code == 1 and result.left == ["state.json"], result
    assert "state.json cannot be read: Is a directory" in result.said and "Traceback" not in result.said
