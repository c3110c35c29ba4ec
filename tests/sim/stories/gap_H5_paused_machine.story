# Protection gap H5: the hypervisor pauses the owner. Its kernel clock has not advanced when it resumes, so both nodes
# answer until it receives a heartbeat.
cluster non-exclusive
links eth0
10.0 pause node1 for 5
ends 20
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      the hypervisor pauses node1
   10.000  *      node1 stopped serving non-exclusive0
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   10.400  node2  non-exclusive0: node2 is preparing to take over
   10.500  node2  non-exclusive0: taken over by node2 because node1 was unreachable
   10.503  *      node2 is serving non-exclusive0
   10.524  node2  non-exclusive0 started
   15.000  *      fault cleared: the hypervisor pauses node1
   15.000  *      split brain: non-exclusive0 is active on both nodes (H5)
   15.000  *      node1 is serving non-exclusive0
   15.001  node1  non-exclusive0: was running on both nodes. Stopping it on node1; node2 keeps it
   15.001  *      node1 stopped serving non-exclusive0
   15.001  node2  node1 joined
   15.024  node1  non-exclusive0 stopped (owned by another node)
   16.100  node2  non-exclusive0: moving to node1 (failback)
   16.123  node2  non-exclusive0 stopped (failback)
   16.123  *      node2 stopped serving non-exclusive0
   16.128  *      node1 is serving non-exclusive0
   16.149  node1  non-exclusive0 started
two owners of non-exclusive0 for 0 ms: H5
