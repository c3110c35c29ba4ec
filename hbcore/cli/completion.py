"""Shell completion for bash, zsh and fish, with Click's scripts and protocol.

A script runs hbctl with `SHELL_complete` in the variable _HBCTL_COMPLETE; `SHELL_source` prints the script.
Candidates that contain shell metacharacters are never offered, because names come from the cluster and the scripts do
not quote them.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from click.shell_completion import CompletionItem, ShellComplete, get_completion_class

from hbcore.cli import command_group, tree
from hbcore.cli.command import Invocation
from hbcore.cli.output import EXIT_OK, EXIT_USAGE, print_notice
from hbcore.messages import format_message

SHELLS = ("bash", "zsh", "fish")
SHELL_SAFE = re.compile(r"[\w.:/@%+,-]+")


def run_instruction(instruction: str) -> int:
    """Print the script or the candidates for an instruction such as "bash_complete", and return the exit code."""
    shell, _, action = instruction.partition("_")
    if shell not in SHELLS or action not in ("source", "complete"):
        known = ", ".join(f"{name}_source" for name in SHELLS)
        print_notice(format_message("usage-invalid-choice", value=instruction, known=known))
        return EXIT_USAGE
    print(render_script(shell) if action == "source" else _complete(shell), flush=True)
    return EXIT_OK


def render_script(shell: str) -> str:
    """Return the script that enables completion in a shell."""
    return ShellComplete.source(_create_completer(shell))  # the subclass for bash would run bash to check its version


def _create_completer(shell: str) -> ShellComplete:
    completer_class = get_completion_class(shell)
    assert completer_class is not None, "Click supports all of SHELLS"
    return completer_class(command_group.CommandGroup(), {"obj": Invocation()}, "hbctl", tree.COMPLETE_ENV_VAR)


def _complete(shell: str) -> str:
    completer = _create_completer(shell)
    preceding, word = completer.get_completion_args()
    kept = ""
    if shell == "bash":  # it splits words at ":" and "=", and replaces only the last part
        *preceding, word = _join_split_words([*preceding, word])
        kept = word[: max(word.rfind(":"), word.rfind("=")) + 1]
    option = word[: word.find("=") + 1] if word.startswith("-") else ""  # Click leaves it out of the candidates
    items = [
        CompletionItem((option + item.value).removeprefix(kept), help=item.help) if item.type == "plain" else item
        for item in completer.get_completions(preceding, word)
        if item.type != "plain" or SHELL_SAFE.fullmatch(item.value)
    ]
    return "\n".join(map(completer.format_completion, items))


def _join_split_words(words: Sequence[str]) -> list[str]:
    return re.sub(r"\0([:=@]+)(?:\0|$)", r"\1", "\0".join(words)).split("\0")
