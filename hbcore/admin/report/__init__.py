"""`hbctl report`: collect the history of all nodes and build a timeline of faults."""
