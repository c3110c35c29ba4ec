"""Which health checks a change tries and where, and how a node runs one."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.change.changeset import Changeset
from hbcore.admin.change.check_trial import list_trials
from hbcore.admin.dispatch import AdminContext, run_query
from hbcore.api.requests.adoption import ResourceRef
from hbcore.api.requests.health_check import TryCheck
from hbcore.host.storage.config_versions import FileContents, VersionStore

VIP = "10.0.0.100"
HA_CF = b"node a b\nucast eth0 10.0.0.2\n"
CHECKED = "resources: {db: {check: {run: probe}}}"


def build_files(resources: str, settings: str = "", checks: str = "") -> FileContents:
    yaml = f"schema: 1\nchecks: {{{checks}}}\ngroups: {{{VIP}: {{{settings}}}}}\n"
    return {"ha.cf": HA_CF, "haresources": f"a {VIP} {resources}\n".encode(), "hbcore.yaml": yaml.encode()}


def list_nodes(before: FileContents, after: FileContents, owner: str = "b", adopted: str = "") -> list[tuple[str, ...]]:
    draft = Changeset(VersionStore(Path("/nonexistent")), before, after, None, {})
    copies = {ResourceRef(group=VIP, name=adopted): "b"} if adopted else {}
    return [trial.nodes for trial in list_trials(draft, {VIP: owner} if owner else {}, copies)]


@pytest.mark.parametrize(
    ("resources", "check", "nodes"),
    [
        ("db", "run: probe, fall: 9, interval: 9, timeout: 2", []),
        ("db", "run: prob", [("b",)]),
        ("db", "run: probe, user: nobody", [("b",)]),
        ("db", "run: probe, timeout: 0.1", [("b",)]),
        ("db web", "tcp: 5432", [("b",)]),
        ("disk db", "tcp: 5432", [()]),  # db is restarted
        ("10.0.0.10 db", "tcp: '10.0.0.10:5432'", [()]),
        ("10.0.0.10 db", f"tcp: '{VIP}:5432'", [("b",)]),
    ],
)
def test_changed_check_is_tried_where_its_service_keeps_running(resources: str, check: str, nodes: object) -> None:
    after = build_files(resources, f"resources: {{db: {{check: {{{check}}}}}}}")
    assert list_nodes(build_files("db", CHECKED), after) == nodes


def test_check_of_a_new_or_stopped_service_is_tried_only_if_a_running_copy_is_adopted() -> None:
    after = build_files("db", CHECKED)
    assert list_nodes(build_files("db"), after, owner="") == [()]
    assert list_nodes(build_files(""), after) == [()]
    assert list_nodes(build_files(""), after, adopted="db") == [("b",)]


@pytest.mark.parametrize(("leader", "nodes"), [("false", ("b",)), ("true", ("b", "a"))])
def test_group_check_must_pass_on_the_owner_unless_it_finds_a_leader(leader: str, nodes: tuple[str, ...]) -> None:
    after = build_files("", "checks: [up], all_fail: stop", f"up: {{tcp: 8008, leader: {leader}}}")
    assert list_nodes(build_files(""), after) == [nodes]


def test_implied_check_of_a_file_server_is_not_tried() -> None:
    assert list_nodes(build_files(""), build_files("Filesystem::nas:/data::/srv::nfs")) == []


@pytest.mark.parametrize("status", [0, 3])
def test_trial_runs_the_command_once_and_masks_the_secrets_of_the_configuration(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, status: int
) -> None:
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    monkeypatch.setenv("HBCORE_NODE", "a")
    (tmp_path / "ha.cf").write_bytes(HA_CF)
    script = tmp_path / "probe"
    script.write_text(f"#!/bin/sh\necho $HA_CURHOST >>{tmp_path}/runs; echo login with xyzzy-plugh; exit {status}\n")
    script.chmod(0o755)
    files = build_files("ocf:heartbeat:db::password=xyzzy-plugh", f"resources: {{db: {{check: {{run: {script}}}}}}}")
    request = TryCheck(
        haresources=files["haresources"] or b"", yaml=files["hbcore.yaml"] or b"", group=VIP, resource="db", name="db"
    )
    result = run_query(request, AdminContext(config_dir=tmp_path))
    assert result.passed is (status == 0) and (tmp_path / "runs").read_text() == "a\n"
    assert "login with" in result.output.text and "xyzzy" not in repr(result)
