# A daemon that hung for two seconds reads its whole queue before it evaluates the peer. It must not declare the peer
# lost based on the oldest queued heartbeat.
cluster non-exclusive
links eth0
10.0 hang node1 for 2
20.0 hang node2 for 2
ends 30
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      the daemon on node1 hangs
   12.000  *      fault cleared: the daemon on node1 hangs
   20.000  *      the daemon on node2 hangs
   22.000  *      fault cleared: the daemon on node2 hangs
