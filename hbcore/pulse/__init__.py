"""Pulse, the main process of hbcored: sends and receives heartbeats, renews leases and supervises the daemon.

`loop` is the event loop. It passes heartbeats, ping replies and the daemon's messages to `PulseCore`
(`hbcore.engine.pulse`), which makes all decisions, and executes the effects that it returns. It delegates to:

- `guard_renewal`, which renews leases in the kernel's guard and removes the addresses of expired groups.
- `supervisor`, which starts and restarts the daemon.
- `hot_restart`, which hands pulse's state over to a new hbcored.
- `flow_relay`, which passes lists of client connections between the daemon and the peer.
- `counters`, which builds the link statistics for the daemon.

A late heartbeat can cause a failover, so pulse never blocks and imports as little as possible
(docs/design/processes.md#supervision).
"""
