"""The decision engine: `Engine.step(now_ns, *events)` returns the effects to execute.

The engine has no clock, I/O or randomness of its own, so the daemon, the simulator and the model checker run the same
code, and a recording can be replayed exactly. The caller reports what happened as events (`hbcore.model.events`),
executes the returned effects (`hbcore.model.effects`) with `effect_dispatch`, and reports their results as further
events. If nothing happens, it sends a `Tick` at `Engine.next_deadline()`. Times are nanoseconds on the caller's
monotonic clock unless stated otherwise.

One step, in `engine`, does the following:

1. `event_handlers` applies every event to the `EngineState` (`state`).
2. `idle_groups` selects the groups whose outcome could have changed.
3. `controller` moves each of them through its phases. A policy decides which node owns the group: the decision
   table in two-node mode, or a vote in majority mode. `reconcile` applies a changed configuration.
4. Changed state is persisted, and each group's lifecycle starts or stops its resources.
5. `node_report` builds the report and the leases for pulse, the process that sends heartbeats and renews leases.

`checkpoint` serializes an engine between two steps. The subpackages are:

- `groups`: per-group state, such as ownership, vote, lifecycle and address probe.
- `membership`: the state of each peer, and this node's connectivity checks.
- `operator`: overrides, and the planning and execution of operator commands.
- `policy`: placement, takeover and fencing decisions.
- `pulse`: the logic of the pulse process, a separate state machine that is also free of I/O.

In this package, a peer is "heard" while its heartbeats arrive, "two-way" if they also acknowledge this node's, and
"lost" after a deadtime of silence. A "server" is a node that may run groups, as opposed to a witness, which only votes.
An "incarnation" is one run of hbcored, from start to stop. The "guard" is the set of nftables rules that block a
group's addresses once its lease expires, and a "gate" is its entry for an address: open while traffic may pass.

The pages listed in docs/design/index.md specify the rules that the engine implements.
"""
