# A frozen owner of a database whose machine still answers: the other node does not take over, and says what to do.
cluster heavy
links eth0
10.0 freeze node1 for 8
ends 25
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves heavy0
    0.563  node1  heavy0 is started
   10.000  *      all of ours on node1 is stopped (SIGSTOP)
   10.400  node2  node1 is lost: no heartbeat came from it within deadtime
   18.000  *      over: all of ours on node1 is stopped (SIGSTOP)
   18.000  node1  hbcored did not run for 8000 ms (the machine was paused or overloaded) and could not receive heartbeats. The other node is not counted as lost for that. If it happens often, write `profile: vm` into hbcore.yaml
   18.000  node1  heavy0: the network did not answer this node in time (it is cut off, or too slow), so its addresses are removed here. If that happens again: `profile: vm` in hbcore.yaml gives it more time
   18.000  node1  heartbeats from node2 arrive here, but node2 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   18.000  node2  heartbeats from node1 arrive here, but node1 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   18.038  node2  node1 and this node hear each other
   18.038  node1  node2 and this node hear each other
   18.038  node1  heavy0: the other node neither runs it nor takes it over, so its addresses answer here again
   18.040  node1  heavy0 is started
