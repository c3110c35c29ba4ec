# The owner's service NIC fails, and before the handover it freezes for longer than the lease. It must hand the group
# over although the lease has expired.
# Guards: O3
cluster non-exclusive
links eth1
10.0 interface node1 eth0 silent
10.25 freeze node1 for 0.36
ends 20
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      eth0 on node1 silently drops all frames
   10.250  *      hbcored on node1 is frozen (SIGSTOP)
   10.500  *      node1 stopped serving non-exclusive0
   10.610  *      fault cleared: hbcored on node1 is frozen (SIGSTOP)
   10.610  node1  hbcored stalled for 310 ms (host paused or overloaded) and could not receive heartbeats. The stall does not count toward deadtime. If it happens often, set a slower `profile` (vm or wan) in hbcore.yaml
   10.610  node1  non-exclusive0: lease expired on node1 (network down or too slow); removing its virtual IPs
   10.611  node1  non-exclusive0: moving to node2 (ping node unreachable)
   10.633  node1  non-exclusive0 stopped (ping node unreachable)
   10.637  *      node2 is serving non-exclusive0
   10.658  node2  non-exclusive0 started
