# The owner loses its power; the other node takes over; the owner comes back and gets its group.
cluster light
links eth0 eth1
10.0 power node1 for 6
ends 30
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      node1 loses its power
   10.000  *      node1 serves light0 no more
   10.400  node2  node1 is lost: no heartbeat came from it within deadtime
   10.400  node2  light0: this node is about to take it over
   10.500  node2  light0: this node takes it over, since node1 is lost
   10.503  *      node2 serves light0
   10.524  node2  light0 is started
   16.000  *      over: node1 loses its power
   16.450  node2  node1 restarted
   16.450  node2  node1 and this node hear each other
   16.488  node1  node2 and this node hear each other
   17.500  node2  light0: handing over to node1 (failback)
   17.523  node2  light0 is stopped (failback)
   17.523  *      node2 serves light0 no more
   17.528  *      node1 serves light0
   17.549  node1  light0 is started
