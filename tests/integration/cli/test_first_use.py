"""Test that a new administrator's typical mistakes get a helpful message and never a traceback."""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from hbcore.api.doctor import rules
from hbcore.api.node_facts import ConfigProblemFact, NodeFacts
from hbcore.messages import format_message
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.paths import ROOT

pytestmark = pytest.mark.system

NOBODY = 65534


def hbctl(*args: str, nobody: bool = False, **env: str) -> subprocess.CompletedProcess[str]:
    """Run hbctl. With `nobody`, root loses its ability to bypass file permissions.

    Switching users would not work, because another user may have no access to the source tree.
    """
    argv = [sys.executable, "-m", "hbcore.cli.hbctl", *args]
    if nobody and os.geteuid() == 0:
        argv = ["setpriv", "--bounding-set=-dac_override,-dac_read_search", *argv]
    environment = {**os.environ, "PYTHONDONTWRITEBYTECODE": "1", **env}
    return subprocess.run(
        argv,
        cwd=ROOT,
        env=environment,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
        stdin=subprocess.DEVNULL,
    )


def error_text(result: subprocess.CompletedProcess[str]) -> str:
    """Return the stderr of a failed command, after checking that there is no traceback and no other output."""
    assert "Traceback" not in result.stderr and result.stdout == "", result
    return result.stderr


# -- usage errors ------------------------------------------------------------------------------------------------------


def test_unknown_command_suggests_the_closest_or_lists_all() -> None:
    assert "did you mean status?" in error_text(hbctl("stauts"))
    no_match = error_text(hbctl("frob"))
    assert "did you mean" not in no_match and "'frob' is not recognized; choose from status, events" in no_match


@pytest.mark.parametrize(
    ("words", "usage"),
    [
        (["system", "install", "compat", "--print"], "usage: hbctl system install compat "),
        (["agent", "show"], "usage: hbctl agent show "),
        (["standby", "a", "b", "c"], "usage: hbctl standby "),
        (["config", "check", "/tmp", "/usr"], "usage: hbctl config check "),
    ],
)
def test_usage_error_shows_the_usage_of_the_subcommand(words: list[str], usage: str) -> None:
    result = hbctl(*words)
    problem, synopsis, _ = error_text(result).lower().splitlines()
    assert result.returncode == 2 and problem.startswith("hbctl: ") and synopsis.startswith(usage)


# -- missing or unreadable files ---------------------------------------------------------------------------------------

DEVICE = next(name for _, name in socket.if_nameindex() if name != "lo")
CONFIG_COMMANDS = (
    ["config", "check"],
    ["doctor", "--config"],
    ["system", "firewall", "--config"],
)


@pytest.mark.parametrize("words", CONFIG_COMMANDS, ids=" ".join)
def test_missing_directory_suggests_hbctl_init(words: list[str], tmp_path: Path) -> None:
    result = hbctl(*words, str(tmp_path / "none"))
    assert result.returncode == 2
    assert (
        error_text(result)
        == f"hbctl: {tmp_path}/none does not exist. Run `hbctl config init` to create a configuration.\n"
    )


@pytest.fixture
def locked(tmp_path: Path) -> Path:
    """A directory that the test's commands cannot access."""
    directory = tmp_path / "locked"
    directory.mkdir(mode=0o700)
    if os.geteuid() == 0:
        os.chown(directory, NOBODY, NOBODY)
    else:
        directory.chmod(0)
    return directory


@pytest.mark.needs("setpriv")
@pytest.mark.parametrize(
    "words", [*CONFIG_COMMANDS, ["config", "init", "--peer", "node2", "--interface", DEVICE]], ids=" ".join
)
def test_inaccessible_directory_reports_permission_denied(words: list[str], locked: Path) -> None:
    result = hbctl(*words, str(locked / "ha.d"), nobody=True)
    assert result.returncode in (1, 4)
    assert str(locked) in error_text(result) and "Permission denied" in result.stderr and result.stderr.count("\n") == 1
    result = hbctl(*words, str(locked / "ha.d"), "--json", nobody=True)
    assert "Permission denied" in json.loads(result.stdout)["error"]["text"] and result.stderr == ""


