"""Render an `Action` as the hbctl command line that sends it. Both backends use this for their plans."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence

from hbcore.api.schema.actions import Action
from hbcore.messages.time_format import format_duration_option


def format_action(action: Action, display_names: Mapping[str, str]) -> str:
    """Return the command line for an action, quoted for a shell. `display_names` has the name of each group by ID."""
    words = _list_words(action, display_names)
    duration = ["--for", format_duration_option(action.duration_s)] if action.duration_s else []
    return shlex.join(["hbctl", *filter(None, words), *duration])


def _list_words(action: Action, display_names: Mapping[str, str]) -> Sequence[str | None]:
    verb = action.verb
    node = action.node
    group = display_names.get(action.group or "", action.group)
    match verb:
        case "maintenance-on" | "maintenance-off":
            mode = verb.removeprefix("maintenance-")
            if group:
                return ["maintenance", mode, "--group", group]
            return ["maintenance", mode, "--node" if node else None, node]
        case "cleanup" | "group-restart":
            name = verb.removeprefix("group-")
            return ["resource", name, action.resource, "--group", group] if action.resource else ["group", name, group]
        case "fence" if action.confirm_off:
            return ["fence", "confirm", node, "--ignore-arp" if action.ignore_arp else None]
        case "fence":
            return ["node", "fence", node]
        case "force-quorum":
            return ["cluster", verb]
        case "drbd-promote":
            return ["drbd", "promote", group]
        case "undo":  # without its ID, the command would revert whatever this account did last
            return [verb, action.undo_id]
        case "shutdown":
            return ["cluster", "stop"]
        case "if-off":
            return ["simulate", "node-loss", node, *action.also]
        case "acknowledge":
            code, _, subject = action.alarm.partition(" ")
            return ["alert", "ack", display_names.get(subject, subject) or code]
    return [*verb.split("-", 1), group, node, None if action.scope == "all" else action.scope]
