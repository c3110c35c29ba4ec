"""Test the digests by which nodes compare their configurations, and the node lists derived from one."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.model.config import MS, GroupDef, GuardMode, LinkConfig, Media, Resource, Timing
from tests.support.engine.two_nodes import two_node_config


def test_group_digests_are_distinct_and_fit_32_bits() -> None:
    digests = [GroupDef(f"g{n}", ("a", "b"), (Resource("x", "script", "x"),)).digest() for n in range(64)]
    assert len(set(digests)) == 64 and max(digests) < 2**32 and max(digests) > 2**31


def test_config_digest_covers_only_settings_that_must_match() -> None:
    config = two_node_config()
    (web,) = config.groups
    guarded = replace(web, guard=GuardMode.REQUIRED)
    different = (
        replace(config, nodes=("node1", "node3")),
        replace(config, timing=Timing(deadtime_ns=600 * MS)),
        replace(config, auto_failback=False),
        replace(config, groups=(guarded,)),
        replace(config, groups=()),
        replace(config, witnesses=("node2",)),
        replace(config, witnesses=("node1", "node2")),
    )
    assert len({config.digest(), *(other.digest() for other in different)}) == 1 + len(different)
    other_links = (LinkConfig("eth1", Media.UCAST, "eth1", "10.0.0.2", 694),)
    equivalent = (replace(config, nodes=config.nodes[::-1]), replace(config, links=other_links))
    assert {other.digest() for other in equivalent} == {config.digest()}


def test_witnesses_are_peers_but_not_resource_nodes() -> None:
    two = two_node_config()
    assert (two.uses_majority, two.resource_nodes, two.peers_of("node1")) == (False, two.nodes, ("node2",))
    four = replace(two, nodes=("d", "a", "c", "b"), witnesses=("c", "a"))
    assert (four.uses_majority, four.resource_nodes, four.peers_of("a")) == (True, ("d", "b"), ("d", "c", "b"))
    assert replace(four, witnesses=("a", "c")).digest() == four.digest(), "the order of the witnesses does not matter"
