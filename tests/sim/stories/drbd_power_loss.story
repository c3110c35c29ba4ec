# The primary loses power. Its peer fences it and is promoted. The old primary resyncs, and an orderly reboot of it
# then needs no fencing.
cluster drbd
with fencing
without failback
5.0 power node1 for 15
26.0 reboot node1 for 3
ends 33
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.581  *      node1 is serving drbd0
    0.624  node1  drbd0 started
    5.000  *      node1 loses power
    5.000  *      node1 stopped serving drbd0
    5.400  node2  node1 is unreachable (no heartbeat within deadtime)
    9.600  node2  drbd0: DRBD resource r0 has lost its connection to node1
    9.902  node2  fencing node1: it is unreachable and may still be running a group
   10.703  node2  node1 was fenced, as confirmed by its fence device
   10.703  node2  drbd0: node2 is preparing to take over
   10.903  node2  drbd0: taken over by node2 because node1 was unreachable
   11.000  node2  drbd0: DRBD resource r0 continues without node1, which is off
   11.200  *      node2 is serving drbd0
   11.243  node2  drbd0 started
   20.000  *      fault cleared: node1 loses power
   20.450  node2  node1 restarted
   20.450  node2  node1 joined
   20.519  node1  node2 joined
   21.200  node1  drbd0: DRBD resource r0 has connected to node2
   21.200  node1  drbd0: DRBD resource r0 has begun a resync from node2
   21.200  node2  drbd0: DRBD resource r0 has connected to node1
   21.200  node2  drbd0: DRBD resource r0 has begun a resync to node1
   23.000  node1  drbd0: DRBD resource r0 is in sync with node2
   23.000  node2  drbd0: DRBD resource r0 is in sync with node1
   26.000  *      node1 is shut down for a reboot
   26.000  node1  hbcored is shutting down on node1: groups not in maintenance stop, and move where possible
   26.000  node2  hbcored was stopped on node1, so its groups can be taken over
   26.200  node2  drbd0: DRBD resource r0 has lost its connection to node1
   29.000  *      fault cleared: node1 is shut down for a reboot
   29.400  node1  drbd0: DRBD resource r0 has connected to node2
   29.400  node1  drbd0: DRBD resource r0 has begun a resync from node2
   29.400  node2  drbd0: DRBD resource r0 has connected to node1
   29.400  node2  drbd0: DRBD resource r0 has begun a resync to node1
   29.450  node2  node1 restarted
   29.450  node2  node1 joined
   29.500  node1  node2 joined
   30.800  node1  drbd0: DRBD resource r0 is in sync with node2
   30.800  node2  drbd0: DRBD resource r0 is in sync with node1
