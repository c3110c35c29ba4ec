"""Boot a pair on the files that each release has stored (tests/tools/freeze_release.py), and read them with hbctl."""

from __future__ import annotations

import json
import lzma
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until, write_file
from tests.support.paths import ROOT
from tests.tools.freeze_release import KINDS, NODES, SAMPLES_DIR, SERVICES

pytestmark = pytest.mark.needs("nft")
RELEASES = sorted(path.name.removesuffix(".tar.xz") for path in SAMPLES_DIR.glob("*.tar.xz"))
WITHOUT_HOMES = ("1.0.0rc1", "1.0.0rc2")  # after a clean stop, they reserve a manual group for no node
WITHOUT_SPLIT_BRAIN_RECORD = ("0.9.0", "1.0.0rc1")
WITHOUT_LAST_SERVED = (*WITHOUT_SPLIT_BRAIN_RECORD, "1.0.0rc2")
# The history expires, so the nodes believe that the sample is a minute old.
CLOCK_SHIM = """import time
_read_ns = time.clock_gettime_ns
time.clock_gettime_ns = lambda clock: _read_ns(clock) - ({offset_ns} if clock == time.CLOCK_REALTIME else 0)
time.time_ns = lambda: time.clock_gettime_ns(time.CLOCK_REALTIME)
time.time = lambda: time.time_ns() / 1e9
"""
PYTHON = ("env", f"PYTHONPATH=/var/log/shim:{ROOT}", sys.executable, "-P", "-m")


class ReleasedCluster(Cluster):
    """A pair with the directories of a sample. `facts` is what its release has told the operator."""

    def __init__(self, release: str) -> None:
        super().__init__((*PYTHON, "hbcore.cli.hbcored"), nodes=NODES)
        self.release = release
        self.facts: dict[str, Any] = {}

    def install(self, unpacked: Path) -> None:
        self.facts = json.loads((unpacked / "facts.json").read_text())
        offset_ns = int((time.time() - self.facts["ended_at"] - 60) * 1e9)
        for node in NODES:
            for kind in KINDS:
                shutil.copytree(unpacked / node / kind, self.directory(node, kind), dirs_exist_ok=True)
            (shim := self.directory(node, "log") / "shim").mkdir()
            write_file(shim / "sitecustomize.py", CLOCK_SHIM.format(offset_ns=offset_ns))

    def ask(self, line: str, node: str = "node1") -> list[Any]:
        """Run hbctl, and return the JSON documents that it prints."""
        result = self.run(node, *PYTHON, "hbcore.cli.hbctl", *line.split(), "--json", timeout=120)
        assert result.code == 0 or (line.startswith(("status", "replay")) and result.out), result  # these judge
        try:
            return [json.loads(result.out)]
        except ValueError:
            return [json.loads(text) for text in result.out.splitlines()]

    def list_running(self, node: str) -> set[str]:
        names = self.run(node, "ls", "/run").out.split()
        return {service for service in SERVICES if f"{service}.up" in names}


@pytest.fixture(params=RELEASES)
def released(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[ReleasedCluster]:
    archive = lzma.decompress((SAMPLES_DIR / f"{request.param}.tar.xz").read_bytes())
    subprocess.run(["tar", "x", "-C", tmp_path], input=archive, check=True)
    with ReleasedCluster(request.param) as c:
        c.install(tmp_path)
        yield c


def test_every_release_has_a_sample() -> None:
    lines = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8").splitlines()
    listed = [line[4:].partition("]")[0] for line in lines if line.startswith("## [")]
    assert {"0.9.0", "1.0.0rc1", "1.0.0rc2", "1.0.0", *listed[1:]} <= set(RELEASES)  # the first is being prepared


def test_stored_data_opens_whole(released: ReleasedCluster) -> None:
    c = released
    recordings = sorted(path.name for path in c.directory("node2", "state").glob("recordings/*.gz"))
    c.start()
    until(lambda: c.list_running("node2") >= {"app", "web"}, 60, 0.3)
    if c.release in WITHOUT_HOMES:  # the changelog's step
        assert "db" not in c.list_running("node2")
        c.ask("group move db node2 --yes")
    until(lambda: "db" in c.list_running("node2"), 30, 0.3)
    check_status(c)
    check_history(c)
    check_recordings(c, recordings)
    assert "shop" not in c.list_running("node2") and not c.list_running("node1")
    assert not [path for node in NODES for kind in KINDS for path in c.directory(node, kind).rglob("*.damaged-*")]
    if c.facts["undo_id"]:
        c.ask(f"undo {c.facts['undo_id']} --yes")
        until(lambda: "shop" in c.list_running("node2"), 30, 0.3)


def check_status(c: ReleasedCluster) -> None:
    (status,) = c.ask("status")
    groups = {group["title"]: group for group in status["groups"]}
    overrides = {(item["kind"], item["subject"], item["reason"]) for item in status["state_overrides"]}
    assert overrides >= {
        ("stopped", groups["shop"]["name"], "frozen-stop"),
        ("group-maintenance", groups["mail"]["name"], "frozen-maintenance"),
        ("standby", "node1", "frozen-standby"),
    }
    pins = [(pin["group"], pin["node"], pin["reason"]) for pin in status["location_overrides"]]
    assert (groups["web"]["name"], "node2", "frozen-pin") in pins
    assert groups["db"]["home"] == (None if c.release == "0.9.0" else "node2")
    alarms = {(alarm["code"], alarm["subject"]) for alarm in status["alarms"]}
    assert not [code for code, _ in alarms if "damaged" in code or code == "alarm-state-lost"]
    if c.release not in WITHOUT_SPLIT_BRAIN_RECORD:
        assert ("alarm-split-brain", groups["app"]["name"]) in alarms
    if c.release not in WITHOUT_LAST_SERVED:  # node1 is in standby, and has served nothing since the upgrade
        (served_at,) = (entry["at"] for entry in groups["db"]["last_served"] if entry["node"] == "node1")
        assert c.facts["began_at"] < served_at < c.facts["ended_at"]


def check_history(c: ReleasedCluster) -> None:
    keys = ("number", "at", "by", "command", "reason")
    for node in NODES:
        (versions,) = c.ask("config history", node)
        assert [item["number"] for item in versions] == [item["number"] for item in c.facts["versions"]]
        assert [versions[0][key] for key in keys] == [c.facts["versions"][0][key] for key in keys]
    events = json.dumps(c.ask("events --since 1h -n 1000"))
    assert [word for word in ("stop", "pin", "maintenance", "standby") if f"frozen-{word}" not in events] == []
    (report,) = c.ask("report --since 1h")
    assert [outage for outage in report["outages"] if outage["since"] < c.facts["ended_at"]]


def check_recordings(c: ReleasedCluster, names: list[str]) -> None:
    results = [result for name in names for result in c.ask(f"replay /var/lib/hbcore/recordings/{name}", "node2")]
    assert {result["release"] for result in results} == {c.release}
    decisions = [item for result in results for item in result["recorded"] or result["decisions"]]
    assert {"peer-lost", "replay-start", "replay-shutdown"} <= {item["code"] for item in decisions}
