"""Decision logic of the pulse process: heartbeats, leases, elections and pings.

Pulse is the small process that sends heartbeats and renews leases on behalf of the daemon
(docs/design/processes.md#supervision). This package performs no I/O and reads no clock, so the same code runs in the
real event loop (hbcore/pulse/loop.py) and in the simulator. The caller passes each input and the current time to
`PulseCore`, executes the effects that it returns, and calls `PulseCore.on_timer()` again by
`PulseCore.next_deadline()`.

Modules:
    core: `PulseCore`, which schedules heartbeats and coordinates the other modules.
    effects: The actions that the caller must execute.
    peer_session: Replay protection and restart detection for one peer.
    duplicate_name: Detection of another machine that uses this node's name.
    daemon_liveness: Whether the daemon counts as alive, and when to restart it.
    leases: Lease expiry, and the renewal of leases in the kernel's nftables guard.
    elections: Vote counting in majority mode.
    ping_schedule: When each ping target is due, and its latest reply.
    steady_state: Filtering out routine events, so that they do not wake the daemon.
    stall_detector: Detection of late wake-ups of pulse itself.
    renumbering: Conversion of the saved state when the node list changes.
    flow_reassembly: Reassembly of a peer's TCP connection list.

Times ending in `_ns` are nanoseconds on the local clock; a timestamp of 0 means "never" unless stated otherwise. Nodes
are identified by their index in the sorted node list. A vote is that index plus one, and 0 is no vote.
"""
