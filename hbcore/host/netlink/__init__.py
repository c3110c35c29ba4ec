"""Netlink clients for addresses, interfaces, neighbors, nftables and IPVS.

`codec` implements the framing of messages and attributes.

- Addresses and interfaces: the daemon uses the asyncio `client`, which lists them through `dump`, changes addresses
  through `rtnetlink` and listens for the kernel's notifications. Pulse calls `rtnetlink` directly to refresh and delete
  addresses.
- nftables: `nftables` encodes and parses messages without I/O, and `nftables_socket` sends them. The guard in
  `hbcore.host.firewall` builds on both.
- IPVS: `ipvs` manages the load balancer's table. It is the only module here that uses pyroute2.
"""
