"""The cluster of `hbtui --demo`.

`config` writes its configuration. `software` installs stand-ins for services, agents and disks on each node, so that
the demo needs no server packages and cannot use the host's services or devices. Each stand-in service is a copy of
`server`, and `ipmi_agent` is a second fence agent. `webhook` receives the cluster's alerts.
"""
