# The daemon hangs on the owner of a group without an address. Pulse has no address to remove, so it must not release
# the group. The service runs unmanaged until the next daemon finds it.
# Guards: processes
cluster plain
10.0 hang node1 for 20
ends 60
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.560  *      node1 is serving plain0
    0.561  node1  plain0 started
   10.000  *      the daemon on node1 hangs
   14.700  node2  node1 is unreachable (no heartbeat within deadtime)
   19.100  node2  node1 joined
   19.251  node1  plain0: already running on node1: httpd
   19.251  node1  plain0 started
   30.000  *      fault cleared: the daemon on node1 hangs
