"""Run the TUI's split-brain detection on a simulated cluster.

The observer models when each daemon publishes its status, how long the status takes to arrive, and which daemons are
silent.
"""

from __future__ import annotations

from msgspec import Struct, field

from hbcore.api.analysis.split_brain import Contradiction, NodeView, build_node_view, find_contradictions
from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.model.config import MS, SECOND
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.rng import RandomStream

POLL_INTERVAL_NS = 50 * MS
COALESCE_NS = 100 * MS  # hbcored combines changes within this time into one update
MAX_DELAY_NS = 250 * MS  # from the daemon to the TUI


class PublisherState(Struct):
    """The state of one daemon's status publishing."""

    inputs: StatusInputs = field(default_factory=StatusInputs)
    generation: int = -1
    published_ns: int = 0


class StatusObserver:
    """A simulated client that receives each node's status and looks for contradictions between them.

    Attributes:
        contradictions: The current contradictions.
        confirmed: When each contradiction was first confirmed, in nanoseconds, by its key.
        seen_count: How many contradictions have appeared, confirmed or not.
    """

    def __init__(self, world: SimWorld, seed: int = 0) -> None:
        self.views: dict[str, NodeView] = {}
        self.contradictions: tuple[Contradiction, ...] = ()
        self.confirmed: dict[tuple[str, tuple[str, str], str], int] = {}
        self.seen_count = 0
        self._world = world
        self._publishers = {machine.name: PublisherState() for machine in world.machines}
        self._delay_rng = RandomStream(seed, "window")
        world.schedule(POLL_INTERVAL_NS, self._poll)

    def _poll(self) -> None:
        for machine in self._world.machines:
            if machine.awake and not machine.paused and not machine.daemon_hung and machine.engine is not None:
                self._publish(machine)
        self._evaluate()
        self._world.schedule(POLL_INTERVAL_NS, self._poll)

    def _publish(self, machine: SimMachine) -> None:
        publisher, engine, now = self._publishers[machine.name], machine.engine, self._world.now
        assert engine is not None
        changed = engine.generation != publisher.generation and now - publisher.published_ns >= COALESCE_NS
        if changed or now - publisher.published_ns >= SECOND:
            publisher.generation, publisher.published_ns = engine.generation, now
            engine.state.extend_steady_state(machine.now)  # as the daemon does
            status = build_status(engine, publisher.inputs, machine.now)
            self._world.schedule(
                int(self._delay_rng.random() * MAX_DELAY_NS),
                lambda: self._receive(build_node_view(status, self._now_s)),
            )

    @property
    def _now_s(self) -> float:
        return self._world.now / SECOND

    def _receive(self, view: NodeView) -> None:
        self.views[view.node] = view
        self._evaluate()

    def _evaluate(self) -> None:
        before = {contradiction.key for contradiction in self.contradictions}
        self.contradictions = find_contradictions(list(self.views.values()), self.contradictions, self._now_s)
        self.seen_count += len({contradiction.key for contradiction in self.contradictions} - before)
        for contradiction in self.contradictions:
            if contradiction.confirmed:
                self.confirmed.setdefault(contradiction.key, self._world.now)
