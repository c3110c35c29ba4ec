# Hole H2 heals while both ask who else has the address: what was asked before the other said that it gives it up says
# nothing, so the winner goes on.
cluster light
links eth0
10.0 pair eth0 for 6.570
ends 22
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      the nodes do not reach each other on eth0, though both reach all else there
   10.400  node2  node1 is lost: no heartbeat came from it within deadtime
   10.400  node2  light0: this node is about to take it over
   10.401  node1  node2 is lost: no heartbeat came from it within deadtime
   10.500  node2  light0: this node takes it over, since node1 is lost
   10.503  *      two owners of light0 (H2)
   10.503  *      node2 serves light0
   10.524  node2  light0 is started
   16.570  *      over: the nodes do not reach each other on eth0, though both reach all else there
   16.594  node1  heartbeats from node2 arrive here, but node2 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   16.594  node1  light0: it ran on both nodes. node2 keeps it, and it is stopped here
   16.594  *      node1 serves light0 no more
   16.595  node2  node1 and this node hear each other
   16.617  node1  light0 is stopped (the other node holds it)
   16.701  node1  node2 and this node hear each other
   17.701  node2  light0: handing over to node1 (failback)
   17.724  node2  light0 is stopped (failback)
   17.724  *      node2 serves light0 no more
   17.728  *      node1 serves light0
   17.749  node1  light0 is started
two owners of light0 for 6091 ms: H2
