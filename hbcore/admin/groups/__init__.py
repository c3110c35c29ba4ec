"""Edit groups, resources and constraints, for the handlers in `hbcore.admin.handlers`.

`file_editor` edits the configuration files of hbcored, and `cib_editor` a copy of Pacemaker's CIB. Both resolve the
names in a request and leave alone what is already as requested. `settings` holds what they share, and
`checks` converts health checks, which only hbcored has. `group_ids` writes the `id` of groups. `defaults` and
`protection` describe a group before it is saved.
"""
