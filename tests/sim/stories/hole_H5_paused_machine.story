# Hole H5: the hypervisor pauses the owner. When it goes on, its kernel's clock has not moved: both answer until it hears.
cluster light
links eth0
10.0 pause node1 for 5
ends 20
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      the hypervisor pauses node1
   10.000  *      node1 serves light0 no more
   10.400  node2  node1 is lost: no heartbeat came from it within deadtime
   10.400  node2  light0: this node is about to take it over
   10.500  node2  light0: this node takes it over, since node1 is lost
   10.503  *      node2 serves light0
   10.524  node2  light0 is started
   15.000  *      over: the hypervisor pauses node1
   15.000  *      two owners of light0 (H5)
   15.000  *      node1 serves light0
   15.000  node2  heartbeats from node1 arrive here, but node1 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   15.001  node1  light0: it ran on both nodes. node2 keeps it, and it is stopped here
   15.001  *      node1 serves light0 no more
   15.001  node2  node1 and this node hear each other
   15.024  node1  light0 is stopped (the other node holds it)
   16.100  node2  light0: handing over to node1 (failback)
   16.123  node2  light0 is stopped (failback)
   16.123  *      node2 serves light0 no more
   16.128  *      node1 serves light0
   16.149  node1  light0 is started
two owners of light0 for 0 ms: H5
