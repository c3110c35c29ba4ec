# A killed daemon restarts and finds its service running. Its heartbeats do not reach the peer, but it inherits the
# ownership, because the lease has not expired.
cluster non-exclusive
links eth0
11.90 heartbeats node1 eth0 to for 0.85
12.00 kill-daemon node1
ends 25
---
    0.538  node2  node1 joined
    0.538  node1  node2 joined
    0.542  *      node1 is serving non-exclusive0
    0.563  node1  non-exclusive0 started
   11.900  *      heartbeats from node1 on eth0 are dropped
   12.000  *      the daemon on node1 is killed
   12.251  node1  non-exclusive0: already running on node1: 192.168.100.100, httpd
   12.251  node1  non-exclusive0 started
   12.300  node2  node1 is unreachable (no heartbeat within deadtime)
   12.300  node2  non-exclusive0: no failover, because node1 still answers for its virtual IP
   12.750  *      fault cleared: heartbeats from node1 on eth0 are dropped
   12.800  node2  node1 joined
