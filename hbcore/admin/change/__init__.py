"""Validate configuration changes and apply them to all nodes, or to Pacemaker's CIB.

`changeset.prepare` validates a change on every node that is up, in a temporary copy of the configuration directory
(`staging`). The resulting `Changeset` is shown for review, committed and verified; `rollout` makes the API
calls to the nodes. hbctl uses these modules directly, while the daemon runs them in the helper process
`hbcore.admin.worker` on behalf of API clients and peers.
`version_sync` commits the versions of other nodes.

`adoption` decides what happens to the existing copies of the services that a change adds, and `adoption_step` does that
before the change is written.

On a Pacemaker cluster, `hbcore.admin.cib_worker` and `cib` serve the same API methods by patching the CIB.

`reload_keys` makes the local hbcored load a replaced authkeys.
"""
