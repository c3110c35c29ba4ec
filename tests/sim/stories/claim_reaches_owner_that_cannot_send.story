# There is no ping node, heartbeats are delayed, and the owner's NIC stops sending. The owner receives the peer's claim
# and stops the group before the peer starts it.
cluster non-exclusive
links eth0
without ping
10.0 noise slow ms 90 for 30
20.0 interface node1 eth0 no-tx for 5
ends 40
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      heartbeats are delayed by 90 ms
   20.000  *      eth0 on node1 cannot send
   20.490  node2  node1 is unreachable (no heartbeat within deadtime)
   20.490  node2  non-exclusive0: node2 is preparing to take over
   20.581  node1  non-exclusive0: stopping on node1, because its heartbeats do not reach the peer, which is taking over
   20.583  *      node1 stopped serving non-exclusive0
   20.604  node1  non-exclusive0 stopped (the peer is taking over)
   20.690  node2  non-exclusive0: taken over by node2 because node1 was unreachable
   20.693  *      node2 is serving non-exclusive0
   20.714  node2  non-exclusive0 started
   22.206  node1  node2 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   25.000  *      fault cleared: eth0 on node1 cannot send
   25.121  node2  node1 joined
   25.287  node1  node2 joined
   26.181  node2  non-exclusive0: moving to node1 (failback)
   26.204  node2  non-exclusive0 stopped (failback)
   26.204  *      node2 stopped serving non-exclusive0
   26.298  *      node1 is serving non-exclusive0
   26.319  node1  non-exclusive0 started
   40.000  *      fault cleared: heartbeats are delayed by 90 ms
