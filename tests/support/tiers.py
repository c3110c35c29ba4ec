"""Assign tests to tiers by their markers.

A test without a tier marker runs in `make test`, one marked `system` in `make test-system`, and one marked `slow` only
in `make test-all`. A test that `needs` a program of a later level of packages.apt gets that level's marker.
"""

from __future__ import annotations

import functools

import pytest

from scripts import setup

MARKER_BY_LEVEL = {
    "pictures": "system",
    "bench": "system",
    "test-system": "system",
    "clean-systems": "slow",
    "test-all": "slow",
}
# Every Debian system has these, so packages.apt does not list them.
BASE_PROGRAMS = {
    "apt-get",
    "df",
    "dpkg-deb",
    "fsfreeze",
    "getent",
    "ldd",
    "losetup",
    "mount",
    "setpriv",
    "timeout",
    "unshare",
}


@functools.cache
def level_of(program: str) -> str | None:
    """Return the level of packages.apt that provides a command or file, or None if no package is listed for it."""
    if program in BASE_PROGRAMS:
        return setup.LEVELS[0]
    for package in setup.list_packages(setup.LEVELS[-1]):
        for listed in package.program.replace("|", ",").split(","):
            if program == listed or program.startswith(f"{listed}/"):
                return package.level
    return None


def needed_programs(item: pytest.Item) -> list[str]:
    """Return the arguments of all `needs` markers of a test."""
    return [program for mark in item.iter_markers("needs") for program in mark.args]


def add_tier_markers(item: pytest.Item) -> None:
    """Mark a test `system` or `slow` if it needs a program that `make test` does not install."""
    levels = {level_of(program) for program in needed_programs(item)}
    for level, marker in MARKER_BY_LEVEL.items():
        if level in levels:
            item.add_marker(marker)


def is_in_first_tier(item: pytest.Item) -> bool:
    """True if `make test` runs this test."""
    return not any(item.get_closest_marker(marker) for marker in MARKER_BY_LEVEL.values())
