"""Safety and liveness checks that run during a simulation.

The simulated cluster calls a checker's hooks as things happen, and the run's driver calls its periodic checks.
`checker` lists the invariants and checks them for two nodes, with `ordering` for order and timing and `liveness` for
which node should be serving. `majority` adapts the checker to clusters that vote, and `outages` measures downtime.
`strict` has the further checks of random runs, which judge from the `history` of the simulated world.
The checks never change the simulated cluster.
"""
