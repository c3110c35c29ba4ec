# Protection gap H2: every direct path is cut while both nodes still reach the ping node. Neither can distinguish the
# partition from a dead peer.
cluster non-exclusive
links eth0
10.0 all-heartbeats for 5
10.0 pair eth0 for 5
ends 25
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      heartbeats on all links are dropped
   10.000  *      the nodes cannot reach each other on eth0, but can reach other hosts
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   10.400  node2  non-exclusive0: node2 is preparing to take over
   10.401  node1  node2 is unreachable (no heartbeat within deadtime)
   10.500  node2  non-exclusive0: taken over by node2 because node1 was unreachable
   10.503  *      split brain: non-exclusive0 is active on both nodes (H2)
   10.503  *      node2 is serving non-exclusive0
   10.524  node2  non-exclusive0 started
   15.000  *      fault cleared: heartbeats on all links are dropped
   15.000  *      fault cleared: the nodes cannot reach each other on eth0, but can reach other hosts
   15.001  node1  node2 joined
   15.001  node1  non-exclusive0: was running on both nodes. Stopping it on node1; node2 keeps it
   15.001  *      node1 stopped serving non-exclusive0
   15.001  node2  node1 joined
   15.024  node1  non-exclusive0 stopped (owned by another node)
   16.100  node2  non-exclusive0: moving to node1 (failback)
   16.123  node2  non-exclusive0 stopped (failback)
   16.123  *      node2 stopped serving non-exclusive0
   16.128  *      node1 is serving non-exclusive0
   16.149  node1  non-exclusive0 started
two owners of non-exclusive0 for 4497 ms: H2
