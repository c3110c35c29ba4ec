"""Test configurations of up to 32 nodes: witnesses, preference order and ucast lines.

The tests write real files and load them as `hbctl config check` does.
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
    """Allow as many nodes as the heartbeat format supports."""
    monkeypatch.setattr(members, "MAX_CLUSTER_NODES", MAX_NODES)


def node_names(count: int) -> list[str]:
    return [f"node{number}" for number in range(1, count + 1)]


def config_files(ha_cf: str, yaml: str = "", haresources: str = WEB) -> dict[str, str]:
    return {**BASE, "ha.cf": ha_cf, "haresources": haresources, "hbcore.yaml": "schema: 1\n" + yaml}


def cluster_files(count: int, yaml: str = "", haresources: str = WEB, media: str = MCAST) -> dict[str, str]:
    """Return the files of a cluster whose ha.cf has `count` `node` lines followed by `media`."""
    return config_files("".join(f"node {name}\n" for name in node_names(count)) + media, yaml, haresources)


def messages(loaded: LoadResult) -> list[str]:
    return [line for line in format_problems(loaded.problems) if not line.startswith("authkeys")]


def load_valid(directory: Path, contents: dict[str, str], local_node: str | None = None) -> ClusterConfig:
    loaded = load_config(write_config(directory, contents), local_node)
    assert loaded.config is not None, messages(loaded)
    return loaded.config


# -- node limit --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("media", [MCAST, MCAST + "baud 115200\nserial /dev/ttyS0\n", "ucast eth0 10.0.0.2\n"])
@pytest.mark.parametrize("yaml", ["", "witness: [node3]\n", "witness: [node9]\ngroups: {10.0.0.100: {prefer: [x]}}\n"])
def test_exceeding_the_node_limit_gives_a_single_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, media: str, yaml: str
) -> None:
    monkeypatch.setattr(members, "MAX_CLUSTER_NODES", 2)
    result = run_preflight(write_config(tmp_path / "ha.d", cluster_files(4, yaml, media=media)), check_host=False)
    assert result.config is None
    assert format_problems(p for p in result.problems if p.severity is Severity.ERROR) == [
        "ha.cf:3: error: 4 nodes exceed the maximum of 2: remove node3 and any nodes after it"
    ]


@pytest.mark.parametrize(("count", "codes"), [(9, []), (11, ["nodes-unsupported"]), (32, ["nodes-unsupported"])])
def test_unicast_on_two_networks_is_accepted_at_any_size(tmp_path: Path, count: int, codes: list[str]) -> None:
    media = "".join(f"ucast eth{net} 10.0.{net}.{node + 1}\n" for net in range(2) for node in range(count))
    loaded = load_config(write_config(tmp_path / "ha.d", cluster_files(count, media=media)))
    assert loaded.config is not None
    assert [problem.code for problem in loaded.problems if problem.code != "key-weak"] == codes


# -- valid configurations ----------------------------------------------------------------------------------------------


@pytest.mark.usefixtures("many")
@pytest.mark.parametrize("count", [2, 3, 5, 32])
def test_nodes_on_one_line_or_separate_lines_are_equivalent(tmp_path: Path, count: int) -> None:
    separate = load_valid(tmp_path / "lines", cluster_files(count), f"NODE{count}")
    combined = load_valid(tmp_path / "one", config_files(f"node {' '.join(node_names(count))}\n" + MCAST))
    assert separate.nodes == combined.nodes == tuple(node_names(count)) and separate.digest() == combined.digest()
    assert (separate.uses_majority, separate.resource_nodes, separate.witnesses) == (count > 2, separate.nodes, ())
    assert separate.groups[0].prefer == separate.nodes


@pytest.mark.usefixtures("many")
def test_33_nodes_are_rejected(tmp_path: Path) -> None:
    assert messages(load_config(write_config(tmp_path / "ha.d", cluster_files(33)))) == [
        "ha.cf:33: error: 33 nodes exceed the maximum of 32: remove node33 and any nodes after it"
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
def test_preference_order_is_preferred_node_then_prefer_list_then_ha_cf(
    tmp_path: Path, home: str, yaml: str, order: str
) -> None:
    config = load_valid(tmp_path / "ha.d", cluster_files(5, yaml, f"{home} 10.0.0.100/24 httpd\n"))
    assert config.groups[0].prefer == tuple(f"node{number}" for number in order.split())
    assert set(config.groups[0].prefer) == set(config.resource_nodes)
    assert set(config.witnesses) == set(config.nodes) - set(config.resource_nodes)


def documented_examples() -> Iterator[dict[str, str]]:
    """Yield the example files, by name, of each section of docs/reference/quorum.md that has any."""
    for section in (ROOT / "docs/reference/quorum.md").read_text().split("\n## ")[1:]:
        if files := {f[2]: f[1] for f in re.finditer(r"```\w+\n(# /etc/ha\.d/([\w.]+).*?)```", section, re.DOTALL)}:
            yield files


@pytest.mark.usefixtures("many")
def test_documented_examples_are_valid(tmp_path: Path) -> None:
    three, witness = documented_examples()
    assert sorted(three) == sorted(witness) == sorted(BASE)
    for name, contents in (("three", three), ("witness", witness)):
        assert messages(load_config(write_config(tmp_path / name, contents), "node3")) == []
        problems = run_preflight(tmp_path / name, "node2", check_host=False).problems
        assert [p.code for p in problems if p.severity is not Severity.NOTE] == ["key-guessable"], (
            "the example key is a placeholder"
        )
    config = load_config(tmp_path / "three").config
    assert config is not None and [group.prefer for group in config.groups] == [
        ("node1", "node3", "node2"),
        ("node2", "node1", "node3"),
    ]
    config = load_config(tmp_path / "witness").config
    assert config is not None and (config.witnesses, config.resource_nodes) == (("node3",), ("node1", "node2"))
    assert config.groups[0].prefer == config.resource_nodes


# -- errors, warnings and notes ----------------------------------------------------------------------------------------

PREFER = "groups:\n  10.0.0.100:\n    prefer: "
MISTAKES = {
    "a witness misspelt": (3, "witness: [nod3]\n", "hbcore.yaml:2: error: node nod3 is not in ha.cf; did you mean "
                           "node3?"),
    "a witness with its domain": (3, "witness: [node2.example.com]\n", "hbcore.yaml:2: error: node "
                                  "node2.example.com is not in ha.cf; did you mean node2?"),
    "a witness of nowhere": (3, "witness:\n- node3\n- xyz\n", "hbcore.yaml:4: error: node xyz is not in ha.cf: "
                             "use one of node1, node2, node3"),
    "no list": (3, "witness: node3\n", "hbcore.yaml:2: error: witness takes a list of nodes: use `witness: [node3]`"),
    "no list of two": (5, "witness: node3, node4\n", "hbcore.yaml:2: error: witness takes a list of nodes: use "
                       "`witness: [node3, node4]`"),
    "a list in a list": (3, "witness: [[node3]]\n", "hbcore.yaml:2: error: a list is not a valid node name: use "
                         "the output of `uname -n` on that node (at most 64 characters)"),
    "an address": (3, "witness: [10.0.0.3]\n", "hbcore.yaml:2: error: 10.0.0.3 is an address, not a node name: "
                   "use the output of `uname -n` on that node"),
    "a witness twice": (5, "witness: [node3, NODE3]\n", "hbcore.yaml:2: error: node3 appears twice in witness: remove "
                        "one"),
    "the key misspelt": (3, "witnes: [node3]\n", "hbcore.yaml:2: error: unknown key witnes in the file; did you mean "
                         "witness?"),
    "only one is left": (3, "witness: [node3, node2]\n", "hbcore.yaml:2: error: too many witnesses: at least two nodes "
                         "must be able to run groups (remaining: node1)"),
    "one of two": (2, "witness: [node2]\n", "hbcore.yaml:2: error: too many witnesses: at least two nodes "
                         "must be able to run groups (remaining: node1)"),
    "none is left": (3, "witness:\n- node3\n- node2\n- node1\n", "hbcore.yaml:5: error: too many witnesses: at least "
                     "two nodes must be able to run groups (remaining: none)"),
    "a group of a witness": (3, "witness: [node1]\n", "haresources:1: error: node1 is a witness and cannot run groups: "
                             "start the line with one of node2, node3"),
    "prefer misspelt": (3, PREFER + "[nde2]\n", "hbcore.yaml:4: error: node nde2 is not in ha.cf; did you mean "
                        "node2?"),
    "prefer a witness": (3, "witness: [node3]\n" + PREFER + "[node2, node3]\n", "hbcore.yaml:5: error: node3 is a "
                         "witness and cannot run groups: remove it from this list"),
    "prefer is no list": (3, PREFER + "node2\n", "hbcore.yaml:4: error: prefer takes a list of nodes: use `prefer: "
                          "[node2]`"),
    "prefer another home": (3, PREFER + "[node2, node1]\n", "hbcore.yaml:4: warning: the position of node1 in this "
                            "list is ignored, because the preferred node in haresources always comes first: "
                            "list it first, or omit it"),
}  # fmt: skip


@pytest.mark.usefixtures("many")
@pytest.mark.parametrize("name", MISTAKES)
def test_invalid_witness_or_prefer_setting_is_reported_once_on_its_line(tmp_path: Path, name: str) -> None:
    count, yaml, expected = MISTAKES[name]
    loaded = load_config(write_config(tmp_path / "ha.d", cluster_files(count, yaml)))
    assert messages(loaded) == [expected]
    assert (loaded.config is None) is ("error" in expected)


@pytest.mark.usefixtures("many")
def test_serial_link_is_rejected_with_more_than_two_nodes(tmp_path: Path) -> None:
    media = MCAST + "baud 115200\nserial /dev/ttyS0\n"
    assert messages(load_config(write_config(tmp_path / "two", cluster_files(2, media=media)))) == []
    assert messages(load_config(write_config(tmp_path / "three", cluster_files(3, media=media)))) == [
        "ha.cf:6: error: serial link /dev/ttyS0 connects only two of the 3 nodes: use mcast or bcast instead"
    ]


@pytest.mark.usefixtures("many")
def test_invalid_node_line_causes_no_errors_in_its_groups(tmp_path: Path) -> None:
    contents = cluster_files(3, "witness: [node2]\n", "node3 10.0.0.100/24 httpd\n")
    for name, line in (("blank", "node\u00a0node3"), ("word", "nodes node3")):
        invalid = {**contents, "ha.cf": contents["ha.cf"].replace("node node3", line)}
        assert [line.partition(": ")[0] for line in messages(load_config(write_config(tmp_path / name, invalid)))] == [
            "ha.cf:3"
        ]


EVEN_VOTES_NOTE = "nodes needs {} votes for quorum, so it tolerates no more failures than a cluster of {}: "


@pytest.mark.usefixtures("many")
@pytest.mark.parametrize(
    ("count", "yaml", "note"),
    [
        (2, "", ""),
        (3, "", ""),
        (3, "witness: [node3]\n", ""),
        (4, "", "ha.cf:4: note: a cluster of 4 " + EVEN_VOTES_NOTE.format(3, 3) + "add a witness"),
        (
            4,
            "witness: [node2]\n",
            "ha.cf:4: note: a cluster of 4 " + EVEN_VOTES_NOTE.format(3, 3) + "remove witness node2, or add a node",
        ),
        (8, "", "ha.cf:8: note: a cluster of 8 " + EVEN_VOTES_NOTE.format(5, 7) + "add a witness"),
    ],
)
def test_even_number_of_votes_gives_a_note(tmp_path: Path, count: int, yaml: str, note: str) -> None:
    loaded = load_config(write_config(tmp_path / "ha.d", cluster_files(count, yaml)))
    assert messages(loaded) == [note] * bool(note) and loaded.config is not None


# -- ucast lines -------------------------------------------------------------------------------------------------------

HOSTS = "127.0.0.1 localhost\n10.0.0.1 node1.example.com node1\n10.0.0.2 Node2 # the second\n10.0.0.3 node3\n"
TOO_FEW_UCAST = "ha.cf:{}: error: {} ucast lines do not cover all 3 nodes: add one per node on each interface"


@pytest.mark.usefixtures("many")
@pytest.mark.parametrize(
    ("targets", "own", "error"),
    [
        ("eth0 1, eth0 2, eth0 3", "10.0.0.1", ""),  # the same file on all nodes
        ("eth0 1, eth0 2, eth0 3", "", ""),  # this node's interface has no address yet
        ("eth0 2, eth0 3", "10.0.0.1", ""),  # written for this node
        ("eth1 2, eth2 3", "10.0.0.1", ""),  # a direct cable to each peer
        ("eth0 2", "10.0.0.1", "ha.cf:4: error: no ucast line for node3: add `ucast eth0 ADDRESS` for each "
                               "missing node"),
        ("eth0 1, eth0 3", "10.0.0.1", "ha.cf:5: error: no ucast line for node2: add `ucast eth0 ADDRESS` for each "
                                       "missing node"),
        ("eth0 1, eth0 2, eth0 3, eth1 8, eth1 9", "10.0.0.1", TOO_FEW_UCAST.format(8, 5)),
        ("eth1 9", "", TOO_FEW_UCAST.format(4, 1).replace("lines do", "line does")),
    ],
)  # fmt: skip
def test_each_node_needs_a_ucast_line(tmp_path: Path, targets: str, own: str, error: str) -> None:
    (tmp_path / "hosts").write_text(HOSTS)
    media = re.sub(r"(eth\d) (\d),? ?", r"ucast \1 10.0.0.\2\n", targets)
    config = load_valid(tmp_path / "ha.d", cluster_files(3, media=media))
    assert format_problems(unicast.find_problems(config, "node1", {own}, tmp_path / "hosts")) == [error] * bool(error)


@pytest.mark.usefixtures("many")
def test_check_rejects_ucast_lines_that_omit_a_node(tmp_path: Path) -> None:
    directory = write_config(tmp_path / "ha.d", cluster_files(3, media="ucast eth0 10.0.0.2\n"))
    result = run_preflight(directory, check_host=False)
    assert result.config is None and "ucast-too-few" in [p.code for p in result.problems]
    assert (
        run_preflight(
            write_config(tmp_path / "two", cluster_files(2, media="ucast eth0 10.0.0.2\n")), check_host=False
        ).config
        is not None
    )


# -- host checks -------------------------------------------------------------------------------------------------------


@pytest.mark.usefixtures("many")
def test_witness_needs_no_resource_scripts_or_vip_subnet(tmp_path: Path) -> None:
    web = "node1 203.0.113.77 httpd no-such-script\n"
    directory = write_config(
        tmp_path / "ha.d", cluster_files(3, "witness: [node3]\nguard: auto\n", web, MCAST.replace("eth0", "lo"))
    )
    codes = {node: {p.code for p in run_preflight(directory, node).problems} for node in ("node2", "node3")}
    assert codes["node2"] - codes["node3"] == {"script-missing", "address-no-subnet"}
    assert run_preflight(directory, "node3").config is not None and run_preflight(directory, "node2").config is None


POWER_DEVICE = "{agent: fence_ipmilan, ip: 10.9.0.1}"
DISK_DEVICE = "{agent: fence_scsi, devices: /dev/sdb, key: a1}"


@pytest.mark.parametrize(
    ("count", "yaml", "is_valid"),
    [
        (2, "", False),
        (2, f"fencing: {{node1: {POWER_DEVICE}}}", False),
        (2, f"fencing: {{node1: {POWER_DEVICE}, node2: {DISK_DEVICE}}}", False),
        (2, f"fencing: {{node1: {POWER_DEVICE}, node2: {{agent: fence_ipmilan, ip: 10.9.0.2}}}}", True),
        (3, "witness: [node3]", True),
    ],
)
def test_untrusted_arp_needs_a_majority_or_power_fencing(tmp_path: Path, count: int, yaml: str, is_valid: bool) -> None:
    loaded = load_config(write_config(tmp_path, cluster_files(count, f"arp_replies: untrusted\n{yaml}\n")))
    if is_valid:
        assert loaded.config is not None and not loaded.config.trusts_arp
    else:
        assert loaded.config is None and "arp-untrusted-unfenced" in [problem.code for problem in loaded.problems]


@pytest.mark.parametrize(
    ("delay", "code"), [("0", "time-zero"), ("100ms", "fence-delay-range"), ("3601", "fence-delay-range")]
)
def test_fence_delay_out_of_range_is_refused(tmp_path: Path, delay: str, code: str) -> None:
    loaded = load_config(write_config(tmp_path, cluster_files(2, f"timing: {{fence_delay: {delay}}}\n")))
    assert [problem.code for problem in loaded.problems if problem.severity is Severity.ERROR] == [code]
