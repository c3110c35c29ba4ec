"""Monitors of the host: interfaces, link state, network mounts and the installed software."""
