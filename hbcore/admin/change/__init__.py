"""Validate configuration changes and apply them to all nodes, or to Pacemaker's CIB.

`preparation.prepare` validates a change on every node that is up, in a temporary copy of the configuration directory
(`staging`). The resulting `Changeset` is shown for review, written by `commit` and followed by `verification`;
`rollout` makes the API calls to the nodes. There, the helper process `hbcore.admin.worker` validates the change and
commits it with `version_sync`.

`commit_checks` are shared with manual edits. `local_change` covers a change that does not involve the other nodes.
`identities` derives the overrides that go with a version, `new_keys` guards a rolling upgrade, and `two_versions`
commits a change that must stop groups first.

`adoption` decides what happens to the existing copies of the services that a change adds, and `adoption_step` does that
before the change is written. Before that, `check_trial` runs the health checks that a command adds.

On a Pacemaker cluster, `cib` previews and applies the same requests as a patch of the CIB.

`reload_keys` makes the local hbcored load a replaced authkeys.
"""
