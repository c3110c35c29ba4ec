"""What two nodes compare of their files: the same on every version and machine."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.model.config import MS, GroupDef, GuardMode, LinkConfig, Media, Resource, Timing
from tests.support.engine.two_nodes import two_node_config


def test_group_digests_are_distinct_and_fit_32_bits() -> None:
    digests = [GroupDef(f"g{n}", ("a", "b"), (Resource("x", "script", "x"),)).digest() for n in range(64)]
    assert len(set(digests)) == 64 and max(digests) < 2**32 and max(digests) > 2**31


def test_what_must_be_equal_changes_it_and_nothing_else() -> None:
    one = two_node_config()
    (web,) = one.groups
    asked = replace(web, guard=GuardMode.REQUIRED)
    others = (
        replace(one, nodes=("node1", "node3")), replace(one, timing=Timing(deadtime_ns=600 * MS)),
        replace(one, auto_failback=False), replace(one, groups=(asked,)), replace(one, groups=()),
        replace(one, witnesses=("node2",)), replace(one, witnesses=("node1", "node2")),
    )  # fmt: skip
    assert len({one.digest(), *(other.digest() for other in others)}) == 1 + len(others)
    elsewhere = (LinkConfig("eth1", Media.UCAST, "eth1", "10.0.0.2", 694),)
    same = (replace(one, nodes=one.nodes[::-1]), replace(one, links=elsewhere))
    assert {other.digest() for other in same} == {one.digest()}


def test_who_runs_groups_and_who_only_votes() -> None:
    two = two_node_config()
    assert (two.uses_majority, two.resource_nodes, two.peers_of("node1")) == (False, two.nodes, ("node2",))
    four = replace(two, nodes=("d", "a", "c", "b"), witnesses=("c", "a"))
    assert (four.uses_majority, four.resource_nodes, four.peers_of("a")) == (True, ("d", "b"), ("d", "c", "b"))
    assert replace(four, witnesses=("a", "c")).digest() == four.digest(), "in whatever order they are named"
