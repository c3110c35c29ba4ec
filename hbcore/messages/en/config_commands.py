"""Messages of `hbctl config check`, `hbctl config` and `hbctl link`, and of changes to ha.cf in a running cluster."""

MESSAGES: dict[str, str] = {
    # Help: check and config
    "help-config-check": "Validate the configuration files before they are loaded. Errors are listed first, and the "
    "exit code is 1 if there are any. Nothing is changed.",
    "example-config-check": "hbctl config check\nhbctl config check ./ha.d --node node2",
    "help-path": "A configuration directory or one of its files (default: /etc/ha.d). With --host, the path is on "
    "that host.",
    "help-check-node": "Check as this node (default: the host that runs the check).",
    "help-config-show": "Show the configuration files. Passwords are masked, and authkeys is not shown.",
    "example-config-show": "hbctl config show\nhbctl config show 7",
    "help-config-show-version": "A version number from `hbctl config history` (default: the current files).",
    "help-config-diff": "Show what a version changed.",
    "example-config-diff": "hbctl config diff\nhbctl config diff 7",
    "help-config-diff-version": "A version number from `hbctl config history` (default: any manual edits since the "
    "last version, or else that version).",
    "help-config-history": "List who changed the configuration, and when. The last 50 versions are kept.",
    "example-config-history": "hbctl config history",
    "help-config-rollback": "Restore an earlier version on all nodes. The result is saved as a new version. The node "
    "list and authkeys are not restored.",
    "example-config-rollback": "hbctl config rollback 7 --dry-run\nhbctl config rollback 7",
    "help-config-rollback-version": "A version number from `hbctl config history`.",
    "help-config-set": "Change timing, failback or another setting. The change is validated, written and loaded on "
    "all nodes while the groups keep running. If the old and the new timing cannot be in use together, the nodes load "
    "an intermediate timing first.",
    "example-config-set": "hbctl config set deadtime 2s\n"
    "hbctl config set profile vm\n"
    "hbctl config set name shop\n"
    "hbctl config set auto_failback off\n"
    "hbctl config set deadtime --unset",
    "help-config-set-key": "name (of the cluster); profile (standard, fast, vm or wan); the timers keepalive, "
    "warntime, deadtime, initdead, deadping, grace, stop_allowance and fence_delay; auto_failback (on or off); ping; "
    "guard (auto, required or off); "
    "arp_replies (trusted or untrusted); watchdog; pair_watchdog (a device, or off); vm_pauses (possible or never); "
    "logfile; debugfile; logfacility; udpport; or baud. With Pacemaker, a cluster property such as no-quorum-policy",
    "help-config-set-value": "the new value. Write a timer as 2s or 500ms. For ping, list the addresses of all ping "
    "nodes",
    "help-config-set-unset": "remove the setting, so that its default applies",
    "help-config-edit": "Edit a configuration file and apply it on all nodes. It opens in $VISUAL or $EDITOR on this "
    "machine, also with --host. If the result is invalid, you can edit it again. Edits that are not applied are kept "
    "in a temporary directory.",
    "example-config-edit": "hbctl config edit\nhbctl --host root@node1 config edit haresources hbcore.yaml",
    "help-config-edit-file": "hbcore.yaml (the default), haresources, ha.cf or ldirectord.cf.",
    "help-config-apply": "Apply the files in a directory on all nodes. They are validated, previewed, copied and "
    "loaded in one step. A file that the directory lacks stays as it is. Each node keeps its own ha.cf, and receives "
    "only the directives that change. New files in DIR/secrets are installed; authkeys never is.",
    "example-config-apply": "hbctl config apply\nhbctl --host root@node1 config apply ./ha.d --dry-run",
    "help-config-apply-dir": "A directory on this machine with ha.cf, haresources, hbcore.yaml or ldirectord.cf. "
    "Without it, the files that were edited on the node are applied.",
    "help-config-save": "Save the configuration files in a directory. Edit them there, then run `hbctl config apply`. "
    "authkeys and secret files are not exported.",
    "example-config-save": "hbctl --host root@node1 config save ./ha.d",
    "help-config-save-dir": "A directory on this machine. It is created if necessary.",
    "help-config-save-force": "Overwrite files that have other contents.",
    "help-config-schema": "Print the JSON Schema of hbcore.yaml. Editors and linters use it for completion and "
    "validation.",
    "example-config-schema": "hbctl config schema > hbcore.yaml.schema.json",
    # Help: link
    "help-link": "Show, add and remove heartbeat links.",
    "help-link-list": "List the heartbeat links and their state. They are shown as one node sees them; use --host for "
    "another node.",
    "example-link-list": "hbctl link list",
    "help-link-add": "Add a heartbeat link on all nodes. The command succeeds once heartbeats arrive on the new link.",
    "example-link-add": "hbctl link add ucast eth1 node1=10.0.0.1 node2=10.0.0.2\n"
    "hbctl link add mcast eth1 --node-device node2=ens4\n"
    "hbctl link add serial /dev/ttyS0",
    "help-link-remove": "Remove a heartbeat link on all nodes. This is refused unless another link between each pair "
    "of nodes is working.",
    "example-link-remove": "hbctl link remove ucast eth1\nhbctl link remove mcast eth1 --node-device node2=ens4",
    "help-link-type": "ucast, mcast, bcast or serial.",
    "help-link-device": "The network interface, or the path of the serial port.",
    "help-link-add-address": "For ucast, NODE=ADDRESS for every node. For mcast, the multicast group (default: "
    "225.0.0.1).",
    "help-link-remove-address": "Remove only the links with this unicast address or multicast group (default: all on "
    "the device).",
    "help-link-node-device": "The name of the device on a node where it differs. Can be repeated.",
    "help-link-port": "The UDP port of an mcast link (default: 694).",
    "help-link-ttl": "The time to live of an mcast link (default: 1).",
    # Results
    "check-valid": "{path}: the configuration is valid.",
    "version-columns": "VERSION TIME USER COMMAND REASON",
    "link-columns": "LINK NODE PEER STATE RTT DETAILS",
    "export-done": "Exported {names} to {path}. authkeys and secret files are not included.",
    "export-exists": "{path} exists and has other contents. Use --force to overwrite it.",
    "config-no-files": "There is no configuration in {path}. Create a cluster with `hbctl cluster setup`.",
    # config set, edit and apply
    "setting-unknown": "Unknown setting {key}{hint}. The settings are: {keys}.",
    "setting-value-count": "Give either one value for {key}, or --unset.",
    "setting-yaml-invalid": "{location}: {reason}. Fix this first with `hbctl config edit`.",
    "edit-again": "Edit again? [Y/n]",
    "edit-kept": "Your edits are saved in {path}. To use them, run `hbctl config apply {path}`.",
    "edit-editor-failed": "The editor ({editor}) exited with status {status}, so nothing was changed. Set EDITOR to "
    "use another one.",
    "apply-no-files": "{path} is not a directory that contains any of {names}.",
    "apply-authkeys": "this file differs from the cluster's and is not applied. To change the key, run `hbctl cluster "
    "rotate-key`",
    "apply-reverts": "This undoes version {version} by {user}. If the file is based on an older version, add that "
    "change to it first (`hbctl config history`).",
    "apply-masked": "{name} contains a masked password (****), as printed by `hbctl config show`. Get the real files "
    "with `hbctl config save`.",
    "apply-secret-name": "{path} is not a valid name for a secret file. Rename or remove it.",
    "apply-secret-differs": "{path} exists on the cluster with another value, and is never overwritten. Save the new "
    "value under a new name, and refer to that in hbcore.yaml.",
    # link add and remove
    "link-mcast-option": "--port and --ttl apply only to mcast links. Other links use the setting udpport.",
    "link-unexpected-address": "Unexpected argument for a link of type {media}: {address}",
    "link-bad-pair": "Expected {form}, but got {value}. The nodes are {nodes}.",
    "link-address-missing": "A ucast link needs the address of every node. Add {node}=ADDRESS.",
    "link-device-absent": "{node} has no interface {device}. If it has another name there, add --node-device "
    "{node}=DEVICE.",
    "link-exists": "This link exists with other options: {link}. Remove it first with `hbctl link remove mcast "
    "{device} {group}`.",
    "link-absent": "no such link. The links are: {links}",
    "link-not-a-node": "{node} is not one of the nodes ({nodes}). Run this command on a node, or use --host.",
    "link-silent": "The configuration is loaded, but {node} receives no heartbeats from {peer} on `{link}`. Check the "
    "cable, the addresses and the firewall (`hbctl doctor`), or undo the change.",
    # Changes of timers and links in a running cluster
    "review-reload": "{node} will load its configuration files, which are not in use yet.",
    "review-timing-steps": "The timing changes in two steps. All nodes first load keepalive {keepalive} and deadtime "
    "{deadtime}, which works with both the old and the new timing.",
    "review-two-versions": "Resources move between groups, a group loses a node, or its first resource or exclusivity "
    "changes. The groups concerned stop first, and start again with the new configuration.",
    "review-omitting": "Waiting until the groups concerned have stopped on all nodes.",
    "review-resumes": "The groups that an incomplete change has stopped may start again.",
    "change-needs-stop": "this change requires stopping {groups}. Pass --yes for a restart as previewed. Or run "
    "`{commands}`, repeat the change, and run `hbctl group start GROUP`, which may choose another node.",
    "change-group-unprobed": "this change restarts {group}, which could not start until {node} has probed it. Resolve "
    "what `hbctl group show {group}` reports. To accept the outage, run `hbctl group stop {group}` first.",
    "change-drops-unstopped": "{node} cannot be removed from the nodes of {group}, which is not known to be stopped "
    "there. See `hbctl group show {group}`.",
    "pcmk-drops-unstopped": "{node} cannot be removed from the nodes of {group}, which is not known to be stopped "
    "there. Move or stop the group first, or fence the node if it is lost.",
    "change-drops-home": "{node} is the home of {group}, and must remain among its nodes. Move the group first: "
    "`hbctl group move {group} NODE`.",
    "change-unbinds-home": "without manual failover, {group} could leave its home, {node}, for a node with older data. "
    "To let {group} leave {node}, first run `hbctl group move {group} NODE`. To keep it there, it must be running, and "
    "have `--failback manual` or prefer that node.",
    "change-drops-replica": "{node} has a DRBD replica of {group}, and must remain among its nodes. To use another "
    "machine, run `hbctl node replace`.",
    "change-not-omitted": "{group} could start during this change. Repeat the command.",
    "change-awaits-stop": "{group} has not stopped on all nodes. See `hbctl group show {group}`.",
    "change-group-blocked": "{group} must be stopped for this change, but its stop has failed on {node}. Stop it "
    "there by hand, and run `hbctl group cleanup {group}`.",
    "change-home-unknown": "{group} has manual failover, and would take a service from {other}. A node that is alone "
    "cannot tell whether their homes are current, so the service could start on stale data. Make this change on the "
    "running cluster, without --local.",
    "change-primary-in-maintenance": "{other} is in maintenance, which would not cover its new dependent {group}. Run "
    "`hbctl maintenance off` first.",
    "change-no-room": "The cluster cannot track more than {limit} groups, and {group} counts until it has stopped. "
    "Remove it in a change of its own, and then add the new groups.",
    "change-diverged-unreachable": "Nothing was written: {node} runs another version, which cannot be read without a "
    "tunnel, so a resource could start elsewhere before it stops there. Run `hbctl cluster stop` on {node} first.",
    "change-diverged-excludes": "Nothing was written: {node} runs {group}, but may not run it in this node's version. "
    "Run `hbctl group stop {group}` on {node} first, and start the group again afterwards.",
    "change-diverged-excludes-unmanaged": "Nothing was written: {node} may not run {group} in this node's version, but "
    "has it blocked or in maintenance. Resolve that on {node}, as `hbctl health` advises there, and stop the group.",
    "change-incomplete": "The change is incomplete, and the groups concerned stay stopped. Resolve the cause first. "
    "Then repeat the command, or run `hbctl config apply` to continue with the files as they are. Cause: {reason}",
    "change-still-incomplete": "Nothing was written. Version {version} has stopped groups for a change that is "
    "incomplete. To start them with the files as they are, run `hbctl config apply`.",
    "change-move-with-ha-cf": "This change needs two versions, so it cannot include a manual edit of ha.cf. Undo "
    "that edit, repeat the command, and then change ha.cf.",
    "review-timing-first": "Step 1 of 2: intermediate timing.",
    "review-timing-second": "Step 2 of 2: new timing.",
    "change-timing-incomplete": "The change stopped at the intermediate timing, which is safe to use. Repeat the "
    "command, or undo the change. Cause: {reason}",
    "change-timing-no-path": "This change needs the intermediate timing keepalive {keepalive} and deadtime "
    "{deadtime}, which is not valid: {reason}. Change the links and the timing separately.",
    "change-timing-node-down": "This change of timing needs all nodes to be up. Down: {nodes}. A node that returns "
    "with the old timing could lose its leases. Start it first.",
    "change-timing-with-resources": "A longer deadtime or grace period cannot be combined with a change of resources "
    "or fencing. Change the timing separately, with `hbctl config set` or `hbctl config apply`.",
    "change-timers-differ": "The timers in ha.cf would differ between {node} and {other}. Run `hbctl config apply "
    "/etc/ha.d` on the node with the correct ones first.",
    "change-link-node-down": "A link can be removed or changed only while all nodes are up. Down: {nodes}. The "
    "remaining links to a node that is down cannot be verified.",
    "change-last-link": "This change would leave no heartbeat link between {node} and {other} that is known to work. "
    "Add another one first with `hbctl link add`; see `hbctl link list`.",
    "change-checked-address": "This change takes {ip} away from the health check {check} of {group}. The check would "
    "fail, or test another server. Edit the check in the same change, or remove it first.",
    "change-watchdog-armed": "The watchdog {device} is armed on {node}, and would reset it after a reload without "
    "that device. Stop hbcored on one node at a time, and make the change there with --local.",
    "change-cluster-name": "The `cluster` directive ({name}) identifies the heartbeats, and changes only while all "
    "nodes are stopped. To rename a running cluster, use `hbctl config set name NAME`.",
    "change-voters": "The node list or the `quorum` setting differs from that of the running cluster ({nodes}). "
    "Change the nodes with `hbctl node add`, `remove` or `replace`, or abandon such a change with `hbctl node "
    "cancel`.",
    "revert-not-in-history": "{node} cannot revert its ha.cf, because the change is not in its history. Use `hbctl "
    "config set` or `hbctl link` instead.",
    "help-config-apply-force": "also replace versions that other nodes have committed independently. With "
    "--local on a stopped node, also accept an edited node list",
    "help-config-discard": "Discard the manual edits on this node. The committed haresources, hbcore.yaml and "
    "ldirectord.cf are restored, and so is ha.cf if its node list was edited. Each edited file is "
    "kept as NAME.discarded.",
    "example-config-discard": "hbctl config discard",
    "discard-done": "Restored version {version}. The edits are kept in {names}.",
    "config-has-edits": "Nothing was written: the configuration on {node} was edited by hand. Run `hbctl config "
    "apply` or `hbctl config discard` there first.",
    "change-ha-cf-not-loaded": "Nothing was written: ha.cf on {node} has an edit that is not loaded, which affects: "
    "{settings}. Undo that edit, or run `hbctl config apply` there first.",
    "config-changed-here": "Nothing was written: {by} has just changed the configuration ({command}). Review it and "
    "try again.",
    "change-outdated": "Nothing was written: {node} lacks configuration version {newest}. Start a server that has it. "
    "To continue without it, run `hbctl config apply --force`.",
    "change-group-replaced": "{group} would take the place of {other}, which is another group, and could start on a "
    "node with stale data. Remove {other} in a change of its own first.",
    "change-other-home": "{group} has manual failover, and would take a service from {other}, which does not have the "
    "same home. The service could start on stale data. First give both groups manual failover, and move them to the "
    "node with the current data.",
    "change-needs-id": "{other} would be removed, with its stop, pin, home or maintenance, and the group that begins "
    "with {resource} would count as another one. If they are the same, add `id: {id}` to the entry of {resource} in "
    "hbcore.yaml. Otherwise remove {other} in a change of its own first.",
    "change-starts-stopped": "{group} would start a service of {other}, which is stopped. First stop {group} too, or "
    "start {other}. Or remove the service in one change, and add it in another.",
    "change-leaves-home": "{group} would take a service from {other}, and could start it away from its home. Give "
    "{group} `failover: manual` too.",
    "change-needs-upgrade": "`{key}` can be used only once all nodes are upgraded, and {node} runs release {release}. "
    "Finish the upgrade, and repeat this command.",
    "review-first-home": "{node} becomes the home of {group}, and only a command moves it from there",
    "change-on-witness": "{node} is a witness, and cannot administer the cluster. Run this command on a server.",
    "version-withheld": "{node} does not send version {number} to a witness, because it contains a secret or names "
    "no witness. Run `hbctl config check` there.",
    "review-outcome-unknown": "{node} may have committed the change before contact was lost. Check `hbctl config "
    "history` when it is back. {reason}",
    "review-one-server": "only {node} will have this change until another server returns; do not start another one "
    "without {node}",
    "review-local-stops": "if {group} is running, this change stops or restarts {resources}",
    "review-supersedes": "This replaces version {version} of another node, whose changes will no longer apply.",
    "review-continues-without": "This node continues without the changes in version {version}, which it lacks.",
    "config-not-loaded": "The change is committed, but {node} has not loaded it yet and keeps trying: {reason}",
    "config-files-applied": "configuration version {version} applied from the edited files",
    "config-helper-failed": "the helper process failed: {error}",
    "alarm-config-diverged": "{node} and {peers} have committed different configurations. Running groups continue, "
    "but may not fail over",
    "alarm-config-outdated": "{node} runs configuration version {version} instead of {newest}, and takes over no "
    "group. If it cannot fetch the files, it cannot verify that they include its own changes",
    "alarm-config-lost": "{node} runs configuration version {version}, and takes over no group. No server with "
    "version {newest} is up",
    "alarm-config-edited": "the configuration on {node} was edited by hand, and version {version} still runs",
    "alarm-config-invalid": "the edited configuration on {node} is invalid and is not used: {error}",
    "alarm-ha-cf-invalid": "hbcored on {node} could not start again with its ha.cf: {error}",
    "alarm-config-refused": "{node} runs with a setting that is no longer accepted: {error}",
    "alarm-members-edited": "{node} ignores an edited file: {error}",
    "members-edited": "the node list ({listed}) differs from the committed one ({members}). Change it with `hbctl "
    "node add`, `remove` or `replace`. To revert an edit on a node, run `hbctl config discard` there",
    "role-edited": "the role of {node} (server or witness) cannot be changed in place. Stop it, run `hbctl node "
    "remove {node}`, and add it again. To revert an edit on a node, run `hbctl config discard` there",
    "hbcored-members-edited": "ha.cf is ignored, because its node list differs from the committed one ({members}). "
    "To restore it, run `hbctl config discard`. Only if no running node has the old list, as after renaming the nodes "
    "of a stopped cluster, run `hbctl config apply --local --force` while hbcored is stopped.",
    "why-edited-here": "{group} does not start on {node}, where its resources were edited by hand",
    "show-applying": "applying version {version} ({done} of {total} nodes)",
    "edits-committed": "The edited files are committed as version {version}.",
    "edits-proposed": "The edited files are not committed yet, and version {version} still runs. They take effect "
    "once all nodes have loaded them. To apply them now, run `hbctl config apply`.",
    "edits-need-operator": "Nothing was reloaded: {reason}",
    "edits-stop-exclusive": "they would stop resources of the exclusive group {group}. Run `hbctl config apply` or "
    "`hbctl config discard` there",
    "alarm-config-needs-operator": "the edited files on {node} cannot take effect by themselves: {reason}",
    "help-others-stopped": "with --local, or while hbcored is stopped: confirm that the other servers are off, or have "
    "hbcored and its groups stopped",
    "local-assumes-stopped": "This changes resources without asking the other servers. Each of these must be off, or "
    "have hbcored and its groups stopped: {nodes}.",
    "local-assumes-members": "This changes the node list without asking the other nodes. Each one that does not have "
    "these files yet must be off, or have hbcored and its groups stopped.",
    "local-unconfirmed": "Nothing was written. {assumption} Verify that, and repeat the command with --others-stopped.",
    "local-server-running": "Nothing was written: hbcored is running on {node}, so resources cannot be changed with "
    "--local. Omit that option, or run `hbctl cluster stop` there. Without a tunnel, copy the edited files to all "
    "nodes, and run `hbctl config apply`.",
    "local-group-left-running": "Nothing was written: hbcored does not answer and has not stopped {group}, so {node} "
    "cannot be excluded from it. Restart hbcored and stop the group, or reboot {node}.",
    "local-address-answers": "Nothing was written: another host answers for {ip}, so a server still runs its group. "
    "Make the change there, or stop it with `hbctl cluster stop`.",
    "hbcored-edits-pending": "{path} has manual edits; starting with the committed version {version}",
    "hbcored-committed-invalid": "The errors are those of the committed version {version} with the current ha.cf. To "
    "use the edited files in {path} instead, run `hbctl config apply --local`.",
    "hbcored-no-history": "Cannot store the configuration's history in {path}/.versions: {error}. Make {path} "
    "writable, or make .versions a symbolic link to a private, persistent directory.",
    "hbcored-version-damaged": "The newest configuration version, {path}, is damaged. Delete that file, and the "
    "running hbcored restores it. Reload once `hbctl config history` lists the version again.",
    "version-set-aside": "The newest configuration version, {path}, is damaged. It is kept, but not loaded.",
    "config-version-damaged": "the newest configuration version on {node}, {path}, is damaged. The node starts no "
    "group until a peer supplies that version, or you commit the files with `hbctl config apply --local --force`",
    "alarm-config-awaited": "{node} takes over no group until it has loaded configuration version {version}",
    "alarm-config-unloaded": "{node} has committed configuration version {version}, but has not been able to load it",
}
