"""Fixtures for the TUI tests."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from textual.renderables.blank import Blank

from tests.support.tui.css_cache import share_css_rules


@pytest.fixture(autouse=True, scope="session")
def _share_css_rules() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        share_css_rules(patch)
        yield


@pytest.fixture
def blank_behind_dialogs(monkeypatch: pytest.MonkeyPatch) -> None:
    """Do not draw the dimmed screen behind a dialog, which is expensive. For tests that read only the top screen."""
    monkeypatch.setattr("textual.screen.BackgroundScreen", lambda screen, color: Blank(color))
