"""Messages about putting services under cluster control, and about the systemd units behind them."""

MESSAGES = {
    "unit-wrapper": "{resource} cannot be monitored, because {unit} only starts other units: use {instances}",
    "unit-wrapper-empty": "{resource} cannot be monitored, because {unit} runs nothing itself: use the unit that runs "
    "the service, such as systemd:NAME@INSTANCE",
    "unit-alias": "{resource} is an alias that disappears when its unit is disabled: use {spec}",
    "unit-trigger": "{resource} starts a service that would keep running after its group has moved. Add a socket "
    "together with its service. Enable a timer or path outside the cluster, and give its job Requisite= and After= on "
    "a unit of the group",
    "unit-no-status": "a failure of {resource} would not be noticed, because its unit stays active without a process. "
    "Give it a `check` (`--resource-check {resource} run=COMMAND`), or set `monitor_interval: never` if intended",
    "unit-oneshot-no-cleanup": "if the start of {unit} fails halfway, systemd skips its ExecStop=, so it could run on "
    "two nodes: run `systemctl edit {unit}` on each node, and repeat that command as ExecStopPost=-COMMAND",
    "unit-order-cycle": "{unit} is ordered after hbcored through {other}, so a reboot could skip the stop of the "
    "groups. Remove hbcored.service from the After= of {other}, and run `systemctl daemon-reload`",
    "unit-after-hbcored": "{unit} is ordered after hbcored, so a reboot could skip the stop of the groups. Remove "
    "hbcored.service and its alias heartbeat.service from the unit's After=, and run `systemctl daemon-reload`",
    "unit-helper-unbound": "{helper} could start on a standby, because PartOf= does not prevent that. Add "
    "BindsTo={unit} and After={unit} with `systemctl edit {helper}` on every server",
    "unit-job-unordered": "{helper} depends on {unit}, but could run on a standby or during the unmount. Add "
    "Requisite={unit} and After={unit} with `systemctl edit {helper}` on every server",
    "unit-left-pulled-in": "{starter} would start {unit} outside the cluster's control. Disable {starter} or remove "
    "its dependency on every server first",
    "pcmk-unit-enabled": "{unit} starts at boot, so it would run on several nodes. Run `systemctl disable {unit}` on "
    "every node first",
    "units-unchecked": "cannot ask systemd about the units: {reason}",
    "alarm-unit-helper": "{helper} can start on {node} while {unit} runs on another node",
    "alarm-unit-order": "{unit} is ordered after hbcored on {node} (see {other}), so a reboot could skip the stop of "
    "the groups",
    "alarm-unit-enabled": "{unit} starts at boot on {node}, even if {group} runs on another node",
    "alarm-unit-ungated": "{unit} can start on {node} even if {group} runs on another node, because its gate is not "
    "in effect",
    "alarm-unit-gates-failed": "{node} cannot update the gates or permits of its units, so systemd may allow or refuse "
    "the wrong starts: {reason}",
    "alarm-unit-unusable": "{group} cannot start on {node}, because systemd has not loaded {unit} ({state})",
    "alarm-units-unchecked": "{node} cannot ask systemd whether the cluster's services start at boot: {reason}",
    "gates-step-remove": "Remove the gate of {unit}",
    "gates-left-stopped": "{unit} is left stopped and disabled. Start or enable it only if no other node uses its data",
    "gates-left-running": "{unit} is left running, but disabled. Enable it only if no other node uses its data",
    "gates-left-mounted": "{unit} is left mounted. Unmount it before another node uses its data",
    "gates-unit-skipped": "systemd skips {unit} on {node}, so that it cannot check or mount a disk that another node "
    "may be using. To allow that, delete {path}",
    "gates-mounts-kept": "{unit} still starts on {node} only while its file systems are mounted. If its data moves, "
    "delete {path}",
    "gates-not-removed": "{node} cannot remove the gates of its units: {reason}",
    "gates-daemon-running": "hbcored is running on {node}, and would install the gates again. Run `hbctl cluster stop` "
    "first",
    "adopt-keeps": "{resource} is running on {nodes}; the copy on {kept} is kept",
    "adopt-keeps-none": "{resource} is running on {nodes}; no copy is kept",
    "adopt-no-home": "{resource} runs on {node}, and would be stopped: {group} has manual failover, and gets no home "
    "from the files. Add the group with `hbctl group add`, or set `failover: manual` once the cluster runs it.",
    "adopt-restarts": "{resource} is restarted on {node}, because {predecessor} must start first",
    "adopt-disable": "disable {unit} at boot",
    "adopt-stop": "stop {name}",
    "adopt-hides-data": "{directory} contains files, which mounting {device} will hide. Stop their service and copy "
    "them to {device}, or set the group's `hidden_files: accept` if they are not needed",
    "adopt-may-hide-data": "cannot list {directory}, so mounting {device} may hide needed files. If it has none, set "
    "the group's `hidden_files: accept`",
    "adopt-disk-unreadable": "mounting {device} will hide the files in {directory}, and it cannot be read to see if it "
    "has them. Make it available on this node, or set the group's `hidden_files: accept`",
    "adopt-replaces-data": "{device} is not known to have the files of the storage that it replaces on {directory}. "
    "Copy them to it and, if they cannot be compared, set the group's `hidden_files: accept`",
    "adopt-replaces-disabled": "the mount on {directory} is disabled, so {device} cannot be compared with the storage "
    "that it replaces. Enable it first, or set the group's `hidden_files: accept`",
    "adopt-other-device": "{other} is mounted on {directory}, and would be used instead of {device}. Stop its service, "
    "copy the data if {device} is new, unmount {directory}, and remove it from /etc/fstab",
    "adopt-mounted-on-excluded": "{device} is mounted on {other} on {node}, where the cluster would never unmount it. "
    "Unmount it first, or add {node} to the group's nodes.",
    "adopt-other-directory": "{device} is mounted on {other}, and would be corrupted if another node mounted it too. "
    "Unmount it first, or stop the group that has mounted it. If each node has its own disk of that name, set the "
    "group's `disk_claim` to off",
    "adopt-state-unknown": "cannot tell whether {resource} is running: make sure that it runs on no node other than "
    "its group's",
    "adopt-unit-unknown": "not checked: whether a systemd unit starts a second copy of what {resource} starts. A "
    "daemon that the agent only configures must keep running on every server",
    "adopt-starts-elsewhere": "{resource} will be stopped on {node} and started on {owner}, without any data on the "
    "local disks of {node}. To keep it running, place its group on {node}",
    "adopt-separate-data": "{resource} runs on {owner} and {node} without a shared disk. The data of {owner} will be "
    "served, and that of {node} after a failover. If {node} has the right data, place the group there",
    "adopt-owner-unknown": "{resource} is left running on {node}, because the node of its group is not known yet. "
    "hbcored stops it unless the group runs there, even if it is the last copy",
    "adopt-maybe-in-use": "{resource} is left running on {node}, because {successors} may be using it. Stop them there "
    "first; otherwise hbcored may stop {resource} while it is in use, or keep the group on {node}",
    "adopt-skipped": "only this node's files change, so no copy of {resources} is stopped or disabled. Before hbcored "
    "loads them, disable each service on all nodes, and stop it on all but its group's",
    "adopt-nodes-down": "the new resources cannot be stopped or disabled on {nodes}: run `hbctl doctor` there when it "
    "is back",
    "adopt-stopping": "Stopping {resource} on {node}",
    "adopt-already-managed": "hbcored on {node} has taken over {resource} in the meantime",
    "adopt-changed": "The configuration or the state of its services has changed since the preview. Repeat the "
    "command.",
    "adopt-failed": "{node} cannot put the new resources under cluster control: {reason}",
    "adopt-undo-disable": "If you abandon the change, run `systemctl enable {units}` on {node}.",
    "adopt-undo-stop": "If you abandon the change, start these on {node}, in this order: {names}.",
    "adopt-incomplete": "Services on {nodes} may already be stopped or disabled, as previewed. Repeat the command to "
    "finish.",
}
