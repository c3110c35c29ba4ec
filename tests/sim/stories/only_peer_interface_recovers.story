# Both service NICs fail, which suspends the connectivity check. Only the peer's NIC recovers, so the owner must hand
# the group over.
# Guards: P2
cluster non-exclusive
links eth1
10.0 interface node2 eth0 silent for 5
10.1 interface node1 eth0 silent
ends 25
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      eth0 on node2 silently drops all frames
   10.100  *      eth0 on node1 silently drops all frames
   15.000  *      fault cleared: eth0 on node2 silently drops all frames
   17.101  node1  non-exclusive0: moving to node2 (ping node unreachable)
   17.124  node1  non-exclusive0 stopped (ping node unreachable)
   17.124  *      node1 stopped serving non-exclusive0
   17.128  *      node2 is serving non-exclusive0
   17.149  node2  non-exclusive0 started
