# The owner's heartbeat process is stopped between the ticket and the swap for longer than its lease: the kernel refuses,
# and the next two-way heartbeat opens the address again. Stopped for longer than W alone, it is refused, too, but the gate
# still stands, and a second try prolongs it.
cluster light
links eth0
10.0 renew-pause node1 ms 350
20.0 renew-pause node1 ms 80
ends 30
---
    0.538  node2  node1 and this node hear each other
    0.538  node1  node2 and this node hear each other
    0.542  *      node1 serves light0
    0.563  node1  light0 is started
   10.000  *      node1's heartbeat process stops for 350 ms in the middle of a renewal
   10.200  *      node1 serves light0 no more
   10.351  node1  light0: this node's heartbeat process was held up, so the kernel blocked the group's addresses. They are removed here
   10.351  node1  hbcored did not run for 300 ms (the machine was paused or overloaded) and could not receive heartbeats. The other node is not counted as lost for that. If it happens often, write `profile: vm` into hbcore.yaml
   10.401  node1  light0: the other node neither runs it nor takes it over, so its addresses answer here again
   10.403  node1  light0 is started
   10.403  *      node1 serves light0
   20.000  *      node1's heartbeat process stops for 80 ms in the middle of a renewal
