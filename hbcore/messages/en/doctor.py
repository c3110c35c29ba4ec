"""Messages of `hbctl doctor`. Codes that start with "dr-" describe a problem, and "fix-" its solution."""

MESSAGES: dict[str, str] = {
    "help-doctor": "Find what is wrong with a node's setup, and how to fix it. This examines the configuration, host "
    "name, interfaces and services, connects to the peers' ports, and works without hbcored. With --peer, it also "
    "examines the other nodes over SSH and compares their files, keys, clocks, the configuration of known services "
    "and the owners of shared files. What it cannot determine is listed as not checked. It changes nothing, and exits "
    "with 1 if it finds an error or a warning.",
    "example-doctor": "hbctl doctor\nhbctl doctor --peer\nhbctl doctor --host admin@node1 --sudo --peer",
    "help-doctor-peer": "also check other nodes over SSH (default: all nodes in ha.cf)",
    "doctor-good": "{nodes}: no problems found.",
    "doctor-good-with-notes": "{nodes}: no problems found in what was checked; see the notes above.",
    "doctor-good-pacemaker": "{nodes}: no problems found, but Pacemaker itself is not examined. "
    "To check it, run `hbctl health` and `crm_verify --live-check`.",
    "doctor-line": "{node}: {severity}: {text}",
    "doctor-fix": "  fix: {text}",
    "doctor-no-peer": "No peer found in ha.cf; specify one: hbctl doctor --peer [USER@]HOST.",
    # Problems
    "dr-node-name-override": "HBCORE_NODE sets the node name to {node}, but `uname -n` prints {uname}",
    "dr-loopback": "{node} resolves to {ip}, so services that bind to this name are unreachable from other hosts",
    "dr-unresolved": "the host name {node} does not resolve",
    "dr-service-enabled": "{unit} (group {group}) is enabled at boot, so it would start even when the group runs on "
    "another node",
    "dr-service-enabled-running": "{unit} (group {group}) is enabled at boot and is running outside cluster control",
    "dr-service-running": "{unit} is running, but its group {group} is not active on this node",
    "dr-service-running-no-daemon": "{unit} (group {group}) is running, but was not started by hbcored",
    "dr-manager-running": "another cluster manager, {name}, is running and would compete for the same virtual IPs",
    "dr-keepalived-master": "keepalived is running on {node}, which has the virtual IPs of {groups}",
    "dr-keepalived-failback": "{group} would fail back to {other} while keepalived restores its virtual IPs on {node}, "
    "so both nodes would have them",
    "dr-two-managers": "Pacemaker is running, but hbcored is configured too; they would compete for the same resources",
    "dr-manager-enabled": "another cluster manager, {name}, is stopped but enabled at boot",
    "dr-port-in-use": "heartbeat UDP port {port} is in use by {program}",
    "dr-large-set": "nftables has very large sets, such as `{name}`. Loading them can pause heartbeats, which may "
    "cause a failover",
    "dr-many-rules": "the firewall has thousands of rules, and `iptables-save` may never finish reading them. The "
    "leases of this node's groups end at different times, so hbcored changes nftables 20 times per second",
    "dr-audit-flood": "auditd logs every change to hbcored's nftables rules, and there can be 20 per second. That "
    "would flood the audit log, so that records older than a few hours are lost",
    "dr-tunnel-port-blocked": "cannot connect to TCP port {port} of {other} ({address}): {reason}. Changes of the "
    "configuration need that port; a firewall may block it",
    "dr-peer-is-self": "the peer's address leads back to {node} itself: both ends report the same MAC addresses",
    "dr-duplicate-node-name": "duplicate node name {node}, used by the hosts with MAC addresses {local_macs} and "
    "{peer_macs}",
    "dr-daemon-stopped": "hbcored is not running, so this node cannot monitor or take over services",
    "dr-daemon-not-enabled": "hbcored is not enabled at boot, so this node will not rejoin after a reboot",
    "dr-critical": "critical incident: {title}",
    "dr-alarms": "hbcored has alarms",
    "dr-config-differs": "{name} differs from the copy on {node}: after a failover, a service may use different "
    "settings or fail to start",
    "dr-keys-differ": "authkeys differs from the copy on {node}: nodes with different keys reject each other's "
    "heartbeats",
    "dr-credentials-differ": "this node and {node} have no common tunnel key, so changes are refused",
    "dr-unknown-owner": "files in {path} (group {group}) are owned by unknown uid {uid}",
    "dr-standby-ran": "last ran here with the present resources: {groups}",
    "dr-standby-untested": "untested, because no start with the present resources is on record here: {groups}",
    "fix-limit-group": "install it, or keep its group off this server with `hbctl group edit GROUP --nodes {nodes}`",
    "dr-standby-unknown": "not checked: when its groups last ran, because it does not answer or has another "
    "configuration",
    "fix-standby-test": "run `hbctl group test {group}`, which moves the group to each node and back",
    "dr-unlisted-host": "host name {node} is not among the nodes in ha.cf ({nodes})",
    "dr-ahead": "ahead of",
    "dr-behind": "behind",
    "dr-clock-skew": "the clock on {node} is {seconds} s {direction} {other}, so their log timestamps are not "
    "comparable",
    "dr-account-user-differs": "user {name} has uid {other_id} on {other}, but its files in {path} have uid {id}: "
    "{group} may fail to start there",
    "dr-account-group-differs": "Unix group {name} has gid {other_id} on {other}, but its files in {path} have gid "
    "{id}: {group} may fail to start there",
    "dr-account-user-missing": "{other} has no user {name}, who owns files in {path} (group {group})",
    "dr-account-group-missing": "{other} has no Unix group {name}, which owns files in {path} (group {group})",
    "dr-ping-member": "ping node {ping} is an address of {node}: it must be a host outside the cluster",
    "dr-link-down": "hbcored is running on both nodes, but link {link} to {other} is {state}",
    "dr-unchecked-peer": "cannot check the peer ({reason}), so its host name, clock, users, services, scripts and "
    "ports were not compared",
    "dr-service-file-differs": "{path} differs from the copy on {other} ({service}, group {group})",
    "dr-service-file-missing": "{path} is missing, but exists on {other} ({service}, group {group})",
    "dr-service-file-extra": "{path} exists, but is missing on {other} ({service}, group {group})",
    "dr-service-file-elsewhere": "{path} leads to another place than on {other}, and one of them is on a group's disk "
    "({service}, group {group})",
    "dr-service-files-missing": "{service} (group {group}) has no configuration files here, but {other} has some, such "
    "as {path}",
    "service-files-timeout": "The files could not be read within {seconds} s.",
    # What was not checked
    "dr-unchecked-service-files": "not checked: the configuration files of known services ({reason})",
    "dr-unchecked-service-files-old": "not checked: the configuration files of known services, because this node runs "
    "an earlier release of hbtui",
    "dr-unchecked-service-untrusted-link": "not checked: {path} ({service}), because it leads through a symbolic link "
    "that another user controls, or through a loop",
    "dr-unchecked-service-unreadable": "not checked: {path} ({service}), because it is too large or cannot be read",
    "dr-unchecked-node": "not checked: {other} was not examined, nor were its files, clock and user IDs compared",
    "dr-unchecked-config": "not checked: services, ports and file owners, because the configuration has errors",
    "dr-unchecked-daemon": "not checked: alarms, the peers' ports, and which services may run here, because hbcored "
    "cannot be queried",
    "dr-unchecked-network": "not checked: whether heartbeats and TCP connections get through, because hbcored is not "
    "running",
    "dr-unchecked-port": "not checked: the TCP port of {names}, from which no heartbeats arrive over the network",
    "dr-unchecked-systemd": "not checked: which services are enabled or running, because systemd does not answer",
    "dr-unchecked-init": "not checked: whether hbcored starts at boot, and which services run outside its control, "
    "because this host has no systemd",
    "dr-unchecked-starter": "not checked: whether anything but the cluster starts {names}, as for every OCF agent and "
    "custom script",
    "dr-unchecked-sets": "not checked: the size of nftables sets, because they cannot be read",
    "dr-unchecked-root": "not checked: agents' parameters, volume groups, audit rules and hidden processes, which "
    "need root",
    "dr-unchecked-clock": "not checked: whether the clock agrees with that of {other}, because the measurement may be "
    "off by {seconds} s",
    "dr-unchecked-files": "not checked: whether {names} are the same as on {other}, because they cannot be read",
    "dr-unchecked-unmounted": "not checked: the IDs of the accounts that own files in {path} (group {group}), which "
    "was not found mounted on an examined node",
    "dr-unchecked-scan": "not checked: the owners of some files in {path} (group {group}), which is too large, "
    "unreadable or not responding",
    "dr-unchecked-accounts": "not checked: the IDs of the accounts that own shared files, because their lookup failed",
    # Fixes
    "fix-device": "none needed if the interface comes up later (`ip link` lists interfaces); otherwise edit {location}",
    "fix-init": "copy it from another node, or create a new configuration: hbctl config init {config} --peer NAME",
    "fix-root": "run again as root",
    "fix-install-like-peer": "{other} has it installed: install the same package, or copy {kind} from that node",
    "fix-name": "hostnamectl set-hostname NAME, using a name from the `node` lines in ha.cf",
    "fix-uname": "hostnamectl set-hostname {node}; or unset HBCORE_NODE",
    "fix-key": "hbctl cluster rotate-key",
    "fix-mode": "chmod 600 {location}",
    "fix-guard": "modprobe nf_tables; or set `guard: auto` in hbcore.yaml",
    "fix-realtime": "run hbcored as root: hbctl system install service",
    "fix-hosts": "add to /etc/hosts: {address} {node}",
    "fix-disable": "systemctl disable {unit}",
    "fix-disable-now": "systemctl disable --now {unit}",
    "fix-rc": "update-rc.d {unit} disable (or chkconfig {unit} off), then stop it",
    "fix-stop": "systemctl stop {unit}",
    "fix-manager": "systemctl disable --now {name}",
    "fix-keepalived-order": "to migrate without an outage, replace keepalived with hbcored on the other nodes first, "
    "then start hbcored on {node}, and stop keepalived there last (docs/guide/keepalived.md)",
    "fix-keepalived-prefer": "until keepalived is stopped, make {node} the first word of the group's line in "
    "haresources, on every node",
    "fix-two-managers": "to keep Pacemaker, disable hbcored and rename {config}/ha.cf. To use hbcored, first retire "
    "Pacemaker and Corosync on all nodes",
    "fix-manager-enabled": "if you do not use it: systemctl disable {name}",
    "fix-port-in-use": "stop {program}, or change udpport in ha.cf on both nodes",
    "fix-large-set": "keep the list in an ipset (`iptables -m set`) instead, or set `guard: off` in hbcore.yaml, "
    "which opens protection gap H6 (docs/reference/network.md)",
    "fix-many-rules": "run groups that use different networks on different nodes, or set `guard: off` in hbcore.yaml, "
    "which opens protection gap H6 (docs/reference/network.md)",
    "fix-audit-flood": "echo '-a never,exclude -F msgtype=NETFILTER_CFG' >/etc/audit/rules.d/hb.rules; augenrules "
    "--load",
    "fix-port-blocked": "on {other}, add the rules printed by: hbctl system firewall",
    "fix-daemon-stopped": "systemctl enable --now hbcored (if not yet installed: hbctl system install service)",
    "fix-daemon-not-enabled": "systemctl enable hbcored (if not yet installed: hbctl system install service)",
    "fix-alarms": "see `hbctl status`",
    "fix-config-differs": "on the node with the correct configuration: hbctl config copy; then on both: hbctl system "
    "reload",
    "fix-service-file": "unless this is intended, make the file the same on all nodes and reload {service} where it "
    "runs. Otherwise {group} may behave differently after a failover",
    "fix-service-link": "make it the same symbolic link on all nodes",
    "fix-service-files-missing": "install {service} on this node, and copy its configuration from {other}",
    "fix-keys": "on the node with the correct key: hbctl config copy; then on the other: systemctl reload hbcored",
    "fix-owner": "give the service user the same uid on both nodes, then: chown -R USER {path}",
    "fix-unchecked-daemon": "run as root or as a member of the haclient group",
    "fix-peer-is-self": "give each node name its own address in /etc/hosts or DNS",
    "fix-unlisted-host": "rename the host with hostnamectl set-hostname, or run `hbctl node add {node}` if it is a "
    "new node",
    "fix-clock": "on both nodes: systemctl enable --now chronyd (or systemd-timesyncd)",
    "fix-account-user-differs": "on {other}: stop the processes of {name}, run `usermod -u {id} {name}`, then chown "
    "its local files",
    "fix-account-group-differs": "on {other}: run `groupmod -g {id} {name}`, then chgrp its local files",
    "fix-account-user-missing": "on {other}: useradd -r -u {id} {name}",
    "fix-account-user-in-group": "on {other}: useradd -r -u {id} -g {name} {name}",
    "fix-account-group-missing": "on {other}: groupadd -g {id} {name}",
    "fix-account-taken": "on {other}, {holder} has the ID {id}: give it an unused one and chown its files, then run "
    "hbctl doctor --peer again",
    "fix-unchecked-node": "hbctl doctor --peer",
    "fix-unchecked-container": "run hbctl doctor in the container on {other}",
    "fix-unchecked-systemd": "run `systemctl status` to see the error",
    "fix-ping-member": "set `ping` in ha.cf to the router's address",
    "fix-link": "run `hbctl system firewall` on both nodes to list the required rules; then check the cable and the "
    "switch",
    "fix-unchecked-peer": "make sure that you can log in with ssh, then run hbctl doctor --peer [USER@]HOST; or run "
    "hbctl doctor on that node",
}
