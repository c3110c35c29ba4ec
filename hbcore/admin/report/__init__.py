"""`hbctl report`: collect the history of all nodes and build a timeline of faults.

`collect` fetches each node's status snapshots and events and corrects their clock offsets. `timeline` correlates them
into faults, each with the service outages that it caused.
"""
