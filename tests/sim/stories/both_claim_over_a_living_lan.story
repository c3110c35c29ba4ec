# Both lost every heartbeat and their groups; both claim at the same moment, each sees the other's question on the network.
# Guards: O6 S4 lease
cluster light
links eth1
10.0 switch eth1 for 20
14.0 switch eth0 for 3
ends 45
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      the switch of eth1 fails
   10.400  node2  node1 is lost: no heartbeat came from it within deadtime
   10.401  node1  node2 is lost: no heartbeat came from it within deadtime
   14.000  *      the switch of eth0 fails
   14.200  *      node1 serves light0 no more
   14.200  node1  light0: the network did not answer this node in time (it is cut off, or too slow), so its addresses are removed here. If that happens again: `profile: vm` in hbcore.yaml gives it more time
   14.200  node1  light0: no machine on its network answers this node, so it is stopped here
   14.223  node1  light0 is stopped (no machine on its network answers)
   17.000  *      over: the switch of eth0 fails
   17.500  node1  light0: this node is about to take it over
   17.519  node2  light0: this node is about to take it over
   17.560  node2  light0: the takeover was given up before anything was started
   17.700  node1  light0: this node takes it over, since node2 is lost
   17.703  *      node1 serves light0
   17.724  node1  light0 is started
   30.000  *      over: the switch of eth1 fails
   30.000  node2  heartbeats from node1 arrive here, but node1 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   30.001  node1  node2 and this node hear each other
   30.100  node2  node1 and this node hear each other
