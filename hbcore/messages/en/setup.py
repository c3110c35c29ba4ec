"""Messages of the commands that provision hosts over SSH: `hbctl cluster setup`, `node add` and `config copy`."""

MESSAGES: dict[str, str] = {
    # help
    "help-cluster-setup": "Create and start a cluster on hosts that have hbtui. Run it on one of them or on a "
    "workstation; it needs SSH access as root, or as a user with --sudo.\n\nIt checks the hosts and their network, "
    "shows its plan and asks for confirmation. It then writes a configuration with a new key, leaves the services to "
    "the cluster, enables and starts hbcored, and waits until the group runs.\n\nRepeat the command to resume it after "
    "an interruption. It changes nothing on a finished cluster, and replaces another cluster only with --overwrite.",
    "example-cluster-setup": "hbctl cluster setup root@node1 root@node2 --address 192.168.100.100 --service nginx\n"
    "hbctl cluster setup --sudo node1 node2 --witness node3 --cluster-name shop",
    "help-setup-nodes": "The SSH targets of two or more nodes. The group prefers the one that already runs its "
    "services, or else the first.",
    "help-setup-address": "The virtual IP: an unused address that moves with the service.",
    "help-setup-service": "A service to run with the virtual IP: a systemd unit, a script or an OCF agent. It must be "
    "installed on all nodes. May be repeated, in start order.",
    "help-setup-cluster-name": "The name of the cluster. At a terminal, setup asks for it.",
    "setup-ask-name": "Name of the cluster, such as shop (Enter for none):",
    "setup-name-kept": "the cluster exists, and keeps its name {name}",
    "fix-setup-name-kept": "to rename it, run: hbctl config set name {wanted}",
    "help-setup-name": "The name of the group (default: that of the last service).",
    "help-setup-exclusive": "false if two copies of the services may run at once for a moment, which allows a fast "
    "failover without fencing. If that is not known, setup asks; in a script, it assumes true.",
    "setup-outcome": "Failover: {outcome}.",
    "help-setup-witness": "An additional node that only votes, giving two nodes a tiebreaker for quorum.",
    "help-setup-interface": "The first node's interface for heartbeats (default: that of the virtual IP or of the "
    "gateway). Repeat it for redundant links.",
    "help-setup-profile": "The timing profile. The default, standard, detects a failure in 0.5 s. vm takes 3 s, and "
    "suits virtual machines that are sometimes paused.",
    "setup-virtual-machines": "Virtual machines: {nodes}. With the standard timing profile, a pause of more than 0.5 s "
    "can move a virtual IP and reset its connections. If snapshots, backups or live migration cause such pauses, "
    "choose the profile vm (`--profile vm`), which takes 3 s to detect a failure.",
    "help-setup-test-failover": "Finally, run `hbctl group test` on the group.",
    "help-setup-overwrite": "Replace the configuration of another cluster, keeping backups. Its hbcored must be "
    "stopped.",
    # usage
    "setup-too-few": "A cluster needs at least two nodes besides witnesses: hbctl cluster setup NODE1 NODE2.",
    "setup-database": "a database without storage would leave its data behind at a move: set up the cluster without "
    "it, and then add it with `hbctl group add`",
    "setup-no-group": "{option} needs a group. Define one with --address or --service.",
    "setup-no-socket": "This command reaches the nodes over SSH, so it does not accept --socket.",
    "setup-test-needs-wait": "--test-failover cannot be combined with --no-wait.",
    # unsuitable hosts
    "setup-on-node": "{node}: {text}",
    "setup-not-root": "Root privileges are required on {node}. Connect as root, or add --sudo.",
    "setup-pacemaker": "Pacemaker manages {node}. Use pcs or crmsh to set up the nodes of a Pacemaker cluster. "
    "If Pacemaker is installed but unused, run `systemctl disable --now pacemaker corosync` on {node}, and rename "
    "/etc/corosync/corosync.conf.",
    "setup-bad-name": "The host name {node} cannot be a node name. Give that host a unique one: hostnamectl "
    "set-hostname NAME.",
    "setup-same-name": "Two of the hosts are named {node}. Name each host once, or rename one: hostnamectl "
    "set-hostname NAME.",
    "setup-name-in-use": "Another machine named {node} is running in the cluster, so nothing was changed. Rename the "
    "new host: hostnamectl set-hostname NAME.",
    "setup-versions-differ": "The hosts have different releases of hbtui ({releases}). Install the same one on all.",
    "setup-no-common-subnet": "The hosts have no IPv4 subnet in common ({subnets}). For heartbeats through a router or "
    "over IPv6, start with `hbctl config init` and edit ha.cf.",
    "setup-interface-not-shared": "--interface: {device} is not on a subnet that all hosts share ({subnets}).",
    "setup-vip-not-on-subnet": "--address: {ip} is not in a subnet of every node ({subnets}). Correct it, or use "
    "ADDRESS/MASK/DEVICE.",
    "setup-other-cluster": "{node} already has a different configuration (nodes: {nodes}; groups: {groups}), so "
    "nothing was changed. To extend that cluster, use `hbctl node add` or `hbctl group add`. To replace it, add "
    "--overwrite; backups are kept.",
    "setup-other-cluster-running": "{node} is running with a different configuration (nodes: {nodes}; groups: "
    "{groups}), so nothing was changed. To extend that cluster, use `hbctl node add` or `hbctl group add`. To replace "
    "it, run `hbctl cluster stop --all --host {node}`, and then this command with --overwrite.",
    # preflight checks
    "setup-no-systemd": "systemd is not running, so you must start hbcored yourself once it is configured",
    "setup-heartbeats-blocked": "heartbeats from {other} ({ip}) do not reach UDP port {port} on {device}",
    "setup-tunnel-blocked": "{other} ({ip}) cannot connect to TCP port {port} on {device} ({reason}), which changes of "
    "the configuration need",
    "setup-address-in-use": "the virtual IP {ip} is already in use by {holder}",
    "setup-no-ucast": "no ucast line in ha.cf on {sender} would have an address of {receiver}",
    "setup-former-peer": "it is a node of the replaced cluster, and keeps that configuration. If hbcored runs there, "
    "it can take the old virtual IPs and fence its former peers",
    "setup-probe-failed": "cannot test the network: {error}",
    "fix-setup-firewall": "allow UDP and TCP port {port} between the nodes, also in any cloud security group. With "
    "firewalld: firewall-cmd --permanent --add-port={port}/udp --add-port={port}/tcp; firewall-cmd --reload. With ufw: "
    "ufw allow {port}",
    "fix-setup-address": "choose an unused address with --address, or remove {ip} from that host. If the network "
    "itself answers, as in a cloud, omit --address and --service, and add the group after setting `arp_replies`",
    "fix-setup-ucast": "list the current address of every node in the ucast lines of ha.cf",
    "fix-setup-former-peer": "on that host, run: systemctl disable --now hbcored",
    "fix-setup-install": "install it on {node}, or correct its name",
    "setup-refused": "Nothing was changed. Fix the errors and repeat the command.",
    # the plan
    "setup-will-fix": "the setup will {text}",
    "setup-steps": "Steps:",
    "setup-step-write": "write the configuration and the key",
    "setup-step-replace": "replace the configuration, keeping the old files as NAME{suffix}",
    "setup-step-unit": "install hbcored.service, and the groups haclient and haviewer",
    "setup-step-start": "enable and start hbcored",
    "setup-then-test": "The failover test interrupts the service briefly at each move.",
    "setup-needs-yes": "Nothing was changed: this would stop {units}. Add --yes to confirm.",
    # progress and results
    "setup-connecting": "Connecting to {host}...",
    "setup-checking": "Checking the hosts and the network...",
    "setup-waiting": "Waiting for the nodes to join and the groups to start...",
    "setup-resume": "{error}. Repeat the command to continue.",
    "setup-start-manually": "The configuration is installed. Start hbcored on {nodes}, also at boot, and repeat the "
    "command to verify the cluster.",
    "setup-timeout": "The configuration is installed, but is not working after {seconds} s: {reason} Run `hbctl doctor "
    "--peer` on a node to find the cause.",
    "setup-node-absent": "{node} has not joined.",
    "setup-group-pending": "{group} has not started. {reason}",
    "setup-group-failed": "The cluster is running, but {group} failed to start: {reason} Fix the cause, then run "
    "`hbctl group cleanup {group}` on a node.",
    "setup-ready": "The cluster is running on {nodes}. Watch it with `hbctl status` or `hbtui`.",
    "setup-group-running": "{group} is running on {node}.",
    "setup-missing": "Not fully protected yet:",
    # installing files on one host
    "install-private-new": "create {name} (contents not shown)",
    "install-private-differs": "replace {name} (contents not shown)",
    "install-private-mode": "make {name} readable only by its owner",
    "install-reload-keys": "reload the keys if hbcored is running",
    "setup-keys-from": "The configuration and its keys are taken from {node}, which already has them.",
    "setup-keys-new": "The cluster gets newly generated keys.",
    "install-private-removed": "remove {name}",
    "install-keys-not-loaded": "the keys were written but not loaded: {reason}",
    "install-done": "wrote {names} in {dir}",
    "install-backups": "previous version saved as {names}",
}
