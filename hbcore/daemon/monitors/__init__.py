"""Monitors of the host: interfaces, link state, network mounts and the installed software.

`hbcore.daemon.loop` runs the monitors in background tasks. `interfaces` follows netlink events, and sends the facts
that `host_facts` derives to the engine and to pulse. `checks` supervises the health checks, and passes their results to
the engine, `writable_mounts` fails the monitor of a file system that rejects writes, and `replicas` reads the state of
DRBD for its driver. The others mainly feed the status and the event log:

- `link_state` detects silent links and late heartbeats, and `link_diagnosis` finds out why a link is silent.
- `tunnel` detects that the network blocks the management tunnel to a peer.
- `network_mounts` detects hung network shares, so that they are not mistaken for failed resources.
- `disk_space` detects that a group's file system is full.
- `split_brain` remembers that an exclusive group has run on two nodes.
- `last_served` remembers when each group last served on this node.
- `installation` checks that a new daemon could still start.
- `units` detects that systemd could start a service of an exclusive group by itself.
- `migration` follows a migration to Pacemaker, during which most commands are refused.

`ping_targets` remembers the ping targets that must outlast the loss of an address or a route.
"""
