"""`hbctl config export pacemaker`: the files that it writes, and what it prints."""

from __future__ import annotations

import hashlib
import json
import stat
from pathlib import Path

import pytest

from hbcore.cli import hbctl
from tests.support.config.export import PASSWORD, write_cluster
from tests.support.paths import ROOT

GROUP = "node1 10.0.0.100/24 httpd"
SECRETS = """fencing:
  node1: {agent: fence_ipmilan, ip: 10.9.0.1, password_file: secrets/key}
  node2: {agent: fence_ipmilan, ip: 10.9.0.2, password_file: secrets/key}
groups: {10.0.0.100: {resources: {httpd: {secrets: {TOKEN: secrets/key}}}}}"""


def run(config_dir: Path, output: Path, *options: str) -> int:
    return hbctl.main(["config", "export", "pacemaker", "--config", str(config_dir), "--output", str(output), *options])


def test_secrets_are_only_in_private_files_in_the_format_of_cibsecret(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    agent = "ocf:heartbeat:Dummy::options=user=web,password=hunter22"
    output = tmp_path / "out"
    assert run(write_cluster(tmp_path, f"{GROUP} {agent}", SECRETS), output) == 0
    public = capsys.readouterr().out + (output / "cib.xml").read_text() + (output / "corosync.conf").read_text()
    assert PASSWORD not in public and "hunter22" not in public
    assert public.count('value="lrm://"') == 4
    for name, value in (
        ("fence-node2/password", PASSWORD),
        ("httpd/env1", f"TOKEN={PASSWORD}"),
        ("Dummy/options", "user=web,password=hunter22"),
    ):
        assert (output / "secrets" / name).read_text() == f"{value}\n"
        digest = hashlib.md5(value.encode(), usedforsecurity=False).hexdigest()
        assert (output / "secrets" / f"{name}.sign").read_text() == f"{digest}\n"
    modes = {str(path.relative_to(output)): stat.S_IMODE(path.stat().st_mode) for path in output.rglob("*")}
    assert {name: mode for name, mode in modes.items() if mode & 0o077} == {
        "corosync.conf": 0o644,
        "script-agent": 0o755,
    }


def test_refusal_names_the_line_and_writes_nothing(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(write_cluster(tmp_path, f"{GROUP} \\\n drbddisk::r0", SECRETS), tmp_path / "out", "--json") == 1
    problems = json.loads(capsys.readouterr().out)["problems"]
    errors = [(p["file"], p["line"], p["code"]) for p in problems if p["severity"] == "error"]
    assert errors == [("haresources", 2, "export-drbd")]
    assert not (tmp_path / "out").exists()


@pytest.mark.parametrize("name", ["cib.xml", "secrets"])
def test_existing_files_are_kept(name: str, tmp_path: Path) -> None:
    (output := tmp_path / "out").mkdir()
    (output / name).write_text("mine")
    assert run(write_cluster(tmp_path, GROUP, SECRETS), output) == 1
    assert {path.name: path.read_text() for path in output.iterdir()} == {name: "mine"}


def test_addresses_become_links(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    config_dir = write_cluster(tmp_path, GROUP, ha_cf="bcast eth1")
    first, second = "--address=node1=10.0.0.1,fd00::1", "--address=NODE2=10.0.0.2,fd00::2"
    for wrong in ("node2", "node2=10.0.0.2", "node2=fd00::2,10.0.0.2", "node2=10.0.0.1,fd00::2", "nod=10.0.0.2,::2"):
        assert run(config_dir, tmp_path / "out", first, f"--address={wrong}") == 2
    assert run(config_dir, tmp_path / "out", first, second, "--json") == 0
    assert "export-link-omitted" not in capsys.readouterr().out
    words = " ".join((tmp_path / "out/corosync.conf").read_text().split())
    assert "name: node2 nodeid: 2 ring0_addr: 10.0.0.2 ring1_addr: fd00::2" in words
    assert run(config_dir, tmp_path / "names", "--json") == 0
    problems = json.loads(capsys.readouterr().out)["problems"]
    assert {("export-node-names", 2), ("export-link-omitted", 4)} <= {(p["code"], p["line"]) for p in problems}


def test_crm_on_points_to_the_pacemaker_guide(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(write_cluster(tmp_path, GROUP, ha_cf="crm on"), tmp_path / "out") == 1
    error, guide = capsys.readouterr().err, "docs/guide/pacemaker.md"
    assert "ha.cf:4" in error and guide in error and (ROOT / guide).exists()
