"""Decide which node should be serving a group, for checking invariant L1 during a run.

The decision is based on the actual state of the simulated machines and network. Engines are consulted only for what
cannot be observed from outside, such as operator commands and script results.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy import eligibility

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine
    from tests.support.sim.cluster.world import SimWorld

# While a stop is in progress or has failed, no other node may start the group.
STOPPING_PHASES = (GroupPhase.STOPPING, GroupPhase.BLOCKED)


def should_serve(world: SimWorld, machine: SimMachine, group: str) -> bool:
    """True if the machine is healthy and may run the group, and its peer certainly cannot serve clients."""
    network = world.network
    peer = machine.peer
    engine = machine.engine
    if (
        engine is None
        or not machine.awake
        or machine.daemon_hung
        or machine.pulse_suspended
        or not network.is_on_lan(machine.index)
    ):
        return False
    if network.has_ping_node and not network.can_ping(machine.index):
        return False
    local_group = engine.state.groups[group]
    if (
        eligibility.find_local_blocker(engine.state, local_group, machine.now)
        or local_group.phase is GroupPhase.BLOCKED
    ):
        return False  # an override applies, or a stop failed and only an operator knows what is still running
    if local_group.phase is GroupPhase.PROBING and _has_broken_status(machine, group):
        return False  # without a status result the state is unknown, which never counts as stopped
    if not world.is_gated[group] and not engine.state.peer_base_ips:
        return False  # a peer that was never heard cannot be probed; an operator must confirm that it is off
    if not peer.powered:
        return True
    gated = world.is_gated[group] and peer.kernel.supports_guard and peer.kernel.guard_installed
    if peer.paused:
        return gated or not network.has_ping_node  # it does not respond, so even an exclusive group is taken (H1)
    if peer.frozen or peer.pulse_suspended or (peer.pulse_core is None and not peer.restart_pending):
        return gated
    return (
        world.is_gated[group]
        and network.has_ping_node
        and not network.is_on_lan(peer.index)
        and _can_release(peer, group)
    )


def _has_broken_status(machine: SimMachine, group: str) -> bool:
    """True if the status operation of one of the group's scripts fails or hangs."""
    agents = (agent for (name, _), agent in machine.agents.items() if name == group)
    return any("status" in agent.failing | agent.hanging for agent in agents)


def _can_release(peer: SimMachine, group: str) -> bool:
    """True if the peer's daemon is responsive and the group is neither stopping nor blocked there."""
    engine = peer.engine
    return engine is not None and not peer.daemon_hung and engine.state.groups[group].phase not in STOPPING_PHASES
