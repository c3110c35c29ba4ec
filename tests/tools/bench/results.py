"""The results of `make bench`, which are saved in build/measurements/COMMIT/bench.json after each measurement."""

from __future__ import annotations

import statistics

from msgspec import Struct, field, json

from tests.tools.bench.setups import DEFAULT_KEEPALIVED, HBTUI, MAX_FAILOVER_RATIO, Setup
from tests.tools.digest import get_results_directory

RESULTS_FILE = "bench.json"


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
    load: float
    seconds: float
    samples: dict[str, list[float]]
    errors: list[str]


class BenchResults(Struct):
    """The measurements of one run."""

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
        path = get_results_directory() / RESULTS_FILE
        temporary = path.with_suffix(".new")
        temporary.write_bytes(json.encode(self))
        temporary.rename(path)


def load_results() -> BenchResults | None:
    """Return the results of the last run at the current commit, or None if there has been none."""
    path = get_results_directory() / RESULTS_FILE
    return json.decode(path.read_bytes(), type=BenchResults) if path.exists() else None
