"""A deterministic simulator that runs the real engine with simulated networks, hosts, scripts and faults.

`cluster` simulates the machines and the network in virtual time, and `invariants` checks what happens on them. All
randomness comes from `rng`, so a seed reproduces a run exactly.

For two nodes, `scenario` draws a `RunPlan` from a seed, and `run` executes it: it injects the plan's faults
(`fault_spec`, `faults`, `network_faults`), repairs everything and waits for the cluster to recover. `shrink` minimizes
a failing plan. `majority_scenario` drives the runs of three or more nodes.

This package holds what `hbctl simulate drill` needs. The tests add other kinds of runs in tests/sim/scenarios.
"""
