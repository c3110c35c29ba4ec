"""A Pacemaker cluster behind the control API, so that hbctl and every window can look at it and steer it.

`backend` answers the control server's questions. To look: `picture` has what the cluster's own tools say; `status`,
`reasons`, `constraints` (what keeps a resource off a node) and `history` turn that into the API's shapes without asking
anybody; `archive` keeps events. To order: `plans` asks Pacemaker's scheduler what would happen. To configure: `groups`,
`primitives` (one resource) and `relations` (rules between groups) change the configuration's XML, `fencing` lists fence
agents, and hbcore.admin.change.cib makes one guarded patch of it. docs/guide/pacemaker.md is for users.
"""
