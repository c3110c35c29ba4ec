"""The data behind the form that adds and edits groups.

`templates` defines the fields of each kind of resource, and converts between field values and haresources syntax.
`form` holds the values being edited and turns them into `hbctl group` arguments, which the daemon validates and
applies. `choices` builds the fields' pick lists from the nodes' inventories. The screen itself is `screens.group_form`.
"""
