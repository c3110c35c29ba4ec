"""Messages of the TUI's configuration tab and its forms."""

MESSAGES: dict[str, str] = {}
