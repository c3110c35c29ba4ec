"""Choose the few features that one run uses (Groce et al., "Swarm Testing", ISSTA 2012).

A defect usually needs two or three particular events, and most other events erase the state that it depends on. A run
that repeats a few kinds therefore finds it far more often than one that draws from all kinds.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TypeVar

from tests.support.sim.rng import RandomStream

T = TypeVar("T")


def feature_name(feature: object) -> str:
    """Return the name under which a feature is listed and counted: "lone-survivor" for a function `_lone_survivor`."""
    name: str = getattr(feature, "__name__", str(feature))
    return name.strip("_").replace("_", "-")


class Swarm:
    """The features of one run. Each choice depends only on the seed and its own name, so it can be repeated.

    Attributes:
        features: By category, the names of the features that have been chosen so far.
        limits_groups: Groups are limited to some nodes. Only the scenario "limited" sets this.
    """

    def __init__(self, seed: int | None) -> None:
        self._seed = seed
        self.limits_groups = False
        self.features: dict[str, list[str]] = {}

    def select(self, category: str, weights: Mapping[T, float], most: int = 3, least: int = 1) -> dict[T, float]:
        """Return `least` to `most` features with equal weights. `weights` determines how often each is among them."""
        if self._seed is None:
            return dict(weights)
        rng = RandomStream(self._seed, f"swarm {category}")
        selected: set[T] = set()
        for _ in range(min(rng.choice(range(least, most + 1)), len(weights))):
            selected.add(rng.weighted_choice([item for item in weights.items() if item[0] not in selected]))
        ordered = [feature for feature in weights if feature in selected]
        self.features[category] = list(map(feature_name, ordered))
        return dict.fromkeys(ordered, 1.0)

    def sample(self, category: str, features: Iterable[T], most: int = 3, least: int = 1) -> list[T]:
        """Like `select`, for features that are equally likely."""
        return list(self.select(category, dict.fromkeys(features, 1.0), most, least))

    def enables(self, option: str, probability: float) -> bool:
        """True if this run has the option."""
        if self._seed is None or not RandomStream(self._seed, f"swarm {option}").chance(probability):
            return False
        options = self.features.setdefault("options", [])
        if option not in options:
            options.append(option)
        return True


# Selects every feature and enables no option. Tests that name a seed use it, so new options do not alter their run.
FULL_MIX = Swarm(None)
