# With DRBD's default policy, the primary keeps writing after the replication link fails, and then loses power. The
# stale replica is not promoted, and the service stays down until the replicas have reconnected.
cluster drbd
with fencing
without failback drbd-protection
3.0 replication for 25
15.0 power node1 for 10
ends 34
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.581  *      node1 is serving drbd0
    0.624  node1  drbd0 started
    3.000  *      DRBD's replication link is cut
    5.800  node1  drbd0: DRBD resource r0 has lost its connection to node2
   12.600  node2  drbd0: DRBD resource r0 has lost its connection to node1
   13.040  node2  drbd0: DRBD resource r0 is disconnected, and was marked as outdated on node2
   15.000  *      node1 loses power
   15.000  *      node1 stopped serving drbd0
   15.400  node2  node1 is unreachable (no heartbeat within deadtime)
   25.000  *      fault cleared: node1 loses power
   25.450  node2  node1 restarted
   25.450  node2  node1 joined
   25.451  node1  node2 joined
   28.000  *      fault cleared: DRBD's replication link is cut
   29.000  node1  drbd0: DRBD resource r0 has connected to node2
   29.000  node1  drbd0: DRBD resource r0 has begun a resync to node2
   29.000  node2  drbd0: DRBD resource r0 has connected to node1
   29.000  node2  drbd0: DRBD resource r0 has begun a resync from node1
   29.041  *      node1 is serving drbd0
   29.084  node1  drbd0 started
   30.800  node1  drbd0: DRBD resource r0 is in sync with node2
   30.800  node2  drbd0: DRBD resource r0 is in sync with node1
