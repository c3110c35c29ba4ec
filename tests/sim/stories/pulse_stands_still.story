# The owner's heartbeat process alone stands still: its daemon judges nobody, and asks nothing that would make it look
# like a rival for the address. So the other node takes it, as if all of ours were stopped. (Found by real daemons, when
# somebody loaded 200,000 elements into nft and the renewal waited in the kernel.)
# Guards: order
cluster light
links eth0
10.0 still node1 for 8
25.0 still node2 for 3
ends 32
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      the heartbeat process of node1 stands still, its daemon goes on
   10.200  *      node1 serves light0 no more
   10.400  node2  node1 is lost: no heartbeat came from it within deadtime
   10.400  node2  light0: this node is about to take it over
   10.600  node2  light0: this node takes it over, since node1 is lost
   10.603  *      node2 serves light0
   10.624  node2  light0 is started
   11.246  node1  light0: node2 gave it away, but still answers for 192.168.100.100. It is stopped here
   11.269  node1  light0 is stopped (the other node still answers for its address)
   18.000  *      over: the heartbeat process of node1 stands still, its daemon goes on
   18.000  node1  hbcored did not run for 8000 ms (the machine was paused or overloaded) and could not receive heartbeats. The other node is not counted as lost for that. If it happens often, write `profile: vm` into hbcore.yaml
   18.000  node1  heartbeats from node2 arrive here, but node2 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   18.000  node2  node1 and this node hear each other
   18.000  node2  light0: it runs on node1, too. This node keeps it, and node1 has to stop it
   18.000  node2  light0: it runs on this node alone again, and its addresses are announced anew
   18.082  node1  node2 and this node hear each other
   19.100  node2  light0: handing over to node1 (failback)
   19.123  node2  light0 is stopped (failback)
   19.123  *      node2 serves light0 no more
   19.128  *      node1 serves light0
   19.149  node1  light0 is started
   25.000  *      the heartbeat process of node2 stands still, its daemon goes on
   25.401  node1  node2 is lost: no heartbeat came from it within deadtime
   28.000  *      over: the heartbeat process of node2 stands still, its daemon goes on
   28.000  node2  hbcored did not run for 2993 ms (the machine was paused or overloaded) and could not receive heartbeats. The other node is not counted as lost for that. If it happens often, write `profile: vm` into hbcore.yaml
   28.000  node2  heartbeats from node1 arrive here, but node1 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   28.000  node1  node2 and this node hear each other
   28.100  node2  node1 and this node hear each other
