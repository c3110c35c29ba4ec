"""Interfaces to the local Linux host: clock, watchdog, network, firewall, processes and storage."""
