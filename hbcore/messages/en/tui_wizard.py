"""Messages of the TUI's resource group wizard."""

MESSAGES: dict[str, str] = {}
