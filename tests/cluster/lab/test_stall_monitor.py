"""A machine stall excuses only what happened during it: the checks that allow for stalls can still fail."""

from __future__ import annotations

import time

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import assert_no_event, assert_nothing_lost, wait_event
from tests.support.cluster.stall_monitor import StallMonitor


def test_only_disruptive_stalls_and_their_recovery_are_excluded() -> None:
    stalls = StallMonitor()
    for period in ((30, 31), (5, 5.03125), (10, 10.25), (10.5, 10.75)):
        stalls.add(*period)
    assert stalls.undisturbed(0, 40) == [(0, 10), (11.75, 30), (36, 40)]
    assert stalls.undisturbed(11, 20) == [(11.75, 20)]
    assert [stalls.explains(moment) for moment in (5, 9.9, 10, 11, 12)] == [False, False, True, True, False]


@pytest.mark.system
def test_outage_is_detected_despite_an_earlier_stall(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    begun = time.monotonic()
    cluster.power_off("node1")
    cluster.wait_served(by="node2")
    wait_event(cluster, "node2", "peer-lost")
    with monkeypatch.context() as patch:
        patch.setattr(cluster, "stalls", StallMonitor())  # without the stalls that this machine happened to have
        cluster.stalls.add(begun - 2, begun - 1.9)
        with pytest.raises(AssertionError):
            assert_nothing_lost(cluster.report(begun - 2))
        with pytest.raises(AssertionError):
            assert_no_event(cluster, "node2", {"peer-lost"})
        cluster.stalls.add(begun, time.monotonic())
        assert_no_event(cluster, "node2", {"peer-lost"})
