"""Functions that turn cluster state into rows and styled text."""
