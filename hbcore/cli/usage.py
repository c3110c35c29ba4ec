"""Explain usage errors: what is wrong, the command that was probably meant, and where to find help."""

from __future__ import annotations

import re
from collections.abc import Sequence

import click

from hbcore.cli import command_group, tree
from hbcore.cli.command import explain_pasted
from hbcore.messages import format_message
from hbcore.messages.command_aliases import COMMAND_EQUIVALENTS
from hbcore.messages.i18n import _
from hbcore.suggestions import find_closest

MIN_SIMILARITY = 0.7
MAX_SUGGESTIONS = 4
# Words of other tools, and the last words of hbctl's commands that mean the same.
_SYNONYMS = {
    "create": ("add", "setup"),
    "new": ("add", "setup"),
    "delete": ("remove",),
    "rm": ("remove",),
    "ls": ("list",),
    "get": ("show",),
    "describe": ("show",),
    "status": ("list",),
    "show": ("list",),
    "list": ("status", "show"),
    "set": ("edit",),
    "edit": ("set",),
    "update": ("set", "edit"),
    "enable": ("start", "online"),
    "disable": ("stop", "standby"),
    "drain": ("standby",),
    "migrate": ("move",),
    "failover": ("move", "takeover"),
    "switchover": ("move", "takeover"),
    "offline": ("standby",),
    "unstandby": ("online",),
    "clear": ("unpin", "cleanup"),
    "failback": ("unpin",),
    "manage": ("maintenance",),
    "unmanage": ("maintenance",),
    "validate": ("check",),
}


def explain_error(error: click.UsageError) -> str:
    """Return what is wrong with the command line, in one line."""
    if isinstance(error, click.exceptions.NoArgsIsHelpError):
        return format_message("usage-no-command", command=error.ctx.command_path)
    if not isinstance(error, command_group.UnknownCommandError):
        message = " ".join(error.format_message().split())
        # Word processors turn the `--` of an option into a dash, which Click reports as an extra argument.
        dash = None if isinstance(error, click.BadParameter) else re.search(r"[\u2010-\u2015\u2212\uff0d]", message)
        return f"{message}; {explain_pasted('', dash[0])}" if dash else message
    word = error.words[0]
    if not word.isascii() and (reason := explain_pasted("", word)):
        return reason
    if not error.parent and (equivalent := COMMAND_EQUIVALENTS.get(word)):
        remark = f" ({_(equivalent.remark)})" if equivalent.remark else ""
        return format_message(
            "usage-equivalent", value=word, software=equivalent.software, line=equivalent.replacement, remark=remark
        )
    if suggestions := suggest_commands(error.parent, error.words)[:MAX_SUGGESTIONS]:
        typed = f"{error.parent} {word}".lstrip()  # the word alone may be the suggestion, as in `node standby`
        return format_message("usage-nearest", value=typed, closest=format_message("usage-or").join(suggestions))
    return format_message(
        "usage-invalid-choice", value=word, known=", ".join(command_group.summarize_children(error.parent))
    )


def format_advice(error: click.UsageError, path: str) -> list[str]:
    """Return the lines that follow the explanation of an error in the command at `path`."""
    if isinstance(error, command_group.UnknownCommandError):
        return []
    return [
        format_message("usage-line", usage=command_group.load_path(path).describe().usage),
        format_message("usage-see-help", command=f"hbctl {path}".rstrip()),
    ]


def suggest_commands(parent: str, words: Sequence[str]) -> list[str]:
    """Return the paths that may have been meant by `words`, the first of which is no command below `parent`."""
    word = words[0].lower()
    meanings = (word, *_SYNONYMS.get(word, ()))
    visible = [path for path in tree.COMMANDS if path not in tree.HIDDEN]
    siblings = {name: f"{parent} {name}".lstrip() for name in command_group.summarize_children(parent)}
    noun = parent or "".join(words[1:2]).removesuffix("s")  # the verb may come first, as in `hbctl list groups`
    listing = [] if parent else [f"{word.removesuffix('s')} list"]

    def find_ending(last_words: Sequence[str]) -> list[str]:
        return [path for path in visible if path.rpartition(" ")[2] in last_words]

    def find_similar(names: Sequence[str]) -> list[str]:
        return [match] if (match := find_closest(word, names, MIN_SIMILARITY)) else []

    return (
        [path for path in (*listing, *(f"{noun} {verb}" for verb in meanings)) if path in visible][:1]
        or find_ending([word])
        or [siblings[name] for name in find_similar(list(siblings))]
        or find_ending(meanings)
        or find_ending(find_similar([path.rpartition(" ")[2] for path in visible]))
    )
