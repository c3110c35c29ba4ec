"""Administrative requests over real SSH and real sudo, to a host without a running daemon."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from hbcore.admin.channel import AdminChannel, open_channel
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.errors import ControlError
from hbcore.api.requests.config_files import ReadHostFiles
from hbcore.api.requests.load_balancer import DrainServer
from hbcore.api.requests.provision import ReadKeepalivedFiles
from hbcore.api.schema.changes import ApplyResult
from hbcore.host.storage.config_versions import VersionStore
from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.api.sshd import HBCTL, USER, SshNode, place
from tests.support.cluster.queries import HOST
from tests.support.forking import run_module
from tests.support.paths import ROOT

__all__ = ["place"]  # fixtures

pytestmark = pytest.mark.needs("sshd", "ssh", "ssh-keygen", "ps", "setpriv")
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")

NODE = ConnectionTarget(host="node1")
DRAIN = DrainServer(server="10.9.0.1")
FILE = "virtual=192.168.100.100:80\n    real=10.9.0.1:80 gate\n    real=10.9.0.2:80 gate\n    checktype=on\n"


@pytest.fixture
def config(place: SshNode, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the configuration directory of the SSH host."""
    directory = Path(shutil.copytree(TEMPLATE_DIR, place.dir / "config"))
    (directory / "authkeys").chmod(0o600)
    (directory / "ldirectord.cf").write_text(FILE)
    settings = f"HBCORE_CONFIG={directory} HBCORE_RUNTIME={place.dir}/run HBCORE_NODE={HOST['node1']}"
    monkeypatch.setenv("HBCORE_REMOTE", f"env {settings} {HBCTL}")
    return directory


def apply(channel: AdminChannel, base: str | None = None) -> ApplyResult:
    return channel.apply(DRAIN, base or channel.preview(DRAIN).base, lambda message: None, reason="ticket\x1b7")


def is_drained(directory: Path) -> bool:
    return "10.9.0.1:80 gate 0" in (directory / "ldirectord.cf").read_text()


@pytest.mark.parametrize("client", ["paramiko", "ssh"])
def test_change_is_applied_over_ssh_although_sshd_restarts(
    place: SshNode, config: Path, monkeypatch: pytest.MonkeyPatch, client: str
) -> None:
    monkeypatch.setenv("HBCORE_SSH", client)
    with open_channel(NODE) as channel:
        assert channel.query(ReadHostFiles()).files["ldirectord.cf"] == FILE.encode()
        stale = apply(channel, "outdated")
        assert stale.refusal is not None and stale.refusal.code == "review-changed" and not is_drained(config)
        base = channel.preview(DRAIN).base
        place.kill_sshd()
        place.start_sshd()
        assert apply(channel, base).changed and is_drained(config)
        assert not channel.preview(DRAIN).changed
    version = VersionStore(config).list_versions()[0]
    assert (version.by, version.command, version.reason) == (USER, "hbctl lb drain 10.9.0.1", "ticket 7")


def test_files_are_checked_exported_edited_and_restored_from_the_client(config: Path, tmp_path: Path) -> None:
    def hbctl(*words: str) -> str:
        result = run_module("hbcore.cli.hbctl", ["--host", "node1", *words], env={**os.environ, "VISUAL": editor})
        assert result.returncode == 0, result
        return result.stdout

    editor, original = "sed -i '$a # edited'", (config / "haresources").read_text()
    assert str(config) in hbctl("config", "check").splitlines()[-1]
    hbctl("config", "save", str(tmp_path))
    hbctl("config", "edit", "haresources")
    assert (config / "haresources").read_text() == original + "# edited\n"
    hbctl("config", "apply", str(tmp_path))
    assert (config / "haresources").read_text() == original


def test_other_directory_is_that_of_the_remote_host(config: Path) -> None:
    other = Path(shutil.copytree(config, config.with_name("other dir; true")))
    with open_channel(NODE, config_dir=str(other)) as channel:
        assert apply(channel).changed
    assert is_drained(other) and not is_drained(config)


@pytest.mark.parametrize("options", ["--role operator", "--role viewer --direct --role admin"])
def test_forced_command_keeps_its_role(place: SshNode, options: str) -> None:
    place.authorize_key(f'command="{HBCTL} --socket {place.dir}/hbcore.sock stdio {options}",restrict')
    with open_channel(NODE) as channel, pytest.raises(ControlError) as error:
        channel.query(ReadHostFiles())
    assert error.value.code == "role-too-low"


@needs_root
@pytest.mark.needs("sudo")
@pytest.mark.parametrize("host", ["node1", ""], ids=["ssh", "local"])
def test_requests_are_served_through_sudo(config: Path, monkeypatch: pytest.MonkeyPatch, host: str) -> None:
    monkeypatch.setenv("HBCORE_CONFIG", str(config))
    with open_channel(ConnectionTarget(host=host, sudo=True)) as channel:
        assert channel.query(ReadHostFiles()).config_dir == str(config)


@needs_root
@pytest.mark.needs("sudo")
def test_sudo_that_needs_a_password_is_explained(place: SshNode) -> None:
    place.authorize_key('command="setpriv --reuid=nobody --regid=nogroup --clear-groups $SSH_ORIGINAL_COMMAND"')
    with pytest.raises(ControlError) as error, open_channel(ConnectionTarget(host="node1", sudo=True)):
        pass
    assert error.value.code == "sudo-failed"


def test_keepalived_files_are_imported_over_ssh_with_their_includes(place: SshNode, config: Path) -> None:
    main, text = place.dir / "keepalived.conf", (ROOT / "tests/data/keepalived/01-checks.conf").read_text()
    main.write_text(f"include {place.dir}/*.vrrp\n")
    (place.dir / "web.vrrp").write_text(text)
    script = place.dir / "check"
    script.touch()
    script.chmod(0o777)
    unsafe = place.dir / "unsafe.conf"
    unsafe.write_text(f"global_defs {{ enable_script_security }}\nvrrp_script a {{\nscript {script}\nuser root\n}}\n")
    with open_channel(NODE) as channel:
        copies = channel.query(ReadKeepalivedFiles(path=str(main))).files
        with pytest.raises(ControlError) as refusal:
            channel.query(ReadKeepalivedFiles(path=str(unsafe)))
        assert refusal.value.code == "problem-at"
        with pytest.raises(ControlError):
            channel.query(ReadKeepalivedFiles(path=str(place.dir / "absent")))
    assert len(copies) == 2 and "example1" in text and b"example1" not in b"".join(copies.values())
    arguments = ["config", "import", "keepalived", f"lb1=node1:{main}", "--peer", "lb2", "--json"]
    # Not `run_module`: paramiko's threads are still closing the channel, and a fork would inherit their locks.
    command = [sys.executable, "-m", "hbcore.cli.hbctl", *arguments, "--output", str(place.dir / "new")]
    report = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout)
    assert report["groups"][0]["addresses"] == ["198.18.0.2/24", "198.18.0.3/24"]
    assert {problem["file"] for problem in report["problems"]} >= {f"lb1:{place.dir}/web.vrrp"}
