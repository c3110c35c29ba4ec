"""hbctl commands for diagnosis: doctor, report and replay.

`doctor` checks the hosts for problems. `report` lists past outages from the nodes' history, and `replay` runs
recorded engine input again.

None of them changes the cluster. They mostly format the results of `hbcore.admin` and the engine.
"""
