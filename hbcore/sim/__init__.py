"""A deterministic simulator that runs the real engine with simulated networks, hosts, scripts and faults.

`cluster` simulates the machines and the network in virtual time, and `invariants` checks what happens on them. All
randomness comes from `rng`, so a seed reproduces a run exactly.

For two nodes, `scenario` draws a `RunPlan` from a seed, and `run` executes it: it injects the plan's faults
(`fault_spec`, `faults`, `network_faults`), repairs everything and waits for the cluster to recover. `shrink` minimizes
a failing plan, and `scenario_file` parses and runs a handwritten one.

Five other kinds of random runs have their own drivers: `majority_scenario` for three or more nodes,
`membership_scenario` for changes of the node list, `lifecycle_scenario` for edits and moves of an exclusive group,
`edit_scenario` for the ways to change the configuration, and `replication_scenario` for DRBD.
"""
