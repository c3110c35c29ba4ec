"""Kinds of simulator runs, on the simulated cluster of `tests.support.sim`.

`scenario_file` runs a scripted two-node scenario. The others draw a run from a seed, and `registry` lists them:
`lasting_fault_scenario` for the operation of groups of any shape, `edit_scenario` for the ways to change the
configuration, `lifecycle_scenario` for a database that is also handled by hand, `replication_scenario` for DRBD,
`degraded_scenario` for failovers among slow or faulty nodes, `random_cluster` for up to seven nodes, and
`membership_scenario` for changes of the node list.

A `Swarm` limits each run to a few features. Add new faults and commands to `actions`, and kinds of groups to `shapes`.
`drills` aims actions at one transition, and `routine` checks their exact effect on a healthy cluster.
"""
