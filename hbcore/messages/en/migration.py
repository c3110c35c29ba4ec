"""Messages of `hbctl cluster migrate pacemaker`, and of both backends while a migration is incomplete."""

HELP = {
    "help-cluster-migrate": "Hand the running cluster to other cluster software.",
    "help-cluster-migrate-pacemaker": "Hand the running cluster to Pacemaker. The services keep running, but nothing "
    "fails over until the migration is complete. It connects to the other nodes over SSH, and needs root on each. "
    "After an interruption, repeat the command to resume, or add --rollback to return to hbcored.",
    "example-cluster-migrate-pacemaker": "hbctl cluster migrate pacemaker --dry-run\nhbctl cluster migrate pacemaker\n"
    "hbctl cluster migrate pacemaker --rollback",
    "help-migrate-address": "a node's IP address on each Corosync link; repeat it for every node (default: the "
    "addresses of the heartbeat interfaces)",
    "help-migrate-rollback": "undo a migration that is not complete, and leave hbcored in control",
    "help-migrate-confirm-off": "resume or roll back without this node, which you have verified to be powered off",
    "migration-usage-address": "--address cannot be used with --rollback",
}

PROGRESS = {
    "migration-step-record": "record: store the Pacemaker configuration on {nodes}, and refuse other changes",
    "migration-step-freeze": "freeze: put all groups into maintenance on {nodes}",
    "migration-step-install": "install: replace the configuration of Corosync and Pacemaker on {nodes}",
    "migration-step-start": "start: enable and start Pacemaker on {nodes}, in maintenance mode and without fencing",
    "migration-step-observe": "observe: check that Pacemaker finds the same resources as hbcored on {nodes}",
    "migration-step-retire": "retire: disable and stop hbcored on {nodes}, and make the addresses permanent",
    "migration-step-prepare": "prepare: record on {nodes} that hbcored is retired everywhere",
    "migration-step-commit": "commit: give Pacemaker control of {nodes}",
    "migration-step-verify": "verify: check from {nodes} that the groups and fence devices are running",
    "migration-step-finish": "finish: start hbtui-pacemaker on {nodes} for alerts and history; this ends the option to "
    "roll back",
    "migration-step-cleanup": "cleanup: delete the record of the migration on {nodes}",
    "migration-step-abort": "abort: record the rollback on {nodes}",
    "migration-step-suspend": "suspend: return Pacemaker to maintenance mode on {nodes}, if it has control",
    "migration-step-uninstall": "uninstall: disable and stop Pacemaker on {nodes} and delete its CIB, if they were set "
    "up",
    "migration-step-restore": "restore: enable and start hbcored on {nodes}",
    "migration-step-thaw": "thaw: end the maintenance on {nodes}, and start the groups that are down",
    "migration-step-forget": "forget: delete the record of the migration on {nodes}",
    "migration-note-no-failover": "No running service is restarted. Nothing fails over between freeze and commit.",
    "migration-note-resume": "This resumes an interrupted migration. Pacemaker starts the groups that are down.",
    "migration-operators": "Pacemaker gives the members of haclient the equivalent of root access: {users}. Remove "
    "each with `gpasswd -d USER haclient`. After the migration, add those who are to be admins",
    "migration-group-adopted": "Group {group} has kept running on {node}.",
    "migration-group-started": "Group {group} was started by Pacemaker on {node}.",
    "migration-done": "Pacemaker now manages the cluster.",
    "migration-rolled-back": "The migration was rolled back, and hbcored manages the cluster.",
    "migration-absent-remains": "Once {node} is back, repeat this command without --confirm-off to complete it there.",
    "migration-stopped": "The migration stopped at the step {step} on {node}: {error} Resume it with `hbctl cluster "
    "migrate pacemaker`, or add --rollback. Before the step commit, nothing fails over.",
    "migration-rollback-stopped": "The rollback stopped at the step {step} on {node}: {error} Continue it with `hbctl "
    "cluster migrate pacemaker --rollback`. Until then, nothing fails over.",
}

BACKENDS = {
    "alarm-migration": "The migration to Pacemaker is incomplete, and groups may not fail over",
    "alarm-migration-committed": "The migration to Pacemaker is incomplete, and alerts may not be sent",
    "migration-in-progress": "A migration to Pacemaker is in progress. Complete it with `hbctl cluster migrate "
    "pacemaker` first, or add --rollback.",
    "hbcored-retired": "hbcored does not start, because {path} says that this node was handed to Pacemaker. If the "
    "migration is incomplete, resume it with `hbctl cluster migrate pacemaker`, or add --rollback.",
}

