"""Sentences of what other monitoring gets from us: `hbctl metrics`, `hbctl health` and `hbctl install-monitoring`."""

SENTENCES: dict[str, str] = {
    "help-metrics": "the status as metrics for Prometheus: printed, written for node_exporter, or served",
    "help-metrics-output": "write them into FILE, for node_exporter's textfile collector (its name ends in .prom)",
    "help-metrics-listen": "serve them at http://ADDRESS:PORT/metrics until ended. 127.0.0.1:9694 is for "
    "this machine only",
    "help-health": "one line and an exit code for Nagios and Icinga: 0 ok, 1 warning, 2 critical, 3 unknown",
    "help-install-monitoring": "install units for systemd that keep the metrics fresh, alerting rules for Prometheus, "
    "a dashboard for Grafana and a template for Zabbix",
    "usage-listen": "{given} is no ADDRESS:PORT: write 127.0.0.1:9694 or [::1]:9694",
    "metrics-no-address": "The metrics cannot be served at {address} port {port}: {error}.",
    "metrics-served": "The metrics are at {url}",
    "metrics-open": "Whoever reaches {address} can read the names of your nodes, groups and addresses there. Let only "
    "your Prometheus through the firewall.",
    "monitoring-next": """
For Prometheus and Zabbix, start what writes the metrics every 30 s:
  systemctl daemon-reload; systemctl enable --now hbtui-metrics.timer
Copy prometheus-rules.yml to your Prometheus, and give the other two files to Grafana and Zabbix \
(docs/guide/monitoring.md).
For Nagios and Icinga: hbctl health""",
    # hbctl health
    "health-ok": "{online} of {nodes} nodes online, {started} of {groups} groups started",
    "health-more": "{first} (and {count} more: hbctl status)",
    "health-old": "What hbcored says is {age} old.",
    "health-quorum": "There is no majority: {votes} of {expected} votes.",
    "health-group": "Group {group} is {state}.",
    "health-standby": "{node} is in standby, so no group can move there: hbctl online {node}",
    "health-node": "Node {node} is {state}.",
    "health-link": "Link {link} to {node} is {state}.",
    "health-ping": "Ping node {ping} does not answer.",
    # what each metric says
    "metric-hbcore_up": "Whether the daemon answered (1) or not (0).",
    "metric-hbcore_data_timestamp_seconds": "When this was true, in Unix time: how old all these metrics are.",
    "metric-hbcore_info": "The node that answered, and what runs the cluster.",
    "metric-hbcore_quorum": "Whether this node is part of a majority.",
    "metric-hbcore_quorum_votes": "Votes that this node has or sees.",
    "metric-hbcore_quorum_votes_expected": "Votes of all nodes.",
    "metric-hbcore_protection": "How far the groups are protected against running twice: 1 for the level that holds.",
    "metric-hbcore_orders_pending": "Orders of operators that are not carried out yet.",
    "metric-hbcore_alarms": "Alarms that are on now.",
    "metric-hbcore_alarm": "An alarm that is on now, with its sentence.",
    "metric-hbcore_rule": "An order that holds a group on a node (pin) or off it (ban).",
    "metric-hbcore_datagrams_total": "Heartbeat datagrams that came in, by what became of them.",
    "metric-hbcore_node_state": "What a node does: 1 for the state that it has.",
    "metric-hbcore_node_network_up": "Whether a node reaches its ping node or router.",
    "metric-hbcore_fence_device_up": "Whether the device that switches a node off answered.",
    "metric-hbcore_fence_device_asked_timestamp_seconds": "When that device was asked last, in Unix time.",
    "metric-hbcore_link_state": "A path of heartbeats from another node: 1 for the state that it has.",
    "metric-hbcore_link_round_trip_seconds": "How long a heartbeat and its answer took on a link.",
    "metric-hbcore_link_silence_seconds": "Time since the last heartbeat on a link.",
    "metric-hbcore_link_late_beats": "Late or lost heartbeats on a link in the last 5 minutes.",
    "metric-hbcore_ping_up": "Whether a ping node answers.",
    "metric-hbcore_ping_round_trip_seconds": "How long a ping node took to answer.",
    "metric-hbcore_group_state": "What a group does: 1 for the state that it has.",
    "metric-hbcore_group_wanted": "Whether a group should run: 0 after an operator stopped it.",
    "metric-hbcore_group_here": "Whether the answering node runs a group. Two nodes must not say so at once.",
    "metric-hbcore_group_at_home": "Whether a group is on the node that comes first in its list.",
    "metric-hbcore_resource_started": "Whether a resource runs.",
    "metric-hbcore_resource_failures": "Failures of a resource since somebody cleared them.",
    "metric-hbcore_balancer_active": "Whether this node's kernel balances connections.",
    "metric-hbcore_real_server_up": "Whether a server behind the load balancer passes its checks.",
    "metric-hbcore_real_server_weight": "The weight of a real server, by the file.",
    "metric-hbcore_real_server_connections": "Connections of a real server that are open now.",
}
