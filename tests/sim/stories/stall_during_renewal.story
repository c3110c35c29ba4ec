# Pulse stalls on the owner between adding the token and committing the renewal. After a stall longer than the lease,
# the kernel rejects the renewal, and the next two-way heartbeat reopens the gate. After a stall longer than only the
# token's lifetime (W), the renewal is also rejected, but the gate is still open and a retry extends it.
cluster non-exclusive
links eth0
10.0 renew-pause node1 ms 350
20.0 renew-pause node1 ms 80
ends 30
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      the heartbeat process on node1 stalls for 350 ms during a lease renewal
   10.200  *      node1 stopped serving non-exclusive0
   10.351  node1  non-exclusive0: lease expired on node1 because the heartbeat process stalled. The kernel blocked the virtual IPs; removing them
   10.351  node1  hbcored stalled for 300 ms (host paused or overloaded) and could not receive heartbeats. The stall does not count toward deadtime. If it happens often, set a slower `profile` (vm or wan) in hbcore.yaml
   10.401  node1  non-exclusive0: virtual IPs restored on node1, because no other node has taken over
   10.403  node1  non-exclusive0 started
   10.403  *      node1 is serving non-exclusive0
   20.000  *      the heartbeat process on node1 stalls for 80 ms during a lease renewal
