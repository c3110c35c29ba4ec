"""Clusters of up to 32 nodes, their witnesses, and who takes a group: real files, read as `hbctl check` does.

Must not know how anything is read. `many` lifts the one bound that may keep a version to two nodes.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.admin.check import unicast
from hbcore.admin.check.preflight import format_problems, run_preflight
from hbcore.config import members
from hbcore.config.load import LoadResult, load_config
from hbcore.model.config import ClusterConfig, Severity
from hbcore.model.heartbeat import MAX_NODES
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.paths import ROOT

MCAST = "mcast eth0 225.0.0.1 694 1 0\n"
WEB = "node1 10.0.0.100/24 httpd\n"


@pytest.fixture
def many(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(members, "MAX_CLUSTER_NODES", MAX_NODES)


def names(count: int) -> list[str]:
    return [f"node{number}" for number in range(1, count + 1)]


def files(ha_cf: str, yaml: str = "", haresources: str = WEB) -> dict[str, str]:
    return {**BASE, "ha.cf": ha_cf, "haresources": haresources, "hbcore.yaml": "schema: 1\n" + yaml}


def cluster(count: int, yaml: str = "", haresources: str = WEB, media: str = MCAST) -> dict[str, str]:
    """One line `node` for each, before the media."""
    return files("".join(f"node {name}\n" for name in names(count)) + media, yaml, haresources)


def told(loaded: LoadResult) -> list[str]:
    return [line for line in format_problems(loaded.problems) if not line.startswith("authkeys")]


def read(directory: Path, given: dict[str, str], me: str | None = None) -> ClusterConfig:
    loaded = load_config(write_config(directory, given), me)
    assert loaded.config is not None, told(loaded)
    return loaded.config


# -- as long as the engine runs two ----------------------------------------------------------------------------------


@pytest.mark.parametrize("media", [MCAST, MCAST + "baud 115200\nserial /dev/ttyS0\n", "ucast eth0 10.0.0.2\n"])
@pytest.mark.parametrize("yaml", ["", "witness: [node3]\n", "witness: [node9]\ngroups: {10.0.0.100: {prefer: [x]}}\n"])
def test_more_nodes_than_the_engine_runs_are_refused_by_one_sentence(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, media: str, yaml: str
) -> None:
    monkeypatch.setattr(members, "MAX_CLUSTER_NODES", 2)
    examined = run_preflight(write_config(tmp_path / "ha.d", cluster(4, yaml, media=media)), check_host=False)
    assert examined.config is None
    assert format_problems(p for p in examined.problems if p.severity is Severity.ERROR) == [
        "ha.cf:3: error: node3 makes 4 nodes, but this version runs at most 2: remove the others"
    ]


# -- what is accepted ------------------------------------------------------------------------------------------------


@pytest.mark.usefixtures("many")
@pytest.mark.parametrize("count", [2, 3, 5, 32])
def test_each_number_of_nodes_loads_in_one_line_or_in_many(tmp_path: Path, count: int) -> None:
    lines = read(tmp_path / "lines", cluster(count), f"NODE{count}")
    one = read(tmp_path / "one", files(f"node {' '.join(names(count))}\n" + MCAST))
    assert lines.nodes == one.nodes == tuple(names(count)) and lines.digest() == one.digest()
    assert (lines.uses_majority, lines.resource_nodes, lines.witnesses) == (count > 2, lines.nodes, ())
    assert lines.groups[0].prefer == lines.nodes


@pytest.mark.usefixtures("many")
def test_33_nodes_are_too_many(tmp_path: Path) -> None:
    assert told(load_config(write_config(tmp_path / "ha.d", cluster(33)))) == [
        "ha.cf:33: error: node33 makes 33 nodes, but this version runs at most 32: remove the others"
    ]


@pytest.mark.usefixtures("many")
@pytest.mark.parametrize(
    ("home", "yaml", "order"),
    [
        ("node1", "", "1 2 3 4 5"),
        ("node3", "", "3 1 2 4 5"),
        ("node3", "groups: {10.0.0.100: {prefer: [node5]}}\n", "3 5 1 2 4"),
        ("node3", "groups: {10.0.0.100: {prefer: [NODE5, node2]}}\n", "3 5 2 1 4"),
        ("node3", "groups:\n  10.0.0.100:\n    prefer:\n    - node3\n    - node4\n", "3 4 1 2 5"),
        ("node3", "groups: {10.0.0.100: {prefer: []}}\n", "3 1 2 4 5"),
        ("node3", "witness: [node1]\n", "3 2 4 5"),
        ("node3", "witness: [node5, node1]\ngroups: {10.0.0.100: {prefer: [node4]}}\n", "3 4 2"),
        ("node3", "witness:\n", "3 1 2 4 5"),
    ],
)
def test_who_takes_a_group(tmp_path: Path, home: str, yaml: str, order: str) -> None:
    config = read(tmp_path / "ha.d", cluster(5, yaml, f"{home} 10.0.0.100/24 httpd\n"))
    assert config.groups[0].prefer == tuple(f"node{number}" for number in order.split())
    assert set(config.groups[0].prefer) == set(config.resource_nodes)
    assert set(config.witnesses) == set(config.nodes) - set(config.resource_nodes)


def examples() -> Iterator[dict[str, str]]:
    """Each section of docs/guide/quorum.md that has files: a whole directory of them, by name."""
    for section in (ROOT / "docs/guide/quorum.md").read_text().split("\n## ")[1:]:
        if files := {f[2]: f[1] for f in re.finditer(r"```\n(# /etc/ha\.d/([\w.]+).*?)```", section, re.DOTALL)}:
            yield files


@pytest.mark.usefixtures("many")
def test_the_documents_examples_are_right(tmp_path: Path) -> None:
    three, witness = examples()
    assert sorted(three) == sorted(witness) == sorted(BASE)
    for name, given in (("three", three), ("witness", witness)):
        assert told(load_config(write_config(tmp_path / name, given), "node3")) == []
        problems = run_preflight(tmp_path / name, "node2", check_host=False).problems
        assert [p.code for p in problems if p.severity is not Severity.NOTE] == ["key-weak"], (
            "the key is to be replaced"
        )
    config = load_config(tmp_path / "three").config
    assert config is not None and [group.prefer for group in config.groups] == [
        ("node1", "node3", "node2"), ("node2", "node1", "node3"),
    ]  # fmt: skip
    config = load_config(tmp_path / "witness").config
    assert config is not None and (config.witnesses, config.resource_nodes) == (("node3",), ("node1", "node2"))
    assert config.groups[0].prefer == config.resource_nodes


# -- what is told ----------------------------------------------------------------------------------------------------

PREFER = "groups:\n  10.0.0.100:\n    prefer: "
MISTAKES = {
    "a witness misspelt": (3, "witness: [nod3]\n", "hbcore.yaml:2: error: there is no node nod3 in ha.cf; did you mean "
                           "node3?"),
    "a witness with its domain": (3, "witness: [node2.example.com]\n", "hbcore.yaml:2: error: there is no node "
                                  "node2.example.com in ha.cf; did you mean node2?"),
    "a witness of nowhere": (3, "witness:\n- node3\n- xyz\n", "hbcore.yaml:4: error: there is no node xyz in ha.cf: "
                             "write one of node1, node2, node3"),
    "no list": (3, "witness: node3\n", "hbcore.yaml:2: error: witness takes a list of nodes: write `witness: [node3]`"),
    "no list of two": (5, "witness: node3, node4\n", "hbcore.yaml:2: error: witness takes a list of nodes: write "
                       "`witness: [node3, node4]`"),
    "a list in a list": (3, "witness: [[node3]]\n", "hbcore.yaml:2: error: a list is not the name of a node: write "
                         "what `uname -n` prints there, at most 64 characters"),
    "an address": (3, "witness: [10.0.0.3]\n", "hbcore.yaml:2: error: 10.0.0.3 is an address, but a node is named by "
                   "what `uname -n` prints there: write that"),
    "a witness twice": (5, "witness: [node3, NODE3]\n", "hbcore.yaml:2: error: node3 stands twice in witness: remove "
                        "one"),
    "the key misspelt": (3, "witnes: [node3]\n", "hbcore.yaml:2: error: the file has no key witnes; did you mean "
                         "witness?"),
    "only one is left": (3, "witness: [node3, node2]\n", "hbcore.yaml:2: error: two nodes at least must be left to run "
                         "groups, and here is left: node1. Name fewer witnesses"),
    "one of two": (2, "witness: [node2]\n", "hbcore.yaml:2: error: two nodes at least must be left to run groups, and "
                   "here is left: node1. Name fewer witnesses"),
    "none is left": (3, "witness:\n- node3\n- node2\n- node1\n", "hbcore.yaml:5: error: two nodes at least must be "
                     "left to run groups, and here is left: none. Name fewer witnesses"),
    "a group of a witness": (3, "witness: [node1]\n", "haresources:1: error: node1 is a witness and runs no group: "
                             "begin the line with one of node2, node3"),
    "prefer misspelt": (3, PREFER + "[nde2]\n", "hbcore.yaml:4: error: there is no node nde2 in ha.cf; did you mean "
                        "node2?"),
    "prefer a witness": (3, "witness: [node3]\n" + PREFER + "[node2, node3]\n", "hbcore.yaml:5: error: node3 is a "
                         "witness and runs no group: remove it here"),
    "prefer is no list": (3, PREFER + "node2\n", "hbcore.yaml:4: error: prefer takes a list of nodes: write `prefer: "
                          "[node2]`"),
    "prefer another home": (3, PREFER + "[node2, node1]\n", "hbcore.yaml:4: warning: node1 comes first in any case, "
                            "since the group's line in haresources begins with it: write it first here, or leave it "
                            "out"),
}  # fmt: skip


@pytest.mark.usefixtures("many")
@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_is_told_once_in_its_line(tmp_path: Path, name: str) -> None:
    count, yaml, sentence = MISTAKES[name]
    loaded = load_config(write_config(tmp_path / "ha.d", cluster(count, yaml)))
    assert told(loaded) == [sentence]
    assert (loaded.config is None) is ("error" in sentence)


@pytest.mark.usefixtures("many")
def test_a_serial_line_is_for_two_nodes(tmp_path: Path) -> None:
    media = MCAST + "baud 115200\nserial /dev/ttyS0\n"
    assert told(load_config(write_config(tmp_path / "two", cluster(2, media=media)))) == []
    assert told(load_config(write_config(tmp_path / "three", cluster(3, media=media)))) == [
        "ha.cf:6: error: /dev/ttyS0 joins only two machines, but there are 3 nodes: write mcast or bcast, which "
        "reach all"
    ]


@pytest.mark.usefixtures("many")
def test_a_faulty_line_of_a_node_does_not_make_its_groups_faulty(tmp_path: Path) -> None:
    given = cluster(3, "witness: [node2]\n", "node3 10.0.0.100/24 httpd\n")
    for name, line in (("blank", "node\u00a0node3"), ("word", "nodes node3")):
        wrong = {**given, "ha.cf": given["ha.cf"].replace("node node3", line)}
        assert [line.partition(": ")[0] for line in told(load_config(write_config(tmp_path / name, wrong)))] == [
            "ha.cf:3"
        ]


VOTES = "nodes need {} for a majority, so they survive no more failures than {} do: "


@pytest.mark.usefixtures("many")
@pytest.mark.parametrize(
    ("count", "yaml", "note"),
    [
        (2, "", ""),
        (3, "", ""),
        (3, "witness: [node3]\n", ""),
        (4, "", "ha.cf:4: note: 4 " + VOTES.format(3, 3) + "add a witness"),
        (4, "witness: [node2]\n", "ha.cf:4: note: 4 " + VOTES.format(3, 3) + "remove the witness node2, or add a node"),
        (30, "", "ha.cf:30: note: 30 " + VOTES.format(16, 29) + "add a witness"),
        (32, "", ""),  # there is no room for one more
    ],
)
def test_an_even_number_of_votes_is_noted(tmp_path: Path, count: int, yaml: str, note: str) -> None:
    loaded = load_config(write_config(tmp_path / "ha.d", cluster(count, yaml)))
    assert told(loaded) == [note] * bool(note) and loaded.config is not None


# -- ucast lines, which reach one machine each -----------------------------------------------------------------------

HOSTS = "127.0.0.1 localhost\n10.0.0.1 node1.example.com node1\n10.0.0.2 Node2 # the second\n10.0.0.3 node3\n"
FEW = "ha.cf:{}: error: {} ucast lines leave out one of the 3 nodes: write one for each node, on each device"


@pytest.mark.usefixtures("many")
@pytest.mark.parametrize(
    ("targets", "own", "error"),
    [
        ("eth0 1, eth0 2, eth0 3", "10.0.0.1", ""),  # the same file on all nodes
        ("eth0 1, eth0 2, eth0 3", "", ""),  # this node's device has no address yet
        ("eth0 2, eth0 3", "10.0.0.1", ""),  # written for this node
        ("eth1 2, eth2 3", "10.0.0.1", ""),  # a cable to each
        ("eth0 2", "10.0.0.1", "ha.cf:4: error: no ucast line names node3: write `ucast eth0 ADDRESS` for each node "
                               "that is missing"),
        ("eth0 1, eth0 3", "10.0.0.1", "ha.cf:5: error: no ucast line names node2: write `ucast eth0 ADDRESS` for each "
                                       "node that is missing"),
        ("eth0 1, eth0 2, eth0 3, eth1 8, eth1 9", "10.0.0.1", FEW.format(8, 5)),
        ("eth1 9", "", FEW.format(4, 1).replace("lines leave", "line leaves")),
    ],
)  # fmt: skip
def test_each_node_needs_a_ucast_line(tmp_path: Path, targets: str, own: str, error: str) -> None:
    (tmp_path / "hosts").write_text(HOSTS)
    media = re.sub(r"(eth\d) (\d),? ?", r"ucast \1 10.0.0.\2\n", targets)
    config = read(tmp_path / "ha.d", cluster(3, media=media))
    assert format_problems(unicast.find_problems(config, "node1", {own}, tmp_path / "hosts")) == [error] * bool(error)


@pytest.mark.usefixtures("many")
def test_check_refuses_files_whose_ucast_lines_leave_out_a_node(tmp_path: Path) -> None:
    directory = write_config(tmp_path / "ha.d", cluster(3, media="ucast eth0 10.0.0.2\n"))
    examined = run_preflight(directory, check_host=False)
    assert examined.config is None and "ucast-few" in [p.code for p in examined.problems]
    assert (
        run_preflight(
            write_config(tmp_path / "two", cluster(2, media="ucast eth0 10.0.0.2\n")), check_host=False
        ).config
        is not None
    )


# -- on the machine itself -------------------------------------------------------------------------------------------


@pytest.mark.usefixtures("many")
def test_a_witness_needs_no_scripts_and_no_network_for_groups(tmp_path: Path) -> None:
    web = "node1 203.0.113.77 httpd no-such-script\n"
    directory = write_config(
        tmp_path / "ha.d", cluster(3, "witness: [node3]\nguard: auto\n", web, MCAST.replace("eth0", "lo"))
    )
    here = {node: {p.code for p in run_preflight(directory, node).problems} for node in ("node2", "node3")}
    assert here["node2"] - here["node3"] == {"script-missing", "vip-no-subnet"}
    assert run_preflight(directory, "node3").config is not None and run_preflight(directory, "node2").config is None
