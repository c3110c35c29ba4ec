# Only pulse stalls on the owner. Its daemon declares no peer lost and sends no probes that would look like a competing
# claim, so the peer takes over as if all of hbcored were frozen. (Found with real daemons, when loading 200,000
# elements into nftables blocked the renewal in the kernel.)
# Guards: order
cluster non-exclusive
links eth0
10.0 suspend-pulse node1 for 8
25.0 suspend-pulse node2 for 3
ends 32
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   10.000  *      the heartbeat process on node1 stalls; the daemon keeps running
   10.200  *      node1 stopped serving non-exclusive0
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   10.400  node2  non-exclusive0: node2 is preparing to take over
   10.600  node2  non-exclusive0: taken over by node2 because node1 was unreachable
   10.603  *      node2 is serving non-exclusive0
   10.624  node2  non-exclusive0 started
   11.246  node1  non-exclusive0: stopping on node1 to avoid an IP address conflict: node2 released the group but still answers for 192.168.100.100
   11.269  node1  non-exclusive0 stopped (the peer still answers for the virtual IP)
   18.000  *      fault cleared: the heartbeat process on node1 stalls; the daemon keeps running
   18.000  node1  hbcored stalled for 8000 ms (host paused or overloaded) and could not receive heartbeats. The stall does not count toward deadtime. If it happens often, set a slower `profile` (vm or wan) in hbcore.yaml
   18.000  node1  node2 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   18.000  node2  node1 joined
   18.000  node2  non-exclusive0: split brain: also running on node1, which must stop it
   18.000  node2  non-exclusive0: now running only on node2, which announces its virtual IPs again
   18.082  node1  node2 joined
   19.100  node2  non-exclusive0: moving to node1 (failback)
   19.123  node2  non-exclusive0 stopped (failback)
   19.123  *      node2 stopped serving non-exclusive0
   19.128  *      node1 is serving non-exclusive0
   19.149  node1  non-exclusive0 started
   25.000  *      the heartbeat process on node2 stalls; the daemon keeps running
   25.401  node1  node2 is unreachable (no heartbeat within deadtime)
   28.000  *      fault cleared: the heartbeat process on node2 stalls; the daemon keeps running
   28.000  node2  hbcored stalled for 2993 ms (host paused or overloaded) and could not receive heartbeats. The stall does not count toward deadtime. If it happens often, set a slower `profile` (vm or wan) in hbcore.yaml
   28.000  node2  node1 sends heartbeats but does not receive them: check the network and both firewalls (`hbctl system firewall` prints the required rules)
   28.000  node1  node2 joined
   28.100  node2  node1 joined
