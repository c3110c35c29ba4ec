"""Test that the group form's fields do not show passwords."""

from __future__ import annotations

import pytest
from textual.app import App

from hbtui.widgets.field_row import FieldRow
from hbtui.wizard.templates import FormField


@pytest.mark.parametrize(
    ("key", "before", "after", "is_shown"),
    [
        ("monitor_password", "****", "zq", False),
        ("word", "ocf:a:b::passwd=", "ocf:a:b::passwd=zq", False),
        ("word", "ocf:a:b::user=", "ocf:a:b::user=zq", True),
    ],
)
async def test_typed_password_is_not_displayed(key: str, before: str, after: str, is_shown: bool) -> None:
    app: App[None] = App()
    async with app.run_test() as pilot:
        await app.mount(row := FieldRow("1", FormField(key, key, ""), before))
        row.input.focus()
        await pilot.pause()
        await pilot.press("z", "q")
        assert (row.value, "zq" in row.input.render_line(0).text) == (after, is_shown)
