"""Announce, probe for and watch addresses by ARP and IPv6 Neighbor Discovery (NDP).

The daemon uses `service.NeighborService`, which opens one `packet_socket` per interface and protocol. It delegates the
schedule of announcements to `announcer` and the state of each probe to `probe`.

`arp_frames` and `ndp` encode and parse frames without I/O. Both implement `protocol.NeighborCodec` and produce the same
`NeighborPacket`, so the other modules treat IPv4 and IPv6 alike.
"""
