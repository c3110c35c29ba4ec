"""Turn hosts that have hbtui installed into cluster nodes. This runs in the client, with one channel per host.

`setup` plans a new cluster, and `new_node` the addition of a node to a running one. Both compare what each host has
with what it needs, and return a `plan.ProvisionPlan` for the difference. Nothing records their progress: repeating a
command after an interruption finds the remaining steps in the same way.

`hosts` connects to the hosts and matches their subnets, and `preflight` checks them before anything is changed.

`migration` installs a configuration beside a running keepalived, and starts a stopped node once that is safe. `facade`
offers all of this to the TUI, and `checklist` arranges the findings for it.
"""
