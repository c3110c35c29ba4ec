"""Messages of the TUI's forms, and its network, fencing and load balancer tabs."""

MESSAGES: dict[str, str] = {
    # Forms
    "tui-field-advanced": "Advanced ({count})",
    "tui-field-choice-keys": "Left and Right change the value; Space opens the list.",
    "tui-field-toggle-keys": "Space turns it on or off.",
    "tui-field-ip": "Enter an IP address, such as 192.0.2.10.",
    "tui-field-ip-prefix": "Enter an IP address, such as 192.0.2.10 or 192.0.2.10/24.",
    "tui-field-duration": "Enter a duration, such as 500ms, 10s or 2m.",
    "tui-field-integer": "Enter a whole number.",
    "tui-field-range": "Enter a number from {minimum} to {maximum}.",
    "tui-field-url": "Enter a URL that starts with http:// or https://.",
    "tui-field-testing": "Testing...",
    "tui-field-discard": "Press Esc again to discard your input.",
    "tui-search-hint": "Type to search",
    "tui-search-no-match": "No matches.",
    "tui-search-other": "Not in the list; use it as typed",
}
