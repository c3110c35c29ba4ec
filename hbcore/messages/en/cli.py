"""Messages of hbctl: help texts, errors, prompts and status output."""

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    # Options and arguments
    "help-socket": "control socket of the daemon (default: hbcore.sock in HBCORE_RUNTIME or /run/hbcore)",
    "help-host": "connect to another host over SSH, or to a cluster that is saved in hbtui.conf",
    "help-json": "print JSON",
    "help-sudo": "run hbctl through sudo on the target host",
    "help-since": "start time: 10m, 2h or 3d (ago), 14:05, 2026-11-22T14:05, or Unix seconds",
    "help-maintenance-mode": "on: do not start, stop or recover resources; off: resume",
    "help-maintenance-group": "apply only to the named group",
    "stop-group-maintenance": "{group} is in maintenance and was left as it is",
    "help-maintenance-node": "apply only to the named node (default: the whole cluster)",
    "help-group-resource": "as in haresources: 192.168.100.100/24/eth0, Filesystem::/dev/sdb1::/srv::ext4, "
    "systemd:apache2, ocf:heartbeat:mysql::datadir=/srv/mysql",
    "help-group-prefer": "preferred node (default for a new group: where its services already run, or else the node "
    "with the fewest groups)",
    "help-group-nodes": "the only nodes that may run it; the others need neither its software nor its disks "
    "('' for all)",
    "help-group-set-name": "name of the group, as in `hbctl group move web node2`",
    "help-group-note": "comment to write above the group in haresources",
    "help-group-policy": "resource policy in hbcore.yaml, as RESOURCE:KEY=VALUE, such as mysql:stop_timeout=120",
    "help-group-add-resource": "add a resource at the end of the group (a virtual IP goes after the existing virtual "
    "IPs)",
    "help-group-after": "insert the resource of the preceding --add after this resource",
    "help-group-set": "replace OLD with NEW",
    "help-group-resource-check": "health check of a resource, such as apache2 http=http://127.0.0.1/. The keys are the "
    "options of `hbctl resource check`; '' instead of KEY=VALUE removes the check",
    "help-group-set-check": "check that a node must pass to run the group, such as haproxy tcp=80. The keys are the "
    "options of `hbctl group check`; '' instead of KEY=VALUE removes the check",
    "help-group-start-order": "reorder existing resources: repeat this option for each one, in the new start order",
    "help-group-remove-resource": "remove this resource",
    "help-group-comments": "keep the group's comments in haresources",
    "help-config": "Validate, show, change and restore the configuration.",
    "help-config-copy": "Copy one node's configuration to the others over SSH. Use it after editing the files by hand, "
    "or to repair a node that missed a change. It shows the differences first, keeps replaced files as NAME.before, "
    "and never displays keys. Scripts in resource.d are not copied.",
    "example-config-copy": "hbctl config copy\nhbctl config copy --host admin@node1 --sudo --yes node3",
    "help-config-copy-nodes": "The nodes to copy to. By default, all other nodes in ha.cf.",
    "help-config-copy-all": "Copy all files and shared secrets (the default), or only ha.cf and the keys.",
    "help-node-add": "Add a node to the running cluster. hbtui must be installed on it. The command checks it over "
    "SSH, copies the configuration and the shared secrets, enables and starts hbcored, and lists what is missing for "
    "full protection, such as a fence device. No group is stopped. Repeat the command to resume it.",
    "example-node-add": "hbctl node add root@node3\nhbctl node add node3 --witness --host admin@node1 --sudo",
    "help-node-remove": "Remove a node that is stopped or powered off. Stop it first with `hbctl cluster stop --host "
    "NODE`. No group is stopped. The keys are then rotated over SSH.",
    "example-node-remove": "hbctl node remove node3",
    "help-node-replace": "Replace a node that is stopped or powered off. The new node is set up as by `hbctl node "
    "add`, and becomes the preferred node of the old node's groups.",
    "example-node-replace": "hbctl fence confirm node2\nhbctl node replace node2 root@node5",
    "help-node-cancel": "Revert an interrupted change to the node list. To complete the change instead, repeat its "
    "command.",
    "example-node-cancel": "hbctl node cancel",
    "help-node-old": "The node to remove.",
    "help-node-new": "The SSH target of the new node. Its `uname -n` becomes its node name.",
    "help-node-old-address": "For unicast heartbeats: the address of the node to remove, if its name does not resolve "
    "to it.",
    "help-node-ucast": "For unicast heartbeats: the interface and the address of the new node. They are detected "
    "unless --no-copy is given.",
    "help-node-no-copy": "Only change the node list, without contacting the new node.",
    "help-node-witness": "Add it as a witness, which votes but runs no groups.",
    "node-already-member": "{node} is already in the cluster",
    "node-other-role": "{node} is already in the cluster, in the other role (server or witness). To change that, stop "
    "it, run `hbctl node remove {node}`, and add it again",
    "node-not-member": "{node} is not in the cluster, whose nodes are {nodes}",
    "node-nothing-to-cancel": "no node change is pending; the cluster's nodes are {nodes}. To revert a completed "
    "change, use `hbctl node remove` or `hbctl node add`",
    "node-no-subnet": "{node} has no address in the subnet that carries heartbeats on {device} ({subnets}). If it is "
    "reached through a router, use --ucast {device} ADDRESS",
    "node-new-running": "hbcored is running on {node} with another node list. Run `hbctl cluster stop --host {node}` "
    "first",
    "node-step-load": "load the node list {nodes} on all running nodes",
    "node-loading": "Loading the node list (step {step} of {steps})...",
    "node-waiting": "Waiting for {node} to join...",
    "node-joined": "{node} has joined the cluster.",
    "node-offer-test": "{node} is untested for {groups}. Only a start proves a standby, so test each when you can "
    "interrupt it: `hbctl group test {group}`",
    "node-start-after-copy": "{node} has not joined yet. To copy the configuration to it and start it, run `hbctl node "
    "add {node}`",
    "node-no-config": "{path} does not exist. Run `hbctl config init` to create a configuration",
    "node-down": "{node} is down, but all remaining nodes must be up to change the node list. Start it, or remove it "
    "first with `hbctl node remove`",
    "node-remove-self": "{node} is this node. Run `hbctl cluster stop`, then run this command on another node",
    "node-remove-running": "{node} is still running. Run `hbctl cluster stop` on it first",
    "node-remove-unfenced": "{node} is unreachable and may still be running. If you are sure that it is powered off, "
    "run `hbctl fence confirm {node}` and try again",
    "node-listed": "cluster nodes: {nodes}",
    "node-start": "{node} has not joined yet, because it has no systemd. Start hbcored on it, also at boot",
    "node-old-address": "cannot tell which ucast line in ha.cf belongs to {node}, because its name does not resolve to "
    "any of their addresses. Use --old-address IP",
    "node-loses-home": "{node} will no longer be the home of {group}, which then stays down until you run `hbctl group "
    "move {group} NODE`",
    "node-old-may-run": "{group} may still be running on the {node} that was lost, and could then run twice. Power "
    "that machine off, even if you have reinstalled it. Run `hbctl fence confirm {node}` while it is off, and then add "
    "the node again",
    "node-confirm-again": "{node} no longer counts as fenced, so exclusive groups may be unmonitored. If it is still "
    "off, run `hbctl fence confirm {node}` again",
    "node-removed-old-config": "{node} still has its old configuration. Before starting hbcored on it, delete that "
    "configuration or add the node again",
    "node-removed-has-gates": "To use the services on {node} without the cluster, run `hbctl system remove-gates` "
    "there",
    "node-removed-has-keys": "The keys on {node} remain valid until you run `hbctl cluster rotate-key`",
    "node-step-rotate": "Then rotate the keys, if all remaining nodes can be reached over SSH",
    "node-keys-not-rotated": "The keys could not be rotated: {reason}",
    "node-remove-limited": "{node} is one of only two nodes of group {group}. Use `hbctl node replace`, or run "
    "`hbctl group edit {group} --nodes NODE,...` first",
    "node-remove-preferred": "{node} is the preferred node of group {group}. Run `hbctl group edit {group} --prefer "
    "NODE` first",
    "node-ucast": "the cluster uses ucast heartbeats, so the address of {node} is required: --ucast DEVICE ADDRESS",
    "node-name": "{text}",
    "node-list-mismatch": "the node list in ha.cf ({nodes}) differs from the running cluster's ({running}) by more "
    "than one change. Restore the running list in ha.cf and try again",
    "node-change-pending": "the node list in ha.cf ({nodes}) has not been loaded. First repeat that change, or revert "
    "it with `hbctl node cancel`",
    "node-lost-during-change": "{node} is down, and may still have the old node list. If it does "
    "not rejoin, run `hbctl config copy {node}`. On that node, stop hbcored, run `hbctl config apply --local "
    "--force`, and start it again",
    "node-change-rolled-back": "the change to the node list was rolled back: {reason}",
    "node-no-daemon": "hbcored is not running on this node, so the state of the other nodes is unknown. Run this on a "
    "node where it is running, or use --local to change only the local configuration",
    "node-local-running": "the node list cannot be changed with --local while hbcored is running, because the other "
    "nodes would load it unchecked. Omit that option, or stop hbcored on all nodes first",
    "node-list-not-loaded": "{nodes} did not load the new node list. On each of them, check `hbctl events`, then run "
    "`hbctl system reload`",
    "node-change-local-only": "the change was committed on this node only",
    "help-cluster-rotate-key": "Install new heartbeat and tunnel keys on all nodes. Each node is reached over SSH, "
    "and no heartbeat is lost. An interrupted rotation is harmless, and can be run again.",
    "example-cluster-rotate-key": "hbctl cluster rotate-key\nhbctl cluster rotate-key --host admin@node1 --sudo",
    "key-plan": "Install a new heartbeat key and new tunnel credentials on {nodes}",
    "key-rotated": "The new keys are in place on {nodes}.",
    "help-key-nodes": "SSH targets of the other nodes, if they differ from the node names",
    "key-config-invalid": "The configuration in {path} has errors, so the key was not renewed. Run `hbctl config check "
    "{path}`.",
    "key-differs": "{first} and {node} sign with keys that the other's authkeys lacks, so nothing was changed. "
    "Restore the key that is in use on both, and run the command again.",
    "key-roles-differ": "{first} and {node} list different witnesses, so nothing was changed. Run `hbctl config copy`"
    " on the server that has the correct files, and run the command again.",
    "key-limit-reached": "authkeys already has the maximum of {max} keys. Remove the unused ones.",
    "key-not-accepted": "{node} did not accept the new keys: {reason} Heartbeats are not affected. Fix the problem "
    "and run the command again.",
    "key-step-1": "{nodes}: new key added",
    "key-step-2": "{nodes}: signing with the new key",
    "key-step-3": "{nodes}: old keys removed",
    "reload-unconfirmed": "hbcored did not confirm the reload within {seconds} s.",
    "help-local": "commit the change on this node only, without asking the others; they fetch it later",
    "help-resource-name": "resource name from `hbctl status`, or a unique prefix",
    "help-resource-group": "the resource's group, if several groups have a resource of that name",
    "help-output-resource": "resource name from `hbctl status` or a unique prefix, or `hooks` for the groups' hooks",
    "help-operation": "show only this operation",
    "help-output-event": "show only the hooks of this event",
    "help-class": "list only this class; stonith lists the fence agents",
    "help-config-directory": "configuration directory (default /etc/ha.d)",
    "severity-error": "error",
    "severity-warning": "warning",
    "severity-note": "note",
    "help-stdio": "Serve the API on standard input and output. hbctl and hbtui run this command on a node over SSH.",
    "example-stdio": "hbctl stdio --role viewer",
    "help-stdio-direct": "handle administrative requests with your own privileges, without the daemon",
    "help-one-node": "default: the connected node",
    "help-group-name": "group name from `hbctl status`, or a unique prefix",
    "help-group-node": "target node (default: chosen by the cluster)",
    "consent-required": "this plan can power off a node or put data at risk, so nothing was changed. To consent, run "
    "the hbctl command in a terminal, without a pipe or --json, or add --yes",
    "consent-required-for": "{hazard} It was not run. To consent, run it in a terminal, without a pipe or --json, or "
    "add --yes.",
    "hazard-fence": "This command can get {node} fenced, which is not known to be off.",
    "hazard-takeover": "This command can start {group} a second time, because it may still be running on {nodes}.",
    "hazard-unfenced-start": "This command can start resources a second time, because they may still be running on "
    "{nodes}.",
    "hazard-confirm-off": "This command confirms {nodes} as off. If that is wrong, it can corrupt shared data.",
    "hazard-forced-version": "This command replaces a version of the configuration that another node may still use, so "
    "it can start a resource twice.",
    "hazard-discard": "This command destroys the writes that only {node} has.",
    "hazard-no-gates": "This command lets systemd start the cluster's services on {node}, even while another node runs "
    "them.",
    "hazard-end-alarm": "This command ends the alarm that the data of {group} may be corrupted.",
    "hazard-confirm-state": "This command lets every exclusive group start that is not stopped now.",
    "state-not-lost": "{node} has its stored state. Run this command on the node that the alarm names.",
    "cleanup-ends-alarm": "this ends the alarm about a stray copy of {group}, which may have damaged its data",
    "help-fence-node": "full node name or short host name",
    "help-role": "limit this connection to a role; viewer is read-only",
    "help-dry-run": "show the plan without executing it",
    "help-wait": "wait until the command has taken effect (the default)",
    "help-timeout": "how long to wait for the effect (default 60)",
    "help-reason": "reason to record with the event",
    "help-yes": "do not ask for confirmation, and consent even if the plan can power off a node or put data at risk",
    "usage-equivalent": "{value} belongs to {software}. The equivalent is: {line}{remark}",
    "hint-closest": "; closest match: {closest}",
    "usage-pasted": "{number} ({name}) was probably pasted: retype it in ASCII",
    "usage-not-utf8": "the text is not UTF-8: set the terminal's encoding to UTF-8, or type it in ASCII",
    "usage-nearest": "'{value}' is not recognized; did you mean {closest}?",
    "usage-invalid-choice": "'{value}' is not recognized; choose from {known}",
    "usage-socket-or-host": "use --socket or --host, not both",
    "saved-cluster-needs-node": "{name} is a cluster, but this command acts on one node. Name the node, or give --host "
    "one of: {targets}",
    "saved-cluster-invalid": "the saved cluster {name} has an invalid node: {error}",
    "usage-scope": "'{value}' is not a valid scope; did you mean {closest}?",
    "usage-after": "--after must follow an --add",
    "usage-duration": "{value} is not a duration of up to {limit}: use a number and a unit, such as 90s, 10m or 1h",
    "usage-standby-duration": "--for requires a scope; standby itself lasts until `hbctl online`",
    # Names and times
    "unknown-node": "Unknown node {value}; closest match: {closest}.",
    "unknown-node-list": "Unknown node {value}. The nodes are: {names}.",
    "unknown-node-none": "Unknown node {value}. There are no nodes.",
    "unknown-group": "Unknown group {value}; closest match: {closest}.",
    "unknown-group-list": "Unknown group {value}. The groups are: {names}.",
    "unknown-group-none": "Unknown group {value}. There are no groups.",
    "ambiguous-node": "{value} is ambiguous: it matches {matches}.",
    "group-of-resource": "{value} is a resource in group {groups}. Specify the group instead.",
    "ambiguous-group": "{value} is ambiguous: it matches {matches}.",
    "unknown-resource": "Unknown resource {value}; closest match: {closest}.",
    "unknown-resource-list": "Unknown resource {value}. The resources are: {names}.",
    "unknown-resource-none": "Unknown resource {value}. There are no resources.",
    "ambiguous-resource": "{value} is ambiguous: it matches {matches}.",
    "resource-in-groups": "{resource} is in several groups ({groups}). Select one with --group.",
    "bad-period": "the period ends before it begins. Give an earlier --since than {since}, or a later --until.",
    "bad-time": "{value} is not a valid time. Use 10m, 2h or 3d (ago), 14:05, 2026-11-22T14:05, or Unix seconds.",
    "no-such-path": "{path} does not exist. Run `hbctl config init` to create a configuration.",
    "path-failed": "{path}: {error}.",
    "path-denied": "{path}: {error}. Add --sudo, or run the command as root.",
    "agents-local": "hbcored is not running on this node. Listing the locally installed agents.",
    "not-a-config-file": "{path} is not a configuration file. Specify the configuration directory, or {names} in it.",
    "only-pacemaker": "{option} requires Pacemaker.",
    "only-local": "{command} works only on the local host, so it does not accept --host or --socket.",
    "output-failed": "Cannot write the output: {error}.",
    # Configuration changes
    "group-config-invalid": "{location}: {error}. Fix this error before editing the configuration.",
    "group-no-preferred-node": "{path} lists no nodes. Specify the preferred node with --prefer.",
    "group-bad-policy": "{value} is not a valid policy. Use RESOURCE:KEY=VALUE, such as mysql:stop_timeout=120. "
    "The keys are: {keys}.",
    "group-bad-check": "{value} is not a valid check setting. Use KEY=VALUE, such as tcp=80. The keys are: {keys}.",
    "ask-password": "{name}:",
    "group-masked": "{mask} is a placeholder, not the real password. Replace it with -, and hbctl will prompt for the "
    "password.",
    "group-bad-resource": "`{value}` is not a valid resource: only a value written as ::NAME=VALUE can contain a space "
    "or #, or end in a backslash.",
    "group-argument-order": "`{value}` cannot be stored: after a password or a value with a space, all arguments of a "
    "script must have the form NAME=VALUE.",
    "group-bad-secret": "A password must be one line of printable text, of at most {limit} bytes.",
    "password-in-arguments": "Other users can see the value of {name} in this command line. Write {name}=- instead, "
    "and hbctl will prompt for it or read it from standard input.",
    "password-not-secret": "hbctl does not prompt for {name}, because that parameter is not stored as a secret. Write "
    "its value instead of -. If that is confidential, use a parameter of the agent that names a private file.",
    "secret-too-long": "{name}: the secret is longer than {max} bytes.",
    "password-unusable": "The value of {name} is empty, or contains ::, which would start another parameter. To "
    "use such a value, run `hbctl resource edit RESOURCE {name}=-`.",
    "group-unsafe": "Nothing was written: this edit would also have changed other parts of the configuration. "
    "This is a bug in hbctl; please report it and include the configuration.",
    "group-last-resource": "{group} would have no resources left. To remove it, run `hbctl group remove {group}`.",
    "review-refused": "Nothing was written: the new configuration has errors.",
    "change-no-quorum": "configuration changes need quorum, and this node cannot reach {nodes}. Make the change on a "
    "node that has quorum. If the other nodes are stopped, start them, or edit the files and run `hbctl config apply "
    "--local`. If they are down for good, see `hbctl cluster force-quorum`",
    "change-peer-unknown": "{node} is unreachable and may be running, so the configuration cannot be changed. Restore "
    "the connection, or make sure that it is off and run `hbctl fence confirm {node}`",
    "review-down": "{node} is down. It will get the change when it rejoins; until then, new groups cannot fail over "
    "to it.",
    "config-newer-on-peer": "Nothing was written: {by} has just changed the configuration on {node} ({command}). "
    "{local_node} will receive it within a minute; review it and try again.",
    "config-differs-on-peer": "Nothing was written: the configuration differs between {node} and {local_node}. "
    "Compare `hbctl config show` on both, then run `hbctl config apply --force` on the correct one.",
    "review-deletes": "This removes {groups} from the configuration.",
    "review-stops": "{group} will be stopped first.",
    "forecast-failed": "cannot predict which groups this change stops, moves or starts: {reason}",
    "group-not-stopped": "The configuration is loaded, but {group} has not stopped (state: {state}). {reason}",
    "review-loading": "Loading the new configuration...",
    "review-loaded": "Version {version} is applied on {nodes}.",
    "review-reloaded": "The configuration is reloaded on {nodes}.",
    "group-not-started": "The configuration is loaded, but {group} has not started (state: {state}). {reason}",
    "group-awaiting-start": "Waiting for {group} to start ({seconds} s). {reason}",
    "group-starting-on": "{group} is starting on {node} ({seconds} s). That continues if you stop waiting.",
    "group-awaiting-check": "{group} is starting on {node} ({seconds} s), and waits for check {check} to pass. That "
    "continues if you stop waiting. The last result: {output}",
    "group-start-failed": "On {node}: {failure}. The cluster keeps retrying on all nodes: fix the cause, or revert "
    "the change.",
    "undo-needs-storage": "This change cannot be undone in one step: {reason}.",
    "director-not-loaded": "The configuration is written, but the load balancer on {node} has not applied it. {reason}",
    "review-partly-written": "The change is committed on {done} and takes effect there, but {node} has not accepted "
    "it: {reason}",
    "review-rejected-by-peer": "Nothing was written: {node} did not accept the change. {reason}",
    "config-load-timeout": "{node} did not load the new configuration within {seconds} s. Check `hbctl events`.",
    "draft-invalid": "Invalid request: {reason}",
    "config-changed-by": "The configuration on that node was changed by {by}: {command}",
    "config-edited-manually": "The configuration on that node was edited manually.",
    "config-applied": "configuration version {version} applied by {user}",
    "config-partly-applied": "configuration version {version} applied by {user}, except on {nodes} (down)",
    "config-synced": "caught up with configuration version {version}",
    "query-node-down": "not tested, because {node} is down",
    "query-no-daemon": "not tested, because {node} can only be reached through a running hbcored",
    "change-node-down": "Nothing was written: {node} has just gone down. Try again.",
    "config-edits-pending": "the configuration has manual edits that are not loaded yet; this change will load them "
    "too",
    "config-sync-failed": "{node} cannot apply the newest configuration: {error}",
    "config-diverged": "configuration conflicts with that of {node}: both were changed independently. Run `hbctl "
    "config apply --force` on the node with the correct one",
    "review-written": "Saved as version {version}.",
    "review-next": "The other nodes fetch this version from the hbcored that runs it. If they cannot, run `hbctl "
    "config copy`.",
    "review-changed": "{name} was changed by someone else in the meantime.",
    "undo-unsupported": "Version {version} cannot be undone. Only a change that hbctl made can, unless it added or "
    "removed a node. See `hbctl config history`.",
    "undo-intermediate": "Version {version} only stopped groups for the next version. Undo that one instead; see "
    "`hbctl config history`.",
    "undo-invalid": "This is not an undo ID of this cluster. Pass the whole `undo_id` from the output of --json.",
    "undo-newer": "This undo ID is from a newer release. Undo the command on a node that has been upgraded.",
    "undo-last": "Last command that can be undone: {command} (by {user}, {age} ago)",
    "undo-nothing": "This account has no command to undo on this machine. For configuration changes, see "
    "`hbctl config history`.",
    "undo-elsewhere": "The last command, `{command}`, was sent elsewhere. To undo it, run `{undo}`.",
    "undo-other-cluster": "The last command, `{command}`, is not in the history of this cluster.",
    "undo-changed": "The command cannot be undone, because {subject} has changed since.",
    "undo-already": "everything is as it was before the command",
    "undo-incomplete": "{subject} is not yet as it was before the command",
    "undo-config-changed": "Version {version} cannot be undone, because the configuration has changed since. See "
    "`hbctl config history`, and restore a version with `hbctl config rollback N`.",
    "no-version": "There is no configuration version {number} in {path}. See `hbctl config history`.",
    "version-external": "(taken from the files)",
    "version-intermediate": "{command} (intermediate step)",
    "version-edited-manually": "The configuration in {path} has since been changed outside hbctl.",
    "version-unreadable": "Version {number} is missing from this list, because {path} cannot be read.",
    "version-none": "hbctl has not changed the configuration in {path} yet.",
    # Events, script output and agents
    "events-unavailable": "Events from {node} are unavailable. {reason}",
    "output-none": "No output is recorded for {resource}. Each node keeps output only until hbcored is reloaded, which "
    "includes every configuration change.",
    "journal-none": "{resource} has no journal to follow, because it is not a systemd unit.",
    "output-header": "{at}  {operation} of {resource} on {node}: {outcome} after {duration}",
    "output-header-exit": "{at}  {operation} of {resource} on {node}: {outcome} (exit code {exit}) after {duration}",
    "agent-header": "{name}   {kind}   {path}",
    "agent-required": "required",
    "agent-optional": "optional",
    "agent-parameter": "  {name} ({type})",
    "agent-parameter-default": "  {name} ({type}, default {default!r})",
    # Running commands
    "action-cluster": "Cluster: {name}",
    "action-confirm": "Proceed? [y/N]",
    "action-type-name": "Type {name} to confirm:",
    "action-no-changes": "No changes were made.",
    "action-dry-run": "Dry run: no changes were made.",
    "action-accepted": "Command accepted. Check the result with `hbctl status`.",
    "action-done": "done in {time}",
    "action-failed": "failed after {time}:",
    "action-in-progress": "still in progress after {time}:",
    "ask-host-key": "Unknown host {host} port {port}. Its {kind} key fingerprint is {fingerprint}. Trust it? [o]nce, "
    "[s]ave, [a]bort:",
    # Status
    "show-cluster": "cluster {cluster}   seen by {node}   {age}   {software}",
    "show-age": "{age} old",
    "show-quorum": "{votes} of {expected} nodes up   {level}",
    "show-gaps": "protection gaps",
    "show-gap": "protection gap {code}: {text}",
    "show-pending": "pending commands: {count}",
    "show-alarms": "alarms (`hbctl status` says what to do)",
    "show-nodes": "nodes",
    "show-links": "links",
    "show-pings": "ping nodes",
    "show-fence-devices": "fence devices",
    "show-fence-checked": "checked {age} ago",
    "show-fence-recorded": "last recorded operation {age} ago",
    "show-fence-unchecked": "not yet checked",
    "show-last-served": "last ran on a standby",
    "show-standbys-ran": "Last ran: {standbys}.",
    "show-standby-ran": "{group} on {node} ({date})",
    "show-standbys-untested": "Untested: {standbys}.",
    "show-standby-untested": "{group} on {node}",
    "show-standbys-more": "{count} more (see --wide)",
    "show-offer-test": "Only a start proves a standby: `hbctl group test {group}` moves the group there and back.",
    "served-untested": "untested",
    "served-unknown": "unknown",
    "show-checks": "health checks",
    "show-check-all": "(all checks)",
    "show-groups": "groups",
    "show-overrides": "overrides",
    "show-defaults": "defaults in use",
    "show-profile": "profile {name}",
    "show-heartbeat-default": "(heartbeat's default: {value})",
    "show-control-ok": "ping node reachable",
    "show-control-failed": "ping node unreachable",
    "show-control-suspended": "ping node unreachable from all nodes",
    "show-failures": Plural("{count} failure", "{count} failures"),
    "show-last-heartbeat": "last heartbeat {age} ago",
    "show-on": "on {node}",
    "show-home": "manual failover, home {node}",
    "show-excluded": "never runs on {nodes}",
    "show-preferred": "prefers {nodes}",
    "show-preferred-separator": ", then ",
    "show-addresses": Plural("{count} address", "{count} addresses"),
    "show-first-to-last": "{first} to {last}",
    "show-shared-note": "{note} (for {groups})",
    "show-why": "reason: {text}",
    "group-exclusive": "exclusive",
    "group-non-exclusive": "non-exclusive",
    "show-exclusivity": "{exclusivity}: {text}",
    "show-witness": "witness (only votes)",
    "show-standby-stopped": "rebooting or stopped",
    "show-stopped-by-operator": "stopped by an operator",
    "show-by": "by {user}",
    "show-until": "until {time}",
    "show-refused": "refused: {text}",
    "show-plan": "{command}",
    "show-nothing": "no changes",
    "show-warning": "  ! {text}",
    "show-undo": "undo: {command}",
    "show-outage": "down {time}",
    "watch-connected": "connected to {node}",
    "watch-retry": "Retrying in {seconds} s.",
    "watch-change": "{kind} {name}: {old} -> {new}",
}
