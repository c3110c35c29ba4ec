# node2 is upgraded to another wire version, and started while node1 still runs the old one. It must neither fence node1
# nor take a group from it. It cannot read node1's shutdown either, so it waits initdead for the non-exclusive group.
cluster exclusive non-exclusive
links eth0
with fencing
5.0 upgrade node2 for 5
50.0 upgrade node1 for 30
ends 90
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving exclusive0
    0.542  *      node1 is serving non-exclusive1
    0.563  node1  exclusive0 started
    0.563  node1  non-exclusive1 started
    5.000  *      hbcored on node2 is shut down for an upgrade to an incompatible version
    5.000  node2  hbcored is shutting down on node2: groups not in maintenance stop, and move where possible
    5.000  node1  hbcored was stopped on node2, so its groups can be taken over
   10.000  *      fault cleared: hbcored on node2 is shut down for an upgrade to an incompatible version
   10.250  node2  heartbeats of an incompatible version of hbcored arrive: waiting for node1, which is not fenced
   50.000  *      hbcored on node1 is shut down for an upgrade to an incompatible version
   50.000  node1  hbcored is shutting down on node1: groups not in maintenance stop, and move where possible
   50.000  node1  exclusive0: stopping on node1 (hbcored shutting down)
   50.000  node1  non-exclusive1: stopping on node1 (hbcored shutting down)
   50.023  node1  exclusive0 stopped (hbcored shutting down)
   50.023  *      node1 stopped serving exclusive0
   50.023  node1  non-exclusive1 stopped (hbcored shutting down)
   50.023  *      node1 stopped serving non-exclusive1
   62.001  node2  node1 has not been seen since startup
   62.513  node2  non-exclusive1: node2 is preparing to take over
   62.713  node2  non-exclusive1: taken over by node2 because node1 was unreachable
   62.716  *      node2 is serving non-exclusive1
   62.737  node2  non-exclusive1 started
   80.000  *      fault cleared: hbcored on node1 is shut down for an upgrade to an incompatible version
   80.450  node2  node1 joined
   80.451  node1  node2 joined
   80.455  *      node1 is serving exclusive0
   80.476  node1  exclusive0 started
   81.500  node2  non-exclusive1: moving to node1 (failback)
   81.523  node2  non-exclusive1 stopped (failback)
   81.523  *      node2 stopped serving non-exclusive1
   81.528  *      node1 is serving non-exclusive1
   81.549  node1  non-exclusive1 started
