"""Messages of the TUI's actions, help and confirmation dialog."""

MESSAGES: dict[str, str] = {}
