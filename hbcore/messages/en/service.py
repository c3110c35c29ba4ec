"""Messages about system integration: installed files, the systemd service, manual pages and the firewall."""

MESSAGES: dict[str, str] = {
    "help-prefix": "install under this directory instead of / (for packaging)",
    "help-remove": "remove the installed files",
    "help-system-install-service": "Install the systemd service on a node. This adds hbcored.service, log rotation, "
    "the manual pages and shell completion, and creates the groups haclient (operators) and haviewer (read-only). "
    "Nothing is enabled or started. The deb and rpm packages already provide all of this.",
    "example-system-install-service": "hbctl system install service\nhbctl system install service --host root@node2",
    "help-system-install-compat": "Install heartbeat's commands for existing scripts. These are hb_standby, "
    "hb_takeover, cl_status, ha_propagate and send_arp, at their usual paths, and the alias heartbeat.service.",
    "example-system-install-compat": "hbctl system install compat\nhbctl system install compat --remove",
    "help-system-remove-gates": "Let systemd start services without the cluster. Run this on a node that has been "
    "removed. The units are left disabled, and still start only while their file systems are mounted.",
    "example-system-remove-gates": "hbctl system remove-gates --dry-run\nhbctl system remove-gates",
    "help-system-install-monitoring": "Install metrics units and monitoring templates. These are systemd units that "
    "export the metrics, Prometheus alerting rules, a Grafana dashboard and a Zabbix template. Nothing is enabled.",
    "example-system-install-monitoring": "hbctl system install monitoring",
    "help-system-firewall": "Print the firewall rules that the cluster needs. They are shown for nftables, iptables, "
    "firewalld and ufw, and cover the links in ha.cf. The firewall is not changed.",
    "example-system-firewall": "hbctl system firewall\nhbctl system firewall --host root@node2",
    "help-system-reload": "Reload hbcored on one node without an outage. A new process loads the configuration and the "
    "program from disk and takes over, while heartbeats, virtual IPs and services continue. If the configuration is "
    "invalid, the old process keeps running. To restart a service, use `hbctl group restart`.",
    "example-system-reload": "hbctl system reload\nhbctl system reload --host root@node2",
    "help-cluster-start": "Start hbcored on one node, or the whole cluster. With --all, every node is started over "
    "SSH, and then the groups that `hbctl cluster stop --all` has stopped. Standby, pins, maintenance and groups that "
    "an operator has stopped are as they were.",
    "example-cluster-start": "hbctl cluster start\nhbctl cluster start --all\nhbctl cluster start --host root@node2 "
    "--enable",
    "help-cluster-stop": "Stop hbcored on one node, or the whole cluster. The groups of one node first move to other "
    "nodes, and the command is refused if one would go down. With --all, every group stops where it is, and then every "
    "node, over SSH. The groups then stay stopped, even after a reboot, until `hbctl cluster start --all`. Groups in "
    "maintenance keep running.",
    "example-cluster-stop": "hbctl cluster stop\nhbctl cluster stop --host root@node2\nhbctl cluster stop --all --yes",
    "help-start-all": "start all nodes, and the groups that `hbctl cluster stop --all` has stopped",
    "help-stop-all": "stop all groups, without failovers, and then all nodes",
    "help-start-enable": "also start hbcored at boot",
    "install-step": "Install {path}",
    "install-step-remove": "Remove {path}",
    "install-step-group": "Create the group {group}",
    "install-groups": "To let a user operate the cluster, run `usermod -aG haclient USER` (read-only: haviewer). It "
    "takes effect at the user's next login.",
    "install-groups-reload": "hbcored is already running. Run `hbctl system reload` to give the new groups access.",
    "install-alias-running": "The alias heartbeat.service was not installed, because adding it while hbcored is "
    "running can crash systemd. If you need it, repeat this command between `hbctl cluster stop` and `hbctl cluster "
    "start`.",
    "service-command-failed": "`{command}` failed: {error}",
    "start-step": "Start hbcored on {node}",
    "start-step-enable": "Enable hbcored at boot on {node}",
    "start-done": "hbcored is running on {node}.",
    "start-invalid": "hbcored cannot start on {node}: {error}. Run `hbctl config check` there to list all problems.",
    "start-no-systemd": "{node} does not run systemd. Start `hbcored` there with its own init system.",
    "start-no-unit": "hbcored.service is not installed on {node}. Run `hbctl system install service` there.",
    "restart-step": "Reload hbcored on {node}",
    "install-conflict": "Nothing was installed: {path} exists and does not belong to hbtui. If it comes from the "
    "heartbeat package, remove that package first.",
    "install-failed": "Cannot write {path}: {error}",
    "help-service-pacemaker": "on a Pacemaker node: install the service that sends alerts, records history and "
    "provides read-only access",
    "help-print": "print the unit and the logrotate file without installing them",
    "hbcored-already-running": "hbcored is already running (PID {pid}, {path})",
    "help-by-systemd": "act only if systemd is restarting the unit",
    "help-stop-force": "stop without confirmation, even if groups go down",
    "help-stop-timeout": "how long to wait for hbcored to exit (default 300)",
    "stop-in-progress": "hbcored is still stopping its resources ({seconds} s elapsed)",
    "stop-timed-out": "hbcored (PID {pid}) is still stopping its resources after {seconds} s. Run `hbctl status` to "
    "see which one it is waiting for.",
    "stop-warning": "warning: {text}",
    "stop-refused": "refused: {text}\nAdd --force to stop hbcored anyway.",
    "stop-no-preview": "cannot determine the impact of stopping hbcored: {error}",
    "stop-done": "hbcored stopped on {node} after {duration} s. Start it again with `hbctl cluster start`.",
    "stop-step": "Stop hbcored on {node}",
    "stop-groups-down": "Not every group is confirmed to be running. Run `hbctl status` on another node.",
    "stop-all-step": "Stop {groups} until `hbctl cluster start --all`",
    "stop-all-stopping": "Stopping {groups}",
    "stop-all-node": "Stopping hbcored on {node}",
    "stop-all-not-stopped": "{group} has not stopped; its state is {state}. Run `hbctl status` to see why.",
    "stop-all-unreachable": "Nothing was stopped, because {node} may be running and cannot be reached: {error} Add "
    "--force to stop the other nodes anyway.",
    "stop-all-incomplete": "The cluster is only partly stopped: {error} Run the command again to continue, or `hbctl "
    "cluster start --all` to go back.",
    "stop-all-done": "hbcored stopped on {nodes}. The groups stay stopped, even after a reboot, until you run `hbctl "
    "cluster start --all`.",
    "start-groups-suspended": "The groups are still stopped by `hbctl cluster stop --all`. Run `hbctl cluster start "
    "--all` to start them.",
    "start-all-step": "Start {groups}",
    "start-all-step-groups": "Start any groups that `hbctl cluster stop --all` has stopped",
    "start-all-step-absent": "Warning: {node} cannot be started. A majority of the nodes fences it before starting an "
    "exclusive group. {error}",
    "start-all-step-absent-peer": "Warning: {node} cannot be started. Exclusive groups wait until it joins or is known "
    "to be off. {error}",
    "start-all-node": "Starting hbcored on {node}",
    "start-all-joining": "Waiting for the nodes to join",
    "start-all-starting": "Starting {groups}",
    "start-all-not-joined": "{nodes} did not reach the other nodes within {seconds} s. Run `hbctl doctor --peer`.",
    "start-all-not-running": "Not running: {groups}. Run `hbctl status` to see why.",
    "start-all-incomplete": "The groups were not started: {error} Then run `hbctl cluster start --all` again.",
    "start-all-failed": "Could not start {nodes}: {error}",
    "start-all-failed-too": "{error} {others}",
    "service-via-socket": "The daemon behind {path} cannot be started or stopped through its own socket. Use --host.",
    "nodes-not-configured": "{node} is not a node of a cluster. Run the command on a node, or name one with --host.",
    "nodes-wrong-host": "{host} leads to the host {node}, which is not the expected node of the cluster {cluster}.",
    "nodes-namesake": "{host} leads to a node named {node} in another cluster. Check how that name is resolved.",
    "nodes-not-listed": "{peer} does not list {node} as a node of its cluster. If {node} was removed, run the command "
    "on a remaining node.",
    "nodes-config-error": "{location}: {error}.",
    "nodes-skipped": "{node} was skipped: {error}",
    "stop-group-running": "  {group}: running on {node}",
    "stop-group-not-running": "  {group}: NOT RUNNING ({state})",
    "stop-group-unknown": "  {group}: UNKNOWN; run `hbctl status` on another node",
    "root-only": "Only root can start, stop or reload hbcored. Use sudo, or --sudo with --host.",
    "restart-done": "hbcored reloaded without interruption in {duration} ms (PID {old} -> {new})",
    "restart-refused": "hbcored was not reloaded; PID {pid} is still running:\n{reason}",
    "restart-crashed": "hbcored crashed during the reload and was restarted: check `hbctl status`, then reload again",
    "restart-log": "the new hbcored exited immediately; see `journalctl -u hbcored`",
    "service-pacemaker-next": "next: systemctl enable --now hbtui-pacemaker",
    "service-next": "next: create a cluster with `hbctl cluster setup NODE...`, or start a configured node with `hbctl "
    "cluster start --enable`",
    "firewall-config-error": "{location}: {error} (fix this, then run `hbctl system firewall` again; `hbctl config "
    "check {path}` lists all problems)",
    "firewall-nftables": "nftables; add the rules to /etc/nftables.conf to make them persistent",
    "firewall-iptables": "iptables; make the rules persistent with netfilter-persistent save, or service iptables "
    "save on Red Hat (<package:iptables>)",
    "firewall-firewalld": "firewalld, in the default zone (--zone=ZONE for another)",
    "firewall-ufw": "ufw",
    "firewall-nothing": "Heartbeats use only serial links, so no firewall rules are needed.",
    # Manual pages: the text around the sections that are generated from the parser and the tables
    "man-hbctl": "hbctl shows and manages a high-availability cluster of hbcored(8) nodes, interactively or from "
    "scripts.\n\nIn a terminal, a disruptive command shows its plan and asks for confirmation; without a terminal, "
    "it runs at once. One that can power off a node or put data at risk needs a typed name or --yes. Root has full "
    "access, and members of the group haclient can operate the cluster.",
    "man-exits": "0 success; 1 refused or failed; 2 usage error; 3 daemon not responding; 4 permission denied; 130 "
    "interrupted.",
    "man-environment": "HBCORE_RUNTIME: directory of the control socket (default /run/hbcore). HBCORE_CONFIG: "
    "configuration directory (default /etc/ha.d). HBCORE_SSH: SSH client for --host, paramiko or ssh. "
    "HBCORE_SSH_CONFIG: an alternative ssh_config(5). HBCORE_REMOTE: the program to run on the remote host (default "
    "hbctl). NO_COLOR: disable colors. HBCORE_LANG: zh or en, overriding the locale.",
    "man-hbcored": "hbcored runs on each cluster node and handles heartbeats, failover, virtual IPs and resource "
    "scripts. It reads ha.cf, authkeys and haresources in heartbeat's format, and additional settings from "
    "hbcore.yaml; see hbcore-ha.cf(5). It starts only if hbctl config check finds no errors, and runs in the "
    "foreground.\n\nIt consists of two processes: a small one that sends heartbeats, and its child, which makes "
    "decisions and runs resources. If either dies, the other restarts it, and running resources are adopted.",
    "man-signals": "SIGTERM, SIGINT: release all groups to other nodes, stop the respawn programs, and exit.\n\n"
    "SIGHUP: reload authkeys. Changes to ha.cf, haresources or hbcore.yaml are reported, and take effect at the next "
    "start.\n\n"
    "SIGUSR2: hot restart, as with hbctl system reload. A new hbcored loads the whole configuration and replaces the "
    "running one without missing a heartbeat.",
    "man-service": "hbctl system install service installs hbcored.service, a Type=notify unit. systemd is notified "
    "when both processes are up (READY=1), when a reload begins and ends, and when hbcored begins to release its "
    "groups (STOPPING=1). WATCHDOG=1 is sent only while both processes are alive. systemctl stop releases the groups, "
    "while systemctl reload and restart perform a hot restart, which keeps all resources running. "
    "Managed services are not killed with hbcored (KillMode=process).\n\n"
    "Do not enable a service that the cluster manages: only the cluster may start it.",
    "man-files": "/etc/ha.d: configuration. /var/lib/hbcore: persistent state. /run/hbcore: control socket and script "
    "output. /var/log/ha-log: the log, if set in ha.cf; it is rotated by /etc/logrotate.d/hbcored and reopened "
    "automatically.",
    "man-hbcored-exits": "0: stopped on request, with all resources released. 1: failed to start (see standard "
    "error), or could not release all resources.",
    "man-guides": "Messages and manual pages cite guides by paths such as docs/guide/fencing.md. These are relative to "
    "/usr/share/doc/hbtui, or to the source tree. The list of all guides is docs/index.md.",
    "man-ha-cf-about": "cluster configuration file of hbcored",
    "man-ha-cf": "hbcored reads heartbeat's /etc/ha.d/ha.cf. This page describes how each directive is handled. "
    "Unsupported directives that would be dangerous to ignore are rejected; hbctl config check shows their location "
    "and what to use instead.\n\nA # starts a comment anywhere in a line. Values are separated by spaces or commas "
    "(for mcast, ucast and respawn, by spaces only). Times are in seconds unless directly followed by ms or us. Node "
    "names are converted to lower case and must match uname -n.\n\nOmitted settings take their defaults from the "
    "profile (standard: keepalive 100 ms, deadtime 500 ms), not from heartbeat. hbctl config check and hbctl status "
    "show the defaults in use.",
    "man-cf-auto_failback": "on or off: whether a group fails back to its preferred node automatically; legacy is "
    "treated as on",
    "man-cf-autojoin": "none; any and other are rejected",
    "man-cf-baud": "speed of the serial links that follow (default 19200)",
    "man-cf-bcast": "DEVICE ...: broadcast heartbeats on each interface",
    "man-cf-nice_failback": "heartbeat's older setting: on means auto_failback off, and off means auto_failback on",
    "man-cf-udp": "heartbeat's older name for bcast",
    "man-cf-cluster": "cluster name, which separates clusters that share a network and a key (default linux-ha)",
    "man-cf-crm": "no; any other value is rejected",
    "man-cf-deadping": "time without a reply until a ping node is declared down (default: deadtime)",
    "man-cf-deadtime": "time without a heartbeat until a node is declared dead; must exceed two keepalive intervals "
    "and allow for a safe lease",
    "man-cf-debugfile": "PATH of the log for script output",
    "man-cf-initdead": "how long a booting node waits for the other; at least deadtime",
    "man-cf-keepalive": "interval between heartbeats, from 10 ms to 10 minutes",
    "man-cf-logfacility": "syslog facility for scripts, in lower case, or none",
    "man-cf-logfile": "PATH of the log file",
    "man-cf-mcast": "DEVICE GROUP PORT TTL LOOP: multicast heartbeats; TTL 1 to 4, LOOP 0 or 1",
    "man-cf-mcast6": "DEVICE GROUP PORT HOPS LOOP: IPv6 multicast heartbeats",
    "man-cf-node": "NAME of a node; a cluster has 2 to 9 nodes",
    "man-cf-pacemaker": "no; any other value is rejected",
    "man-cf-ping": "ADDRESS of a ping node, a host outside the cluster. It lets a node distinguish its own network "
    "failure from a failure of the other node",
    "man-cf-ping6": "IPv6 ADDRESS of a ping node",
    "man-cf-ping_group": "NAME ADDRESS ...: counts as one ping node, which is up while any address replies",
    "man-cf-respawn": "USER PROGRAM [ARGUMENT ...]: keep a program running as that user. It is not restarted after "
    "exit code 100, or after exiting within 30 s of its start more than ten times in a row. ipfail and pingd are "
    "built in",
    "man-cf-serial": "DEVICE ...: heartbeats over a serial link, using at most half of its bandwidth",
    "man-cf-ucast": "DEVICE ADDRESS: unicast heartbeats to a peer; a line with the node's own address is harmless",
    "man-cf-ucast6": "DEVICE ADDRESS[%DEVICE]: IPv6 unicast heartbeats to a peer",
    "man-cf-udpport": "PORT for the ucast, ucast6 and bcast lines that follow (default 694)",
    "man-cf-watchdog": "DEVICE, such as /dev/watchdog: reboots the node if hbcored hangs",
    "man-cf-warntime": "time without a heartbeat until it is reported as late (default: half of deadtime)",
}
