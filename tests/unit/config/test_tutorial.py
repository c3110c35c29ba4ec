"""Test that the tutorial's unmodified files load as intended, and that its pasted ha.cf gets clear messages."""

from __future__ import annotations

import hashlib
import shutil
from pathlib import Path

import pytest

from hbcore.admin.check.outcomes import list_outcomes
from hbcore.admin.check.preflight import format_problems, problems_to_json, run_preflight
from hbcore.config.load import load_config
from hbcore.model.config import MS, SECOND, Address, AppliedDefault, Media, Timing
from hbcore.model.keys import AuthMethod
from tests.support.paths import ROOT

TUTORIAL = ROOT / "tests/data/tutorial"
CHECKSUMS = {
    "0-annotated/ha.cf": "797b66b4d7c37fb15269fd83523a0dd29eadc0dcc0167c0cbd4ecb7581d67d9c",
    "1-httpd/ha.d/authkeys": "04e653563dff1f15eb2172dc7cc4a42d7b664bfe9797f068b1f2d8c8c69ac147",
    "1-httpd/ha.d/ha.cf": "d91761e77bad4fcbc88ad1cbd04a764c5f4a5a6afdcbd6d59b31bf15d181ce69",
    "1-httpd/ha.d/haresources": "c96c2ecd52aff47b894b38c2ee040ac1eccfa1647dd77575790c00389b5f7624",
    "2-nfs/ha.d/authkeys": "04e653563dff1f15eb2172dc7cc4a42d7b664bfe9797f068b1f2d8c8c69ac147",
    "2-nfs/ha.d/ha.cf": "d91761e77bad4fcbc88ad1cbd04a764c5f4a5a6afdcbd6d59b31bf15d181ce69",
    "2-nfs/ha.d/haresources": "7eb526c1278422e438a2b34cfee3ec9f52285f84d8042c8bcfb25f88b90a7ab3",
    "3-mysql/ha.d/authkeys": "04e653563dff1f15eb2172dc7cc4a42d7b664bfe9797f068b1f2d8c8c69ac147",
    "3-mysql/ha.d/ha.cf": "d91761e77bad4fcbc88ad1cbd04a764c5f4a5a6afdcbd6d59b31bf15d181ce69",
    "3-mysql/ha.d/haresources": "3963a2aab02d18bf1291e40935cb8a137c666f5526a5935c590815bcb3c0962b",
    "4-crm/ha.d/authkeys": "f6452dc322e1aab070855f69aa980c44903c04a102c1870c95d352cab9db42d9",
    "4-crm/ha.d/ha.cf": "e444bdee37d0f98e6426ac0d0cc837ec99cd1f57c412becc02be36ad4dab6d66",
    "5-ldirectord/first.cf": "ffb569f63b7bd6680c3b53a7b0d5fb259038aaddd7adf8a47b77f1c292f1637b",
    "5-ldirectord/second.cf": "c06ddb4275d1a0bf529cf928c422b9fdd73ff7e7a19a2f86a2af908a6fcc952f",
}


def copy_tutorial(name: str, destination: Path, *scripts: str) -> Path:
    """Copy a tutorial directory, add stubs for `scripts` and give authkeys mode 0600."""
    shutil.copytree(TUTORIAL / name, destination)
    if (destination / "authkeys").exists():
        (destination / "authkeys").chmod(0o600)
    (destination / "resource.d").mkdir()
    for script in scripts:
        (destination / "resource.d" / script).write_text("#!/bin/sh\necho $1\n")
        (destination / "resource.d" / script).chmod(0o755)
    return destination


@pytest.mark.parametrize("name", CHECKSUMS)
def test_tutorial_files_match_their_checksums(name: str) -> None:
    assert hashlib.sha256((TUTORIAL / name).read_bytes()).hexdigest() == CHECKSUMS[name]


def test_every_tutorial_file_has_a_checksum() -> None:
    assert sorted(str(p.relative_to(TUTORIAL)) for p in TUTORIAL.rglob("*") if p.is_file()) == sorted(CHECKSUMS)


def test_httpd_example_loads_with_the_expected_values(tmp_path: Path) -> None:
    directory = copy_tutorial("1-httpd/ha.d", tmp_path / "ha.d", "httpd")
    result = run_preflight(directory, "node2.xiaofei.com", check_host=False)
    config, keys = result.config, result.keys
    assert config is not None
    assert keys is not None
    assert config.nodes == ("node1.xiaofei.com", "node2.xiaofei.com")
    assert config.pings == ("192.168.100.254",)
    assert config.logfile == "/var/log/ha-log"
    assert config.auto_failback is True
    assert config.timing == Timing(100 * MS, 250 * MS, 500 * MS, 12 * SECOND, 500 * MS)
    (link,) = config.links
    assert (link.name, link.media, link.device, link.target) == ("eth0", Media.MCAST, "eth0", "225.100.0.1")
    assert (link.port, link.ttl, link.loop, link.location.line) == (694, 1, False, 2)
    (group,) = config.groups
    assert (group.name, group.prefer) == ("192.168.100.100", ("node1.xiaofei.com", "node2.xiaofei.com"))
    assert (group.exclusive, group.exclusive_reason) == (False, "weight-known-light")
    address, httpd = group.resources
    assert address.address == Address("192.168.100.100", 24, "eth0", "192.168.100.255")
    assert (httpd.name, httpd.agent, httpd.kind, httpd.args) == ("httpd", "script", "httpd", ())
    assert result.scripts == {"httpd": directory / "resource.d" / "httpd"}
    assert (keys.signing_key_id, keys.signing_key.method, keys.signing_key.secret) == (
        2,
        AuthMethod.SHA1,
        b"0576e27920f46d92",
    )


