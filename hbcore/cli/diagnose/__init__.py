"""hbctl commands for diagnosis: doctor, drill, report and replay.

`doctor` checks the hosts for problems. `drill` tests a configuration in the simulator. `report` summarizes past
faults from the nodes' history, and `replay` runs recorded engine input again.

None of them changes the cluster. They mostly format the results of `hbcore.admin`, `hbcore.sim` and the engine.
"""
