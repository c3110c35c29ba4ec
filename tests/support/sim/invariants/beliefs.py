"""Check invariant B: a node's assumptions about its peers are correct.

A wrong assumption lets a group run twice only if the network fails at the same time, which is rare in a random run.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hbcore.engine.engine import Engine
from hbcore.model.config import MS

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine


def outlasts_wait_of_peers(owner: SimMachine, lease_ns: int) -> bool:
    """True if enough peers for a takeover would wait less than `lease_ns` for the owner.

    See docs/design/configuration.md#timing.
    """
    impatient = sum(_waits_less(peer, owner, lease_ns) for peer in owner.peers)
    return impatient > (len(owner.config.nodes) // 2 if owner.config.uses_majority else 0)


def _waits_less(peer: SimMachine, owner: SimMachine, lease_ns: int) -> bool:
    if lease_ns <= peer.config.timing.deadtime_ns or peer.pulse_core is None or owner.name not in peer.config.nodes:
        return False
    advertised_ms, _ = peer.pulse_core.peers[sorted(peer.config.nodes).index(owner.name)].timers
    return 0 < advertised_ms * MS < lease_ns  # a peer that has never heard the owner follows the rules for a boot


def list_disproved_confirmations(machine: SimMachine, engine: Engine) -> list[str]:
    """Return the peers that count as confirmed off, although a daemon on the machine has heard them since."""
    heard_ns = machine.world.checker.history.nodes[machine].heard_ns
    return [
        name
        for name, peer in engine.state.peers.items()
        if peer.confirmation is not None and peer.confirmation.serial < heard_ns.get(name, 0)
    ]
