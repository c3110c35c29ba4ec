"""`hbctl explain` and `hbctl drill`: describe and simulate how a configuration handles failures.

For `hbctl explain`, `model.ClusterDescription` classifies the groups and derives the timings. The functions in
`two_node.EXPLAINERS` or `majority.EXPLAINERS` then select the messages for each fault, using `monitoring` for resource
failures.

For `hbctl drill`, `drill_scenario` adapts the configuration to the simulator, and `drill_transcript` formats the runs.
"""
