"""`--nodes` on Pacemaker, judged by its real scheduler on a CIB file."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from hbcore.admin.groups.cib_editor import read_group_definition
from tests.support.pacemaker.file_cluster import NODES, FileCluster, parse_xml

pytestmark = [pytest.mark.needs("crm_mon", "crm_simulate"), pytest.mark.slow]


@pytest.fixture
def c(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FileCluster:
    cluster = FileCluster(tmp_path, monkeypatch)
    cluster.change("group add ocf:heartbeat:Dummy ocf:pacemaker:Dummy --name app --nodes node2,node3 --prefer node3")
    return cluster


def list_probed_nodes(c: FileCluster) -> list[str]:
    cib = parse_xml(c.path.read_text())
    return [node for node in NODES if cib.findall(f"status/node_state[@uname='{node}']//lrm_resource")]


def test_excluded_node_neither_probes_nor_runs_the_group_until_it_is_admitted(c: FileCluster) -> None:
    group = c.read_group("app")
    assert (group.node, group.excluded_nodes, list_probed_nodes(c)) == ("node3", ["node1"], ["node2", "node3"])
    assert asyncio.run(read_group_definition("app")).nodes == ["node2", "node3"]
    assert c.is_unchanged_by("group edit app --nodes node3,node2")
    assert c.refuse("group edit app --prefer node1") == "nodes-omit-preferred"
    for node in ("node2", "node3"):
        c.run(f"crm_attribute --node {node} --name standby --update on")
    c.transition()
    assert c.read_group("app").node is None
    c.change("group edit app --nodes ''")
    assert (c.read_group("app").node, list_probed_nodes(c)) == ("node1", list(NODES))


def test_node_is_excluded_only_while_the_group_is_known_to_be_stopped_there(c: FileCluster) -> None:
    assert c.refuse("group edit app --nodes node1,node2") == "pcmk-drops-unstopped"
    c.change("group edit app --nodes node1,node3 --name db")
    assert c.read_group("db").excluded_nodes == ["node2"]
    c.run("crm_attribute --name stonith-enabled --update true")
    c.run(f"crm_simulate --xml-file {c.path} --node-fail node1 --save-output {c.path}")
    assert c.refuse("group edit db --nodes node2,node3") == "pcmk-drops-unstopped"


def test_clone_misses_no_instance_on_an_excluded_node(c: FileCluster) -> None:
    c.change("group edit app --clone yes")
    status = c.read_status()
    (clone,) = status.groups
    assert (clone.instances, clone.nodes) == (2, ["node2", "node3"])
    assert "pcmk-instances" not in [alarm.code for alarm in status.alarms]
