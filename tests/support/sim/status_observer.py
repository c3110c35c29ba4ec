"""A window that looks at a simulated cluster: each daemon's status as it would come there, and what is made of them.

Owns the way of a status: when a daemon publishes one, how long it travels, and who says nothing. It reads the engines
only. Must not know what is right.
"""

from __future__ import annotations

from msgspec import Struct, field

from hbcore.api.analysis.split_brain import Contradiction, NodeView, build_node_view, find_contradictions
from hbcore.daemon.api.status import StatusInputs, build_status
from hbcore.model.config import MS, SECOND
from hbcore.sim.cluster.machine import SimMachine
from hbcore.sim.cluster.world import SimWorld
from hbcore.sim.rng import RandomStream

LOOK_NS = 50 * MS
BURST_NS = 100 * MS  # hbcored publishes changes that are closer together once
LATE_NS = 250 * MS  # at most, on the way to the window


class Watched(Struct):
    """What is known of one daemon's output."""

    extra: StatusInputs = field(default_factory=StatusInputs)
    generation: int = -1
    said_ns: int = 0


class Window:
    """`sure`: each contradiction that ever was, with when it was sure first; `seen`: all that were seen at all."""

    def __init__(self, world: SimWorld, seed: int = 0) -> None:
        self.views: dict[str, NodeView] = {}
        self.found: tuple[Contradiction, ...] = ()
        self.sure: dict[tuple[str, tuple[str, str], str], int] = {}
        self.seen = 0
        self._world = world
        self._watched = {machine.name: Watched() for machine in world.machines}
        self._way = RandomStream(seed, "window")
        world.schedule(LOOK_NS, self._look)

    def _look(self) -> None:
        for machine in self._world.machines:
            if machine.awake and not machine.paused and not machine.daemon_hung and machine.engine is not None:
                self._publish(machine)
        self._judge()
        self._world.schedule(LOOK_NS, self._look)

    def _publish(self, machine: SimMachine) -> None:
        watched, engine, now = self._watched[machine.name], machine.engine, self._world.now
        assert engine is not None
        changed = engine.generation != watched.generation and now - watched.said_ns >= BURST_NS
        if changed or now - watched.said_ns >= SECOND:
            watched.generation, watched.said_ns = engine.generation, now
            status = build_status(engine, watched.extra, machine.now)
            self._world.schedule(
                int(self._way.random() * LATE_NS), lambda: self._arrive(build_node_view(status, self._now_s))
            )

    @property
    def _now_s(self) -> float:
        return self._world.now / SECOND

    def _arrive(self, view: NodeView) -> None:
        self.views[view.node] = view
        self._judge()

    def _judge(self) -> None:
        before = {one.key for one in self.found}
        self.found = find_contradictions(list(self.views.values()), self.found, self._now_s)
        self.seen += len({one.key for one in self.found} - before)
        for one in self.found:
            if one.confirmed:
                self.sure.setdefault(one.key, self._world.now)
