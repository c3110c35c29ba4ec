"""Find and run resource agents: heartbeat and LSB scripts, OCF agents and systemd units.

The daemon passes each start, stop and status operation to `runner.ResourceRunner`, which proceeds as follows:

1. `lookup` finds the resource's agent, with the help of `search_path` and `ocf`.
2. `script` runs a script or OCF agent, or `systemd` controls a unit through `systemd_socket`. Addresses and load
   balancers are delegated to drivers that the daemon supplies. `route` adapts the parameters of the Route agent.
3. `exit_status` translates the exit code, output or unit state into an outcome for the engine.

`output` captures what scripts print. `orphans` tracks processes that outlive their operation or their daemon.

Independently of resource operations, `catalog` lists the installed agents, `metadata` parses their descriptions, and
`respawn` keeps long-running programs alive.
"""
