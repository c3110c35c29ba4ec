"""List the searches of the model check: topology, kind of group, and number of faults and repairs.

A search's name contains all of its parameters, so the name and the source digest identify a result.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct
from msgspec.structs import replace

from tests.sim.model.node import ModelSettings
from tests.sim.model.pair import PairModel, TransitionCache
from tests.sim.model.search import AWAITS_PROOF, Finding, Search, SearchResult
from tests.sim.model.topology import T1, T2, T3B, TOPOLOGIES, WIRE, Topology
from tests.tools.digest import digest_sources

MODEL_MODULES = ("topology", "node", "fields", "heartbeats", "codec", "daemon_codec", "pair", "search")
SOURCE_PATTERNS = (
    "hbcore/engine/**/*.py",
    "hbcore/model/*.py",
    "tests/support/sim/cluster/kernel.py",
    "tests/support/sim/cluster/network.py",
    *(f"tests/sim/model/{p}.py" for p in MODEL_MODULES),
)


class SearchSpec(Struct, frozen=True):
    """The parameters of one search.

    Attributes:
        topology: A key of `TOPOLOGIES`.
        kind: The kind of group; see `ModelSettings`.
        faults: The maximum number of faults.
        heals: The maximum number of repairs.
        first_node: The node that runs first in each tick.
        periodic_probes: Whether idle nodes also probe the address.
        has_ping_node: Whether there is a ping node.
        has_neighbors: Whether there are other hosts on the service network.
        failback: The `auto_failback` setting.
        is_timed: Whether the group has `unfenced_disk: accept`.
        allowed: The names of the events that may occur; None allows all.
    """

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
    is_timed: bool = False

    @property
    def name(self) -> str:
        parts = [self.topology, self.kind, f"{self.faults}F{self.heals}H"]
        parts += (
            ["B-first"] * self.first_node + ["paced"] * self.periodic_probes + ["no-ping"] * (not self.has_ping_node)
        )
        parts += (
            ["alone"] * (not self.has_neighbors) + ["no-failback"] * (not self.failback) + ["timed"] * self.is_timed
        )
        if self.allowed is not None:
            parts.append("only: " + ", ".join(sorted(self.allowed)))
        return " ".join(parts)

    @property
    def excused_gaps(self) -> frozenset[str]:
        """The protection gaps that this search may find. Any other finding is a defect."""
        return list_excused_gaps(self.kind, self.faults, has_ping_node=self.has_ping_node, is_timed=self.is_timed)

    def build_settings(self, link: str = WIRE) -> ModelSettings:
        """Return the cluster settings. `link` matters only to the simulator's network, not to the engine."""
        return ModelSettings(
            self.kind,
            link,
            has_ping_node=self.has_ping_node,
            periodic_probes=self.periodic_probes,
            failback=self.failback,
            is_timed=self.is_timed,
        )

    @property
    def family(self) -> tuple[object, ...]:
        """A key that is equal for searches whose nodes behave the same, so that they can share a cache."""
        network = self.has_ping_node, self.has_neighbors
        return self.kind, self.first_node, self.periodic_probes, *network, self.failback, self.is_timed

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
        """Run the search. It uses and extends `cache`, which must belong to the same family."""
        with self.build_settings().patch_engine():
            return Search(self.build_pair(cache), self.faults, self.heals, allowed=self.allowed).run(progress=progress)

    def find_first_violation(self) -> Finding | None:
        """Search until the first finding that no protection gap excuses, and return it, or None."""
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
            raise _ViolationFoundError(next(f for f in self.findings.values() if f.gap == gap))


def list_excused_gaps(kind: str, faults: int, *, has_ping_node: bool, is_timed: bool) -> frozenset[str]:
    """Return the protection gaps that are permitted for a search (docs/design/index.md#protection-gaps).

    An exclusive group, with or without an address, never runs twice. It may wait for proof, or be blocked by row S7.

    With a ping node and up to two faults, a non-exclusive group never runs twice either, and an exclusive one with a
    timed takeover does so only in H1 and H4. A third fault adds H2. Without a ping node, H3 applies instead.
    """
    is_exclusive = kind not in ("non-exclusive", "web")
    if is_exclusive and not is_timed:
        return frozenset({AWAITS_PROOF, "S7"})
    network_gaps = {"H2"} if faults > 2 else set()
    if not has_ping_node:
        network_gaps = {"H3"}
    return frozenset(network_gaps | ({"H1", "H4", "S7"} if is_exclusive else set()))


def build_specs(kinds: str, faults: int, heals: int, **options: bool | int) -> list[SearchSpec]:
    """Return a search for each topology and each of the space-separated kinds of group."""
    return [
        replace(SearchSpec(t.name, kind, faults, heals), **options) for kind in kinds.split() for t in (T1, T2, T3B)
    ]


QUICK_SEARCHES = [
    *build_specs("non-exclusive exclusive bare", 1, 1),
    *build_specs("non-exclusive exclusive bare", 2, 0),
    SearchSpec("T2", "exclusive", 1, 1, is_timed=True),
    *build_specs("exclusive bare", 2, 0, is_timed=True),
]
FULL_SEARCHES = [
    *build_specs("non-exclusive exclusive bare", 2, 2),
    *build_specs("non-exclusive exclusive bare", 2, 2, first_node=1),
    *build_specs("non-exclusive exclusive bare", 1, 1, periodic_probes=True),
    *build_specs("non-exclusive", 2, 2, failback=False),
    *build_specs("exclusive bare", 2, 1, is_timed=True),
    *build_specs("web", 2, 1),
    *build_specs("non-exclusive", 2, 1, has_neighbors=False),
    *build_specs("non-exclusive", 2, 1, has_ping_node=False),
    *build_specs("non-exclusive exclusive bare", 3, 0),
]


def source_digest() -> str:
    """Return a digest of all source files that the results depend on."""
    return digest_sources(SOURCE_PATTERNS)
