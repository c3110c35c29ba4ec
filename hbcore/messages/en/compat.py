"""Messages of the heartbeat compatibility commands: cl_status, hb_standby, hb_takeover, send_arp and ha_propagate."""

MESSAGES: dict[str, str] = {
    "compat-unknown-program": "this program must be invoked under one of these names: {names}",
    # hb_standby, hb_takeover
    "standby-usage": "usage: hb_standby [all|local|foreign|failback]\nMove groups to the other node: all (default), "
    "local (those that prefer this node), foreign or failback (those that\nprefer the other node). Equivalent to "
    "`hbctl standby`, which can also show a plan (--dry-run) and act on another node.\nExits with 0 once the groups "
    "have moved; otherwise prints the reason and exits with 1. A node stays in standby until\n`hbctl online`.",
    "takeover-usage": "usage: hb_takeover [all|local|foreign|failback]\nMove groups to this node: all (default), "
    "local or failback (those that prefer this node), foreign (those that prefer\nthe other node). Equivalent to "
    "`hbctl takeover`, preceded by `hbctl online` if this node is in standby. Exits with 0\nonce the groups run on "
    "this node; otherwise prints the reason and exits with 1.",
    "compat-hb-gui": "hb_gui has been replaced by hbtui, which runs in the terminal and needs no password or port",
    "compat-bad-scope": "{value} is not one of all, local, foreign, failback",
    "compat-too-many-arguments": "too many arguments: {value}",
    # send_arp
    "send-arp-usage": "usage: send_arp [-i repeatinterval-ms] [-r repeatcount] [-p pidfile]\n                device "
    "src_ip_addr src_hw_addr broadcast_ip_addr netmask\nAnnounce an IPv4 address with gratuitous ARP: send a request "
    "and a reply repeatcount times (default 1), half of\nrepeatinterval-ms (default 1000) apart. src_hw_addr is 12 "
    "hex digits, with or without colons, or auto for the\ninterface's address. broadcast_ip_addr and netmask are "
    "ignored. pidfile (an absolute path) holds the PID until exit;\nanother send_arp recorded in it is terminated. "
    "hbcored announces its own virtual IPs automatically.",
    "send-arp-address": "{value} is not an IPv4 address",
    "send-arp-mac": "{value} is not a MAC address: use 12 hex digits, or auto",
    "send-arp-number": "{value} is not between {min} and {max}",
    "send-arp-device": "cannot send on {device}: {error}",
    "send-arp-pidfile": "cannot use {path} as the pidfile: {error}",
    # ha_propagate and `hbctl config copy`
    "propagate-usage": "usage: ha_propagate [--all] [--yes] [--config DIR] [[USER@]HOST...]\nCopy ha.cf and authkeys "
    "to the other nodes in ha.cf over SSH, showing the differences first. With --all, this is\nequivalent to `hbctl "
    "config copy`, which also copies the other files. Replaced files are saved as NAME.before.\nExits with 0 once all "
    "nodes have the files; otherwise prints the reason and exits with 1.",
    "propagate-local-invalid": "Nothing was copied, because the configuration has errors: {error}",
    "propagate-no-peers": "ha.cf lists no nodes other than {node}",
    "propagate-changes": "Changes on {node}:",
    "propagate-nothing": "{node}: nothing to do",
    "propagate-rejected": "nothing was replaced, because the resulting configuration would be invalid: {error}",
    "propagate-ask": "Apply them on {node}? [y/N]",
    "propagate-no-terminal": "nothing was replaced: confirmation requires a terminal or --yes",
    "propagate-next": "next: if hbcored is running, run `hbctl system reload` on each node to load the new "
    "configuration without interruption",
    "propagate-unnamed-server": "{host} claims to be {node}. In a cluster with a witness, a server's keys are copied "
    "only to a host that is addressed by its node name. Use {node}, with a Host entry in ~/.ssh/config if necessary.",
    "receive-name": "{name} is not a configuration file that can be copied",
    "receive-large": "{name} is larger than {max} bytes",
    "receive-failed": "{path}: {error}",
    # cl_status. The lines that scripts parse must match heartbeat's output; the others may be reworded.
    "cl-about": "Query hbcored with the commands of heartbeat's cl_status.",
    "cl-epilog": "sub-commands:\n  hbstatus [-v]                   whether the daemon is running on this node\n  "
    "listnodes [-n|-p] [-v]          list all nodes, normal nodes or ping nodes\n  nodestatus NODE                 "
    "active, up, init or dead; ping for a reachable ping node\n  nodetype NODE                   normal or ping\n  "
    "nodeweight NODE, nodesite NODE  always heartbeat's defaults: 100 and empty\n  listhblinks NODE [-v]           "
    "list the heartbeat links to a node\n  hblinkstatus NODE LINK          up or dead\n  clientstatus NODE CLIENT "
    "[MS]   always offline: hbcored has no heartbeat API clients\n  rscstatus                       none, local, "
    "foreign, all or transition\n  hbparameter -p NAME             a parameter's value, in ha.cf syntax\n\n-m prints "
    "human-readable output. Exit codes: 0 yes or success, 1 no or failure, 11 invalid parameters,\n12 no response "
    "within 5 s, 13 other errors; clientstatus also uses 2 and 3.",
    "cl-help-m": "print human-readable output",
    "cl-help-n": "list only normal nodes",
    "cl-help-p": "list only ping nodes; with hbparameter, precedes the parameter's NAME",
    "cl-help-v": "verbose output",
    "cl-argument-count": "wrong number of parameters for {command}: expected {expected}, got {count}",
    "cl-running": "Heartbeat is running on this machine.",
    "cl-stopped": "Heartbeat is stopped on this machine.",
    "cl-refuses": "Heartbeat is apparently running on this machine, but refuses my connection.",
    "cl-no-node": "unknown node {name}{hint}",
    "cl-no-link": "there is no link {link} to {name}; available: {known}",
    "cl-own-link": "{name} is this node, which has no link to itself; query {other} instead",
    "cl-one-way": "link {link} is one-way: heartbeats arrive from {name}, but {name} receives none",
    "cl-no-clients": "hbcored has no heartbeat API clients such as {client}; ipfail and pingd are built in",
    "cl-no-parameter": "unknown parameter {name}; available: {known}",
    "cl-no-name": "hbparameter requires -p NAME; available: {known}",
    "cl-some-groups": "this node runs {held} of {all} groups; see `hbctl status`",
    "cl-version": "version:\t{version}",
    "cl-managed": "managed by:\tharesources",
    "cl-is-node": "{name} is a {kind} node; its status is {state}.",
    "cl-is-type": "{name} is a {kind} node.",
    "cl-is-weight": "{name} has weight {value}: hbcored does not support node weights.",
    "cl-is-site": "{name} has no site: hbcored does not support sites.",
    "cl-is-link": "The link {link} to {name} is {state}.",
    "cl-is-client": "{client} on {name} is {state}.",
    "cl-is-holding": "This node holds: {state}.",
    "cl-is-parameter": "{name} is {value}.",
    "cl-links": "Links to {name}:",
    "cl-nodes": "Cluster nodes:",
}
