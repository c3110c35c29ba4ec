# The ping node is down for a minute. Nothing moves or stops.
cluster non-exclusive
links eth0
10.0 ping for 60
ends 80
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      the ping node is down
   70.000  *      fault cleared: the ping node is down
