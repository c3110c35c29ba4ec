"""Heartbeat transport: the wire format (`codec`), UDP and serial links, and ICMP to ping nodes.

Only the configured addresses are listened on, and no received data is trusted before it is authenticated.
"""
