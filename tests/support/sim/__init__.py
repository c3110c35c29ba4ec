"""A deterministic simulator that runs the real engine with simulated networks, hosts, scripts and faults.

`cluster` simulates the machines and the network in virtual time, and `invariants` checks what happens on them. All
randomness comes from `rng`, so a seed reproduces a run exactly. `swarm` chooses the features that a run uses.

A run is determined by a `RunPlan`, whose faults come from one catalog (`fault_spec`, `faults`, `network_faults`). For
two nodes, `scenario` draws the plan from a seed, and `run` executes it: it injects the faults, repairs everything and
waits for the cluster to recover. `majority_scenario` does both for a cluster that votes. `shrink` minimizes a failing
plan of either kind.

Other kinds of runs are in tests/sim/scenarios.
"""
