"""Search all interleavings of the version protocol; see `tests.sim.model.versions`."""

from __future__ import annotations

import pytest

from tests.sim.model.versions import VersionModel
from tests.sim.scenarios.lifecycle_scenario import LifecycleScenario


@pytest.mark.parametrize(
    ("size", "witnesses", "budget"),
    [
        (2, 0, 3),
        (3, 1, 2),
        (3, 0, 2),
        *(pytest.param(*case, marks=pytest.mark.slow) for case in ((2, 0, 4), (3, 1, 3))),
    ],
)
def test_no_change_is_discarded_and_nodes_converge_or_report_it(size: int, witnesses: int, budget: int) -> None:
    assert VersionModel(size, witnesses).search(budget) > 100


def test_higher_number_alone_would_discard_a_change() -> None:
    with pytest.raises(AssertionError):
        VersionModel(2, is_ancestor=lambda *_: True).search(3)


def test_simulated_nodes_commit_edited_files_unless_they_stop_the_database() -> None:
    candidates = map(LifecycleScenario, range(100))
    scenario = next(item for item in candidates if len(item.world.machines) == 2 and not item.checks)
    for machine in scenario.world.machines:
        machine.boot()
        scenario.roll_out(machine)
    scenario.world.run(5)
    for services, version in ((("mysqld::moved", "proxy"), 1), (("mysqld", "proxy"), 2)):
        config = scenario.build_config({"first": services}, 2)
        scenario.edited_files = dict.fromkeys(config.nodes, config)
        scenario.world.run(4)
        assert scenario.desired_config.version.number == version and scenario.is_serving()
