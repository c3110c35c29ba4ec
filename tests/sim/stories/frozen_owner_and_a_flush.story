# Somebody removes all firewall rules of the owner. The guard is back at once, and a freeze one second later still ends
# silent.
cluster light
links eth0
10.0 flush node1
11.0 freeze node1 for 5
ends 20
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      somebody removes all firewall rules of node1 (nft flush ruleset)
   10.001  node1  somebody removed the kernel's rules that guard the addresses (as `nft flush ruleset` does). They are installed again
   10.001  node1  the kernel guards the addresses again
   11.000  *      all of ours on node1 is stopped (SIGSTOP)
   11.200  *      node1 serves light0 no more
   11.400  node2  node1 is lost: no heartbeat came from it within deadtime
   11.400  node2  light0: this node is about to take it over
   11.600  node2  light0: this node takes it over, since node1 is lost
   11.603  *      node2 serves light0
   11.624  node2  light0 is started
   16.000  *      over: all of ours on node1 is stopped (SIGSTOP)
   16.000  node1  hbcored did not run for 5000 ms (the machine was paused or overloaded) and could not receive heartbeats. The other node is not counted as lost for that. If it happens often, write `profile: vm` into hbcore.yaml
   16.000  node1  light0: the network did not answer this node in time (it is cut off, or too slow), so its addresses are removed here. If that happens again: `profile: vm` in hbcore.yaml gives it more time
   16.000  node1  heartbeats from node2 arrive here, but node2 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   16.000  node1  light0: it ran on both nodes. node2 keeps it, and it is stopped here
   16.000  node2  heartbeats from node1 arrive here, but node1 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   16.000  node2  node1 and this node hear each other
   16.001  node1  node2 and this node hear each other
   16.023  node1  light0 is stopped (the other node holds it)
   17.100  node2  light0: handing over to node1 (failback)
   17.123  node2  light0 is stopped (failback)
   17.123  *      node2 serves light0 no more
   17.128  *      node1 serves light0
   17.149  node1  light0 is started
