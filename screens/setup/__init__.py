"""The full-screen flows that connect to a cluster, create one, import keepalived, start a node and add a node.

`flow` is the frame that leads through a list of steps, and `report` shows their results. `provision` has the steps that
check hosts and run a plan, which `create`, `keepalived` and `node` combine. These four use
`hbcore.admin.provision.facade`, which takes long to import, so `screens.actions.setup` loads them on demand.
"""
