# hbcored freezes on the owner. The kernel blocks the address when the lease expires, and the peer takes over. When the
# old owner resumes, it finds that it has lost ownership.
# Guards: order
cluster non-exclusive
links eth0
10.0 freeze node1 for 5
ends 20
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      hbcored on node1 is frozen (SIGSTOP)
   10.200  *      node1 stopped serving non-exclusive0
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   10.400  node2  non-exclusive0: node2 is preparing to take over
   10.600  node2  non-exclusive0: taken over by node2 because node1 was unreachable
   10.603  *      node2 is serving non-exclusive0
   10.624  node2  non-exclusive0 started
   15.000  *      fault cleared: hbcored on node1 is frozen (SIGSTOP)
   15.000  node1  hbcored stalled for 5000 ms (host paused or overloaded) and could not receive heartbeats. The stall does not count toward deadtime. If it happens often, set a slower `profile` (vm or wan) in hbcore.yaml
   15.000  node1  non-exclusive0: lease expired on node1 (network down or too slow); removing its virtual IPs
   15.000  node1  node2 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   15.000  node1  non-exclusive0: was running on both nodes. Stopping it on node1; node2 keeps it
   15.000  node2  node1 joined
   15.001  node1  node2 joined
   15.023  node1  non-exclusive0 stopped (owned by another node)
   16.100  node2  non-exclusive0: moving to node1 (failback)
   16.123  node2  non-exclusive0 stopped (failback)
   16.123  *      node2 stopped serving non-exclusive0
   16.128  *      node1 is serving non-exclusive0
   16.149  node1  non-exclusive0 started
