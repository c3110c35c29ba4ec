"""The commands that a user binds to keys in hbtui.conf.

    command KEY LABEL PROGRAM [ARGUMENT...]         runs on this host
    node-command KEY LABEL PROGRAM [ARGUMENT...]    runs on the selected node, through SSH

No shell reads such a line. But the program may hand its arguments to one, as ssh, su and watch do, and no quoting is
right for all of them. A placeholder is therefore replaced only by a name that means nothing to a shell and is not an
option. The environment carries any name.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from msgspec import Struct

from hbcore.api.client.public import ControlError, find_closest

DIRECTIVES = ("command", "node-command")
VARIABLES = {"node": "HBCORE_NODE", "group": "HBCORE_GROUP", "resource": "HBCORE_RESOURCE"}  # by placeholder
_PLACEHOLDER = re.compile(r"(?<![$%])\{([a-z]+)\}")  # not the shell's ${name}, nor curl's %{name}
_PLAIN_NAME = re.compile(r"\w[\w@%+=:,./-]*")
_SHELL_OPERATORS = frozenset(("|", "||", "&&", "&", ">", ">>", "<", "2>&1"))


class UserCommand(Struct, frozen=True):
    """One such line.

    Attributes:
        location: The file and the line number, for messages.
        key: The key as the user wrote it.
        argv: The program and its arguments, with placeholders.
        is_remote: Whether it runs on the selected node.
    """

    location: str
    key: str
    label: str
    argv: tuple[str, ...]
    is_remote: bool = False

    @property
    def required_names(self) -> set[str]:
        """The keys of `VARIABLES` for which the selection must have a name."""
        text = " ".join(self.argv)
        used = {name for name, variable in VARIABLES.items() if variable in text or name in _PLACEHOLDER.findall(text)}
        return used | ({"node"} if self.is_remote else set())

    def expand(self, names: Mapping[str, str]) -> list[str]:
        """Return the command line for the selection's `names`, by placeholder.

        Raises:
            ControlError: A name could be taken for something other than text.
        """

        def substitute(match: re.Match[str]) -> str:
            if match[1] not in VARIABLES:
                return match[0]
            if not _PLAIN_NAME.fullmatch(name := names[match[1]]):
                raise ControlError("tui-command-unsafe-name", name=name, word=match[0], variable=VARIABLES[match[1]])
            return name

        return [_PLACEHOLDER.sub(substitute, word) for word in self.argv]


def parse_command(words: Sequence[str], location: str) -> UserCommand:
    """Return the command of a line that begins with one of `DIRECTIVES`.

    Raises:
        ControlError: The line is invalid.
    """
    if len(words) < 4 or not all(words[1:4]):
        raise ControlError("tui-command-usage", directive=words[0])
    directive, key, label, *argv = words
    if not all(word.isprintable() for word in words):
        raise ControlError("tui-command-control-character")
    if operator := next((word for word in argv if word in _SHELL_OPERATORS), None):
        raise ControlError("tui-command-no-shell", word=operator)
    for name in _PLACEHOLDER.findall(" ".join(argv)):
        # Other braces belong to the program, as in awk '{print}'.
        if name not in VARIABLES and (closest := find_closest(name, list(VARIABLES))):
            raise ControlError("tui-settings-unknown-near", value=f"{{{name}}}", closest=f"{{{closest}}}")
    return UserCommand(location, key, label, tuple(argv), is_remote=directive == "node-command")
