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
