"""API client, for a local socket or over SSH. The TUI imports it only through `public`."""
