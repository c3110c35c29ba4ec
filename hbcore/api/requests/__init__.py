"""The typed requests for administrative operations, with one module per area.

A `base.ChangeRequest` changes the configuration or a host, and is previewed before it is applied. A `base.QueryRequest`
only reads. The module of the same name in `hbcore.admin.handlers` implements the requests of each module here.

Commands for the running cluster, such as standby, are not in this package: they are `hbcore.api.schema.actions.Action`.
"""
