# Heartbeats take longer than the lease: nodes hear each other but never in time. A release that is under way must not be
# claimed back by the one who gave it. (Found by the simulator, seed 1396.)
# Guards: S2
cluster light
links eth0
10.0 noise slow ms 320 for 30
14.0 renew-pause node1 ms 350
20.0 card node2 eth0 silent for 1
ends 60
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      every heartbeat takes 320 ms longer
   11.901  node1  heartbeats from node2 arrive here, but node2 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   11.901  node2  heartbeats from node1 arrive here, but node1 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   14.000  *      node1's heartbeat process stops for 350 ms in the middle of a renewal
   14.201  *      node1 serves light0 no more
   14.350  node1  light0: this node's heartbeat process was held up, so the kernel blocked the group's addresses. They are removed here
   14.350  node1  hbcored did not run for 250 ms (the machine was paused or overloaded) and could not receive heartbeats. The other node is not counted as lost for that. If it happens often, write `profile: vm` into hbcore.yaml
   14.874  node1  light0 is stopped (the network did not answer in time)
   15.195  node2  light0: this node is about to take it over
   15.395  node2  light0: this node takes it over, since node1 is lost
   15.398  *      node2 serves light0
   15.419  node2  light0 is started
   20.000  *      node2's eth0 loses every frame, and nobody is told
   20.200  *      node2 serves light0 no more
   20.200  node2  light0: the network did not answer this node in time (it is cut off, or too slow), so its addresses are removed here. If that happens again: `profile: vm` in hbcore.yaml gives it more time
   20.720  node1  node2 is lost: no heartbeat came from it within deadtime
   20.720  node1  light0: this node is about to take it over
   20.741  node2  node1 is lost: no heartbeat came from it within deadtime
   20.746  node2  light0 is stopped (the network did not answer in time)
   20.911  node1  light0: this node takes it over, since node2 is lost
   20.914  *      node1 serves light0
   20.935  node1  light0 is started
   21.000  *      over: node2's eth0 loses every frame, and nobody is told
   21.364  node1  heartbeats from node2 arrive here, but node2 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   21.372  node2  heartbeats from node1 arrive here, but node1 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   40.000  *      over: every heartbeat takes 320 ms longer
   40.001  node1  node2 and this node hear each other
   40.100  node2  node1 and this node hear each other
