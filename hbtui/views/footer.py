"""The footer: the keys that do something here and now.

Owns their order and what is greyed or dropped. Invariant: what a viewer may not do is not shown at all; Help and Quit
always are. Must not know which screen it is on: what is possible it asks the screen's bindings.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from textual.binding import Binding
from textual.screen import Screen

from hbcore.messages import text_width
from hbcore.messages.i18n import _
from hbtui.keymap import BY_ID, KEYS, Key, keys_of
from hbtui.views.rows import Cell
from hbtui.views.sparkline import Run

_KEEP = ("ui.help", "ui.quit")
_KEEP_OWN = ("ui.back", *_KEEP)


def possible(screen: Screen[None]) -> dict[str, bool]:
    """Binding ids that are shown here -> whether they would do something now (check_action's answer)."""
    return {active.binding.id: active.enabled for active in screen.active_bindings.values() if active.binding.id}


def _size(key: str, label: str) -> int:
    return len(key) + text_width.display_width(label) + 3


def own_keys(screen: Screen[None]) -> list[Key]:
    """Those that only this screen has."""
    made = (one for one in screen.BINDINGS if isinstance(one, Binding) and one.id and one.show)
    return [Key(one.id or "", one.key, one.description, one.action, "") for one in made]


def footer(screen: Screen[None], remapped: Mapping[str, str], width: int, own: bool = False) -> Cell:
    """`own`: the keys of this screen in the place of those for the dashboard's selection."""
    enabled = possible(screen)
    everywhere = sorted((k for k in KEYS if k.footer and not k.demo and k.id in enabled), key=lambda k: k.footer)
    keys = [key for key in own_keys(screen) if key.id in enabled]
    keys += [BY_ID[name] for name in _KEEP_OWN] if own else everywhere
    kept = [key for key in keys if key.id in (_KEEP_OWN if own else _KEEP)]
    shown: list[tuple[str, str, bool]] = []
    room = width - sum(_size(keys_of(k, remapped)[0], _(k.label)) for k in kept)
    for key in keys:
        name = keys_of(key, remapped)[0]
        size = _size(name, _(key.label))
        if key not in kept:
            if size > room:
                continue
            room -= size
        shown.append((name, _(key.label), enabled.get(key.id, True)))
    runs: list[Run] = []
    for name, label, able in shown:
        runs += [(f" {name}", "key" if able else "muted"), (f" {label} ", "text" if able else "muted")]
    return tuple(runs)


def demo_keys(remapped: Mapping[str, str], labels: Mapping[str, str], width: int) -> Cell:
    """Format the demo's key hints. `labels` overrides the default labels, by key ID."""
    keys = sorted((k for k in KEYS if k.demo), key=lambda k: k.footer)
    texts = [(keys_of(key, remapped)[0], labels.get(key.id, _(key.label))) for key in keys]
    return key_hints(texts, width, "text")


def key_hints(texts: Sequence[tuple[str, str]], width: int, tone: str) -> Cell:
    """Format (key, label) pairs as one line, with narrower gaps if it would exceed `width` cells."""
    gap = " " if sum(_size(key, label) for key, label in texts) <= width else ""
    runs: list[Run] = []
    for key, label in texts:
        runs += [(f" {key}", "key"), (f" {label}{gap}", tone)]
    return tuple(runs)
