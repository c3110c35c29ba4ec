"""The key `nodes` of a group: what it means, what it refuses, and how edits keep it."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.change.adoption import ClusterPlacement, build_inspection, plan_adoption
from hbcore.admin.change.new_keys import list_new_keys
from hbcore.api.requests.adoption import ServiceCopy
from hbcore.config.edit import node_edit
from hbcore.config.load import load_config, parse_draft
from hbcore.model.config import Severity
from hbcore.model.group_change import is_structural, list_concerned_groups
from tests.support.config.invalid_configs import BASE, write_config

DB, WEB = "10.0.0.100", "10.0.0.101"
DISK = "Filesystem::/dev/sdb::/srv::ext4"


def build_texts(
    db: str, web: str = "", *, nodes: str = "a b c", resources: str = DISK, top: str = ""
) -> dict[str, str]:
    return {
        "ha.cf": f"node {nodes}\nbcast eth0\n",
        "haresources": f"a {DB} {resources}\nb {WEB}\n",
        "hbcore.yaml": f"schema: 1\n{top}groups:\n  {DB}: {{{db}}}\n  {WEB}: {{{web}}}\n",
    }


def encode(texts: dict[str, str]) -> dict[str, bytes]:
    return {name: text.encode() for name, text in texts.items()}


@pytest.mark.parametrize(
    ("texts", "errors"),
    [
        (build_texts("nodes: [b, a]"), []),
        (build_texts("nodes: [a]"), ["nodes-too-few"]),
        (build_texts("nodes: []"), ["nodes-too-few"]),
        (build_texts("nodes: [a, elsewhere]"), ["group-unknown-node"]),
        (build_texts("nodes: [a, c]", top="witness: [c]\n"), ["prefer-witness"]),
        (build_texts("nodes: [b, c]"), ["nodes-omit-preferred"]),
        (build_texts("nodes: [a, b], prefer: [c]"), ["prefer-excluded"]),
        (build_texts("nodes: [a, b]", f"runs_with: {DB}"), []),
        (build_texts("", f"runs_with: {DB}, nodes: [a, b]"), ["constraint-excluded-node"]),
        (build_texts("", resources="drbddisk::r0"), ["drbddisk-node-count"]),
        (build_texts("nodes: [a, c]", resources="drbddisk::r0"), []),
    ],
)
def test_invalid_list_gives_one_error(tmp_path: Path, texts: dict[str, str], errors: list[str]) -> None:
    problems = load_config(write_config(tmp_path / "ha.d", {**BASE, **texts})).problems
    assert [problem.code for problem in problems if problem.severity is Severity.ERROR] == errors


def test_only_the_listed_nodes_have_duties() -> None:
    files = encode(build_texts("nodes: [c, a]"))
    config = parse_draft(files)
    assert (config.groups[0].prefer, config.groups[0].excluded) == (("a", "c"), ("b",))
    assert [group.name for group in config.list_groups_of("b")] == [WEB]
    assert config.nodes_without_fencing == ("a", "c")
    assert "nodes" in list_new_keys(files)


def test_list_of_all_servers_changes_nothing() -> None:
    assert (
        parse_draft(encode(build_texts("nodes: [c, b, a]"))).digest() == parse_draft(encode(build_texts(""))).digest()
    )


@pytest.mark.parametrize(
    ("new", "structural", "concerned"),
    [
        (build_texts("nodes: [a, b], prefer: [b]"), False, []),
        (build_texts("nodes: [a, b]", nodes="a b c d"), False, []),
        (build_texts("nodes: [a, b]", nodes="a b"), False, []),
        (build_texts(""), True, []),
        (build_texts("nodes: [a, c]"), True, [DB]),
    ],
)
def test_only_dropping_a_node_stops_the_group(new: dict[str, str], structural: bool, concerned: list[str]) -> None:
    before, after = (parse_draft(encode(texts)).groups for texts in (build_texts("nodes: [a, b]"), new))
    assert (is_structural(before, after), list_concerned_groups(before, after)) == (structural, concerned)


@pytest.mark.parametrize(
    ("edit", "nodes"),
    [
        (node_edit.NodeEdit(add="e"), "a, b, c"),
        (node_edit.NodeEdit(remove="b"), "a, c"),
        (node_edit.NodeEdit(add="e", remove="b"), "a, e, c"),
    ],
)
def test_list_follows_the_members(edit: node_edit.NodeEdit, nodes: str) -> None:
    assert f"nodes: [{nodes}]" in node_edit.edit_yaml(build_texts("nodes: [a, b, c]")["hbcore.yaml"], edit)


def test_new_list_removes_the_other_nodes_from_prefer() -> None:
    text = node_edit.set_group_nodes(build_texts("prefer: [c, b]")["hbcore.yaml"], DB, ["a", "b"])
    assert "prefer: [b]" in text and "nodes: [a, b]" in text


def test_admitted_node_has_its_copies_adopted() -> None:
    old = parse_draft(encode(build_texts("nodes: [a, b]", resources="mysql"))).groups
    inspection = build_inspection(encode(build_texts("", resources="mysql")), old)
    (ref,) = inspection.resources
    copies = {node: [ServiceCopy(resource=ref, state="running")] for node in "ac"}
    planned = plan_adoption(inspection, copies, ClusterPlacement(owners={DB: "a"}, running={"a": old[:1]}))
    assert {node: request.stop for node, request in planned.requests.items()} == {"c": [ref]}


def test_disk_that_is_mounted_on_an_excluded_node_is_refused() -> None:
    inspection = build_inspection(encode(build_texts("nodes: [a, b]")))
    copies = {"c": [ServiceCopy(resource=inspection.resources[0], other_directory="/srv")]}
    (finding,) = plan_adoption(inspection, copies, ClusterPlacement(owners={DB: "a"})).findings["c"]
    assert (finding.code, finding.severity) == ("adopt-mounted-on-excluded", "error")
