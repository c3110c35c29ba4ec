"""`hbctl simulate explain` and `hbctl simulate drill`: describe and simulate how a configuration handles failures.

For `simulate explain`, `model.ClusterDescription` classifies the groups and derives the timings. The functions in
`two_node.EXPLAINERS` or `majority.EXPLAINERS` then select the messages for each fault, using `monitoring` for resource
failures.

For `simulate drill`, `drill_scenario` adapts the configuration to the simulator; `drill_transcript` formats runs.
"""
