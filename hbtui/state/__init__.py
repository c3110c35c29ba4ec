"""What the TUI knows about the cluster: status feeds, history, filters and the command log."""
