"""Messages of the hbctl commands that inspect and operate a running cluster."""

MESSAGES: dict[str, str] = {
    # Status and events
    "help-status": "Show what runs where, and what is wrong now. The first line is the verdict: HEALTHY, DEGRADED, "
    "CRITICAL or UNKNOWN. Alarms and failures follow. The exit code is 0 in any state; scripts can use `hbctl health`.",
    "example-status": "hbctl status\nhbctl status --wide\nhbctl status --watch --host admin@node1",
    "help-wide": "also show every resource, link, check, protection gap and default",
    "help-status-watch": "refresh the status until interrupted",
    "help-events": "Show the event log of all nodes, oldest first.",
    "example-events": "hbctl events --since 2h\nhbctl events --group web --severity warning\nhbctl events -f",
    "help-follow": "keep printing events as they occur, and state changes unless there is a filter",
    "help-events-group": "show only the events that concern this group",
    "help-events-node": "show only the events that occurred on this node or concern it",
    "help-events-severity": "show only the events that are at least this severe",
    "help-logs-follow": "keep printing new lines",
    "help-limit": "show only the last N events (default 100, or 10 with --follow)",
    "help-health": "Give the verdict of `hbctl status` as an exit code. This is a Nagios plugin: it prints one line, "
    "and exits with 0 (OK), 1 (warning), 2 (critical) or 3 (unknown).",
    "help-health-wait": "wait until the verdict is OK, also for a node that is still booting",
    "help-health-timeout": "how long to wait before giving another verdict (default: 5m)",
    "health-waiting": "waiting: {text}",
    "usage-timeout-needs-wait": "--timeout needs --wait",
    "example-health": "hbctl health\nhbctl health --host nagios@node1\nhbctl health --wait --timeout 10m",
    "help-metrics": "Print, write or serve Prometheus metrics.",
    "example-metrics": "hbctl metrics\nhbctl metrics --listen 127.0.0.1:9694",
    "help-report": "List past outages and the downtime of each group. The report is built from the history of "
    "all nodes, with passwords masked. It names any part of the period for which there is no history.",
    "example-report": "hbctl report\nhbctl report --since 3d --output incident.txt",
    "help-alert-ack": "Acknowledge alarms. No further alerts are sent for them unless a service stops. They remain in "
    "the status until their cause is fixed. The alarm of a past split brain or a damaged file ends. That of a "
    "split brain or a lost state needs its subject to be typed, or --yes.",
    "example-alert-ack": 'hbctl alert ack\nhbctl alert ack node2 --reason "disk ordered"',
    "help-lb-status": "Show the load balancer's real servers. Each node reports their health, weight and open "
    "connections.",
    "example-lb-status": "hbctl lb status",
    # Nodes
    "help-node-list": "List the nodes, with their state and groups.",
    "example-node-list": "hbctl node list",
    "help-node-show": "Show a node's alarms, links and fence devices.",
    "example-node-show": "hbctl node show node2",
    "help-standby": "Move all groups off a node, and keep them off. The node stays in standby, even across reboots, "
    "until `hbctl online`. With a SCOPE, the node stays online and only those groups move.",
    "example-standby": 'hbctl standby node1 --dry-run\nhbctl standby node1 --reason "kernel update"',
    "help-standby-for": "only with the SCOPE local, foreign or failback: let the move expire after this time, such as "
    "2h. A standby of the whole node does not expire",
    "help-online": "Bring a node back from standby. Groups with automatic failback then return to it, which briefly "
    "interrupts them.",
    "example-online": "hbctl online node1",
    "help-takeover": "Move all groups to one node. They stay pinned there until `hbctl group unpin`.",
    "example-takeover": "hbctl takeover node2\nhbctl takeover node1 local",
    "help-scope": "the groups to move: all (default), local (those that prefer the node), foreign (those that prefer "
    "another node) or failback (those not on their preferred node)",
    "help-compat": "behave like hb_standby: show no progress, and fail if nothing changes",
    "help-node-fence": "Power off a node through its fence device. Its groups then start on other nodes. Unsaved data "
    "on the node is lost.",
    "example-node-fence": "hbctl node fence node2 --dry-run\nhbctl node fence node2",
    "help-fence-confirm": "Confirm that an unreachable node is powered off. Its groups then fail over without "
    "fencing. Verify it first: if the node is in fact running, shared data can be corrupted.",
    "help-ignore-arp": "the node is off even though the network answers ARP or NDP for it. You must type its name, or "
    "add --yes",
    "example-fence-confirm": "hbctl fence confirm node2",
    "help-cluster-force-quorum": "Let one node run groups without a majority. Use it only in an emergency, when most "
    "nodes are down for good, and run it on the surviving node.",
    "example-cluster-force-quorum": "hbctl cluster force-quorum --dry-run",
    "help-simulate-node-loss": "Predict what happens if nodes fail now. It shows where the groups would go and "
    "whether quorum would remain, and changes nothing.",
    "example-simulate-node-loss": "hbctl simulate node-loss node1\nhbctl simulate node-loss node2 node3",
    "help-lost-nodes": "the nodes that fail or become unreachable",
    # Maintenance
    "help-undo": "Undo a command or a configuration change. This restores the configuration, placement and overrides "
    "that it changed, and is refused if they have changed since.",
    "example-undo": "hbctl undo\nhbctl undo 7",
    "help-undo-id": "a configuration version, or the `undo_id` from --json (default: the last command from this "
    "account and machine, after a confirmation)",
    "usage-undo-id": "without an ID, undo always asks, so it needs a terminal and takes neither --yes nor --json. "
    "In a script, pass the `undo_id` from the command's --json output",
    "usage-undo-files": "--config and --local apply only to the undo of a configuration change",
    "help-maintenance": "Pause or resume the management of services. In maintenance, services keep running, but the "
    "cluster does not start, stop, recover or move them, so you can upgrade them in place. Without --group or --node, "
    "it applies to all groups.",
    "example-maintenance": "hbctl maintenance on\nhbctl maintenance on --group web\nhbctl maintenance off",
    # Groups
    "help-group-list": "List the groups, with their state and node.",
    "example-group-list": "hbctl group list",
    "help-group-show": "Show a group's resources, checks and risks.",
    "example-group-show": "hbctl group show web",
    "help-group-start": "Start a group that is stopped or has failed.",
    "example-group-start": "hbctl group start web",
    "help-group-stop": "Stop a group, and keep it stopped. Its services are down until `hbctl group start`.",
    "example-group-stop": 'hbctl group stop web --reason "data migration"',
    "help-group-restart": "Restart a group's services on their current node. Its virtual IPs stay up.",
    "example-group-restart": "hbctl group restart web",
    "help-group-move": "Move a group to another node. It stays pinned there until `hbctl group unpin`, but still "
    "fails over if that node is lost, unless its failover is manual. If such a group waits for a lost node, a "
    "move to a named node fences the lost one if necessary, and then starts the group.",
    "example-group-move": "hbctl group move web node2\nhbctl group move web node2 --for 2h",
    "help-for": "let the pin or ban expire after this time, such as 2h; the group may then move back unattended "
    "(default: keep it until `hbctl group unpin`)",
    "help-group-unpin": "Let a moved group return to its preferred node. This removes the pin that a move or takeover "
    "left, and any ban. With automatic failback, the group moves back now.",
    "example-group-unpin": "hbctl group unpin web",
    "help-group-test": "Test a group's failover. It moves to each eligible node and back, and another node connects to"
    " its virtual IPs after each move. Each move interrupts the service.",
    "example-group-test": "hbctl group test web\nhbctl group test web --port 80 --port 443",
    "help-group-test-port": "a TCP port that must answer; repeatable (default: those that answer before the test)",
    "help-group-cleanup": "Clear a group's failures, so that it is tried again. Run it after you have fixed the "
    "cause. A pin is kept.",
    "example-group-cleanup": "hbctl group cleanup web",
    "help-group-ban": "Keep a group off a node. The ban lasts until `hbctl group unpin`.",
    "example-group-ban": "hbctl group ban web node2",
    "help-banned-node": "the node on which the group must not run",
    "help-group-promote": "Promote a clone on a node.",
    "example-group-promote": "hbctl group promote database node2",
    "help-promoted-node": "the node whose instance is promoted",
    # Resources and agents
    "help-resource-list": "List the resources of all groups, in start order.",
    "example-resource-list": "hbctl resource list\nhbctl resource list web",
    "help-listed-group": "list only the resources of this group",
    "help-resource-show": "Show a resource's state, failures and check.",
    "example-resource-show": "hbctl resource show apache2",
    "help-resource-restart": "Restart a resource on its current node. The resources that follow it in its group "
    "restart too.",
    "example-resource-restart": "hbctl resource restart apache2",
    "help-resource-cleanup": "Clear a resource's failures on all nodes. Run it after you have fixed the cause, so "
    "that its group is tried again.",
    "example-resource-cleanup": "hbctl resource cleanup apache2",
    "help-resource-logs": "Show the output of a resource's last operations. Each node keeps 64 KiB of its last start, "
    "stop and monitor operation. An admin also gets the service's journal and log files, from the node on which it "
    "runs or failed.",
    "example-resource-logs": "hbctl resource logs apache2 --follow\nhbctl resource logs apache2 --operation start",
    "help-agent-list": "List the installed resource agents and services. The names can be used in `hbctl group add`.",
    "example-agent-list": "hbctl agent list sql\nhbctl agent list --class systemd\nhbctl agent list --class stonith",
    "help-agent-pattern": "list only names that contain this text, in any case; * and ? are wildcards",
    "help-agent-show": "Show an agent's description and parameters.",
    "example-agent-show": "hbctl agent show ocf:heartbeat:Filesystem\nhbctl agent show fence_ipmilan",
    "help-agent-name": "ocf:PROVIDER:TYPE, systemd:UNIT, lsb:SCRIPT, or the name of a script or fence agent",
    # Errors and progress
    "usage-output-or-listen": "use --output or --listen, not both",
    "usage-bad-value": "{value} is not allowed",
    "agents-no-match": "No agent's name contains {pattern}.",
    "output-unsupported": "Pacemaker does not store the output of agents. See `hbctl events` and the system log.",
    "action-waiting": "waiting ({seconds} s): {text}",
    "action-not-in-effect": "The command was already given, but has not taken effect:",
    "show-unchanged": "no changes: {text}",
    # The summary of `hbctl status`
    "show-verdict": "Cluster {cluster}: {state}   {online}/{nodes} nodes online   {quorum}   fencing {fencing}",
    "show-disconnected": "Cluster state: UNKNOWN. {error} Reconnecting...",
    "show-quorum-yes": "quorum yes",
    "show-quorum-no": "quorum NO",
    "show-quorum-forced": "quorum forced",
    "show-quorum-alone": "running alone",
    "show-quorum-presumed": "quorum without majority",
    "show-fencing-off": "off",
    "show-no-groups": "No groups are configured. Add one with `hbctl group add`.",
    "show-check-failing": "check {check} is failing on {node}",
    # hbctl group test
    "group-test-not-running": "{group} cannot be tested, because it is not running on exactly one node. See `hbctl "
    "group show {group}`.",
    "group-test-no-target": "No other node can run {group} now. {reasons}",
    "group-test-running": "{group} is already being tested. If that test was killed, run `hbctl group unpin {group}`.",
    "group-test-override": "{group} has a pin or ban for {node} that the test could not restore. Run `hbctl group "
    "unpin {group}` first.",
    "group-test-outdated": "The placement or the eligible nodes have changed since the preview. Run the test again.",
    "group-test-bad-address": "{ip} is not a virtual IP of {group} on another node.",
    "group-test-step-move": "Move {group} to {nodes}, and then back to {node}.",
    "group-test-interrupts": "Each move interrupts {groups}.",
    "group-test-step-connect": "After each move, connect to {endpoints} from another node.",
    "group-test-moving": "Moving {group} to {node}...",
    "group-test-restoring": "Restoring the placement and pins...",
    "group-test-served": "{group} on {node}: downtime about {seconds} s; {client} connected to {endpoints}.",
    "group-test-moved": "{group} on {node}: downtime about {seconds} s; client access was not tested.",
    "group-test-restored": "{group} is back on {node}.",
    "group-test-inconclusive": "The test is inconclusive: {group} moved, but no port was reached on another node.",
    "group-test-move-failed": "{group} did not move to {node}: {reason}",
    "group-test-no-effect": "The command did not take effect.",
    "group-test-no-answer": "{client} cannot connect to {endpoints} on {node}. Check the firewall of {node}, the "
    "address on which the service listens, and that it is in the group. To test other ports, use `--port`.",
    "group-test-left": "{group} did not keep running on {node}. See `hbctl events`.",
    "group-test-not-restored": "The placement of {group} on {node} was not restored: {reason}",
    "group-test-skipped-node": "Not tested: {node}. {reason}",
    "group-test-remaining": "Not tested: {nodes}, because the test stops at the first failure.",
    "group-test-no-address": "Not tested: client access, because {group} has no virtual IP.",
    "group-test-no-port": "Not tested: client access, because no TCP port of {group} is known. Name one with `hbctl "
    "group test {group} --port PORT`.",
    "group-test-ports-unknown": "Not tested: client access, because {node} could not be asked for its ports. Run the "
    "test there.",
    "group-test-too-many": "Not tested: the addresses and ports after the first {max}.",
    "group-test-closed": "Not tested: {endpoints}, to which {client} could not connect even before the test.",
    "group-test-unrelated": "Not tested: {endpoints}. The service stayed on {origin}, so it is not part of the group, "
    "and it does not answer on {node}.",
    "group-test-no-client": "Not tested: client access on {node}, because no node without the virtual IP could be "
    "asked to connect. Run the test on another node too.",
}
