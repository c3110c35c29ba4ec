# The group is limited to node1 and node2. node3 lets node2 take it over, but never does so itself.
cluster exclusive
with excluded-server
with fencing
without failback
10.0 power node1 for 12
26.0 command node1 standby
28.0 shutdown node2
ends 35
---
    0.538  node2  node1 joined
    0.538  node3  node1 joined
    0.538  node1  node2 joined
    0.538  node3  node2 joined
    0.538  node1  node3 joined
    0.538  node2  node3 joined
    0.543  *      node1 is serving exclusive0
    0.564  node1  exclusive0 started
   10.000  *      node1 loses power
   10.000  *      node1 stopped serving exclusive0
   10.400  node3  node1 is unreachable (no heartbeat within deadtime)
   10.400  node2  node1 is unreachable (no heartbeat within deadtime)
   15.000  node2  fencing node1: it is unreachable and may still be running a group
   15.801  node2  node1 was fenced, as confirmed by its fence device
   15.805  node2  exclusive0: taken over by node2 because node1 was unreachable
   15.807  *      node2 is serving exclusive0
   15.828  node2  exclusive0 started
   22.000  *      fault cleared: node1 loses power
   22.450  node2  node1 restarted
   22.450  node2  node1 joined
   22.450  node3  node1 restarted
   22.450  node3  node1 joined
   22.467  node1  node3 joined
   22.534  node1  node2 joined
   26.000  *      operator command on node1: standby
   26.000  node1  standby requested for node1 (all)
   28.000  *      hbcored on node2 is shut down
   28.000  node2  hbcored is shutting down on node2: groups not in maintenance stop, and move where possible
   28.000  node2  exclusive0: stopping on node2 (hbcored shutting down)
   28.023  node2  exclusive0 stopped (hbcored shutting down)
   28.023  *      node2 stopped serving exclusive0
   28.023  node1  hbcored was stopped on node2, so its groups can be taken over
   28.023  node3  hbcored was stopped on node2, so its groups can be taken over
