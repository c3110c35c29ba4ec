"""What a person likes: colours, glyphs, keys, and the clusters that he looks after. A file of short lines.

    colours hbtui-light
    glyphs ascii
    key node.standby f5 B
    cluster shop root@hb1 root@hb2

Owns the file's grammar. Invariant: what is wrong is said with its line and left out, never a reason not to start; a
change rewrites its own line, so comments and order stay. Must not know widgets.
"""

from __future__ import annotations

import difflib
import os
import shlex
from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct, field

from hbcore.messages import format_message
from hbtui.keymap import BY_ID

GLYPH_MODES = ("auto", "unicode", "ascii")
DIRECTIVES = ("colours", "glyphs", "key", "cluster")


class TuiSettings(Struct):
    """`keys`: by id, as Textual's keymap has them. `clusters`: by name, their targets."""

    theme: str = ""
    glyphs: str = "auto"
    keys: dict[str, str] = field(default_factory=dict)
    clusters: dict[str, list[str]] = field(default_factory=dict)
    errors: list[str] = field(default_factory=list)


def default_path() -> Path:
    return Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config") / "hbtui/hbtui.conf"


def load(path: Path) -> TuiSettings:
    settings = TuiSettings()
    for number, line in enumerate(_read_lines(path), 1):
        tokens = _split_line(line)
        if tokens and (error := _apply_directive(settings, tokens)):
            settings.errors.append(f"{path}:{number}: {error}")
    return settings


def _read_lines(path: Path) -> list[str]:
    try:
        return path.read_text("utf-8", "replace").splitlines()
    except OSError:
        return []


def _split_line(line: str) -> list[str]:
    try:
        return shlex.split(line, comments=True)
    except ValueError:  # a quote that does not end
        return line.split()


def _apply_directive(settings: TuiSettings, tokens: list[str]) -> str:
    """What is wrong with the line, "" for nothing."""
    match tokens:
        case ["colours", name]:
            settings.theme = name
        case ["glyphs", name] if name in GLYPH_MODES:
            settings.glyphs = name
        case ["key", name, *keys] if name in BY_ID and keys:
            settings.keys[name] = ",".join(keys)
        case ["cluster", name, *targets] if targets:
            settings.clusters[name] = targets
        case ["glyphs", *_]:
            return format_message("tui-settings-one-of", word="glyphs", known=", ".join(GLYPH_MODES))
        case ["key", name, *_] if name not in BY_ID:
            return format_message("tui-settings-unknown", given=name, nearest=_find_closest_match(name, list(BY_ID)))
        case [directive, *_] if directive in DIRECTIVES:
            return format_message("tui-settings-short", word=directive)
        case _:
            return format_message(
                "tui-settings-unknown", given=tokens[0], nearest=_find_closest_match(tokens[0], DIRECTIVES)
            )
    return ""


def _find_closest_match(name: str, candidates: Sequence[str]) -> str:
    return next(iter(difflib.get_close_matches(name, candidates, 1, 0.0)))


def save(path: Path, prefix: Sequence[str], values: Sequence[str]) -> None:
    """Write the line that begins with these words anew, or remove it where there are no `values`. Raises OSError."""
    lines = _read_lines(path)
    matches = [index for index, line in enumerate(lines) if _split_line(line)[: len(prefix)] == [*prefix]]
    insert_at = matches[0] if matches else len(lines)
    lines = [line for index, line in enumerate(lines) if index not in matches]
    lines[insert_at:insert_at] = [shlex.join([*prefix, *values])] if values else []
    path.parent.mkdir(parents=True, exist_ok=True)
    temp_path = path.with_suffix(".new")
    temp_path.write_text("".join(f"{line}\n" for line in lines), "utf-8")
    temp_path.replace(path)
