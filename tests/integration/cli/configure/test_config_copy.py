"""Test `ha_propagate` against a node behind a real sshd, by its output and the files on that node."""

from __future__ import annotations

import json
import os
import pty
import select
import shlex
import shutil
import stat
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.admin.dispatch import AdminContext, apply_change, preview_change
from hbcore.api.requests.config_files import InstallFiles
from hbcore.messages import format_message
from tests.support.api.sshd import HBCTL, TIMEOUT_S, SshNode
from tests.support.paths import ROOT

pytestmark = pytest.mark.needs("sshd", "ssh", "ssh-keygen", "ps", "setpriv")
KEY, OLD_KEY = "SECRET-0f4c9f0f4c9f0f4c9f0f4c9f0f4c9f", "OLDKEY-1a1b1c1d1e1f1a1b1c1d1e1f1a1b1c"
HA_CF = "keepalive 100ms\nmcast eth0 225.0.0.1 694 1 0\nnode here.example node1\n"
RESOURCES = "node1 192.168.100.100/24/eth0\n"
NEXT_STEPS = "hbctl system reload"


class ConfigPair:
    """The local configuration directory (`here`) and that of node1 (`there`), which is reached over SSH."""

    def __init__(self, node: SshNode) -> None:
        self.place = node
        self.here, self.there = node.dir / "here", node.dir / "there"
        self.remote_command = ""  # replaces hbctl on node1
        for folder in (self.here, self.there):
            folder.mkdir()
            self.write(folder, "ha.cf", HA_CF)
            self.write(folder, "haresources", RESOURCES)
            self.write(folder, "authkeys", f"auth 1\n1 sha1 {KEY}\n", 0o600)

    @staticmethod
    def write(folder: Path, name: str, text: str, mode: int = 0o644) -> None:
        (folder / name).write_text(text)
        (folder / name).chmod(mode)

    @property
    def env(self) -> dict[str, str]:
        runtime = self.place.dir / "run"
        remote = HBCTL.replace("env ", f"env HBCORE_NODE=node1 HBCORE_CONFIG={self.there} HBCORE_RUNTIME={runtime} ", 1)
        return {
            **os.environ,
            "PYTHONPATH": str(ROOT),
            "HBCORE_NODE": "here.example",
            "HBCORE_CONFIG": str(self.here),
            "HBCORE_SSH_CONFIG": str(self.place.config),
            "HBCORE_REMOTE": self.remote_command or remote,
            "HBCORE_RUNTIME": str(runtime),
            "XDG_STATE_HOME": str(self.place.dir / "state"),
        }

    def run(self, *args: str) -> subprocess.CompletedProcess[str]:
        argv = [sys.executable, "-m", "hbcore.cli.compat.main", "ha_propagate", *args]
        result = subprocess.run(
            argv, env=self.env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
        for key in (KEY, OLD_KEY):
            assert key not in result.stdout + result.stderr
        return result

    def at_a_terminal(self, answer: str) -> tuple[int, str]:
        argv = [sys.executable, "-m", "hbcore.cli.compat.main", "ha_propagate"]
        leader, follower = pty.openpty()
        process = subprocess.Popen(argv, env=self.env, stdin=follower, stdout=follower, stderr=follower)
        os.close(follower)
        screen, answered, deadline = "", False, time.monotonic() + TIMEOUT_S
        while process.poll() is None or select.select([leader], [], [], 0)[0]:
            assert time.monotonic() < deadline, screen
            if not select.select([leader], [], [], 0.1)[0]:
                continue
            try:
                screen += os.read(leader, 4096).decode()
            except OSError:  # EIO: the other end of the pty is closed
                break
            if "[y/N]" in screen and not answered:
                answered = True
                os.write(leader, answer.encode() + b"\n")
        os.close(leader)
        return process.wait(10), screen

    def listing(self) -> list[str]:
        return sorted(path.name for path in self.there.iterdir())


@pytest.fixture(scope="module")
def place() -> Iterator[SshNode]:
    directory = Path(tempfile.mkdtemp(prefix="hbprop-"))
    node = SshNode(directory)
    yield node
    node.close()
    shutil.rmtree(directory)


@pytest.fixture
def pair(place: SshNode, monkeypatch: pytest.MonkeyPatch) -> Iterator[ConfigPair]:
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    configs = ConfigPair(place)
    yield configs
    for folder in (configs.here, configs.there):
        shutil.rmtree(folder)


@pytest.mark.parametrize("way", ["paramiko", "ssh"])
def test_differing_files_are_shown_backed_up_and_replaced(
    pair: ConfigPair, monkeypatch: pytest.MonkeyPatch, way: str
) -> None:
    monkeypatch.setenv("HBCORE_SSH", way)
    pair.write(pair.there, "ha.cf", HA_CF.replace("100ms", "200ms"))
    pair.write(pair.there, "authkeys", f"auth 1\n1 sha1 {OLD_KEY}\n", 0o644)  # the mode is also too permissive
    pair.write(pair.here, "haresources", RESOURCES.replace("100.100", "100.101"))
    result = pair.run("--yes")
    assert (result.returncode, result.stderr) == (0, "")
    assert "-keepalive 200ms\n+keepalive 100ms\n" in result.stdout
    assert "replace authkeys" in result.stdout
    assert NEXT_STEPS in result.stdout
    for name in ("ha.cf", "authkeys"):
        assert (pair.there / name).read_bytes() == (pair.here / name).read_bytes()
    assert (pair.there / "haresources").read_text() == RESOURCES  # not copied by default, as in heartbeat
    assert "200ms" in (pair.there / "ha.cf.before").read_text()
    assert OLD_KEY in (pair.there / "authkeys.before").read_text()
    for name in ("authkeys", "authkeys.before"):
        file_stat = (pair.there / name).stat()
        assert (stat.S_IMODE(file_stat.st_mode), file_stat.st_uid) == (0o600, os.geteuid())
    assert pair.listing() == ["authkeys", "authkeys.before", "ha.cf", "ha.cf.before", "haresources"]


def test_all_option_also_copies_haresources_and_hbcore_yaml(pair: ConfigPair) -> None:
    pair.write(pair.here, "haresources", RESOURCES.replace("100.100", "100.101"))
    pair.write(pair.here, "hbcore.yaml", "schema: 1\nprofile: standard\n")
    pair.write(pair.here, "ha.cf", HA_CF.replace("keepalive 100ms\n", ""))
    result = pair.run("--all", "--yes")
    assert (result.returncode, result.stderr) == (0, ""), result.stdout
    assert "100.101" in (pair.there / "haresources").read_text()
    assert (pair.there / "hbcore.yaml").exists() and not (pair.there / "hbcore.yaml.before").exists()
    assert "+profile: standard" in result.stdout and "authkeys" not in result.stdout


def test_identical_files_are_not_replaced_but_authkeys_mode_is_fixed(pair: ConfigPair) -> None:
    pair.write(pair.there, "authkeys", f"auth 1\n1 sha1 {KEY}\n", 0o640)
    assert [json.loads(pair.run("--yes", "--json").stdout)["changed"] for _ in range(2)] == [True, False]
    assert pair.listing() == ["authkeys", "ha.cf", "haresources"]
    assert stat.S_IMODE((pair.there / "authkeys").stat().st_mode) == 0o600


def test_without_a_terminal_nothing_is_replaced_unless_yes_is_given(pair: ConfigPair) -> None:
    pair.write(pair.there, "ha.cf", HA_CF.replace("100ms", "200ms"))
    result = pair.run()
    assert result.returncode == 1 and "--yes" in result.stderr and "+keepalive 100ms" in result.stdout
    assert "200ms" in (pair.there / "ha.cf").read_text()


@pytest.mark.parametrize(("answer", "code", "now"), [("n", 1, "200ms"), ("", 1, "200ms"), ("y", 0, "100ms")])
def test_terminal_shows_the_diff_before_prompting(pair: ConfigPair, answer: str, code: int, now: str) -> None:
    pair.write(pair.there, "ha.cf", HA_CF.replace("100ms", "200ms"))
    exit_code, screen = pair.at_a_terminal(answer)
    assert exit_code == code, screen
    assert screen.index("+keepalive 100ms") < screen.index("[y/N]")
    assert now in (pair.there / "ha.cf").read_text()


def test_files_that_would_be_invalid_on_the_peer_are_rejected(pair: ConfigPair) -> None:
    """The files are valid locally, but not together with the peer's haresources."""
    pair.write(pair.there, "haresources", "node7 192.168.100.100/24/eth0\n")
    pair.write(pair.there, "ha.cf", HA_CF.replace("node1", "node7"))
    result = pair.run("--yes")
    assert result.returncode == 1 and "nothing was replaced" in result.stderr
    assert "haresources:1: " in result.stderr and "node7" in result.stderr
    assert "node7" in (pair.there / "ha.cf").read_text()
    assert pair.listing() == ["authkeys", "ha.cf", "haresources"]


def test_invalid_local_configuration_is_not_copied(pair: ConfigPair) -> None:
    pair.write(pair.here, "ha.cf", HA_CF + "keepaliv 2\n")
    result = pair.run("--yes")
    assert result.returncode == 1 and f"{pair.here}/ha.cf:4: " in result.stderr
    assert (pair.there / "ha.cf").read_text() == HA_CF


def test_nothing_is_copied_to_a_host_with_an_unknown_key(pair: ConfigPair) -> None:
    known = pair.place.known_hosts.read_text()
    pair.place.known_hosts.write_text("")
    pair.write(pair.there, "ha.cf", HA_CF.replace("100ms", "200ms"))
    try:
        result = pair.run("--yes")
    finally:
        pair.place.known_hosts.write_text(known)
    assert result.returncode == 1 and "known_hosts" in result.stderr
    assert "200ms" in (pair.there / "ha.cf").read_text()


def test_remote_edit_between_diff_and_confirmation_aborts_the_copy(pair: ConfigPair) -> None:
    request = InstallFiles(files={"ha.cf": HA_CF.replace("100ms", "250ms").encode()})
    context = AdminContext(config_dir=pair.there)
    preview = preview_change(request, context)
    pair.write(pair.there, "ha.cf", HA_CF.replace("100ms", "150ms"))
    refusal = apply_change(request, context, preview.base, print).refusal
    assert refusal is not None and refusal.code == "review-changed"
    assert "150ms" in (pair.there / "ha.cf").read_text()


@pytest.mark.parametrize(
    ("own", "offered", "expected"),
    [
        ("mcast lo 225.0.0.1 694 1 0", "mcast other0 225.0.0.1 694 1 0", "mcast lo 225.0.0.1 694 1 0"),
        ("ucast lo 10.0.0.1", "ucast other0 10.0.0.1\nucast other0 10.0.0.3", "ucast lo 10.0.0.1\nucast lo 10.0.0.3"),
        ("bcast lo", "bcast lo other0", "bcast lo other0"),  # a second link, whose interface may appear later
        ("ucast lo 10.0.0.1", "ucast other0 10.1.0.1", "ucast other0 10.1.0.1"),  # another network
    ],
)
def test_host_keeps_its_name_for_the_interface_of_a_link(
    pair: ConfigPair, monkeypatch: pytest.MonkeyPatch, own: str, offered: str, expected: str
) -> None:
    monkeypatch.setenv("HBCORE_NODE", "node1")
    nodes = "\nnode here.example node1\n"
    pair.write(pair.there, "ha.cf", own + nodes)
    request = InstallFiles(files={"ha.cf": f"keepalive 250ms\n{offered}{nodes}".encode()})
    context = AdminContext(config_dir=pair.there)
    assert apply_change(request, context, preview_change(request, context).base, print).refusal is None
    assert (pair.there / "ha.cf").read_text() == f"keepalive 250ms\n{expected}{nodes}"


def test_file_too_large_to_back_up_is_not_replaced(pair: ConfigPair) -> None:
    pair.write(pair.there, "ha.cf", HA_CF + "#" * 100_000)
    result = pair.run("--yes")
    assert result.returncode == 1 and "ha.cf is larger than 65536 bytes" in result.stderr
    assert pair.listing() == ["authkeys", "ha.cf", "haresources"]
    assert (pair.there / "ha.cf").stat().st_size > 100_000


@pytest.mark.parametrize("name", ["../authkeys", "shadow", "resource.d/httpd", ""])
def test_only_configuration_files_are_installed(pair: ConfigPair, name: str) -> None:
    refusal = apply_change(InstallFiles(files={name: b"x"}), AdminContext(config_dir=pair.there), "", print).refusal
    assert refusal is not None and refusal.code == "receive-name"
    assert pair.listing() == ["authkeys", "ha.cf", "haresources"]


@pytest.mark.parametrize("is_witness", [False, True])
def test_shared_secrets_are_copied_only_to_a_node_that_needs_them(pair: ConfigPair, is_witness: bool) -> None:
    pair.write(pair.here, "ha.cf", f"{HA_CF}node node3\n")
    pair.write(pair.here, "haresources", "node3 192.168.100.100/24/eth0 db\n")
    pair.write(
        pair.here,
        "hbcore.yaml",
        f"schema: 1\nwitness: [{'node1' if is_witness else ''}]\n"
        "fencing: {node3: {agent: fence_apc, password_file: secrets/pdu}}\n"
        "groups: {192.168.100.100: {resources: {db: {secrets: {password: secrets/db}}}}}\n",
    )
    for folder in (pair.here, pair.there):
        (folder / "resource.d").mkdir()
        pair.write(folder, "resource.d/db", "#!/bin/sh\necho $1\n", 0o755)
    (pair.here / "secrets").mkdir()
    for name in ("pdu", "db", "unused"):
        pair.write(pair.here, f"secrets/{name}", f"{KEY}\n", 0o600)
    result = pair.run("--all", "--yes", "node1")
    assert result.returncode == 0, result
    copied = {path.name: (path.read_text(), path.stat().st_mode & 0o777) for path in pair.there.glob("secrets/*")}
    assert copied == dict.fromkeys([] if is_witness else ["pdu", "db"], (f"{KEY}\n", 0o600))


@pytest.mark.needs("crm_mon", "unshare")
def test_pacemaker_host_is_refused_with_the_way_to_disable_it(pair: ConfigPair) -> None:
    # A host is recognized by pacemakerd's socket. The network namespace hides it from other tests.
    listen = (
        "import os, socket, sys; s = socket.socket(socket.AF_UNIX); s.bind(chr(0) + 'pacemakerd'); "
        "s.set_inheritable(True); os.execvp(sys.argv[1], sys.argv[1:])"
    )
    prefix = shlex.join(["unshare", "--map-root-user", "--net", sys.executable, "-c", listen])
    pair.remote_command = f"{prefix} env HBCORE_NODE=node1 HBCORE_RUNTIME={pair.place.dir / 'run'} {HBCTL}"
    result = pair.run("--dry-run")
    assert result.returncode == 1 and format_message("setup-pacemaker", node="node1") in result.stderr, result
