"""Lab machines built from Linux namespaces, with their file systems, switch and power control.

`sandbox` creates the namespaces that enclose the whole lab. Inside them, `namespace` creates a container for each
machine, and `switch` connects the containers to a bridge that can drop frames. `node` turns a container into a cluster
node: it boots into the file system that `rootfs` builds and runs `echo_server` for the client to probe. On power-off,
`power_loss` discards the node's unwritten data. `pdu` is the network power switch used for fencing.

`syscalls` and `link_control` are the low-level kernel interfaces.
"""
