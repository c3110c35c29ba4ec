# The standby stops receiving heartbeats. The owner's host still answers, so the standby lets the owner fence first.
# It boots behind the same firewall, and is not fenced again.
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
   19.900  node1  fencing the standby node2: it has stopped receiving heartbeats, and could fence the owner
   20.701  node1  node2 was fenced, as confirmed by its fence device. Its groups can now fail over
   21.126  node1  node2 is unreachable (no heartbeat within deadtime)
   34.700  node2  node1 has not been seen since startup
   49.000  *      fault cleared: heartbeats from node1 on eth0 are dropped
   49.000  node2  node1 joined
   49.001  node1  node2 restarted
   49.001  node1  node2 joined
