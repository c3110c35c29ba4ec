"""With two nodes, the confirmation that the peer is off survives a reload, but nothing that could invalidate it."""

from __future__ import annotations

from tests.support.engine.plan_states import A, sim_in_state
from tests.support.engine.two_nodes import TwoNodeSim


def confirmed_off() -> TwoNodeSim:
    sim = sim_in_state("node1 off")
    assert not sim.command(1, "fence", A).refused
    sim.run(1)
    return sim


def is_confirmed(sim: TwoNodeSim) -> bool:
    engine = sim.nodes[1].engine
    assert engine is not None
    return engine.state.peer.fenced


def test_confirmation_survives_reloads() -> None:
    sim = confirmed_off()
    for _ in range(2):
        sim.lose_daemon(1)
        sim.restart_daemon(1)
        sim.run(1)
        assert is_confirmed(sim)


def test_confirmation_ends_with_a_reboot() -> None:
    sim = confirmed_off()
    stored = sim.nodes[1].disk
    sim.power_off(1)
    sim.boot(1)
    sim.run(1)
    assert not is_confirmed(sim)
    sim.lose_daemon(1)
    sim.nodes[1].disk = stored  # no write has succeeded since the reboot
    sim.restart_daemon(1)
    sim.run(1)
    assert not is_confirmed(sim)


def test_stored_confirmation_is_void_if_the_peer_was_heard_since() -> None:
    sim = confirmed_off()
    stored = sim.nodes[1].disk
    sim.boot(0)
    sim.run(1)
    sim.power_off(0)
    sim.run(2)
    sim.lose_daemon(1)
    sim.nodes[1].disk = stored
    sim.restart_daemon(1)
    sim.run(1)
    assert not is_confirmed(sim)


def test_stored_confirmation_is_void_after_a_crash_of_pulse() -> None:
    """The new pulse does not know whether its predecessor heard the peer."""
    sim = confirmed_off()
    sim.nodes[1].machine.disk_full = True
    sim.boot(0)
    sim.run(1)
    sim.power_off(0)
    sim.nodes[1].machine.kill_pulse()
    sim.run(2)
    assert not is_confirmed(sim)
