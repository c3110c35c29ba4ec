# Holes H1 and H4: a frozen owner of a database that also loses its network card. Its machine does not answer, so the
# other node may presume it dead; it goes on when it is thawed, until it hears.
cluster heavy
links eth0
10.0 freeze node1 for 20
10.1 card node1 eth0 silent for 20
ends 40
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves heavy0
    0.563  node1  heavy0 is started
   10.000  *      all of ours on node1 is stopped (SIGSTOP)
   10.100  *      node1's eth0 loses every frame, and nobody is told
   10.400  node2  node1 is lost: no heartbeat came from it within deadtime
   26.901  node2  heavy0: this node is about to take it over
   27.101  node2  heavy0: this node takes it over, since node1 is lost
   27.104  *      two owners of heavy0 (H1)
   27.104  *      node2 serves heavy0
   27.125  node2  heavy0 is started
   30.000  *      over: all of ours on node1 is stopped (SIGSTOP)
   30.000  node1  hbcored did not run for 20000 ms (the machine was paused or overloaded) and could not receive heartbeats. The other node is not counted as lost for that. If it happens often, write `profile: vm` into hbcore.yaml
   30.000  node1  heavy0: the network did not answer this node in time (it is cut off, or too slow), so its addresses are removed here. If that happens again: `profile: vm` in hbcore.yaml gives it more time
   30.100  *      over: node1's eth0 loses every frame, and nobody is told
   30.125  node2  heartbeats from node1 arrive here, but node1 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   30.194  node1  heavy0: it ran on both nodes. node2 keeps it, and it is stopped here
   30.195  node2  node1 and this node hear each other
   30.214  *      node1 serves heavy0 no more
   30.215  node1  heavy0 is stopped (the other node holds it)
   35.300  node2  heavy0: handing over to node1 (failback)
   35.323  node2  heavy0 is stopped (failback)
   35.323  *      node2 serves heavy0 no more
   35.328  *      node1 serves heavy0
   35.349  node1  heavy0 is started
two owners of heavy0 for 3110 ms: H1
