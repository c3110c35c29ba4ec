"""`hbctl cluster migrate pacemaker`: hand a running cluster from hbcored to Pacemaker, or take it back.

`coordinator` runs in the client, and sends each step to all nodes before it begins the next. `sequence` has the pure
rules for what may run next, which the client and the nodes both apply. The other modules run on a node:

- `preflight` exports the running cluster, and checks that it and the node are ready.
- `steps` has the steps, which use `storage` for the node's files and `cib` to observe and switch Pacemaker.

docs/design/administration.md#migration explains why at most one cluster manager can act at any time.
"""
