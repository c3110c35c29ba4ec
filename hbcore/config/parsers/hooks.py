"""Parse a group's `hooks` in hbcore.yaml: the commands that run when the group changes its state on a node.

    hooks:
      active: /usr/local/bin/promote --now
      standby: {run: /usr/local/bin/demote, timeout: 60, user: postgres}
      fault: [logger web has failed, /usr/local/bin/page-oncall]

A command is split into words like a shell's, but runs without one. `hbcore.admin.check` verifies that its program and
its user exist on the node.
"""

from __future__ import annotations

import re
import shlex

import yaml
from msgspec.structs import replace

from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.shell import find_shell_operator
from hbcore.config.syntax.values import ParseFailure, parse_long_time_ns
from hbcore.config.syntax.yaml_tree import get_line, get_text, is_null, parse_mapping, parse_section
from hbcore.model.config import Hook, HookEvent

EVENT_KEYS = tuple(event.value for event in HookEvent)
HOOK_KEYS = ("run", "timeout", "user")
MAX_HOOKS_PER_EVENT = 8
MAX_COMMAND_CHARS = 1024
USER_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.@-]{0,31}")


def parse(entries: dict[str, yaml.Node], report: ProblemReport) -> tuple[Hook, ...]:
    """Return the hooks, given the entries of a group. Invalid ones are reported and omitted.

    They are sorted by event, so that the order of the keys does not affect the group's digest.
    """
    section = parse_section(entries, "hooks", EVENT_KEYS, report)
    hooks = []
    for event in HookEvent:
        if (node := section.get(event)) is None:
            continue
        items = node.value if isinstance(node, yaml.SequenceNode) else [node]
        if len(items) > MAX_HOOKS_PER_EVENT:
            report.error(get_line(node), "too-many-hooks", event=event, limit=MAX_HOOKS_PER_EVENT)
        hooks += [_parse_hook(event, item, report) for item in items[:MAX_HOOKS_PER_EVENT]]
    return tuple(hook for hook in hooks if hook is not None)


def _parse_hook(event: HookEvent, node: yaml.Node, report: ProblemReport) -> Hook | None:
    is_mapping = isinstance(node, yaml.MappingNode)
    options = parse_mapping(node, report, f"hook {event}", HOOK_KEYS, ()) if is_mapping else {"run": node}
    run = options.get("run", node)
    hook = Hook(event, _get_value(run))
    if not _check_command(hook, get_line(run), report):
        return None
    if timeout := options.get("timeout"):
        ns = parse_long_time_ns(_get_value(timeout) or "0")
        if isinstance(ns, ParseFailure):
            report.error(get_line(timeout), ns.code, option="timeout", **dict(ns.args))
        elif ns == 0:
            report.error(get_line(timeout), "time-zero", option="timeout", example="timeout: 30")
        else:
            hook = replace(hook, timeout_ns=ns)
    if user := options.get("user"):
        if USER_NAME.fullmatch(_get_value(user)) is None:
            report.error(get_line(user), "hook-user-bad", event=event)
            return None
        hook = replace(hook, user=_get_value(user))
    return hook


def _check_command(hook: Hook, line: int, report: ProblemReport) -> bool:
    """Report the problems of a hook's command, and return whether it can be run."""
    try:
        words = shlex.split(hook.command)
    except ValueError:
        report.error(line, "hook-quotes", event=hook.event)
        return False
    if not words or not words[0] or "\0" in hook.command or len(hook.command) > MAX_COMMAND_CHARS:
        report.error(line, "hook-no-command", event=hook.event, limit=MAX_COMMAND_CHARS)
        return False
    if operator := find_shell_operator(hook.command):
        report.warning(line, "hook-no-shell", event=hook.event, operator=operator)
    return True


def _get_value(node: yaml.Node) -> str:
    return "" if is_null(node) else get_text(node)
