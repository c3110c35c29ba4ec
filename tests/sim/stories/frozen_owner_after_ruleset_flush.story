# The owner's nftables ruleset is flushed. The guard is restored at once, so it still blocks the address when hbcored
# freezes one second later.
cluster non-exclusive
links eth0
10.0 flush node1
11.0 freeze node1 for 5
ends 20
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      firewall rules on node1 are flushed (nft flush ruleset)
   10.001  node1  the nftables rules that block the virtual IPs if hbcored hangs (kernel guard) were removed, for example by `nft flush ruleset`. Reinstalling them
   10.001  node1  the nftables rules that guard the virtual IPs (kernel guard) are active again
   11.000  *      hbcored on node1 is frozen (SIGSTOP)
   11.200  *      node1 stopped serving non-exclusive0
   11.400  node2  node1 is unreachable (no heartbeat within deadtime)
   11.400  node2  non-exclusive0: node2 is preparing to take over
   11.600  node2  non-exclusive0: taken over by node2 because node1 was unreachable
   11.603  *      node2 is serving non-exclusive0
   11.624  node2  non-exclusive0 started
   16.000  *      fault cleared: hbcored on node1 is frozen (SIGSTOP)
   16.000  node1  hbcored stalled for 5000 ms (host paused or overloaded) and could not receive heartbeats. The stall does not count toward deadtime. If it happens often, set a slower `profile` (vm or wan) in hbcore.yaml
   16.000  node1  non-exclusive0: lease expired on node1 (network down or too slow); removing its virtual IPs
   16.000  node1  node2 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   16.000  node1  non-exclusive0: was running on both nodes. Stopping it on node1; node2 keeps it
   16.000  node2  node1 joined
   16.001  node1  node2 joined
   16.023  node1  non-exclusive0 stopped (owned by another node)
   17.100  node2  non-exclusive0: moving to node1 (failback)
   17.123  node2  non-exclusive0 stopped (failback)
   17.123  *      node2 stopped serving non-exclusive0
   17.128  *      node1 is serving non-exclusive0
   17.149  node1  non-exclusive0 started
