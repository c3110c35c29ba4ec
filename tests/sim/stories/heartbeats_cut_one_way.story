# The owner's heartbeats no longer reach the peer, but its address still answers. Nothing moves.
cluster non-exclusive
links eth0
10.0 heartbeats node1 eth0 to for 8
ends 22
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      heartbeats from node1 on eth0 are dropped
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   10.400  node2  non-exclusive0: no failover, because node1 still answers for its virtual IP
   12.132  node1  node2 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   18.000  *      fault cleared: heartbeats from node1 on eth0 are dropped
   18.000  node2  node1 joined
   18.082  node1  node2 joined