def test_httpd_example_reports_defaults_that_differ_from_heartbeats(tmp_path: Path) -> None:
    result = run_preflight(copy_tutorial("1-httpd/ha.d", tmp_path / "ha.d", "httpd"), check_host=False)
    assert result.config is not None
    assert result.config.applied_defaults == (
        AppliedDefault("keepalive", "100 ms", "1 s"),
        AppliedDefault("warntime", "250 ms", "15 s"),
        AppliedDefault("deadtime", "500 ms", "30 s"),
        AppliedDefault("initdead", "12 s", "30 s"),
        AppliedDefault("deadping", "500 ms", "30 s"),
        AppliedDefault("auto_failback", "on", "legacy"),
    )
    messages = format_problems(result.problems)
    assert any(
        line.startswith("ha.cf: note: using defaults") and "deadtime 500 ms (30 s)" in line and "(legacy)" in line
        for line in messages
    )
    assert any(line.startswith("authkeys:2: warning: key 2 (sha1) has only 64 bits") for line in messages)
    assert any(line.startswith("haresources:1: note: group 192.168.100.100 is non-exclusive") for line in messages)


@pytest.mark.parametrize(
    "name, script, expected",
    [("2-nfs", "httpd", (False, "192.168.100.1")), ("3-mysql", "mysql", (True, "mysql"))],
)
def test_nfs_mount_is_non_exclusive_but_a_database_on_it_is_exclusive(
    name: str, script: str, expected: tuple[bool, str], tmp_path: Path
) -> None:
    directory = copy_tutorial(f"{name}/ha.d", tmp_path / "ha.d", script, "Filesystem")
    config = run_preflight(directory, check_host=False).config
    assert config is not None
    (group,) = config.groups
    assert (group.exclusive, group.exclusive_source) == expected
    assert group.resources[1].args[0].startswith("192.168.100.9:/data/")
    assert len(group.resources[1].args) == 3


def test_crm_example_is_rejected_with_a_pointer_to_pacemaker(tmp_path: Path) -> None:
    result = run_preflight(copy_tutorial("4-crm/ha.d", tmp_path / "ha.d"), check_host=False)
    assert result.config is None
    assert any(
        line.startswith("ha.cf:13: error: crm on") and "Pacemaker" in line for line in format_problems(result.problems)
    )
    assert result.keys is not None
    assert result.keys.signing_key.secret == b"9fe252b0cf5ba0d3"  # the rest of the line is a comment


MARKDOWN_ESCAPED_LINES = (23, 25, 27, 31, 33, 35, 37, 39, 47, 49, 55, 59, 61, 63, 65, 67)
# Maps a line of the pasted ha.cf to (severity prefix, expected part of the message).
EXPECTED_MESSAGES = {
    17: ("note: ", "baud has no effect"),
    51: ("note: ", "apiauth has no effect"),
    53: ("note: ", "pingd is built in"),
    69: ("note: ", "compression has no effect"),
    71: ("warning: ", "2(K) is read as 2"),
    **dict.fromkeys(MARKDOWN_ESCAPED_LINES, ("", "Markdown escape before # in column 1")),
}


def test_pasted_ha_cf_gets_one_message_per_problem(tmp_path: Path) -> None:
    directory = copy_tutorial("1-httpd/ha.d", tmp_path / "ha.d", "httpd")
    text = (TUTORIAL / "0-annotated" / "ha.cf").read_bytes()
    (directory / "ha.cf").write_bytes(text)
    (directory / "haresources").write_text("node1.magedu.com 192.168.100.100/24/eth0/192.168.100.255 httpd\n")
    messages = [line for line in format_problems(load_config(directory).problems) if line.startswith("ha.cf:")]
    assert messages.pop().startswith("ha.cf:71: note: ")  # the directive also has no effect
    expected = [f"ha.cf:{line}: {EXPECTED_MESSAGES[line][0]}" for line in sorted(EXPECTED_MESSAGES)]
    assert len(messages) == len(expected)
    for line, start, number in zip(messages, expected, sorted(EXPECTED_MESSAGES), strict=True):
        assert line.startswith(start)
        assert EXPECTED_MESSAGES[number][1] in line


def test_json_output_lists_the_same_problems(tmp_path: Path) -> None:
    problems = run_preflight(copy_tutorial("4-crm/ha.d", tmp_path / "ha.d"), check_host=False).problems
    listed = problems_to_json(problems)
    assert len(listed) == len(problems)
    crm = next(entry for entry in listed if entry["code"] == "unsupported-crm")
    assert (crm["file"], crm["line"], crm["severity"]) == ("ha.cf", 13, "error")
    assert "Pacemaker" in str(crm["text"])
    assert format_problems(problems, "/etc/ha.d/")[0].startswith("/etc/ha.d/")


@pytest.mark.parametrize(
    ("name", "script", "outcome"),
    [("1-httpd", "httpd", "timed"), ("2-nfs", "httpd", "timed"), ("3-mysql", "mysql", "confirm-pair")],
)
def test_only_the_database_waits_for_proof(name: str, script: str, outcome: str, tmp_path: Path) -> None:
    directory = copy_tutorial(f"{name}/ha.d", tmp_path / "ha.d", script, "Filesystem")
    config = run_preflight(directory, check_host=False).config
    assert config is not None
    assert [problem.code for problem in list_outcomes(config, check_host=False)] == [f"power-loss-{outcome}"]
