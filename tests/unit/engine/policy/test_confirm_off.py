"""With two nodes, the confirmation that the peer is off survives a reload, but nothing that could invalidate it."""

from __future__ import annotations

from tests.support.engine.plan_states import A, sim_in_state
from tests.support.engine.two_nodes import TwoNodeSim


def confirmed_off() -> TwoNodeSim:
    duo = sim_in_state("node1 off")
    assert not duo.command(1, "fence", A).refused
    duo.run(1)
    return duo


def is_confirmed(duo: TwoNodeSim) -> bool:
    engine = duo.nodes[1].engine
    assert engine is not None
    return engine.state.peer.fenced


def test_confirmation_survives_reloads() -> None:
    duo = confirmed_off()
    for _ in range(2):
        duo.lose_daemon(1)
        duo.restart_daemon(1)
        duo.run(1)
        assert is_confirmed(duo)


def test_confirmation_ends_with_a_reboot() -> None:
    duo = confirmed_off()
    stored = duo.nodes[1].disk
    duo.power_off(1)
    duo.boot(1)
    duo.run(1)
    assert not is_confirmed(duo)
    duo.lose_daemon(1)
    duo.nodes[1].disk = stored  # no write has succeeded since the reboot
    duo.restart_daemon(1)
    duo.run(1)
    assert not is_confirmed(duo)


def test_stored_confirmation_is_void_if_the_peer_was_heard_since() -> None:
    duo = confirmed_off()
    stored = duo.nodes[1].disk
    duo.boot(0)
    duo.run(1)
    duo.power_off(0)
    duo.run(2)
    duo.lose_daemon(1)
    duo.nodes[1].disk = stored
    duo.restart_daemon(1)
    duo.run(1)
    assert not is_confirmed(duo)


def test_stored_confirmation_is_void_after_a_crash_of_pulse() -> None:
    """The new pulse does not know whether its predecessor heard the peer."""
    duo = confirmed_off()
    duo.nodes[1].machine.disk_full = True
    duo.boot(0)
    duo.run(1)
    duo.power_off(0)
    duo.nodes[1].machine.kill_pulse()
    duo.run(2)
    assert not is_confirmed(duo)
