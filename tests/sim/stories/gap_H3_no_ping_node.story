# Protection gap H3: there is no ping node, and the owner's NIC silently drops all frames. The owner cannot detect that
# it is the isolated node.
cluster non-exclusive
links eth0
without ping
10.0 interface node1 eth0 silent for 5
ends 25
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      eth0 on node1 silently drops all frames
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   10.400  node2  non-exclusive0: node2 is preparing to take over
   10.401  node1  node2 is unreachable (no heartbeat within deadtime)
   10.600  node2  non-exclusive0: taken over by node2 because node1 was unreachable
   10.603  *      split brain: non-exclusive0 is active on both nodes (H3)
   10.603  *      node2 is serving non-exclusive0
   10.624  node2  non-exclusive0 started
   15.000  *      fault cleared: eth0 on node1 silently drops all frames
   15.001  node1  node2 joined
   15.001  node1  non-exclusive0: was running on both nodes. Stopping it on node1; node2 keeps it
   15.001  *      node1 stopped serving non-exclusive0
   15.001  node2  node1 joined
   15.024  node1  non-exclusive0 stopped (owned by another node)
   16.101  node2  non-exclusive0: moving to node1 (failback)
   16.124  node2  non-exclusive0 stopped (failback)
   16.124  *      node2 stopped serving non-exclusive0
   16.128  *      node1 is serving non-exclusive0
   16.149  node1  non-exclusive0 started
two owners of non-exclusive0 for 4397 ms: H3
