"""Virtual IP addresses and the host's network configuration.

`vip.VipManager` adds, removes and queries virtual IPs. It reads a snapshot of the host into an `interface_table`, lets
`hbcore.host.vip_placement` choose each address's interface, prefix and label, installs the gates, applies the changes
over netlink and starts the announcements. After a takeover, `tcp_tickle` makes clients notice that their old
connections are gone.

`procfs_net` reads the network configuration without netlink, and `real_server` sets up a host as a real server for
direct routing.
"""
