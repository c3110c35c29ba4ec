"""With two nodes, a hand-started copy of an exclusive group is stopped whatever the owner was doing at the time."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.model.config import SECOND
from hbcore.model.events import InterfacesRead
from hbcore.sim.cluster.daemon import Agent
from hbcore.sim.cluster.machine import Machine
from tests.support.engine.majority import DB, Play, database, run_exclusively, running

GROUP = "mysqld0"


def start_by_hand(machine: Machine) -> None:
    assert machine.engine is not None
    state = machine.engine.state
    machine.kernel.addresses.update(state.addresses)
    machine.kernel.services.add(DB)
    machine.tell(InterfacesRead(state.interfaces, (replace(state.groups[GROUP].environment, has_address=True),)))


def stopped_group() -> Play:
    play = Play(database(2))
    assert play.node(1).order("group-stop", group=GROUP) == ""
    play.run(1)
    return play


def test_copy_of_a_stopped_group_is_stopped_before_the_group_starts() -> None:
    play = stopped_group()
    start_by_hand(play.node(2))
    play.world.run(1)
    assert play.node(1).order("group-start", group=GROUP) == ""
    run_exclusively(play, 2)
    assert running(play) == ["node1"]


def test_copy_is_stopped_while_the_owner_is_starting() -> None:
    play = stopped_group()
    play.node(1).agents[DB] = Agent(start_ns=2 * SECOND)
    assert play.node(1).order("group-start", group=GROUP) == ""
    play.run(0.2)
    start_by_hand(play.node(2))
    play.world.run(5)
    assert running(play) == ["node1"]


def test_copy_is_stopped_once_the_owner_is_heard_again() -> None:
    play = Play(database(2))
    play.part(1)
    play.run(2)
    start_by_hand(play.node(2))
    play.world.run(1)
    play.world.network.heal()
    play.world.run(3)
    assert running(play) == ["node1"]
