# hbcored freezes on the owner of an exclusive group, but the host still answers. The peer does not take over.
cluster exclusive
links eth0
10.0 freeze node1 for 8
ends 25
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving exclusive0
    0.563  node1  exclusive0 started
   10.000  *      hbcored on node1 is frozen (SIGSTOP)
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   10.400  node2  exclusive0: no failover, because node1 still answers for its virtual IP
   18.000  *      fault cleared: hbcored on node1 is frozen (SIGSTOP)
   18.000  node1  hbcored stalled for 8000 ms (host paused or overloaded) and could not receive heartbeats. The stall does not count toward deadtime. If it happens often, set a slower `profile` (vm or wan) in hbcore.yaml
   18.000  node1  exclusive0: lease expired on node1 (network down or too slow); removing its virtual IPs
   18.000  node1  node2 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   18.038  node2  node1 joined
   18.038  node1  node2 joined
   18.038  node1  exclusive0: virtual IPs restored on node1, because no other node has taken over
   18.040  node1  exclusive0 started
