"""Messages of the TUI's demo mode."""

MESSAGES: dict[str, str] = {}
