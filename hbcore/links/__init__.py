"""Heartbeat transport: UDP and serial links, their wire formats, and ICMP echo to ping nodes.

Pulse uses two objects from this package. Each is non-blocking and offers one file descriptor to poll.

- `link_set.LinkSet` encodes a heartbeat with `codec`, and sends it on all links through `udp` and `serial`. In the
  other direction, it reads from both, and authenticates and decodes what they received. `flood_filter` makes the kernel
  drop most unauthenticated UDP traffic during a flood.
- `ping.PingerSet` sends echo requests to the ping nodes and matches the replies.

`sockets` and `address_family` wrap the kernel's socket interface, and `stats` has the records that the transports
share.

Only traffic for a configured link is delivered, and no received data is trusted before it is authenticated. Whether a
heartbeat is fresh, and whether a silent peer is lost, is for the caller to decide.
"""
