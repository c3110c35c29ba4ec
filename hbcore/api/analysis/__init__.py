"""Pure functions that analyze status snapshots, shared by the daemon and its clients.

`health` evaluates one node's status. `split_brain` compares the statuses of several nodes to find contradictions, which
`split_brain_advice` turns into alarms and recovery options. `status_delta` computes and applies the differences between
statuses, in which the history is stored. `summary` derives the values in the status tables of hbctl and the TUI,
and `replicas` those about DRBD. `outages` finds in the events when each group was down, after `clocks` has
aligned their times. `event_filter` selects events. `incidents` groups the problems by cause, with the help of the
`incident_*` modules.
"""
