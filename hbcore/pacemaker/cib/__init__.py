"""Read and edit Pacemaker's configuration, the CIB, as an XML tree.

`groups` adds, edits and deletes groups. It uses `primitives` to convert between haresources syntax and `primitive`
elements, and `constraint_edit` to maintain constraints and references. `clones` and `roles` handle clones,
`policies` operations, `attributes` name-value pairs, and `ids` element IDs. `meta` overrides the settings that start,
stop and unmanage a resource. `constraints` and `rules` parse constraints for the status.

Nothing here runs a tool: `hbcore.admin.change.cib` validates the edited tree and applies the difference.
"""
