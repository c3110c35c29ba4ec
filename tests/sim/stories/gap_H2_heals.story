# A partition in protection gap H2 ends while both nodes are probing the address. A probe that was sent before the loser
# announced its release is ignored, so the winner keeps the group.
cluster non-exclusive
links eth0
10.0 pair eth0 for 6.570
ends 22
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      the nodes cannot reach each other on eth0, but can reach other hosts
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   10.400  node2  non-exclusive0: node2 is preparing to take over
   10.401  node1  node2 is unreachable (no heartbeat within deadtime)
   10.500  node2  non-exclusive0: taken over by node2 because node1 was unreachable
   10.503  *      split brain: non-exclusive0 is active on both nodes (H2)
   10.503  *      node2 is serving non-exclusive0
   10.524  node2  non-exclusive0 started
   16.570  *      fault cleared: the nodes cannot reach each other on eth0, but can reach other hosts
   16.594  node1  non-exclusive0: was running on both nodes. Stopping it on node1; node2 keeps it
   16.594  *      node1 stopped serving non-exclusive0
   16.595  node2  node1 joined
   16.617  node1  non-exclusive0 stopped (owned by another node)
   16.701  node1  node2 joined
   17.701  node2  non-exclusive0: moving to node1 (failback)
   17.724  node2  non-exclusive0 stopped (failback)
   17.724  *      node2 stopped serving non-exclusive0
   17.728  *      node1 is serving non-exclusive0
   17.749  node1  non-exclusive0 started
two owners of non-exclusive0 for 6091 ms: H2
