# Heartbeats are delayed by more than the deadtime. The owner loses connectivity, and the peer's NIC fails meanwhile.
# The release is too old to be accepted, so the old owner claims the group once its connectivity returns.
cluster non-exclusive
links eth0 eth1
6.0 ping node1 one for 10
6.0 noise slow ms 783 for 40
8.0 interface node2 eth0 no-tx for 23
ends 60
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
    6.000  *      only node1 cannot reach the ping node
    6.000  *      heartbeats are delayed by 783 ms
    6.400  node2  node1 is unreachable (no heartbeat within deadtime)
    6.400  node2  non-exclusive0: no failover, because node1 still answers for its virtual IP
    6.401  node1  node2 is unreachable (no heartbeat within deadtime)
    8.000  *      eth0 on node2 cannot send
    8.202  node1  non-exclusive0: lease expired on node1 (network down or too slow); removing its virtual IPs
    8.202  *      node1 stopped serving non-exclusive0
    8.723  node1  non-exclusive0 stopped (lease expired)
    8.783  node2  node1 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
    8.797  node1  node2 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   16.000  *      fault cleared: only node1 cannot reach the ping node
   16.500  node1  non-exclusive0: node1 is preparing to take over
   16.700  node1  non-exclusive0: taken over by node1 because node2 was unreachable
   16.703  *      node1 is serving non-exclusive0
   16.724  node1  non-exclusive0 started
   31.000  *      fault cleared: eth0 on node2 cannot send
   46.000  *      fault cleared: heartbeats are delayed by 783 ms
   46.090  node1  node2 joined
   46.100  node2  node1 joined
