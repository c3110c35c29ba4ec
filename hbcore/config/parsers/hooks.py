"""Parse a group's `hooks` in hbcore.yaml: the commands that run when the group changes its state on a node.

    hooks:
      active: /usr/local/bin/promote --now
      standby: {run: /usr/local/bin/demote, timeout: 60, user: postgres}
      fault: [logger web has failed, /usr/local/bin/collect-logs]

`commands` parses the command and the user.
"""

from __future__ import annotations

import yaml
from msgspec.structs import replace

from hbcore.config.parsers.commands import parse_command, parse_user
from hbcore.config.parsers.params import parse_secrets
from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.yaml_tree import (
    get_line,
    parse_duration_entry,
    parse_mapping,
    parse_section,
)
from hbcore.model.config import Hook, HookEvent

EVENT_KEYS = tuple(event.value for event in HookEvent)
HOOK_KEYS = ("run", "timeout", "user", "secrets")
MAX_HOOKS_PER_EVENT = 8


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
    if (command := parse_command(options.get("run", node), report)) is None:
        return None
    hook = Hook(event, command, secrets=parse_secrets(options, report))
    if timeout_ns := parse_duration_entry(options, "timeout", report):
        hook = replace(hook, timeout_ns=timeout_ns)
    if "user" not in options:
        return hook
    user = parse_user(options["user"], report)
    return None if user is None else replace(hook, user=user)
