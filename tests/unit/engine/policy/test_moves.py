"""A move takes two versions. The real engine and pulse run in the simulator.

See docs/design/configuration.md#two-versions.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.policy import admission, moves
from hbcore.engine.policy.reconfiguration import find_proposal_refusal
from hbcore.engine.state import EngineState
from hbcore.model.commands import CommandVerb
from hbcore.model.config import MANUAL_TAKEOVER, SECOND, ClusterConfig, ConfigVersion, GroupDef, Resource
from hbcore.model.group_change import list_concerned_groups
from hbcore.model.omission import derive_omissions
from tests.sim.scenarios.edits import ADDRESSES, SERVICES, build_group
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster, with_ping_node
from tests.support.sim.invariants.majority import MajorityChecker

RESOURCES: dict[str, Resource] = {item.name: item for items in (ADDRESSES, *SERVICES.values()) for item in items}
sizes = pytest.mark.parametrize("size", [2, pytest.param(3, marks=pytest.mark.slow)])


def build_groups(layout: str) -> tuple[GroupDef, ...]:
    """Parse groups that are separated by "|". Those with "db" are exclusive."""
    lines = (map(RESOURCES.__getitem__, line.split()) for line in layout.split("|"))
    return tuple(build_group(("node1", "node2"), *line) for line in lines)


class Cluster(MajorityChecker):
    """Two servers, and a witness if `size` is 3. A group keeps its identity if it keeps its position in the layout."""

    def __init__(self, size: int, layout: str, takeover_delay_ns: int = 0) -> None:
        super().__init__()
        self.takeover_delay_ns = takeover_delay_ns
        self.config = replace(with_ping_node(build_cluster(size, witnesses=size - 2)), auto_failback=False)
        self.config = self.build(layout)
        world = SimWorld(self.build("ip0 | ip1 | ip2"), self, configs=(self.config,) * size)
        world.shared_services = {name: ("host", name) for name, item in RESOURCES.items() if item.is_service}
        self.first, self.second, *_ = world.machines
        for machine in world.machines:
            machine.boot()
        world.run(7)

    @property
    def state(self) -> EngineState:
        assert self.first.engine is not None
        self.first.engine.state.extend_steady_state(self.first.now)
        return self.first.engine.state

    def build(self, layout: str) -> ClusterConfig:
        groups = tuple(
            replace(group, title=f"g{index}", id=f"g{index}", takeover_delay_ns=self.takeover_delay_ns)
            for index, group in enumerate(build_groups(layout))
        )
        return replace(self.config, groups=groups, version=ConfigVersion(self.config.version.number + 1))

    def find_refusal(self, layout: str) -> str:
        refusal = admission.find_refusal(self.state, self.build(layout).groups, self.first.now)
        return refusal.code if refusal else ""

    def omit(self, layout: str, seconds: float = 3) -> None:
        new = self.build(layout)
        omissions = derive_omissions(new.version, moves.list_concerned(self.state, new.groups), ())
        self._load(replace(new, groups=self.config.groups, overrides=(*new.overrides, *omissions)), seconds)

    def commit(self, layout: str) -> None:
        assert self.find_refusal(layout) == ""
        self._load(self.build(layout), 8)

    def _load(self, config: ClusterConfig, seconds: float) -> None:
        self.config = config
        for machine in self.world.machines:
            machine.load_config(config)
        self.world.run(seconds)

    def move_to_second(self) -> None:
        for verb in (CommandVerb.STANDBY, CommandVerb.ONLINE):
            self.first.run_command(verb, node="node1")
            self.world.run(3)

    def check_single_owner(self, machine: SimMachine, group: str) -> None:
        """Judge by service, because services move between groups."""
        assert all(len(self.hosts(service)) <= 1 for service in RESOURCES)

    def hosts(self, service: str) -> list[str]:
        return [machine.name for machine in self.world.machines if ("host", service) in machine.kernel.services]


@pytest.mark.parametrize(
    ("old", "new", "concerned"),
    [
        ("ip0 db::a", "ip0 ip1 fs::a db::b", ""),
        ("ip0 db::a", "ip0 db::a | ip1 db::b", ""),
        ("ip0 web::a", "ip0 web::a | ip1 web::a", ""),
        ("ip0 web::a | ip1", "ip0 | ip1 fs::a", ""),
        ("ip0 db::a MailTo::a | ip1", "ip0 db::a | ip1 MailTo::a", ""),
        ("ip0", "ip1", ""),
        ("ip0 web::a | ip1", "ip0 web::a db::a | ip1", "ip0"),
        ("ip0 db::a", "ip0", "ip0"),
        ("ip0 web::a", "ip1 web::a", "ip0 ip1"),
        ("ip0 ip2 | ip1 | ip3", "ip0 | ip1 ip2 | ip3", "ip0 ip1"),
        ("ip0 db::a fs::a | ip1", "ip0 db::a | ip1 web::a", "ip0 ip1"),
        ("ip0 fs::a | ip1 db::a", "ip0 | ip1 fs::b db::a", "ip0 ip1"),
    ],
)
def test_groups_concerned(old: str, new: str, concerned: str) -> None:
    assert list_concerned_groups(build_groups(old), build_groups(new)) == concerned.split()


@sizes
def test_move_is_admitted_only_once_the_groups_have_stopped_and_cannot_start(size: int) -> None:
    c = Cluster(size, "ip0 db::a fs::a | ip1 | ip2 web::a")
    moved = "ip0 db::a | ip1 fs::a | ip2 web::a"
    c.move_to_second()
    c.second.agents["ip0", "db::a"] = AgentBehavior(stop_ns=4 * SECOND)
    assert c.find_refusal(moved) == "change-not-omitted"
    c.omit(moved, seconds=2)
    assert c.find_refusal(moved) == admission.STOPPING
    c.second.run_command(CommandVerb.START, group="ip0")
    c.world.run(5)
    assert (c.hosts("db::a"), c.hosts("web::a")) == ([], ["node2"])
    c.commit(moved)
    assert c.hosts("db::a") == c.hosts("fs::a") == ["node2"]
    assert c.state.pinned_node("ip0") == ""


@pytest.mark.system
@sizes
@pytest.mark.parametrize("layout", ["ip2 db::a | ip1 db::b", "ip1 db::a | ip0 db::b"])
@pytest.mark.parametrize("is_owner_lost", [False, True])
def test_group_with_manual_failover_keeps_its_node(size: int, layout: str, is_owner_lost: bool) -> None:
    c = Cluster(size, "ip0 db::a | ip1 db::b", MANUAL_TAKEOVER)
    c.move_to_second()
    c.first.run_command(CommandVerb.MOVE, group="ip1", node="node1")
    c.world.run(3)
    c.omit(layout)
    if is_owner_lost:
        c.world.crash(c.second, "power")
        c.world.run(5)
        c.first.run_command(CommandVerb.FENCE, node="node2")
        c.world.run(2)
    c.commit(layout)
    c.world.run(20 if is_owner_lost else 0)
    assert (c.hosts("db::a"), c.hosts("db::b")) == ([] if is_owner_lost else ["node2"], ["node1"])


@pytest.mark.system
@sizes
@pytest.mark.parametrize("failing", [("start",), ("start", "stop", "status")])
def test_broken_service_that_made_the_group_exclusive_can_be_removed(size: int, failing: tuple[str, ...]) -> None:
    c = Cluster(size, "ip0 web::a")
    for machine in c.world.machines:
        machine.agents["ip0", "db::a"] = AgentBehavior(failing=frozenset(failing))
    c.omit("ip0 web::a db::a")
    c.commit("ip0 web::a db::a")
    c.omit("ip0 web::a", seconds=30)
    c.commit("ip0 web::a")
    assert len(c.hosts("web::a")) == 1


@pytest.mark.parametrize(
    ("size", "old", "new", "epoch"),
    [
        (3, "ip0 web::a db::a", "ip0 web::a", 2),
        (2, "ip0 web::a", "ip0 web::a db::a", 1),
        (2, "ip0 web::a db::a", "ip1 web::a db::a", 1),
        (2, "ip0", "ip0 | ip1 web::a", 1),
    ],
)
def test_standby_that_loads_a_version_first_does_not_take_the_group(size: int, old: str, new: str, epoch: int) -> None:
    c = Cluster(size, old)
    c.omit(new, seconds=0)
    for _ in range(50):
        if c.find_refusal(new):
            c.world.run(0.05)
    config = c.build(new)
    hosts: set[str] = set()
    for machine in reversed(c.world.machines):
        machine.load_config(config)
        for _ in range(30):
            c.world.run(0.05)
            hosts.update(c.hosts("web::a"))
    assert hosts == {"node1"}
    assert c.state.groups[config.groups[-1].name].ownership.epoch == epoch, "no other node has owned it in between"


@pytest.mark.system
def test_failed_stop_refuses_the_move() -> None:
    c = Cluster(2, "ip0 db::a")
    c.move_to_second()
    c.second.agents["ip0", "db::a"] = AgentBehavior(failing=frozenset({"stop"}))
    c.omit("ip1 db::a", seconds=90)
    assert c.find_refusal("ip1 db::a") == "change-group-blocked"


@sizes
def test_started_group_is_not_interrupted_while_its_standby_cannot_probe_it(size: int) -> None:
    c = Cluster(size, "ip0 db::a fs::a")
    c.second.power_off()
    c.second.agents["ip0", "fs::a"] = AgentBehavior(failing=frozenset({"status", "stop"}))
    c.second.boot()
    c.world.run(5)
    assert c.find_refusal("ip1 db::a fs::a") == c.find_refusal("ip0 db::b fs::a") == admission.UNPROBED
    assert c.find_refusal("ip0 db::a") == c.find_refusal("ip0 db::a fs::a | ip1 db::b") == ""
    c.first.run_command(CommandVerb.STOP, group="ip0")
    c.world.run(2)
    assert c.find_refusal("ip0 db::b fs::a") == ""


def test_edited_files_do_not_stop_an_exclusive_group_that_only_gains_a_resource() -> None:
    c = Cluster(2, "ip0 db::a | ip1 web::a")
    assert not find_proposal_refusal(c.state, c.build("ip0 db::a fs::a | ip1 web::a"), c.first.now)
    assert find_proposal_refusal(c.state, c.build("ip0 db::a web::a | ip1"), c.first.now)
