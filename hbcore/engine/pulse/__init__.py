"""Decisions of the pulse process: heartbeat schedule, leases, elections and pings. No I/O."""
