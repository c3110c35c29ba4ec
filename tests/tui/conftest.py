"""Fixtures for the TUI tests."""

from __future__ import annotations

import pytest
from textual.renderables.blank import Blank


@pytest.fixture
def blank_behind_dialogs(monkeypatch: pytest.MonkeyPatch) -> None:
    """Do not draw the dimmed screen behind a dialog, which is expensive. For tests that read only the top screen."""
    monkeypatch.setattr("textual.screen.BackgroundScreen", lambda screen, color: Blank(color))
