# The owner loses power and the peer takes over. The group fails back when the old owner returns.
cluster non-exclusive
links eth0 eth1
10.0 power node1 for 6
ends 30
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      node1 loses power
   10.000  *      node1 stopped serving non-exclusive0
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   10.400  node2  non-exclusive0: node2 is preparing to take over
   10.500  node2  non-exclusive0: taken over by node2 because node1 was unreachable
   10.503  *      node2 is serving non-exclusive0
   10.524  node2  non-exclusive0 started
   16.000  *      fault cleared: node1 loses power
   16.450  node2  node1 restarted
   16.450  node2  node1 joined
   16.488  node1  node2 joined
   17.500  node2  non-exclusive0: moving to node1 (failback)
   17.523  node2  non-exclusive0 stopped (failback)
   17.523  *      node2 stopped serving non-exclusive0
   17.528  *      node1 is serving non-exclusive0
   17.549  node1  non-exclusive0 started
