# hbcored hangs on the owner, whose host still answers. The standby fences it two delays after the grace period.
cluster exclusive
with fencing
without failback
5.0 freeze node1
ends 32
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving exclusive0
    0.563  node1  exclusive0 started
    5.000  *      hbcored on node1 is frozen (SIGSTOP)
    5.400  node2  node1 is unreachable (no heartbeat within deadtime)
   29.969  node2  fencing node1: it is unreachable and may still be running a group
   30.769  *      node1 stopped serving exclusive0
   30.770  node2  node1 was fenced, as confirmed by its fence device. Its groups can now fail over
   30.770  node2  exclusive0: node2 is preparing to take over
   30.970  node2  exclusive0: taken over by node2 because node1 was unreachable
   30.973  *      node2 is serving exclusive0
   30.994  node2  exclusive0 started
