"""Messages of the TUI's first run, cluster setup and membership changes."""

MESSAGES: dict[str, str] = {}
