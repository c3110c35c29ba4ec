"""Check a configuration against this host, for `hbctl config check`, at daemon startup, and before a change is applied.

`preflight.run_preflight` loads the configuration, runs its own checks and those in `commands`, `fence_agents`, `lvs`,
`mounts` and `unicast`, and returns a list of `Problem` objects. Some checks are called separately, as they involve
other processes or hosts: `ocf_validate` runs the agents' validate-all action, `drbd` runs DRBD's tools,
and `ping` and `addresses` send probes.
"""
