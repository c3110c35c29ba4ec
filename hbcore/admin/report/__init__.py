"""Collect the material for `hbctl report`.

`collect` fetches each node's recorded events and corrects their clock offsets. `masking` removes the secrets from
Pacemaker's files.
"""
