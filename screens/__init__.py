"""Full screens of the TUI, one module per screen."""
