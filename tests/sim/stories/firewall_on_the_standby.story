# The standby stops receiving heartbeats. The owner's host still answers, so nobody is fenced, and the group stays.
cluster exclusive
with fencing
5.0 heartbeats node1 eth0 to for 44
ends 51
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving exclusive0
    0.563  node1  exclusive0 started
    5.000  *      heartbeats from node1 on eth0 are dropped
    5.400  node2  node1 is unreachable (no heartbeat within deadtime)
    7.132  node1  node2 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   49.000  *      fault cleared: heartbeats from node1 on eth0 are dropped
   49.000  node2  node1 joined
   49.101  node1  node2 joined
