"""The data behind the wizard that adds and edits groups. The screen itself is `screens.group_wizard`.

`resources` converts between field values and haresources syntax. `draft` holds everything that has been entered, and
turns it into one request, which the nodes validate and apply. `templates` has the starting points for a new group, and
`fields` the form of each page. `catalog` merges the nodes' inventories, and `findings` assigns the result of their
validation to resources and fields.
"""
