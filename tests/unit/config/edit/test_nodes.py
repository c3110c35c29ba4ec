"""Test that adding, replacing and removing a node changes only the relevant parts of the configuration text."""

from __future__ import annotations

import pytest

from hbcore.config.edit.node_edit import NodeEdit, edit_ha_cf, edit_haresources, edit_yaml, set_majority
from hbcore.config.parsers import ha_cf

HA_CF = "# ours\nnode node1 node2  # both\nucast eth0 10.0.0.1\nucast eth0 10.0.0.2\nping 10.0.0.254\n"
BOTH = "node node1 node2  # both\nucast eth0 10.0.0.1\nucast eth0 10.0.0.2\n"


@pytest.mark.parametrize(
    ("change", "old", "new"),
    [
        (NodeEdit("node3"), "# both\n", "# both\nnode node3\n"),
        (NodeEdit("node3", ucast=("eth0 10.0.0.3",)), "# both\nucast eth0 10.0.0.1\nucast eth0 10.0.0.2\n",
         "# both\nnode node3\nucast eth0 10.0.0.1\nucast eth0 10.0.0.2\nucast eth0 10.0.0.3\n"),
        (NodeEdit("node3", "node1"), "node node1 node2  # both\n", "node node2  # both\nnode node3\n"),
        (NodeEdit(remove="node2"), "node node1 node2  # both", "node node1  # both"),
        (NodeEdit(ucast=("ens3 10.0.0.3",)), "10.0.0.2\n", "10.0.0.2\nucast eth0 10.0.0.3\n"),
        (NodeEdit("node2"), "", ""),
        (NodeEdit(ucast=("eth0 10.0.0.2",)), "", ""),
        (NodeEdit(remove="node2", old_addresses=("10.0.0.2",)), BOTH, "node node1  # both\nucast eth0 10.0.0.1\n"),
    ],
)  # fmt: skip
def test_ha_cf_edit_is_minimal_and_idempotent(change: NodeEdit, old: str, new: str) -> None:
    edited = edit_ha_cf(HA_CF, change)
    assert edited == HA_CF.replace(old, new, 1) if old else edited == HA_CF
    assert edit_ha_cf(edited, change) == edited


def test_removing_the_only_node_on_a_line_removes_the_line() -> None:
    assert edit_ha_cf("node a\nnode B\nnode c\n", NodeEdit(remove="b")) == "node a\nnode c\n"


def test_removing_a_node_keeps_names_with_the_same_prefix() -> None:
    assert edit_ha_cf("node node1,node10, node2\n", NodeEdit(remove="node1")) == "node,node10, node2\n"
    assert edit_ha_cf("node node1 node10 node1.example\n", NodeEdit(remove="node1")) == "node node10 node1.example\n"


def test_replacement_node_becomes_the_preferred_node_of_groups() -> None:
    text = "node1 10.0.0.100 httpd\n# mail\nnode2 10.0.0.101\n"
    assert edit_haresources(text, NodeEdit("node9", "node1")) == text.replace("node1", "node9")
    assert edit_haresources(text, NodeEdit(remove="node1")) == text


def test_witness_and_prefer_lists_follow_node_changes() -> None:
    witness = edit_yaml("", NodeEdit("node3"), witness=True)
    assert witness == "schema: 1\nwitness: [node3]\n"
    assert edit_yaml(witness, NodeEdit("node4", "node3")) == "schema: 1\nwitness: [node4]\n"
    assert edit_yaml(witness, NodeEdit(remove="node3")) == "schema: 1\n"
    prefer = "schema: 1\ngroups:\n  web: {prefer: [node2, node3]}  # by hand\n"
    assert edit_yaml(prefer, NodeEdit(remove="node3")) == prefer.replace(", node3", "")


def test_set_majority_adds_and_removes_the_quorum_setting() -> None:
    assert set_majority("", enabled=True) == "schema: 1\nquorum: majority\n"
    assert set_majority("schema: 1\nquorum: majority\n", enabled=False) == "schema: 1\n"
    assert set_majority("", enabled=False) == ""


def test_removed_node_loses_its_fence_device() -> None:
    node1_only = "schema: 1\nfencing:\n  node1: {agent: fence_lab}\n"
    both = node1_only + "  node2:\n    agent: fence_lab\n"
    assert edit_yaml(both, NodeEdit(remove="node2")) == node1_only
    assert edit_yaml(both, NodeEdit("node3", "node2")) == both


def test_repeated_node_and_link_are_removed_too() -> None:
    text = "node a b c\nnode c c\nucast eth0 192.0.2.2\n" + "ucast eth0 192.0.2.3\n" * 2
    assert edit_ha_cf(text, NodeEdit(remove="c", old_addresses=("192.0.2.3",))) == "node a b\nucast eth0 192.0.2.2\n"


@pytest.mark.parametrize("added", [(), ("eth0 192.0.2.4",)])
@pytest.mark.parametrize(
    "links",
    [
        "{gone}udpport 695\n{kept}bcast eth1\n",
        "udpport 700\n{gone}udpport 695\nbcast eth1\nUDPPORT 696\n{kept}",
        "{gone}udpport 695\nucast6 eth0 fd00::2\n{gone}{kept}",
    ],
)
def test_removing_the_first_link_changes_no_port(links: str, added: tuple[str, ...]) -> None:
    text = "node a b c\n" + links.format(gone="ucast eth0 192.0.2.3\n", kept="ucast eth0 192.0.2.2\n")
    change = NodeEdit(remove="c", ucast=added, old_addresses=("192.0.2.3",))
    edited = edit_ha_cf(text, change)
    before, after = ({(link.media, link.port) for link in ha_cf.parse(each)[0].links} for each in (text, edited))
    assert after == before and "192.0.2.3" not in edited and edit_ha_cf(edited, change) == edited


def test_replacement_keeps_the_link_to_an_address_that_it_takes_over() -> None:
    links = "ucast eth0 192.0.2.1\nucast eth0 192.0.2.2\n"
    change = NodeEdit("c", "a", ("eth0 192.0.2.1",), ("192.0.2.1",))
    assert edit_ha_cf(f"{links}node a b\n", change) == f"{links}node b\nnode c\n"
