"""Notify administrators when an incident begins and ends, and after an unplanned outage.

`dispatcher` runs in hbcored or in the service hbtui-pacemaker. It passes the incidents from
`hbcore.api.analysis.incidents` to `notifications`, which decides when this node must report one. `outage_ledger`
finds the outages that no such alert has reported. `compose` writes the message. The dispatcher queues it and starts
`delivery` as a helper process, which sends it with apprise or `webhook`. Each successful notification is logged as an
event, from which the other nodes learn not to repeat it. See docs/design/administration.md#alerts.
"""
