"""Messages about the logs of services, in hbctl and the TUI."""

from __future__ import annotations

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    "help-group-logs": "Show the logs of a group's services. These include services that it only checks, and are read "
    "on the node on which it last failed and the one on which it runs. The line that most likely names the cause is "
    "repeated at the end. Journals and log files need the admin role.",
    "example-group-logs": "hbctl group logs proxy\nhbctl group logs db --node node2 --follow",
    "help-logs-node": "show the logs of this node instead",
    "logs-cause-line": "Likely cause: {line}",
    "logs-no-check": "{group} has no check {check}.",
    "logs-no-service": "No service on {node} was found for the check {check}. To name it, add a `systemd` check to the "
    "group.",
    "logs-guessed-service": "{unit} is a guess: nothing on {node} listens on the port of the check {check}.",
    "logs-file-unreadable": "Cannot read {path} on {node}: {reason}.",
    "logs-file-timeout": "the read has not finished in time",
    "logs-file-failed": "the reading process has failed",
    "logs-files-missing": "The log files of {resource} on {node} are not shown. {reason}",
    "logs-old-release": "That node, or the connected one, needs an upgrade first.",
    "tui-logs-admin-only": "Journals and log files need the role admin; yours is {role}.",
    "tui-logs-no-group": "The group no longer exists.",
    "tui-logs-empty": "Nothing has been logged on {node}.",
    "tui-logs-cause": "Likely cause",
    "tui-logs-no-cause": "No line names a cause for the failure at {time}.",
    "tui-logs-node-failed": "failed {time}",
    "tui-logs-node-recovered": "failed {time}, recovered",
    "tui-logs-node-active": "active",
    "tui-logs-cluster": "cluster",
    "tui-logs-journal": "journal of {unit}",
    "tui-logs-following": "following",
    "tui-logs-paused": "paused, {key} follows",
    "tui-logs-position": "line {line} of {count}",
    "tui-logs-matches": Plural("{count} match in {total} lines", "{count} matches in {total} lines"),
    "tui-logs-no-matches": "None of the {total} lines that are loaded matches {filter}.",
    "tui-logs-search": "words that a line must contain; !word excludes",
    "tui-logs-no-cause-found": "No line is marked as the cause.",
    "tui-logs-no-more-errors": "There is no further error in that direction.",
}
