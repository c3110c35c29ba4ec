# hbcored hangs on the owner, whose host still answers, so it is not fenced. Then the machine goes down, as after a
# watchdog reset. The standby fences it in its first turn after another grace period.
cluster exclusive
with fencing
without failback
5.0 freeze node1
30.0 power node1 for 20
ends 43
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving exclusive0
    0.563  node1  exclusive0 started
    5.000  *      hbcored on node1 is frozen (SIGSTOP)
    5.400  node2  node1 is unreachable (no heartbeat within deadtime)
   30.000  *      node1 loses power
   30.000  *      node1 stopped serving exclusive0
   39.902  node2  fencing node1: it is unreachable and may still be running a group
   40.703  node2  node1 was fenced, as confirmed by its fence device
   40.703  node2  exclusive0: node2 is preparing to take over
   40.903  node2  exclusive0: taken over by node2 because node1 was unreachable
   40.906  *      node2 is serving exclusive0
   40.927  node2  exclusive0 started
