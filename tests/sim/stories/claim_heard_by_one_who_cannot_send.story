# No ping node, a slow wire, and the owner's card sends nothing any more: it hears the other's claim, and stops before it.
# (Found by the simulator, seed 714.)
cluster light
links eth0
without ping
10.0 noise slow ms 90 for 30
20.0 card node1 eth0 no-tx for 5
ends 40
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      every heartbeat takes 90 ms longer
   20.000  *      node1's eth0 sends nothing any more
   20.490  node2  node1 is lost: no heartbeat came from it within deadtime
   20.490  node2  light0: this node is about to take it over
   20.581  node1  light0: the other node does not hear this one and takes the group over, so it is stopped here
   20.583  *      node1 serves light0 no more
   20.604  node1  light0 is stopped (the other node takes over)
   20.690  node2  light0: this node takes it over, since node1 is lost
   20.693  *      node2 serves light0
   20.714  node2  light0 is started
   22.206  node1  heartbeats from node2 arrive here, but node2 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   25.000  *      over: node1's eth0 sends nothing any more
   25.121  node2  node1 and this node hear each other
   25.287  node1  node2 and this node hear each other
   26.181  node2  light0: handing over to node1 (failback)
   26.204  node2  light0 is stopped (failback)
   26.204  *      node2 serves light0 no more
   26.298  *      node1 serves light0
   26.319  node1  light0 is started
   40.000  *      over: every heartbeat takes 90 ms longer
