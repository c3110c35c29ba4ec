# The faults of gap H1 at default settings: the peer waits, and the owner resumes. After a power loss, the peer waits
# too, until the operator confirms that the owner is off.
cluster exclusive
links eth0
10.0 freeze node1 for 20
10.1 interface node1 eth0 silent for 20
40.0 power node1
65.0 command node2 fence
ends 70
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving exclusive0
    0.563  node1  exclusive0 started
   10.000  *      hbcored on node1 is frozen (SIGSTOP)
   10.100  *      eth0 on node1 silently drops all frames
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   30.000  *      fault cleared: hbcored on node1 is frozen (SIGSTOP)
   30.000  node1  hbcored stalled for 20000 ms (host paused or overloaded) and could not receive heartbeats. The stall does not count toward deadtime. If it happens often, set a slower `profile` (vm or wan) in hbcore.yaml
   30.000  node1  exclusive0: lease expired on node1 (network down or too slow); removing its virtual IPs
   30.100  *      fault cleared: eth0 on node1 silently drops all frames
   30.194  node1  exclusive0: virtual IPs restored on node1, because no other node has taken over
   30.195  node2  node1 joined
   30.196  node1  exclusive0 started
   40.000  *      node1 loses power
   40.000  *      node1 stopped serving exclusive0
   40.400  node2  node1 is unreachable (no heartbeat within deadtime)
   65.000  *      operator command on node2: fence
   65.000  node2  node1 confirmed off
   65.000  node2  exclusive0: node2 is preparing to take over
   65.200  node2  exclusive0: taken over by node2 because node1 was unreachable
   65.203  *      node2 is serving exclusive0
   65.224  node2  exclusive0 started
