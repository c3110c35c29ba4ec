# node1 cannot send. node2 takes over, shuts down cleanly, and restarts without hearing node1. Its shutdown announcement
# must not allow node1 to start the group half a minute later.
# Guards: S2 heartbeats heal
cluster non-exclusive
links eth0
10.0 interface node1 eth0 no-tx for 48
22.0 shutdown node2 for 4
ends 70
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      eth0 on node1 cannot send
   10.200  *      node1 stopped serving non-exclusive0
   10.200  node1  non-exclusive0: lease expired on node1 (network down or too slow); removing its virtual IPs
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   10.400  node2  non-exclusive0: node2 is preparing to take over
   10.413  node1  non-exclusive0: stopping on node1, because its heartbeats do not reach the peer, which is taking over
   10.434  node1  non-exclusive0 stopped (the peer is taking over)
   10.500  node2  non-exclusive0: taken over by node2 because node1 was unreachable
   10.503  *      node2 is serving non-exclusive0
   10.524  node2  non-exclusive0 started
   12.126  node1  node2 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   22.000  *      hbcored on node2 is shut down
   22.000  node2  hbcored is shutting down on node2: groups not in maintenance stop, and move where possible
   22.000  node2  non-exclusive0: stopping on node2 (hbcored shutting down)
   22.023  node2  non-exclusive0 stopped (hbcored shutting down)
   22.023  *      node2 stopped serving non-exclusive0
   22.024  node1  hbcored was stopped on node2, so its groups can be taken over
   26.000  *      fault cleared: hbcored on node2 is shut down
   31.250  node1  non-exclusive0: handed over to node2 (the peer is taking over)
   38.000  node2  node1 has not been seen since startup
   38.545  node2  non-exclusive0: node2 is preparing to take over
   38.745  node2  non-exclusive0: taken over by node2 because node1 was unreachable
   38.748  *      node2 is serving non-exclusive0
   38.769  node2  non-exclusive0 started
   58.000  *      fault cleared: eth0 on node1 cannot send
   58.000  node2  node1 joined
   58.095  node1  non-exclusive0: no failover, because node2 still answers for its virtual IP
   58.100  node1  node2 restarted
   58.100  node1  node2 joined
   59.101  node2  non-exclusive0: moving to node1 (failback)
   59.124  node2  non-exclusive0 stopped (failback)
   59.124  *      node2 stopped serving non-exclusive0
   59.128  *      node1 is serving non-exclusive0
   59.149  node1  non-exclusive0 started
