"""Messages of the TUI's demo mode."""

MESSAGES: dict[str, str] = {
    "tui-demo-pacemaker-once": "hbtui: the Pacemaker demo requires a terminal, and does not support --once or --json.",
}
