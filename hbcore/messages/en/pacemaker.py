"""Messages of the Pacemaker backend."""

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    # Connecting to Pacemaker
    "pcmk-stopped": "Pacemaker is not running on this node ({output}). Start it: systemctl start pacemaker, or pcs "
    "cluster start.",
    "pcmk-not-permitted": "Permission denied. Access to Pacemaker requires root or membership in the group haclient.",
    "pcmk-unreadable": "Pacemaker's tools returned invalid XML. Check the output of: crm_mon -1 --output-as=xml",
    "pcmk-tool-timeout": "{tool} did not finish within {seconds} s.",
    # Why a resource is not running
    "pcmk-why-no-dc": "The cluster has no designated controller (DC) because it is still starting or has lost quorum, "
    "so no actions are scheduled.",
    "pcmk-why-no-quorum": "This partition has no quorum, so it runs no resources.",
    "pcmk-why-no-device": "Pacemaker starts no resources because fencing is enabled and no fence device is configured",
    "pcmk-why-stop-all": "All resources are stopped by the cluster option stop-all-resources.",
    "pcmk-why-maintenance": "The cluster is in maintenance mode and does not start, stop or recover resources.",
    "pcmk-why-stopped": "{name} was stopped by an operator. Start it: hbctl group start {name}",
    "pcmk-why-stopped-member": "{name} is disabled (target-role=Stopped). Start it: hbctl resource enable {name}",
    "pcmk-why-unmanaged": "{name} is unmanaged or in maintenance, so the cluster does not start or promote it.",
    "pcmk-why-ticket": "Requires a ticket that is not granted to this cluster: {tickets}.",
    "pcmk-why-after": "Starts after {other}, which is not running.",
    "pcmk-why-needs": "Depends on {other}, which is not running.",
    "pcmk-why-nowhere": "No node can run it: {reasons}.",
    "pcmk-why-nowhere-failed": "No node can run it: {reasons}. Fix the cause, then retry: hbctl resource cleanup "
    "{name}",
    "pcmk-why-invalid": "No node can start it because its parameters are invalid: {reason}. Correct them: hbctl group "
    "edit. Then: hbctl resource cleanup {name}",
    "pcmk-why-failed": "Failed on {node}: {reason}. Nothing else is known to block it. To retry: hbctl resource "
    "cleanup {name}",
    "pcmk-node-silent": "Corosync has lost every link to {node}, and Pacemaker has not reacted yet.",
    "pcmk-why-unclean": "May still be running on {node}, which is unreachable. It starts elsewhere only after {node} "
    "is fenced.",
    "pcmk-why-unknown": "The reason is not known. If it does not start soon, check the scheduler's scores: "
    "crm_simulate --live-check --show-scores",
    "pcmk-why-multiple-active": "Active on several nodes at once: {nodes}. Check its data for corruption first.",
    "pcmk-why-orphan": "{name} was removed from the configuration but is still running.",
    "pcmk-why-blocked": "Blocked until an operator intervenes: {reason}. Fix the cause, then run: hbctl resource "
    "cleanup {name}",
    "pcmk-op-failed": "The last {task} on {node} failed: {reason}",
    "pcmk-failed-before": "Running. An earlier {task} failed on {node}: {reason}",
    "pcmk-failed-unknown": "reason unknown",
    "pcmk-group-unmanaged": "Unmanaged: the cluster monitors it but does not start or stop it.",
    # Why a node cannot run a resource
    "pcmk-ineligible-unclean": "{node} is unreachable and may still be running resources",
    "pcmk-ineligible-offline": "{node} is offline",
    "pcmk-ineligible-joining": "{node} is still joining",
    "pcmk-ineligible-shutdown": "{node} is shutting down",
    "pcmk-replica-in-standby": "{node} is in standby, so its replica is stopped. Run `hbctl online {node}`, and once "
    "the replica has caught up, `hbctl group promote {group} {node}`",
    "pcmk-ineligible-maintenance": "{node} is in maintenance mode",
    "pcmk-ineligible-standby": "{node} is in standby",
    "pcmk-ineligible-unhealthy": "{node} has health status red",
    "pcmk-ineligible-failed": "it failed on {node}: {reason}",
    "pcmk-ineligible-banned": "{id} bans it from {node}",
    "pcmk-ineligible-banned-until": "{id} bans it from {node} until {until}",
    "pcmk-ineligible-no-location": "no location constraint allows it on {node}",
    # Nodes and links
    "pcmk-node-fencing": "Being fenced.",
    "pcmk-node-unclean": "Unreachable, and may still be running resources. They start elsewhere only after it is "
    "fenced.",
    "pcmk-node-fenced": "Fenced.",
    "pcmk-node-left": "Cluster services were stopped cleanly.",
    "pcmk-node-failed": "The resource that runs this node, or connects to it, has failed.",
    "pcmk-node-guest-stopped": "The resource {resource}, which runs this node, is stopped.",
    "pcmk-node-maintenance": "The cluster does not start, stop or recover its resources.",
    "pcmk-node-on-fail": "A resource with on-fail=standby failed on it.",
    "pcmk-node-health": "Node health is red, so the cluster may keep resources off it.",
    "pcmk-link-down": "Corosync gets no response on this link. The cable, the switch or the node is down.",
    # Alarms
    "pcmk-alarm-unclean": "{node} is unreachable. Its resources are blocked until it is fenced",
    "pcmk-alarm-unclean-alive": "{node} is running, but the state of its resources is unknown. Pacemaker is still "
    "starting there, has failed, or could not stop a resource",
    "pcmk-alarm-not-fenced": "{node} is unreachable and could not be fenced. Its resources are blocked",
    "pcmk-alarm-fencing": "{node} is being fenced, after which its resources start elsewhere",
    "pcmk-alarm-fenced": "{node} is down and has been fenced",
    "pcmk-alarm-lost": "{node} is unreachable",
    "pcmk-alarm-link": "Corosync link {link} to {nodes} is down",
    "pcmk-alarm-failed": "{resource}: {task} failed on {nodes}: {reason}",
    # Protection gaps
    "pcmk-gap-disabled": "Fencing is disabled (stonith-enabled=false): after a network partition, both sides may run "
    "the same resource.",
    "pcmk-gap-no-device": "No fence device is configured: an unreachable node cannot be fenced.",
    "pcmk-gap-node": "No fence device covers {nodes}, or each of the fencing levels has a device that does not. "
    "Failover from a node that cannot be fenced needs manual confirmation.",
    "pcmk-gap-stopped": "No fence device is running: an unreachable node cannot be fenced.",
    # Events
    "pcmk-done": "{resource}: {task} on {node} ({seconds} s)",
    "pcmk-failed": "{resource}: {task} on {node} failed: {reason}",
    "pcmk-peer-lost": "{node} is unreachable",
    "pcmk-fenced": "{node}: {action} requested by {by}: {state}",
    "pcmk-changed": "The configuration was changed with {tool} on {node}",
    # The service hbtui-pacemaker
    "pcmk-service-missing": "With Pacemaker, alerts and history need the service hbtui-pacemaker on every node. Run "
    "there: systemctl enable --now hbtui-pacemaker. If that unit does not exist, first run: hbctl system install "
    "service --pacemaker",
    "pcmk-service-started": "hbtui-pacemaker {version} started",
    "pcmk-not-responding": "Pacemaker or Corosync is not responding on {node}: {reason}",
    "pcmk-not-joined": "the node has not joined a cluster that has a designated controller (DC)",
    "pcmk-history-remote": "With Pacemaker, each node records the history of the whole cluster. For that of {node}, "
    "connect to it with --host.",
    "pcmk-alerts-loaded": "alert recipients in {path}: {count}",
    "pcmk-alerts-invalid": "{location}: {error}. Alerts may not reach every recipient",
    "pcmk-alerts-local": "Pacemaker does not distribute this file, and any node may have to send an alert. Repeat the "
    "command for every other node, with --host root@NODE. No reload is needed",
    "pcmk-alerts-written": "{path} was updated on {node}.",
    "pcmk-alert-all-nodes": "--all-nodes is not supported with Pacemaker. For each node, run: hbctl alert test --host "
    "root@NODE",
    "pcmk-report-attachments": "With --output or --json, the report includes the CIB, corosync.conf and this node's "
    "logs.",
    "pcmk-report-no-attachments": "The CIB, corosync.conf and the logs are missing: {reason}",
    # Operator commands
    "pcmk-no-files": "Pacemaker manages this host, and there is no ha.cf to check. Use `crm_verify --live-check`.",
    "pcmk-already-manages": "Pacemaker already manages this host.",
    "pcmk-scope": "The scope {scope} requires hbcored. With Pacemaker, use `hbctl group move GROUP NODE`.",
    "pcmk-undo": "the earlier overrides are restored",
    "pcmk-undo-changed": "The change cannot be undone, because the configuration has changed since.",
    "pcmk-undo-not-archived": "The earlier configuration is no longer in {path}. Try another node.",
    "pcmk-quorum-kept": Plural(
        "Quorum is kept: {left} vote, {needed} needed.",
        "Quorum is kept: {left} votes, {needed} needed.",
        by="left",
    ),
    "pcmk-quorum-lost": Plural(
        "Quorum is lost: {left} vote, {needed} needed. no-quorum-policy={policy} then applies.",
        "Quorum is lost: {left} votes, {needed} needed. no-quorum-policy={policy} then applies.",
        by="left",
    ),
    "pcmk-no-group": "{group} does not exist in the cluster.",
    "pcmk-temp-file-failed": "Cannot write a temporary copy of the configuration: {path}: {error}",
    "pcmk-node-unavailable": "Unknown or offline node: {node}.",
    "pcmk-fence-not-pending": "The cluster is not waiting for {node} to be fenced.",
    "pcmk-no-device": "No fence device or complete fencing level can fence {node}. Configure one, for example with "
    "hbctl group add stonith:AGENT. If you have verified that {node} is powered off: hbctl fence confirm {node}",
    "pcmk-power-off-warning": "{node} will be fenced immediately, without a clean shutdown. Fence device: {devices}",
    "pcmk-not-fenced": "{node} was not fenced. Details: stonith_admin --history {node}. If you have verified that it "
    "is powered off: hbctl fence confirm {node}",
    "pcmk-command-failed": "{command} exited with code {exit}.",
    "pcmk-needs-node": "Specify the node: {command} NODE",
    "pcmk-refused": "Pacemaker rejected the request: {reason}",
    "pcmk-constraint-stays": "the location constraint stays until `hbctl group unpin {group}`",
    "pcmk-constraint-expires": "the location constraint expires after {duration}. Pacemaker may then stop and move "
    "{group}, unattended",
    "pcmk-command": "{command}",
    "pcmk-reasons": "{reasons}",
    "pcmk-refused-unmanaged": "{group} is unmanaged, so the cluster does not start or stop it. First run: hbctl "
    "maintenance off --group {group}, hbctl maintenance off, or pcs resource manage {group}",
    "pcmk-already-configured": "The cluster is already configured that way.",
    "pcmk-already-running": "{group} is already running on {node}.",
    "pcmk-still-standby": "{node} is still in standby. Check its attributes: cibadmin --query --scope nodes",
    "pcmk-result-on-fail": "{node} is still in standby, because a resource with on-fail=standby failed on it. Run "
    "`hbctl group cleanup GROUP`.",
    "pcmk-result-running": "{group} is running on {nodes}.",
    "pcmk-parameter": "{name} is not a Pacemaker fence device parameter.",
    "pcmk-result": "{group}: {state}. {reason}",
    # Instances, roles and monitors
    "pcmk-why-not-here": "An instance is stopped because {reasons}.",
    "pcmk-why-not-here-failed": "An instance is stopped because {reasons}. Fix the cause, then retry: hbctl resource "
    "cleanup {name}",
    "pcmk-why-needs-primary": "Depends on the primary of {other}, which has none (constraint {id}).",
    "pcmk-why-colocated": "Constraint {id} ties it to {other} on {nodes}.",
    "pcmk-why-unpromotable": "No instance can be promoted: {reasons}.",
    "pcmk-why-stopped-indirectly": "{name} inherits target-role=Stopped from the resource defaults, a template, a "
    "shared attribute set or a rule.",
    "pcmk-ineligible-promotion-banned": "{id} bans its promotion on {node}",
    "pcmk-ineligible-no-score": "its agent has set no promotion score on {node}",
    "pcmk-ineligible-negative-score": "its promotion score on {node} is negative",
    "pcmk-ineligible-scores": "other constraints or scores prevail (see crm_simulate --live-check --show-scores)",
    "pcmk-role-promoted": "promoted, promotion score {score}",
    "pcmk-role-unpromoted": "unpromoted, promotion score {score}",
    "pcmk-monitor-disabled": "Its monitor is disabled, so a failure would go unnoticed.",
    "pcmk-monitor-missing": "It has no recurring monitor for its role, so a failure would go unnoticed.",
    "pcmk-alarm-monitor-disabled": "The monitor of {resources} is disabled, so a failure would go unnoticed",
    "pcmk-alarm-instances": "{group} runs {running} of {wanted} instances. {reason}",
    "pcmk-alarm-no-primary": "{group} has no primary. {reason}",
    "pcmk-alarm-few-primaries": "{group} has {count} of {wanted} primaries. {reason}",
    "pcmk-alarm-demoted": "{group} is not promoted because of target-role=Unpromoted",
    "pcmk-instances": "{running} of {wanted} instances",
    "pcmk-instances-short": "{running} of {wanted}",
    "pcmk-promoted-on": "promoted on {nodes}",
    "pcmk-primary-short": "primary {nodes}",
    "pcmk-no-primary": "no primary",
    "pcmk-node-attributes": "node attributes",
    # Plans
    "pcmk-set-meta": "set {values}",
    "pcmk-left-unmanaged": "Ending maintenance does not reset is-managed=false. For that, run: pcs resource manage "
    "{names}",
    "pcmk-effect-switchover": "demoted on {source}, then promoted on {target}",
    "pcmk-effect-demote": "demoted, and no other instance is promoted",
    "pcmk-effect-promote": "promoted",
    "pcmk-quorum-tie": "Quorum is kept with half of the votes, because of auto_tie_breaker.",
    "pcmk-quorum-unknown": "Only root can read Corosync's votes. This forecast assumes that quorum is kept.",
    "pcmk-would-not-move": "Pacemaker would not move {group} to {node}: {reason}",
    "pcmk-would-not-promote": "Pacemaker would not promote {group} on {node}: {reason}",
    "pcmk-move-replica": "{group} already has an unpromoted instance on {node}. To make it the primary: hbctl group "
    "promote {group} {node}",
    "pcmk-name-instance": "{name} is cloned. Specify one of its instances: {names}",
    "pcmk-not-running": "{name} is not running, so it cannot be restarted.",
    "pcmk-old-schema": "The configuration uses the schema {schema}, which lacks the role Promoted. Upgrade it first: "
    "cibadmin --upgrade --force",
    "pcmk-old-feature-set": "The configuration has no crm_feature_set, or one of Pacemaker 1.1, and cannot be patched. "
    "Wait until the cluster has a designated controller (DC) with Pacemaker 2.1 or later.",
    "pcmk-disable-instance": "{name} is one instance of a clone. To stop only that one: hbctl group ban {group} NODE",
    # Postconditions
    "pcmk-result-unclean": "{group} was last seen on {nodes}, which is unreachable and has not been fenced.",
    "pcmk-result-not-standby": "{node} is not in standby, because another attribute overrides that. Check: "
    "crm_attribute --node {node} --name standby --lifetime reboot --query",
    "pcmk-result-offline": "{node} is no longer in standby, but it is offline. Start Pacemaker there.",
    "pcmk-result-maintenance": "{name} is still in maintenance, because a rule or another attribute set keeps it so.",
    "pcmk-result-no-maintenance": "{name} is not in maintenance, because a rule or another attribute set overrides "
    "that.",
    "pcmk-result-managed": "{group} is still managed, because a rule or a shared attribute set overrides the change.",
    "pcmk-result-unmanaged": "{group} is still unmanaged. End any maintenance of the cluster or of its node, or run: "
    "pcs resource meta {group} is-managed=true",
    "pcmk-result-enabled": "{group} may still start, because a rule or a shared attribute set overrides its "
    "target-role.",
    "pcmk-result-promoted": "{group} is promoted on {nodes}.",
    "pcmk-result-no-constraint": "The location constraint of {group} for {node} is not in effect.",
    "pcmk-result-constraint": "{group} still has a location constraint from a move or ban for {node}.",
    "pcmk-result-failures": "{name} still has failures on record, or has failed again.",
    "pcmk-result-failed": "{resource}: {task} failed on {node}: {reason}. Fix the cause, then run: hbctl resource "
    "cleanup {resource}",
    "pcmk-result-node-maintenance": "{node} is in maintenance, so Pacemaker leaves its resources alone",
    "pcmk-result-not-restarted": "Not restarted: {names}.",
    "pcmk-pin-removed": "The pin of {group} to {node} was removed, so that it cannot take effect later.",
    "pcmk-pin-mandatory": "The pin of {group} keeps the score INFINITY, so Pacemaker returns it to {node} whenever "
    "it can. To end that: hbctl group unpin {group}",
    # Redundancy, and changes that cannot take effect
    "pcmk-failover-blocked": "Group {group} cannot fail over: {reasons}.",
    "pcmk-alarm-monitor-missing": "No recurring monitor covers {resources} in its current role, so a failure would go "
    "unnoticed",
    "pcmk-refused-isolated": "The partition of {node} has no quorum or no designated controller (DC). A change made "
    "there would not reach the other nodes, and could overwrite their configuration when they rejoin. Use a node that "
    "has quorum.",
    "pcmk-change-isolated": "The partition of {node} has no quorum or no designated controller (DC). When the other "
    "nodes rejoin, this change may be lost, or may overwrite their configuration.",
    "pcmk-change-deferred": "{group} is unmanaged or in maintenance, so Pacemaker does not act on the change until "
    "that ends.",
    "pcmk-result-blocked": "The change is stored, but Pacemaker cannot carry it out for {names}. Details: crm_simulate "
    "--live-check --run",
    "pcmk-result-stop-pending": "The request is stored, and Pacemaker stops {group} as soon as it can. To cancel it: "
    "hbctl group start {group}",
    # Editing groups
    "pcmk-bad-resource": "`{value}` is not a valid resource. Use an IP address, a service or CLASS:NAME, where CLASS "
    "is one of: {known}.",
    "pcmk-parameters-ocf-only": "`{value}`: only OCF agents take parameters. Use ocf:PROVIDER:NAME::PARAMETER=VALUE.",
    "pcmk-parameter-unnamed": "`{value}`: {argument} needs a parameter name, such as ip={argument}.",
    "pcmk-name": "{name} is not a valid group name: use a letter followed by letters, digits, dots or dashes.",
    "pcmk-name-used": "The name {name} is already used in the configuration. Choose another.",
    "pcmk-primitive-add": "{group} is a single resource, not a group. Create a group for the new resource: hbctl "
    "group add",
    "pcmk-primitive-rename": "{group} is a single resource and cannot be renamed.",
    "pcmk-option": "{option} is not supported with Pacemaker.",
    "pcmk-no-kill-after": "{option} requires hbcored. With Pacemaker, set TimeoutStopSec= in the unit.",
    "pcmk-no-settle": "{option} requires hbcored. With Pacemaker, the start action must wait until the service runs.",
    "pcmk-needs-status": "{option} requires hbcored. Pacemaker probes every resource, so a script needs a status "
    "action.",
    "pcmk-no-per-node": "{option} requires hbcored. With Pacemaker, give the service its own group with --clone yes.",
    "pcmk-schema-violation": "Rejected by Pacemaker's schema: {reason}",
    "pcmk-address-used": "{ip} is already used by {group}.",
    "pcmk-no-script": "Script {kind} not found in /etc/init.d.",
    "pcmk-no-script-near": "Script {kind} not found in /etc/init.d. Did you mean {closest}?",
    "pcmk-no-fence-agent": "{name} returned no metadata. Install the fence agents (<package:fence-agents>). To "
    "list them: hbctl agent list --class stonith",
    "pcmk-host_list": "Space-separated list of the nodes that it can fence. By default, the device is queried.",
    "pcmk-host_map": "Maps node names to the device's port names: node1:plug1;node2:plug2",
    "pcmk-not-stopped": "Nothing was changed. Resources must stop before they are removed, and these did not: "
    "{names}. {reason}",
    "pcmk-stopping": "Stopping {names}...",
    "pcmk-awaiting-transition": "Waiting for Pacemaker to act on the change...",
    "pcmk-cib-updated": "Pacemaker's configuration was updated.",
    "pcmk-interrupted": "it is ordered after a resource that is being removed",
    "pcmk-timeouts": "timeouts: {times}",
    "pcmk-constraint-starts-after": "{group} starts after {other}.",
    "pcmk-constraint-runs-with": "{group} runs on the same node as {other}.",
    "pcmk-constraint-prefers-apart": "{group} avoids the node of {other} if possible.",
    "pcmk-constraint-always-apart": "{group} never runs on the same node as {other}.",
    "pcmk-constraint-nodes": "{group} runs only on {nodes}",
    "pcmk-constraint-other": "Constraint {id} applies to {names}.",
    "pcmk-fencing-level": "Fencing level {id} uses {device}.",
    "pcmk-template": "{name} inherits its agent or parameters from elsewhere in the configuration. Edit it with "
    "Pacemaker's own tools.",
    "pcmk-constraint-prefers": "{group} prefers {other}.",
    "pcmk-busy": "Pacemaker still has pending actions.",
}
