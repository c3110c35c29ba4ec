"""The state of each resource group on this node.

`group.Group` combines the following parts. They record facts and enforce their own invariants; `hbcore.engine.policy`
decides when a group is claimed, and `hbcore.engine.controller` when it is started, stopped or released.

- `ownership`: whether this node owns the group, its epoch, and a pending takeover claim.
- `vote`: this node's vote, in clusters where a majority decides ownership.
- `lifecycle`: the group's phase and the ordered start and stop of its resources.
- `resource_state`: the state and monitor history of one resource.
- `address_probe`: which hosts answer ARP or Neighbor Discovery for the group's addresses.
- `hooks`: the commands that are due because the group has changed its state.
- `checks`: the results of the group's health checks.
- `failback`: the limit on automatic failbacks.
- `log_buffer`: log events waiting to be emitted.

`blockers` lists the reasons why a group cannot run on a node.

Nothing here performs I/O or reads a clock. Timestamps ending in `_ns` are nanoseconds on the engine's clock, and 0
means "never" or "not set".
"""
