"""The terminal user interface (TUI). Its screens are in the `screens` package."""
