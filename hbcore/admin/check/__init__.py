"""Checks of a configuration against this host, for `hbctl check` and before a change is applied."""
