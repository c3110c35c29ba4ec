# The daemon of a node that serves without an address hangs. Pulse can take nothing off there, so it must not release: the
# service goes on unmanaged until the next daemon finds it.
# Guards: processes
cluster plain
10.0 hang node1 for 20
ends 60
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.560  *      node1 serves plain0
    0.561  node1  plain0 is started
   10.000  *      the daemon of node1 hangs
   14.700  node2  node1 is lost: no heartbeat came from it within deadtime
   19.100  node2  node1 and this node hear each other
   19.251  node1  node2 and this node hear each other
   19.251  node1  plain0: found running here: httpd
   19.251  node1  plain0 is started
   30.000  *      over: the daemon of node1 hangs
