"""Resolve the user's remapping of keys, and format key names for display."""

from __future__ import annotations

from collections.abc import Mapping

_KEY_LABELS = {
    "slash": "/",
    "colon": ":",
    "question_mark": "?",
    "exclamation_mark": "!",
    "at": "@",
    "comma": ",",
    "dollar_sign": "$",
    "delete": "Del",
    "space": "Space",
    "plus": "+",
    "percent_sign": "%",
    "left_square_bracket": "[",
    "right_square_bracket": "]",
    "left_curly_bracket": "{",
    "right_curly_bracket": "}",
    "underscore": "_",
    "escape": "Esc",
    "enter": "Enter",
    "minus": "-",
    "full_stop": ".",
    "tab": "Tab",
    "shift+tab": "S-Tab",
    "left": "Left",
    "right": "Right",
}
_INDISTINCT_KEYS = {"ctrl+h", "ctrl+i", "ctrl+m", "return"}  # a terminal sends them as Backspace, Tab and Enter


def parse_key(text: str) -> str | None:
    """Return Textual's name for a key that is given as an ASCII character or by that name, or None if there is none."""
    from textual import keys  # `hbtui --once` needs no Textual

    names = {keys._character_to_key(character): character for character in map(chr, range(0x21, 0x7F))}
    known = {key.value for key in keys.Keys if not key.value.startswith("<")} - _INDISTINCT_KEYS
    return next((name for name in (*names, *known) if text in (name, names.get(name))), None)


def resolve_keys(action_id: str, default: str, remapped: Mapping[str, str]) -> list[str]:
    """Return the Textual names of an action's keys after remapping. `default` is a comma-separated list."""
    return [name for name in remapped.get(action_id, default).split(",") if name]


def format_keys(action_id: str, default: str, remapped: Mapping[str, str]) -> list[str]:
    """Return the display names of an action's keys after remapping, primary key first: ["s", "F5"]."""
    names = resolve_keys(action_id, default, remapped)
    return [
        _KEY_LABELS.get(name, name.upper() if name[:1] == "f" and name[1:].isdigit() else _format_ctrl_key(name))
        for name in names
    ]


def _format_ctrl_key(name: str) -> str:
    return "^" + name[5:].upper() if name.startswith("ctrl+") else name
