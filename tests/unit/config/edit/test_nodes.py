"""A node's name comes into the files, and goes: nothing else in them changes."""

from __future__ import annotations

import pytest

from hbcore.config.edit.node_edit import Change, in_ha_cf, in_haresources, in_yaml, with_majority

HA_CF = "# ours\nnode node1 node2  # both\nucast eth0 10.0.0.1\nucast eth0 10.0.0.2\nping 10.0.0.254\n"
BOTH = "node node1 node2  # both\nucast eth0 10.0.0.1\nucast eth0 10.0.0.2\n"


@pytest.mark.parametrize(
    ("change", "old", "new"),
    [
        (Change("node3"), "# both\n", "# both\nnode node3\n"),
        (Change("node3", ucast=("eth0 10.0.0.3",)), "# both\nucast eth0 10.0.0.1\nucast eth0 10.0.0.2\n",
         "# both\nnode node3\nucast eth0 10.0.0.1\nucast eth0 10.0.0.2\nucast eth0 10.0.0.3\n"),
        (Change("node3", "node1"), "node node1 node2  # both\n", "node node2  # both\nnode node3\n"),
        (Change(drop="node2"), "node node1 node2  # both", "node node1  # both"),
        (Change("node2"), "", ""),
        (Change(ucast=("eth0 10.0.0.2",)), "", ""),
        (Change(drop="node2", gone=("10.0.0.2",)), BOTH, "node node1  # both\nucast eth0 10.0.0.1\n"),
    ],
)  # fmt: skip
def test_ha_cf(change: Change, old: str, new: str) -> None:
    made = in_ha_cf(HA_CF, change)
    assert made == HA_CF.replace(old, new, 1) if old else made == HA_CF
    assert in_ha_cf(made, change) == made


def test_a_node_with_a_line_of_its_own_takes_it_along() -> None:
    assert in_ha_cf("node a\nnode B\nnode c\n", Change(drop="b")) == "node a\nnode c\n"


def test_a_name_that_begins_like_another_one_is_another_one() -> None:
    assert in_ha_cf("node node1,node10, node2\n", Change(drop="node1")) == "node,node10, node2\n"
    assert in_ha_cf("node node1 node10 node1.example\n", Change(drop="node1")) == "node node10 node1.example\n"


def test_groups_of_a_node_that_is_replaced_are_at_home_on_the_new_one() -> None:
    text = "node1 10.0.0.100 httpd\n# mail\nnode2 10.0.0.101\n"
    assert in_haresources(text, Change("node9", "node1")) == text.replace("node1", "node9")
    assert in_haresources(text, Change(drop="node1")) == text


def test_hbcore_yaml() -> None:
    witness = in_yaml("", Change("node3"), witness=True)
    assert witness == "schema: 1\nwitness: [node3]\n"
    assert in_yaml(witness, Change("node4", "node3")) == "schema: 1\nwitness: [node4]\n"
    assert in_yaml(witness, Change(drop="node3")) == "schema: 1\n"
    prefer = "schema: 1\ngroups:\n  web: {prefer: [node2, node3]}  # by hand\n"
    assert in_yaml(prefer, Change(drop="node3")) == prefer.replace(", node3", "")


def test_both_have_to_agree_for_a_while() -> None:
    assert with_majority("", wanted=True) == "schema: 1\nquorum: majority\n"
    assert with_majority("schema: 1\nquorum: majority\n", wanted=False) == "schema: 1\n"
    assert with_majority("", wanted=False) == ""


def test_removed_node_loses_its_fence_device() -> None:
    kept = "schema: 1\nfencing:\n  node1: {agent: fence_lab}\n"
    both = kept + "  node2:\n    agent: fence_lab\n"
    assert in_yaml(both, Change(drop="node2")) == kept
    assert in_yaml(both, Change("node3", "node2")) == both
