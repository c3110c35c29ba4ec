"""`hbctl doctor` compares the accounts that own the files on a group's disk."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.admin.change.rollout import Rollout
from hbcore.admin.channel import ThreadedChannel
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.doctor.owners import look_up_accounts
from hbcore.admin.handlers import provision
from hbcore.api.doctor import owners
from hbcore.api.doctor.examine import ExaminedNode, _compare_owners
from hbcore.api.node_facts import Account, AccountKind, MountFact, NodeFacts
from hbcore.api.requests.provision import InspectDraft
from hbcore.messages import CATALOG
from tests.support.paths import ROOT
from tests.support.tui.memory_cluster import NODE2, healthy_status

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount, and give files away")
SCAN = """import sys, msgspec, pathlib
from hbcore.admin.doctor.owners import scan_mounts
from hbcore.config.load import parse_draft
line = f"a Filesystem::/dev/sdz::{sys.argv[1]}::ext4".encode()
groups = parse_draft({"ha.cf": b"node a b\\nucast lo 192.0.2.2", "haresources": line}).groups
sys.stdout.buffer.write(msgspec.json.encode(scan_mounts(groups, pathlib.Path("/"))))
"""


def scan(directory: Path, script: str) -> MountFact:
    """Scan a directory in a mount namespace that the shell script has prepared. `$1` is the directory."""
    argv = ["unshare", "--mount", "sh", "-ec", f'{script}\nexec "$2" -c "$3" "$1"', "sh", str(directory)]
    env = {**os.environ, "PYTHONPATH": str(ROOT)}
    result = subprocess.run([*argv, sys.executable, SCAN], env=env, capture_output=True, timeout=60, check=True)
    (mount,) = msgspec.json.decode(result.stdout, type=list[MountFact])
    return mount


@needs_root
@pytest.mark.needs("unshare")
def test_scan_covers_two_levels_of_a_mounted_directory_and_follows_no_link(tmp_path: Path) -> None:
    (tmp_path / "disk").mkdir()
    (tmp_path / "outside").mkdir()
    (tmp_path / "outside/file").touch()
    for path in (tmp_path / "outside", tmp_path / "outside/file"):
        os.chown(path, 9, 9)
    script = """mount -t tmpfs none "$1"; cd "$1"; mkdir -p 15/main/base; ln -s ../outside link
    chown 1:11 .; chown 2:12 15; chown 3:13 15/main; chown 4:14 15/main/base; cd /"""
    mount = scan(tmp_path / "disk", script)
    assert (mount.scan, mount.uids, mount.gids) == ("complete", [1, 2, 3], [11, 12, 13])
    assert scan(tmp_path / "outside", "true").scan == "unmounted"


@needs_root
@pytest.mark.slow
@pytest.mark.needs("unshare")
def test_scan_of_a_mount_that_never_answers_ends_and_is_partial(tmp_path: Path) -> None:
    script = 'exec 7<>/dev/fuse; mount -i -t fuse -o fd=7,rootmode=40000,user_id=0,group_id=0 dead "$1"'
    assert scan(tmp_path, script).scan == "partial"


@pytest.mark.parametrize("kind", owners.KINDS)
def test_accounts_are_looked_up_by_name_or_id(kind: AccountKind) -> None:
    assert look_up_accounts(kind, ["0", "-no-such-name", "4000000", "root"]) == [Account(kind, "root", 0)] * 2


def build_servers(mount: MountFact) -> list[NodeFacts]:
    """Return node1, which has the mount, and the standby node2."""
    mounts = {"node1": mount, "node2": MountFact(mount.group, mount.path)}
    return [NodeFacts(node=node, uname=node, config_dir="/", mounts=[item]) for node, item in mounts.items()]


@pytest.mark.parametrize("kind", owners.KINDS)
@pytest.mark.parametrize(
    ("on_owner", "on_standby", "expected"),
    [
        ({"postgres": 950}, {"postgres": 950}, []),
        ({"postgres": 950}, {"postgres": 120}, [("node2", "error", "differs", "differs")]),
        ({"postgres": 950}, {"sshd": 950, "postgres": 120}, [("node2", "error", "differs", "taken")]),
        ({"postgres": 950}, {}, [("node2", "warning", "missing", "missing")]),
        ({"postgres": 120}, {"postgres": 950}, [("node1", "error", "differs", "differs")]),
    ],
)
def test_owner_must_have_the_same_id_on_every_server_whichever_comes_first(
    kind: AccountKind, on_owner: dict[str, int], on_standby: dict[str, int], expected: object
) -> None:
    servers = build_servers(MountFact("db", "/srv", "complete", [950], [950]))
    tables = {"node1": on_owner, "node2": on_standby}
    accounts = {node: [Account(kind, *entry) for entry in table.items()] for node, table in tables.items()}
    for order in (servers, servers[::-1]):
        findings = list(owners.diagnose_accounts(order, kind, accounts))
        assert [(f.node, f.severity, f.code.split("-")[-1], f.fix.split("-")[-1]) for f in findings] == expected
        assert all({f.code, f.fix} <= CATALOG.keys() and "{" not in f.format_text() + f.format_fix() for f in findings)


@pytest.mark.parametrize(
    ("uid", "is_nfs", "is_reported"), [(4242, False, True), (65534, True, True), (65534, False, False)]
)
def test_owner_without_an_account_is_reported(uid: int, is_nfs: bool, is_reported: bool) -> None:
    servers = build_servers(MountFact("db", "/srv", "complete", [uid], is_nfs=is_nfs))
    accounts = {facts.node: [Account("user", "nobody", 65534)] for facts in servers}
    assert [f.code for f in owners.diagnose_accounts(servers, "user", accounts)] == ["dr-unknown-owner"] * is_reported


def test_what_was_not_compared_is_listed() -> None:
    owner, standby = build_servers(MountFact("db", "/srv", "partial", [950]))
    assert [(f.node, f.code) for f in owners.diagnose_scans([owner, standby])] == [("node1", "dr-unchecked-scan")]
    assert [f.code for f in owners.diagnose_scans([standby])] == ["dr-unchecked-unmounted"]
    findings = owners.diagnose_accounts([owner, standby], "user", {"node1": [Account("user", "postgres", 950)]})
    assert [(f.node, f.code) for f in findings] == [("node2", "dr-unchecked-accounts")]


async def test_missing_group_is_created_before_its_user_and_not_by_useradd() -> None:
    owner: Any = SimpleNamespace(query=lambda request: [Account(request.kind, "postgres", 950)])
    standby: Any = SimpleNamespace(query=lambda request: [])
    servers = build_servers(MountFact("db", "/srv", "complete", [950], [950]))
    nodes = [
        ExaminedNode(ThreadedChannel(channel), facts, 0, 0)
        for channel, facts in zip((owner, standby), servers, strict=True)
    ]
    assert [finding.format_fix() for finding in await _compare_owners(nodes)] == [
        "on node2: groupadd -g 950 postgres",
        "on node2: useradd -r -u 950 -g postgres postgres",
    ]


def test_member_that_a_new_node_is_compared_with_asks_the_node_with_the_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    scanned = MountFact("db", "/srv", "complete", [950], [950])
    owner, member = build_servers(scanned)
    status = healthy_status()
    rollout = Rollout(tmp_path, replace(status, groups=[replace(status.groups[0], node=NODE2)]))
    monkeypatch.setattr(rollout, "_call_peer", lambda node, request: {NODE2: owner}[node])
    monkeypatch.setattr(provision, "find_daemon", lambda config_dir: rollout)
    monkeypatch.setattr(provision, "collect_facts", lambda config_dir: member)
    assert provision.inspect_draft(InspectDraft(files={}), AdminContext(config_dir=tmp_path)).mounts == [scanned]
