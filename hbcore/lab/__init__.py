"""A cluster of real daemons on one machine, for the demo and the tests.

Each node is a set of Linux namespaces, and the network is a bridge. A client probes the service address and measures
outages independently of what the daemons report. The lab runs as root or, in a user namespace, as any user. Its
processes, interfaces and mounts exist only in its own namespaces and disappear when it exits.

`python -m hbcore.lab` enters the sandbox and builds a `lab.Lab` from `machines` (nodes, switch, power control) and
`probes` (client, packet capture). The lab is then controlled with JSON lines (`protocol`) or, with `--once`, runs one
scripted failover (`failover_demo`). `pacemaker` is an alternative boot command for the nodes, and `fence_agent` lets
them fence each other. The ha.d directory is their default configuration, and `demo` is the cluster of `hbtui --demo`.

The TUI starts the lab as a child process and must not import this package.
"""
