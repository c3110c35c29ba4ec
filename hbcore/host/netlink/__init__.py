"""Netlink clients for addresses, interfaces, routes, nftables and IPVS."""
