"""Messages of the TUI's forms, and its network, fencing and load balancer tabs."""

MESSAGES: dict[str, str] = {}
