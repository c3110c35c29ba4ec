"""Messages about DRBD replication."""

MESSAGES: dict[str, str] = {
    # Why a group cannot run on a node
    "why-replica-unknown": "the state of DRBD on {replica_node} is unknown: see `hbctl drbd status`",
    "why-replica-split-brain": "DRBD has detected a split brain: resolve it with `hbctl drbd recover {group}`",
    "why-replica-unusable": "the DRBD replica on {replica_node} is down, has no disk or has not finished its resync",
    "why-replica-stale": "the DRBD replica on {replica_node} is outdated, and {partner_node} has the only current "
    "copy. It must reconnect to {partner_node} and resync",
    "why-replica-unverified": "the DRBD replica on {replica_node} may be stale: it has not been compared with that of "
    "{partner_node} since it was attached. It must reconnect to {partner_node}",
    "why-replica-unconfirmed": "DRBD's configuration cannot rule out that the replica on {replica_node} is stale. It "
    "must reconnect to {partner_node}",
    "why-replica-peer-unfenced": "the DRBD replica on {replica_node} may be promoted only once {partner_node} is off, "
    "and there is no power fence device for it. If it is off, run `hbctl fence confirm {partner_node}`",
    "why-peer-replica-not-in-sync": "the DRBD replica on {peer} is disconnected or not UpToDate",
    "why-start-replica-refused": "its DRBD replica could not be promoted safely",
    "cause-replica-unknown": "DRBD state unknown",
    "cause-replica-split-brain": "DRBD split brain",
    "cause-replica-unusable": "DRBD replica unusable",
    "cause-replica-stale": "DRBD replica outdated",
    "cause-replica-unverified": "DRBD replica unverified",
    "cause-replica-unconfirmed": "DRBD replica may be stale",
    "cause-replica-peer-unfenced": "DRBD peer not known to be off",
    "cause-start-replica-refused": "DRBD replica not current",
    "fence-replica-blocked": "{group} stays down unless the DRBD replica on {node} is known to be current: run `hbctl "
    "status` there",
    "start-no-replica": "{group} cannot start: {reason}",
    # Why DRBD's configuration does not protect a resource
    "drbd-config-undefined": "DRBD resource {name} is not defined for this host: check the name and the `on` sections "
    "in /etc/drbd.d",
    "drbd-config-unparsable": "the output of `{command} {name}` is not understood",
    "drbd-config-option": "DRBD resource {name} has `{option} {value}` instead of `{required}`",
    "drbd-config-not-adjusted": "DRBD resource {name} still runs with `{option} {value}`: run `drbdadm adjust {name}`",
    "drbd-config-no-handler": "DRBD resource {name} has no fence-peer handler",
    "drbd-config-other-handler": "the fence-peer handler of {name} is not exactly `/PATH/hbctl drbd fence-peer`",
    "drbd-config-handler-unusable": "the fence-peer handler of {name} cannot run: {path} is missing or not executable",
    "drbd-config-host-count": "DRBD resource {name} must be defined for exactly two hosts, not {count}",
    # The driver
    "drbd-tool-missing": "{program} is not installed: install DRBD's tools (<package:drbd>)",
    "drbd-name-invalid": "`{name}` is not the name of a DRBD resource: correct drbddisk::NAME in haresources",
    "drbd-query-failed": "`{command}` failed: {output}. Check /etc/drbd.d and the version of drbd-utils",
    "drbd-query-timeout": "`{command}` did not finish within {seconds} s: check the kernel log",
    "drbd-output-unexpected": "the output of `drbdsetup events2 --now {name}` is not understood: {output}. Install "
    "drbd-utils 9 and DRBD 8.4.6 or later",
    "drbd-several-peers": "DRBD resource {name} has several peers: configure it with exactly two nodes",
    "drbd-role": "DRBD resource {name} is {role}",
    "drbd-state-unknown": "the state of DRBD resource {name} is unknown: {reason}",
    "drbd-promotion-refused": "DRBD resource {name} was not promoted ({disk}, {connection}): see `hbctl drbd status`",
    "drbd-promotion-reverted": "DRBD resource {name} was demoted again, because it lost its connection during the "
    "promotion",
    "drbd-no-data": "DRBD resource {name} has no access to its data: it is {disk}, and has lost its connection",
    "drbd-handler-recalled": "DRBD resource {name} has suspended I/O, but its fence-peer handler has exited. "
    "Disconnecting and reconnecting it, so that DRBD calls the handler again",
    "drbd-command-failed": "`{command}` failed: {output}",
    "drbd-command-ineffective": "`{command}` succeeded, but the role is still {role}",
    "drbd-command-pending": "a role change of DRBD resource {name} has timed out, and is still waiting in the kernel",
    # hbctl drbd fence-peer
    "help-drbd-fence-peer": "Act as DRBD's fence-peer handler. DRBD runs this command, with DRBD_RESOURCE set, before "
    "it continues without its peer. The exit status is 4 once the peer's replica is outdated, 5 once the peer is off, "
    "and otherwise 1.",
    "example-drbd-fence-peer": "hbctl drbd fence-peer",
    "fence-peer-no-resource": "DRBD_RESOURCE is not set: this command is run by DRBD, as its fence-peer handler",
    "fence-peer-called": "DRBD resource {name} is disconnected: waiting until its peer is outdated or off",
    "fence-peer-retrying": "DRBD resource {name}: no answer from hbcored, retrying: {reason}",
    "fence-peer-peer-outdated": "DRBD resource {name} may continue: the peer's replica is outdated",
    "fence-peer-peer-off": "DRBD resource {name} may continue: the peer is off",
    "fence-peer-refused": "DRBD resource {name} must not continue without its peer: see `hbctl drbd status`",
    "fence-peer-failed": "DRBD resource {name} must not continue without its peer: {reason}",
    # hbctl config check and doctor
    "drbd-check-add-settings": "DRBD resource {name} cannot rule out stale data (protection gap H8). On both nodes, "
    "merge these settings into the resource at {file}, then run `drbdadm adjust {name}`: {lines}",
    "drbd-check-other-hosts": "DRBD resource {name} is defined for {hosts}, but its group runs on {nodes}: the `on` "
    "sections must name these nodes",
    "drbd-check-ping-interval": "DRBD resource {name} may stall writes for {seconds} s before it notices a broken "
    "link. To shorten that, set `ping-int {suggested}; timeout 25;` in its `net` section at {file}",
    "drbd-check-promoted-at-boot": "DRBD resource {name} is promoted at boot, whether or not its data is current: "
    "remove `become-primary-on` from {file} or from the `common` section",
    "drbd-check-auto-promote": "DRBD resource {name} is promoted by any mount, even on a standby: set `auto-promote "
    "no;` in its `options` section at {file}, and run `drbdadm adjust {name}`",
    "drbd-check-waits-at-boot": "DRBD resource {name} waits indefinitely for its peer at boot, which keeps hbcored "
    "from starting: set `wfc-timeout 30;` in its `startup` section at {file}",
    "drbd-check-not-enabled": "nothing brings up DRBD resource {name} at boot: run `systemctl enable drbd.service`",
    "drbd-not-promoted": "{device} is a DRBD device, but no drbddisk precedes it, so the group could start on stale "
    "data: add drbddisk::RESOURCE before the file system, or accept that with `stale_data: allow`",
    "drbd-check-mount-other": "{device} does not belong to DRBD resource {names}: correct the device, or add the "
    "drbddisk for its resource before the file system",
    "drbd-check-own-file": "{path} is on the replicated file system {directory}, where hbcored would hang while DRBD "
    "suspends I/O: move it to a local disk",
    "drbd-check-script-unused": "{path} is not used, because drbddisk is built in. If it has local changes, move them "
    "to a separate resource or a hook",
    # Events of the engine
    "replica-outdated": "{group}: DRBD resource {resource} is disconnected, and was marked as outdated on "
    "{replica_node}",
    "replica-connected": "{group}: DRBD resource {resource} has connected to {peer}",
    "replica-disconnected": "{group}: DRBD resource {resource} has lost its connection to {peer}",
    "replica-resync-to-peer": "{group}: DRBD resource {resource} has begun a resync to {peer}",
    "replica-resync-from-peer": "{group}: DRBD resource {resource} has begun a resync from {peer}",
    "replica-in-sync": "{group}: DRBD resource {resource} is in sync with {peer}",
    "replica-suspended": "{group}: DRBD resource {resource} has suspended I/O",
    "replica-resumed": "{group}: DRBD resource {resource} has resumed I/O",
    "replica-split-brain": "{group}: DRBD resource {resource} has detected a split brain with {peer}",
    "replica-peer-outdated": "{group}: DRBD resource {resource} continues without {peer}, whose replica is outdated",
    "replica-peer-off": "{group}: DRBD resource {resource} continues without {peer}, which is off",
    "fencing-replica": "fencing {node}: DRBD has lost its connection to it, and cannot continue until it is off",
    "gap-H8": "DRBD is not configured to rule out stale data on both nodes, so every failover needs a confirmation: "
    "`hbctl config check` prints the lines to add",
    "gap-H8-allowed": "`stale_data: allow` permits promoting a DRBD replica that may lack acknowledged writes. "
    "Remove it from hbcore.yaml to require a confirmation",
    # Alarms, health and forecasts
    "alarm-drbd-disconnected": "{group}: DRBD resource {resource} on {node} is not connected to {peer}, so nothing is "
    "replicated",
    "alarm-drbd-standalone": "{group}: DRBD resource {resource} on {node} is StandAlone, and will not reconnect by "
    "itself",
    "alarm-drbd-down": "{group}: DRBD resource {resource} is down on {node}, so nothing is replicated",
    "alarm-drbd-resync": "{group}: DRBD resource {resource} is resyncing to {node}, so there is only one current copy",
    "alarm-drbd-diskless": "{group}: DRBD resource {resource} has no disk on {node}",
    "alarm-drbd-not-in-sync": "{group}: DRBD resource {resource} is {disk} on {node}, and no resync is running",
    "alarm-drbd-unknown": "{group}: the state of DRBD resource {resource} on {node} cannot be read: {error}",
    "alarm-drbd-config": "{group}: the configuration of DRBD resource {resource} on {node} cannot be read: {error}",
    "alarm-drbd-no-data": "{group}: DRBD resource {resource} is {disk} on {node} and not connected to {peer}, so its "
    "services have no access to their data",
    "alarm-drbd-blocks-differ": "{group}: DRBD resource {resource} has blocks that differ between {node} and {peer}, "
    "as `drbdadm verify` reports",
    "alarm-drbd-split-brain": "{group}: DRBD resource {resource} has a split brain, with different changes on {node} "
    "and {peer}",
    "alarm-drbd-suspended": "{group}: DRBD resource {resource} has suspended I/O on {node}, so its services hang. "
    "{reason}",
    "alarm-drbd-promotion-waits": "{group}: DRBD resource {resource} cannot be promoted on {node} yet. {reason}",
    "alarm-drbd-no-eligible-node": "{group} cannot start on any reachable node: {reason}",
    "drbd-or-promote": "{reason}. If that is impossible and you accept losing the latest writes, run `hbctl drbd "
    "promote {group}` on {node}",
    "drbd-wait-answer": "It waits for {peer} to mark its replica as outdated. If that takes long, run `hbctl status` "
    "on {peer}",
    "drbd-wait-fencing": "It waits until {peer} has been fenced. If fencing fails, verify that {peer} is off, then run "
    "`hbctl fence confirm {peer}`",
    "drbd-wait-maintenance": "{peer} is unreachable, and is not fenced during maintenance. End the maintenance, or "
    "verify that it is off and run `hbctl fence confirm {peer}`",
    "drbd-wait-confirmation": "{peer} is unreachable and has no power fence device. Verify that it is off, then run "
    "`hbctl fence confirm {peer}`",
    "drbd-wait-silence": "It continues once {peer} has been silent for the grace period. If its host still answers, "
    "restore the replication link or power it off",
    "drbd-wait-state": "It waits until the state of DRBD can be read",
    "drbd-wait-no-handler": "No fence-peer handler is running. If that lasts, check the kernel log and `hbctl config "
    "check`. Then restore the replication link to {peer}, or run `drbdadm disconnect` and `drbdadm connect` to call "
    "it again",
    "unverified-drbd": "The state of DRBD resource {resource} has not been read on {node} yet.",
    "health-drbd": "DRBD resource {resource} on {node}: {state}",
    "plan-replica-pauses": "DRBD suspends writes until {partner_node} is known to be off, then continues without a "
    "replica",
    "why-replica-loss-suspends": "DRBD suspends writes until {partner_node} returns, or is confirmed to be off with "
    "`hbctl fence confirm {partner_node}`",
    # Metrics
    "metric-hbcore_drbd_state": "Replication state of a DRBD resource on this node: 1 for the current state.",
    "metric-hbcore_drbd_disk_state": "Disk state of a DRBD resource on this node: 1 for the current state.",
    "metric-hbcore_drbd_primary": "Whether a DRBD resource has the Primary role on this node.",
    "metric-hbcore_drbd_connection": "The current connection state of a DRBD resource on this node.",
    "metric-hbcore_drbd_protected": "Whether DRBD on this node is configured so that no acknowledged write is lost.",
    "metric-hbcore_drbd_out_of_sync_bytes": "Data that this node has marked as different from the other replica.",
    "metric-hbcore_drbd_resync_ratio": "Progress of a running resync, from 0 to 1.",
    # hbctl drbd status
    "help-drbd": "Show DRBD replication, and recover from its failures.",
    "help-drbd-status": "Show the DRBD replicas. Each node reports its role, disk state, connection and resync "
    "progress.",
    "example-drbd-status": "hbctl drbd status\nhbctl drbd status db",
    "help-replicated-group": "show only the replicas of this group",
    "show-replicas": "DRBD replicas",
    "show-no-replicas": "No group has a DRBD resource (drbddisk::NAME).",
    "group-no-drbd": "{group} has no DRBD resource",
    "replica-seen-from": "as DRBD on {node} sees it",
    "replica-no-report": "{node} has not reported its state",
    # The overview of the TUI, in at most 8 columns
    "tui-sync-progress": "sync {progress}",
    "tui-no-sync": "no sync",
    # Promotion of stale data
    "asked-drbd-promote": "promotion of possibly stale DRBD data confirmed for {about}",
    "promote-other-node": "run this command on {node}, whose replica is to be promoted",
    "promote-not-needed": "the DRBD replica of {group} on {node} needs no confirmation",
    "promote-peer-current": "{other} has a current replica of {group}, and runs it or can start it",
    "plan-fence-first": "{node} is fenced first, unless it is already off",
    "promote-awaits-confirmation": "the group starts only once {other} is known to be off. Verify that, then run "
    "`hbctl fence confirm {other}` within ten minutes",
    "promote-loses-writes": "the replica on {node} is outdated. Every write that {other} has acknowledged since "
    "replication stopped will be missing",
    "promote-may-lose-writes": "if {other} acknowledged writes after replication stopped, they will be missing",
    "promote-may-split": "if the copies differ when {other} returns, DRBD reports a split brain, and one of them has "
    "to be discarded",
    "restart-unconfirmed": "this change restarts running resources and needs confirmation: run it in a terminal, or "
    "add --yes",
    "help-drbd-group": "the full name of the group",
    "help-drbd-promote": "Start a group here on a replica that may be stale. It may lack acknowledged writes, so use "
    "this only if the node with the current copy cannot be brought back.",
    "example-drbd-promote": "hbctl drbd promote db --dry-run\nhbctl drbd promote db --reason 'node1 is destroyed'",
    "tui-title-drbd-promote": "Promote stale data of {group} on {node}",
    "tui-promote-other-node": "Only the node itself can promote its replica. Connect to {node} to do that.",
    # Recovery from a split brain
    "help-drbd-recover": "Resolve a DRBD split brain. It compares the two copies, and discards the one that you name. "
    "Without --discard, nothing is changed.",
    "help-drbd-discard": "the node whose changes since the split are lost; its copy is overwritten with the other one",
    "example-drbd-recover": "hbctl drbd recover db\nhbctl drbd recover db --discard node2",
    "copy-runs-group": "Runs the group",
    "copy-yes": "yes",
    "copy-no": "no",
    "copy-started": "Last became primary",
    "copy-stopped": "Stopped cleanly",
    "copy-role": "{name} role",
    "copy-disk": "{name} disk state",
    "copy-connection": "{name} connection",
    "copy-changed": "{name} changed since the split",
    "copy-backing-device": "{name} backing device",
    "copy-current-uuid": "{name} current UUID",
    "copy-bitmap-uuid": "{name} bitmap UUID",
    "recover-choose": "Both nodes have modified {resources}, and the changes cannot be merged. The amount does not "
    "show which copy matters more. Decide which one to discard.",
    "recover-no-split-brain": "The copies of {group} have not diverged, so there is nothing to discard. If DRBD is "
    "StandAlone, run `drbdadm connect` for its resource on that node.",
    "recover-unreachable": "{node} cannot be examined: {error}. To recover by hand, run `drbdadm disconnect "
    "{resources}` and `drbdadm connect --discard-my-data {resources}` on the node whose changes are to be lost, which "
    "must be Secondary. Then run `drbdadm connect {resources}` on the other node, if it is StandAlone. To "
    "cancel before they connect, run `drbdadm down {resources}` and `drbdadm up {resources}` on the first node.",
    "recover-node-down": "it is down, or its hbcored is not running",
    "recover-no-copy": "{node} has no copy of {group}. Name one of {nodes}.",
    "recover-no-disk": "DRBD resource {resource} is down or has no disk on {node}. Run `drbdadm adjust {resource}` "
    "there.",
    "recover-volumes-differ": "DRBD resource {resource} does not have the same volumes on both nodes: see `hbctl "
    "doctor`.",
    "recover-runs-group": "{node} runs {group}, so its copy cannot be discarded. Run `hbctl group stop {group}`, "
    "repeat this command, and then run `hbctl group start {group}`.",
    "recover-primary": "DRBD resource {resource} is Primary on {node}, so its copy cannot be discarded. Stop what uses "
    "it, and run `drbdadm secondary {resource}` there.",
    "recover-unusable": "The copy of {resource} on {node} is {disk}, so it cannot replace the other one.",
    "recover-policy": "With `{options}`, DRBD could decide by itself which copy of {resource} to discard. Remove that "
    "from its configuration on both nodes, run `drbdadm adjust {resource}` on both, and repeat this command.",
    "recover-mixed": "Only {node} has modified {device}, so DRBD would keep that volume and mix the two copies. To "
    "discard it too, run `drbdadm invalidate {device}` on {node}, and repeat this command.",
    "recover-step-discard": "Discard the copy of {resource} on {node} ({devices}), with {amount} changed since the "
    "split",
    "recover-step-resync": "Overwrite it with the copy on {node}",
    "recover-loses-writes": "Everything that {node} has written since the split is lost, and cannot be restored.",
    "recover-back-up": "Take a snapshot or a backup of {devices} on {node} first.",
    "recover-keeps-outdated": "The copy on {node} is marked as {disk}. It becomes the current one.",
    "recover-changed": "The copies have changed since the preview, and nothing was discarded. Compare them again.",
    "recover-waiting": "{node} is ready to discard its copy, and waits for the connection",
    "recover-connecting": "Connecting {node}",
    "recover-resyncing": "Resyncing {node}: {percent} %",
    "recover-no-connection": "DRBD did not begin the resync within {seconds} s. Check the replication link and the "
    "kernel log of {node}, and repeat this command.",
    "recover-refused": "DRBD has refused the resync, for example because the copies have no common ancestor. The "
    "kernel log of {node} has the reason.",
    "recover-promoted": "{node} was promoted in the meantime, which canceled the recovery. Compare the copies again.",
    "recover-wrong-direction": "DRBD began to resync from {node} instead of to it. Check `hbctl drbd status` and the "
    "kernel log before you continue.",
    "recover-still-armed": "{node} may still discard its copy at the next connection: {error}. To prevent that, run "
    "`drbdadm down {resource}` and then `drbdadm up {resource}` there.",
    "recover-resync-interrupted": "The resync of {node} was interrupted. It resumes when DRBD reconnects: see `hbctl "
    "drbd status`.",
    "recover-in-sync": "The split brain is resolved: {discarded} is in sync with {kept}.",
    "recover-resync-continues": "The split brain is resolved: {discarded} is being resynced from {kept}, and can take "
    "over once that has finished. See `hbctl drbd status`.",
    "recover-start-group": "{group} is stopped. Start it with `hbctl group start {group}`.",
    "split-brain-confirmed": "{group}: discarding the DRBD copy on {discarded} in favor of that on {kept}",
    "split-brain-resolved": "{group}: DRBD split brain resolved; the copy on {kept} overwrites that on {discarded}",
    "split-brain-failed": "{group}: the recovery from the DRBD split brain has failed",
    "tui-recover-title": "DRBD split brain of {group}",
    "tui-recover-choice": "Discard {node}",
    "tui-recover-confirm": "Discard the data of {group} on {node}",
}
