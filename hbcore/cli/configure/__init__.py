"""hbctl commands that create and change the configuration."""
