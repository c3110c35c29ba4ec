# Hole H6: without the kernel's guard a frozen owner goes on answering; the other node is held back by that answer.
# Guards: guard
cluster light
links eth0
without guard
10.0 freeze node1 for 5
ends 20
---
    0.250  node1  the kernel cannot block the addresses when hbcored freezes (EOPNOTSUPP), so the other node would then take over later (H6). `modprobe nf_tables` mends that where the kernel has that module; hbcored works without
    0.250  node2  the kernel cannot block the addresses when hbcored freezes (EOPNOTSUPP), so the other node would then take over later (H6). `modprobe nf_tables` mends that where the kernel has that module; hbcored works without
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      all of ours on node1 is stopped (SIGSTOP)
   10.400  node2  node1 is lost: no heartbeat came from it within deadtime
   15.000  *      over: all of ours on node1 is stopped (SIGSTOP)
   15.000  node1  hbcored did not run for 5000 ms (the machine was paused or overloaded) and could not receive heartbeats. The other node is not counted as lost for that. If it happens often, write `profile: vm` into hbcore.yaml
   15.000  node1  light0: the network did not answer this node in time (it is cut off, or too slow), so its addresses are removed here. If that happens again: `profile: vm` in hbcore.yaml gives it more time
   15.000  node1  heartbeats from node2 arrive here, but node2 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   15.000  *      node1 serves light0 no more
   15.000  node2  heartbeats from node1 arrive here, but node1 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   15.001  node1  node2 and this node hear each other
   15.002  node1  light0: the other node neither runs it nor takes it over, so its addresses answer here again
   15.002  node2  node1 and this node hear each other
   15.004  node1  light0 is started
   15.004  *      node1 serves light0
