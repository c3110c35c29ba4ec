# Holes H1 and H4: a frozen owner of a database that also loses its network card. Its machine does not answer, so the
# other node may presume it dead; it goes on when it is thawed, until it hears.
cluster heavy
links eth0
10.0 freeze node1 for 6
10.1 card node1 eth0 silent for 6
ends 25
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves heavy0
    0.563  node1  heavy0 is started
   10.000  *      all of ours on node1 is stopped (SIGSTOP)
   10.100  *      node1's eth0 loses every frame, and nobody is told
   10.400  node2  node1 is lost: no heartbeat came from it within deadtime
   10.501  node2  heavy0: this node is about to take it over
   10.701  node2  heavy0: this node takes it over, since node1 is lost
   10.704  *      two owners of heavy0 (H1)
   10.704  *      node2 serves heavy0
   10.725  node2  heavy0 is started
   16.000  *      over: all of ours on node1 is stopped (SIGSTOP)
   16.000  node1  hbcored did not run for 6000 ms (the machine was paused or overloaded) and could not receive heartbeats. The other node is not counted as lost for that. If it happens often, write `profile: vm` into hbcore.yaml
   16.000  node1  heavy0: the network did not answer this node in time (it is cut off, or too slow), so its addresses are removed here. If that happens again: `profile: vm` in hbcore.yaml gives it more time
   16.100  *      over: node1's eth0 loses every frame, and nobody is told
   16.125  node2  heartbeats from node1 arrive here, but node1 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   16.126  node1  heavy0: it ran on both nodes. node2 keeps it, and it is stopped here
   16.126  node2  node1 and this node hear each other
   16.146  *      node1 serves heavy0 no more
   16.147  node1  heavy0 is stopped (the other node holds it)
   17.200  node2  heavy0: handing over to node1 (failback)
   17.223  node2  heavy0 is stopped (failback)
   17.223  *      node2 serves heavy0 no more
   17.228  *      node1 serves heavy0
   17.249  node1  heavy0 is started
two owners of heavy0 for 5441 ms: H1
