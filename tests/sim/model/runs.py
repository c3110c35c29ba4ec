"""The searches that are made: which network, which group, how many faults and heals.

Owns the list. Invariant: a run's name says all that it depends on but the code. Must not know what is found.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct
from msgspec.structs import replace

from tests.sim.model.node import ModelSettings
from tests.sim.model.pair import PairModel, TransitionCache
from tests.sim.model.search import Finding, Search, SearchResult
from tests.sim.model.topology import T1, T2, T3B, TOPOLOGIES, WIRE, Topology
from tests.tools.digest import digest_sources

MODEL_MODULES = ("topology", "node", "fields", "heartbeats", "codec", "daemon_codec", "pair", "search")
SOURCE_PATTERNS = (
    "hbcore/engine/**/*.py",
    "hbcore/model/*.py",
    "hbcore/sim/cluster/kernel.py",
    "hbcore/sim/cluster/network.py",
    *(f"tests/sim/model/{p}.py" for p in MODEL_MODULES),
)


class SearchSpec(Struct, frozen=True):
    """`first`: who moves first in a tick. `paced`: nodes also probe without need. `controlled`: there is a ping node;
    `neighbours`: and others, too. `failback`: auto_failback. `allowed`: only these events."""

    topology: str
    kind: str
    faults: int
    heals: int
    first_node: int = 0
    periodic_probes: bool = False
    has_ping_node: bool = True
    has_neighbors: bool = True
    failback: bool = True
    allowed: frozenset[str] | None = None

    @property
    def name(self) -> str:
        parts = [self.topology, self.kind, f"{self.faults}F{self.heals}H"]
        parts += (
            ["B-first"] * self.first_node + ["paced"] * self.periodic_probes + ["no-ping"] * (not self.has_ping_node)
        )
        parts += ["alone"] * (not self.has_neighbors) + ["no-failback"] * (not self.failback)
        if self.allowed is not None:
            parts.append("only: " + ", ".join(sorted(self.allowed)))
        return " ".join(parts)

    @property
    def excused_gaps(self) -> frozenset[str]:
        """The holes that may show; what has no such excuse is a fault of the rules."""
        return list_excused_gaps(self.kind, self.faults, has_ping_node=self.has_ping_node)

    def build_settings(self, link: str = WIRE) -> ModelSettings:
        """`link`: the simulator's network has to know it; to the engine any is the same."""
        return ModelSettings(
            self.kind,
            link,
            has_ping_node=self.has_ping_node,
            periodic_probes=self.periodic_probes,
            failback=self.failback,
        )

    @property
    def family(self) -> tuple[object, ...]:
        """Runs in which a node does the same in the same state: the same question to the same engine."""
        return self.kind, self.first_node, self.periodic_probes, self.has_ping_node, self.has_neighbors, self.failback

    def build_pair(self, cache: TransitionCache | None = None) -> PairModel:
        topology = TOPOLOGIES[self.topology]
        breaks = {
            name: fault for name, fault in topology.fault_specs.items() if self.has_ping_node or fault[0] != "ping"
        }
        topology = Topology(topology.name, topology.link, breaks, self.has_ping_node, self.has_neighbors)
        return PairModel(self.build_settings(), topology, self.first_node, cache)

    def search(
        self, cache: TransitionCache | None = None, *, progress: Callable[[str], None] | None = None
    ) -> SearchResult:
        """`known`: of searches of this family; it grows."""
        with self.build_settings().patch_engine():
            return Search(self.build_pair(cache), self.faults, self.heals, allowed=self.allowed).run(progress=progress)

    def find_first_violation(self) -> Finding | None:
        """The first that is not excused, where there is one."""
        with self.build_settings().patch_engine():
            try:
                _FailFastSearch(self).run()
            except _ViolationFoundError as error:
                return error.finding
        return None


class _ViolationFoundError(Exception):
    def __init__(self, finding: Finding) -> None:
        super().__init__(finding)
        self.finding = finding


class _FailFastSearch(Search):
    def __init__(self, run: SearchSpec) -> None:
        super().__init__(run.build_pair(), run.faults, run.heals, allowed=run.allowed)
        self._excused_gaps = run.excused_gaps

    def _record_finding(self, verdict: str, state_key: int, faults: int, heals: int, gap: str) -> None:
        super()._record_finding(verdict, state_key, faults, heals, gap)
        if gap not in self._excused_gaps:
            raise _ViolationFoundError(next(f for f in self.findings.values() if f.hole == gap))


def list_excused_gaps(kind: str, faults: int, *, has_ping_node: bool) -> frozenset[str]:
    """safety.md: up to two faults a light group is never split; heavy and address-less ones by H1, H4 only."""
    network_gaps = {"H2"} if faults > 2 else set()
    if not has_ping_node:
        network_gaps = {"H3"}
    return frozenset(network_gaps | (set() if kind in ("light", "web") else {"H1", "H4", "S7"}))


def build_specs(kinds: str, faults: int, heals: int, **options: bool | int) -> list[SearchSpec]:
    """On every network, with groups of these kinds."""
    return [
        replace(SearchSpec(t.name, kind, faults, heals), **options) for kind in kinds.split() for t in (T1, T2, T3B)
    ]


QUICK_SEARCHES = [*build_specs("light heavy bare", 1, 1), *build_specs("light heavy bare", 2, 0)]
FULL_SEARCHES = [
    *build_specs("light heavy bare", 2, 2),
    *build_specs("light heavy bare", 2, 2, first_node=1),
    *build_specs("light heavy bare", 1, 1, periodic_probes=True),
    *build_specs("light", 2, 2, failback=False),
    *build_specs("web", 2, 1),
    *build_specs("light", 2, 1, has_neighbors=False),
    *build_specs("light", 2, 1, has_ping_node=False),
    *build_specs("light heavy bare", 3, 0),
]


def source_digest() -> str:
    """Digest of all that a result depends on."""
    return digest_sources(SOURCE_PATTERNS)
