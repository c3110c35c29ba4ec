"""Find the commands in a check or hook that rely on keepalived, which no longer runs after a migration.

A check that looks for keepalived passes until the switchover, and then fails on all nodes at once. One that stops
keepalived causes no failover, and a hook that starts it brings back a second manager of the addresses.

The search is textual. Merely naming keepalived is not enough, because nearly every script does: in its directory, its
log file, its messages or its user. A command counts only if it also acts on a process or unit, or uses something that
exists only while keepalived runs.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

_COMMENT_OR_MESSAGE = re.compile(
    r"""(?<!\S)#.*|\b(?:echo|printf|logger|log|mailx?)\s(?:"[^"\n]*"|'[^'\n]*'|[^;&|\n])*"""
)
_SEPARATOR = re.compile(r"[;\n]|&&|\|\|")
# `ps | grep [k]eepalived` keeps grep from finding itself.
_BRACKETED_LETTER = re.compile(r"\[(\w)\]")
_QUOTING = re.compile(r"""["',]""")  # also of a list of arguments in Python or Perl
_NAME = r"keepalived(?:\.service|\.pid)?(?![\w./-])"
_KEEPALIVED = re.compile(
    rf"(?:(?<![\w/.-])|(?<=bin/)|(?<=init\.d/)|(?<=rc\.d/)){_NAME}|(?<![\w-])keepalived\.pid\b|/keepalived/\w+\.pid\b"
)
_EXCLUDED = re.compile(r"""(?:\bgrep\s+-[A-Za-z]*v[A-Za-z]*|\s-[uU]|\s--user)[\s=]+keepalived\b""")
_VARIABLE = re.compile(
    r"""\b(\w+)=["']?([\w/.-]*keepalived[\w/.-]*)|\bfor\s+(\w+)\s+in\s[^;\n]{0,200}?\b(keepalived)\b"""
)
_MAX_VARIABLES = 20  # each one costs a pass over the script

_STOPS = re.compile(
    r"\b(?:kill|killall|pkill|killproc)\s(?!\s*(?:-q\s+)?-(?:s\s*)?(?:0|(?:SIG)?(?:HUP|USR[12]))\b)|\bxargs\s+kill\b"
    r"|\b(?:systemctl|service|rc-service|invoke-rc\.d|supervisorctl|docker|init\.d/keepalived)\s.{0,80}?\b(?:stop|restart|kill)\b"
)
# These programs count if keepalived is named after them. `service` is too common a word in messages for that.
_PROCESS_TOOL = re.compile(
    r"(?<![\w.-])(?:kill|killall|pkill|pgrep|pidof|pidofproc|checkproc|check_procs|ps|pstree|lsof|start-stop-daemon"
    r"|systemctl|supervisorctl|monit|docker|podman)\s"
)
_RUNS_KEEPALIVED = re.compile(
    r"\b(?:service|invoke-rc\.d)\s+keepalived(?:\.service)?\s+(?:status|start|reload|force-reload)\b"
    r"|(?:bin|init\.d|rc\.d)/keepalived(?![\w./-])|^\s*(?:sudo\s+)?keepalived(?:\s+-|\s*$)"
)
# Its PID files, the files that it writes on a signal, and its D-Bus and SNMP interfaces (keepalived(8)).
_RUNTIME_STATE = re.compile(
    r"(?<![\w-])keepalived\.pid\b|/run/(?:keepalived/)?(?:vrrp|checkers)\.pid\b|/tmp/keepalived\.(?:data|stats|json)\b"
    r"|\borg\.keepalived\.|\bKEEPALIVED-MIB\b"
)


def find_keepalived_stop(script: str) -> str:
    """Return the first command in a shell script that stops, restarts or kills keepalived, or "" if there is none."""
    commands = _split_commands(script)
    return next((text for text, plain in commands if _KEEPALIVED.search(plain) and _STOPS.search(plain)), "")


def find_keepalived_need(script: str) -> str:
    """Return the first command in a shell script that looks for keepalived, queries it or starts it, or ""."""
    for text, plain in _split_commands(script):
        tool = _PROCESS_TOOL.search(plain)
        is_named = tool is not None and _KEEPALIVED.search(plain, tool.end()) is not None
        if is_named or _RUNS_KEEPALIVED.search(plain) or _RUNTIME_STATE.search(plain):
            return text
    return ""


def is_keepalived(name: str) -> bool:
    """True if this is the name of keepalived's process or unit."""
    return re.fullmatch(_NAME, name) is not None


def is_given_keepalived(arguments: Sequence[str]) -> bool:
    """True if a check's script is told to examine keepalived, as in `check_process.sh keepalived`.

    A name that follows an option does not count, because it is as likely to be that of a user or a database.
    """
    previous_words = ("", *arguments)
    return any(
        is_keepalived(word) and not previous.startswith("-")
        for previous, word in zip(previous_words, arguments, strict=False)
    )


def _split_commands(script: str) -> Iterator[tuple[str, str]]:
    """Yield each command as it is written, and with keepalived's name spelled out wherever it is meant."""
    code = _COMMENT_OR_MESSAGE.sub("", script.replace("\\\n", " "))
    variables = {match[1] or match[3]: match[2] or match[4] for match in _VARIABLE.finditer(code)}
    expansions = [(re.compile(rf"\$\{{?{name}\b\}}?"), value) for name, value in variables.items()][:_MAX_VARIABLES]
    for text in _SEPARATOR.split(code):
        plain = _QUOTING.sub(" ", _BRACKETED_LETTER.sub(r"\1", text))
        for reference, value in expansions:
            plain = reference.sub(value, plain)
        yield text.strip(), _EXCLUDED.sub(" ", plain)
