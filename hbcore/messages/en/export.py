"""Messages of `hbctl config export pacemaker`: its output, its refusals, and what it cannot translate."""

COMMAND_OUTPUT = {
    "help-config-export": "Translate the configuration for Pacemaker and Corosync. This writes corosync.conf, cib.xml "
    "and the files that they need to a directory, and lists what has no equivalent. It refuses if Pacemaker would "
    "protect the data less than hbcored does. The cluster is not changed.",
    "example-config-export": "hbctl config export pacemaker --output pcmk\nhbctl config export pacemaker --config "
    "ha.d --output pcmk --address node1=10.0.0.1,10.0.1.1 --address node2=10.0.0.2,10.0.1.2",
    "help-export-format": "the software to translate the configuration for",
    "help-export-output": "directory for the new files; existing files are never overwritten",
    "help-export-address": "a node's IP address on each Corosync link; repeat it for every node (default: one link, "
    "between the node names)",
    "help-trust-witness": "let a witness become a Pacemaker node, which has the passwords and root access to the "
    "servers",
    "export-config-error": "{location}: {error} (fix this and try again; `hbctl config check {path}` lists all errors)",
    "export-address-syntax": "--address {value} is invalid. Write a node and its IP addresses, as in "
    "node1=10.0.0.1,10.0.1.1.",
    "export-address-mismatch": "Give --address for each of {nodes}, and for no unknown node. Each needs the same "
    "number of addresses, at most {limit}. All addresses must differ, and a link cannot mix IPv4 and IPv6.",
    "export-refused": "Nothing was written. Correct these errors, in a copy of the configuration if you prefer, and "
    "export it again.",
    "export-next": "Review the files, and install them as described in docs/reference/pacemaker.md. Never run "
    "Pacemaker and hbcored at the same time: both would start the resources.",
}

REFUSALS = {
    "export-drbd": "DRBD resource {name} relies on hbcored's fence-peer handler, without which stale data could be "
    "promoted: export the configuration without this group, and add it with ocf:linbit:drbd and DRBD's crm-fence-peer "
    "handler",
    "export-no-status": "{resource} has `has_status: false`, but Pacemaker probes every resource on every node: give "
    "the script a status action",
    "export-per-node": "{resource} has `per_node: true`, but Pacemaker stops a resource that it finds on several "
    "nodes: export the configuration without it, and add it as a clone",
    "export-exclusive-unfenced": "group {group} must never run twice, but without fencing, Pacemaker would start it "
    "as soon as its node is unreachable: add a fence device for each node with `hbctl fence add`",
    "export-unfenced-nodes": "there is no fence device for {nodes}, and Pacemaker recovers nothing until a lost node "
    "is fenced: add one with `hbctl fence add`",
    "export-lockout-uncovered": "group {group} writes to more than the reserved disks, but Pacemaker would start it "
    "while a node that is only locked out still runs it: replace storage fencing with a device that cuts power",
    "export-witness-untrusted": "as a Pacemaker node, witness {nodes} would have the passwords and root access to the "
    "servers: add --trust-witness if it is as well protected as they are",
    "export-guard-required": "group {group} requires the kernel guard, which Pacemaker lacks: add a fence device for "
    "each node, or remove `guard: required`",
    "export-takeover": "Pacemaker cannot delay the takeover of group {group} or wait for an administrator: remove "
    "`failover` if an immediate takeover is safe",
    "export-check-required": "group {group} may run only where check {name} passes, and Pacemaker has no such check: "
    "export the configuration without it, and add an agent that tests the same",
    "export-no-agent": "Pacemaker has no agent that can run {resource} in this form: replace it with an OCF agent or "
    "a systemd service",
    "export-script-unusable": "{path} cannot be run: `hbctl config check` shows the reason",
    "export-secret-unusable": "cannot use the secret in {path}: {reason}",
    "export-secret-value": "Pacemaker cannot read the secret {name} from a file: it must be one line of at most "
    "{limit} bytes that does not end in a space",
    "export-value": "Pacemaker cannot store the value of {name}: it has a control character, or is reserved",
    "export-unfencing": "Pacemaker restarts a node's resources when it first unfences the node with {agent}: stop the "
    "cluster before you migrate it",
    "export-fence-levels": "{node} has too many fence devices: Pacemaker tries at most {limit} in turn",
    "export-fence-batch-off": "Pacemaker would power {node} on again after these devices have fenced it: set "
    "`action: off` for all fence devices of the cluster",
}

