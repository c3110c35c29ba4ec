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
