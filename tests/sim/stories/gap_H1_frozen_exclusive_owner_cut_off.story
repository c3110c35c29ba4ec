# Protection gaps H1 and H4: the owner of an exclusive group freezes and also loses its NIC. Its host does not answer,
# so with `unfenced_disk: accept` the peer presumes it dead. After resuming, it keeps running the group until it hears
# the peer.
cluster exclusive
with timed-takeover
links eth0
10.0 freeze node1 for 20
10.1 interface node1 eth0 silent for 20
ends 40
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving exclusive0
    0.563  node1  exclusive0 started
   10.000  *      hbcored on node1 is frozen (SIGSTOP)
   10.100  *      eth0 on node1 silently drops all frames
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   26.901  node2  exclusive0: node2 is preparing to take over
   27.101  node2  exclusive0: taken over by node2 because node1 was unreachable
   27.104  *      split brain: exclusive0 is active on both nodes (H1)
   27.104  *      node2 is serving exclusive0
   27.125  node2  exclusive0 started
   30.000  *      fault cleared: hbcored on node1 is frozen (SIGSTOP)
   30.000  node1  hbcored stalled for 20000 ms (host paused or overloaded) and could not receive heartbeats. The stall does not count toward deadtime. If it happens often, set a slower `profile` (vm or wan) in hbcore.yaml
   30.000  node1  exclusive0: lease expired on node1 (network down or too slow); removing its virtual IPs
   30.100  *      fault cleared: eth0 on node1 silently drops all frames
   30.194  node1  exclusive0: was running on both nodes. Stopping it on node1; node2 keeps it
   30.195  node2  node1 joined
   30.214  *      node1 stopped serving exclusive0
   30.215  node1  exclusive0 stopped (owned by another node)
   35.300  node2  exclusive0: moving to node1 (failback)
   35.323  node2  exclusive0 stopped (failback)
   35.323  *      node2 stopped serving exclusive0
   35.328  *      node1 is serving exclusive0
   35.349  node1  exclusive0 started
two owners of exclusive0 for 3110 ms: H1