DIFFERENCES = {
    "export-omitted": "{setting} has no equivalent, and is omitted",
    "export-unfenced": "fencing is disabled, and Pacemaker has no guard or address probe: group {group} can run twice "
    "for as long as a node hangs or is cut off",
    "export-watchdog": "the watchdog is omitted: Pacemaker needs sbd to reset a node that hangs",
    "export-hooks": "the hooks of group {group} are omitted: turn them into resources of the group, or into alert "
    "agents",
    "export-respawn": "Pacemaker does not keep {program} running: give it a systemd unit",
    "export-alerts": "alert targets are not part of the CIB: keep hbcore.yaml and its secrets on every node, and "
    "enable the service hbtui-pacemaker there, which sends the alerts",
    "export-failback-delay": "Pacemaker cannot delay a failback: group {group} returns as soon as its preferred node "
    "is online",
    "export-group-check": "check {name} has no equivalent: group {group} stays on a node on which it would fail",
    "export-kill-after": "`kill_after` is omitted: after a failure, Pacemaker gives {resource} its whole stop timeout",
    "export-settle": "`settle` is omitted: Pacemaker monitors {resource} directly after its start action, which must "
    "therefore wait until the service runs",
    "export-resource-check": "the check of {resource} has no equivalent: only its agent monitors it",
    "export-link-check": "check {name} becomes a clone of ocf:heartbeat:ethmonitor, which needs arping and bc on "
    "every node",
    "export-no-ping": "there is no ping node, and Pacemaker tests neither the gateway nor the carrier: a group stays "
    "on a node that has lost only its service network",
    "export-ldirectord": "the built-in load balancer is replaced by ldirectord, which cannot adopt a running one: "
    "install it on every node, and test the file with it",
    "export-source-address": "Pacemaker's agent cannot adopt the routes of the built-in {resource}: remove the "
    "resource before the migration, and add it again afterward",
    "export-agent-assumed": "{resource} cannot be run on this host, so the nodes are assumed to have {path}: run the "
    "export on a node to verify that",
    "export-instance-renamed": "{resource} is renamed to {id}, and its agent may derive the name of a PID file or a "
    "container from that: check its parameters",
    "export-script-status": "the `status` action of {resource} must tell a running from a stopped service: unlike "
    "hbcored, Pacemaker always relies on it",
    "export-node-names": "Corosync uses the node names as addresses: make sure that none resolves to a loopback "
    "address, or give --address",
    "export-link-omitted": "the link on {device} is omitted: give each node's address on it with --address",
    "export-token": "Corosync's token timeout is set to {seconds} s, the longer of deadtime and grace: it then takes "
    "{failover} s to declare a node lost, and no group fails over sooner",
    "export-token-delay": "Corosync's token timeout is set to {seconds} s, the longer of deadtime and grace: it then "
    "takes {failover} s to declare a node lost. A fencing delay adds up to {delay} s, so a failover may begin only "
    "after {total} s",
    "export-two-node": "after both nodes have been down, Pacemaker starts nothing until both are up again",
    "export-arbiter": "witness {node} has no fence device, so it becomes a quorum device: run corosync-qnetd there "
    "instead of Pacemaker, and corosync-qdevice on the other nodes",
    "export-witness-trusted": "on Pacemaker, the witness {node} becomes a full member, which gets the passwords and "
    "can run programs as root on every node: secure it like a server",
}

MESSAGES: dict[str, str] = COMMAND_OUTPUT | REFUSALS | DIFFERENCES