REFUSALS = {
    "migration-unreachable": "{node} cannot be reached over SSH, and the migration needs every node: {error}",
    "migration-node-lost": "{node} cannot be reached over SSH: {error} Bring it back, or verify that it is powered off "
    "and add --confirm-off {node}.",
    "migration-not-absent": "--confirm-off {node} is refused, because that is not an unreachable node of the cluster.",
    "migration-absent-not-retired": "The migration cannot continue without {nodes}, where hbcored may still start. If "
    "it has begun, add --rollback.",
    "migration-absent-committed": "A rollback needs every node now, because Pacemaker may be in control on one that is "
    "missing. Bring it back, or resume the migration without --rollback.",
    "migration-rollback-begun": "A rollback has begun on {node}. Complete it with `hbctl cluster migrate pacemaker "
    "--rollback`.",
    "migration-too-late": "The migration has finished on {node}, and can no longer be rolled back. "
    "docs/reference/pacemaker.md describes how to return to hbcored.",
    "migration-inconsistent": "Only part of the cluster is in this migration ({nodes}). Undo it there with `hbctl "
    "cluster migrate pacemaker --rollback`.",
    "migration-out-of-order": "The step {step} cannot run on {node}, which is at {current}.",
    "migration-unknown": "{node} is not part of this migration. Another client may have replaced or completed it.",
    "migration-record-damaged": "{path} is damaged ({error}). Replace it with the same file from another node.",
    "migration-no-address": "{node} has no IP address on its heartbeat interfaces. Give --address for every node.",
    "migration-exports-differ": "{first} and {second} translate the configuration differently ({files}). Install the "
    "same agents and secrets on both, or compare the results of `hbctl config export pacemaker`.",
    "migration-arbiter": "Witness {node} has no fence device, which every Pacemaker node needs. Add one with `hbctl "
    "fence add`, or use `hbctl config export pacemaker`, which makes it a quorum device.",
    "migration-unhealthy": "The cluster is not healthy, as seen by {node}: {problem}",
    "migration-config-not-loaded": "The configuration files on {node} differ from what the nodes have loaded. Run "
    "`hbctl system reload` on every node first.",
    "migration-pin-expires": "The pin of group {group} expires. Remove it with `hbctl group unpin {group}`, or move "
    "the group again without --for.",
    "migration-missing": "{name} is not available on {node}. Install it, and try again.",
    "migration-no-cibsecrets": "Pacemaker on {node} was built without cibsecrets, so it cannot read passwords from "
    "files.",
    "migration-pacemaker-in-use": "Pacemaker on {node} already has resources or other nodes. If that cluster is "
    "obsolete, stop Pacemaker and Corosync, and empty {path}.",
    "migration-saved-guard": "{path} on {node} contains the table {table}, which would block the virtual IPs after a "
    "reboot. Remove the table from that file.",
    "migration-would-interrupt": "Pacemaker would {action} {resource} on {node}. If its group prefers another node, "
    "pin it with `hbctl group move` before you migrate.",
    "migration-would-fence": "Pacemaker would fence {node} ({reason}).",
}

FAILURES = {
    "migration-daemon-unaware": "hbcored on {node} has not noticed the migration.",
    "migration-not-frozen": "Group {group} is not in maintenance: {reason}",
    "migration-not-thawed": "Group {group} is still in maintenance: {reason}",
    "migration-outdated": "The configuration or an override has changed since the export. Roll back and try again.",
    "migration-not-joined": "Pacemaker has not formed a cluster with {nodes}. Check `systemctl status corosync "
    "pacemaker` there, and that the firewall allows UDP port 5405 and one more for each further link.",
    "migration-not-probed": "Pacemaker has not probed {resource} on {node}.",
    "migration-probe-differs": "Pacemaker and hbcored disagree about {resource} on {node} (Pacemaker: {found}; "
    "hbcored: {expected}). Check the monitor or status action of its agent.",
    "migration-not-passive": "Pacemaker on {node} has left maintenance mode or enabled fencing outside the migration.",
    "migration-not-idle": "Pacemaker is still starting, stopping or fencing. See `hbctl status`.",
    "migration-cib-not-stored": "Pacemaker on {node} has not written the change to {path}.",
    "migration-cib-edited": "These resources were added, removed or changed in Pacemaker, so hbcored could not take "
    "them back: {resources}. Undo that, or resume the migration without --rollback.",
    "migration-watchdog-armed": "The watchdog {device} is still armed, and may reset {node}.",
    "migration-address-not-released": "These addresses on {node} still expire or are guarded: {addresses}.",
}

MESSAGES: dict[str, str] = HELP | PROGRESS | BACKENDS | REFUSALS | FAILURES
