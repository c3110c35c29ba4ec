"""Messages of the TUI's demo mode. A hint must fit on one line of 80 columns, after its prefix."""

MESSAGES: dict[str, str] = {
    "tui-demo-pacemaker": "The Pacemaker demo requires root and these packages: apt-get install pacemaker "
    "pacemaker-cli-utils",
    "tui-demo-pacemaker-once": "hbtui: the Pacemaker demo requires a terminal, and does not support --once or --json.",
    "tui-demo-scenarios": "hbtui: unknown demo scenario {scenario} (available: {known})",
    # The client's line
    "tui-demo-starting": "Starting the demo ...",
    "tui-demo-starting-nodes": "Starting the demo: {started}/{total} nodes up",
    "tui-demo-ended": "The demo cluster has stopped",
    "tui-demo-no-page": "waiting for the web page",
    "tui-demo-served": "page from {node}",
    "tui-demo-outage": "outage {duration}",
    "tui-demo-down": "NO PAGE for {duration}",
    "tui-demo-two-owners": "TWO NODES hold the address",
    # Faults
    "tui-demo-refused": "Lab command failed: {reason}",
    "tui-demo-node-off": "{node} is powered off.",
    "tui-demo-no-web-server": "No node is serving the web page.",
    "tui-demo-no-faults": "There is no fault to undo.",
    "tui-demo-no-balancer": "Not in the demo: requires IPVS and real servers",
    # The hint line
    "tui-demo-about": "Real daemons run in private namespaces. Nothing on this machine is changed.",
    "tui-demo-try": "Try: ",
    "tui-demo-try-power-off": "select {name} and press {key} to cut its power. Watch the failover.",
    "tui-demo-try-power-on": "select {name} and press {key} to power it on again.",
    "tui-demo-try-hang": "press {key} to hang the web server. Its health check will restart it.",
    "tui-demo-try-standby": "select {name} and press {key} to put it in standby, as for an upgrade.",
    "tui-demo-try-online": "select {name} and press {key} to bring it online again.",
    "tui-demo-try-add": "press {key} to add a web site. The address 192.168.100.101 is free.",
    "tui-demo-try-maintenance": "select {name} and press {key} for maintenance: the cluster leaves it alone.",
    "tui-demo-try-maintenance-end": "select {name} and press {key} to end the maintenance.",
    "tui-demo-try-history": "press {key} repeatedly to step back through what has happened.",
    "tui-demo-try-live": "press {key} to return to the present.",
    "tui-demo-try-config": "press {key} to see the configuration, its history and rollback.",
    "tui-demo-try-risks": "press {key} to review the remaining risks.",
    "tui-demo-try-help": "anything you like. Press {key} for all keys, including more faults.",
    "tui-demo-tip": "Tip: ",
    "tui-demo-tip-network": "eth1 (10.0.1.1, 10.0.1.2, ...) is free for a second heartbeat link.",
    "tui-demo-tip-fencing": "add fence_ipmilan to node1: ip 10.0.2.1, user admin, password letmein.",
    "tui-demo-tip-load-balancer": "the demo cannot run a load balancer, which requires IPVS and real servers.",
    "tui-demo-tip-configuration": "any URL that starts with http://alerts.example.com/ receives alerts.",
}