def test_check_defaults_to_the_configured_directory(tmp_path: Path) -> None:
    config_dir = write_config(tmp_path / "ha.d", BASE)
    by_name, by_default = (
        hbctl("config", "check", str(config_dir), HBCORE_CONFIG=str(config_dir)),
        hbctl("config", "check", HBCORE_CONFIG=str(config_dir)),
    )
    assert by_default.stdout == by_name.stdout != ""


def test_error_names_the_file_once_and_config_option_accepts_a_file(tmp_path: Path) -> None:
    config_dir = write_config(tmp_path / "ha.d", BASE)
    (config_dir / "authkeys").unlink()
    text = error_text(hbctl("system", "firewall", "--config", str(config_dir)))
    assert (
        text.startswith(f"hbctl: {config_dir}/authkeys: required file not found")
        and f"hbctl config check {config_dir}" in text
    )
    (config_dir / "authkeys").write_text(BASE["authkeys"])
    (config_dir / "authkeys").chmod(0o600)
    assert hbctl("system", "firewall", "--config", str(config_dir / "ha.cf")).returncode == 0, (
        "--config also accepts a file in the directory"
    )


def test_init_reports_existing_files_before_missing_options(tmp_path: Path) -> None:
    config_dir = write_config(tmp_path / "ha.d", BASE)
    result = hbctl("config", "init", str(config_dir))
    assert "already" in error_text(result) and "--peer" not in result.stderr


# -- agents without a daemon -------------------------------------------------------------------------------------------


def test_agents_are_listed_and_described_without_a_daemon(tmp_path: Path) -> None:
    config_dir = tmp_path / "ha.d"
    (config_dir / "resource.d").mkdir(parents=True)
    shutil.copy("/bin/true", config_dir / "resource.d/mine")

    def run_without_daemon(*args: str) -> subprocess.CompletedProcess[str]:
        return hbctl(*args, HBCORE_RUNTIME=str(tmp_path / "run"), HBCORE_CONFIG=str(config_dir))

    result = run_without_daemon("agent", "list", "--class", "script")
    assert result.returncode == 0 and "mine" in result.stdout.splitlines()
    assert result.stderr == f"hbctl: {format_message('agents-local')}\n"
    agent = json.loads(run_without_daemon("agent", "show", "mine", "--json").stdout)
    assert (agent["path"], agent["problem"]) == (str(config_dir / "resource.d/mine"), None)
    missing = run_without_daemon("agent", "show", "other")
    assert missing.returncode == 1 and "other is not installed on this node" in missing.stderr
    assert run_without_daemon("agent", "list", "--socket", str(tmp_path / "sock")).returncode == 3, (
        "an explicit socket has no fallback"
    )


# -- doctor's fixes ----------------------------------------------------------------------------------------------------


def fix_text(facts: NodeFacts, code: str) -> str:
    (match,) = [finding for finding in rules.diagnose_node(facts) if finding.code == code]
    return match.format_fix()


def node_facts(**changed: object) -> NodeFacts:
    fields = {
        "node": "node1",
        "uname": "node1",
        "config_dir": "/srv/ha.d",
        "resolved_addresses": ["10.0.0.1"],
        **changed,
    }
    return NodeFacts(**fields)  # type: ignore[arg-type]


def test_fixes_for_config_problems_give_the_command_to_run() -> None:
    def problem(code: str) -> NodeFacts:
        return node_facts(problems=[ConfigProblemFact("/srv/ha.d/ha.cf", "error", code, "")])

    assert "hbctl config init /srv/ha.d --peer NAME" in fix_text(problem("file-missing"), "file-missing")
    assert "as root" in fix_text(problem("file-unreadable"), "file-unreadable")
    assert fix_text(problem("script-not-executable"), "script-not-executable") == ""  # editing would not fix it


def test_suggested_etc_hosts_address_is_reachable_by_peers() -> None:
    local = node_facts(resolved_addresses=["127.0.1.1"], addresses=["127.0.0.1", "::1", "fe80::1", "fd00::1"])
    assert fix_text(local, "dr-loopback") == "add to /etc/hosts: fd00::1 node1"
    assert "ADDRESS" in fix_text(node_facts(resolved_addresses=[], addresses=["::1"]), "dr-unresolved")
