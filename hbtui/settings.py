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

GLYPHS = ("auto", "unicode", "ascii")
WORDS = ("colours", "glyphs", "key", "cluster")


class Settings(Struct):
    """`keys`: by id, as Textual's keymap has them. `clusters`: by name, their targets."""

    colours: str = ""
    glyphs: str = "auto"
    keys: dict[str, str] = field(default_factory=dict)
    clusters: dict[str, list[str]] = field(default_factory=dict)
    problems: list[str] = field(default_factory=list)


def place() -> Path:
    return Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config") / "hbtui/hbtui.conf"


def load(path: Path) -> Settings:
    found = Settings()
    for number, line in enumerate(_lines(path), 1):
        words = _words(line)
        if words and (wrong := _take(found, words)):
            found.problems.append(f"{path}:{number}: {wrong}")
    return found


def _lines(path: Path) -> list[str]:
    try:
        return path.read_text("utf-8", "replace").splitlines()
    except OSError:
        return []


def _words(line: str) -> list[str]:
    try:
        return shlex.split(line, comments=True)
    except ValueError:  # a quote that does not end
        return line.split()


def _take(found: Settings, words: list[str]) -> str:
    """What is wrong with the line, "" for nothing."""
    match words:
        case ["colours", name]:
            found.colours = name
        case ["glyphs", name] if name in GLYPHS:
            found.glyphs = name
        case ["key", name, *keys] if name in BY_ID and keys:
            found.keys[name] = ",".join(keys)
        case ["cluster", name, *targets] if targets:
            found.clusters[name] = targets
        case ["glyphs", *_]:
            return format_message("tui-settings-one-of", word="glyphs", known=", ".join(GLYPHS))
        case ["key", name, *_] if name not in BY_ID:
            return format_message("tui-settings-unknown", given=name, nearest=_nearest(name, list(BY_ID)))
        case [word, *_] if word in WORDS:
            return format_message("tui-settings-short", word=word)
        case _:
            return format_message("tui-settings-unknown", given=words[0], nearest=_nearest(words[0], WORDS))
    return ""


def _nearest(given: str, known: Sequence[str]) -> str:
    return next(iter(difflib.get_close_matches(given, known, 1, 0.0)))


def save(path: Path, begin: Sequence[str], values: Sequence[str]) -> None:
    """Write the line that begins with these words anew, or remove it where there are no `values`. Raises OSError."""
    lines = _lines(path)
    old = [number for number, line in enumerate(lines) if _words(line)[: len(begin)] == [*begin]]
    place = old[0] if old else len(lines)
    lines = [line for number, line in enumerate(lines) if number not in old]
    lines[place:place] = [shlex.join([*begin, *values])] if values else []
    path.parent.mkdir(parents=True, exist_ok=True)
    fresh = path.with_suffix(".new")
    fresh.write_text("".join(f"{line}\n" for line in lines), "utf-8")
    fresh.replace(path)
