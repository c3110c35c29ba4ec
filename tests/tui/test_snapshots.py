"""Every screen looks as recorded in tests/data/snapshots. After a deliberate change, run `make snapshots`."""

from __future__ import annotations

import difflib
from collections.abc import Iterator

import pytest
from textual.screen import Screen

from screens.base import View
from screens.setup.flow import Flow
from tests.support.tui.pilot import NARROW, WIDE
from tests.support.tui.snapshots.recorder import DIRECTORY, Tour, format_file, import_screens, read_file, record
from tests.support.tui.snapshots.scenes import TOURS

FIRST_TIER = ("healthy-80x24", "minority-80x24", "first-run-80x24")  # between them, they have every screen
SLOW_TIER = ("degraded-120x36", "partitioned-120x36", "resyncing-80x24", "resyncing-120x36")
STATES = ("healthy", "degraded", "partitioned")


def read_snapshots(name: str, size: tuple[int, int]) -> dict[str, str]:
    return read_file(next(tour.path for tour in TOURS if (tour.name, tour.size) == (name, size)))


def iter_subclasses(base: type) -> Iterator[type]:
    subclass: type
    for subclass in base.__subclasses__():
        if subclass.__module__.startswith(("screens.", "hbtui.")):
            yield subclass
        yield from iter_subclasses(subclass)


def select_marks(tour: Tour) -> list[pytest.MarkDecorator]:
    if tour.path.stem in FIRST_TIER:
        return []
    return [pytest.mark.slow if tour.path.stem in SLOW_TIER else pytest.mark.system]


@pytest.mark.parametrize("tour", [pytest.param(tour, id=tour.path.stem, marks=select_marks(tour)) for tour in TOURS])
def test_screens_match_their_snapshots(tour: Tour) -> None:
    expected, actual = tour.path.read_text(encoding="utf-8"), format_file(record(tour))
    if actual != expected:
        diff = difflib.unified_diff(expected.splitlines(), actual.splitlines(), tour.path.name, "now", lineterm="")
        pytest.fail("If this change is intended, run `make snapshots`.\n" + "\n".join(list(diff)[:120]), pytrace=False)


@pytest.mark.parametrize("size", [NARROW, WIDE])
@pytest.mark.parametrize("state", STATES)
def test_every_view_and_screen_has_a_snapshot(state: str, size: tuple[int, int]) -> None:
    """A base class is covered by its subclasses. To add a snapshot, see tests/support/tui/snapshots/scenes.py."""
    import_screens()
    headings = [*read_snapshots(state, size), *read_snapshots("first-run", size), *read_snapshots("roll", size)]
    shown = {heading.rpartition("(")[2].removesuffix(")") for heading in headings} | {"Dashboard"}
    classes = {*iter_subclasses(View), *iter_subclasses(Screen)}
    assert Flow in classes, "the screens that are loaded on demand are included"
    assert [cls for cls in classes if shown.isdisjoint(other.__name__ for other in (cls, *iter_subclasses(cls)))] == []


def test_every_file_belongs_to_a_tour() -> None:
    assert set(DIRECTORY.iterdir()) == {tour.path for tour in TOURS}


@pytest.mark.parametrize("size", [NARROW, WIDE])
def test_regenerated_snapshots_are_true_to_their_state(size: tuple[int, int]) -> None:
    """Regenerating must not let amber into the tabs of a healthy cluster, or a healthy verdict into another one."""
    tabs = [text for heading, text in read_snapshots("healthy", size).items() if heading.endswith("Tab)")]
    assert tabs and not [text for text in tabs if "warning[" in text or "warning+" in text]
    assert "HEALTHY" in tabs[0]
    for name in ("degraded", "partitioned", "minority"):
        assert not [heading for heading, text in read_snapshots(name, size).items() if "HEALTHY" in text]
