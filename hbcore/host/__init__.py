"""Interfaces to the local Linux host.

Pulse, the daemon and the admin tools use this package to read and change the state of the machine. It makes no cluster
decisions, and it reports problems as errno values or message codes instead of text.

- `net` adds and removes virtual IP addresses. It reaches the kernel through `netlink`.
- `neighbor` announces those addresses and probes for them, by ARP and IPv6 Neighbor Discovery.
- `firewall` contains the guard, which silences an address when its lease expires.
- `process` runs other programs and manages threads and scheduling.
- `storage` writes files that must survive a crash.

The top-level modules wrap one facility each, such as the clock, the hardware watchdog or sd_notify(3). Modules that
pulse imports must keep their own imports small, because they add to its memory use and start time.
"""
