"""The nftables guard that enforces address leases, and inspection of the host's own firewall rules."""
