"""Refusals that apply only to changes (`hbcore.config.refusals`)."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from hbcore.admin import service
from hbcore.admin.change.staging import check_files, validate_files
from hbcore.admin.check.committed import list_refusals
from hbcore.admin.check.preflight import run_preflight
from hbcore.config.load import parse_valid
from hbcore.config.syntax.lines import MAX_PROBLEMS
from hbcore.host.storage.config_versions import VersionStore

FILES = {
    "ha.cf": b"bcast eth0\nnode node1 node2\n",
    "haresources": b"node1 192.0.2.1/24\n",
    "authkeys": b"auth 1\n1 sha256 " + b"5d9a81336f0e52d4c7b1" * 2 + b"\n",
    "hbcore.yaml": b"schema: 1\nprofile: &p vm\nguard: ! auto\n",
}


@pytest.fixture
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.delenv("HBCORE_NODE", raising=False)
    for name, data in FILES.items():
        (tmp_path / name).write_bytes(data)
        (tmp_path / name).chmod(0o600)
    return tmp_path


def commit(directory: Path) -> None:
    store = VersionStore(directory)
    store.initialize(store.read_committed(), time.time())


def test_files_that_were_never_committed_are_refused(directory: Path) -> None:
    checked = run_preflight(directory, joining=True)
    assert checked.config is None
    assert [p.code for p in checked.problems if p.severity == "error"] == ["yaml-anchor", "yaml-tag"]
    assert not list_refusals(directory, None)


def test_committed_files_load_with_their_earlier_meaning(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    commit(directory)
    config = run_preflight(directory, joining=True, committed=FILES).config
    clean = parse_valid({**FILES, "hbcore.yaml": b"schema: 1\nprofile: vm\nguard: auto\n"})
    assert config is not None and clean is not None and config.digest() == clean.digest()
    assert [p.code for p in list_refusals(directory, None)] == ["yaml-anchor", "yaml-tag"]
    monkeypatch.setattr(service, "get_local_node_name", lambda: None)
    assert not service.list_config_errors(directory, as_edited=True)


@pytest.mark.parametrize(
    ("text", "errors"),
    [
        (b"# moved down\nschema: 1\nprofile: &p vm\nguard: ! auto\nquorum: auto\n", []),
        (b"schema: 1\nprofile: vm\nguard: ! auto\n", []),
        (b"schema: 1\nprofile: &p vm\nguard: auto\nquorum: ! auto\n", ["hbcore.yaml:4"]),
    ],
    ids=["unrelated change", "partial correction", "new refusal"],
)
def test_change_is_refused_only_for_what_it_adds(directory: Path, text: bytes, errors: list[str]) -> None:
    commit(directory)
    files = {"hbcore.yaml": text}
    for findings in (validate_files(directory, files).findings, check_files(directory, files)):
        assert [finding.location for finding in findings if finding.severity == "error"] == errors


def test_any_number_of_refusals_leaves_a_configuration_loadable() -> None:
    risks = "".join(f"  r{number}: {{reason: ! x}}\n" for number in range(2 * MAX_PROBLEMS))
    assert parse_valid({**FILES, "hbcore.yaml": f"schema: 1\naccepted_risks:\n{risks}".encode()}) is not None
