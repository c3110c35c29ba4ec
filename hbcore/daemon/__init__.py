"""The daemon, a child of pulse: feeds events to the engine, executes its effects and serves the API.

`__main__` and `startup` bring the process up and receive the configuration from pulse. `parts` then creates the
components, and `loop` runs them:

- Events come from pulse (`pulse_reader`), from the `monitors` that watch the host, from API commands and from the
  engine's timer.
- `executor` executes the effects that the engine returns, using `drivers` for the network, fencing and load balancers,
  `state_writer` for persistent state and `hbcore.history.event_log`. Results return to the engine as events.
- `priority` gives the process real-time scheduling during takeovers and starts.
- `api` builds the status and serves client requests. `status_publisher` collects its inputs and announces changes.
- `housekeeping` has the periodic tasks that combine several components.
- `config_loader` passes a new configuration to all of these.
- `hot_restart` decides when the daemon may exit in favor of a new hbcored.

An unhandled exception in a background task (`tasks`) ends the daemon. Pulse then starts a new one, which probes and
adopts the running resources. If pulse dies instead, the daemon replaces itself with a new pulse.
"""
