"""The nftables guard that enforces address leases, and inspection of the host's own firewall rules.

The guard is a set of nftables tables that make the kernel drop a virtual IP's packets once its lease expires, so a
frozen node goes silent without any help from hbcored (docs/design/addresses.md#guard). Each guarded address has a
gate, which is open (traffic passes) while the lease is valid, and closed (traffic is dropped) otherwise. The daemon
installs a closed gate before it adds an address. Pulse opens the gate and keeps renewing the lease.

`guard_ruleset` defines the tables, `guard_update` plans the set changes of a renewal, and `guard` applies both through
netlink. `guard_packets` performs routine renewals without changing the ruleset.

`inspect_nftables` is independent of the guard. It predicts whether the host's firewall would drop heartbeats or
connections between nodes, and `inspect_iptables` supplies it with the rules of iptables-legacy.
"""
