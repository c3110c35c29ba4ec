"""Render the key hints in the footer and the demo bar.

The screen's active bindings determine which hints are shown or grayed out; actions that a viewer may not use are
omitted. Hints that do not fit are dropped, except Help and Quit.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from textual.binding import Binding
from textual.screen import Screen

from hbcore.messages import text_width
from hbcore.messages.i18n import _
from hbtui.keymap import BY_ID, KEYS, KeyBinding, format_keys
from hbtui.views.rows import Cell
from hbtui.views.sparkline import TextRun

_ALWAYS_SHOWN = ("ui.help", "ui.quit")
_ALWAYS_SHOWN_ON_PAGE = ("ui.back", *_ALWAYS_SHOWN)


def enabled_bindings(screen: Screen[None]) -> dict[str, bool]:
    """Return whether each of the screen's visible bindings is enabled, by binding ID (see `check_action`)."""
    return {active.binding.id: active.enabled for active in screen.active_bindings.values() if active.binding.id}


def _hint_width(key: str, label: str) -> int:
    return len(key) + text_width.display_width(label) + 3


def screen_keys(screen: Screen[None]) -> list[KeyBinding]:
    """Return the footer bindings that the screen itself defines."""
    bindings = (binding for binding in screen.BINDINGS if isinstance(binding, Binding) and binding.id and binding.show)
    return [KeyBinding(binding.id or "", binding.key, binding.description, binding.action, "") for binding in bindings]


def render_footer(screen: Screen[None], remapped: Mapping[str, str], width: int, screen_only: bool = False) -> Cell:
    """Return the footer line: the screen's own keys, followed by the global ones.

    Args:
        screen: The screen whose bindings are shown.
        remapped: Remapped keys by binding ID.
        width: The available width, in cells.
        screen_only: Limit the global keys to Back, Help and Quit, omitting those for the dashboard's selection.
    """
    enabled = enabled_bindings(screen)
    global_keys = sorted(
        (k for k in KEYS if k.footer_order and not k.demo and k.id in enabled), key=lambda k: k.footer_order
    )
    keys = [key for key in screen_keys(screen) if key.id in enabled]
    keys += [BY_ID[name] for name in _ALWAYS_SHOWN_ON_PAGE] if screen_only else global_keys
    always_shown = [key for key in keys if key.id in (_ALWAYS_SHOWN_ON_PAGE if screen_only else _ALWAYS_SHOWN)]
    hints: list[tuple[str, str, bool]] = []
    remaining = width - sum(_hint_width(format_keys(k, remapped)[0], _(k.label)) for k in always_shown)
    for key in keys:
        name = format_keys(key, remapped)[0]
        size = _hint_width(name, _(key.label))
        if key not in always_shown:
            if size > remaining:
                continue
            remaining -= size
        hints.append((name, _(key.label), enabled.get(key.id, True)))
    runs: list[TextRun] = []
    for name, label, is_enabled in hints:
        runs += [(f" {name}", "key" if is_enabled else "muted"), (f" {label} ", "text" if is_enabled else "muted")]
    return tuple(runs)


def render_demo_keys(remapped: Mapping[str, str], labels: Mapping[str, str], width: int) -> Cell:
    """Format the demo's key hints. `labels` overrides the default labels, by key ID."""
    keys = sorted((k for k in KEYS if k.demo), key=lambda k: k.footer_order)
    hints = [(format_keys(key, remapped)[0], labels.get(key.id, _(key.label))) for key in keys]
    return render_key_hints(hints, width, "text")


def render_key_hints(hints: Sequence[tuple[str, str]], width: int, tone: str) -> Cell:
    """Format (key, label) pairs as one line, with narrower gaps if it would exceed `width` cells."""
    gap = " " if sum(_hint_width(key, label) for key, label in hints) <= width else ""
    runs: list[TextRun] = []
    for key, label in hints:
        runs += [(f" {key}", "key"), (f" {label}{gap}", tone)]
    return tuple(runs)
