"""Who could serve a group, as the world sees it: what rule L1 of the judge asks for while a run goes on.

Owns that judgement. Invariant: pure; it reads the truth of the world, and of an engine only what operator and scripts
told it. Must not know how long is too long.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hbcore.engine.groups.lifecycle import GroupPhase

if TYPE_CHECKING:
    from hbcore.sim.cluster.machine import SimMachine
    from hbcore.sim.cluster.world import SimWorld

STOPPING_PHASES = (
    GroupPhase.STOPPING,
    GroupPhase.BLOCKED,
)  # a script takes its time, or a stop failed: then nobody may start


def should_serve(world: SimWorld, machine: SimMachine, group: str) -> bool:
    """This node is well and may run it, and clients reach the other one by no means."""
    network, peer, engine = world.network, machine.peer, machine.engine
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
    if engine.state.find_local_blocker(local_group, machine.now) or local_group.phase is GroupPhase.BLOCKED:
        return False  # an operator, or a stop that failed: only an operator knows what is left of it
    if local_group.phase is GroupPhase.PROBING and _has_broken_status(machine, group):
        return False  # what a status does not say is unknown, and unknown is never stopped
    if not world.is_gated[group] and not engine.state.peer_base_ips:
        return False  # a machine that was never heard cannot be asked whether it is off: the operator says so
    if not peer.powered:
        return True
    gated = world.is_gated[group] and peer.kernel.supports_guard and peer.kernel.guard_installed
    if peer.paused:
        return gated or not network.has_ping_node  # its machine does not answer; a heavy one is taken, too (H1)
    if peer.frozen or peer.pulse_suspended or (peer.pulse_core is None and not peer.restart_pending):
        return gated
    return (
        world.is_gated[group]
        and network.has_ping_node
        and not network.is_on_lan(peer.index)
        and _can_release(peer, group)
    )


def _has_broken_status(machine: SimMachine, group: str) -> bool:
    """Some script of the group does not say whether it runs."""
    agents = (agent for (name, _), agent in machine.agents.items() if name == group)
    return any("status" in agent.failing | agent.hanging for agent in agents)


def _can_release(peer: SimMachine, group: str) -> bool:
    """It lives, nobody reaches it, and nothing keeps it from handing over or from letting its lease end."""
    engine = peer.engine
    return engine is not None and not peer.daemon_hung and engine.state.groups[group].phase not in STOPPING_PHASES
