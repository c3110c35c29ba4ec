"""Pulse, the main process of hbcored: sends and receives heartbeats, renews leases and supervises the daemon."""
