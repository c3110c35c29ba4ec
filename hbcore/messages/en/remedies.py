"""What to do about an alarm. The alarm's own text states only the facts.

"remedy-CODE" belongs to the message CODE, and may use its arguments; see `hbcore.messages.coded_text.find_remedy`. An
alarm needs none if the step of its incident says it all. While the first command of a remedy would be refused, only
the sentences before it are shown.
"""

MESSAGES: dict[str, str] = {
    "with-remedy": "{text}. {remedy}",
    # Contact between nodes
    "remedy-alarm-no-majority": "If the other nodes are down and cannot be restored, run `hbctl cluster force-quorum` "
    "on a surviving node (not a witness)",
    "remedy-alarm-fence-failed": "To retry now, run `hbctl node fence {node}`. Use `hbctl fence confirm` only if you "
    "have verified that it is off",
    "remedy-alarm-not-confirmed-off": "Start hbcored on {node}, or run `hbctl node fence {node}`",
    "remedy-alarm-incompatible-version": "On each node that is not upgraded yet, one at a time, run `systemctl stop "
    "hbcored`, install the new version, and run `systemctl start hbcored`",
    "remedy-alarm-left-blocked": "To continue without {node}, power it off. Then run `hbctl fence confirm {node}`",
    "remedy-why-vip-answers": "If {peer} is off and the network answers for it, run `hbctl fence confirm {peer} "
    "--ignore-arp`, and see `arp_replies: untrusted` in hbcore.yaml",
    "remedy-why-host-answers": "To fail over, power {peer} off. Then run `hbctl fence confirm {peer}`. If the network "
    "answers for it, add --ignore-arp, and see `arp_replies: untrusted` in hbcore.yaml",
    "remedy-why-fencing-withheld": "If {peer} has hung, run `hbctl node fence {peer}`. If the network answers even for "
    "machines that are off, see `arp_replies: untrusted` in hbcore.yaml",
    "remedy-why-still-answers": "If the node is off and the network answers for it, run `hbctl fence confirm NODE "
    "--ignore-arp`, and see `arp_replies: untrusted` in hbcore.yaml",
    "remedy-why-started-alone": "Start hbcored on {peer} if you can. Use `hbctl fence confirm {peer}` only if it is "
    "off, and the cluster was not changed while {node} was down",
    "remedy-why-node-list-differs": "If this node is still a member and {peer} is off: `hbctl fence confirm {peer}`",
    "remedy-why-timing-unconfirmed": "Restore the heartbeats or, if {peer} is off: `hbctl fence confirm {peer}`",
    "remedy-why-home-absent": "{repair}",
    "remedy-why-home-unconfirmed": "{repair}",
    "remedy-why-no-home": "{repair}",
    "remedy-why-takeover-scheduled": "{repair}",
    "failover-move": "To continue with the data on {node}: `hbctl group move {group} {node}`",
    "failover-choose": "Name the node with the latest data: `hbctl group move {group} NODE`",
    "failover-confirm": "To fail over, make sure that {node} is off, and run `hbctl fence confirm {node}`. Then run "
    "`hbctl group move {group} NODE`",
    "failover-confirm-alone": "Start hbcored on {node} if you can. If it is off, and the cluster was not changed from "
    "there, run `hbctl fence confirm {node}`. Then run `hbctl group move {group} NODE`",
    "failover-later": "To fail over, run `hbctl group move {group} NODE` on a server",
    "remedy-why-waits-for-fencing": "Verify that it is off, then run `hbctl fence confirm {previous_owner}`",
    "remedy-why-unfenced": "Confirm each node that is off with `hbctl fence confirm NODE`",
    "remedy-maintenance-owner-lost": "Start hbcored on {node}. For a failover, fence it or confirm that it is off, "
    "then run `hbctl maintenance off`",
    "remedy-pcmk-alarm-unclean": "If you are sure that {node} is powered off: `hbctl fence confirm {node}`",
    "remedy-pcmk-alarm-unclean-alive": "Run `systemctl status pacemaker` on {node}",
    "remedy-pcmk-alarm-not-fenced": "Find the cause with `stonith_admin --history {node}`. Use `hbctl fence confirm` "
    "only if you have verified that it is off",
    "remedy-pcmk-alarm-fencing": "If fencing does not complete and you are sure that {node} is powered off: `hbctl "
    "fence confirm {node}`",
    "remedy-split-partition": "Repair the heartbeat network between the two sides",
    "remedy-split-partial-partition": "Repair the heartbeat network between {node} and {other}",
    "remedy-split-one-way": "Allow heartbeats from {other} to {node} in the firewalls of both nodes",
    "remedy-split-location-mismatch": "If that lasts, check on {other} whether {group} is running",
    "remedy-why-one-way": "Allow heartbeats to {peer} in the firewalls of both nodes",
    # Nodes
    "remedy-alarm-unmanaged": "Start hbcored on {node}",
    "remedy-pcmk-node-guest-stopped": "Start {resource}. `hbctl resource list` shows why it is stopped",
    "remedy-pcmk-not-responding": "Run `systemctl status pacemaker corosync` on {node}",
    "remedy-alarm-forced-quorum": "Restore the offline nodes, or replace them with `hbctl node replace`",
    "remedy-record-unwritable": "Make the directory for the records writable ({error})",
    "remedy-state-damaged": "Repeat any standby, maintenance, move or stop that was lost. Then end the alarm with "
    "`hbctl alert ack state.json`",
    "remedy-alarm-state-lost": "Start another node, if its state is intact. Otherwise repeat each stop, standby, "
    "maintenance and move, and then run `hbctl alert ack state.json` on {node}",
    "remedy-split-brain-damaged": "Look for a split brain in `hbctl report`. Then end the alarm with "
    "`hbctl alert ack split-brain.json`",
    "remedy-last-served-damaged": "End the alarm with `hbctl alert ack last-served.json`",
    "remedy-key-holders-damaged": "If a node was removed, run `hbctl cluster rotate-key`. Then end the alarm with "
    "`hbctl alert ack key-holders.json`",
    "remedy-alarm-watchdog": "Make {device} available to hbcored on {node}",
    "remedy-alarm-restart-would-fail": "Reinstall hbtui on {node}, then run `hbctl system reload`",
    "remedy-alarm-hostname-changed": "Run `hostnamectl set-hostname {node}`",
    "remedy-alarm-config-refused": "Correct each error that `hbctl config check` lists, then run `hbctl config apply`",
    "remedy-alarm-ha-cf-invalid": "Correct ha.cf on {node}",
    "remedy-alarm-disk-reserved": "Add the fence devices again. Or, once no node is frozen, run "
    "`sg_persist --out --clear --param-rk=KEY {disk}` on a node with its key",
    "remedy-alarm-unit-helper": "Add BindsTo={unit} and After={unit} with `systemctl edit {helper}` on {node}",
    "remedy-alarm-unit-order": "Remove the order after hbcored.service from {other} on {node}, and run "
    "`systemctl daemon-reload`",
    "remedy-alarm-unit-enabled": "Run `systemctl disable {unit}` on {node}",
    "remedy-alarm-unit-ungated": "Run `systemctl cat {unit}` on {node}, remove any empty Assert line after the gate, "
    "and run `systemctl daemon-reload`",
    "remedy-alarm-unit-unusable": "See `systemctl status {unit}` on {node}",
    "remedy-alarm-alert-delivery": "Repair or remove the recipient. Delivery is retried automatically",
    "remedy-incarnation-damaged": "Check the disk that holds {path}. Then end the alarm with "
    "`hbctl alert ack incarnation.json`",
    "remedy-alarm-disk-lock": "Check the paths from {node} to the shared disk, and that it supports SCSI reservations",
    "remedy-alarm-unit-gates-failed": "Check that systemd responds on {node}, and that its directories and /run are "
    "writable",
    "remedy-alarm-units-unchecked": "Check with `systemctl status` that systemd responds on {node}",
    # Links and ping nodes
    "remedy-alarm-carrier": "Check the cable and the switch port of {device} on {node}",
    "remedy-alarm-interface-missing": "Create {device} on {node}, or correct its name in the configuration",
    "remedy-alarm-ping-flapping": "If {ping_target} rate-limits ICMP, exempt the nodes, or set a slower `profile` (vm "
    "or wan) in hbcore.yaml to ping less often",
    # Configuration
    "remedy-alarm-config-diverged": "Run `hbctl config apply --force` on the node with the correct configuration",
    "remedy-alarm-config-lost": "Start a server that has version {newest}, or continue without its changes on another "
    "server: `hbctl config apply --local --force`",
    "remedy-alarm-config-awaited": "If that lasts, check the management tunnel of {node}, and read `hbctl events`",
    "remedy-alarm-config-unloaded": "Find the cause in `hbctl events`",
    "remedy-alarm-config-invalid": "Correct the edited files on {node}, or run `hbctl config discard` there",
    "remedy-why-edited-here": "Run `hbctl config apply` on {node} while all nodes are online and up to date (or with "
    "--local if it is alone), or `hbctl config discard`",
    "remedy-alarm-config-edited": "Run `hbctl config apply` on {node} while its peers are online and up to date, or "
    "`hbctl config discard`",
    "remedy-alarm-config-outdated": "If that lasts, compare `hbctl config history` on the nodes before you replace "
    "the files of {node} with `hbctl config copy`",
    "remedy-alarm-config": "Correct ha.cf, then run `hbctl system reload` on the node that you changed",
    "remedy-alarm-membership-change": "If it was interrupted, repeat the `hbctl node` command or run `hbctl node "
    "cancel`",
    "remedy-alarm-secret-differs": "Correct {paths}, or enter the password again with `hbctl group edit`",
    "remedy-alarm-keys-not-rotated": "Run `hbctl cluster rotate-key` where all nodes can be reached over SSH",
    "remedy-alarm-migration": "If it was interrupted, resume it with `hbctl cluster migrate pacemaker`, or add "
    "--rollback",
    "remedy-alarm-migration-committed": "If it was interrupted, resume it with `hbctl cluster migrate pacemaker`",
    "remedy-pcmk-why-no-device": "Add a fence device with `hbctl group add stonith:AGENT::pcmk_host_list=NODE`. Only "
    "for tests without shared data, disable fencing: `hbctl config set stonith-enabled false`. From Pacemaker 3.0.2 "
    "on, the name is fencing-enabled",
    "remedy-pcmk-why-stop-all": "To start them again, run `hbctl config set stop-all-resources false`",
    "remedy-pcmk-why-maintenance": "When the work is done, end the maintenance with `hbctl maintenance off`",
    "remedy-alarm-members-edited": "Revert the edit with `hbctl config discard` on {node}",
    "remedy-config-sync-failed": "Correct that error on {node}, which then tries again by itself",
    "remedy-alarm-config-needs-operator": "Resolve what blocks the edit, and then run `hbctl config apply` on {node}. "
    "Or revert the edit there with `hbctl config discard`",
    "remedy-why-config-differs": "Wait until all nodes have loaded the change. If that lasts, compare `hbctl config "
    "history` on the nodes",
    # Failover. With Pacemaker, {repair} is one of the messages "pcmk-repair-..." or another step.
    "remedy-failover-no-standby": "Make another node ready for {group}. Run `hbctl status` there to see what it lacks",
    "remedy-failover-no-votes": "Bring back the nodes that are missing, or add a vote: a node, a witness or a quorum "
    "device",
    "remedy-failover-unmanaged": "{repair}",
    "remedy-pcmk-failover-blocked": "{repair}",
    "remedy-pcmk-group-unmanaged": "{repair}",
    "remedy-pcmk-result-node-maintenance": "When the work is done, run `hbctl maintenance off --node {node}`",
    "remedy-pcmk-why-orphan": "Wait for Pacemaker to stop {name}. If that lasts, stop it by hand, then run "
    "`crm_resource --refresh`",
    "pcmk-repair-unpin": "Lift the ban with `hbctl group unpin {group}`",
    "pcmk-repair-online": "When the work is done, run `hbctl online {node}`",
    "pcmk-repair-replica": "Repair the replica on {node}, so that its agent gives it a promotion score",
    "pcmk-repair-constraint": "Find out why the constraints keep {group} off {node}: `hbctl constraint list`",
    "pcmk-repair-manage": "When the work is done, run `pcs resource manage {group}` or `crm resource manage {group}`",
    "pcmk-repair-group-maintenance": "When the work is done, run `hbctl maintenance off --group {group}`",
    "pcmk-repair-inherited": "Remove the default or rule that leaves it unmanaged, or end its node's maintenance. "
    "`hbctl config show` lists the settings",
    # Groups
    "remedy-alarm-disk-in-use": "Run `hbctl group stop {group}`, release the disk on {node}, and check the file "
    "system before you start the group",
    "remedy-alarm-disk-unlisted": "Run `hbctl config edit` and remove `devices`, first for the node that runs {group} "
    "and then for the others. A disk of a volume group must be added to the list instead",
    "remedy-alarm-disk-not-released": "Release the disk, or the node may be fenced",
    "remedy-group-blocked": "Stop the resource by hand on {node}, then run `hbctl group cleanup {group}`",
    "remedy-vip-conflict": "If MAC {mac} is a cluster node, check what runs there. Otherwise change its address or, "
    "on a router, disable proxy ARP",
    "remedy-vip-conflict-director": "If MAC {mac} is a real server, run `hbctl lb setup-real-server {address}` on it. "
    "Otherwise change its address",
    "remedy-why-vip-foreign": "Find the host with MAC {mac}, and remove {ip} from it",
    "remedy-alarm-tunnel": "Allow TCP on the heartbeat port between {node} and {peer}, and check that no switch has a "
    "smaller MTU than they have",
    "remedy-alarm-share": "Check the server of {share} and the network",
    "remedy-alarm-data-disk-slow": "Check the storage and its paths, and run `dmesg` on {node}",
    "remedy-alarm-data-disk-read-only": "Run `dmesg` on {node}, repair the disk and restart {group}. If it is meant "
    "to be read-only, add the mount option ro",
    "remedy-alarm-data-disk-full": "Do not mount the disk by hand. {repair}",
    "remedy-why-address-on-port": "`hbctl config check` shows which interface to use",
    "remedy-why-sbd-stopped": "Start sbd on {node}",
    "remedy-alarm-not-installed": "Install the software of {resource} on {node}",
    "remedy-why-script-missing-here": "Install the script on {node}; `hbctl config check` there names it",
    "remedy-why-secret-missing-here": "Restore the secret file on {node}; `hbctl config check` there names it",
    "remedy-why-start-failed-here": "To retry now: `hbctl group cleanup {group}`",
    "remedy-why-start-failed-peer": "To retry now: `hbctl group cleanup {group}`",
    "remedy-alarm-no-failover-target": "Fix the cause, then run `hbctl group cleanup {group}`",
    "remedy-alarm-failed-earlier": "Fix the cause, then run `hbctl group cleanup {group}`",
    "remedy-pcmk-alarm-failed": "Fix the cause, then run `hbctl resource cleanup {resource}`",
    "remedy-alarm-no-leader": "Inspect the service that elects the leader, for example with `patronictl list`",
    "remedy-pcmk-alarm-demoted": "To allow the promotion: `hbctl group start {group}`",
    "remedy-pcmk-alarm-instances": "If that is intended, lower its clone-max or replicas",
    "remedy-alarm-stray-copy": "Find out what started it, check the data, then run `hbctl group cleanup {group}`",
    "remedy-why-unlisted": "Verify that {group} does not run on {previous_owner}, then run `hbctl group cleanup "
    "{group}` on {node}",
    "remedy-why-unprobed": "Run `hbctl status` on {unprobed}. If that node is down, run `hbctl node fence NODE`, or "
    "`hbctl fence confirm NODE` if you are sure that it is off",
    "remedy-alarm-group-state-unknown": "Run `hbctl status` on {node}",
    "remedy-status-not-stopped": "Stop {resource} on {node} if it runs. Otherwise fix its status, or declare "
    "`has_status: false` or `per_node: true` in hbcore.yaml",
    "remedy-why-failback-damped": "When {preferred_node} is stable, run `hbctl group cleanup {group}`",
    "remedy-stop-slow": "Configure fencing, remove `unfenced_disk: accept`, or raise `stop_allowance` under `timing` "
    "in hbcore.yaml",
    "remedy-status-unusable": "Fix the `status` action of {resource}, or declare `has_status: false` for it in "
    "hbcore.yaml",
    "remedy-pcmk-alarm-monitor-disabled": "Enable the monitor with `pcs resource manage --monitor {group}`",
    "remedy-pcmk-alarm-monitor-missing": "Add a monitor with `hbctl resource edit`: --monitor-interval, or "
    "--promoted-monitor-interval for a primary",
    "remedy-alarm-hook-failed": "`hbctl resource logs hooks --group {group}` shows the cause. Fix it, then run `hbctl "
    "group cleanup {group}`",
    "remedy-alarm-change-incomplete": "If that was interrupted, repeat its command, or run `hbctl config apply` to "
    "continue with the files as they are",
    "remedy-alarm-suspended": "Start the cluster with `hbctl cluster start --all`",
    "remedy-health-resource-disabled": "To start it again: `hbctl resource enable {resource} --group {group}`",
    "remedy-alarm-start-slow": "Its log shows whether it is recovering from a crash, and `hbctl group show {group}` "
    "whether a check fails. To interrupt the start, run `hbctl group stop {group}`",
    "remedy-why-address-no-subnet": "Give {node} an address in that subnet, or name the interface and the netmask of "
    "the virtual IP",
    "remedy-why-address-no-prefix": "Give the interface an address in that subnet, or add the netmask to the virtual "
    "IP",
    "remedy-why-address-ipv6-off": "Set the sysctl disable_ipv6 of that interface to 0 on {node}",
    "remedy-why-address-device-down": "Bring that interface up on {node}",
    "remedy-alarm-disk-missing": "Attach {device} to {node}, and detach any copy of it. If it is attached, run "
    "`udevadm trigger` there",
    "remedy-pcmk-alarm-no-primary": "Repair a replica of {group}, or lift what keeps it from being promoted",
    "remedy-pcmk-alarm-few-primaries": "Repair the other replicas of {group}, or lower its promoted-max",
    "remedy-alarm-director": "Correct that error on {node}, in {file} or in the kernel's IPVS setup",
    # Maintenance
    "remedy-maintenance-partly-moved": "If {nodes} has the latest data, start the rest there, including any virtual "
    "IP. Otherwise stop that part",
    "remedy-maintenance-unaccounted": "Start hbcored on {nodes}, or run `hbctl fence confirm NODE` if the machine is "
    "off",
    "remedy-maintenance-probing": "If that lasts, check the status action of its resources with `hbctl resource logs`",
    "remedy-maintenance-pending": "Do not touch the service. Confirm a node that is off with `hbctl fence confirm "
    "NODE`",
    "remedy-maintenance-adopting": "Restore quorum, the state disk or the service, whichever is at fault. The "
    "maintenance then ends by itself",
    # DRBD
    "remedy-why-replica-unconfirmed": "To promote it anyway, run `hbctl drbd promote {group}` on {replica_node} while "
    "that node is not in standby",
    "remedy-alarm-drbd-split-brain": "Choose the copy to keep with `hbctl drbd recover {group}`",
    "remedy-alarm-drbd-no-data": "Check the disk and the replication link",
    "remedy-alarm-drbd-disconnected": "Check the replication link, and DRBD on {peer}",
    "remedy-alarm-drbd-standalone": "Find the cause in the kernel log of {node}, then run `drbdadm connect` for "
    "{resource} there",
    "remedy-alarm-drbd-down": "Run `drbdadm up` for {resource} on {node}, and check drbd.service",
    "remedy-alarm-drbd-diskless": "Find the cause in the kernel log of {node}, then run `drbdadm attach` for "
    "{resource} there",
    "remedy-alarm-drbd-resync": "Wait for the resync to finish",
    "remedy-alarm-drbd-not-in-sync": "Find the cause in the kernel log of {node}",
    "remedy-alarm-drbd-blocks-differ": "Find out why blocks differ, then resync them with `drbdadm disconnect` and "
    "`drbdadm connect`",
    "remedy-alarm-drbd-no-eligible-node": "Bring back the node with the latest data, and let DRBD reconnect",
    "remedy-alarm-drbd-suspended": "Restore the replication link of {resource}, or the fencing of its peer",
    "remedy-alarm-drbd-promotion-waits": "Restore the replication link of {resource}, and check that its peer is not "
    "primary",
    "remedy-alarm-drbd-unknown": "Check with `drbdsetup status` on {node} that DRBD's module and tools work",
    "remedy-alarm-drbd-config": "Correct the error that `drbdadm dump` shows for {resource} on {node}",
    "remedy-health-drbd": "Check the disk and the replication link of {resource} on {node}",
}
