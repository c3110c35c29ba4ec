# Heartbeats of the owner do not arrive any more, its address answers: nothing moves.
cluster light
links eth0
10.0 beats node1 eth0 to for 8
ends 22
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      heartbeats of node1 on eth0 are cut
   10.400  node2  node1 is lost: no heartbeat came from it within deadtime
   12.132  node1  heartbeats from node2 arrive here, but node2 does not receive ours: check the firewall there (`hbctl firewall` prints the rules that it needs) and the network
   18.000  *      over: heartbeats of node1 on eth0 are cut
   18.000  node2  node1 and this node hear each other
   18.082  node1  node2 and this node hear each other
