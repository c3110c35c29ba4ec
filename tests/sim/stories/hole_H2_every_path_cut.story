# Hole H2: every direct path is cut while both nodes reach the ping node. Nothing they can see tells the cut from a death.
cluster light
links eth0
10.0 all-beats for 5
10.0 pair eth0 for 5
ends 25
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      heartbeats are cut on every link
   10.000  *      the nodes do not reach each other on eth0, though both reach all else there
   10.400  node2  node1 is lost: no heartbeat came from it within deadtime
   10.400  node2  light0: this node is about to take it over
   10.401  node1  node2 is lost: no heartbeat came from it within deadtime
   10.500  node2  light0: this node takes it over, since node1 is lost
   10.503  *      two owners of light0 (H2)
   10.503  *      node2 serves light0
   10.524  node2  light0 is started
   15.000  *      over: heartbeats are cut on every link
   15.000  *      over: the nodes do not reach each other on eth0, though both reach all else there
   15.000  node2  heartbeats from node1 arrive here, but node1 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   15.001  node1  node2 and this node hear each other
   15.001  node1  light0: it ran on both nodes. node2 keeps it, and it is stopped here
   15.001  *      node1 serves light0 no more
   15.001  node2  node1 and this node hear each other
   15.024  node1  light0 is stopped (the other node holds it)
   16.100  node2  light0: handing over to node1 (failback)
   16.123  node2  light0 is stopped (failback)
   16.123  *      node2 serves light0 no more
   16.128  *      node1 serves light0
   16.149  node1  light0 is started
two owners of light0 for 4497 ms: H2
