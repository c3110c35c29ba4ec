"""Check a configuration against this host, for `hbctl config check`, at daemon startup, and before a change is applied.

`preflight.run_preflight` loads the configuration, runs its own checks and those in `commands`, `fence_agents`, `lvs`,
`mounts`, `network` and `unicast`, and returns a list of `Problem` objects. `report.check_directory` adds those that
start other processes: `readiness`, `ocf_validate` and `drbd`. `ping` and `addresses` send probes before a change.
"""
