"""The API backend for a Pacemaker cluster; docs/reference/pacemaker.md describes it for users.

`backend` answers API requests. `snapshot` reads the cluster state with Pacemaker's tools, and `status`, `group_status`,
`stop_reasons`, `quorum` and `history` convert it to API types. `planner` asks Pacemaker's scheduler what a command
would do, `postconditions` decides whether it has taken effect, `outcomes` says why not, and `pins` finishes a move.
`events` converts records to events, and `fence_agents` lists the fence agents. `cib` edits the configuration's XML, and
`patches` applies the difference, unless the configuration has changed meanwhile.

`single_client` serves a client that has started the backend for itself.
`service` is the optional service hbtui-pacemaker. It adds the history and the alerts of `hbcore.history` and
`hbcore.alerts`, and `alert_relay` tells the other nodes which alerts have been sent.
"""
