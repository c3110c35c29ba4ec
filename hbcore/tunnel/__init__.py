"""TLS tunnels that make each node's control socket reachable from the other nodes.

The daemon starts this package as a helper process (`__main__`), and sends it the keys and the peers' addresses in the
messages of `protocol`. `proxy` provides a local socket for each peer, /run/hbcore/nodes/NODE, and forwards each
connection on it to that peer's control socket. Both ends authenticate with certificates that `certificates` derives
and `tls` loads. `credentials` builds the files that servers and witnesses need.
See docs/design/administration.md#tunnel.
"""
