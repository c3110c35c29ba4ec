"""Check that a resource script can report its status, without running it.

heartbeat calls a script only when it takes or releases the group, so published setups have scripts that ignore their
arguments and, for example, always restart a service. Every probe and monitor would do that too, also on a standby.
"""

from __future__ import annotations

import re
from pathlib import Path

from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import ResolvedAgent
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import Resource

MAX_SCRIPT_BYTES = 64 * 1024  # a longer file is not examined
# An argument other than an option, such as /lib/init/init-d-script, is the program that really runs.
_SHELL_SHEBANG = re.compile(r"#!\s*(\S*/env\s+|\S*/)(ba|da|a|k)?sh(\s+-\w*)?\s*")
_ARGUMENT_ACCESS = re.compile(
    r"""
      \$\{?[1-9@*\#] | \$\{[!0]\w                   # positional parameters, also through indirection
    | \b(for|select)\s+\w+\b(?!\s+in\b)             # a loop without a list iterates over them
    | \b(getopts|eval|source|BASH_ARGV|cmdline)\b
    | (^|[\s;&|(){`\\])\.[ \t]                      # a sourced file sees them too
    """,
    re.VERBOSE,
)
_QUOTE_OR_COMMENT = re.compile(r"""\\. | \$\{[^{}]*\} | "(\\.|[^"\\])*" | '[^']*' | (?<!\S)\#[^\n]*""", re.X | re.S)
# With these, quoted text may be run later, or a quotation mark may not be what it seems.
_COMPLEX_QUOTING = re.compile(r"""\b(trap|alias)\b | << | \$' | \$\([^()"]*" | `[^`"\n]*"[^`\n]*`""", re.X)
_LOG_COMMAND = re.compile(r"logger\s[^;&|<>`(]*|echo\s[^;&|<>`(]*>>\s*(?P<file>/[\w./-]+)")


def check_status_action(agent: ResolvedAgent, resource: Resource, line: int, findings: ProblemReport) -> None:
    """Add an error to `findings` if the resource's `has_status` contradicts the agent that this host has for it."""
    if agent.kind in (AgentClass.HEARTBEAT, AgentClass.LSB):
        if resource.policy.has_status and ignores_arguments(agent.path):
            findings.error(line, "script-ignores-arguments", resource=resource.name)
    elif resource.may_be_script and not resource.policy.has_status:  # the parser has rejected the other classes
        findings.error(line, "has-status-not-script", resource=resource.name)


def ignores_arguments(path: Path) -> bool:
    """True for a shell script that does nothing with its arguments other than log them. False if in doubt."""
    try:
        with path.open("rb") as file:
            text = file.read(MAX_SCRIPT_BYTES + 1).decode("latin-1")
    except OSError:
        return False
    if len(text) > MAX_SCRIPT_BYTES or "\0" in text:
        return False
    lines = [line.strip() for line in text.split("\n")]
    if text.startswith("#!") and not _SHELL_SHEBANG.fullmatch(lines[0]):  # without that line, /bin/sh runs the file
        return False
    code = "\n".join(line for line in lines if not line.startswith("#") and not _only_logs(line, text))
    if not _COMPLEX_QUOTING.search(code):
        code = _QUOTE_OR_COMMENT.sub(_blank_literal, code)
    return _ARGUMENT_ACCESS.search(code) is None


def _blank_literal(match: re.Match[str]) -> str:
    """Replace a comment, or a string in which the shell expands nothing, with an empty string."""
    text = match[0]
    is_plain_string = text.startswith('"') and "$" not in text and "`" not in text
    return "''" if is_plain_string or text.startswith(("#", "'")) else text


def _only_logs(line: str, script: str) -> bool:
    """True if the line only writes to syslog, or appends to a file that the script does not otherwise mention."""
    match = _LOG_COMMAND.fullmatch(line)
    return match is not None and (match["file"] is None or script.count(match["file"]) == 1)
