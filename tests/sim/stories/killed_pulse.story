# The owner's pulse dies, and its gate closes. The services keep running, and the address answers again once the peer
# has been heard.
cluster non-exclusive
links eth0
12.00 kill-pulse node1
ends 16
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   12.000  *      the heartbeat process on node1 is killed
   12.200  *      node1 stopped serving non-exclusive0
   12.401  node1  node2 joined
   12.401  node1  non-exclusive0: already running on node1: 192.168.100.100, httpd
   12.401  node1  non-exclusive0 started
   12.401  *      node1 is serving non-exclusive0
