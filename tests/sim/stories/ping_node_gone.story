# The ping node is gone for a minute: nothing moves, nothing stops.
cluster light
links eth0
10.0 ping for 60
ends 80
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      the ping node is gone
   70.000  *      over: the ping node is gone
