"""Whatever the length of the node names, the accepted number of groups leaves room for an override in a heartbeat."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.config.members import check_name_room
from hbcore.config.syntax.lines import LocatedWord, ProblemReport
from hbcore.links.codec.envelope import encode
from hbcore.model.heartbeat import Heartbeat, max_groups
from hbcore.model.override import HomeOverride
from tests.support.config.profiles import parse_config
from tests.support.links.heartbeats import GROUP, KEYS, SAMPLE_HEARTBEAT


def is_accepted(name: str, nodes: int, groups: int) -> bool:
    report = ProblemReport("ha.cf")
    check_name_room([LocatedWord(name, 1)] * nodes, groups, report)
    return not report.finish()


def carries_home(name: str, nodes: int, groups: int) -> bool:
    home = HomeOverride("192.168.100.100", name, version=1_800_000_000, at_s=1_800_000_000, by="root", by_node=name)
    reports = tuple(replace(GROUP, group=number + 1) for number in range(groups))
    heartbeat = Heartbeat(
        replace(SAMPLE_HEARTBEAT.header, echoes=SAMPLE_HEARTBEAT.header.echoes * (nodes - 1)),
        replace(SAMPLE_HEARTBEAT.report, groups=reports, overrides=(home,)),
        (1,) * groups,
    )
    return name.encode() in encode(heartbeat, KEYS[3])


@pytest.mark.parametrize("nodes", [2, 3, 9])
@pytest.mark.parametrize("length", [5, 30, 31, 48, 64])
def test_override_fits_beside_the_largest_accepted_number_of_groups(nodes: int, length: int) -> None:
    name, most = "n" * length, max_groups(nodes)
    groups = max(count for count in range(most + 1) if is_accepted(name, nodes, count))
    assert carries_home(name, nodes, groups)
    assert (groups == most) == (length <= 30)


def test_longest_names_are_refused_with_the_largest_number_of_groups() -> None:
    name, most = "n" * 64, max_groups(3)
    assert not carries_home(name, 3, most)
    groups = "".join(f"node1 10.0.0.{number + 1}\n" for number in range(most))
    _, problems = parse_config(f"node {name}\n", "", groups)
    assert [problem.code for problem in problems if problem.is_refusal] == ["node-name-no-room"]
