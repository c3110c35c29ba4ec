# Protection gap H6: without the guard, a frozen owner keeps answering for the address, which prevents a takeover.
# Guards: guard
cluster non-exclusive
links eth0
without guard
10.0 freeze node1 for 5
ends 20
---
    0.250  node1  the kernel cannot block the virtual IPs if hbcored hangs (EOPNOTSUPP), so failover would take longer (protection gap H6). hbcored continues without this guard; to enable it, try `modprobe nf_tables`
    0.250  node2  the kernel cannot block the virtual IPs if hbcored hangs (EOPNOTSUPP), so failover would take longer (protection gap H6). hbcored continues without this guard; to enable it, try `modprobe nf_tables`
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      hbcored on node1 is frozen (SIGSTOP)
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   10.400  node2  non-exclusive0: no failover, because node1 still answers for its virtual IP
   15.000  *      fault cleared: hbcored on node1 is frozen (SIGSTOP)
   15.000  node1  hbcored stalled for 5000 ms (host paused or overloaded) and could not receive heartbeats. The stall does not count toward deadtime. If it happens often, set a slower `profile` (vm or wan) in hbcore.yaml
   15.000  node1  non-exclusive0: lease expired on node1 (network down or too slow); removing its virtual IPs
   15.000  node1  node2 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   15.000  *      node1 stopped serving non-exclusive0
   15.001  node1  node2 joined
   15.002  node1  non-exclusive0: virtual IPs restored on node1, because no other node has taken over
   15.002  node2  node1 joined
   15.004  node1  non-exclusive0 started
   15.004  *      node1 is serving non-exclusive0
