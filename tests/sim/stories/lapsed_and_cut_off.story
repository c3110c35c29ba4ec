# The owner's card to the clients dies, and before it hands over it is stopped for longer than a lease: it must hand over
# what is shut, too (found by the model check: it stayed shut for ever, beside a node that could serve).
# Guards: O3
cluster light
links eth1
10.0 card node1 eth0 silent
10.25 freeze node1 for 0.36
ends 20
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      node1's eth0 loses every frame, and nobody is told
   10.250  *      all of ours on node1 is stopped (SIGSTOP)
   10.500  *      node1 serves light0 no more
   10.610  *      over: all of ours on node1 is stopped (SIGSTOP)
   10.610  node1  hbcored did not run for 310 ms (the machine was paused or overloaded) and could not receive heartbeats. The other node is not counted as lost for that. If it happens often, write `profile: vm` into hbcore.yaml
   10.610  node1  light0: the network did not answer this node in time (it is cut off, or too slow), so its addresses are removed here. If that happens again: `profile: vm` in hbcore.yaml gives it more time
   10.611  node1  light0: handing over to node2 (cut off from the ping node)
   10.633  node1  light0 is stopped (cut off from the ping node)
   10.637  *      node2 serves light0
   10.658  node2  light0 is started
