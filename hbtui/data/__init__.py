"""The data that the views render. It depends on neither views nor widgets.

`store` holds the latest status of each node, and records round-trip times in `latency_history`. `node_views` compares
the statuses of all nodes to detect split brain, `merged_events` combines their reports of the same event, and `filter`
selects rows.
"""
