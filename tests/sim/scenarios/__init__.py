"""Kinds of simulator runs that only the tests use, on the simulated cluster of `tests.support.sim`.

`scenario_file` runs a handwritten two-node scenario. The others draw a run from a seed: `random_cluster` for three or
more nodes, `membership_scenario` for changes of the node list, `lifecycle_scenario` for edits and moves of an exclusive
group, `edit_scenario` for the ways to change the configuration, `replication_scenario` for DRBD, and
`lasting_fault_scenario` for failovers that must not need a repair.
"""
