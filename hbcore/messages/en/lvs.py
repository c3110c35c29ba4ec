"""Messages of `hbctl lb` and of the load balancer process."""

from __future__ import annotations

MESSAGES: dict[str, str] = {
    "help-lb-drain": "Send no new clients to a real server. Existing connections and persistent sessions continue.",
    "example-lb-drain": "hbctl lb drain 192.168.100.3",
    "help-lb-restore": "Give a drained real server its weight back.",
    "example-lb-restore": "hbctl lb restore 192.168.100.3",
    "help-lb-add": "Add a real server to a virtual service.",
    "example-lb-add": "hbctl lb add 192.168.100.4\nhbctl lb add 192.168.100.4 --service 192.168.100.100:443 --weight 2",
    "help-lb-remove": "Remove a real server. This drops its connections, so drain it first.",
    "example-lb-remove": "hbctl lb remove 192.168.100.3",
    "help-lvs-server": "address or name as in ldirectord.cf, with the port if it has several",
    "help-lvs-new": "address or name, with the port if it differs from the service's",
    "help-lvs-service": "only in this virtual service (default: all)",
    "help-lvs-target-service": "virtual service to add it to; required if there are several",
    "help-lvs-weight": "relative share of connections (default: same as the last server)",
    "help-lvs-forward": "forwarding method (default: same as the last server)",
    "tui-lvs-loading": "Querying the nodes...",
    "tui-lvs-active": "active on {node}",
    "tui-lvs-standby": "not active on any node; health checks from {node}",
    "tui-lvs-up-from-peer": "{node} sees it as healthy: only one of the two nodes can reach it",
    "tui-lvs-down-from-peer": "{node} sees it as down: {reason}",
    "tui-lvs-no-servers": "no real servers",
    "tui-lvs-drain": "Drain {server} in {service}",
    "tui-lvs-restore": "Restore {server} in {service}",
    "tui-lvs-remove": "Remove {server} from {service}",
    "tui-lvs-add": "Add a real server to {service}",
    "help-group-servers": "real servers for a new load balancer (ldirectord), such as 10.0.0.11:80,10.0.0.12:80. Adds "
    "a service for the group's virtual IP to ldirectord.cf",
    "group-servers": "--servers requires a virtual IP and a load balancer in the group: hbctl group add "
    "192.168.100.100 ldirectord::ldirectord.cf --servers 10.0.0.11,10.0.0.12",
    "lvs-service-exists": "{path} already defines service {service} with different real servers: add the group "
    "without --servers, then use `hbctl lb add` and `hbctl lb remove`.",
    "lvs-set-up-servers": "with direct routing, clients get no answer until each real server has the address: run "
    "`hbctl lb setup-real-server {ip}` there",
    "lvs-none": "No group has a load balancer (ldirectord::ldirectord.cf in haresources).",
    "lvs-active": "{node}: active ({file})",
    "lvs-state-unknown": "{node}: state unknown ({file})",
    "lvs-standby": "{node}: standby, health checks only ({file})",
    "lvs-no-file": "{path} does not exist. Other load balancer configuration files must be edited manually.",
    "lvs-no-server": "{path} has no real server {server} (available: {known}).",
    "lvs-server-in-range": "Line {line} of {path} defines {server} as part of a range: split it into one line per "
    "server first.",
    "lvs-server-exists": "{service} already has real server {server}, with another weight or forwarding method. "
    "Run `hbctl lb restore {server}` if it is drained, or remove it and add it again.",
    "lvs-file-invalid": "Line {line} of {path} is invalid, so nothing was changed. Run `hbctl config check` for "
    "details.",
    "lvs-service-ambiguous": "{path} has several services: select one of {known} with --service.",
    "lvs-no-service": "{path} has no service {service} (available: {known}).",
    "help-lb-setup-real-server": "Set up a host as a real server for direct routing. This adds the virtual IP to lo "
    "and suppresses ARP replies for it, now and at every boot. The host needs hbctl, but not hbcored.",
    "example-lb-setup-real-server": "hbctl lb setup-real-server 192.168.100.100\nhbctl lb setup-real-server "
    "192.168.100.100 --host root@web1",
    "help-lvs-address": "the load balancer's virtual IP",
    "help-lvs-undo": "undo the setup; the ARP settings are restored when the last address is removed",
    "usage-lvs-address": "{value} is not a valid virtual IP: use an address without a netmask, such as "
    "192.168.100.100 or 2001:db8::100",
    "lvs-own-address": "{ip} is this machine's own address on {device}. Specify the load balancer's virtual IP "
    "instead.",
    "lvs-vip-on-other-interface": "{ip} is also assigned to {device} and will not be removed from it, so this machine "
    "will still answer ARP for it. That is correct only on the active load balancer. On any other machine, remove it: "
    "`ip address del {address} dev {device}`",
    "lvs-remove-address": "remove {address} from lo",
    "lvs-add-address": "add {address} to lo",
    "lvs-set": "set net.ipv4.conf.all.{key} to {value}",
    "lvs-write": "write {path}",
    "lvs-delete": "delete {path}",
    "lvs-no-systemd": "This machine does not use systemd, so the script will not run at boot: add `sh {path}` to "
    "/etc/rc.local or an equivalent boot script.",
    "lvs-done": "This machine is now a real server for {ip}. To undo: `hbctl lb setup-real-server {ip} --undo`",
    "lvs-undone": "This machine is no longer a real server for {ip}.",
    "lvs-unfinished": "The setup is incomplete: {reason}. To undo the completed steps: `hbctl lb setup-real-server "
    "{ip} --undo`",
    "lvs-root-only": "Only root can change this machine's addresses.",
    # The load balancer process
    "director-cannot-start": "{path}: the load balancer cannot start: {reason}",
    "lvs-problem": "{error} (load balancer {file})",
    "lvs-server-up": "{servers}: healthy again",
    "lvs-server-down": "{servers}: unhealthy, receiving no new connections: {reason}",
    "lvs-unresolved": "cannot resolve {name}; it receives no connections until a retry succeeds",
    "lvs-no-kernel": "IPVS is not available in the kernel: run `modprobe ip_vs` (for a container, on its host)",
    "lvs-table-unreadable": "cannot read the IPVS table: {error}",
    "lvs-sync-failed": "cannot set up IPVS connection synchronization or expiry; connections may break on failover: "
    "{error}",
    "lvs-no-scheduler": "{service}: scheduler {scheduler} is not available in the kernel: run `modprobe "
    "ip_vs_{scheduler}`, or use rr, wrr, lc or wlc",
    "lvs-refused": "{service}: the kernel rejected {server}: {error}",
    # Check results: healthy
    "server-healthy": "Check passed.",
    "server-connected": "Accepts connections.",
    "server-pinged": "Responds to ping.",
    "server-on": "Not checked, assumed healthy (checktype=on).",
    "server-none": "Not checked, assumed healthy (service=none).",
    # Check results: healthy or unhealthy
    "server-command": "{command} exited with status {status}.",
    # Check results: unhealthy
    "server-off": "Disabled (checktype=off).",
    "server-unreachable": "Unreachable: {reason}.",
    "server-not-checked": "Not checked because of a local error: {reason}.",
    "server-timeout": "No response within {seconds} s.",
    "server-closed": "Connection closed before a response.",
    "server-invalid-http": "Incomplete or invalid HTTP response ({reason}).",
    "server-invalid-response": "Invalid {kind} response ({reason}).",
    "server-response-too-long": "Response too long.",
    "server-status": "Returned status {status} {reason}.",
    "server-response": "Response: {response}",
    "server-login": "Login refused.",
    "server-no-tls": "the server does not offer TLS, which `verifycert` requires",
    "server-empty": "The request returned no result.",
    "server-match-timeout": "Matching the response against receive={pattern} timed out.",
    "server-mismatch": "Response does not match receive={pattern}.",
}
