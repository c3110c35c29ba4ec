"""The TUI's key references match its table of actions."""

from __future__ import annotations

import pytest

from screens.app import HbApp
from tests.tools.key_reference import PATHS, render_page


@pytest.mark.parametrize("language", PATHS)
def test_generated_page_is_current_and_lists_every_action(language: str) -> None:
    page = PATHS[language].read_text()
    assert page == render_page(language), "run: python -m tests.tools.key_reference"
    assert [action.id for action in HbApp().all_actions if f"| `{action.id}` |" not in page] == []
