"""Drivers that execute effects: addresses, the guard, TCP tickles, fencing, DRBD and load balancers.

`hbcore.daemon.parts` creates the drivers, and `hbcore.daemon.executor` calls them, directly or through the resource
runner. They act on the host, and leave it to the engine to decide where groups run.

- `network` connects address management and ARP with `guard`, which installs and removes gates, and with
  `connection_reset`, which resets stale client connections after a takeover.
- `fencing` runs fence agents against other nodes. `scsi_fencing` registers this node's key on shared disks, and reboots
  the node if it has been fenced from them.
- `disks` verifies that an unmounted disk is released, and claims the disks of groups that run on other nodes.
- `unit_gates` installs the gates of systemd units, as `unit_gate_plan` derives them, and grants their permits.
- `drbd` reports the state of DRBD, runs `drbddisk` resources and answers the fence-peer handler.
- `lvs` supervises the load balancer processes and runs their resource operations.
"""
