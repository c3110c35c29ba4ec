"""The results of `make bench`, which are saved in build/measurements/bench.json after each measurement."""

from __future__ import annotations

import statistics

from msgspec import Struct, field, json

from tests.tools.bench.setups import DEFAULT_KEEPALIVED, HBTUI, MAX_FAILOVER_RATIO, Setup
from tests.tools.digest import RAW_RESULTS, digest_sources

RESULTS_FILE = RAW_RESULTS / "bench.json"


class Measurement(Struct, frozen=True):
    """One scenario on one setup.

    Attributes:
        at: When it began, in ISO 8601 and UTC.
        load: The one-minute load average when it began.
        seconds: How long it took, including any failed attempt.
        samples: The values of each metric, by its key. Empty if every attempt failed.
        errors: Why each failed attempt failed.
    """

    setup: str
    scenario: str
    at: str
    commit: str
    load: float
    seconds: float
    samples: dict[str, list[float]]
    errors: list[str]


class BenchResults(Struct):
    """The measurements of one run. `source` is the `source_digest` that they belong to."""

    source: str
    machine: str
    versions: str
    measurements: list[Measurement] = field(default_factory=list)

    def add(self, new: Measurement) -> None:
        """Add a measurement, replacing an earlier one of the same setup and scenario."""
        self.measurements = [m for m in self.measurements if (m.setup, m.scenario) != (new.setup, new.scenario)] + [new]

    def find(self, setup: Setup, scenario: str) -> Measurement | None:
        return next((m for m in self.measurements if (m.setup, m.scenario) == (setup.name, scenario)), None)

    def has_succeeded(self, setup: Setup, scenario: str) -> bool:
        measurement = self.find(setup, scenario)
        return measurement is not None and bool(measurement.samples)

    def samples(self, setup: Setup, key: str) -> list[float]:
        return [value for m in self.measurements if m.setup == setup.name for value in m.samples.get(key, ())]

    def median(self, setup: Setup, key: str) -> float | None:
        samples = self.samples(setup, key)
        return statistics.median(samples) if samples else None

    @property
    def failover_ratio(self) -> float | None:
        """Hbtui's median virtual IP failover time divided by keepalived's, at defaults. None if one is missing."""
        ours = self.median(HBTUI, "address_failover")
        reference = self.median(DEFAULT_KEEPALIVED, "address_failover")
        return ours / reference if ours and reference else None

    @property
    def misses_target(self) -> bool:
        return self.failover_ratio is not None and self.failover_ratio > MAX_FAILOVER_RATIO

    def save(self) -> None:
        RESULTS_FILE.parent.mkdir(parents=True, exist_ok=True)
        temporary = RESULTS_FILE.with_suffix(".new")
        temporary.write_bytes(json.encode(self))
        temporary.rename(RESULTS_FILE)


def load_results() -> BenchResults | None:
    """Return the results of the last run, or None if there has been none."""
    return json.decode(RESULTS_FILE.read_bytes(), type=BenchResults) if RESULTS_FILE.exists() else None


def source_digest() -> str:
    """Return a digest of the code that the figures depend on."""
    return digest_sources(["hbcore/**/*.py", "tests/tools/bench/setups.py", "tests/tools/bench/scenarios.py"])
