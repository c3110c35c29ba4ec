"""Messages about the shell on a node, and the user's own commands in the TUI."""

from __future__ import annotations

MESSAGES: dict[str, str] = {
    "tui-section-commands": "Your commands",
    "tui-shell-opening": "Opening a shell on {node}. Exit it to return to hbtui.",
    "tui-shell-demo": "The demo's nodes accept no login.",
    "tui-command-needs-node": "The selection is not on exactly one node. Select a node.",
    "tui-command-ended": "Press Enter to return to hbtui.",
    "tui-command-failed": "Exit status {status}. Press Enter to return to hbtui.",
    "tui-command-not-started": "Cannot run {program}: {reason}.",
    "tui-command-no-terminal": "This terminal cannot be left to another program.",
    "tui-command-no-account": "The user who has run sudo has no account (UID {uid}).",
    "tui-command-unsafe-name": 'The name {name} has special characters, so {word} was not replaced. Use "${variable}" '
    "in a script instead.",
    "tui-command-usage": "write: {directive} KEY LABEL PROGRAM [ARGUMENT...]",
    "tui-command-open-quote": "a quotation mark is not closed",
    "tui-command-control-character": "a command cannot contain a control character",
    "tui-command-no-shell": "no shell reads a command, so {word} has no effect; write sh -c '...'",
    "tui-command-bad-key": "{key} is not a key such as x, f5 or ctrl+t, so {label} is only in the action menu",
    "tui-command-key-in-use": "{key} is the key of {other}, so {label} is only in the action menu",
}
