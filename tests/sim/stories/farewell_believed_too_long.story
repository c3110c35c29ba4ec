# node1 can send nothing; node2 takes over, leaves cleanly, and comes back unheard. Its farewell must not be a licence for
# node1 half a minute later. (Found by hbctl drill.)
# Guards: S2 beats heal
cluster light
links eth0
10.0 card node1 eth0 no-tx for 48
22.0 leave node2 for 4
ends 70
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      node1's eth0 sends nothing any more
   10.200  *      node1 serves light0 no more
   10.200  node1  light0: the network did not answer this node in time (it is cut off, or too slow), so its addresses are removed here. If that happens again: `profile: vm` in hbcore.yaml gives it more time
   10.400  node2  node1 is lost: no heartbeat came from it within deadtime
   10.400  node2  light0: this node is about to take it over
   10.413  node1  light0: the other node does not hear this one and takes the group over, so it is stopped here
   10.434  node1  light0 is stopped (the other node takes over)
   10.500  node2  light0: this node takes it over, since node1 is lost
   10.503  *      node2 serves light0
   10.524  node2  light0 is started
   12.126  node1  heartbeats from node2 arrive here, but node2 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   22.000  *      hbcored on node2 is told to stop
   22.000  node2  hbcored was told to stop: this node stops its groups, and the other node starts those that it can run
   22.023  node2  light0 is stopped (hbcored stops)
   22.023  *      node2 serves light0 no more
   22.024  node1  hbcored was stopped on node2, so this node may start its groups
   26.000  *      over: hbcored on node2 is told to stop
   38.000  node2  node1 has not been heard since this node started, so this node starts its groups, too
   38.545  node2  light0: this node is about to take it over
   38.745  node2  light0: this node takes it over, since node1 is lost
   38.748  *      node2 serves light0
   38.769  node2  light0 is started
   58.000  *      over: node1's eth0 sends nothing any more
   58.100  node2  node1 and this node hear each other
   58.100  node2  light0: it runs on node1, too. This node keeps it, and node1 has to stop it
   58.100  node1  node2 restarted
   58.100  node1  node2 and this node hear each other
   58.101  node2  light0: it runs on this node alone again, and its addresses are announced anew
   59.101  node2  light0: handing over to node1 (failback)
   59.124  node2  light0 is stopped (failback)
   59.124  *      node2 serves light0 no more
   59.128  *      node1 serves light0
   59.149  node1  light0 is started
