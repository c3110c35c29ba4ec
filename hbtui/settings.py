"""Read and write the user's settings file: theme, glyphs, key bindings, commands and named clusters.

The file has one directive per line:

    theme hbtui-light
    glyphs ascii
    key node.standby f5 B
    node-command ctrl+t Top top
    cluster shop root@hb1 root@hb2

An invalid line is reported with its number and ignored; it never prevents the TUI from starting. Saving a setting
rewrites only that setting's line, so the other lines keep their comments and order.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct, field

from hbcore.api.client.public import (
    ControlError,
    encode_text,
    find_closest,
    find_in_value,
    find_invalid,
    get_settings_path,
    read_settings_file,
    split_settings_lines,
    split_settings_words,
)
from hbcore.messages import format_message
from hbtui import user_commands

GLYPH_MODES = ("auto", "unicode", "ascii")
DIRECTIVES = ("theme", "glyphs", "key", "cluster", *user_commands.DIRECTIVES)
_COMMENT = re.compile(r"""('[^']*'|"(?:\\.|[^"\\])*"|\\.)|(?<=\s)#.*""")  # the group skips what is quoted

default_path = get_settings_path


class TuiSettings(Struct):
    """The contents of the settings file.

    Attributes:
        theme: The name of a Textual theme, or "" for the default.
        glyphs: One of `GLYPH_MODES`.
        keys: Comma-separated key names by binding ID, as in a Textual keymap.
        clusters: The connection targets of each named cluster.
        commands: The user's own commands.
        errors: A message for each invalid line.
    """

    theme: str = ""
    glyphs: str = "auto"
    keys: dict[str, str] = field(default_factory=dict)
    clusters: dict[str, list[str]] = field(default_factory=dict)
    commands: list[user_commands.UserCommand] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)


def load(path: Path, action_ids: Sequence[str] | None = None) -> TuiSettings:
    """Parse the settings file. A missing or unreadable file gives the defaults.

    If `action_ids` is given, remapping any other action is an error.
    """
    try:
        data = read_settings_file(path)
    except OSError as failure:
        return TuiSettings(errors=[f"{path}: {failure.strerror}"])
    settings = TuiSettings()
    for number, line in enumerate(split_settings_lines(data), 1):
        tokens = split_settings_words(line)
        if not tokens:
            continue
        if tokens[0] in user_commands.DIRECTIVES:
            error = _add_command(settings, line, f"{path}:{number}")
        else:
            error = _check_characters(tokens) or _apply_directive(settings, tokens, action_ids)
        if error:
            settings.errors.append(f"{path}:{number}: {error}")
    return settings


def _check_characters(tokens: Sequence[str]) -> str:
    """Return an error message if a line has a pasted character, or else ""."""
    if find_invalid("".join(tokens)) >= 0:
        return format_message("not-utf8")
    words = [word for word in tokens if tokens[0] != "key" or len(word) > 1]  # any character may be a key
    pasted = next(filter(None, map(find_in_value, words)), None)
    return format_message("usage-pasted", **pasted.args) if pasted else ""


def _apply_directive(settings: TuiSettings, tokens: list[str], action_ids: Sequence[str] | None) -> str:
    """Apply one line to `settings` and return an error message, or "" if the line is valid."""
    match tokens:
        case ["theme", name]:
            settings.theme = name
        case ["glyphs", name] if name in GLYPH_MODES:
            settings.glyphs = name
        case ["key", name, *keys] if keys and (action_ids is None or name in action_ids):
            settings.keys[name] = ",".join(keys)
        case ["cluster", name, *targets] if targets:
            settings.clusters[name] = targets
        case ["glyphs", *_]:
            return format_message("tui-settings-one-of", value="glyphs", known=", ".join(GLYPH_MODES))
        case ["key", name, *_] if action_ids is not None and name not in action_ids:
            return _describe_unknown(name, action_ids)
        case [directive, *_] if directive in DIRECTIVES:
            return format_message("tui-settings-no-value", value=directive)
        case _:
            return _describe_unknown(tokens[0], DIRECTIVES)
    return ""


def _add_command(settings: TuiSettings, line: str, location: str) -> str:
    """Like `_apply_directive`, for a command. As in a shell, only a `#` that begins a word begins a comment."""
    try:
        words = shlex.split(_COMMENT.sub(lambda match: match[1] or "", line))
        if error := _check_characters([words[0], *words[2:]]):
            return error
        settings.commands.append(user_commands.parse_command(words, location))
    except ValueError:
        return format_message("tui-command-open-quote")
    except ControlError as error:
        return str(error)
    return ""


def _describe_unknown(name: str, candidates: Sequence[str]) -> str:
    closest = find_closest(name, candidates)
    return format_message(
        "tui-settings-unknown-near" if closest else "tui-settings-unknown", value=name, closest=closest
    )


def save(path: Path, prefix: Sequence[str], values: Sequence[str]) -> None:
    """Replace, add or remove one directive in the settings file, atomically.

    Args:
        path: The settings file; it is created if necessary.
        prefix: The leading words that identify the directive, such as ["key", "node.standby"].
        values: The remaining words. If empty, the directive is removed.

    Raises:
        OSError: The file is too large, or could not be written.
    """
    original = read_settings_file(path)
    lines = split_settings_lines(original)
    lines = [line if line.endswith(("\r", "\n")) else line + "\n" for line in lines]
    matches = [index for index, line in enumerate(lines) if split_settings_words(line)[: len(prefix)] == [*prefix]]
    insert_at = matches[0] if matches else len(lines)
    lines = [line for index, line in enumerate(lines) if index not in matches]
    lines[insert_at:insert_at] = [shlex.join([*prefix, *values]) + "\n"] if values else []
    path.parent.mkdir(parents=True, exist_ok=True)
    temp_path = path.with_suffix(".new")
    temp_path.write_bytes(encode_text("".join(lines), original))
    temp_path.replace(path)
