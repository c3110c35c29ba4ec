"""The API backend for a Pacemaker cluster; docs/guide/pacemaker.md describes it for users.

`backend` answers API requests. `snapshot` reads the cluster state with Pacemaker's tools, and `status`, `stop_reasons`
and `history` convert it to API types. `event_store` keeps events, `planner` asks Pacemaker's scheduler what a command
would do, and `fence_agents` lists the fence agents. `cib` edits the configuration's XML, which
`hbcore.admin.change.cib` applies as one patch, which Pacemaker rejects if the configuration has changed meanwhile.
"""
