"""A status for merging omits what the merged view would not use."""

from __future__ import annotations

from collections.abc import Callable
from unittest import mock

import pytest

from hbcore.api.analysis.cluster_view import PeerStatus, merge_statuses
from hbcore.api.schema.status import ClusterStatus
from tests.support.engine.majority import MajoritySim
from tests.support.sim.configs import build_cluster
from tests.support.sim.health_observer import status_of

NOW = 1_700_000_000.0
CHANGES: dict[str, Callable[[MajoritySim], object]] = {
    "none": lambda sim: None,
    "partition": lambda sim: sim.partition(3),
    "standby": lambda sim: sim.node(1).run_command("standby", "node2"),
    "stop": lambda sim: sim.node(1).run_command("group-stop", group="httpd1"),
    "maintenance": lambda sim: sim.node(1).run_command("maintenance-on", group="httpd1"),
}


def list_statuses(sim: MajoritySim, *, for_merging: bool) -> list[ClusterStatus]:
    with mock.patch("time.time", return_value=NOW):
        return [status for node in sim.world.machines if (status := status_of(node, for_merging=for_merging))]


@pytest.mark.parametrize("change", CHANGES)
def test_merged_view_is_the_same_as_from_whole_statuses(change: str) -> None:
    sim = MajoritySim(build_cluster(3, groups=3, exclusive_groups=1))
    assert not CHANGES[change](sim)
    for seconds in (0.001, 0.02, 1):
        sim.run(seconds)
        whole, brief = (list_statuses(sim, for_merging=for_merging) for for_merging in (False, True))
        for own in whole:
            expected, actual = (
                merge_statuses(own, [PeerStatus(one, NOW) for one in peers]) for peers in (whole, brief)
            )
            assert actual == expected


def test_only_the_owner_describes_a_started_group() -> None:
    sim = MajoritySim(build_cluster(3, groups=3))
    for status in list_statuses(sim, for_merging=True):
        assert [group.node for group in status.groups if group.resources] == [status.node]
