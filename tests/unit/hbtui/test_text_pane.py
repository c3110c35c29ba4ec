"""The pane of wrapped text."""

from __future__ import annotations

from hbtui.views.rows import cell
from hbtui.widgets.text_pane import TextPane


def test_text_is_not_wrapped_letter_by_letter_before_the_first_layout() -> None:
    pane = TextPane("Details")
    pane.show([cell("agent fence_ipmilan")])
    assert pane.virtual_size.height == 0
