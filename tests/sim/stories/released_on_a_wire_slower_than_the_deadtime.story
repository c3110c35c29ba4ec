# Heartbeats take longer than the deadtime. The owner loses its network, and the other node's card dies meanwhile: its
# release is too old to be taken, so the first claims once its network works again. (Found by the simulator, seed 451.)
cluster light
links eth0 eth1
6.0 ping node1 one for 10
6.0 noise slow ms 783 for 40
8.0 card node2 eth0 no-tx for 23
ends 60
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
    6.000  *      node1 alone does not reach the ping node
    6.000  *      every heartbeat takes 783 ms longer
    6.400  node2  node1 is lost: no heartbeat came from it within deadtime
    6.401  node1  node2 is lost: no heartbeat came from it within deadtime
    7.902  node2  heartbeats from node1 arrive here, but node1 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
    7.902  node1  heartbeats from node2 arrive here, but node2 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
    8.000  *      node2's eth0 sends nothing any more
    8.202  node1  light0: the network did not answer this node in time (it is cut off, or too slow), so its addresses are removed here. If that happens again: `profile: vm` in hbcore.yaml gives it more time
    8.202  *      node1 serves light0 no more
    8.723  node1  light0 is stopped (the network did not answer in time)
   16.000  *      over: node1 alone does not reach the ping node
   16.500  node1  light0: this node is about to take it over
   16.700  node1  light0: this node takes it over, since node2 is lost
   16.703  *      node1 serves light0
   16.724  node1  light0 is started
   31.000  *      over: node2's eth0 sends nothing any more
   46.000  *      over: every heartbeat takes 783 ms longer
   46.090  node1  node2 and this node hear each other
   46.100  node2  node1 and this node hear each other
