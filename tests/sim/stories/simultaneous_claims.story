# Both nodes have lost heartbeat contact, and neither runs the group. Both claim it at the same time, and each sees the
# other's address probes.
# Guards: O6 S4 lease
cluster non-exclusive
links eth1
10.0 switch eth1 for 20
14.0 switch eth0 for 3
ends 45
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      the switch for eth1 fails
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   10.400  node2  non-exclusive0: no failover, because node1 still answers for its virtual IP
   10.401  node1  node2 is unreachable (no heartbeat within deadtime)
   14.000  *      the switch for eth0 fails
   14.200  *      node1 stopped serving non-exclusive0
   14.200  node1  non-exclusive0: lease expired on node1 (network down or too slow); removing its virtual IPs
   14.200  node1  non-exclusive0: stopping on node1, which cannot reach any host on the group's network
   14.223  node1  non-exclusive0 stopped (network unreachable)
   17.000  *      fault cleared: the switch for eth0 fails
   17.500  node1  non-exclusive0: node1 is preparing to take over
   17.519  node2  non-exclusive0: node2 is preparing to take over
   17.560  node2  non-exclusive0: takeover canceled before any resource was started
   17.700  node1  non-exclusive0: taken over by node1 because node2 was unreachable
   17.703  *      node1 is serving non-exclusive0
   17.724  node1  non-exclusive0 started
   17.814  node2  non-exclusive0: no failover, because node1 still answers for its virtual IP
   30.000  *      fault cleared: the switch for eth1 fails
   30.001  node1  node2 joined
   30.100  node2  node1 joined
