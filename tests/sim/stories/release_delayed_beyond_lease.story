# Heartbeats are delayed by more than the lease, so contact is never two-way. A node must not reclaim a group while its
# release is still in transit.
# Guards: S2
cluster non-exclusive
links eth0
10.0 noise slow ms 320 for 30
14.0 renew-pause node1 ms 350
20.0 interface node2 eth0 silent for 1
ends 60
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      heartbeats are delayed by 320 ms
   11.901  node1  node2 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   11.901  node2  node1 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   14.000  *      the heartbeat process on node1 stalls for 350 ms during a lease renewal
   14.201  *      node1 stopped serving non-exclusive0
   14.350  node1  non-exclusive0: lease expired on node1 because the heartbeat process stalled. The kernel blocked the virtual IPs; removing them
   14.350  node1  hbcored stalled for 250 ms (host paused or overloaded) and could not receive heartbeats. The stall does not count toward deadtime. If it happens often, set a slower `profile` (vm or wan) in hbcore.yaml
   14.874  node1  non-exclusive0 stopped (lease expired)
   15.195  node2  non-exclusive0: node2 is preparing to take over
   15.395  node2  non-exclusive0: taken over by node2 because node1 was unreachable
   15.398  *      node2 is serving non-exclusive0
   15.419  node2  non-exclusive0 started
   20.000  *      eth0 on node2 silently drops all frames
   20.200  *      node2 stopped serving non-exclusive0
   20.200  node2  non-exclusive0: lease expired on node2 (network down or too slow); removing its virtual IPs
   20.720  node1  node2 is unreachable (no heartbeat within deadtime)
   20.720  node1  non-exclusive0: node1 is preparing to take over
   20.741  node2  node1 is unreachable (no heartbeat within deadtime)
   20.746  node2  non-exclusive0 stopped (lease expired)
   20.911  node1  non-exclusive0: taken over by node1 because node2 was unreachable
   20.914  *      node1 is serving non-exclusive0
   20.935  node1  non-exclusive0 started
   21.000  *      fault cleared: eth0 on node2 silently drops all frames
   23.372  node1  node2 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   23.372  node2  node1 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   40.000  *      fault cleared: heartbeats are delayed by 320 ms
   40.001  node1  node2 joined
   40.100  node2  node1 joined
