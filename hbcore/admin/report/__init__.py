"""`hbctl report`: collect the history of all nodes and build a timeline of faults.

`collect` fetches each node's status snapshots and events and corrects their clock offsets. `timeline` replays them
through the incidents and outages of `hbcore.api.analysis`.
"""
