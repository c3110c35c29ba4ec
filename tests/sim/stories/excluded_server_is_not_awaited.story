# An absent server that may not run the group delays neither its first start nor its move, and is not fenced.
cluster exclusive
with excluded-server
with fencing
100.0 boot node3
30.0 command node1 standby
ends 40
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving exclusive0
    0.563  node1  exclusive0 started
   12.000  node1  node3 has not been seen since startup
   12.000  node2  node3 has not been seen since startup
   30.000  *      operator command on node1: standby
   30.000  node1  standby requested for node1 (all)
   30.000  node1  exclusive0: moving to node2 (standby)
   30.023  node1  exclusive0 stopped (standby)
   30.023  *      node1 stopped serving exclusive0
   30.028  *      node2 is serving exclusive0
   30.049  node2  exclusive0 started
