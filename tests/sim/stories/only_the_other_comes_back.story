# Both lose their cards to the clients, so neither may blame its own and the veto is suspended; then only the other's comes
# back. Its control answers again, the owner's does not: handed over (found by the model check: it stayed for ever).
# Guards: 0003.2
cluster light
links eth1
10.0 card node2 eth0 silent for 5
10.1 card node1 eth0 silent
ends 25
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      node2's eth0 loses every frame, and nobody is told
   10.100  *      node1's eth0 loses every frame, and nobody is told
   15.000  *      over: node2's eth0 loses every frame, and nobody is told
   17.101  node1  light0: handing over to node2 (cut off from the ping node)
   17.124  node1  light0 is stopped (cut off from the ping node)
   17.124  *      node1 serves light0 no more
   17.128  *      node2 serves light0
   17.149  node2  light0 is started
