"""Reproducible random numbers from named, independent streams.

The n-th value of a stream depends only on the seed, the stream's name and n, so removing one fault from a run does not
affect the other streams.
"""

from __future__ import annotations

import zlib
from collections.abc import Sequence
from typing import TypeVar

T = TypeVar("T")
_MASK = (1 << 64) - 1
_GOLDEN_GAMMA = 0x9E3779B97F4A7C15  # splitmix64 (Steele, Lea, Flood 2014)


class RandomStream:
    """A stream of random values."""

    __slots__ = ("_draws", "_key")

    def __init__(self, seed: int, name: str) -> None:
        self._key = (seed * 0xD1342543DE82EF95 + zlib.crc32(name.encode()) * _GOLDEN_GAMMA) & _MASK
        self._draws = 0

    def random(self) -> float:
        """Return the next value in [0, 1)."""
        self._draws += 1
        z = (self._key + self._draws * _GOLDEN_GAMMA) & _MASK
        z = ((z ^ (z >> 30)) * 0xBF58476D1CE4E5B9) & _MASK
        z = ((z ^ (z >> 27)) * 0x94D049BB133111EB) & _MASK
        return ((z ^ (z >> 31)) >> 11) / (1 << 53)

    def chance(self, probability: float) -> bool:
        return self.random() < probability

    def uniform(self, low: float, high: float) -> float:
        return low + (high - low) * self.random()

    def duration_ns(self, low_ms: float, high_ms: float) -> int:
        return int(self.uniform(low_ms, high_ms) * 1_000_000)

    def choice(self, choices: Sequence[T]) -> T:
        return choices[int(self.random() * len(choices))]

    def weighted_choice(self, choices: Sequence[tuple[T, float]]) -> T:
        remaining = self.random() * sum(weight for _, weight in choices)
        for choice, weight in choices:
            remaining -= weight
            if remaining < 0:
                return choice
        return choices[-1][0]
