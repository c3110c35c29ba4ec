# The ping node is off, so replies from neighbors prove connectivity. Heartbeats are cut, and node2's NIC fails during
# its claim. Its unanswered probes then prove nothing, so it must withdraw the claim, however recently a neighbor
# has replied.
cluster non-exclusive
links eth1
with neighbors
10.0 ping
10.8 interface node1 eth1 silent
11.1 interface node2 eth0 silent
ends 16
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      the ping node is down
   10.800  *      eth1 on node1 silently drops all frames
   11.100  *      eth0 on node2 silently drops all frames
   11.200  node2  node1 is unreachable (no heartbeat within deadtime)
   11.200  node2  non-exclusive0: node2 is preparing to take over
   11.201  node1  node2 is unreachable (no heartbeat within deadtime)
   11.401  node2  non-exclusive0: takeover canceled before any resource was started
